// Answers of a daemon with a history, made up for tests.
import type { Page, Route } from "playwright-core";
import { MINUTE } from "./sample";

export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

const base64 = (key: string) => Buffer.from(key, "latin1").toString("base64");

export interface Recorded {
  /** The end of the newest column. */
  now: number;
  /** The oldest column. */
  from: number;
  /** Nothing was recorded between these times. */
  gap?: [from: number, to: number];
  events?: { unix_ms: number; node: string; event: string }[];
  leaders?: { raft_group_id: number; leader_term: number; node: string }[];
  /** The first keys of the ranges. */
  ranges: string[];
  /** The keys with the most writes. */
  keys: string[];
  /** The answer to questions for keys, if it is not a picture. */
  refusal?: { status: number; json: object };
  /** Until this time, the first two ranges were one. */
  splitAt?: number;
  /** No node answers. */
  isDown?: boolean;
  /** The nodes in the time of each answer. */
  coverage?: object[];
}

/** Answers all questions for a picture in place of the daemon. Returns the list of the queries. */
export async function answerWith(page: Page, recorded: Recorded): Promise<URLSearchParams[]> {
  const asked: URLSearchParams[] = [];
  await page.context().route("**/keyviz/matrix?*", async (route: Route) => {
    const query = new URL(route.request().url()).searchParams;
    asked.push(query);
    const byKey = query.get("by") === "key";
    // As for a time that an earlier version has recorded.
    const none = { status: 404, json: { error: "no_snapshot", message: "no patterns are recorded" } };
    if (query.get("by") === "pattern") return route.fulfill(none);
    await route.fulfill(byKey && recorded.refusal ? recorded.refusal : { json: matrixOf(recorded, query) });
  });
  return asked;
}

function matrixOf(recorded: Recorded, query: URLSearchParams) {
  const { now, from, events = [], leaders = [], isDown } = recorded;
  const byKey = query.get("by") === "key";
  const end = Math.min(Number(query.get("to_unix_ms") ?? now + 1), now + 1);
  const start = Math.max(Number(query.get("from_unix_ms") ?? now - DAY), from);
  const step = end - start > 3 * DAY ? 10 * MINUTE : MINUTE;
  const [gapFrom, gapTo] = recorded.gap ?? [0, 0];
  const columns: number[] = [];
  for (let time = Math.ceil(start / step) * step; time < end; time += step) {
    if (time <= gapFrom || time > gapTo) columns.push(time);
  }
  const isPast = end <= now;
  const nodes = ["10.0.0.1:8080", "10.0.0.2:8080", "10.0.0.3:8080"].map((node, at) => ({
    node,
    node_id: `n${at + 1}`,
    role: "peer",
    ok: !isDown,
    ...(isDown && { reason: "refused", error: "connection refused" }),
  }));
  const answered = isDown ? 0 : 3;
  return {
    series: query.get("series"),
    generated_at: new Date(now).toISOString(),
    step_ms: step,
    column_unix_ms: columns,
    column_nodes: columns.map(() => 3),
    rows_dropped: 0,
    rows: rowsOf(recorded, byKey, columns, step),
    fanout: isPast
      ? { nodes: [], unlisted: [], responded: 0, expected: 0, complete: true }
      : { nodes, unlisted: [], responded: answered, expected: 3, complete: !isDown },
    history: {
      from_unix_ms: from,
      columns: columns.length,
      events: events.filter(({ unix_ms }) => unix_ms >= start && unix_ms < end),
      leaders,
    },
    coverage: recorded.coverage,
    ...(byKey && { approximate: true }),
  };
}

function rowsOf({ keys, ranges, splitAt = 0 }: Recorded, byKey: boolean, columns: number[], step: number) {
  const rows = (byKey ? keys : ranges).map((start, at, all) => rowOf(start, at, all, byKey, columns, step));
  if (byKey || splitAt === 0) return rows;
  const [first, second] = rows;
  const counts = (isBefore: boolean, count: number) =>
    columns.map((time) => (time <= splitAt === isBefore ? count : 0));
  const parent = { ...first, bucket_id: "route:99", end: second.end, values: counts(true, 700) };
  for (const row of [first, second]) row.values = counts(false, 20);
  return [parent, ...rows];
}

function rowOf(start: string, at: number, all: string[], byKey: boolean, columns: number[], step: number) {
  const last = byKey ? `${start}\0` : all[at + 1];
  return {
    bucket_id: byKey ? `key:${base64(start)}` : `route:${at + 1}`,
    start: base64(start),
    end: last ? base64(last) : null,
    route_count: 1,
    values: columns.map((time) => countOf(time, at) * (step / MINUTE)),
    raft_group_ids: columns.map(() => 1 + (at % 2)),
    leader_terms: columns.map(() => 5),
  };
}

/** More in the afternoon, and the row in the middle has the most. */
const countOf = (time: number, at: number) =>
  Math.round((2 + Math.sin(((time % DAY) / DAY) * 2 * Math.PI - 2)) * 100 * (at % 5) ** 2);
