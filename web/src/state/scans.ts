/** Asks how many items clients scan, if the top of the page is about that. No cell of the picture shows it. */

import { computed, signal } from "@preact/signals";
import { API } from "../data/request";
import { main } from "./findings";
import { followPicture } from "./follow";

interface Scans {
  subject: { table: string };
  first_unix_ms: number;
  step_ms: number;
  values: (number | null)[];
}

const signals = signal<Scans[]>([]);
const table = computed(() => {
  const { kind, subject } = main.value ?? {};
  return kind === "costly" && subject?.kind === "table" ? subject.table : null;
});

/** Items per second, with the end of their window. */
export const scans = computed(() => {
  const own = signals.value.find(({ subject }) => subject.table === table.value);
  return own?.values.map((value, at) => ({ time: own.first_unix_ms + at * own.step_ms, value }));
});

export function followScans(): void {
  const take = (answer: { signals: Scans[] } | null) => {
    signals.value = answer?.signals ?? [];
  };
  followPicture(`${API}/signals?subject=table&measure=scanned_items&`, take, () => table.value !== null);
}
