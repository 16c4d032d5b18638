/**
 * Counts as 16-bit codes. A larger count never has a smaller code. This is exact enough to compare and colour cells,
 * and a colour scale is then a table of 65,536 entries.
 *
 * A code is the exponent of the double and the first ten bits of its mantissa. So there are 1,024 codes from each power
 * of two to the next. 0 stays 0, each whole number up to 2,048 has its own code, and nearly all 64-bit counts fit.
 */

const BITS = 10;
const BASE = (1023 << BITS) - 1;
const double = new Float64Array(1);
const words = new Uint32Array(double.buffer);

export const CODES = 65536;
/** The codes from this one on stand for no count. `shades.ts` gives them to the cells of findings. */
export const SPARE = CODES - 128;

export function codeOf(value: number): number {
  if (!(value >= 1)) return 0;
  double[0] = value;
  return Math.min((words[1] >>> (20 - BITS)) - BASE, SPARE - 1);
}

/** The smallest count with this code: exact up to 2,048, otherwise at most 0.1% too low. */
export function countOf(code: number): number {
  if (code === 0) return 0;
  const exponent = (code - 1) >> BITS;
  return 2 ** exponent * (1 + ((code - 1) & ((1 << BITS) - 1)) / (1 << BITS));
}

/** Writes the codes of the cells from `from` to before `to`. Returns the largest value among them. */
export function encode(values: Float64Array, codes: Uint16Array, from: number, to: number): number {
  let largest = 0;
  const high = new Uint32Array(values.buffer, values.byteOffset, values.length * 2);
  for (let i = from; i < to; i++) {
    const word = high[2 * i + 1];
    // Counts are whole numbers, so this is true only for 0.
    codes[i] = word === 0 ? 0 : Math.min((word >>> (20 - BITS)) - BASE, SPARE - 1);
    if (values[i] > largest) largest = values[i];
  }
  return largest;
}

/** How many cells have each code. */
export function histogram(codes: Uint16Array): Uint32Array {
  const counts = new Uint32Array(CODES);
  for (let i = 0; i < codes.length; i++) counts[codes[i]]++;
  return counts;
}
