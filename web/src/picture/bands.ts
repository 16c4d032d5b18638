/**
 * How high each row is. Most rows share the room equally. What is unusual is at least `HOT` pixels high, because a line of
 * two pixels is easily missed. Between groups of rows, there is a gap.
 */

export const HOT = 22;
const GAP = 3;
/** At most this part of the height is for several unusual rows. Each of them then has less than `HOT`. */
const MOST = 0.35;

/** Rows that have the same height. They are drawn together. */
export interface Part {
  row: number;
  /** Excluded. */
  rowEnd: number;
}

/** Positions have the height of a usual row as their unit. So without hot rows and gaps, they are the rows' own numbers. */
export class Bands {
  readonly parts: Part[] = [];
  /** Where each row begins, and the end of the last one. */
  private readonly tops: Float64Array;
  /** Where each row ends, without the gap after it. */
  private readonly ends: Float64Array;

  /**
   * @param height of all rows, in pixels
   * @param hot runs of rows that need room
   * @param starts the first rows of all groups
   */
  constructor(rows: number, height: number, hot: Part[], starts: number[]) {
    const inHot = (row: number) => hot.find((part) => part.row <= row && row < part.rowEnd);
    const size = ({ row, rowEnd }: Part) => rowEnd - row;
    const heightOf = (part: Part) => Math.max(Math.min(size(part) * HOT, (height * MOST) / hot.length), HOT);
    const wide = hot.filter((part) => (size(part) * height) / Math.max(rows, 1) < heightOf(part));
    const others = rows - wide.reduce((sum, part) => sum + size(part), 0);
    const room = height - wide.reduce((sum, part) => sum + heightOf(part), 0) - Math.max(starts.length - 1, 0) * GAP;
    const unit = Math.max(room, height / 4) / Math.max(others, 1);
    this.tops = new Float64Array(rows + 1);
    this.ends = new Float64Array(rows + 1);
    let top = 0;
    for (let row = 0, group = 0, last: Part | undefined; row < rows; row++) {
      if (starts[group] === row) {
        if (row > 0) top += GAP / unit;
        group++;
        last = undefined;
      }
      const own = inHot(row);
      const isWide = own && wide.includes(own);
      if (!last || last !== (isWide ? own : NONE)) this.parts.push({ row, rowEnd: row });
      last = isWide ? own : NONE;
      this.parts[this.parts.length - 1].rowEnd = row + 1;
      this.tops[row] = top;
      top += isWide ? heightOf(own) / unit / size(own) : 1;
      this.ends[row] = top;
    }
    this.tops[rows] = top;
  }

  /** The position of a place among the rows, such as 2.5: the middle of the third row. */
  at(place: number): number {
    const row = Math.min(Math.max(Math.floor(place), 0), this.tops.length - 2);
    return row < 0 ? place : this.tops[row] + (place - row) * (this.tops[row + 1] - this.tops[row]);
  }

  /** Like `at`, but for the end of something: without the gap after the last row. */
  end(place: number): number {
    return Number.isInteger(place) && place > 0 ? this.ends[place - 1] : this.at(place);
  }

  /** The opposite of `at`. */
  place(position: number): number {
    let [low, high] = [0, this.tops.length - 1];
    while (high - low > 1) {
      const middle = (low + high) >> 1;
      if (this.tops[middle] <= position) low = middle;
      else high = middle;
    }
    const size = this.tops[low + 1] - this.tops[low];
    return size > 0 ? low + (position - this.tops[low]) / size : position;
  }
}

const NONE: Part = { row: 0, rowEnd: 0 };
