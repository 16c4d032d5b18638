/** Draws the chart again when something has changed, at most once per refresh of the screen. */

import { computed, effect, signal } from "@preact/signals";
import { SAME } from "../data/changes";
import { CODES } from "../data/codes";
import { isInCells } from "../data/findings";
import type { Matrix } from "../data/matrix";
import { spacingMs, windowMs } from "../data/matrix";
import { coloursOf } from "../data/shades";
import type { WindowStats } from "../data/stats";
import { recentOf } from "../data/stats";
import { Bands, HOT } from "../picture/bands";
import { drawChart } from "../picture/chart";
import type { Frame, Latency } from "../picture/frame";
import { places } from "../picture/frame";
import { LINE, layout } from "../picture/layout";
import { readPalette } from "../picture/palette";
import { changeColours, NO_TRAFFIC, NOT_REPORTED, shadeColours } from "../picture/ramps";
import { legendColours } from "../picture/scale";
import type { Source, Tile } from "../picture/tile";
import type { Extent, View } from "../picture/view";
import { commands, measuredOn, newest, slowest } from "../state/commands";
import { events } from "../state/events";
import { latest, main } from "../state/findings";
import { lanes } from "../state/lanes";
import { isUtc, theme } from "../state/prefs";
import { scans } from "../state/scans";
import * as store from "../state/store";
import { cells, changed, excess, failing, isPaleColumn, named } from "../state/unusual";
import { startText } from "../text/keys";
import type { Group } from "../text/names";
import { sectionsOf } from "../text/names";
import { amount, brief, rough, span } from "../text/numbers";
import { minuteAmong } from "../text/times";

/** Size of the chart's box in CSS pixels. */
export const size = signal({ width: 0, height: 0, ratio: 1 });
/** These are about the time that commands take. */
const SLOW = ["slow", "slow_tail", "costly", "node_slow"];

/** That of the command that the top of the page is about, or else of the slowest common one. */
const latency = computed<Latency | null>(() => {
  const { kind = "", subject, until_unix_ms } = main.value ?? {};
  const lasts = until_unix_ms === null;
  if (scans.value)
    return { name: "scanned items", isSlow: lasts, values: scans.value, text: (rate) => `${brief(rate)}/s` };
  const own =
    subject?.kind === "command" && commands.value?.commands.find(({ command }) => command === subject.command);
  const command = (own && newest(own.median_ms) !== null && own) || slowest.value[0];
  if (!command) return null;
  const times = commands.value?.column_unix_ms ?? [];
  const isTail = kind === "slow_tail";
  // There is room for one short name.
  const where = measuredOn.value.length > 8 ? ", some nodes" : `${measuredOn.value}${isTail ? "" : " takes"}`;
  return {
    name: `${command.command}${where}${isTail ? ", 99%" : ""}`,
    // Large reads say nothing about the time of another command.
    isSlow: SLOW.includes(kind) && lasts && (!!own || kind !== "costly"),
    values: times.map((time, at) => ({ time, value: (isTail ? command.p99_ms : command.median_ms)[at] ?? null })),
    text: span,
  };
});
const hasEvents = computed(() => events.value.length > 0);
const hasLatency = computed(() => latency.value !== null);
const laneCount = computed(() => lanes.value.length);
const hasKeys = computed(() => (store.matrix.value?.by ?? "range") !== "range");
export const extras = computed(() => ({
  hasEvents: hasEvents.value,
  hasKeys: hasKeys.value,
  hasLatency: hasLatency.value,
  lanes: laneCount.value,
}));
export const chartLayout = computed(() => layout(size.value.width, size.value.height, extras.value));

/** Each pattern must have room for its name, so the chart can be higher than the screen. In pixels. */
export const leastHeight = computed(() => {
  const rows = store.shown.value.length;
  if (store.matrix.value?.by !== "pattern" && !(store.openPattern.value && hasKeys.value)) return 0;
  const cells = rows * LINE + wide.value.length * (HOT - LINE) + LINE;
  // In a high chart, the total is higher, too.
  const around = (height: number) => height - layout(0, height, extras.value).plot.h;
  return cells + around(cells + around(1000));
});

/** Counts the changes of the system's theme. */
const systemTheme = signal(0);

const palette = computed(() => {
  theme.value;
  systemTheme.value;
  return readPalette(document.body);
});

/** A group needs at least this many pixels for its name. */
const LEAST_GROUP = 8;
const heightOfRow = computed(() => chartLayout.value.plot.h / Math.max(store.shown.value.length, 1));
/** Rows that have more room than others. */
const wide = computed(() => [...named.value, ...changed.value]);
/** If each row has room for its own name, only the rows with the shared prefix are a group. */
export const groups = computed<Group[]>(() => {
  const { by, rows = [] } = store.matrix.value ?? {};
  // "some DynamoDB tables": together, the rows of a group have more.
  const names = Array.from(store.shown.value, (row) => startText(rows[row]).replace(/^some /, ""));
  const least = LEAST_GROUP / heightOfRow.value;
  if (by === "pattern") {
    const prefix = store.prefix.value;
    const row = names.findIndex((name) => !name.startsWith(prefix));
    return row > 0
      ? [
          { name: prefix, row: 0, rowEnd: row },
          { name: "", row, rowEnd: names.length },
        ]
      : [];
  }
  const found = least > 1 ? sectionsOf(names, least) : [];
  return found.length > 1 ? found : [];
});
export const bands = computed(() => {
  const starts = groups.value.map(({ row }) => row);
  return new Bands(store.shown.value.length, chartLayout.value.plot.h, wide.value, starts);
});

/**
 * Moves or zooms the view. Rows have different heights, so `change` gets positions of `Bands` in place of rows: there, the
 * arithmetic of `view.ts` holds.
 */
export function moveView(change: (view: View, extent: Extent) => View): void {
  const all = bands.peek();
  const [{ columns, rows }, view] = [store.extent.peek(), store.visible.peek()];
  const from = { ...view, y0: all.at(view.y0), y1: all.at(view.y1) };
  const to = change(from, { columns, rows: all.at(rows) });
  // Without rounding errors, so that we know when everything is in view.
  const row = (position: number) => Number(all.place(position).toFixed(6));
  const isSame = from.x0 === to.x0 && from.x1 === to.x1 && from.y0 === to.y0 && from.y1 === to.y1;
  if (!isSame) store.setVisible({ ...to, y0: row(to.y0), y1: row(to.y1) });
}

const sources = computed<Source[]>(() => {
  const { columns } = store.extent.value;
  return bands.value.parts.map(({ row, rowEnd }) => ({
    codes: cells.value.subarray(row * columns, rowEnd * columns),
    rows: rowEnd - row,
    columns,
  }));
});

const isCompared = computed(() => !!store.matrix.value?.comparison);
/** The colours of changes or of `unusual`, not of one of the scales. */
export const isUnusual = computed(() => store.scaleName.value === "unusual" || isCompared.value);
export const shades = computed(() => (isCompared.value ? changeColours : shadeColours)(palette.value.isDark));
/** The colours of the legend, from left to right. */
export const strip = computed(() => {
  const all = shades.value;
  if (!isUnusual.value) return legendColours(store.colours.value, store.scale.value);
  if (!isCompared.value) return all;
  // From much less to much more.
  const place = (at: number) => 2 * Math.round(at * 1.31);
  return all.map((_, at) => all[at < 96 ? 255 - place(at) : at < 160 ? SAME : place(at - 160) + 4]);
});
function scaled(): Uint32Array {
  const { steps } = store.scale.value;
  const colours = store.colours.value;
  const out = new Uint32Array(CODES);
  for (let code = 0; code < CODES; code++) out[code] = colours[steps[code]];
  return out;
}
const pixels = computed(() => {
  const grey = () => coloursOf(store.matrix.value?.codes ?? new Uint16Array(0), shades.value);
  const out = isCompared.value ? shades.value.slice() : isUnusual.value ? grey() : scaled();
  // Transparent: `drawChart` paints what is under cells without traffic.
  out[0] = 0;
  return out;
});
const ground = computed(() => {
  const { surface } = palette.value;
  const dark = NO_TRAFFIC.join(" ");
  // What is not recorded about a key is not black, because it is not zero.
  const isKey = store.matrix.value?.by === "key";
  const none = isKey ? palette.value.line : `rgb(${dark})`;
  if (!isUnusual.value) return { none, short: `rgb(${NOT_REPORTED.join(" ")})`, veil: `rgb(${dark} / 0.62)` };
  return { none: isKey ? none : surface, short: surface, veil: surface.replace(/^rgb\((.+)\)$/, "rgba($1, 0.55)") };
});

/** Without the day if it is today, like the times at the top of the page. */
const clock = (ms: number) => {
  const now = Date.parse(latest.value?.generated_at ?? "") || ms;
  return minuteAmong([ms, now], ms, isUtc());
};
const turns = computed(() => {
  const found = main.value;
  if (!found || (found.series && isInCells(found) && found.series !== store.matrix.value?.series)) return [];
  const { kind, since_unix_ms: since, until_unix_ms: until } = found;
  // Another leader does not change the traffic, so there is nothing to see.
  if (kind === "leader_skew") return [];
  const word = found.may_still_last ? "Last seen" : "Ended";
  const ended = until === null ? [] : [{ time: until, name: `${word} ${clock(until)}` }];
  return [{ time: since, name: `${kind === "errors" ? "Errors began" : "Began"} ${clock(since)}` }, ...ended];
});

/** Sampled rows have the rate of the last minute beside them, so their total has it, too. */
function newestTotal(matrix: Matrix, { all, columnTotals, latestColumn }: WindowStats): number {
  const { rows, to } = recentOf(matrix);
  if (matrix.by === "range" || latestColumn !== to - 1) return columnTotals[latestColumn] ?? 0;
  return all.reduce((sum, { row }) => sum + rows[row], 0);
}

/** Everything that the next frame shows, or null if there is nothing to show. */
export const frame = computed<Frame | null>(() => {
  const matrix = store.matrix.value;
  if (!matrix || size.value.width === 0) return null;
  const width = windowMs(matrix);
  const round = matrix.by === "range" ? Number : rough;
  const speed = (count: number) => (width ? `${amount(matrix.series, round(count / (width / 1000)))}/s` : "");
  const difference = (change: number) => `${change < 0 ? "−" : "+"}${amount(matrix.series, Math.abs(change))}/s`;
  const recent = recentOf(matrix);
  const stats = store.stats.value;
  return {
    matrix,
    shown: store.shown.value,
    step: spacingMs(matrix),
    bands: bands.value,
    sources: sources.value,
    pixels: pixels.value,
    ground: ground.value,
    conflicts: store.conflicts.value,
    uncounted: store.uncounted.value,
    stats,
    view: store.visible.value,
    utc: isUtc(),
    palette: palette.value,
    layout: chartLayout.value,
    ratio: size.value.ratio,
    groups: groups.value,
    prefix: store.prefix.value,
    lanes: lanes.value,
    speed,
    unusual: [
      ...named.value.map((one) => ({ ...one, rate: (one.isNow ? "" : "was ") + speed(one.count) })),
      ...changed.value.map((one) => ({ ...one, rate: difference(one.change), isLess: one.change < 0 })),
    ],
    failing: failing.value,
    excess: excess.value,
    isPale: isPaleColumn.value,
    turns: turns.value,
    latency: latency.value,
    recent,
    totalRate: matrix.comparison
      ? difference((matrix.comparison.rate ?? 0) - (matrix.comparison.rate_before ?? 0))
      : speed(stats ? newestTotal(matrix, stats) : 0),
    isNow: !store.isPastRange.value && !store.hasOldData.value && !store.saved.value && !store.failure.value,
  };
});

/** Draws the chart until the returned function is called. `after` runs after each frame. */
export function keepDrawn(box: HTMLElement, canvas: HTMLCanvasElement, after: (frame: Frame) => void): () => void {
  const tiles: Tile[] = [];
  const context = canvas.getContext("2d");
  let request = 0;
  const draw = () => {
    request = 0;
    const current = frame.peek();
    if (!current || !context) return;
    const { width, height, ratio } = size.peek();
    const [w, h] = [Math.round(width * ratio), Math.round(height * ratio)];
    if (canvas.width !== w) canvas.width = w;
    if (canvas.height !== h) canvas.height = h;
    drawChart(context, tiles, current);
    after(current);
    // For the benchmark. Only the latest mark is kept.
    performance.clearMarks("keyviz-frame");
    performance.mark("keyviz-frame");
    // The first picture appears before the sums are ready.
    if (!store.statsView.peek()) {
      setTimeout(() => {
        store.statsView.value = store.visible.peek();
      });
    }
  };
  const measure = () => {
    const { clientWidth: width, clientHeight: height } = box;
    const ratio = window.devicePixelRatio || 1;
    const old = size.peek();
    if (width !== old.width || height !== old.height || ratio !== old.ratio) size.value = { width, height, ratio };
  };
  // Draw at once, without waiting for the observer or the next frame.
  measure();
  draw();
  const observer = new ResizeObserver(measure);
  observer.observe(box);
  const dark = matchMedia("(prefers-color-scheme: dark)");
  const onTheme = () => void systemTheme.value++;
  dark.addEventListener("change", onTheme);
  const stop = effect(() => {
    if (frame.value && request === 0) request = requestAnimationFrame(draw);
  });
  return () => {
    stop();
    cancelAnimationFrame(request);
    observer.disconnect();
    dark.removeEventListener("change", onTheme);
  };
}

/**
 * Updates the sums when the view has not changed for a moment: adding up all cells is too slow for each frame. If other
 * rows are shown, the sums are updated at once, because the old view refers to the old rows.
 *
 * Returns a function that stops this.
 */
export function keepStatsCurrent(): () => void {
  let timer = 0;
  let rows = store.shown.peek();
  return effect(() => {
    const view = store.visible.value;
    const otherRows = rows !== store.shown.value;
    rows = store.shown.value;
    clearTimeout(timer);
    if (!store.statsView.peek()) return;
    if (otherRows) {
      store.statsView.value = view;
      return;
    }
    timer = window.setTimeout(() => {
      store.statsView.value = view;
    }, 120);
  });
}

/** Puts an element over the visible part of a block of cells. Hides it if no part is visible. */
export function placeOver(
  element: HTMLElement,
  current: Frame,
  row: number,
  rowEnd: number,
  column: number,
  columnEnd: number,
): void {
  const { plot } = current.layout;
  const { end, x, y } = places(current);
  const left = Math.max(x(column), plot.x);
  const right = Math.min(x(columnEnd), plot.x + plot.w);
  const top = Math.max(y(row), plot.y);
  const bottom = Math.min(end(rowEnd), plot.y + plot.h);
  element.hidden = right <= left || bottom <= top;
  element.style.transform = `translate(${left}px, ${top}px)`;
  element.style.width = `${Math.max(right - left, 2)}px`;
  element.style.height = `${Math.max(bottom - top, 2)}px`;
}
