/** Handles the wheel, the mouse, pens and fingers on the chart. */

import { CODES, codeOf } from "../data/codes";
import type { Row } from "../data/matrix";
import type { Cell } from "../picture/pool";
import { cellAt, largestInPixel, stepsFor } from "../picture/pool";
import type { Extent, View } from "../picture/view";
import { box, isWhole, pan, zoom } from "../picture/view";
import { inspect } from "../state/cause";
import { showKeysOf } from "../state/history";
import * as store from "../state/store";
import { cells } from "../state/unusual";
import { bands, chartLayout, groups, moveView, size } from "./drawing";

/** While the pointer moves, the chart is taken to stay in its place for so long. Nobody sees a tooltip that is late by less. */
const STILL_MS = 100;

/** A press that moves by more pixels than this is a drag, not a click. */
const CLICK_PIXELS = 4;
/** Two clicks within this time count as one double click. */
const DOUBLE_CLICK_MS = 500;
/** After the last turn of the wheel, the tooltip comes back after this time. */
const TOOLTIP_DELAY_MS = 150;

/** In pixels of the chart, or as fractions of the plot (0 to 1). */
interface Point {
  x: number;
  y: number;
}

interface Press extends Point {
  /** Whether it selects a box. */
  selects: boolean;
  moved: boolean;
}

/** Shows the box that is being selected, in pixels of the chart. Null hides it. */
export type ShowBox = (box: { x: number; y: number; w: number; h: number } | null) => void;

/** Returns a function that stops watching. */
export function watchGestures(host: HTMLElement, showBox: ShowBox): () => void {
  const gestures = new Gestures(host, showBox);
  const ending = new AbortController();
  const { signal } = ending;
  host.addEventListener("pointerdown", (event) => gestures.down(event), { signal });
  host.addEventListener("pointermove", (event) => gestures.move(event), { signal });
  host.addEventListener("pointerup", (event) => gestures.up(event), { signal });
  host.addEventListener("pointercancel", (event) => gestures.up(event), { signal });
  host.addEventListener("pointerleave", (event) => gestures.leave(event), { signal });
  host.addEventListener("dblclick", (event) => gestures.reset(event), { signal });
  host.addEventListener("wheel", (event) => gestures.wheel(event), { signal, passive: false });
  document.addEventListener("pointerdown", (event) => gestures.elsewhere(event), { signal });
  return () => ending.abort();
}

class Gestures {
  private readonly fingers = new Map<number, Point>();
  private press: Press | null = null;
  /** What was pinned before the last click, or before the last two if they can be a double click. */
  private before = { pinned: store.pinned.peek(), at: Number.NEGATIVE_INFINITY };
  /** The pattern whose name is pressed. It opens at the end of the press, because a finger may only want to scroll. */
  private name: Row | undefined;
  private tooltipTimer = 0;
  private measured = { at: Number.NEGATIVE_INFINITY, bounds: new DOMRect() };
  /** After a click into the chart, the wheel zooms without Ctrl, until the pointer leaves the chart. */
  private isChosen = false;

  constructor(
    private readonly host: HTMLElement,
    private readonly showBox: ShowBox,
  ) {}

  down(event: PointerEvent): void {
    const at = this.point(event);
    if (event.button !== 0) return;
    if (!inPlot(at)) {
      store.cursor.value = null;
      this.name = patternAt(at);
      openGroup(at);
      return;
    }
    this.isChosen = true;
    this.host.setPointerCapture(event.pointerId);
    this.fingers.set(event.pointerId, at);
    // If the picture is not zoomed, it can't be moved. So the mouse selects a box, even without Shift.
    const cannotPan = event.pointerType === "mouse" && isWhole(store.visible.peek(), store.extent.peek());
    this.press = { ...at, selects: event.shiftKey || cannotPan, moved: false };
  }

  move(event: PointerEvent): void {
    const at = this.point(event);
    const before = this.fingers.get(event.pointerId);
    clearTimeout(this.tooltipTimer);
    this.host.classList.toggle("chart-opens", !!(groupAt(at) ?? patternAt(at)));
    if (before && this.press) {
      if (this.fingers.size === 2) this.pinch(this.press, event.pointerId, before, at);
      else this.drag(this.press, before, at);
      this.fingers.set(event.pointerId, at);
    } else hover(at);
  }

  up(event: PointerEvent): void {
    const { name } = this;
    this.name = undefined;
    if (name && event.type === "pointerup" && name === patternAt(this.point(event))) showKeysOf(name);
    this.fingers.delete(event.pointerId);
    if (this.fingers.size > 0 || !this.press) return;
    const at = this.point(event);
    const { press } = this;
    this.press = null;
    this.showBox(null);
    if (event.type === "pointercancel") {
      store.cursor.value = null;
      return;
    }
    // After a finger has moved the picture, there is no cell to show.
    if (!press.moved || event.pointerType !== "touch") hover(at);
    if (!press.moved) this.click();
    else if (press.selects) select(press, at);
  }

  /** Lifting a finger is also a "leave". The tooltip must stay then, so that people can read it. */
  leave(event: PointerEvent): void {
    clearTimeout(this.tooltipTimer);
    this.isChosen = false;
    if (!this.press && event.pointerType !== "touch") store.cursor.value = null;
  }

  /** The tooltip of a touched cell stays until the finger touches something else. */
  elsewhere(event: PointerEvent): void {
    const within = event.target instanceof Node && this.host.contains(event.target);
    if (event.pointerType === "touch" && !within) store.cursor.value = null;
  }

  reset(event: MouseEvent): void {
    if (!inPlot(this.point(event))) return;
    // The two single clicks have changed the pinned cell. Undo this.
    store.pinned.value = this.before.pinned;
    store.resetZoom();
  }

  /** Without Ctrl, the wheel scrolls the page: somebody who reads on must not zoom by accident. */
  wheel(event: WheelEvent): void {
    if (!this.isChosen && !event.ctrlKey && !event.metaKey) return;
    const before = store.zoom.peek();
    const at = this.point(event);
    moveView((view, extent) => wheeled(event, at, view, extent));
    // If the view can't change any further, the wheel scrolls the page. With Ctrl, it would zoom the whole page.
    if (event.ctrlKey || store.zoom.peek() !== before) event.preventDefault();
    if (store.zoom.peek() === before) return;
    store.cursor.value = null;
    // Nobody can read a tooltip that changes with every frame, and it is slower to draw than the picture.
    clearTimeout(this.tooltipTimer);
    this.tooltipTimer = window.setTimeout(() => hover(at), TOOLTIP_DELAY_MS);
  }

  private drag(press: Press, before: Point, at: Point): void {
    if (!press.moved && Math.hypot(at.x - press.x, at.y - press.y) <= CLICK_PIXELS) return;
    press.moved = true;
    store.cursor.value = null;
    if (press.selects) {
      this.showBox(boxOf(press, at));
      return;
    }
    const [a, b] = [fraction(before), fraction(at)];
    moveView((view, extent) => pan(view, extent, a.x - b.x, a.y - b.y));
  }

  private pinch(press: Press, id: number, before: Point, at: Point): void {
    const [other] = [...this.fingers].filter(([finger]) => finger !== id).map(([, position]) => position);
    const factor = distance(at, other) / Math.max(distance(before, other), 1);
    const [from, to] = [fraction(middle(before, other)), fraction(middle(at, other))];
    press.moved = true;
    store.cursor.value = null;
    moveView((view, extent) => zoom(pan(view, extent, from.x - to.x, from.y - to.y), extent, to.x, to.y, factor));
  }

  private click(): void {
    const now = performance.now();
    if (now - this.before.at >= DOUBLE_CLICK_MS) this.before = { pinned: store.pinned.peek(), at: now };
    const cell = store.cursor.peek();
    if (cell) inspect(store.refOf(cell));
  }

  private point(event: MouseEvent): Point {
    // To measure can force a layout, which was a third of the work for a movement of the pointer.
    if (event.type !== "pointermove" || event.timeStamp - this.measured.at > STILL_MS)
      this.measured = { at: event.timeStamp, bounds: this.host.getBoundingClientRect() };
    const { left, top } = this.measured.bounds;
    return { x: event.clientX - left, y: event.clientY - top };
  }
}

/** The view after a turn of the wheel. Sideways pans, up and down zooms; over an axis, only that axis. */
function wheeled(event: WheelEvent, at: Point, view: View, extent: Extent): View {
  const lines = event.deltaMode === WheelEvent.DOM_DELTA_LINE ? 24 : 1;
  const { plot } = chartLayout.peek();
  if (Math.abs(event.deltaX) > Math.abs(event.deltaY) || event.shiftKey) {
    return pan(view, extent, ((event.deltaX || event.deltaY) * lines) / plot.w, 0);
  }
  const { x, y } = fraction(at);
  const factor = 2 ** (-event.deltaY * lines * (event.ctrlKey ? 0.01 : 0.002));
  const overTimes = y < 0 || y > 1;
  const overKeys = !overTimes && (x < 0 || x > 1);
  return zoom(view, extent, x, y, overKeys ? 1 : factor, overTimes ? 1 : factor);
}

function select(from: Point, to: Point): void {
  const [a, b] = [fraction(from), fraction(to)];
  const limit = (value: number) => Math.min(Math.max(value, 0), 1);
  moveView((view, extent) => box(view, extent, limit(a.x), limit(a.y), limit(b.x), limit(b.y)));
}

/** The place among the rows at this height, such as 2.5. */
function rowAt(y: number): number {
  const [all, { y0, y1 }] = [bands.peek(), store.visible.peek()];
  return all.place(all.at(y0) + y * (all.at(y1) - all.at(y0)));
}

/** The group whose name is there. */
function groupAt(at: Point) {
  const { x, y } = fraction(at);
  return x < 0 && y >= 0 && y < 1 && store.matrix.peek()?.by !== "pattern"
    ? groups.peek().find(({ row, rowEnd }) => row <= rowAt(y) && rowAt(y) < rowEnd)
    : undefined;
}

/** The pattern whose name is there. A hot key has no keys to show. */
function patternAt(at: Point): Row | undefined {
  const { x, y } = fraction(at);
  const matrix = store.matrix.peek();
  if (matrix?.by !== "pattern" || x >= 0 || y < 0 || y >= 1) return undefined;
  const row = matrix.rows[store.shown.peek()[Math.floor(rowAt(y))]];
  return row?.id.startsWith("key:") ? undefined : row;
}

/** A click on the name of a group shows only this group. A second one shows all rows again. */
function openGroup(at: Point): void {
  const group = groupAt(at);
  if (!group) return;
  const view = store.visible.peek();
  const isOpen = view.y0 >= group.row && view.y1 <= group.rowEnd;
  const [y0, y1] = isOpen ? [0, store.extent.peek().rows] : [group.row, group.rowEnd];
  store.setVisible({ ...view, y0, y1 });
}

/** Puts the cursor on the cell that the pixel at this point shows. */
function hover(at: Point): void {
  const [view, extent] = [store.visible.peek(), store.extent.peek()];
  const { plot } = chartLayout.peek();
  const { ratio } = size.peek();
  // A pixel has the colour of the cell at its centre.
  const middle = (place: number) => (Math.floor(place * ratio) + 0.5) / ratio;
  const { x, y } = fraction({ x: middle(at.x), y: middle(at.y) });
  const row = rowAt(y);
  const pointed = cellAt(view, extent, x, (row - view.y0) / (view.y1 - view.y0));
  const cell = pointed && strongest(pointed, view, plot.w * ratio, plot.h * ratio);
  const old = store.cursor.peek();
  if (cell?.row !== old?.row || cell?.column !== old?.column) store.cursor.value = cell;
}

/** The cell that gave its pixel the colour. Each part of the picture has its own pixels. */
function strongest(pointed: Cell, view: View, w: number, h: number): Cell {
  const all = bands.peek();
  const part = all.parts.find(({ rowEnd }) => pointed.row < rowEnd) ?? all.parts[0];
  const [y0, y1] = [Math.max(view.y0, part.row), Math.min(view.y1, part.rowEnd)];
  const height = (h * (all.end(y1) - all.at(y0))) / (all.at(view.y1) - all.at(view.y0));
  const { columns } = store.extent.peek();
  const shades = cells.peek();
  // Of equal colours, the larger count is more interesting.
  const value = (row: number, column: number) =>
    shades[(row + part.row) * columns + column] * CODES + codeOf(store.countAt(row + part.row, column));
  const steps = stepsFor({ ...view, y0, y1 }, w, height);
  const own = { row: pointed.row - part.row, column: pointed.column };
  const found = largestInPixel(own, { columns, rows: part.rowEnd - part.row }, steps, value);
  return { row: found.row + part.row, column: found.column };
}

function fraction({ x, y }: Point): Point {
  const { plot } = chartLayout.peek();
  return { x: (x - plot.x) / plot.w, y: (y - plot.y) / plot.h };
}

function inPlot(at: Point): boolean {
  const { x, y } = fraction(at);
  return x >= 0 && x < 1 && y >= 0 && y < 1;
}

/** The part of a box that lies in the plot. */
function boxOf(from: Point, to: Point) {
  const { plot } = chartLayout.peek();
  const within = (value: number, low: number, span: number) => Math.min(Math.max(value, low), low + span);
  const [ax, bx] = [from.x, to.x].map((x) => within(x, plot.x, plot.w));
  const [ay, by] = [from.y, to.y].map((y) => within(y, plot.y, plot.h));
  return { x: Math.min(ax, bx), y: Math.min(ay, by), w: Math.abs(ax - bx), h: Math.abs(ay - by) };
}

const distance = (a: Point, b: Point) => Math.hypot(a.x - b.x, a.y - b.y);
const middle = (a: Point, b: Point): Point => ({ x: (a.x + b.x) / 2, y: (a.y + b.y) / 2 });
