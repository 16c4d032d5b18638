/** Everything that is in the address of the page, read from the store and written to it. */

import { batch, computed, effect } from "@preact/signals";
import { finding, followLink } from "./findings";
import { askedRows, rowsBy } from "./history";
import {
  brightness,
  changeByPage,
  compare,
  filter,
  node,
  ownChanges,
  pinned,
  rampName,
  range,
  scaleName,
  search,
  series,
  view,
  zoom,
} from "./store";
import type { PageState } from "./url";
import { includeLinkedTimes, rangeText, read, write } from "./url";

/** Bookmarks don't keep what the page decided, unless they point to one of its rows. */
const rowsByInAddress = computed(() =>
  askedRows.value !== "range" && (pinned.value || zoom.value.rows || filter.value) ? askedRows.value : rowsBy.value,
);

export const pageState = computed<PageState>(() => ({
  view: view.value,
  by: rowsByInAddress.value,
  series: series.value,
  range: range.value,
  node: node.value,
  compare: compare.value,
  zoom: zoom.value,
  filter: filter.value,
  scale: scaleName.value,
  brightness: brightness.value,
  ramp: rampName.value,
  cell: pinned.value,
  finding: finding.value,
}));

/** Shows the state from an address, for example after the browser's "back". */
function show(address: PageState): void {
  const state = includeLinkedTimes(address, Date.now());
  changeByPage();
  batch(() => {
    view.value = state.view;
    rowsBy.value = state.by;
    series.value = state.series;
    range.value = state.range;
    node.value = state.node;
    compare.value = state.compare;
    search(state.filter);
    scaleName.value = state.scale;
    brightness.value = state.brightness;
    rampName.value = state.ramp;
    pinned.value = state.cell;
    zoom.value = state.zoom;
    followLink(state);
  });
}

/**
 * Keeps the address and the page in step, in both directions. What somebody chooses is a step in the browser's history. So
 * "back" undoes a zoom, another series or a pinned cell, and does not leave the page.
 *
 * The address is written after a short delay, because browsers limit how often it may change. So a zoom is one step, not one
 * for each turn of the wheel.
 */
export function keepAddress(): void {
  let timer = 0;
  let written = pageState.peek();
  let pending: PageState | null = null;
  let isStep = false;
  let seen = { ...ownChanges };
  const put = () => {
    clearTimeout(timer);
    if (!pending) return;
    const hash = write(pending);
    const address = hash ? `#${hash}` : location.pathname;
    if (location.hash.slice(1) !== hash) history[isStep ? "pushState" : "replaceState"](null, "", address);
    written = pending;
    pending = null;
    isStep = false;
  };
  effect(() => {
    const state = pageState.value;
    const isOwn = seen.count !== ownChanges.count && seen.steps === ownChanges.steps;
    seen = { ...ownChanges };
    // Write the last state of the old view first, so that "back" leads to it. The new one is written at once: somebody may go back
    // before the delay is over.
    if (!isOwn && choices(pending ?? written) !== choices(state)) {
      put();
      isStep = true;
      pending = state;
      put();
      return;
    }
    if (!isOwn && JSON.stringify(written.zoom) !== JSON.stringify(state.zoom)) isStep = true;
    pending = state;
    clearTimeout(timer);
    timer = window.setTimeout(put, 200);
  });
  addEventListener("hashchange", () => {
    show(read(location.hash));
    // The address has this state already. To write it again could replace the step after it, if somebody goes on quickly.
    clearTimeout(timer);
    pending = null;
    written = pageState.peek();
  });
}

/** What somebody chooses at once, not little by little like a zoom or a search. */
const choices = ({ by, cell, compare, finding, node, range, series, view }: PageState) =>
  JSON.stringify([by, cell, compare, finding, node, rangeText(range), series, view]);
