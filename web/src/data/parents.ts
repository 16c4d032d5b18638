/**
 * Ranges that were split later. The picture shows the cells of such a parent in the rows of its children, because that is
 * the key range that it had. The cells themselves stay where they are, so all sums count them once.
 */

import type { Matrix, Row } from "./matrix";
import { once } from "./matrix";

export interface Parent {
  /** Index into the matrix, as for the children. */
  row: number;
  /** The rows that cover the same keys, in the order of their keys. */
  children: number[];
  /** The first column with traffic of a child. The parent is shown before it. */
  end: number;
}

/** The largest ranges come first. */
export const parentsOf = once((matrix): Parent[] => {
  const found: Parent[] = [];
  if (matrix.by !== "range") return found;
  for (const rows of sameStart(matrix.rows)) {
    // The smallest range has no children.
    for (const row of rows.slice(0, -1)) {
      const parent = asParent(matrix, row);
      if (parent) found.push(parent);
    }
  }
  return found.sort((a, b) => a.end - b.end || b.children.length - a.children.length);
});

/** A parent begins with the same key as its first child. Returns such groups of rows, the largest range first. */
function sameStart(rows: Row[]): number[][] {
  const groups = new Map<string, number[]>();
  rows.forEach(({ start, label, aggregate }, row) => {
    if (aggregate) return;
    const group = groups.get(`${label}\0${start}`);
    if (group) group.push(row);
    else groups.set(`${label}\0${start}`, [row]);
  });
  const larger = (a: number, b: number) => (endsBy(rows[a], rows[b]) ? 1 : -1);
  return [...groups.values()].filter(({ length }) => length > 1).map((group) => group.sort(larger));
}

/** Whether `a` ends at the end of `b`, or before it. */
const endsBy = (a: Row, b: Row) => b.end === "" || (a.end !== "" && a.end <= b.end);

function asParent(matrix: Matrix, row: number): Parent | null {
  const { rows } = matrix;
  const parent = rows[row];
  const inside = [...rows.keys()].filter(
    (other) =>
      other !== row &&
      rows[other].label === parent.label &&
      !rows[other].aggregate &&
      rows[other].start >= parent.start &&
      endsBy(rows[other], parent),
  );
  const children = cover(rows, inside, parent);
  const width = matrix.columns.length;
  const busy = (child: number) => matrix.codes.subarray(child * width, (child + 1) * width);
  const firsts = inside.map((child) => busy(child).findIndex((code) => code > 0)).filter((first) => first >= 0);
  const end = Math.min(...firsts);
  const isOver = busy(row).findLastIndex((code) => code > 0) < end;
  return children && firsts.length > 0 && isOver ? { row, children, end } : null;
}

/** The smallest rows that cover exactly the range. Null if keys are missing. */
function cover(rows: Row[], inside: number[], range: Row): number[] | null {
  const found: number[] = [];
  for (let at = range.start; ; ) {
    const next = inside.filter((row) => rows[row].start === at);
    if (next.length === 0) return null;
    const smallest = next.reduce((a, b) => (endsBy(rows[a], rows[b]) ? a : b));
    found.push(smallest);
    at = rows[smallest].end;
    if (at === range.end) return found.length > 1 ? found : null;
    if (at === "") return null;
  }
}

/** The row whose cell the picture shows at a place: the row there, or its parent at that time. */
export function rowAt(matrix: Matrix, row: number, column: number): number {
  return parentsOf(matrix).find(({ children, end }) => column < end && children.includes(row))?.row ?? row;
}

/** The cells as the picture shows them. */
export function drawn<T extends Uint8Array | Uint16Array>(matrix: Matrix, cells: T): T {
  const parents = parentsOf(matrix);
  if (parents.length === 0) return cells;
  const width = matrix.columns.length;
  const out = cells.slice() as T;
  // The latest first, because an earlier parent covers the cells of a later one.
  for (const { row, children, end } of [...parents].reverse()) {
    for (const child of children) out.set(cells.subarray(row * width, row * width + end), child * width);
  }
  return out;
}
