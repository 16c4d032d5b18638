/**
 * The state of the page as part of its address. It comes after the `#`: browsers don't send this part, so keys never
 * appear in logs. It has times and buckets, not positions, so a link shows the same after columns have changed.
 */

import type { By, Matrix, Series } from "../data/matrix";
import { SERIES, spacingMs } from "../data/matrix";
import type { RampName } from "../picture/ramps";
import { RAMPS } from "../picture/ramps";
import type { ColourBy } from "../picture/scale";
import { COLOURS } from "../picture/scale";
import { timeAt } from "../picture/view";
import type { Edge, Zoom } from "../picture/zoomref";

/** The range of the request: windows that end at `from` or later, and before `to`. */
interface Span {
  kind: "span";
  from: number;
  to: number;
}

export type Range = { kind: "all" } | { kind: "last"; ms: number } | Span;

/** The range to ask for, to get all windows between two times. The timestamp of a window is its end. */
export const rangeBetween = (from: number, to: number): Span => ({ kind: "span", from: from + 1, to: to + 1 });

/** The opposite of `rangeBetween`. */
export const timesOf = ({ from, to }: Span): [from: number, to: number] => [from - 1, to - 1];

/** The range to ask for, to get the columns from `first` to before `end`. */
export function rangeOf(matrix: Matrix, first: number, end: number): Span {
  const { columns } = matrix;
  return rangeBetween(timeAt(columns, spacingMs(matrix), first), columns[end - 1]);
}

export interface CellRef {
  bucket: string;
  /** End of the window, Unix milliseconds. */
  time: number;
}

/** What the rows of the picture are. Empty: nobody has chosen it, so the page decides. */
export type RowsBy = "" | By;

export interface PageState {
  view: "map" | "config";
  by: RowsBy;
  series: Series;
  range: Range;
  /** The only node in the picture, by its name in `fanout.nodes`. Empty: all nodes. */
  node: string;
  /** How many milliseconds earlier the time is that the picture is compared with. 0: none. */
  compare: number;
  zoom: Zoom;
  filter: string;
  scale: ColourBy;
  brightness: number;
  ramp: RampName;
  cell: CellRef | null;
  /** The chosen finding, see `findings.ts`. Empty: none. */
  finding: string;
}

export const DEFAULTS: PageState = {
  view: "map",
  by: "",
  series: "writes",
  range: { kind: "last", ms: 3_600_000 },
  node: "",
  compare: 0,
  zoom: {},
  filter: "",
  scale: "unusual",
  brightness: 0,
  ramp: "inferno",
  cell: null,
  finding: "",
};

const NAMED: [string, number][] = [
  ["15m", 900_000],
  ["1h", 3_600_000],
  ["6h", 21_600_000],
  ["24h", 86_400_000],
  ["7d", 604_800_000],
  ["30d", 2_592_000_000],
];

export function write(state: PageState): string {
  const out = new URLSearchParams();
  const put = (name: string, value: string, usual: string) => {
    if (value !== usual) out.set(name, value);
  };
  put("finding", state.finding, "");
  put("view", state.view, DEFAULTS.view);
  put("by", state.by, "");
  put("series", state.series, partsOf(state.finding).series);
  put("range", rangeText(state.range), "1h");
  put("node", state.node, "");
  put("compare", String(state.compare), "0");
  if (state.zoom.time) out.set("time", state.zoom.time.map(Math.round).join("-"));
  if (state.zoom.rows) {
    out.set("first", edgeText(state.zoom.rows[0]));
    out.set("last", edgeText(state.zoom.rows[1]));
  }
  put("filter", state.filter, "");
  put("scale", state.scale, DEFAULTS.scale);
  put("brightness", String(state.brightness), "0");
  put("colours", state.ramp, DEFAULTS.ramp);
  if (state.cell) out.set("cell", `${state.cell.time}@${state.cell.bucket}`);
  return out.toString();
}

/** Ignores everything that is not valid. */
export function read(text: string): PageState {
  const from = new URLSearchParams(text.replace(/^#/, ""));
  const one = <T extends string>(name: string, among: readonly T[], usual: T): T =>
    among.find((value) => value === from.get(name)) ?? usual;
  const brightness = Number(from.get("brightness"));
  const isBright = brightness !== 0 && brightness >= -1 && brightness <= 1;
  const compare = Number(from.get("compare"));
  const ramp = one("colours", RAMPS, DEFAULTS.ramp);
  const finding = FINDING.test(from.get("finding") ?? "") ? (from.get("finding") as string) : "";
  return {
    view: one("view", ["map", "config"] as const, DEFAULTS.view),
    by: one("by", ["range", "key", "pattern"] as const, "") as RowsBy,
    series: one("series", SERIES, partsOf(finding).series),
    range: readRange(from.get("range")),
    node: from.get("node") ?? "",
    compare: Number.isSafeInteger(compare) && compare > 0 ? compare : 0,
    zoom: readZoom(from),
    filter: from.get("filter") ?? "",
    // Links of earlier versions have no scale if it is this one.
    scale: one("scale", COLOURS, isBright || ramp !== DEFAULTS.ramp ? "log" : DEFAULTS.scale),
    brightness: isBright ? brightness : 0,
    ramp,
    cell: readCell(from.get("cell")),
    finding,
  };
}

const FINDING = new RegExp(`^[a-z_]+:(${SERIES.join("|")})(:\\d{1,15}(:.{1,200})?)?(~.*)?$`);

/** A link to a finding needs neither a series nor a time range. `since` is 0 if the link has no time. */
function partsOf(finding: string): { series: Series; since: number } {
  const [, series, since] = finding.split("~")[0].split(":");
  return { series: (series as Series) || DEFAULTS.series, since: Number(since ?? 0) };
}

/**
 * Makes an old link work. An example: a link has the range "last hour" and a pinned cell, and is opened ten hours
 * later. The last hour no longer has this cell. So the range becomes one hour around the cell. If the range still has a
 * part of the zoom or the pinned cell, it does not change.
 */
export function includeLinkedTimes(state: PageState, now: number): PageState {
  const { range, zoom, cell } = state;
  if (state.compare) return state;
  const times = [...(zoom.time ?? []), ...(cell ? [cell.time] : [])];
  const { since } = partsOf(state.finding);
  if (since && times.length === 0) return { ...state, range: rangeWith(since, now, range) };
  const [first, last] = [Math.min(...times), Math.max(...times)];
  if (range.kind !== "last" || last > now - range.ms || times.length === 0) return state;
  const spare = Math.max(range.ms - (last - first), 0) / 2;
  const to = Math.min(last + spare + 1, now);
  return { ...state, range: { kind: "span", from: Math.max(Math.min(first - spare, to - range.ms), 0), to } };
}

/** How much of the time before a finding must be in the picture. */
const BEFORE_MS = 900_000;
const HOUR_MS = 3_600_000;

/**
 * A time range that has this time, which is the start of a finding. Keeps the old range if possible. Otherwise prefers one
 * that ends now, so that the picture stays live. Longer ranges than a day may have long windows, so they are not used.
 */
export function rangeWith(since: number, now: number, old: Range): Range {
  const from = since - BEFORE_MS;
  const [low, high] = old.kind === "span" ? [old.from, old.to] : old.kind === "last" ? [now - old.ms, now] : [0, now];
  if (low <= from && since < high && high - low <= 24 * HOUR_MS) return old;
  const hours = [1, 6, 24].find((hours) => now - hours * HOUR_MS <= from);
  if (hours) return { kind: "last", ms: hours * HOUR_MS };
  return rangeBetween(since - HOUR_MS, Math.min(since + 2 * HOUR_MS, now));
}

export function rangeText(range: Range): string {
  if (range.kind === "all") return "all";
  if (range.kind === "span") return `${Math.round(range.from)}-${Math.round(range.to)}`;
  return NAMED.find(([, ms]) => ms === range.ms)?.[0] ?? `${Math.round(range.ms / 1000)}s`;
}

export function readRange(text: string | null): Range {
  if (text === "all") return { kind: "all" };
  const named = NAMED.find(([name]) => name === text);
  if (named) return { kind: "last", ms: named[1] };
  const seconds = /^(\d{1,8})s$/.exec(text ?? "");
  if (seconds && Number(seconds[1]) > 0) return { kind: "last", ms: Number(seconds[1]) * 1000 };
  const pair = readPair(text);
  return pair ? { kind: "span", from: pair[0], to: pair[1] } : DEFAULTS.range;
}

function readZoom(from: URLSearchParams): Zoom {
  const time = readPair(from.get("time"));
  const [first, last] = [readEdge(from.get("first")), readEdge(from.get("last"))];
  return { ...(time && { time }), ...(first && last && { rows: [first, last] as [Edge, Edge] }) };
}

const edgeText = ({ bucket, share }: Edge) => `${Number(share.toFixed(3))}@${bucket}`;

function readEdge(text: string | null): Edge | null {
  const found = /^(\d(?:\.\d{1,3})?)@(.+)$/s.exec(text ?? "");
  return found && { share: Math.min(Number(found[1]), 1), bucket: found[2] };
}

function readPair(text: string | null): [number, number] | null {
  const found = /^(\d{1,15})-(\d{1,15})$/.exec(text ?? "");
  if (!found) return null;
  const [from, to] = [Number(found[1]), Number(found[2])];
  return from < to ? [from, to] : null;
}

function readCell(text: string | null): CellRef | null {
  const found = /^(\d{1,15})@(.+)$/s.exec(text ?? "");
  return found && { time: Number(found[1]), bucket: found[2] };
}
