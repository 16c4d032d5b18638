/** Draws the PNG: the chart, with a heading, notes and a legend. */

import type { Matrix } from "../data/matrix";
import { eventMarks } from "../picture/axes";
import { drawChart } from "../picture/chart";
import { layout } from "../picture/layout";
import { paintStrip } from "../picture/scale";
import { events } from "../state/events";
import { main } from "../state/findings";
import * as store from "../state/store";
import { timeText, withClock } from "../text/findings";
import { FROM_HISTORY, gapTexts, missingNames } from "../text/nodes";
import { amount } from "../text/numbers";
import { windowText, zoned } from "../text/times";
import { extras, frame, isUnusual, size, strip } from "./drawing";
import { freshness, headline } from "./headline";
import { signs } from "./legend";

const MARGIN = 20;
const LINE = 17;
const FOOT = 30;
/** The newest ones are written above the picture. */
const MOST_NOTES = 8;

/** Returns null if there is no chart. */
export function pictureSheet(): HTMLCanvasElement | null {
  const current = frame.peek();
  if (!current) return null;
  const { matrix, palette, utc } = current;
  const { plot, shares } = current.layout;
  const [width, height] = [shares.x + shares.w + 8, size.peek().height];
  const ratio = Math.max(current.ratio, 2);
  const chart = canvasOf(width, height, ratio);
  const noted = events.peek().filter(({ note }) => note);
  const drawn = { ...current, layout: layout(width, height, { ...extras.peek(), hasEvents: noted.length > 0 }), ratio };
  drawChart(chart.context, [], drawn);
  chart.context.textAlign = "center";
  chart.context.fillStyle = palette.text;
  for (const { x } of eventMarks(drawn, noted)) chart.context.fillText("¶", x, height - 8);
  const lines = [
    ...titles(matrix, utc),
    ...notes(matrix, utc),
    ...noted.slice(-MOST_NOTES).map(({ text }) => `¶ ${text}`),
  ];
  const top = MARGIN + lines.length * LINE;
  const { canvas, context } = canvasOf(width + 2 * MARGIN, top + height + FOOT, ratio);
  context.fillStyle = palette.surface;
  context.fillRect(0, 0, canvas.width, canvas.height);
  context.drawImage(chart.canvas, MARGIN, top, width, height);
  context.textBaseline = "top";
  const isWhole = missingNames(matrix.fanout, matrix.coverage).length === 0;
  lines.forEach((line, at) => {
    context.font = `${at === 0 ? "600 15" : 12}px ${palette.font}`;
    context.fillStyle = at === 0 ? palette.text : isWhole ? palette.muted : palette.amber;
    context.fillText(line, MARGIN, 12 + at * LINE, width);
  });
  const colours = document.createElement("canvas");
  paintStrip(colours, strip.peek());
  context.drawImage(colours, MARGIN + plot.x, top + height + 7, 200, 8);
  context.fillStyle = palette.muted;
  context.fillText(legend(matrix), MARGIN + plot.x + 212, top + height + 5, width - plot.x - 212);
  return canvas;
}

function canvasOf(width: number, height: number, ratio: number) {
  const canvas = document.createElement("canvas");
  canvas.width = Math.round(width * ratio);
  canvas.height = Math.round(height * ratio);
  const context = canvas.getContext("2d") as CanvasRenderingContext2D;
  context.scale(ratio, ratio);
  return { canvas, context };
}

/** What is unusual in the picture, then what the picture has. */
function titles(matrix: Matrix, utc: boolean): string[] {
  const found = main.peek();
  const all = headline(matrix, store.maximum.peek(), store.nodeShown.peek());
  if (!found || found.series !== matrix.series) return [all];
  const said = found.headline;
  const sentence = said ? said.before + said.subject + said.after : withClock(found.summary, found, utc);
  return [`${sentence}, ${timeText(found, found.since_unix_ms, utc).replace(/, for .*/, "")}`, all];
}

function notes(matrix: Matrix, utc: boolean): string[] {
  const { columns, comparison, coverage, fanout } = matrix;
  const filter = store.filter.peek();
  const missing = missingNames(fanout, coverage).join(", ");
  const answered = missing ? `without ${missing}` : fanout.responded === 0 ? FROM_HISTORY : "all nodes answered";
  const { from, to } = store.stats.peek()?.window ?? { from: 0, to: columns.length };
  const { state, event, tone, since } = freshness();
  // A time, not an age: somebody may look at the PNG next week.
  const isOld = tone === "fresh-late" && `${state}: ${event || "from "}${zoned(since + store.clockOffset.peek(), utc)}`;
  return [
    `${location.host}, keyviz-fanout · ${windowText(matrix, from, to - 1, utc)}`,
    store.nodeShown.peek() ? "traffic of other nodes is not in this picture" : answered,
    ...gapTexts(
      [...(coverage ?? []), ...(comparison?.coverage_before ?? [])].filter(({ gaps }) => gaps.length),
      utc,
    ),
    ...(isOld ? [isOld] : []),
    ...(filter ? [`rows matching “${filter}”`] : []),
    ...signs.peek().map(({ text }) => text),
  ];
}

/** What the colours mean. */
function legend({ comparison, series }: Matrix): string {
  if (comparison) return "less – about the same – more";
  if (isUnusual.peek()) return "usual – part of a warning";
  return `0 – ${amount(series, store.scale.peek().max)}, ${store.unit.peek()}, ${store.scaleName.peek()} scale`;
}
