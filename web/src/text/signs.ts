/** What is odd about the picture, in one list: below it, and in a PNG. */

import { gapColumns } from "../data/gaps";
import type { Matrix } from "../data/matrix";
import { fullColumns, isUncounted, spacingMs } from "../data/matrix";
import type { WindowStats } from "../data/stats";
import { incompleteColumns, missingMs } from "../picture/marks";
import { CONFLICT_TEXT, splitText } from "./cell";
import { plural, span } from "./numbers";
import { between } from "./times";

export interface Sign {
  /** How it looks in the picture. "warning": it is about all of it. */
  swatch: "" | "warning" | "conflict" | "gap" | "incomplete" | "missing" | "uncounted";
  text: string;
  more: string;
}

/** Signs in the picture cover only what is in view. */
export function signsOf(matrix: Matrix, { all: rows, window: { from, to } }: WindowStats, utc: boolean): Sign[] {
  const signs: Sign[] = [];
  const put = (isTrue: boolean, swatch: Sign["swatch"], text: string, more = "") => {
    if (isTrue) signs.push({ swatch, text, more });
  };
  const { by, columns, comparison, fanout, rowsDropped } = matrix;
  const then = (time: number) => time - (comparison?.shift_ms ?? 0);
  put(
    comparison !== null,
    "",
    `compared with ${between(then(columns[from] - spacingMs(matrix)), then(columns[to - 1]), utc)}`,
  );
  put(
    by === "key",
    "gap",
    "not recorded",
    "Only the hottest keys of each window are recorded. Their true counts are at least as high.",
  );
  put(by === "pattern", "", "estimated from samples", "Nodes sample few writes, so an empty cell need not be 0.");
  put(
    rowsDropped > 0,
    "warning",
    `${plural(rowsDropped, "row")} dropped`,
    "Only the busiest rows are shown. A shorter time range can show others.",
  );
  const warned = fanout.nodes.flatMap(({ node, warnings }) => (warnings ?? []).map(({ code }) => `${node}: ${code}`));
  put(warned.length > 0, "warning", plural(warned.length, "node warning"), warned.join("\n"));
  const conflicts = rows.reduce((sum, row) => sum + row.conflicts, 0);
  put(conflicts > 0, "conflict", `conflict · ${plural(conflicts, "cell")}`, CONFLICT_TEXT);
  put(
    incompleteColumns(matrix).some(([first, end]) => first < to && end > from),
    "incomplete",
    "not all nodes",
  );
  const gaps = gapColumns(matrix, from, to);
  put(gaps > 0, "gap", `not recorded for ${span(gaps * spacingMs(matrix))}`);
  const missing = missingMs(matrix, from, to);
  put(missing > 0, "missing", `no data for ${span(missing)}`);
  const splits = new Set(
    rows.filter(({ row }) => isUncounted(matrix, row, to - 1)).map(({ row }) => matrix.rows[row].splitAt),
  );
  put(splits.size > 0, "uncounted", splitText(matrix, splits.size > 1 ? null : [...splits][0], utc));
  return signs;
}

/**
 * Texts to put before and after a rate if nodes are missing in its column. The true rate is at least as high, also if it
 * is that of a key.
 */
export function missingNodes(matrix: Matrix, column: number): { bound: string; nodes: string } {
  const full = fullColumns(matrix)[column];
  const nodes = matrix.columnNodes[column];
  return nodes < full
    ? { bound: "≥ ", nodes: ` (${nodes} of ${full} nodes)` }
    : { bound: matrix.by === "key" ? "≥ " : "", nodes: "" };
}
