/** Writes the times below the picture, what the rows are on its left, and how much they have on its right. */

import { shorten, startText } from "../text/keys";
import { shortNames, without } from "../text/names";
import { percent, unitOf } from "../text/numbers";
import { ticks, zone } from "../text/times";
import type { Part } from "./bands";
import type { Frame } from "./frame";
import { places } from "./frame";
import { LINE } from "./layout";
import { placeOfTime, timeAt } from "./view";

export function drawTimes(into: CanvasRenderingContext2D, frame: Frame): void {
  const { matrix, view, palette, utc } = frame;
  const { names, text, times } = frame.layout;
  if (matrix.columns.length === 0) return;
  const { x } = places(frame);
  const { step } = frame;
  const from = timeAt(matrix.columns, step, view.x0);
  const to = timeAt(matrix.columns, step, view.x1);
  into.textBaseline = "top";
  into.textAlign = "right";
  into.font = `400 ${text - 0.5}px ${palette.font}`;
  into.fillStyle = palette.muted;
  into.fillText(zone(utc, to), names.x + names.w, times.y + 9);
  into.textAlign = "center";
  const taken: [number, number][] = [[0, names.x + names.w]];
  // If labels overlap, the first one stays. So the beginnings of days come first.
  const marks = ticks(from, to, times.w / (text * 8), utc).sort((a, b) => Number(b.major) - Number(a.major));
  if (frame.isNow && view.x1 >= matrix.columns.length) marks.unshift({ at: to, text: "now", major: true });
  for (const tick of marks) {
    const at = x(placeOfTime(matrix.columns, step, tick.at));
    into.font = `${tick.major ? 600 : 400} ${text - 0.5}px ${palette.font}`;
    const half = into.measureText(tick.text).width / 2;
    const [left, right] = [at - half - 8, at + half + 8];
    if (left < times.x - 30 || right > times.x + times.w + 30 || taken.some(([a, b]) => left < b && right > a))
      continue;
    taken.push([left, right]);
    into.fillStyle = tick.major ? palette.text : palette.muted;
    into.fillText(tick.text, at, times.y + 9);
  }
}

/** How many letters of a name have room. */
export const lettersOf = ({ layout: { names, text } }: Frame) => Math.floor(names.w / (text * 0.52));

interface Label {
  at: number;
  name: string;
  figure: string;
  colour: string;
}

export function drawNames(into: CanvasRenderingContext2D, frame: Frame): void {
  const { groups, layout, matrix, palette, prefix, unusual } = frame;
  const { names, plot, shares, text } = layout;
  const labels = labelsOf(frame);
  const short = shortNames(
    labels.map(({ name }) => without(prefix, name)),
    lettersOf(frame),
  );
  labels.forEach(({ at, colour, figure }, nth) => void write(into, frame, at, short[nth], figure, colour));
  for (const group of groups) {
    const hot = matrix.by === "range" && unusual.find((one) => one.row < group.rowEnd && one.rowEnd > group.row);
    const [top, bottom] = edgesOf(frame, group);
    into.fillStyle = hot ? colourOf(frame, hot) : palette["line-strong"];
    if (bottom > top && group.name) into.fillRect(plot.x - 7, top, 2, bottom - top);
  }
  if (matrix.by === "range") return;
  into.fillStyle = palette.muted;
  into.font = `600 ${text}px ${palette.font}`;
  into.textAlign = "left";
  // A long prefix goes on above the cells.
  const heading = prefix && `${shorten(prefix, Math.floor(plot.w / text) + lettersOf(frame))}…`;
  into.fillText(heading, Math.max(names.w - into.measureText(heading).width, 4), plot.y - 12);
  into.font = `400 ${text - 1}px ${palette.font}`;
  const unit = `${unitOf(matrix)}/s`;
  into.fillText(unit, Math.min(shares.x, shares.x + shares.w - 2 - into.measureText(unit).width), plot.y - 12);
}

const colourOf = ({ palette }: Frame, { isLess }: Frame["unusual"][number]) => (isLess ? palette.less : palette.hot);

/** Where the visible part of these rows begins and ends. */
function edgesOf(frame: Frame, { row, rowEnd }: Part): [top: number, bottom: number] {
  const { end, y } = places(frame);
  const { plot } = frame.layout;
  return [Math.max(y(row), plot.y), Math.min(end(rowEnd), plot.y + plot.h)];
}

/**
 * What is unusual always has its name. If rows are high enough, the others have theirs, too. Otherwise, each group has
 * one. With a single group in view, it is some of the rows.
 */
function labelsOf(frame: Frame): Label[] {
  const { groups, matrix, palette, recent, shown, unusual, view } = frame;
  const { down } = places(frame);
  const labels: Label[] = [];
  const put = (part: Part, name: string, figure: string, colour = palette.muted) => {
    const [top, bottom] = edgesOf(frame, part);
    const places = [(top + bottom) / 2, ...(part.rowEnd - part.row > 1 ? [top + 7, bottom - 7] : [])];
    const at = places.find((at) => labels.every((other) => Math.abs(other.at - at) >= LINE - 1));
    if (at !== undefined && bottom > top) labels.push({ at, name, figure, colour });
  };
  const amount = ({ row, rowEnd }: Part) => {
    const sum = shown.subarray(row, rowEnd).reduce((sum, at) => sum + recent.rows[at], 0);
    if (recent.total === 0 || matrix.before) return "";
    return matrix.by === "range" ? percent(sum / recent.total) : sum > 0 ? frame.speed(sum) : "";
  };
  for (const one of unusual) put(one, one.name, one.rate, colourOf(frame, one));
  const inView = groups.filter(({ row, rowEnd }) => rowEnd > view.y0 && row < view.y1);
  if (down < LINE - 1 && inView.length > 1 && matrix.by !== "pattern") {
    // What is hot has its own figure. Beside it, the share of the others would look like a contradiction.
    const isHot = ({ row, rowEnd }: Part) => unusual.some((one) => one.row < rowEnd && one.rowEnd > row);
    for (const group of inView) put(group, group.name, isHot(group) ? "" : amount(group));
    return labels;
  }
  const every = down >= LINE - 1 ? 1 : 2 ** Math.ceil(Math.log2((LINE * 1.5) / down));
  for (
    let row = Math.max(Math.floor(view.y0 / every) * every, 0);
    row < Math.min(view.y1, shown.length);
    row += every
  ) {
    const part = { row, rowEnd: row + 1 };
    if (unusual.some((one) => one.row === row && one.rowEnd === row + 1)) continue;
    put(part, startText(matrix.rows[shown[row]]), every === 1 ? amount(part) : "");
  }
  return labels;
}

/** Writes a name on the left, and a figure on the right. */
export function write(
  into: CanvasRenderingContext2D,
  { layout: { names, shares, text }, palette }: Frame,
  at: number,
  name: string,
  figure: string,
  colour: string,
): void {
  const isHot = colour !== palette.muted && colour !== palette.text;
  into.textBaseline = "middle";
  into.textAlign = "right";
  into.font = isHot ? `700 ${text}px ${palette.font}` : `400 ${text}px ${palette.font}`;
  into.fillStyle = isHot ? colour : palette.text;
  // Letters get narrower if the name is too wide.
  into.fillText(name, names.x + names.w, at, names.w - 2);
  into.textAlign = "left";
  into.font = `${colour === palette.muted ? 400 : 700} ${text}px ${palette.font}`;
  into.fillStyle = colour;
  into.fillText(figure, shares.x, at, shares.w);
}

/** Events that are too close to each other share a mark below the time axis. */
export interface EventMark<T> {
  /** Pixels from the left edge of the chart. */
  x: number;
  events: T[];
}

const MARK = 16;

/** @param events the oldest first */
export function eventMarks<T extends { time: number }>(frame: Frame, events: T[]): EventMark<T>[] {
  const { layout, matrix } = frame;
  const { x, w } = layout.plot;
  const marks: EventMark<T>[] = [];
  for (const event of events) {
    const at = places(frame).x(placeOfTime(matrix.columns, frame.step, event.time));
    const last = marks.at(-1);
    if (at < x || at > x + w) continue;
    if (last && at - last.x < MARK) last.events.push(event);
    else marks.push({ x: at, events: [event] });
  }
  return marks;
}
