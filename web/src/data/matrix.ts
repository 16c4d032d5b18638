/**
 * The matrix in the page's memory. Each property of the cells is a typed array; the index is `row * columns + column`.
 */

import type { Covered } from "./coverage";
import type { History } from "./history";

export type Series = "reads" | "writes" | "read_bytes" | "write_bytes";
export const SERIES: readonly Series[] = ["writes", "reads", "write_bytes", "read_bytes"];

/** Column ranges. Their ends are excluded. */
export type Gaps = [from: number, to: number][];

/** What the rows are. The counts of keys and patterns are estimates, and those of keys are lower bounds. */
export type By = "range" | "key" | "pattern";

/** One row, without its cells. Keys are byte strings: one UTF-16 unit per byte, so that `<` compares bytes. */
export interface Row {
  id: string;
  label: string;
  /** Empty if the range has no first key. `end` is empty if it has no last one. */
  start: string;
  end: string;
  aggregate: boolean;
  routeCount: number;
  /** When the range was split, in Unix milliseconds. Nodes do not count it after that. Null if it was not split. */
  splitAt: number | null;
  /** The row has the collections of Redis, and bookkeeping: each `SET` also writes some keys here. */
  bookkeeping: boolean;
  /** What is counted here, as people call it. Empty if `start` and `end` say it, or if the daemon is older. */
  name: string;
}

export interface Warning {
  code: string;
  message: string;
}

export interface NodeStatus {
  node: string;
  /** Null if the node has not told its id yet. */
  node_id?: string | null;
  ok: boolean;
  role: string;
  error?: string;
  reason?: string;
  warnings?: Warning[];
  duration_ms?: number;
  bytes?: number | undefined;
  rows?: number | undefined;
  columns?: number | undefined;
  generated_at?: string;
}

/** Nodes that failed. Duplicates don't count, because they are not asked. */
export const failedNodes = (nodes: NodeStatus[]) => nodes.filter(({ ok, role }) => !ok && role !== "duplicate");

/** Whether a node that failed did not answer at all. */
export const isDown = ({ reason = "" }: NodeStatus) =>
  ["refused", "connect", "deadline", "io", "dns", "breaker_open"].includes(reason);

export interface Fanout {
  nodes: NodeStatus[];
  /** Ids of members of the cluster that the daemon does not ask, because it does not know their addresses. */
  unlisted: string[];
  responded: number;
  expected: number;
  complete: boolean;
}

/** The fan-out block of an answer. Null if the answer has none. */
export function fanoutOf(json: unknown): Fanout | null {
  const fanout = json as Fanout | null | undefined;
  return Array.isArray(fanout?.nodes) ? { ...fanout, unlisted: fanout.unlisted ?? [] } : null;
}

/** Whether any node has a warning with this code. */
export const warns = (fanout: Fanout, code: string) =>
  fanout.nodes.some(({ warnings }) => warnings?.some((warning) => warning.code === code));

/** The Raft groups or the terms of all cells. Each cell is an index into `known`; index 0 means "not known". */
export interface Ids {
  cells: Uint16Array;
  known: string[];
}

/** The group or term of a cell, or "". */
export const idAt = (ids: Ids | null, cell: number) => (ids?.cells[cell] ? ids.known[ids.cells[cell]] : "");

/** Something with much more or much less traffic than at another time. Rates are per second. */
export interface Change {
  kind: "new" | "gone" | "grown" | "shrunk";
  of: "key" | "pattern" | "table" | "range" | "node";
  /** What people call it. */
  name: string;
  /** Its row, or null. Keys have rows only in the matrix of the keys. */
  bucket_id: string | null;
  rate: number;
  rate_before: number;
  /** Only the hottest keys are recorded, so the smaller rate is the most that it can have been. */
  at_most?: boolean;
  /** What its rates count, such as `stored writes`. An older daemon does not tell. */
  unit?: string;
  /** Of all traffic. It orders the changes. */
  share?: number;
}

/** What the answer to a comparison adds to a matrix. */
export interface Comparison {
  /** How much earlier the other time is. */
  shift_ms: number;
  /** Of all rows. Null if no column is recorded at both times. */
  rate: number | null;
  rate_before: number | null;
  /** The nodes at the other time. An older daemon does not tell. */
  coverage_before?: Covered[];
  /** The most important first. */
  changes: Change[];
  /** The same for key patterns, if the session may see them. */
  pattern_changes?: Change[] | null;
}

export interface Matrix {
  series: Series;
  /** The end of each window in Unix milliseconds, ascending. */
  columns: Float64Array;
  rows: Row[];
  /** Exact up to 2^53. */
  values: Float64Array;
  /** The largest count of all. */
  largest: number;
  /** The counts at the other time of a comparison. NaN: not recorded. Null if the picture shows only one time. */
  before: Float64Array | null;
  comparison: Comparison | null;
  /** `values` as 16-bit codes: see `codes.ts`. */
  codes: Uint16Array;
  groups: Ids | null;
  terms: Ids | null;
  /** 1 if the cell is a conflict. Null if there is no conflict. */
  conflicts: Uint8Array | null;
  /** How many nodes are complete in each column. */
  columnNodes: Uint16Array;
  /** Columns that are only in the picture, because nothing was recorded then. See `fillGaps`. */
  gaps: Gaps;
  /** Null if the daemon merges exact timestamps (`merge.step = "off"`). */
  stepMs: number | null;
  rowsDropped: number;
  /** Unix milliseconds by the daemon's clock. NaN if not known. */
  generatedAt: number;
  fanout: Fanout;
  /** The nodes in the time of the picture. Null if only `fanout` tells them. */
  coverage: Covered[] | null;
  /** Null if the daemon has no history. */
  history: History | null;
  by: By;
  /** The totals of keys or patterns are from the nodes' metrics. Samples only divide them. */
  isMeasured: boolean;
}

/** Nodes count up to 2^64 − 1. The true count may be higher. Doubles are a little less exact. */
export const SATURATED = 2 ** 64 * (1 - 1e-12);

/** Whether the nodes did not count this cell because its range had been split. */
export function isUncounted({ columns, rows, values }: Matrix, row: number, column: number): boolean {
  const { splitAt } = rows[row];
  return splitAt !== null && columns[column] > splitAt && values[row * columns.length + column] === 0;
}

/** By index: an iterator takes four times as long. */
export function largestOf(values: Float64Array): number {
  let largest = 0;
  for (let cell = 0; cell < values.length; cell++) if (values[cell] > largest) largest = values[cell];
  return largest;
}

/** With `merge.step = "off"`, the windows of different nodes are not put into common columns. */
export const isUnaligned = ({ stepMs }: Matrix) => stepMs === null;

/** The number of nodes in the most complete column. 0 if there is no such number. */
export function fullColumn(matrix: Matrix): number {
  const { fanout, columnNodes } = matrix;
  if (isUnaligned(matrix)) return 0;
  let full = fanout.responded;
  for (const nodes of columnNodes) if (nodes > full) full = nodes;
  return full;
}

/** Caches a result for each matrix. Each frame needs these results. */
export function once<T>(find: (matrix: Matrix) => T): (matrix: Matrix) => T {
  const known = new WeakMap<Matrix, T>();
  return (matrix) => {
    let found = known.get(matrix);
    if (found === undefined) {
      found = find(matrix);
      known.set(matrix, found);
    }
    return found;
  };
}

/**
 * How many nodes each column needs to be complete. The number changes when nodes join or leave. So before a node joined,
 * a column is complete with as many nodes as any column before it; after a node left, with as many as any column after it.
 */
export const fullColumns = once((matrix): Uint16Array => {
  const { columnNodes, columns, fanout, history } = matrix;
  const full = new Uint16Array(columns.length).fill(fullColumn(matrix));
  if (isUnaligned(matrix)) return full;
  const events = history?.events ?? [];
  const joined = events.findLast(({ event }) => event === "joined")?.time ?? Number.NEGATIVE_INFINITY;
  const left = events.find(({ event }) => event === "left")?.time ?? Number.POSITIVE_INFINITY;
  for (let column = 0, most = 0; column < full.length && columns[column] <= joined; column++) {
    most = Math.max(most, columnNodes[column]);
    full[column] = most;
  }
  for (let column = full.length - 1, most = fanout.responded; column >= 0 && columns[column] > left; column--) {
    most = Math.max(most, columnNodes[column]);
    full[column] = Math.min(full[column], most);
  }
  return full;
});

/** How many nodes there were in each column. This can be more than `fullColumns`, if a node never answered. */
export const expectedColumns = once((matrix): Uint16Array => {
  const { columns, fanout, history } = matrix;
  const changed = history?.events.findLast(({ event }) => event !== "restarted")?.time ?? Number.NEGATIVE_INFINITY;
  return fullColumns(matrix).map((full, column) =>
    full > 0 && columns[column] > changed ? Math.max(full, fanout.expected) : full,
  );
});

/** The newest column that has all nodes, or -1. Later answers should not change it. */
export function lastComplete(matrix: Matrix): number {
  const { columnNodes, columns } = matrix;
  if (isUnaligned(matrix)) return columns.length - 1;
  const full = fullColumns(matrix);
  for (let column = columns.length - 1; column >= 0; column--) if (columnNodes[column] >= full[column]) return column;
  return -1;
}

/** At most this many columns count as the newest. */
const NEWEST = 4;

/** The first of the newest columns. This is the last complete one, unless that is too old. */
export function newestFrom(matrix: Matrix): number {
  return Math.max(lastComplete(matrix), matrix.columns.length - NEWEST, 0);
}

/** Whether the incomplete columns after `complete` are so few that nodes may still report them. */
const isFilling = ({ columns }: Matrix, complete: number) => complete >= columns.length - NEWEST;

/** Whether the missing nodes may still report this column. */
export function mayFill(matrix: Matrix, column: number): boolean {
  const complete = lastComplete(matrix);
  return column > complete && isFilling(matrix, complete);
}

/**
 * The column whose counts are shown as the latest: the last complete one. If nodes have been missing for longer, the
 * last but one.
 */
export function latestColumn(matrix: Matrix): number {
  const complete = lastComplete(matrix);
  const before = matrix.columns.length - 2;
  return isFilling(matrix, complete) ? complete : isGap(matrix, before) ? before + 1 : before;
}

/** A column is current if it is not older than this many steps, or than `CURRENT_MS`. */
const CURRENT_STEPS = 4;
const CURRENT_MS = 30_000;
/** The same with `merge.step = "off"`. We don't know the nodes' own steps then; a minute is usual. */
const CURRENT_UNALIGNED_MS = 240_000;

/** Whether a column is new enough to be called "now". `now` is the time by the daemon's clock. */
export function isCurrent(matrix: Matrix, column: number, now: number): boolean {
  const least = isUnaligned(matrix) ? CURRENT_UNALIGNED_MS : CURRENT_MS;
  return matrix.columns[column] > now - Math.max(CURRENT_STEPS * spacingMs(matrix), least);
}

/**
 * How long each window is. Null if this is not known: with `merge.step = "off"`, if a node's windows are longer or
 * shorter than the columns, or if there is only one column.
 */
export function windowMs(matrix: Matrix): number | null {
  const { columns, fanout } = matrix;
  const isOther = warns(fanout, "step_mismatch");
  return isUnaligned(matrix) || isOther || columns.length < 2 ? null : spacingMs(matrix);
}

/** Milliseconds from one column to the next: the step, or the median gap between columns, or a minute. */
export function spacingMs({ columns, stepMs }: Pick<Matrix, "columns" | "stepMs">): number {
  if (stepMs) return stepMs;
  return gapMs(columns, 0.5) || 60_000;
}

/** A quantile of the gaps between columns: `share` 0.5 is the median. 0 if there are no gaps. */
export function gapMs(columns: Float64Array, share: number): number {
  let gaps = sortedGaps.get(columns);
  if (!gaps) {
    gaps = columns.slice(1).map((time, index) => time - columns[index]);
    sortedGaps.set(columns, gaps.sort());
  }
  return gaps[Math.floor(gaps.length * share)] ?? 0;
}

/** A cache: each frame needs this, and sorting is slow. */
const sortedGaps = new WeakMap<Float64Array, Float64Array>();

export const isGap = ({ gaps }: Matrix, column: number) => gaps.some(([from, to]) => from <= column && column < to);
