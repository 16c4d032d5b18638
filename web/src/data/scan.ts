/**
 * Reads the bytes of a JSON document, one part after the other. Long arrays of whole numbers go directly into typed
 * arrays, because a string or an object for each cell would be slow. Everything else goes through `JSON.parse`.
 */

const QUOTE = 34;
const COMMA = 44;
const ZERO = 48;
const NINE = 57;
const COLON = 58;
const OPEN = 91;
const BACKSLASH = 92;
const CLOSE = 93;
const BRACE = 123;
const UNBRACE = 125;
const N = 110;

const utf8 = new TextDecoder();

/** The bytes end in the middle of a value. */
export class UnexpectedEnd extends SyntaxError {}

export class Scanner {
  at = 0;

  /** @param offset number of bytes in the document before `bytes`, for error messages */
  constructor(
    readonly bytes: Uint8Array,
    private readonly offset = 0,
  ) {}

  /** Skips white space, and returns the next byte without reading it. */
  peek(): number {
    let byte = this.bytes[this.at];
    while (byte === 32 || byte === 10 || byte === 13 || byte === 9) byte = this.bytes[++this.at];
    return byte;
  }

  /** Enters an object. If it is empty, leaves it again and returns false. */
  openObject(): boolean {
    return this.open(BRACE, UNBRACE);
  }

  /** Like `openObject`, for an array. `null` counts as empty. */
  openArray(): boolean {
    if (this.peek() !== N) return this.open(OPEN, CLOSE);
    this.value();
    return false;
  }

  /** Call this after a field's value. Goes to the next name. At the end, leaves the object and returns false. */
  moreFields(): boolean {
    return this.more(UNBRACE);
  }

  /** Call this after an item. Goes to the next item. At the end, leaves the array and returns false. */
  moreItems(): boolean {
    return this.more(CLOSE);
  }

  /** Reads a field's name. Its value comes next. */
  name(): string {
    if (this.peek() !== QUOTE) throw this.unexpected();
    const start = this.at + 1;
    this.skipString();
    const name = nameOf(this.bytes, start, this.at - 1);
    this.expect(COLON);
    this.peek();
    return name;
  }

  /** Reads an object. Calls `field` with each name; it must read the value. */
  object(field: (name: string) => void): void {
    if (!this.openObject()) return;
    do field(this.name());
    while (this.moreFields());
  }

  /** The JSON text of an array without strings. Does not go past it. Empty if there is no complete array. */
  arrayText(): string {
    if (this.peek() !== OPEN) return "";
    return utf8.decode(this.bytes.subarray(this.at, this.bytes.indexOf(CLOSE, this.at) + 1));
  }

  /** Reads any value with `JSON.parse`. */
  value(): unknown {
    this.peek();
    const start = this.at;
    this.skip();
    return JSON.parse(utf8.decode(this.bytes.subarray(start, this.at)));
  }

  skip(): void {
    const { bytes } = this;
    const first = this.peek();
    if (first === QUOTE) {
      this.skipString();
      return;
    }
    if (first !== OPEN && first !== BRACE) {
      while (!isEnd(bytes[this.at])) this.at++;
      if (this.at >= bytes.length) throw this.unexpected();
      return;
    }
    let depth = 0;
    while (this.at < bytes.length) {
      const byte = bytes[this.at];
      if (byte === QUOTE) {
        this.skipString();
        continue;
      }
      this.at++;
      if (byte === OPEN || byte === BRACE) depth++;
      else if ((byte === CLOSE || byte === UNBRACE) && --depth === 0) return;
    }
    throw this.unexpected();
  }

  /**
   * Reads an array of whole numbers ≥ 0 and writes the first `width` of them into `into`, from index `base` on. Returns the
   * length of the array.
   */
  counts(into: Float64Array, base: number, width: number): number {
    if (!this.openArray()) return 0;
    let index = this.plainCounts(into, base, base + width) - base;
    do {
      const value = this.count();
      if (index < width) into[base + index] = value;
      index++;
    } while (this.moreItems());
    return index;
  }

  /**
   * Reads the numbers that are directly followed by a comma, which are nearly all bytes of an answer. Returns the index after
   * the last one. It never reads beyond the bytes: after one such read, browsers run the whole loop more slowly.
   */
  private plainCounts(into: Float64Array, index: number, end: number): number {
    const { bytes } = this;
    const last = bytes.length - 1;
    let start = this.at;
    while (index < end && start < last) {
      let at = start + 1;
      let value = bytes[start] - ZERO;
      if (value >>> 0 > 9) break;
      let byte = bytes[at];
      for (; byte >= ZERO && byte <= NINE && at < last; byte = bytes[++at]) value = value * 10 + (byte - ZERO);
      if (byte !== COMMA) break;
      into[index++] = value;
      start = at + 1;
    }
    this.at = start;
    return index;
  }

  private count(): number {
    let byte = this.peek();
    const start = this.at;
    let value = 0;
    for (; byte >= ZERO && byte <= NINE; byte = this.bytes[++this.at]) value = value * 10 + (byte - ZERO);
    if (this.at === start) throw this.unexpected();
    return value;
  }

  end(): void {
    if (this.peek() !== undefined) throw this.unexpected();
  }

  private open(open: number, close: number): boolean {
    this.expect(open);
    if (this.peek() !== close) return true;
    this.at++;
    return false;
  }

  private more(close: number): boolean {
    if (this.peek() === close) {
      this.at++;
      return false;
    }
    this.expect(COMMA);
    this.peek();
    return true;
  }

  private expect(byte: number): void {
    if (this.peek() !== byte) throw this.unexpected();
    this.at++;
  }

  private skipString(): void {
    const { bytes } = this;
    for (this.at++; this.at < bytes.length; this.at++) {
      if (bytes[this.at] === BACKSLASH) this.at++;
      else if (bytes[this.at] === QUOTE) return void this.at++;
    }
    throw this.unexpected();
  }

  private unexpected(): SyntaxError {
    const position = `at byte ${this.offset + this.at}`;
    if (this.at >= this.bytes.length) return new UnexpectedEnd(`the answer ends ${position}`);
    return new SyntaxError(`unexpected ${JSON.stringify(String.fromCharCode(this.bytes[this.at]))} ${position}`);
  }
}

/** Whether a number, or a word such as `true`, ends before this byte. */
function isEnd(byte: number | undefined): boolean {
  return byte === undefined || byte === COMMA || byte === CLOSE || byte === UNBRACE || byte <= 32;
}

/** A cache of field names, by a hash of their bytes. Each row has the same names, so we decode each name only once. */
const names = new Map<number, { bytes: Uint8Array; name: string }>();
const MAX_NAMES = 100;

function nameOf(bytes: Uint8Array, start: number, end: number): string {
  let hash = end - start;
  for (let at = start; at < end; at++) hash = (hash * 31 + bytes[at]) | 0;
  const known = names.get(hash);
  if (known && isSame(known.bytes, bytes, start, end)) return known.name;
  const own = bytes.slice(start, end);
  const name = JSON.parse(`"${utf8.decode(own)}"`) as string;
  if (names.size < MAX_NAMES) names.set(hash, { bytes: own, name });
  return name;
}

function isSame(known: Uint8Array, bytes: Uint8Array, start: number, end: number): boolean {
  if (known.length !== end - start) return false;
  for (let at = 0; at < known.length; at++) if (known[at] !== bytes[start + at]) return false;
  return true;
}
