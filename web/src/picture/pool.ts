/** If several cells share one pixel, the pixel shows the largest. So even a hot spot of one cell is always visible. */

import type { Extent, View } from "./view";

/** How many rows and columns share one pixel. */
export interface Steps {
  rowStep: number;
  columnStep: number;
}

/** A smaller matrix of codes. Each cell is the largest of `rowStep` × `columnStep` cells of the original. */
export interface Pooled extends Steps {
  codes: Uint16Array;
  rows: number;
  columns: number;
}

export function pool(codes: Uint16Array, rows: number, columns: number, rowStep: number, columnStep: number): Pooled {
  if (rowStep === 1 && columnStep === 1) return { codes, rows, columns, rowStep, columnStep };
  const height = Math.ceil(rows / rowStep);
  const width = Math.ceil(columns / columnStep);
  const out = new Uint16Array(height * width);
  const line = new Uint16Array(width * columnStep);
  for (let at = 0; at < height; at++) {
    const first = at * rowStep;
    line.set(codes.subarray(first * columns, (first + 1) * columns));
    for (let row = first + 1; row < Math.min(first + rowStep, rows); row++)
      raise(line, 0, columns, codes, row * columns, 1);
    for (let nth = 0; nth < columnStep; nth++) raise(out, at * width, width, line, nth, columnStep);
  }
  return { codes: out, rows: height, columns: width, rowStep, columnStep };
}

/**
 * Raises `count` cells of `into` to every `step`th cell of `codes`. The first picture waits for this. Browsers optimize a small
 * function sooner, and the loop has no branch because processors can't predict noisy traffic.
 */
function raise(into: Uint16Array, at: number, count: number, codes: Uint16Array, from: number, step: number): void {
  const end = at + count;
  for (; at < end; at++, from += step) {
    const lead = into[at] - codes[from];
    into[at] -= lead & (lead >> 31);
  }
}

/** How many cells share a pixel, as a power of two, so that no group is narrower than a pixel. */
export function stepFor(cells: number, pixels: number): number {
  let step = 1;
  while (cells / step > pixels) step *= 2;
  return step;
}

/** The steps for a view that is drawn on `w` × `h` device pixels. */
export function stepsFor(view: View, w: number, h: number): Steps {
  return {
    rowStep: stepFor(view.y1 - view.y0, Math.max(Math.floor(h), 1)),
    columnStep: stepFor(view.x1 - view.x0, Math.max(Math.floor(w), 1)),
  };
}

/** Keeps the smaller copies of one matrix. Makes each when it is first needed, if possible from another small copy. */
export class Pyramid {
  private levels = new Map<string, Pooled>();

  constructor(
    readonly codes: Uint16Array,
    readonly rows: number,
    readonly columns: number,
  ) {}

  level({ rowStep, columnStep }: Steps): Pooled {
    const key = `${rowStep}/${columnStep}`;
    const known = this.levels.get(key);
    if (known) return known;
    const made = this.make(rowStep, columnStep);
    this.levels.set(key, made);
    return made;
  }

  private make(rowStep: number, columnStep: number): Pooled {
    for (const finer of this.levels.values()) {
      if (finer.rowStep > rowStep || finer.columnStep > columnStep || finer.codes === this.codes) continue;
      const made = pool(finer.codes, finer.rows, finer.columns, rowStep / finer.rowStep, columnStep / finer.columnStep);
      return { ...made, rowStep, columnStep };
    }
    return pool(this.codes, this.rows, this.columns, rowStep, columnStep);
  }
}

export interface Cell {
  /** Index among the rows shown. */
  row: number;
  column: number;
}

/** The cell at a point, or null if there is none. `fx` and `fy` are fractions of the view (0 to 1). */
export function cellAt(view: View, extent: Extent, fx: number, fy: number): Cell | null {
  if (fx < 0 || fy < 0 || fx >= 1 || fy >= 1) return null;
  const column = Math.floor(view.x0 + fx * (view.x1 - view.x0));
  const row = Math.floor(view.y0 + fy * (view.y1 - view.y0));
  return column < extent.columns && row < extent.rows ? { row, column } : null;
}

/**
 * If several cells share a pixel, the pixel has the colour of the largest one. Returns that cell. If several are equal,
 * returns `pointed` if it is one of them, otherwise the first.
 */
export function largestInPixel(
  pointed: Cell,
  extent: Extent,
  { rowStep, columnStep }: Steps,
  valueAt: (row: number, column: number) => number,
): Cell {
  const [top, left] = [pointed.row - (pointed.row % rowStep), pointed.column - (pointed.column % columnStep)];
  const [bottom, right] = [Math.min(top + rowStep, extent.rows), Math.min(left + columnStep, extent.columns)];
  let best = pointed;
  let largest = valueAt(pointed.row, pointed.column);
  for (let row = top; row < bottom; row++) {
    for (let column = left; column < right; column++) {
      const value = valueAt(row, column);
      if (value > largest) [best, largest] = [{ row, column }, value];
    }
  }
  return best;
}
