/** Adds empty columns where nothing was recorded. So the time axis is true to scale, and the picture shows the gap. */

import type { Gaps, Ids, Matrix } from "./matrix";
import { windowMs } from "./matrix";

/** A wrong clock can make a gap of years. Such a gap gets no columns. */
const MAX_COLUMNS = 5000;

/** How many columns from `first` to before `end` are gaps. */
export const gapColumns = ({ gaps, columns }: Matrix, first = 0, end = columns.length) =>
  gaps.reduce((sum, [from, to]) => sum + Math.max(Math.min(to, end) - Math.max(from, first), 0), 0);

/** The filled cells, by the values of the answer. Some answers have the same cells as the one before. */
const known = new WeakMap<Float64Array, Partial<Matrix>>();

export function fillGaps(matrix: Matrix): Matrix {
  const filled = known.get(matrix.values) ?? filledCells(matrix);
  known.set(matrix.values, filled);
  const all = { ...matrix, ...filled };
  const { before, columns } = all;
  // Columns that are recorded at only one of two times can't be compared.
  return before ? { ...all, gaps: runs(columns.length, (column) => Number.isNaN(before[column])) } : all;
}

/** The column ranges in which `test` is true. Their ends are excluded. */
export function runs(columns: number, test: (column: number) => boolean): Gaps {
  const found: Gaps = [];
  let start = -1;
  for (let column = 0; column <= columns; column++) {
    const holds = column < columns && test(column);
    if (holds && start < 0) start = column;
    if (!holds && start >= 0) {
      found.push([start, column]);
      start = -1;
    }
  }
  return found;
}

/** The properties that change. */
function filledCells(matrix: Matrix): Partial<Matrix> {
  const step = windowMs(matrix);
  const { parts, times } = step ? partsOf(matrix.columns, step) : { parts: [], times: [] };
  if (parts.length < 2 || times.length > MAX_COLUMNS) return {};
  const old = matrix.columns.length;
  const width = times.length;
  const spread = <T extends Numbers>(cells: T, into: T): T => {
    for (let row = 0; row < cells.length / old; row++)
      for (const { from, to, at } of parts)
        into.set(cells.subarray(row * old + from, row * old + to), row * width + at);
    return into;
  };
  const size = matrix.rows.length * width;
  const ids = (ids: Ids | null) => ids && { ...ids, cells: spread(ids.cells, new Uint16Array(size)) };
  return {
    columns: Float64Array.from(times),
    columnNodes: spread(matrix.columnNodes, new Uint16Array(width)),
    values: spread(matrix.values, new Float64Array(size)),
    before: matrix.before && spread(matrix.before, new Float64Array(size).fill(Number.NaN)),
    codes: spread(matrix.codes, new Uint16Array(size)),
    conflicts: matrix.conflicts && spread(matrix.conflicts, new Uint8Array(size)),
    groups: ids(matrix.groups),
    terms: ids(matrix.terms),
    gaps: parts.slice(1).map(({ at }, index) => [parts[index].at + parts[index].to - parts[index].from, at]),
  };
}

type Numbers = Float64Array | Uint16Array | Uint8Array;

/** Columns without a gap, and where they begin in the new matrix. `to` is excluded. */
interface Part {
  from: number;
  to: number;
  at: number;
}

function partsOf(columns: Float64Array, step: number): { parts: Part[]; times: number[] } {
  const times: number[] = [];
  const parts: Part[] = [{ from: 0, to: 0, at: 0 }];
  columns.forEach((time, column) => {
    const before = columns[column - 1];
    if (time - before > 1.5 * step) {
      for (let next = before + step; next < time - step / 2 && times.length <= MAX_COLUMNS; next += step)
        times.push(next);
      parts.push({ from: column, to: column, at: times.length });
    }
    parts[parts.length - 1].to = column + 1;
    times.push(time);
  });
  return { parts, times };
}
