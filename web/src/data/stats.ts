/** Sums and peaks of the visible cells, per row and per column. */

import { gapColumns } from "./gaps";
import type { Matrix } from "./matrix";
import { latestColumn, newestFrom, once, spacingMs } from "./matrix";
import { parentsOf } from "./parents";

/** Compares two values for `sort`, in ascending order. */
export const order = <T extends string | number>(a: T, b: T) => (a < b ? -1 : a > b ? 1 : 0);

/** How many rows with user data have traffic. Stops to count at `most`. */
export function busyRows({ rows, codes, columns }: Matrix, most: number): number {
  let busy = 0;
  for (let row = 0; row < rows.length && busy < most; row++) {
    const cells = codes.subarray(row * columns.length, (row + 1) * columns.length);
    if (!rows[row].bookkeeping && cells.some((code) => code > 0)) busy++;
  }
  return busy;
}

/** Columns, from `from` to before `to`. */
export interface ColumnRange {
  from: number;
  to: number;
}

export interface RowStats {
  /** Index into the matrix. */
  row: number;
  /** Index among the rows shown. */
  shown: number;
  total: number;
  peak: number;
  /** Column of the peak. */
  peakColumn: number;
  /** The count in `latestColumn`. In a comparison, all counts at the other time. */
  latest: number;
  conflicts: number;
  /** Most of the traffic is bookkeeping of other rows. */
  bookkeeping: boolean;
}

export interface WindowStats {
  window: ColumnRange;
  /** See `latestColumn` in `matrix.ts`. */
  latestColumn: number;
  /** The rows in view, in their order. */
  rows: RowStats[];
  /** Also has the ranges that were split later, if they had traffic. See `parents.ts`. */
  all: RowStats[];
  /** The sum of each column over these rows. It has the same indices as the matrix's columns. */
  columnTotals: Float64Array;
  total: number;
}

/**
 * A range that was split later is not among the rows shown. It is in view if one of its children is.
 *
 * @param shown the rows shown, as indices into the matrix. Those from `first` to before `last` are in view.
 */
export function windowStats(
  matrix: Matrix,
  shown: Uint32Array,
  first: number,
  last: number,
  window: ColumnRange,
): WindowStats {
  const width = matrix.columns.length;
  const columnTotals = new Float64Array(width);
  const rows: RowStats[] = [];
  const newest = latestColumn(matrix);
  const latest = newest < window.from ? window.to - 1 : Math.min(newest, window.to - 1);
  let total = 0;
  for (let at = Math.max(first, 0); at < Math.min(last, shown.length); at++) {
    const stats = rowStats(matrix, shown[at], at, window, latest, columnTotals);
    total += stats.total;
    rows.push(stats);
  }
  const all = [...rows];
  for (const { row, children } of parentsOf(matrix)) {
    const child = rows.find((stats) => children.includes(stats.row));
    const stats = child && rowStats(matrix, row, child.shown, window, latest, columnTotals);
    if (!stats?.total) continue;
    total += stats.total;
    all.push(stats);
  }
  return { window, latestColumn: latest, rows, all, columnTotals, total };
}

function rowStats(
  matrix: Matrix,
  row: number,
  shown: number,
  { from, to }: ColumnRange,
  latestColumn: number,
  columnTotals: Float64Array,
): RowStats {
  const { before, values, columns, conflicts } = matrix;
  const base = row * columns.length;
  let total = 0;
  let earlier = 0;
  let peakColumn = from;
  let peak = values[base + from];
  let conflictCount = 0;
  for (let column = from; column < to; column++) {
    if (before && Number.isNaN(before[base + column])) continue;
    const value = values[base + column];
    if (before) earlier += before[base + column];
    total += value;
    columnTotals[column] += value;
    if (value > peak) {
      peak = value;
      peakColumn = column;
    }
    if (conflicts?.[base + column]) conflictCount++;
  }
  return {
    row,
    shown,
    total,
    peak: to > from ? peak : 0,
    peakColumn,
    latest: before ? earlier : to > from ? values[base + latestColumn] : 0,
    conflicts: conflictCount,
    bookkeeping: isBookkeeping(matrix, row, { from, to }, total),
  };
}

/**
 * For each `SET`, the row of the collections gets three writes, and that of the key eight. With as many `DEL`s, it is six to
 * ten. If there are more, its collections are busy.
 */
function isBookkeeping({ rows, columns, values }: Matrix, row: number, { from, to }: ColumnRange, total: number) {
  const { bookkeeping, label } = rows[row];
  if (!bookkeeping) return false;
  let others = 0;
  rows.forEach((other, at) => {
    if (other.bookkeeping || other.label !== label) return;
    for (let column = from; column < to; column++) others += values[at * columns.length + column];
  });
  return total <= others * 0.6;
}

/** The cell with the largest count in the newest columns. */
export interface HottestCell {
  /** Index into the matrix. */
  row: number;
  column: number;
  value: number;
}

/**
 * The newest cell of each row with traffic, the hottest first. Also looks at incomplete columns: their counts can only grow,
 * so a new hot spot is visible before the slowest node has reported it. Skips bookkeeping.
 */
export function hottestCells(matrix: Matrix, rows: Iterable<number>, most: number): HottestCell[] {
  const { columns, values } = matrix;
  const width = columns.length;
  const first = newestFrom(matrix);
  const found: HottestCell[] = [];
  for (const row of rows) {
    const best = { row, column: first, value: 0 };
    for (let column = first; column < width; column++) {
      const value = values[row * width + column];
      if (value > best.value && value > (found[most - 1]?.value ?? 0)) Object.assign(best, { column, value });
    }
    if (!best.value || isBookkeeping(matrix, row, { from: best.column, to: best.column + 1 }, best.value)) continue;
    const place = found.findIndex(({ value }) => value < best.value);
    found.splice(place < 0 ? found.length : place, 0, best);
    found.length = Math.min(found.length, most);
  }
  return found;
}

export type SortKey = "key" | "total" | "peak" | "latest";

/**
 * Returns a sorted copy. Equal rows stay in the order of their keys. If the order depends on counts, rows with
 * bookkeeping are last.
 */
export function sortRows(stats: RowStats[], by: SortKey, ascending: boolean): RowStats[] {
  const sign = ascending ? 1 : -1;
  if (by === "key") return [...stats].sort((a, b) => sign * (a.shown - b.shown));
  const last = (a: RowStats, b: RowStats) => Number(a.bookkeeping) - Number(b.bookkeeping);
  return [...stats].sort((a, b) => last(a, b) || sign * (a[by] - b[by]) || a.shown - b.shown);
}

/** The row with the most traffic, or null if there is no traffic. Every row with user data is before bookkeeping. */
export function hottestRow(stats: WindowStats): RowStats | null {
  let best: RowStats | null = null;
  for (const row of stats.all) {
    const isHotter = !best || (row.bookkeeping === best.bookkeeping ? row.total > best.total : best.bookkeeping);
    if (row.total > 0 && isHotter) best = row;
  }
  return best;
}

/** The largest total of a row. It can be larger than that of the hottest row, because of bookkeeping. */
export const largestTotal = ({ all }: WindowStats) => all.reduce((most, row) => Math.max(most, row.total), 0);

/** The mean count per window of a row, without the windows that are not recorded. */
export function meanOf(matrix: Matrix, row: number, { from, to }: ColumnRange): number {
  const { columns, values } = matrix;
  let sum = 0;
  for (let column = from; column < to; column++) sum += values[row * columns.length + column] || 0;
  return sum / Math.max(to - from - (matrix.before ? 0 : gapColumns(matrix, from, to)), 1);
}

/** What the rows have now: the mean of the last complete columns, because a single short window has much noise. */
export interface Recent extends ColumnRange {
  /** The count per window of each row. */
  rows: Float64Array;
  total: number;
}

const RECENT_MS = 10_000;
/** Nodes sample one write in 16, so a queue with one message a second has no sample in most times of ten seconds. */
const RECENT_SAMPLED_MS = 60_000;

export const recentOf = once((matrix): Recent => {
  const to = Math.max(latestColumn(matrix), 0) + 1;
  const ms = matrix.by === "range" ? RECENT_MS : RECENT_SAMPLED_MS;
  const from = Math.max(to - Math.ceil(ms / spacingMs(matrix)), 0);
  const rows = Float64Array.from(matrix.rows, (_, row) => meanOf(matrix, row, { from, to }));
  return { rows, total: rows.reduce((a, b) => a + b, 0), from, to };
});
