/** How the traffic of each cell has changed since the other time of a comparison. */

import type { Matrix } from "./matrix";

/** The shade of cells with about the same traffic. 0 is no traffic at both times, or not recorded. */
export const SAME = 1;
/** Smaller changes are usual. */
const FACTOR = 1.5;
/** One request can write so many stored keys, so one more or less is chance. */
const STORED_KEYS = 12;
/** The same for patterns: three standard deviations of the difference of two counts, if nodes sample one write in 16. */
const SAMPLES = 3 ** 2 * 2 * 16;

/**
 * A shade for each cell, from 0 to 255. Odd ones are less traffic, even ones are more. A larger shade is a larger change, so that
 * it is visible if several cells share a pixel.
 */
export function changeShades(matrix: Matrix): Uint16Array {
  const { before, columns, values } = matrix;
  const out = new Uint16Array(values.length);
  if (!before) return out;
  let largest = 1;
  let total = 0;
  for (let cell = 0; cell < values.length; cell++) {
    const difference = Math.abs(values[cell] - before[cell]);
    if (difference > largest) largest = difference;
    total += before[cell] || 0;
  }
  const whole = Math.log(largest) || 1;
  // In short windows, busy rows differ all the time.
  const least = total / values.length / 2;
  const chance = chanceOf(matrix);
  for (let cell = 0; cell < values.length; cell++) {
    const [now, then] = [values[cell], before[cell]];
    const most = Math.max(now, then);
    const difference = Math.abs(now - then);
    const isUsual =
      difference < least ||
      most <= FACTOR * (most - difference) ||
      difference ** 2 <= chance[Math.floor(cell / columns.length)] * most;
    if (most > 0)
      out[cell] = isUsual ? SAME : 2 * Math.round(2 + 125 * (Math.log(difference) / whole) ** 2) + Number(now < then);
  }
  return out;
}

/** For each row, how much its cells differ by chance. A pattern that the daemon calls changed gets no benefit of the doubt. */
function chanceOf({ by, comparison, rows }: Matrix): number[] {
  const changes = [...(comparison?.changes ?? []), ...(comparison?.pattern_changes ?? [])];
  const isSteady = (id: string) => by === "pattern" && !changes.some(({ bucket_id }) => bucket_id === id);
  return rows.map(({ id }) => (isSteady(id) ? SAMPLES : STORED_KEYS));
}
