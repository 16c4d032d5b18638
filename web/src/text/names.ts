/**
 * Names in little room. What a name has in common with its neighbours can be left out or said once, and what tells it from
 * them must stay. This only compares texts: which parts of keys are ids is the daemon's knowledge.
 */

import { shorten } from "./keys";

/** Rows that belong together. `rowEnd` is excluded. */
export interface Group {
  name: string;
  row: number;
  rowEnd: number;
}

/** How many characters two texts begin with alike. */
function common(a: string, b: string): number {
  let at = 0;
  while (at < a.length && a[at] === b[at]) at++;
  return at;
}

/** Each word with the punctuation after it. */
const partsOf = (name: string): string[] => name.match(/[\p{L}\p{N}]+[^\p{L}\p{N}*]*|.[^\p{L}\p{N}*]*/gsu) ?? [];

/** Fewer rows, or a shorter prefix, are not worth a line of their own. */
const LEAST_ROWS = 3;
const LEAST_PREFIX = 6;

/** The longest beginning, up to some punctuation, that at least two thirds of these names have. Empty if there is none. */
export function sharedPrefix(names: string[]): string {
  const least = Math.max(Math.ceil((names.length * 2) / 3), LEAST_ROWS);
  // In a sorted list, what more than half of the names have is also in the middle one.
  const parts = partsOf([...names].sort()[names.length >> 1] ?? "");
  for (let count = parts.length - 1; count > 0; count--) {
    const prefix = parts.slice(0, count).join("");
    if (prefix.length < LEAST_PREFIX) break;
    if (!prefix.includes("*") && names.filter((name) => name.startsWith(prefix)).length >= least) return prefix;
  }
  return "";
}

export const without = (prefix: string, name: string) =>
  prefix && name.startsWith(prefix) && name !== prefix ? `…${name.slice(prefix.length)}` : name;

/** Each name in at most `length` characters. */
export const shortNames = (names: string[], length: number) => names.map((name) => shortName(name, names, length));

/** Leaves out the type, then the parts that tell nothing, then the others, until it fits. */
export function shortName(whole: string, neighbours: string[], length: number): string {
  if (whole.length <= length) return whole;
  const name = whole.replace(/ \([a-z ]+\)$/, "");
  const forks = neighbours.filter((other) => other !== whole).map((other) => common(name, other));
  let end = 0;
  const parts = partsOf(name).map((text) => {
    const start = end;
    end += text.length;
    return { text, start, tells: forks.some((fork) => start <= fork && fork < end), isKept: true };
  });
  const last = parts.findLast(({ tells }) => tells);
  if (!last) return shorten(name, length);
  const rest = () =>
    parts.map(({ isKept, text }, at) => (isKept ? text : parts[at - 1]?.isKept === false ? "" : "…")).join("");
  // The end of a key says more than its middle. That of a description says least.
  const order = name.includes(" ") ? [...parts].reverse() : [...parts];
  for (const part of order.sort((a, b) => Number(a.tells) - Number(b.tells))) {
    if (rest().length <= length) return rest();
    part.isKept = part === last;
  }
  if (rest().length <= length) return rest();
  // One long part. The first character that differs stays, with some after it.
  const from = Math.max(Math.min(Math.max(...forks) - (length >> 1), name.length - length + 1), last.start);
  const tail = (from > 0 ? "…" : "") + name.slice(from);
  return tail.length > length ? `${tail.slice(0, length - 1)}…` : tail;
}

/** Sections that have more than this part of all rows are divided further. */
const LARGE = 1 / 3;

/**
 * Divides sorted names into sections where neighbours differ earliest. A section is called what all its names begin with.
 *
 * @param least fewer rows have no room for a name, so neighbouring ones become one section
 */
export function sectionsOf(names: string[], least: number): Group[] {
  const found: Group[] = [];
  const alike = names.map((name, row) => common(name, names[row - 1] ?? ""));
  const depthOf = (row: number, rowEnd: number) => Math.min(names[row].length, ...alike.slice(row + 1, rowEnd));
  const divide = (row: number, rowEnd: number) => {
    const depth = depthOf(row, rowEnd);
    const last = found.at(-1);
    if (rowEnd - row > Math.max(names.length * LARGE, least) && names[row] !== names[rowEnd - 1]) {
      for (let from = row, at = row + 1; at <= rowEnd; at++) {
        if (at < rowEnd && alike[at] > depth) continue;
        divide(from, at);
        from = at;
      }
    } else if (last && rowEnd - row < least && last.rowEnd - last.row < least) {
      Object.assign(last, { name: `from ${names[last.row]}`, rowEnd });
    } else
      found.push({ name: names[row].slice(0, depth) + (names[row] === names[rowEnd - 1] ? "" : "…"), row, rowEnd });
  };
  if (names.length > 0) divide(0, names.length);
  return found;
}
