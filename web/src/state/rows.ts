/** Decides whether the page starts with key patterns instead of ranges. */

import { effect, signal } from "@preact/signals";
import type { Matrix } from "../data/matrix";
import type { Answer } from "../data/request";
import { busyRows } from "../data/stats";
import { pageState } from "./address";
import { askedRows, chooseRowsBy, preferredRows, rowsBy } from "./history";
import { changeByPage, initial, range } from "./store";

/** With fewer busy ranges than this, patterns tell more. A default cluster has one range, or one for each protocol. */
const FEW_RANGES = 8;
let isFirst = true;

/**
 * Call this with each picture. Returns true if the page asks for other rows instead. A link that leads to a certain range stays
 * there.
 */
export function startWithPatterns(matrix: Matrix): boolean {
  if (!isFirst) return false;
  isFirst = false;
  const { by, cell, compare, filter, node, zoom } = pageState.peek();
  const decides = !by && !cell && !compare && !filter && !node && !zoom.rows;
  if (!decides || !matrix.history?.from || busyRows(matrix, FEW_RANGES) >= FEW_RANGES) return false;
  // Also for each other time: it may have patterns, although this one has none.
  effect(() => {
    range.value;
    preferredRows.value = "pattern";
  });
  return askedRows.peek() !== "range";
}

/** The address asked for keys or patterns, and nobody has chosen something else yet. */
let isLinked = initial.by === "key" || initial.by === "pattern";
/** A link shows keys or patterns, but this session may only see ranges. */
export const hidesKeys = signal(false);

/**
 * The page decided to ask for patterns, but there are none. Then it shows keys, which is all that earlier versions have
 * recorded, or else ranges. Returns true if it asks again.
 */
export function fallBack(answer: Answer): boolean {
  const asked = askedRows.peek();
  const status = "failure" in answer ? answer.failure.status : 200;
  const mayNot = isLinked && status === 403;
  isLinked = false;
  if (asked === "range") return false;
  if (mayNot) {
    // A colleague has sent this link. The ranges show the same incident.
    hidesKeys.value = true;
    changeByPage();
    chooseRowsBy("range");
    return true;
  }
  // After 401, the person can sign in. Without any answer, ranges would fail, too.
  const hasRows = "matrix" in answer ? answer.matrix.rows.length > 0 : [0, -1, 401].includes(status);
  if (rowsBy.peek() || hasRows) return false;
  preferredRows.value = asked === "pattern" && status !== 403 ? "key" : "range";
  return true;
}
