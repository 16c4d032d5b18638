/** Everything that we know about one cell, as text: for the tooltip, the pinned cell and screen readers. */

import type { Matrix } from "../data/matrix";
import {
  expectedColumns,
  fullColumns,
  idAt,
  isGap,
  isUncounted,
  mayFill,
  SATURATED,
  spacingMs,
  windowMs,
} from "../data/matrix";
import { parentsOf } from "../data/parents";
import { idleColumns, missingMs } from "../picture/marks";
import type { Leaders } from "./groups";
import { groupText } from "./groups";
import { endText, nameText, startText } from "./keys";
import { counted, rate, span } from "./numbers";
import { timeAmong, windowText } from "./times";

export interface CellFacts {
  start: string;
  /** Empty if the row is a single key. Then `bucket` is empty, too. */
  end: string;
  bucket: string;
  label: string;
  window: string;
  value: string;
  rate: string;
  /** How much earlier the other time of a comparison is, and its count. Empty if there is none. */
  before: [name: string, count: string];
  /** `group 1, leader n1 (10.0.0.1)`, or "" if not known. */
  group: string;
  term: string;
  /** `2 of 3 nodes`, or "" if not known. */
  nodes: string;
  /** Why nodes are missing in this window, or "". */
  incomplete: string;
  conflict: boolean;
  /** Says that no node has data for the time before this window, or "". */
  gap: string;
  /** What is special about the row. */
  notes: string[];
}

export function cellFacts(
  matrix: Matrix,
  row: number,
  column: number,
  utc: boolean,
  leaders: Leaders = new Map(),
): CellFacts {
  const { columns, columnNodes, conflicts, series } = matrix;
  const described = matrix.rows[row];
  const cell = row * columns.length + column;
  const value = matrix.values[cell];
  const { before, comparison } = matrix;
  const gap = isGap(matrix, column) && !(before && columnNodes[column] > 0);
  const uncounted = gap || isUncounted(matrix, row, column);
  const isShort = !gap && columnNodes[column] < fullColumns(matrix)[column];
  const expected = gap ? 0 : expectedColumns(matrix)[column];
  const bound = { range: "", key: "at least ", pattern: matrix.isMeasured ? "about " : "" }[matrix.by];
  const isUnknown =
    matrix.by !== "range" && !value && !idleColumns(matrix).some(([from, to]) => from <= column && column < to);
  const [group, term] = [idAt(matrix.groups, cell), idAt(matrix.terms, cell)];
  return {
    start: startText(described),
    end: endText(described),
    bucket:
      matrix.by !== "range"
        ? ""
        : nameText(described.id) + (described.aggregate ? `, ${described.routeCount} ranges` : ""),
    label: nameText(described.label),
    window: windowText(matrix, column, column, utc),
    value: gap
      ? "not recorded"
      : uncounted
        ? "not counted"
        : isUnknown
          ? unknownText(matrix)
          : isShort && !value
            ? "nothing reported"
            : (value ? bound : "") + counted(matrix, value),
    rate:
      uncounted || isUnknown ? "" : value >= SATURATED ? "counter saturated" : rate(series, value, windowMs(matrix)),
    before: [
      `${span(comparison?.shift_ms ?? 0)} earlier`,
      before
        ? before[cell] >= 0
          ? `${counted(matrix, before[cell])}, ${rate(series, before[cell], windowMs(matrix))}`
          : "not recorded"
        : "",
    ],
    group: group && groupText(leaders, group, term),
    term,
    nodes: expected > 0 ? `${columnNodes[column]} of ${expected} nodes` : "",
    incomplete: isShort ? incompleteText(matrix, column) : "",
    conflict: conflicts?.[cell] === 1,
    gap: gapText(matrix, column),
    notes: [
      described.splitAt !== null && columns[column] > described.splitAt
        ? `This range is ${splitText(matrix, described.splitAt, utc)}.`
        : "",
      parentsOf(matrix).some((parent) => parent.row === row) ? SPLIT_LATER : "",
      described.bookkeeping ? BOOKKEEPING : "",
      series === "reads" ? READS : "",
    ].filter((note) => note !== ""),
  };
}

/** Only the hottest keys of each window are recorded, and nodes sample few writes. So an empty cell is unknown, not 0. */
export const unknownText = ({ by }: Matrix) => (by === "key" ? "not recorded" : "no sample");
const SPLIT_LATER = "This range was split later. Its cells cover the rows of the ranges that it became.";
export const BOOKKEEPING = "Also counts bookkeeping: each SET writes three or four stored keys here.";
/** Without this, a range that is read in other ways seems to be idle. */
export const READS =
  "Nodes count only these reads: GET, LRANGE, GetItem and Query, and two for each SET, INCR and HSET.";

/** Explains the grey cells of a range. Without a time: of several ranges. */
export function splitText({ columns }: Matrix, splitAt: number | null, utc: boolean): string {
  const split =
    splitAt === null ? "a split" : `the split at ${timeAmong([splitAt, columns[columns.length - 1]], splitAt, utc)}`;
  return `not counted since ${split}; it is counted again when the nodes restart`;
}

function gapText(matrix: Matrix, column: number): string {
  const ms = missingMs(matrix, column - 1, column + 1);
  return ms > 0 ? `after ${span(ms)} without windows` : "";
}

/** A slow node may report a window this long after the end of the window. */
const LATE_MS = 10_000;

function incompleteText(matrix: Matrix, column: number): string {
  const late = Math.max(2 * spacingMs(matrix), LATE_MS);
  const recent = matrix.columns[column] > matrix.generatedAt - late;
  return recent && mayFill(matrix, column)
    ? "so far: this window is not complete yet"
    : "have this window: the counts of the others are missing";
}

export const CONFLICT_TEXT = [
  "Two nodes report different counts for the same window, Raft group and term.",
  "The larger count is shown. The true count may be higher.",
].join(" ");
