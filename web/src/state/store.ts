/** What the page knows and shows, as signals. This file does not use the DOM. */

import { batch, computed, signal } from "@preact/signals";
import { codeOf, histogram } from "../data/codes";
import { fillGaps } from "../data/gaps";
import type { Fanout, Matrix, NodeStatus, Row } from "../data/matrix";
import { isCurrent, isUnaligned, lastComplete, spacingMs, warns, windowMs } from "../data/matrix";
import { drawn, parentsOf, rowAt } from "../data/parents";
import { busiestRows, REST } from "../data/patterns";
import type { Failure } from "../data/request";
import { hottestRow, windowStats } from "../data/stats";
import type { Block } from "../picture/marks";
import { conflictBlocks, uncountedBlocks } from "../picture/marks";
import type { Cell } from "../picture/pool";
import { lookup } from "../picture/ramps";
import { scaleOf } from "../picture/scale";
import type { Extent, View } from "../picture/view";
import { cellsBetween, columnWith, whole } from "../picture/view";
import type { Zoom } from "../picture/zoomref";
import { toView, toZoom } from "../picture/zoomref";
import { findRows, startText } from "../text/keys";
import { sharedPrefix } from "../text/names";
import { span, unitOf } from "../text/numbers";
import type { CellRef, PageState, Range } from "./url";
import { DEFAULTS, includeLinkedTimes, rangeOf, read } from "./url";

export const initial = typeof location === "undefined" ? DEFAULTS : includeLinkedTimes(read(location.hash), Date.now());

export const view = signal(initial.view);
export const series = signal(initial.series);
export const range = signal(initial.range);
export const node = signal(initial.node);
export const compare = signal(initial.compare);
export const filter = signal(initial.filter);
export const scaleName = signal(initial.scale);
export const brightness = signal(initial.brightness);
export const rampName = signal(initial.ramp);
export const pinned = signal<CellRef | null>(initial.cell);
export const zoom = signal<Zoom>(initial.zoom);

export const matrix = signal<Matrix | null>(null);
export const failure = signal<Failure | null>(null);
/** The state of each node in the last answer that had it. It can be newer than the picture. */
export const lastFanout = signal<Fanout | null>(null);
/** The last answer had no state of the nodes, so `lastFanout` is from an earlier one. */
export const fanoutIsOld = computed(() => failure.value !== null && failure.value.fanout === null);
/** The nodes in the picture, unless `lastFanout` is newer. */
export const coverage = computed(() => (failure.value?.fanout ? null : (matrix.value?.coverage ?? null)));
/** When the matrix arrived, by this browser's clock. */
export const receivedAt = signal(0);
/** The question that the last matrix answers. The person can go back to it if a new request fails. */
export const lastQuestion = signal<Pick<PageState, "series" | "range" | "node" | "compare"> | null>(null);
/** The only node in the picture. Empty: all nodes. `node` is the one that the next picture will show. */
export const nodeShown = computed(() => lastQuestion.value?.node ?? "");
/** All nodes of the cluster, if there was an answer about all of them. */
export const nodes = signal<NodeStatus[]>([]);
/** The node that was chosen, but which the daemon does not know any more. */
export const goneNode = signal("");
/** Another series, time range or node is loading. */
export const loading = signal(true);
/** Identifies the daemon's process and configuration when it made the last answer. */
export const generation = signal("");
/** The daemon of another host that gave the last answer, because it has recorded more. */
export const answeredBy = signal<string | null>(null);
/** The picture is from a saved file, not from the nodes. */
export const saved = signal(false);
/** The time by this browser's clock, updated every second. */
export const now = signal(Date.now());

/** How many milliseconds the daemon's clock is ahead of this browser's. Small differences count as 0. */
export const clockOffset = signal(0);
/** The time by the daemon's clock, like the times of the columns. */
export const daemonTime = computed(() => now.value + clockOffset.value);

/** The chosen time range has ended, so no new data can appear in it. */
export const isPastRange = computed(() => range.value.kind === "span" && range.value.to < daemonTime.value);

/** The chosen time range has not begun. */
export const isFutureRange = computed(() => range.value.kind === "span" && range.value.from > daemonTime.value);

/** When the picture was made, by the daemon's clock. */
const madeAt = computed(() => matrix.value?.generatedAt || receivedAt.value + clockOffset.value);

/** The answer is new, but its data is old. */
export const hasOldData = computed(() => {
  const current = matrix.value;
  // What is recorded can be a little older.
  if (!current || current.comparison || isPastRange.value || isFutureRange.value) return false;
  return !isCurrent(current, current.columns.length - 1, madeAt.value);
});

/**
 * The time of the last complete column, if it is old although all nodes answer: at least one node has stopped counting.
 * Null if the last complete column is new, or if there is another reason for incomplete columns.
 */
export const incompleteSince = computed(() => {
  const current = matrix.value;
  if (!current || current.fanout.responded < current.fanout.expected || isUnaligned(current)) return null;
  if (isPastRange.value || isFutureRange.value || hasOldData.value || warns(current.fanout, "step_mismatch"))
    return null;
  const column = lastComplete(current);
  if (isCurrent(current, Math.max(column, 0), madeAt.value)) return null;
  return column < 0 ? current.columns[0] - spacingMs(current) : current.columns[column];
});

/** How often the page has changed itself what is in its address. Such a change is no step for the browser's "back". */
export const ownChanges = { count: 0, steps: 0 };
/** Call this if somebody has caused it. Then it is one step, also if the rest follows when new data arrives. */
export function beginStep(): void {
  ownChanges.steps++;
}
/** Call this before such a change. */
export function changeByPage(): void {
  ownChanges.count++;
}

/** The cell under the pointer or the keyboard's cursor. */
export const cursor = signal<Cell | null>(null);

/** The pattern whose keys are shown, or "". */
export const openPattern = computed(() => /^pattern:(.+)/s.exec(filter.value)?.[1] ?? "");

const found = computed(() => findRows(matrix.value?.rows ?? [], filter.value));
/** How many rows the search has found. Of the keys of a pattern, only the busiest are shown. */
export const foundCount = computed(() => found.value.rows.length);

/** After the keys of Redis come these labels. */
const LATER = ["dynamo", "s3", "sqs"];

/** What nearly all keys or patterns begin with. It is said once, above their names. */
export const prefix = computed(() => {
  const { by, rows = [] } = matrix.value ?? {};
  if (by === "range") return "";
  const own = Array.from(found.value.rows, (row) => rows[row]).filter(({ id }) => id !== REST);
  return sharedPrefix(own.filter(({ label }) => !LATER.includes(label)).map(startText));
});

/** The rows that the search found, as indices into the matrix. Without ranges that were split later: see `parents.ts`. */
export const shown = computed(() => {
  const [current, { rows }] = [matrix.value, found.value];
  if (!current) return rows;
  if (current.by === "key") return openPattern.value ? busiestRows(current, rows) : rows;
  if (current.by === "pattern") {
    const rank = ({ id, label }: Row) => (id === REST ? LATER.length : LATER.indexOf(label));
    const isApart = (row: number) => Number(!startText(current.rows[row]).startsWith(prefix.value));
    return rows.toSorted((a, b) => isApart(a) - isApart(b) || rank(current.rows[a]) - rank(current.rows[b]) || a - b);
  }
  const parents = parentsOf(current).map(({ row }) => row);
  return parents.length > 0 ? rows.filter((row) => !parents.includes(row)) : rows;
});
/** No row begins with the key of the search. The rows shown are those whose range contains it. */
export const foundByRange = computed(() => found.value.containsKey && found.value.rows.length > 0);

export const extent = computed<Extent>(() => ({
  columns: matrix.value?.columns.length ?? 0,
  rows: shown.value.length,
}));

export const visible = computed<View>(() =>
  matrix.value ? toView(zoom.value, matrix.value, shown.value) : whole(extent.value),
);

export const zoomed = computed(() => !!(zoom.value.time || zoom.value.rows));
export const timeZoomed = computed(() => !!zoom.value.time);
/** The range to ask for, to get only the columns in view. No signal, because it changes with each frame of a zoom. */
export function rangeInView(): Range | null {
  const current = matrix.peek();
  const { x0, x1 } = visible.peek();
  const [from, to] = cellsBetween(x0, x1, extent.peek().columns);
  return current && to > from ? rangeOf(current, from, to) : null;
}

export function setVisible(next: View): void {
  if (matrix.value) zoom.value = toZoom(next, matrix.value, shown.value);
}

export function resetZoom(): void {
  zoom.value = {};
}

export function showAllTime(): void {
  const { rows } = zoom.peek();
  zoom.value = rows ? { rows } : {};
}

/** The count of a cell, as a double. `row` is an index among the rows shown. */
export function countAt(row: number, column: number): number {
  const current = matrix.value;
  return current?.values[rowAt(current, shown.value[row], column) * extent.value.columns + column] ?? 0;
}

/** How colours stand for amounts. */
export const scale = computed(() => {
  const name = scaleName.value === "unusual" ? "log" : scaleName.value;
  // Only this scale needs to know how many cells have each code.
  const counts = name === "quantile" ? cellsPerCode.value : NONE;
  return scaleOf(name, topCode.value, counts, brightness.value);
});
const NONE = new Uint32Array(0);
const cellsPerCode = computed(() => histogram(matrix.value?.codes ?? new Uint16Array(0)));
const topCode = computed(() => codeOf(maximum.value));
export const colours = computed(() => lookup(rampName.value));

export const maximum = computed(() => matrix.value?.largest ?? 0);
/** The unit of the counts, such as `writes per 1 min`. */
export const unit = computed(() => {
  if (!matrix.value) return "";
  const width = windowMs(matrix.value);
  const window = isUnaligned(matrix.value) ? "window of each node" : "window";
  const unit = `${unitOf(matrix.value)} per ${width === null ? window : span(width)}`;
  return matrix.value.by === "key" ? `${unit}, at least` : unit;
});

export const conflicts = computed<Block[]>(() =>
  matrix.value?.conflicts
    ? conflictBlocks(drawn(matrix.value, matrix.value.conflicts), matrix.value.columns.length, shown.value)
    : [],
);

/** Cells that nodes did not count, because their range had been split. */
export const uncounted = computed<Block[]>(() => (matrix.value ? uncountedBlocks(matrix.value, shown.value) : []));

/** The beginning of the data if it covers much less than the chosen time range. Otherwise null. */
export const dataBegins = computed(() => {
  const { kind, ...asked } = range.value;
  const first = matrix.value?.columns[0];
  if (kind !== "last" || !first || !matrix.value || !("ms" in asked) || saved.value) return null;
  const begin = first - spacingMs(matrix.value);
  return begin > madeAt.value - asked.ms * 0.8 ? begin : null;
});

/** The view that `stats` adds up. It follows `visible` with a short delay. Null before the first picture. */
export const statsView = signal<View | null>(null);

export const stats = computed(() => {
  const current = matrix.value;
  if (!current || !statsView.value) return null;
  const { x0, x1, y0, y1 } = statsView.value;
  const [from, to] = cellsBetween(x0, x1, extent.value.columns);
  const [first, last] = cellsBetween(y0, y1, extent.value.rows);
  return windowStats(current, shown.value, first, last, { from, to });
});
export const hot = computed(() => (stats.value ? hottestRow(stats.value) : null));

/**
 * Where the pinned cell is. `row` is an index into the matrix. `shown` and `shownEnd` (excluded) are indices among the rows
 * shown; a range that was split later covers several. -1 means "none".
 */
export const pinnedCell = computed(() => {
  const current = matrix.value;
  const cell = pinned.value;
  if (!current || !cell) return null;
  const row = current.rows.findIndex(({ id }) => id === cell.bucket);
  if (row < 0) return null;
  const rows = parentsOf(current).find((parent) => parent.row === row)?.children ?? [row];
  const places = rows.map((one) => shown.value.indexOf(one)).filter((place) => place >= 0);
  const [first, last] = [places[0] ?? -1, places.at(-1) ?? -1];
  const column = columnWith(current.columns, spacingMs(current), cell.time);
  return { row, column, shown: first, shownEnd: last + 1 };
});

/** The bucket and the time of the cell that is drawn there, or null if there is none. */
export function refOf({ row, column }: Cell): CellRef | null {
  const current = matrix.value;
  const time = current?.columns[column];
  if (!current || time === undefined || row >= shown.value.length) return null;
  return { bucket: current.rows[rowAt(current, shown.value[row], column)].id, time };
}

/** Clears the search and the zoom. */
export function showAll(): void {
  batch(() => {
    search("");
    resetZoom();
  });
}

export function replaceMatrix(fresh: Matrix): void {
  keepingCursor(() => {
    matrix.value = fillGaps(fresh);
  });
}

export function search(text: string): void {
  keepingCursor(() => {
    filter.value = text;
  });
}

/** Makes a change of the rows or columns. The cursor stays on its cell; if the cell is gone, so is the cursor. */
function keepingCursor(change: () => void): void {
  batch(() => {
    const old = cursor.value;
    const bucket = old && matrix.value?.rows[shown.value[old.row]]?.id;
    const time = old && matrix.value?.columns[old.column];
    change();
    const current = matrix.value;
    if (!bucket || !time || !current) return;
    const row = shown.value.findIndex((index) => current.rows[index].id === bucket);
    const column = current.columns.indexOf(time);
    cursor.value = row < 0 || column < 0 ? null : { row, column };
  });
}

/** Chooses another time range. With the old zoom, most of it would be hidden. */
export function chooseRange(next: Range): void {
  batch(() => {
    range.value = next;
    showAllTime();
  });
}
