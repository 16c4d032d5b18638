/** Draws all traffic over time, with the unusual part on top, and when it began. */

import { runs } from "../data/gaps";
import { expectedColumns, isGap, isUnaligned } from "../data/matrix";
import { unitOf } from "../text/numbers";
import { write } from "./axes";
import type { Frame } from "./frame";
import { places } from "./frame";
import type { Rect } from "./layout";
import { incompleteColumns } from "./marks";
import { placeOfTime } from "./view";

/** In pixels. */
const LINE = 2;
/** About as pale as the cells of a warning that has ended. */
const PALE = 0.35;

export function drawTotal(into: CanvasRenderingContext2D, frame: Frame): void {
  const { excess, layout, matrix, palette, stats, view } = frame;
  const { total } = layout;
  const { columnTotals } = stats ?? {};
  if (!columnTotals) return;
  const all = (column: number) => columnTotals[column];
  const usual = (column: number) => columnTotals[column] - excess[column];
  const [from, to] = inView(frame);
  const most = heightOf(columnTotals.slice(from, to), (column) =>
    excess[from + column] !== 0 ? Math.max(all(from + column), usual(from + column)) : 0,
  );
  if (most === 0) return;
  const quiet = area(frame, total, (column) => Math.min(all(column), usual(column), most) / most);
  into.fillStyle = palette.bar;
  into.fill(quiet);
  into.save();
  // What is unusual stands on top. Where traffic is missing, a line shows the usual height.
  const [more, earlier, less] = [new Path2D(), new Path2D(), new Path2D()];
  const top = (value: number) => total.y + total.h * (1 - value / most);
  const { x } = places(frame);
  eachBin(from, to, total.w, (low, high) => {
    const at = highest(low, high, all);
    if (excess[at] === 0) return;
    const [left, right] = [Math.round(Math.max(x(low), total.x)), Math.round(Math.min(x(high), total.x + total.w))];
    const [a, b] = [top(all(at)), top(usual(at))];
    const height = excess[at] > 0 || matrix.before ? Math.abs(a - b) : LINE;
    const path = excess[at] < 0 ? less : frame.isPale(at) ? earlier : more;
    path.rect(left, Math.min(a, b), Math.max(right - left, 1), height);
  });
  into.fillStyle = palette.hot;
  into.fill(more);
  into.globalAlpha = PALE;
  into.fill(earlier);
  into.globalAlpha = 1;
  into.fillStyle = palette.less;
  into.fill(less);
  // A white line breaks the bars that are higher than there is room for.
  into.fillStyle = palette.surface;
  for (const [first, end] of runs(to, (column) => column >= from && all(column) > most))
    into.fillRect(x(first), total.y + 5, Math.max(x(end) - x(first), 1), LINE);
  // Bars are lower if nodes are missing. They are pale, because the traffic has not dropped.
  const incomplete = new Path2D();
  for (const [first, end] of incompleteColumns(matrix)) incomplete.rect(x(first), total.y, x(end) - x(first), total.h);
  into.fillStyle = palette.surface;
  into.globalAlpha = 0.5;
  into.fill(incomplete);
  into.restore();
  const isPart = view.y0 > 0 || view.y1 < frame.shown.length;
  const what = matrix.by === "range" ? unitOf(matrix) : "writes";
  write(into, frame, total.y + total.h / 2, isPart ? `${what} in view` : `all ${what}`, frame.totalRate, palette.text);
}

/**
 * The sum that fills the height. A short peak without a warning, such as an import, is cut off: everything else would be flat.
 *
 * @param unusual the height that a column needs because of a warning
 */
function heightOf(totals: Float64Array, unusual: (column: number) => number): number {
  const needed = totals.reduce((most, _, column) => Math.max(most, unusual(column)), 0);
  const busy = totals.filter(Boolean).sort();
  const [common = 0, peak = 0] = [busy[Math.floor((busy.length - 1) * 0.9)], busy.at(-1)];
  return Math.max(needed, peak > 4 * Math.max(common, needed) ? 2 * common : peak);
}

/** A thin line under the total: how long a command takes for clients, or how many items they scan. */
export function drawLatency(into: CanvasRenderingContext2D, frame: Frame): void {
  const { latency, layout, matrix, palette, step } = frame;
  const { plot } = layout;
  const { y, h } = layout.latency;
  if (!latency || h === 0) return;
  const { x } = places(frame);
  const most = latency.values.reduce((most, { value }) => Math.max(most, value ?? 0), 0) || 1;
  const line = new Path2D();
  // A short time without this command is no gap.
  const [first, second] = latency.values;
  const near = 3.5 * (second?.time - first?.time);
  let last = Number.NEGATIVE_INFINITY;
  for (const { time, value } of latency.values) {
    const at = x(placeOfTime(matrix.columns, step, time) - 0.5);
    if (at < plot.x || at > plot.x + plot.w) continue;
    if (value === null) continue;
    line[time - last < near ? "lineTo" : "moveTo"](at, y + (h - 2) * (1 - value / most) + 1);
    last = time;
  }
  const colour = latency.isSlow ? palette.hot : palette.text;
  into.strokeStyle = colour;
  into.lineWidth = latency.isSlow ? 2.5 : 1.5;
  into.stroke(line);
  const now = latency.values.slice(-4).findLast(({ value }) => value !== null)?.value;
  write(into, frame, y + h / 2, latency.name, now ? latency.text(now) : "", colour);
}

function inView({ matrix, view }: Frame): [from: number, to: number] {
  return [Math.max(Math.floor(view.x0), 0), Math.min(Math.ceil(view.x1), matrix.columns.length)];
}

/** The column with the largest value, from `low` to before `high`. */
function highest(low: number, high: number, value: (column: number) => number): number {
  let best = low;
  for (let column = low + 1; column < high; column++) if (value(column) > value(best)) best = column;
  return best;
}

/** The outline of one value per column, from 0 to 1. */
function area(frame: Frame, { x: left, y, w, h }: Rect, value: (column: number) => number): Path2D {
  const { x } = places(frame);
  const path = new Path2D();
  const [from, to] = inView(frame);
  const within = (at: number) => Math.min(Math.max(at, left), left + w);
  path.moveTo(within(x(from)), y + h);
  eachBin(from, to, w, (low, high) => {
    const tallest = value(highest(low, high, value));
    path.lineTo(within(x(low)), y + h * (1 - tallest));
    path.lineTo(within(x(high)), y + h * (1 - tallest));
  });
  path.lineTo(within(x(to)), y + h);
  return path;
}

/** Draws a line through both pictures where an incident began, and where it ended. */
export function drawTurns(into: CanvasRenderingContext2D, frame: Frame): void {
  const { layout, matrix, palette, turns } = frame;
  const { plot, shares, text, total } = layout;
  const { x } = places(frame);
  into.save();
  into.font = `600 ${text}px ${palette.font}`;
  into.textBaseline = "middle";
  into.lineWidth = 1;
  // The whole text must be visible, so it may be above the names and the figures.
  const end = shares.x + shares.w - 4;
  let taken = 4;
  turns.forEach(({ time, name }, nth) => {
    const at = Math.round(x(placeOfTime(matrix.columns, frame.step, time))) + 0.5;
    if (at < plot.x || at > plot.x + plot.w) return;
    const { width } = into.measureText(name);
    const isLeft = nth === 0 && at - 7 - width >= taken;
    const left = isLeft ? at - 7 - width : Math.min(at + 7, end - width);
    into.textAlign = "left";
    into.setLineDash([3, 3]);
    into.strokeStyle = into.fillStyle = palette.text;
    into.beginPath();
    into.moveTo(at, total.y - 12);
    into.lineTo(at, plot.y + plot.h);
    into.stroke();
    if (left < taken) return;
    taken = left + width + 8;
    // An outline, so that the text is readable on top of the bars.
    into.setLineDash([]);
    into.strokeStyle = palette.surface;
    into.lineWidth = 4;
    into.lineJoin = "round";
    into.strokeText(name, left, total.y - 4);
    into.lineWidth = 1;
    into.fillText(name, left, total.y - 4);
  });
  into.restore();
}

/** Draws an amber line above columns that lack nodes, also if a node never answered. */
export function drawCoverage(into: CanvasRenderingContext2D, frame: Frame): void {
  const { layout, matrix, palette } = frame;
  const { plot } = layout;
  if (isUnaligned(matrix)) return;
  const expected = expectedColumns(matrix);
  const isShort = (column: number) => matrix.columnNodes[column] < expected[column] && !isGap(matrix, column);
  const { x } = places(frame);
  into.fillStyle = palette.amber;
  for (const [first, end] of runs(matrix.columns.length, isShort)) {
    const [left, right] = [Math.max(x(first), plot.x), Math.min(x(end), plot.x + plot.w)];
    if (right > left) into.fillRect(left, plot.y - 5, right - left, 3);
  }
}

/**
 * Divides the columns into groups of equal size, so that each group is at least a pixel wide. The groups don't change
 * when the view moves.
 */
function eachBin(from: number, to: number, pixels: number, draw: (low: number, high: number) => void): void {
  const every = Math.max(1, 2 ** Math.ceil(Math.log2((to - from) / pixels)));
  for (let low = Math.floor(from / every) * every; low < to; low += every) {
    draw(Math.max(low, from), Math.min(low + every, to));
  }
}
