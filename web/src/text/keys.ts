/** Keys as text, and the search. Keys come as byte strings: one UTF-16 unit per byte. */

import type { Row } from "../data/matrix";
import { matches, REST } from "../data/patterns";

const strict = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
/**
 * Characters that are invisible or change how others are shown: control and format characters, line separators, private
 * and unassigned ones.
 */
const UNSAFE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Co}\p{Cn}\p{Cs}]/u;

/** Such bytes need no decoding. */
const ASCII = /^[ -~]*$/;

const UNSAFE_EACH = new RegExp(UNSAFE, "gu");
const isPlain = (text: string) =>
  !UNSAFE.test(text) && !text.startsWith("0x") && text.trim() === text && !["-∞", "−∞", "+∞"].includes(text);

/**
 * The key as text if all of it can be printed, otherwise in hex (`0x…`). Text that itself begins with `0x`, has spaces
 * at its ends or is `−∞` is also written in hex, so that it can't be misunderstood.
 */
export function keyText(key: string): string {
  if (ASCII.test(key) && isPlain(key)) return key;
  const bytes = Uint8Array.from(key, (c) => c.charCodeAt(0));
  try {
    const text = strict.decode(bytes);
    if (isPlain(text)) return text;
  } catch {
    // Not UTF-8: written as hex below.
  }
  return `0x${Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("")}`;
}

/** A cache: each frame writes these texts at the axis. */
const starts = new WeakMap<Row, string>();

/** What a row is called: its name, or its first key. Without a first key, this text says it all. */
export function startText(row: Row): string {
  let text = starts.get(row);
  if (text === undefined) {
    text = row.name ? nameText(row.name) : limits(row);
    starts.set(row, text);
  }
  return text;
}

function limits({ id, start, end }: Row): string {
  if (id.startsWith("key:")) return start ? keyText(start) : "the empty key";
  return start ? keyText(start) : end ? `up to ${keyText(end)}` : "all keys";
}

/** The key after the range. Empty if the other text says it all. */
export function endText({ id, name, start, end }: Row): string {
  if (name || id.startsWith("key:") || !start) return "";
  return end ? keyText(end) : "the last key";
}

export function rangeText(row: Row): string {
  const [start, end] = [startText(row), endText(row)];
  if (end && !row.end) return `from ${start} on`;
  return start + (end && ` … ${end}`);
}

/** A label or a bucket's name. Invisible characters are written as their code. */
export function nameText(name: string): string {
  return name.replace(UNSAFE_EACH, (c) => `\\u{${c.codePointAt(0)?.toString(16)}}`);
}

/** Cuts out the middle. Keys often differ only at their ends. */
export function shorten(text: string, length: number): string {
  const characters = [...text];
  if (characters.length <= length) return text;
  const head = Math.floor((length - 1) * 0.4);
  return `${characters.slice(0, head).join("")}…${characters.slice(characters.length - (length - 1 - head)).join("")}`;
}

export interface Found {
  /** Indices of the rows. */
  rows: Uint32Array;
  /** No row has this name or begins with this key. These are the rows that may count it. */
  containsKey: boolean;
}

/**
 * Finds rows by their first key, name, bucket or label. `key:`, `bucket:` and `label:` search only there. For a key, type
 * its beginning (`0x…` for bytes) or its name. If there is no such row, finds the rows that may count it. `pattern:` finds the keys
 * that match a pattern.
 */
export function findRows(rows: Row[], query: string): Found {
  const all = Uint32Array.from(rows, (_, index) => index);
  const [, field, word] = /^(?:(key|bucket|label|pattern):)?(.*)$/s.exec(query.trim()) ?? [];
  if (!word) return { rows: all, containsKey: false };
  const first = bytesOf(word);
  if (field === "pattern") {
    // The name of a key in a wrapper is its text.
    const isIn = ({ name, start }: Row) => matches(first, start) || matches(word, name);
    return { rows: all.filter((index) => isIn(rows[index])), containsKey: false };
  }
  const lower = word.toLowerCase();
  const found = all.filter((index) => {
    const { id, label, name, start } = rows[index];
    if (field !== "key" && field !== "label" && !id.startsWith("pattern:") && id.toLowerCase().includes(lower))
      return true;
    if (field !== "key" && field !== "bucket" && label.toLowerCase().includes(lower)) return true;
    return (!field || field === "key") && (start.startsWith(first) || name.toLowerCase().includes(lower));
  });
  if (found.length > 0 || (field && field !== "key")) return { rows: found, containsKey: false };
  const protocol = PROTOCOLS.find(([, form]) => form.test(word))?.[0];
  const mayCount = ({ id, start, end, label }: Row) => {
    if (id.startsWith("key:")) return false;
    if (id.startsWith("pattern:")) return matches(start, first);
    if (id === REST) return true;
    if (hasCollections(start, end)) return !protocol || !label || label === protocol;
    return !protocol && start <= first && (end === "" || first < end);
  };
  return { rows: all.filter((index) => mayCount(rows[index])), containsKey: true };
}

/** How things of other protocols than Redis are written, and the label of their rows. */
const PROTOCOLS: [label: string, form: RegExp][] = [
  ["dynamo", /^(dynamodb:\/\/|table |index .+ of table )/],
  ["s3", /^s3:\/\//],
  ["sqs", /^(sqs:\/\/|queue )/],
];

/** All collections, tables, objects and queues are stored under keys that begin with `!`. */
const hasCollections = (start: string, end: string) => start < '"' && (end === "" || end > "!");

/** The bytes that a key begins with. While somebody types hex, the last digit may be missing. */
function bytesOf(text: string): string {
  const [, pairs] = /^0x((?:[0-9a-f]{2})*)[0-9a-f]?$/i.exec(text) ?? [];
  const hex = pairs?.match(/../g)?.map((pair) => Number.parseInt(pair, 16));
  return String.fromCharCode(...(pairs === undefined ? new TextEncoder().encode(text) : (hex ?? [])));
}
