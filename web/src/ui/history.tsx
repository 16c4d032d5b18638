/** A row over time, as a line: small in a list, or large with its times. The scale is linear and begins at 0. */

import type { Matrix } from "../data/matrix";
import { isGap, isUncounted, largestOf, windowMs } from "../data/matrix";
import { isUtc } from "../state/prefs";
import { amount } from "../text/numbers";
import { timeAmong } from "../text/times";

/** The counts of a row, and those at the other time of a comparison. */
const cellsOf = ({ before, columns, values }: Matrix, row: number) =>
  [values, before].map((cells) => cells?.subarray(row * columns.length, (row + 1) * columns.length)) as [
    Float64Array,
    Float64Array | undefined,
  ];
const largestIn = (matrix: Matrix, row: number) =>
  Math.max(...cellsOf(matrix, row).map((cells) => (cells ? largestOf(cells) : 0)));

/** @param most with more windows than this, a point is the largest of several */
export function Line({
  matrix,
  row,
  most,
  marked = -1,
}: {
  matrix: Matrix;
  row: number;
  most: number;
  marked?: number;
}) {
  const width = matrix.columns.length;
  const every = Math.ceil(width / most);
  const largest = largestIn(matrix, row) || 1;
  const path = (cells: Float64Array) => {
    let path = "";
    let isOpen = false;
    for (let at = 0; at < width; at += every) {
      // What is not counted is unknown, not 0.
      const isKnown = !isGap(matrix, at) && !isUncounted(matrix, row, at);
      const count = cells.subarray(at, at + every).reduce((a, b) => Math.max(a, b));
      if (isKnown) path += `${isOpen ? "L" : "M"}${at} ${(17 - (count / largest) * 16).toFixed(1)}`;
      isOpen = isKnown;
    }
    return path;
  };
  const [now, before] = cellsOf(matrix, row);
  return (
    <svg viewBox={`0 0 ${Math.max(width - 1, 1)} 18`} preserveAspectRatio="none" aria-hidden="true">
      {marked >= 0 && <path class="line-mark" d={`M${marked} 0V18`} vector-effect="non-scaling-stroke" />}
      {before && <path class="line-before" d={path(before)} vector-effect="non-scaling-stroke" />}
      <path d={path(now)} vector-effect="non-scaling-stroke" />
    </svg>
  );
}

export function History({ matrix, row, column }: { matrix: Matrix; row: number; column: number }) {
  const { columns, series } = matrix;
  const largest = largestIn(matrix, row);
  const ends = [columns[0] - (windowMs(matrix) ?? 0), columns[columns.length - 1]];
  return (
    <figure class="history" aria-label={`The row over time, at most ${amount(series, largest)} in a window`}>
      <figcaption>
        <span>Row over time{matrix.before && ", and before"}</span>
        <span class="muted">max {amount(series, largest)}</span>
      </figcaption>
      <Line matrix={matrix} row={row} most={320} marked={column} />
      <div class="history-times" aria-hidden="true">
        {ends.map((end) => (
          <span key={end}>{timeAmong(ends, end, isUtc())}</span>
        ))}
      </div>
    </figure>
  );
}
