/**
 * The colour of each cell: grey by its amount, and orange where a finding is.
 *
 * Colours by amount alone make a busy row bright all day, and a new hot spot one bright line among many. What is unusual is
 * the daemon's decision, so a large cell without a finding stays grey: it may be a single sample.
 */

import { CODES, codeOf } from "./codes";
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

/** A shade for each cell, from 0 to 255. */
export function shadesOf({ codes, columns }: Matrix, found: Unusual[]): Uint16Array {
  const out = new Uint16Array(codes.length);
  const top = darkestOf(codes);
  const quiet = new Uint8Array(CODES).fill(FIRST_HOT - 1, 1);
  // Codes are logarithms. Squared, they leave more shades for the busy rows.
  for (let code = 1; code < top; code++) quiet[code] = 1 + (code / top) ** 2 * (FIRST_HOT - 2);
  // Row by row, because browsers optimize a function that is called often sooner than one long loop.
  for (let cell = 0; cell < codes.length; cell += columns.length)
    lookUp(quiet, codes, out, cell, cell + columns.length);
  for (const one of found) {
    for (const row of one.rows) {
      const limit = codeOf(limitOf(one, row));
      for (let cell = row * columns.length + one.column; cell < row * columns.length + one.columnEnd; cell++) {
        if (codes[cell] < limit) continue;
        out[cell] = one.isPale ? FIRST_HOT : Math.min(FOUND_SHADE + (codes[cell] - limit) / CODES_PER_SHADE, 255);
      }
    }
  }
  return out;
}

function lookUp(table: Uint8Array, codes: Uint16Array, into: Uint16Array, from: number, to: number): void {
  for (let cell = from; cell < to; cell++) into[cell] = table[codes[cell]];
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
