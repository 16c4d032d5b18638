/**
 * The colour of each cell: grey by its amount, and orange where a finding is.
 *
 * Colours by amount alone make a busy row bright all day, and a new hot spot one bright line among many. What is unusual is
 * the daemon's decision, so a large cell without a finding stays grey: it may be a single sample.
 */

import { CODES, codeOf, SPARE } from "./codes";
import type { Matrix } from "./matrix";

/** Cells that a finding is about. */
export interface Unusual {
  /** Indices into the matrix. */
  rows: number[];
  column: number;
  /** Excluded. */
  columnEnd: number;
  /** The usual count per window of a row, by the daemon. */
  usual(row: number): number;
  /** It has ended, and the page is about something else. */
  isPale?: boolean;
}

/** Shades from 1 to before this are usual traffic, higher ones are unusual. 0 is no traffic. */
export const FIRST_HOT = 128;
/** The palest shade of a finding that matters now. Paler ones are easily missed in a row of two pixels. */
const FOUND_SHADE = 180;
/** A hot spot that moves is in one of its rows at a time. The others have about their usual traffic, and stay grey. */
const FACTOR = 2;
/** From one power of two to the next, there are 1,024 codes. The strongest orange is 16 times the palest. */
const CODES_PER_SHADE = (4 * 1024) / (255 - FOUND_SHADE);

/** From this count on, a cell is a part of the finding. */
export const limitOf = ({ rows, usual }: Unusual, row: number) =>
  Math.max(usual(row) * (rows.length > 1 ? FACTOR : 1), 1);

/**
 * The codes of all cells, with a spare one for each orange cell. The first picture waits for this, so grey cells keep their code,
 * and `coloursOf` has their shade.
 */
export function marked({ codes, columns }: Matrix, found: Unusual[]): Uint16Array {
  if (found.length === 0) return codes;
  const out = codes.slice();
  for (const one of found) {
    for (const row of one.rows) {
      const first = row * columns.length;
      mark(codes, out, first + one.column, first + one.columnEnd, codeOf(limitOf(one, row)), !!one.isPale);
    }
  }
  return out;
}

/** For one row, because browsers optimize a function that is called often sooner than one long loop. */
function mark(codes: Uint16Array, into: Uint16Array, from: number, to: number, limit: number, isPale: boolean): void {
  for (let cell = from; cell < to; cell++) {
    if (codes[cell] < limit) continue;
    const shade = isPale ? FIRST_HOT : Math.min(FOUND_SHADE + (codes[cell] - limit) / CODES_PER_SHADE, 255);
    into[cell] = SPARE - FIRST_HOT + shade;
  }
}

/** The colour of each code that `marked` returns for these cells, from the colours of the 256 shades. */
export function coloursOf(codes: Uint16Array, shades: Uint32Array): Uint32Array {
  const out = new Uint32Array(CODES).fill(shades[FIRST_HOT - 1]);
  const top = darkestOf(codes);
  // Codes are logarithms. Squared, they leave more shades for the busy rows.
  const firstOf = (shade: number) => Math.ceil(top * Math.sqrt((shade - 1) / (FIRST_HOT - 2)));
  for (let shade = 1; shade < FIRST_HOT - 1; shade++) out.fill(shades[shade], firstOf(shade), firstOf(shade + 1));
  out.set(shades.subarray(FIRST_HOT), SPARE);
  return out;
}

/** So many cells are looked at. It is a prime, so that they are not all in the same column. */
const LOOKED_AT = 4999;

/** The code of the darkest grey. Not that of the largest cell: one import would make all other traffic pale. */
function darkestOf(codes: Uint16Array): number {
  const some = Uint16Array.from({ length: LOOKED_AT }, (_, at) => codes[Math.floor((at * codes.length) / LOOKED_AT)]);
  const busy = some.filter(Boolean).sort();
  // Twice the count is 1,024 codes more.
  return (busy[Math.floor(busy.length * 0.9)] ?? 0) + 1024;
}
