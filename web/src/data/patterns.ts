/** Key patterns, as the daemon has learned them. In a pattern, `*` stands for any text, and nothing else is special. */

import type { Matrix, Row } from "./matrix";

/** The row that has what no other row has. */
export const REST = "other:keys";

/** The pattern of a row, or "" if it is a key, a range or the rest. */
export const patternOf = ({ id }: Row) => (id.startsWith("pattern:") ? id.slice(8) : "");

/** Not a regular expression, which can take very long with many stars. */
export function matches(pattern: string, key: string): boolean {
  const [first, ...parts] = pattern.split("*");
  const last = parts.pop();
  if (last === undefined || !key.startsWith(first)) return key === pattern;
  let at = first.length;
  for (const part of parts) {
    const found = key.indexOf(part, at);
    if (found < 0) return false;
    at = found + part.length;
  }
  return key.slice(at).endsWith(last);
}

/** The row that counts a key or a pattern without a row of its own: the matching one with the most fixed characters, or -1. */
export function coveringRow(rows: Row[], text: string): number {
  const fixed = rows.map(patternOf).map((one) => (one && matches(one, text) ? one.replaceAll("*", "").length : -1));
  const most = Math.max(...fixed);
  return most < 0 ? -1 : fixed.indexOf(most);
}

/** More rows have no room for their names. The daemon sends as many patterns. */
export const MOST_ROWS = 30;

/** The busiest of these rows, in their order. */
export function busiestRows({ columns: { length }, values }: Matrix, among: Uint32Array): Uint32Array {
  const sum = (row: number) => values.subarray(row * length, (row + 1) * length).reduce((a, b) => a + b, 0);
  const ranked = Array.from(among, (row) => [row, sum(row)]).sort((a, b) => b[1] - a[1]);
  return Uint32Array.from(ranked.slice(0, MOST_ROWS), ([row]) => row).sort();
}
