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
    const isUsual = difference < least || isSame(now, then, chance[Math.floor(cell / columns.length)]);
    if (most > 0)
      out[cell] = isUsual ? SAME : 2 * Math.round(2 + 125 * (Math.log(difference) / whole) ** 2) + Number(now < then);
  }
  return out;
}

/** For each row, how much its cells differ by chance. If a pattern has changed as a whole, its cells get no benefit of the doubt. */
function chanceOf({ before, by, columns, rows, values }: Matrix): number[] {
  return rows.map((_, row) => {
    if (by !== "pattern" || !before) return STORED_KEYS;
    let [now, then] = [0, 0];
    for (let cell = row * columns.length; cell < (row + 1) * columns.length; cell++)
      if (before[cell] >= 0) [now, then] = [now + values[cell], then + before[cell]];
    return isSame(now, then, SAMPLES) ? SAMPLES : STORED_KEYS;
  });
}

function isSame(now: number, then: number, chance: number): boolean {
  const most = Math.max(now, then);
  return most <= FACTOR * Math.min(now, then) || (now - then) ** 2 <= chance * most;
}
