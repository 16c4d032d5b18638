/** Counts, bytes and durations as text. */

import type { Matrix, Series } from "../data/matrix";
import { SATURATED } from "../data/matrix";

const grouped = new Intl.NumberFormat("en");

/** All digits, as long as they are exact. `≥` marks a saturated count. */
export function full(value: number): string {
  if (value <= Number.MAX_SAFE_INTEGER) return grouped.format(value);
  return `${value >= SATURATED ? "≥" : "≈"} ${value.toPrecision(4).replace("e+", " × 10^")}`;
}

/** Three digits, for axes: `1.88k`, `12M`. */
export function brief(value: number): string {
  if (value < 1000) return String(Number(value.toPrecision(3)));
  if (value >= 1e24) return value.toExponential(1);
  const rounded = Number(value.toPrecision(3));
  const power = Math.floor(Math.log10(rounded) / 3 + 1e-9);
  return `${Number((rounded / 1000 ** power).toPrecision(3))}${"kMBTPEZ"[power - 1]}`;
}

const UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];

export function bytes(value: number): string {
  const power = value < 1 ? 0 : Math.min(Math.floor(Math.log2(value) / 10), UNITS.length - 1);
  const scaled = value / 1024 ** power;
  return `${scaled >= 100 || power === 0 ? Math.round(scaled) : scaled.toPrecision(3)} ${UNITS[power]}`;
}

export const isBytes = (series: Series) => series.endsWith("_bytes");

/** A count in few characters. Bytes have a unit. */
export function amount(series: Series, value: number): string {
  return isBytes(series) ? bytes(value) : brief(value);
}

/** Three digits, or all before the point. */
export const figure = (value: number) =>
  value >= 100 && value < 1e9 ? grouped.format(Math.round(value)) : brief(value);

/** Below 10, a third digit of an estimate would only be noise. */
export const rough = (value: number) => (value < 10 ? Number(value.toFixed(value < 0.1 ? 2 : 1)) : Math.round(value));

/** The rate per second of a count in `ms` milliseconds. Empty if the duration is not known. */
export function rate(series: Series, value: number, ms: number | null): string {
  if (ms === null) return "";
  const perSecond = value / (ms / 1000);
  const bound = value >= SATURATED ? "≥ " : "";
  return isBytes(series) ? `${bound}${bytes(perSecond)}/s` : `${bound}${figure(perSecond)}/s`;
}

const NOUNS: Record<Series, string> = {
  reads: "reads",
  writes: "writes",
  read_bytes: "bytes read",
  write_bytes: "bytes written",
};
/** What nodes count. These are not the requests of clients. */
export const COUNTED: Record<Series, string> = {
  writes: "Writes of stored keys: one SET writes up to 12",
  reads: "Only GET, LRANGE, GetItem, Query, and 2 for each SET, INCR and HSET",
  write_bytes: "The lengths of stored keys and their values",
  read_bytes: "The lengths of the keys, not of the values",
};

export const noun = (series: Series) => NOUNS[series];

type Counts = Pick<Matrix, "by" | "isMeasured" | "series">;

/** What the values count. Ranges count stored keys, which are many more than the requests of clients. */
export function unitOf({ by, isMeasured, series }: Counts): string {
  if (by !== "range") return isMeasured ? "requests" : "estimated requests";
  return isBytes(series) ? noun(series) : `stored ${noun(series)}`;
}

/** All digits, and what was counted: `1 stored write`, `2 stored writes`. */
export function counted(counts: Counts, value: number): string {
  return `${full(value)} ${value === 1 ? unitOf(counts).replace(/s\b/, "") : unitOf(counts)}`;
}

/** Milliseconds in the two largest units: `45 s`, `2 h 5 min`. */
export function span(ms: number): string {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 10_000) return `${Math.round(ms / 100) / 10} s`;
  const seconds = Math.round(ms / 1000);
  const pairs: [number, string][] = [
    [Math.floor(seconds / 86400), "d"],
    [Math.floor(seconds / 3600) % 24, "h"],
    [Math.floor(seconds / 60) % 60, "min"],
    [seconds % 60, "s"],
  ];
  const first = pairs.findIndex(([count]) => count > 0);
  return pairs
    .slice(first, first + 2)
    .filter(([count]) => count > 0)
    .map(([count, unit]) => `${count} ${unit}`)
    .join(" ");
}

/** A share from 0 to 1. */
export function percent(share: number): string {
  return `${share >= 0.1 || share === 0 ? Math.round(share * 100) : (share * 100).toFixed(1)}%`;
}

export function plural(count: number, word: string): string {
  return `${grouped.format(count)} ${word}${count === 1 ? "" : "s"}`;
}
