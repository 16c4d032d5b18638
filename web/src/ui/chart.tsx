/** The heat map, with the cursor, the pinned cell, the selected box and the tooltip on top. */

import { computed, effect } from "@preact/signals";
import { useLayoutEffect, useRef } from "preact/hooks";
import { rowAt } from "../data/parents";
import type { Frame } from "../picture/frame";
import { places } from "../picture/frame";
import { lanes } from "../state/lanes";
import { leaders } from "../state/leaders";
import { isUtc } from "../state/prefs";
import * as store from "../state/store";
import { cellFacts } from "../text/cell";
import { Facts } from "./cell";
import { frame, keepDrawn, keepStatsCurrent, leastHeight, placeOver } from "./drawing";
import { Events } from "./events";
import { watchGestures } from "./gestures";
import { chartKey } from "./shortcuts";

const cursorFacts = computed(() => {
  const matrix = store.matrix.value;
  const cell = store.cursor.value;
  if (!matrix || !cell || cell.row >= store.shown.value.length || cell.column >= matrix.columns.length) return null;
  const row = rowAt(matrix, store.shown.value[cell.row], cell.column);
  return cellFacts(matrix, row, cell.column, isUtc(), leaders.value);
});

const DESCRIPTION = [
  "Heat map of traffic, key ranges or patterns from top to bottom and time from left to right.",
  "Arrow keys move the cell cursor, Enter pins a cell.",
  "The table of hottest rows below has the same numbers.",
].join(" ");

export function Chart() {
  const host = useRef<HTMLDivElement>(null);
  const canvas = useRef<HTMLCanvasElement>(null);
  const box = useRef<HTMLDivElement>(null);
  const pinned = useRef<HTMLDivElement>(null);
  const cursor = useRef<HTMLDivElement>(null);

  useLayoutEffect(() => {
    if (!host.current || !canvas.current) return;
    const place = (current: Frame) => {
      placePinned(pinned.current, current);
      placeCursor(cursor.current, current);
    };
    const { style } = host.current;
    const stops = [
      effect(() => void style.setProperty("min-height", `${leastHeight.value}px`)),
      keepDrawn(host.current, canvas.current, place),
      keepStatsCurrent(),
      watchGestures(host.current, (drawn) => showBox(box.current, drawn)),
      effect(() => {
        store.cursor.value;
        store.pinnedCell.value;
        const current = frame.peek();
        if (current) place(current);
      }),
    ];
    return () => {
      for (const stop of stops) stop();
    };
  }, []);

  return (
    <div
      class={`chart ${store.zoomed.value ? "chart-zoomed" : ""}`}
      ref={host}
      tabIndex={0}
      role="application"
      aria-roledescription="heat map"
      aria-label={DESCRIPTION}
      onKeyDown={chartKey}
    >
      <canvas ref={canvas} />
      <div class="over over-pinned" ref={pinned} hidden />
      <div class="over over-cursor" ref={cursor} hidden />
      <div class="over over-box" ref={box} hidden />
      <ul class="sr-only" aria-label="Lanes">
        {lanes.value.map(({ last, node }) => (
          <li key={node}>
            {node}: {last ?? "not known"}
          </li>
        ))}
      </ul>
      <Events />
      <Tooltip />
    </div>
  );
}

function showBox(element: HTMLElement | null, drawn: { x: number; y: number; w: number; h: number } | null): void {
  if (!element) return;
  element.hidden = !drawn;
  if (!drawn) return;
  element.style.transform = `translate(${drawn.x}px, ${drawn.y}px)`;
  element.style.width = `${drawn.w}px`;
  element.style.height = `${drawn.h}px`;
}

function placePinned(element: HTMLElement | null, current: Frame): void {
  if (!element) return;
  const cell = store.pinnedCell.peek();
  if (!cell || cell.shown < 0) element.hidden = true;
  else if (cell.column < 0) placeOver(element, current, cell.shown, cell.shownEnd, 0, current.matrix.columns.length);
  else placeOver(element, current, cell.shown, cell.shownEnd, cell.column, cell.column + 1);
}

function placeCursor(element: HTMLElement | null, current: Frame): void {
  if (!element) return;
  const cell = store.cursor.peek();
  if (!cell) element.hidden = true;
  else placeOver(element, current, cell.row, cell.row + 1, cell.column, cell.column + 1);
}

/**
 * Placed next to the cell, where there is room. CSS computes the place, because it knows the size of the tooltip
 * (100%). If we measured the size here, the browser would compute the layout again for each cell.
 */
function placeTooltip(element: HTMLElement | null): void {
  const cell = store.cursor.value;
  const current = frame.value;
  if (!cell || !current || !element) return;
  const { across, end, x, y } = places(current);
  const { plot, shares } = current.layout;
  const whole = shares.x + shares.w;
  const left = Math.round(x(cell.column)) - 12;
  const right = Math.round(x(cell.column) + Math.max(across, 2)) + 12;
  const middle = Math.round((y(cell.row) + end(cell.row + 1)) / 2);
  const sideways = left + right > whole ? `max(0px, ${left}px - 100%)` : `min(${right}px, ${whole}px - 100%)`;
  element.style.translate = `${sideways} clamp(0px, ${middle}px - 50%, ${plot.y + plot.h}px - 100%)`;
}

function Tooltip() {
  const element = useRef<HTMLDivElement>(null);
  // `useSignalEffect` would wait for the next frame, and the next movement of the pointer would then force a layout.
  useLayoutEffect(() => effect(() => placeTooltip(element.current)), []);
  const facts = cursorFacts.value;
  return (
    <div aria-live="polite">
      <div class="tooltip" ref={element} hidden={!facts}>
        {facts && <Facts facts={facts} />}
      </div>
    </div>
  );
}
