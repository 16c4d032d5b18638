/** Where a finding is in the picture. */

import type { Finding } from "../data/findings";
import { isAboutKeys } from "../data/findings";
import type { Matrix } from "../data/matrix";
import { spacingMs } from "../data/matrix";
import { coveringRow, matches } from "../data/patterns";
import { keyText } from "../text/keys";
import type { Block } from "./marks";
import type { Cell } from "./pool";
import type { Zoom } from "./zoomref";

/** Returns a function that says whether a row is among those that the finding is about. Rows are indices into the matrix. */
export function affectedBy(finding: Finding, matrix: Matrix): (row: number) => boolean {
  if (matrix.by !== "range") return affectedKeys(finding, matrix);
  const { rows } = matrix;
  const buckets = new Set(finding.bucket_ids);
  if (buckets.size === 0 || rows.some(({ id }) => buckets.has(id))) return (row) => buckets.has(rows[row].id);
  // The rows have changed since then, for example by a split.
  const [first, last] = [atob(finding.start), atob(finding.end)];
  return (row) => {
    const { start, end } = rows[row];
    return (last === "" || start < last) && (end === "" || end > first);
  };
}

/** The same for rows of keys or patterns. */
function affectedKeys({ kind, shape, subject, top_keys }: Finding, { by, rows }: Matrix): (row: number) => boolean {
  if (subject?.kind === "table") return (row) => rows[row].start.startsWith(`dynamodb://${subject.table}/`);
  if (subject?.kind === "pattern" && by === "key") return (row) => matches(subject.pattern, keyText(rows[row].start));
  const rowOf = (id: string, text: string) => {
    const own = rows.findIndex((row) => row.id === id || keyText(row.start) === text);
    return own < 0 ? coveringRow(rows, text) : own;
  };
  let found: number[] = [];
  if (subject?.kind === "key") found = [rowOf(`key:${subject.key}`, keyText(atob(subject.key)))];
  else if (subject?.kind === "pattern") found = [rowOf("", subject.pattern)];
  // The hottest keys of a range are only examples, unless one of them has most of its traffic.
  else if (kind === "hot_key" || shape === "one_key") found = top_keys.slice(0, 1).map((key) => rowOf("", key));
  return (row) => found.includes(row);
}

/** Whether the finding is about some rows, not about all of them or about something else. */
export const hasRows = ({ bucket_ids, subject }: Finding, { by }: Matrix) =>
  bucket_ids.length > 0 || (by !== "range" && isAboutKeys(subject));

/** The affected cells, or null if they are not in the picture. `shown` are the rows shown, as indices into the matrix. */
export function findingBlock(finding: Finding, matrix: Matrix, shown: Uint32Array): Block | null {
  const { columns } = matrix;
  const until = finding.until_unix_ms ?? Number.POSITIVE_INFINITY;
  const column = columns.findIndex((time) => time > finding.since_unix_ms);
  const columnEnd = columns.findLastIndex((time) => time <= until) + 1;
  if (column < 0 || columnEnd <= column) return null;
  if (!hasRows(finding, matrix)) return { row: 0, rowEnd: shown.length, column, columnEnd };
  const isAffected = affectedBy(finding, matrix);
  const row = shown.findIndex(isAffected);
  if (row < 0) return null;
  return { row, rowEnd: shown.findLastIndex(isAffected) + 1, column, columnEnd };
}

/** How much time is shown before and after the start. */
const AROUND_MS = 900_000;
const AROUND_COLUMNS = 12;

/** The time to show: when it began, and some time after its end. All rows stay, because unusual ones have room. */
export function zoomToFinding({ since_unix_ms: since, until_unix_ms: until }: Finding, matrix: Matrix): Zoom {
  const around = Math.max(AROUND_MS, AROUND_COLUMNS * spacingMs(matrix));
  // Not as positions: new columns then appear in the view.
  return { time: [since - around, Math.max(since, until ?? 0) + around] };
}

/** The hottest affected cell in the first window. Null if no row is affected more than others. */
export function findingCell(finding: Finding, matrix: Matrix, shown: Uint32Array): Cell | null {
  const block = hasRows(finding, matrix) && findingBlock(finding, matrix, shown);
  if (!block) return null;
  const { column, rowEnd } = block;
  const count = (row: number) => matrix.values[shown[row] * matrix.columns.length + column];
  let { row } = block;
  const isAffected = affectedBy(finding, matrix);
  for (let next = row + 1; next < rowEnd; next++) if (isAffected(shown[next]) && count(next) > count(row)) row = next;
  return { row, column };
}
