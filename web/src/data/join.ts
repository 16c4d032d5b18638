/**
 * Joins new columns to old ones, so that a poll does not need to ask for everything.
 *
 * A poll asks for the last complete column, the three before it, and all newer ones. Some of them are already
 * known. If these have not changed, and the same nodes answered, we assume that all older columns have not changed either.
 */

import { joinCoverage } from "./coverage";
import { joinHistory } from "./history";
import type { Fanout, Ids, Matrix, NodeStatus, Row, Warning } from "./matrix";
import { fullColumns, isUnaligned, largestOf, lastComplete, warns } from "./matrix";
import { order } from "./stats";

const OVERLAP = 3;

/** The time from which to ask for columns. Null: ask for all columns. */
export function joinFrom(matrix: Matrix | null): number | null {
  // With `merge.step = "off"`, a late node can still add columns anywhere.
  if (!matrix || mayHideRows(matrix) || isUnaligned(matrix)) return null;
  const first = lastComplete(matrix) - OVERLAP;
  return first < 0 ? null : matrix.columns[first];
}

/**
 * Whether rows may be missing. If such a row is in the next answer, we would not have its old columns. Which patterns get a row
 * depends on the whole time.
 */
function mayHideRows(matrix: Matrix): boolean {
  return matrix.by === "pattern" || matrix.rowsDropped > 0 || warns(matrix.fanout, "row_limit_reached");
}

/**
 * Replaces the newest columns of `old` by `fresh`, and removes the columns before `keepFrom`. Returns null if the two
 * don't fit. Then ask for all columns again.
 */
export function joinColumns(old: Matrix, fresh: Matrix, keepFrom = Number.NEGATIVE_INFINITY): Matrix | null {
  if (old.series !== fresh.series || old.by !== fresh.by || old.stepMs !== fresh.stepMs) return null;
  if (mayHideRows(fresh) || mayHideRows(old) || answering(old) !== answering(fresh)) return null;
  const join = old.columns.indexOf(fresh.columns[0]);
  const overlap = lastComplete(old) + 1 - join;
  if (join < 0 || overlap < 1) return null;
  const pairs = pairUp(old.rows, fresh.rows);
  if (!sameColumns(old, fresh, join, overlap) || !sameCells(old, fresh, pairs, join, overlap)) return null;
  let first = 0;
  while (first < join && old.columns[first] < keepFrom) first++;
  return joined(old, fresh, pairs, first, join);
}

/** The old columns with the new state of the nodes. */
export function withNodesOf(old: Matrix, fresh: Matrix): Matrix {
  return { ...old, generatedAt: fresh.generatedAt, ...nodesOf(old, fresh, 0) };
}

/** What both answers say about the nodes. The old columns are kept from `first` on. */
function nodesOf(old: Matrix, fresh: Matrix, first: number): Pick<Matrix, "fanout" | "coverage"> {
  const start = ({ columns, stepMs }: Matrix, column: number) => (columns[column] ?? Infinity) - (stepMs ?? 0);
  return {
    fanout: withFigures(fresh.fanout, old.fanout),
    coverage: joinCoverage(old.coverage, fresh.coverage, start(old, first), start(fresh, 0)),
  };
}

/** The nodes that answered. If they change, the counts of all columns can change. */
function answering({ fanout }: Matrix): string {
  const nodes = fanout.nodes.filter(({ ok }) => ok).map(({ node }) => node);
  return JSON.stringify(nodes.sort());
}

interface Pair {
  row: Row;
  /** The row's index in the old matrix and in the fresh one. -1 if the row is not there. */
  old: number;
  fresh: number;
}

/** The rows of both, in the daemon's order: by first key, then by bucket. */
function pairUp(old: Row[], fresh: Row[]): Pair[] {
  const pairs = new Map<string, Pair>();
  old.forEach((row, index) => void pairs.set(row.id, { row, old: index, fresh: -1 }));
  fresh.forEach((row, index) => void pairs.set(row.id, { row, old: pairs.get(row.id)?.old ?? -1, fresh: index }));
  return [...pairs.values()].sort((a, b) => order(a.row.start, b.row.start) || order(a.row.id, b.row.id));
}

function sameColumns(old: Matrix, fresh: Matrix, join: number, overlap: number): boolean {
  const full = fullColumns(old);
  for (let i = 0; i < overlap; i++) {
    if (old.columns[join + i] !== fresh.columns[i]) return false;
    // If a column had all nodes and now lacks one, that node has lost its history. Its older counts are gone, too.
    if (old.columnNodes[join + i] === full[join + i] && fresh.columnNodes[i] !== full[join + i]) return false;
  }
  return true;
}

function sameCells(old: Matrix, fresh: Matrix, pairs: Pair[], join: number, overlap: number): boolean {
  const at = (matrix: Matrix, row: number, column: number) => (row < 0 ? -1 : row * matrix.columns.length + column);
  const same = (a: number, b: number) =>
    (old.values[a] ?? 0) === (fresh.values[b] ?? 0) && (old.conflicts?.[a] ?? 0) === (fresh.conflicts?.[b] ?? 0);
  for (const pair of pairs)
    for (let i = 0; i < overlap; i++) if (!same(at(old, pair.old, join + i), at(fresh, pair.fresh, i))) return false;
  return true;
}

function joined(old: Matrix, fresh: Matrix, pairs: Pair[], first: number, join: number): Matrix {
  const kept = join - first;
  const width = kept + fresh.columns.length;
  const layout: Layout = { pairs, first, kept, width, oldWidth: old.columns.length, freshWidth: fresh.columns.length };
  const size = pairs.length * width;
  const values = interleave(old.values, fresh.values, layout, new Float64Array(size));
  return {
    ...fresh,
    ...nodesOf(old, fresh, first),
    isMeasured: old.isMeasured && fresh.isMeasured,
    history: joinHistory(old.history, fresh.history, fresh.columns[0]),
    columns: sequence(old.columns, fresh.columns, first, join, new Float64Array(width)),
    columnNodes: sequence(old.columnNodes, fresh.columnNodes, first, join, new Uint16Array(width)),
    rows: pairs.map(({ row }) => row),
    values,
    largest: largestOf(values),
    codes: interleave(old.codes, fresh.codes, layout, new Uint16Array(size)),
    conflicts:
      old.conflicts || fresh.conflicts
        ? interleave(old.conflicts, fresh.conflicts, layout, new Uint8Array(size))
        : null,
    groups: idsOf(old.groups, fresh.groups, layout),
    terms: idsOf(old.terms, fresh.terms, layout),
  };
}

/**
 * The new answer has only a few columns. So the nodes' numbers of rows, columns and bytes, and most of their warnings,
 * are taken from the last answer with all columns.
 */
function withFigures(fresh: Fanout, old: Fanout): Fanout {
  const whole = new Map(old.nodes.map((node) => [node.node, node]));
  const nodes = fresh.nodes.map((node) => {
    const before = whole.get(node.node) ?? node;
    const { rows, columns, bytes } = before;
    return { ...node, rows, columns, bytes, warnings: warningsOf(node, before) };
  });
  return { ...fresh, nodes };
}

/**
 * How many columns an answer needs to show whether a warning is still true. For all other warnings, it needs all
 * columns.
 */
const COLUMNS_NEEDED = new Map([
  ["clock_skew", 0],
  ["step_mismatch", 2],
]);

function warningsOf(fresh: NodeStatus, whole: NodeStatus): Warning[] {
  const newer = fresh.warnings ?? [];
  const isOutdated = ({ code }: Warning) =>
    (fresh.columns ?? 0) >= (COLUMNS_NEEDED.get(code) ?? Number.POSITIVE_INFINITY) ||
    newer.some((warning) => warning.code === code);
  return [...newer, ...(whole.warnings ?? []).filter((warning) => !isOutdated(warning))];
}

interface Layout {
  pairs: Pair[];
  /** The first old column that is kept, and how many are kept. */
  first: number;
  kept: number;
  width: number;
  oldWidth: number;
  freshWidth: number;
}

type Numbers = Float64Array | Uint16Array | Uint8Array;

/** The kept old columns, followed by the fresh ones. */
function sequence<T extends Numbers>(old: T, fresh: T, first: number, join: number, into: T): T {
  into.set(old.subarray(first, join));
  into.set(fresh, join - first);
  return into;
}

/** The cells of each row: the kept old ones, followed by the fresh ones. */
function interleave<T extends Numbers>(old: T | null, fresh: T | null, layout: Layout, into: T): T {
  const { pairs, first, kept, width, oldWidth, freshWidth } = layout;
  pairs.forEach((pair, index) => {
    if (old && pair.old >= 0) {
      const from = pair.old * oldWidth + first;
      into.set(old.subarray(from, from + kept), index * width);
    }
    if (fresh && pair.fresh >= 0) {
      const from = pair.fresh * freshWidth;
      into.set(fresh.subarray(from, from + freshWidth), index * width + kept);
    }
  });
  return into;
}

/** Each answer has its own list `known`. Adds the new ids to the old list, and translates the indices of the new cells. */
function idsOf(old: Ids | null, fresh: Ids | null, layout: Layout): Ids | null {
  if (!old && !fresh) return null;
  const known = old ? [...old.known] : ["0"];
  const translate = (fresh?.known ?? []).map((id) => {
    const index = known.indexOf(id);
    return index >= 0 ? index : known.push(id) - 1;
  });
  const cells = fresh && Uint16Array.from(fresh.cells, (index) => translate[index]);
  const into = new Uint16Array(layout.pairs.length * layout.width);
  return { cells: interleave(old?.cells ?? null, cells, layout, into), known };
}
