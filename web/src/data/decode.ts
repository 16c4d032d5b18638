/**
 * Decodes an answer into a `Matrix`. It decodes each row as soon as it has arrived, so little work is left at the end.
 * The columns come before the rows. Unknown fields are skipped.
 */

import { encode } from "./codes";
import { coverageOf } from "./coverage";
import { historyOf } from "./history";
import type { Comparison, Ids, Matrix, Row, Series } from "./matrix";
import { fanoutOf } from "./matrix";
import { Scanner, UnexpectedEnd } from "./scan";

/** Throws a `SyntaxError` that names the position, or the row and the field. */
export function decode(bytes: Uint8Array, hasPatterns = false): Matrix {
  const decoder = new Decoder(hasPatterns);
  decoder.push(bytes);
  return decoder.finish();
}

const NOT_MERGED =
  "this is not an answer of keyviz-fanout, but of a single node; if there is a proxy, it must forward this path to keyviz-fanout";

/** What comes next in the document. */
type Next = "{" | "field" | "after a field" | "row" | "after a row" | "end";

export class Decoder {
  private next: Next = "{";
  private readonly head: Record<string, unknown> = {};
  private columns: Float64Array | null = null;
  private columnNodes: Uint16Array | null = null;
  private cells: Cells | null = null;
  /** Bytes that are not decoded yet. */
  private rest: Uint8Array[] = [];
  /** Number of bytes in `rest`. */
  private restLength = 0;
  /** Number of bytes before `rest`. */
  private offset = 0;
  /** Try to decode again when `rest` has this many bytes. */
  private nextAttempt = 1;

  /** @param hasPatterns whether patterns were asked for: their answer has the form of that for keys */
  constructor(private readonly hasPatterns = false) {}

  /** Takes the next bytes. Throws as `decode` does. */
  push(chunk: Uint8Array): void {
    this.rest.push(chunk);
    this.restLength += chunk.length;
    if (this.restLength >= this.nextAttempt) this.advance(false);
  }

  /** Call this after the last bytes. Throws as `decode` does. */
  finish(): Matrix {
    this.advance(true);
    const { head, columnNodes } = this;
    const columns = this.columns ?? new Float64Array(0);
    const fanout = fanoutOf(head.fanout);
    if (!fanout || columnNodes?.length !== columns.length) throw new SyntaxError(NOT_MERGED);
    return {
      series: head.series as Series,
      columns,
      ...(this.cells ?? new Cells(columns.length)).finish(),
      columnNodes,
      gaps: [],
      stepMs: typeof head.step_ms === "number" && head.step_ms > 0 ? head.step_ms : null,
      rowsDropped: typeof head.rows_dropped === "number" ? head.rows_dropped : 0,
      generatedAt: Date.parse(String(head.generated_at ?? "")),
      fanout,
      coverage: coverageOf(head.coverage),
      history: historyOf(head.history),
      by: head.approximate !== true ? "range" : this.hasPatterns ? "pattern" : "key",
      isMeasured: isMeasured(head.column_measured),
      comparison: head.changes ? (head as unknown as Comparison) : null,
    };
  }

  /** Decodes all fields and rows that have arrived completely. */
  private advance(last: boolean): void {
    const scanner = new Scanner(joined(this.rest, this.restLength), this.offset);
    let done = 0;
    try {
      while (this.next !== "end") {
        this.step(scanner);
        done = scanner.at;
      }
      scanner.end();
    } catch (error) {
      if (last || !(error instanceof UnexpectedEnd)) throw error;
    }
    this.rest = [scanner.bytes.subarray(done)];
    this.restLength -= done;
    this.offset += done;
    // Wait until there is twice as much. Otherwise, a long field would be started again with each piece.
    this.nextAttempt = 2 * this.restLength + 1;
  }

  private step(scanner: Scanner): void {
    if (this.next === "{") this.next = scanner.openObject() ? "field" : "end";
    else if (this.next === "field") this.next = this.takeField(scanner) ? "row" : "after a field";
    else if (this.next === "after a field") this.next = scanner.moreFields() ? "field" : "end";
    else if (this.next === "after a row") this.next = scanner.moreItems() ? "row" : "after a field";
    else {
      takeRow(scanner, this.cells as Cells);
      this.next = "after a row";
    }
  }

  /** Reads a field. Returns true if it is `rows`, and the first row comes next. */
  private takeField(scanner: Scanner): boolean {
    const name = scanner.name();
    if (name === "column_unix_ms") this.columns = numbers(scanner);
    else if (name === "column_nodes") this.columnNodes = Uint16Array.from(numbers(scanner));
    else if (name !== "rows") this.head[name] = scanner.value();
    else {
      // The daemon sends the columns first.
      if (!this.columns) throw new SyntaxError(NOT_MERGED);
      this.cells = new Cells(this.columns.length);
      return scanner.openArray();
    }
    return false;
  }
}

/** Metrics lack the windows in which a node or the daemon starts, and the newest one can be late. */
const MEASURED = 0.9;
const isMeasured = (columns: unknown) =>
  Array.isArray(columns) && columns.filter(Boolean).length > columns.length * MEASURED;

function joined(parts: Uint8Array[], length: number): Uint8Array {
  if (parts.length === 1) return parts[0];
  const whole = new Uint8Array(length);
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

/** Reads an array of numbers. Reads it twice, because its length is not known. */
function numbers(scanner: Scanner): Float64Array {
  const { at } = scanner;
  const length = scanner.counts(new Float64Array(0), 0, 0);
  scanner.at = at;
  const list = new Float64Array(length);
  scanner.counts(list, 0, length);
  return list;
}

/**
 * Reads a row and adds it to `cells`. If the row has not arrived completely, this throws before it adds the row. The
 * next attempt then overwrites its cells.
 */
function takeRow(scanner: Scanner, cells: Cells): void {
  cells.makeRoom();
  const at = cells.rows.length;
  const base = at * cells.width;
  const row: Row = {
    id: "",
    label: "",
    start: "",
    end: "",
    aggregate: false,
    routeCount: 0,
    splitAt: null,
    bookkeeping: false,
    name: "",
  };
  let seen = false;
  const checkLength = (field: string, length: number, optional = false) => {
    if (length !== cells.width && !(optional && length === 0))
      throw new SyntaxError(`row ${at}: ${field} has ${length} of ${cells.width} cells`);
  };
  scanner.object((name) => {
    if (name === "values") {
      checkLength(name, scanner.counts(cells.values, base, cells.width));
      seen = true;
    } else if (name === "raft_group_ids")
      checkLength(name, cells.groups.take(scanner, base, cells.width, cells.capacity), true);
    else if (name === "leader_terms")
      checkLength(name, cells.terms.take(scanner, base, cells.width, cells.capacity), true);
    else if (name === "before") checkLength(name, takeBefore(scanner, cells, base));
    else if (name === "conflicts") checkLength(name, takeConflicts(scanner, cells, base), true);
    else if (!describe(row, name, scanner)) scanner.skip();
  });
  if (!seen) checkLength("values", 0);
  if (!row.id) throw new SyntaxError(`row ${at}: bucket_id is missing`);
  cells.add(row);
}

function takeBefore(scanner: Scanner, cells: Cells, base: number): number {
  const counts = (scanner.value() as (number | null)[] | null) ?? [];
  cells.before ??= new Float64Array(cells.capacity);
  for (let column = 0; column < cells.width; column++) cells.before[base + column] = counts[column] ?? Number.NaN;
  return counts.length;
}

function takeConflicts(scanner: Scanner, cells: Cells, base: number): number {
  const flags = (scanner.value() as boolean[] | null) ?? [];
  flags.forEach((flag, column) => {
    if (!flag || column >= cells.width) return;
    cells.conflicts ??= new Uint8Array(cells.capacity);
    cells.conflicts[base + column] = 1;
  });
  return flags.length;
}

function describe(row: Row, name: string, scanner: Scanner): boolean {
  if (name === "bucket_id") row.id = String(scanner.value() ?? "");
  else if (name === "label") row.label = String(scanner.value() ?? "");
  else if (name === "start" || name === "end") row[name] = atob(String(scanner.value() ?? ""));
  else if (name === "aggregate") row.aggregate = scanner.value() === true;
  else if (name === "route_count") row.routeCount = Number(scanner.value() ?? 0);
  else if (name === "split_unix_ms") row.splitAt = (scanner.value() as number | null) || null;
  else if (name === "name") row.name = String(scanner.value() ?? "");
  else if (name === "bookkeeping") row.bookkeeping = scanner.value() === true;
  else return false;
  return true;
}

/** By default, an answer has at most this many rows. */
const USUAL_ROWS = 1024;
/** At the start, the arrays have room for at most this many cells. */
const MAX_START_CELLS = 1 << 21;

/** Collects the cells of an answer while it arrives. The arrays double their size when they are full. */
class Cells {
  rows: Row[] = [];
  values: Float64Array;
  codes: Uint16Array;
  groups = new IdCells();
  terms = new IdCells();
  conflicts: Uint8Array | null = null;
  before: Float64Array | null = null;
  private largest = 0;

  constructor(readonly width: number) {
    // Memory that is never written to costs nothing.
    const size = Math.min(width * USUAL_ROWS, MAX_START_CELLS);
    this.values = new Float64Array(size);
    this.codes = new Uint16Array(size);
  }

  get capacity(): number {
    return this.values.length;
  }

  /** Makes room for one more row. */
  makeRoom(): void {
    const needed = (this.rows.length + 1) * this.width;
    if (needed <= this.capacity) return;
    const size = Math.max(needed, this.capacity * 2);
    this.values = grown(this.values, new Float64Array(size));
    this.codes = grown(this.codes, new Uint16Array(size));
    this.groups.grow(size);
    this.terms.grow(size);
    if (this.conflicts) this.conflicts = grown(this.conflicts, new Uint8Array(size));
    if (this.before) this.before = grown(this.before, new Float64Array(size));
  }

  /** Adds a row. Its cells must already be in the arrays, after those of the last row. */
  add(row: Row): void {
    const base = this.rows.length * this.width;
    this.largest = Math.max(this.largest, encode(this.values, this.codes, base, base + this.width));
    this.rows.push(row);
  }

  /** Returns the fields of a `Matrix`. No row may be added after this. */
  finish() {
    const size = this.rows.length * this.width;
    return {
      rows: this.rows,
      values: fitted(this.values, size),
      largest: this.largest,
      codes: fitted(this.codes, size),
      groups: this.groups.finish(size),
      terms: this.terms.finish(size),
      conflicts: this.conflicts && fitted(this.conflicts, size),
      before: this.before && fitted(this.before, size),
    };
  }
}

type Numbers = Float64Array | Uint16Array | Uint8Array;

function grown<T extends Numbers>(from: T, into: T): T {
  into.set(from);
  return into;
}

/** The part of the array that is in use. It is copied only if this saves much memory. */
function fitted<T extends Numbers>(array: T, size: number): T {
  return (size > array.length * 0.75 ? array.subarray(0, size) : array.slice(0, size)) as T;
}

/** Groups are numbered from 1, and a term grows by one with each election. */
const SMALL_IDS = 1 << 14;

/** Collects the Raft groups or the terms of all cells. See `Ids`. */
class IdCells {
  private cells: Uint16Array | null = null;
  /** Busy rows of one group often have identical arrays. So keep the result for each array's JSON text, and copy it. */
  private knownArrays = new Map<string, Uint16Array>();
  /** We stop to look there after several rows without a match: rows with idle cells are all different. */
  private lookupsLeft = 16;
  private known = ["0"];
  private index = new Map<number, number>([[0, 0]]);
  /** The same for small ids, which is much faster. -1: not seen yet. */
  private small = new Int32Array(SMALL_IDS).fill(-1);
  /** The row that is being read. */
  private ids = new Float64Array(0);

  grow(capacity: number): void {
    if (this.cells) this.cells = grown(this.cells, new Uint16Array(capacity));
  }

  /** Reads a row's array. Returns its length. */
  take(scanner: Scanner, base: number, width: number, capacity: number): number {
    this.cells ??= new Uint16Array(capacity);
    const text = this.lookupsLeft > 0 ? scanner.arrayText() : "";
    const same = this.knownArrays.get(text);
    if (same) {
      this.lookupsLeft++;
      this.cells.set(same, base);
      scanner.at += text.length;
      return width;
    }
    this.lookupsLeft--;
    if (this.ids.length !== width) this.ids = new Float64Array(width);
    const length = scanner.counts(this.ids, 0, width);
    this.putIds(this.cells, base);
    if (text && length === width) this.knownArrays.set(text, this.cells.slice(base, base + width));
    return length;
  }

  finish(size: number): Ids | null {
    return this.cells && { cells: fitted(this.cells, size), known: this.known };
  }

  private putIds(into: Uint16Array, base: number): void {
    const { ids, small } = this;
    for (let column = 0; column < ids.length; column++) {
      const id = ids[column];
      const index = id < SMALL_IDS ? small[id | 0] : -1;
      into[base + column] = index < 0 ? this.find(id) : index;
    }
  }

  private find(id: number): number {
    let index = this.index.get(id);
    if (index === undefined) {
      // The list is full. 0 means "not known".
      if (this.known.length > 0xffff) return 0;
      index = this.known.push(String(id)) - 1;
      this.index.set(id, index);
    }
    if (id < SMALL_IDS) this.small[id] = index;
    return index;
  }
}
