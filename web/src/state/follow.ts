/** Asks the daemon for what changes slowly, or what it may not know. */

import { effect, untracked } from "@preact/signals";
import { getJson } from "../data/request";
import { generation, matrix } from "./store";

const PERIOD_MS = 60_000;

/**
 * Asks at once when `subject` changes, and otherwise once a minute, with new data. Without a subject, there is nothing to
 * ask for. `take` gets null if there is no answer.
 */
export function follow<T>(
  subject: () => string | null | undefined,
  url: () => string,
  take: (answer: T | null) => void,
): void {
  let askedAt = Number.NEGATIVE_INFINITY;
  let asked = "";
  /** The configuration of the daemon that does not know it. */
  let unknownTo: string | undefined;
  effect(() => {
    const now = subject();
    if (typeof now !== "string" || document.hidden || unknownTo === generation.value) return;
    if (now === asked && Date.now() - askedAt < PERIOD_MS) return;
    [asked, askedAt] = [now, Date.now()];
    untracked(async () => {
      const answer = await getJson<T>(url());
      // Meanwhile, somebody may have chosen something else.
      if (asked !== now) return;
      take("json" in answer ? answer.json : null);
      if ("failure" in answer && answer.failure.status === 404) unknownTo = generation.peek();
    });
  });
}

/** With short windows, a new column is worth a question only after this time. */
const NEWER_MS = 15_000;

/** Asks for the time of the picture. `path` ends with `?` or `&`. */
export function followPicture<T>(path: string, take: (answer: T | null) => void, isWanted = () => true): void {
  const ends = () => [matrix.value?.columns[0] ?? 0, matrix.value?.columns.at(-1) ?? 0];
  follow<T>(
    () => (ends()[0] && isWanted() ? String(ends().map((time) => Math.floor(time / NEWER_MS))) : null),
    () => `${path}from_unix_ms=${ends()[0]}&to_unix_ms=${ends()[1] + 1}`,
    take,
  );
}
