/** Asks the daemon what is unusual, and leads from a finding to its place in the picture. */

import { batch, computed, effect, signal, untracked } from "@preact/signals";
import type { Finding, Findings } from "../data/findings";
import { findingOf, headlineOf, isInCells, linkOf, USUAL_MS } from "../data/findings";
import { SERIES } from "../data/matrix";
import type { Failure } from "../data/request";
import { findingsUrl, getJson, RECENT_FINDINGS_URL } from "../data/request";
import { findingCell, zoomToFinding } from "../picture/finding";
import { inspect } from "./cause";
import { askedRows, preferredRows, rowsBy } from "./history";
import * as store from "./store";
import type { PageState } from "./url";
import { DEFAULTS, rangeBetween, rangeText, rangeWith } from "./url";

/** The chosen finding, as in the address. Empty: none. */
export const finding = signal(store.initial.finding);
/** What is unusual in the last 24 hours. Null if we don't know. */
export const latest = signal<Findings | null>(null);
/** Why the last question had no answer. A daemon that does not know findings answers 404. */
export const findingsFailure = signal<Failure | null>(null);
/** The findings of an older time range, if the picture shows one. Null while we ask for them. */
const earlier = signal<Finding[] | null>([]);
/** What came each day or each week in that time. */
export const returning = signal<Finding[]>([]);

/** All findings that we know. */
export const known = computed(() => {
  const { findings, generated_at } = latest.value ?? { findings: [], generated_at: "" };
  const from = Date.parse(generated_at) - USUAL_MS;
  // The latest answer has the others, too.
  const old = earlier.value?.filter(({ until_unix_ms }) => until_unix_ms !== null && until_unix_ms < from);
  return [...findings, ...(old ?? [])];
});
/** What names a finding in the address. */
export const linkName = (found: Finding) => linkOf(found, known.peek());
export const chosen = computed(() => findingOf(known.value, finding.value));
/** The address has a finding that the daemon does not know, or not any more. */
export const isGone = computed(() => finding.value !== "" && !chosen.value && latest.value !== null && !!earlier.value);
/** The finding at the top of the page. A saved incident is about its most important one, also if that has ended. */
export const main = computed(() => {
  if (chosen.value || !latest.value) return chosen.value;
  return headlineOf(latest.value) ?? (store.saved.value ? latest.value.findings[0] : undefined);
});

/** A link names a finding, but not its place in the picture. So we choose the place when we know more. */
const isLinked = signal(false);
/** The finding whose place will be shown as soon as the picture has it. */
const coming = signal<{ found: Finding; isClicked: boolean } | null>(null);

export function followLink({ cell, compare, finding: id, zoom }: PageState): void {
  finding.value = id;
  coming.value = null;
  isLinked.value = id !== "" && !zoom.time && !cell && !compare;
}

/** Shows where and when the finding began. */
export function openFinding(found: Finding): void {
  store.beginStep();
  batch(() => {
    finding.value = linkName(found);
    turnTo(found, true);
  });
}

const LEAST_MS = 300_000;

/** Compares the time of a finding with the time just before it. */
export function compareFinding(found: Finding): void {
  batch(() => {
    finding.value = linkName(found);
    turnTo(found, false);
    compareBetween(found.since_unix_ms, found.until_unix_ms ?? store.daemonTime.peek());
  });
}

/** Compares this time with the one just before it. */
export function compareBetween(since: number, until: number, series = store.series.peek()): void {
  const from = Math.min(since, until - LEAST_MS);
  const minutes = Math.ceil(Math.min(until - from, USUAL_MS) / 60_000);
  store.beginStep();
  stopFollowing();
  batch(() => {
    coming.value = null;
    store.pinned.value = null;
    store.node.value = "";
    store.series.value = series;
    store.showAll();
    store.range.value = rangeBetween(from, from + minutes * 60_000);
    store.compare.value = minutes * 60_000;
  });
}

/** Leads back to the newest data. */
export function closeFinding(): void {
  batch(() => {
    finding.value = "";
    coming.value = null;
    store.compare.value = 0;
    store.pinned.value = null;
    store.showAll();
    if (store.range.value.kind === "span") store.range.value = DEFAULTS.range;
  });
}

function turnTo(found: Finding, isClicked: boolean): void {
  isLinked.value = false;
  store.view.value = "map";
  // A kind that this page does not know may have no series.
  if (SERIES.includes(found.series)) store.series.value = found.series;
  store.node.value = "";
  store.compare.value = 0;
  store.range.value = rangeWith(found.since_unix_ms, store.daemonTime.peek(), store.range.peek());
  // Keys are only recorded while they are hot. Patterns and ranges show the time before, too.
  if (isClicked && found.subject?.kind === "ranges") rowsBy.value = "range";
  else if (rowsBy.peek() === "key") rowsBy.value = preferredRows.peek() === "pattern" ? "pattern" : "range";
  store.search("");
  coming.value = { found, isClicked };
}

/** Whether the picture shows what was last asked for. */
function isCurrentPicture(): boolean {
  const asked = store.lastQuestion.value;
  return (
    asked?.series === store.series.value &&
    asked.range === store.range.value &&
    asked.node === store.node.value &&
    asked.compare === store.compare.value &&
    store.matrix.value?.by === askedRows.value
  );
}

function showPlace(): void {
  const wanted = coming.value;
  const current = store.matrix.value;
  if (!wanted || !current || !isCurrentPicture()) return;
  untracked(() =>
    batch(() => {
      const { found, isClicked } = wanted;
      const rows = store.shown.value;
      const place = findingCell(found, current, rows);
      const cell = place && store.refOf(place);
      coming.value = null;
      store.changeByPage();
      store.zoom.value = zoomToFinding(found, current);
      store.pinned.value = cell;
      // This also asks the nodes. It is in their audit logs, so only a click does it.
      if (isClicked) inspect(cell);
    }),
  );
}

/**
 * As long as nobody has chosen anything, the picture belongs to the finding at the top of the page. A warning about reads
 * over a picture of writes would show nothing.
 */
const follows = signal(isUntouched(store.initial));

/** Somebody has chosen what to see. */
export function stopFollowing(): void {
  follows.value = false;
}

function isUntouched({ by, cell, compare, filter, finding, node, range, series, zoom }: PageState): boolean {
  const isUsual = series === DEFAULTS.series && range === DEFAULTS.range;
  return isUsual && !by && !cell && !compare && !filter && !finding && !node && !zoom.time && !zoom.rows;
}

function follow(): void {
  const found = main.value;
  // The first picture tells the daemon's time, and whether this is a saved incident.
  if (!store.receivedAt.value) return;
  if (!found || !follows.value || store.zoomed.value || store.pinned.value || !SERIES.includes(found.series)) return;
  const next = store.saved.value
    ? store.range.peek()
    : rangeWith(found.since_unix_ms, store.daemonTime.peek(), store.range.peek());
  const series = isInCells(found) ? found.series : store.series.peek();
  if (store.series.peek() === series && store.range.peek() === next) return;
  store.changeByPage();
  batch(() => {
    store.series.value = series;
    if (next.kind === "last") store.range.value = next;
  });
}

const PERIOD_MS = 60_000;
/** A new incident is soon understood better: first a hot range, then one hot key in it. */
const NEW_PERIOD_MS = 15_000;
const NEW_MS = 300_000;

function period(): number {
  // Without an answer, ask again with the next data.
  if (findingsFailure.peek()) return 0;
  const { since_unix_ms = 0, until_unix_ms } = main.peek() ?? {};
  const isNew = until_unix_ms === null && store.daemonTime.peek() - since_unix_ms < NEW_MS;
  // With short windows, the daemon knows of an incident soon. Without a history, each question is much work for it.
  const { history, stepMs } = store.matrix.peek() ?? {};
  return isNew || (history && stepMs && stepMs < PERIOD_MS) ? NEW_PERIOD_MS : PERIOD_MS;
}

let askedAt = Number.NEGATIVE_INFINITY;
let askedGeneration = "";

/** Asks now, for the last 24 hours. */
export async function askForFindings(): Promise<void> {
  askedAt = Date.now();
  askedGeneration = store.generation.peek();
  const answer = await getJson<Findings>(findingsUrl());
  batch(() => {
    findingsFailure.value = "failure" in answer ? answer.failure : null;
    if ("json" in answer) latest.value = answer.json;
    else if (answer.failure.status === 404) latest.value = null;
  });
}

/** Shows the daemon's last findings until its search has ended. Returns whether it had some. */
async function askForRecent(): Promise<boolean> {
  // They may lack the finding of a link.
  if (finding.peek()) return false;
  const answer = await getJson<Findings | null>(RECENT_FINDINGS_URL);
  if ("json" in answer) latest.value = latest.peek() ?? answer.json;
  return latest.peek() !== null;
}

/** Asks at once, and then when new data arrives, but not each time. The promise is for the first answer. */
export function followFindings(): Promise<void> {
  followLink(store.initial);
  const [recent, searched] = [askForRecent(), askForFindings()];
  effect(() => {
    const isUnknown = findingsFailure.peek()?.status === 404 && askedGeneration === store.generation.value;
    if (!store.receivedAt.value || document.hidden || isUnknown || Date.now() - askedAt < period()) return;
    untracked(() => void askForFindings());
  });
  effect(askForEarlier);
  effect(() => {
    const found = chosen.value;
    if (found && isLinked.value && store.receivedAt.value) untracked(() => batch(() => turnTo(found, false)));
  });
  effect(showPlace);
  effect(follow);
  return Promise.race([searched, recent.then((isShown) => (isShown ? undefined : searched))]);
}

let earlierRange = "";

/** Asks for the findings of an old time range, once. */
function askForEarlier(): void {
  const current = store.matrix.value;
  const range = store.lastQuestion.value?.range;
  const asked = range && rangeText(range);
  if (!current?.columns.length || !asked || !latest.value || asked === earlierRange) return;
  const { columns, generatedAt } = current;
  if (columns[0] > generatedAt - USUAL_MS) return;
  earlierRange = asked;
  untracked(async () => {
    earlier.value = null;
    const answer = await getJson<Findings>(findingsUrl(columns[0], columns[columns.length - 1] + 1));
    // Meanwhile, somebody may have chosen another time.
    if (asked !== earlierRange) return;
    const { findings = [], returning: old = [] } = "json" in answer ? answer.json : {};
    batch(() => {
      earlier.value = findings;
      returning.value = old;
    });
    // Ask again with the next data.
    if ("failure" in answer) earlierRange = "";
  });
}
