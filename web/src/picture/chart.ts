/** Draws one frame of the chart: cells, marks, axes and the total. The PNG uses it, too. */

import { drawNames, drawTimes } from "./axes";
import type { Frame } from "./frame";
import { places } from "./frame";
import { drawLanes } from "./lanes";
import { idleColumns, incompleteColumns, missingTimes } from "./marks";
import { NOT_COUNTED } from "./ramps";
import { Tile } from "./tile";
import { drawCoverage, drawLatency, drawTotal, drawTurns } from "./total";

/** With more conflicts than this in view, the rest is not drawn. Nobody could tell them apart. */
const MAX_BLOCKS = 4000;

/** @param tiles keeps the images from one frame to the next */
export function drawChart(into: CanvasRenderingContext2D, tiles: Tile[], frame: Frame): void {
  into.setTransform(1, 0, 0, 1, 0, 0);
  into.clearRect(0, 0, into.canvas.width, into.canvas.height);
  paintGround(into, frame);
  drawCells(into, tiles, frame);
  into.setTransform(frame.ratio, 0, 0, frame.ratio, 0, 0);
  drawMarks(into, frame);
  drawTimes(into, frame);
  drawNames(into, frame);
  drawTotal(into, frame);
  drawLatency(into, frame);
  drawLanes(into, frame);
  drawCoverage(into, frame);
  drawTurns(into, frame);
}

function drawCells(into: CanvasRenderingContext2D, tiles: Tile[], frame: Frame): void {
  const { bands, layout, pixels, ratio, sources, view } = frame;
  const { plot } = layout;
  const { end, y } = places(frame);
  bands.parts.forEach(({ row, rowEnd }, part) => {
    const [y0, y1] = [Math.max(view.y0, row), Math.min(view.y1, rowEnd)];
    if (y1 <= y0) return;
    // Whole pixels, so that there are no lines between the parts.
    const [top, bottom] = [Math.round(y(y0) * ratio), Math.round(end(y1) * ratio)];
    tiles[part] ??= new Tile();
    const own = { ...view, y0: y0 - row, y1: y1 - row };
    tiles[part].draw(into, sources[part], pixels, own, plot.x * ratio, top, plot.w * ratio, Math.max(bottom - top, 1));
  });
  tiles.length = Math.min(tiles.length, bands.parts.length);
}
/** Paints what is visible under cells without traffic: black, brown if a node is missing, or grey if nothing was counted. */
function paintGround(into: CanvasRenderingContext2D, frame: Frame): void {
  const { end, x, y } = places(frame);
  const { plot } = frame.layout;
  into.save();
  into.scale(frame.ratio, frame.ratio);
  into.beginPath();
  into.rect(plot.x, plot.y, plot.w, plot.h);
  into.clip();
  into.fillStyle = frame.ground.none;
  into.fillRect(plot.x, plot.y, plot.w, plot.h);
  fillIncompleteColumns(into, frame, frame.ground.short);
  // Keys that are not recorded are unknown, but not if there was nothing to record.
  into.fillStyle = frame.palette.surface;
  for (const [from, to] of frame.matrix.by === "key" ? idleColumns(frame.matrix) : [])
    into.fillRect(x(from), plot.y, x(to) - x(from), plot.h);
  into.fillStyle = `rgb(${NOT_COUNTED.join(" ")})`;
  for (const { row, rowEnd, column, columnEnd } of frame.uncounted) {
    into.fillRect(x(column), y(row), x(columnEnd) - x(column), end(rowEnd) - y(row));
  }
  paintGaps(into, frame);
  // Between groups
  into.fillStyle = frame.palette.surface;
  for (const { row } of frame.groups) into.fillRect(plot.x, end(row), plot.w, y(row) - end(row));
  into.restore();
}

const GAP_TEXT = "not recorded";

/** Paints grey where nothing was recorded, with a text if there is room. */
function paintGaps(into: CanvasRenderingContext2D, frame: Frame): void {
  const { x } = places(frame);
  const { plot, text } = frame.layout;
  into.font = `400 ${text}px ${frame.palette.font}`;
  into.textAlign = "center";
  into.textBaseline = "middle";
  for (const [from, to] of frame.matrix.gaps) {
    const [left, right] = [Math.max(x(from), plot.x), Math.min(x(to), plot.x + plot.w)];
    into.fillStyle = frame.palette.line;
    into.fillRect(x(from), plot.y, Math.max(x(to) - x(from), 1), plot.h);
    if (right - left < into.measureText(GAP_TEXT).width + 12) continue;
    into.fillStyle = frame.palette.muted;
    into.fillText(GAP_TEXT, (left + right) / 2, plot.y + plot.h / 2);
  }
}

function drawMarks(into: CanvasRenderingContext2D, frame: Frame): void {
  const { plot } = frame.layout;
  into.save();
  into.beginPath();
  into.rect(plot.x, plot.y, plot.w, plot.h);
  into.clip();
  fillIncompleteColumns(into, frame, frame.ground.veil);
  drawConflicts(into, frame);
  drawMissingTimes(into, frame);
  drawFailing(into, frame);
  into.restore();
}

function fillIncompleteColumns(into: CanvasRenderingContext2D, frame: Frame, style: string): void {
  const { x, across } = places(frame);
  const { plot } = frame.layout;
  into.fillStyle = style;
  for (const [from, to] of incompleteColumns(frame.matrix)) {
    into.fillRect(x(from), plot.y, (to - from) * across, plot.h);
  }
}

/**
 * Draws stripes over conflicts. They are black and white, so they are visible on all colours, and at least 5 pixels
 * wide.
 */
function drawConflicts(into: CanvasRenderingContext2D, frame: Frame): void {
  const { end, x, y, across } = places(frame);
  const { view } = frame;
  const path = new Path2D();
  let drawn = 0;
  for (const { row, rowEnd, column, columnEnd } of frame.conflicts) {
    if (rowEnd <= view.y0 || row >= view.y1 || columnEnd <= view.x0 || column >= view.x1) continue;
    if (++drawn > MAX_BLOCKS) break;
    const w = Math.max((columnEnd - column) * across, 5);
    const h = Math.max(end(rowEnd) - y(row), 5);
    path.rect((x(column) + x(columnEnd) - w) / 2, (y(row) + end(rowEnd) - h) / 2, w, h);
  }
  if (drawn === 0) return;
  into.fillStyle = stripes(into);
  into.fill(path);
}

/** Traffic is usual where writes fail, so a frame says it. */
function drawFailing(into: CanvasRenderingContext2D, { bands, failing, layout, palette, view }: Frame): void {
  if (!failing) return;
  const { end, x, y } = places({ bands, layout, view });
  const { plot, text } = layout;
  const [left, top] = [Math.max(x(failing.column), plot.x) + 1.5, Math.max(y(failing.row), plot.y) + 1.5];
  const right = Math.min(x(failing.columnEnd), plot.x + plot.w) - 1.5;
  into.strokeStyle = into.fillStyle = palette.hot;
  into.lineWidth = 3;
  into.setLineDash([5, 5]);
  into.strokeRect(left, top, right - left, Math.min(end(failing.rowEnd), plot.y + plot.h) - 1.5 - top);
  into.font = `700 ${text + 1}px ${palette.font}`;
  into.textAlign = "left";
  into.textBaseline = "top";
  into.fillText("Writes fail here", left + 9, top + 9, right - left - 12);
}

let pattern: CanvasPattern | null = null;

function stripes(into: CanvasRenderingContext2D): CanvasPattern | string {
  if (pattern) return pattern;
  const size = 8;
  const canvas = document.createElement("canvas");
  canvas.width = canvas.height = size;
  const context = canvas.getContext("2d");
  if (!context) return "transparent";
  for (const [style, width] of [
    ["rgb(0 0 0 / 0.75)", 4],
    ["rgb(255 255 255 / 0.95)", 1.6],
  ] as const) {
    context.strokeStyle = style;
    context.lineWidth = width;
    context.beginPath();
    for (const shift of [-size, 0, size]) {
      context.moveTo(shift - 1, size + 1);
      context.lineTo(shift + size + 1, -1);
    }
    context.stroke();
  }
  pattern = into.createPattern(canvas, "repeat");
  return pattern ?? "transparent";
}

/** Draws a dashed line where no node has data. */
function drawMissingTimes(into: CanvasRenderingContext2D, frame: Frame): void {
  const { x } = places(frame);
  const { plot } = frame.layout;
  const lines = new Path2D();
  for (const { column } of missingTimes(frame.matrix)) {
    const at = Math.round(x(column));
    lines.moveTo(at, plot.y);
    lines.lineTo(at, plot.y + plot.h);
  }
  into.lineWidth = 2;
  into.strokeStyle = frame.palette.surface;
  into.stroke(lines);
  into.setLineDash([5, 5]);
  into.strokeStyle = frame.palette.text;
  into.stroke(lines);
}
