/** What the page knows about the daemon's history, and whether its rows are ranges, patterns or keys. */

import { batch, computed, signal } from "@preact/signals";
import type { By, Row } from "../data/matrix";
import { patternOf } from "../data/patterns";
import { compare, initial, node, openPattern, pinned, search, series, zoom } from "./store";

/** What somebody has chosen as rows. Empty: the page decides. */
export const rowsBy = signal(initial.by);
/** The oldest column in the daemon's history. Null if there is no history. */
export const recordedFrom = signal<number | null>(null);
export const hasHistory = computed(() => recordedFrom.value !== null);
/** What the page shows if nobody has chosen. */
export const preferredRows = signal<By>("range");
/** The rows to ask for. The history has keys and patterns only of writes, and of all nodes together. */
export const askedRows = computed<By>(() => {
  const by = rowsBy.value || preferredRows.value;
  // Keys can't be compared, because most of their cells are not recorded.
  return series.value !== "writes" || node.value || (compare.value && by === "key") ? "range" : by;
});

/** Compares the whole cluster with an earlier time. 0 ends this. */
export function compareWith(ms: number): void {
  batch(() => {
    compare.value = ms;
    if (ms) node.value = "";
  });
}

/** Chooses what the rows are. What refers to the old rows goes away. */
export function chooseRowsBy(by: By): void {
  batch(() => {
    rowsBy.value = by;
    pinned.value = null;
    if (openPattern.peek()) search("");
    const { time } = zoom.peek();
    zoom.value = time ? { time } : {};
    if (by === "range") return;
    // The history has no other keys.
    series.value = "writes";
    node.value = "";
    if (by === "key") compare.value = 0;
  });
}

/** Shows the keys of a pattern. The row of the rest leads to all keys. */
export function showKeysOf(row: Row): void {
  batch(() => {
    chooseRowsBy("key");
    search(patternOf(row) && row.id);
  });
}
