/** Finds what is marked in the picture: conflicts, incomplete columns and missing time. */

import { runs } from "../data/gaps";
import type { Matrix } from "../data/matrix";
import { fullColumns, gapMs, isGap, isUnaligned, isUncounted, once, windowMs } from "../data/matrix";
import { parentsOf, rowAt } from "../data/parents";

/** A rectangle of cells. `rowEnd` and `columnEnd` are excluded. */
export interface Block {
  row: number;
  rowEnd: number;
  column: number;
  columnEnd: number;
}

/**
 * Groups conflicts into blocks, because fewer blocks are faster to draw. `rows` are the rows shown, as indices into the
 * matrix.
 */
export function conflictBlocks(flags: Uint8Array | null, columns: number, rows: Uint32Array): Block[] {
  if (!flags) return [];
  const blocks: Block[] = [];
  let open = new Map<string, Block>();
  rows.forEach((source, row) => {
    const next = new Map<string, Block>();
    for (const [column, columnEnd] of runs(columns, (c) => flags[source * columns + c] === 1)) {
      const key = `${column}-${columnEnd}`;
      const above = open.get(key);
      const block = above ?? { row, rowEnd: row, column, columnEnd };
      block.rowEnd = row + 1;
      if (!above) blocks.push(block);
      next.set(key, block);
    }
    open = next;
  });
  return blocks;
}

/** The cells that nodes did not count, because their range had been split. `rows` as in `conflictBlocks`. */
export function uncountedBlocks(matrix: Matrix, rows: Uint32Array): Block[] {
  const isSplit = (row: number) => matrix.rows[row].splitAt !== null;
  const children = new Set(parentsOf(matrix).flatMap(({ row, children }) => (isSplit(row) ? children : [])));
  const isGrey = (row: number, column: number) => isUncounted(matrix, rowAt(matrix, row, column), column);
  const affected = (row: number) => isSplit(row) || children.has(row);
  return Array.from(rows).flatMap((source, row) =>
    runs(affected(source) ? matrix.columns.length : 0, (column) => isGrey(source, column)).map(
      ([column, columnEnd]) => ({
        row,
        rowEnd: row + 1,
        column,
        columnEnd,
      }),
    ),
  );
}

/** For how many milliseconds no node has data, between the columns from `first` to before `end`. */
export function missingMs(matrix: Matrix, first = 0, end = matrix.columns.length): number {
  const within = missingTimes(matrix).filter(({ column }) => first < column && column < end);
  return within.reduce((sum, { ms }) => sum + ms, 0);
}

/** The ranges of columns that lack nodes. */
export const incompleteColumns = once((matrix): [number, number][] => {
  const { columnNodes } = matrix;
  const full = fullColumns(matrix);
  return runs(columnNodes.length, (column) => columnNodes[column] < full[column] && !isGap(matrix, column));
});

/** The columns in which there was no traffic at all. */
export const idleColumns = once((matrix): [number, number][] => {
  const { columns, rows, values } = matrix;
  const isIdle = (column: number) => rows.every((_, row) => values[row * columns.length + column] === 0);
  return runs(columns.length, (column) => isIdle(column) && !isGap(matrix, column));
});

/** No node has data for a time of `ms` milliseconds before this column. */
export interface MissingTime {
  column: number;
  ms: number;
}

/**
 * With `merge.step = "off"`, the gaps between columns differ. Time is missing if a gap is more than three times the 95th
 * percentile of all gaps.
 */
const UNALIGNED = { share: 0.95, times: 3 };

export const missingTimes = once((matrix): MissingTime[] => {
  const { columns } = matrix;
  const step = isUnaligned(matrix) ? gapMs(columns, UNALIGNED.share) : windowMs(matrix);
  const least = isUnaligned(matrix) ? UNALIGNED.times : 1.5;
  const found: MissingTime[] = [];
  for (let column = 1; step && column < columns.length; column++) {
    const gap = columns[column] - columns[column - 1];
    if (gap > least * step) found.push({ column, ms: gap - step });
  }
  return found;
});
