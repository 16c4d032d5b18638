/** Asks the daemon for the matrix at regular intervals, and puts the answers into the store. */

import { batch, effect, untracked } from "@preact/signals";
import { joinColumns, joinFrom, withNodesOf } from "../data/join";
import type { By, Matrix, Series } from "../data/matrix";
import type { Answer } from "../data/request";
import { matrixUrl, OVERDUE } from "../data/request";
import { askUntilAnswered, retryNow } from "./ask";
import { askedRows, hasHistory, recordedFrom } from "./history";
import { refresh } from "./prefs";
import { fallBack, startWithPatterns } from "./rows";
import {
  answeredBy,
  changeByPage,
  clockOffset,
  compare,
  failure,
  generation,
  goneNode,
  lastFanout,
  lastQuestion,
  loading,
  matrix,
  node,
  nodes,
  range,
  receivedAt,
  replaceMatrix,
  saved,
  series,
} from "./store";
import type { Range } from "./url";
import { rangeText } from "./url";

/** The history has longer windows only for long time ranges. */
const USUAL_STEP_MS = 60_000;
/** After this time, ask for all columns again: an old one may have changed. */
const RECONCILE_MS = 600_000;

/** What a request asks for. The person may choose something else before the answer arrives. */
interface Question {
  series: Series;
  range: Range;
  node: string;
  compare: number;
  by: By;
  text: string;
}

function question(): Question {
  const asked = {
    series: series.value,
    range: range.value,
    node: node.value,
    compare: compare.value,
    by: askedRows.value,
  };
  // When we learn that there is a history, "all" means more.
  const all = asked.range.kind === "all" && hasHistory.value;
  return { ...asked, text: JSON.stringify([{ ...asked, range: rangeText(asked.range) }, all]) };
}

/** The last matrix, and the question that it answers. */
interface Last {
  matrix: Matrix;
  question: Question;
  /** When all columns were last asked for. */
  wholeAt: number;
}

let last: Last | null = null;
/** The question that has no answer yet. */
let asking: Question | null = null;
/** A smaller difference between the clocks of the daemon and the browser is ignored. */
const SKEW_MS = 30_000;
let timer = 0;

/** Asks now. If the same question is already open, sends it again only if its answer is overdue. */
export async function poll(): Promise<void> {
  const mine = question();
  if (asking?.text === mine.text) {
    if (failure.value === OVERDUE) retryNow();
    return;
  }
  asking = mine;
  clearTimeout(timer);
  const started = Date.now();
  const before = last?.question.text === mine.text ? last : null;
  loading.value = !before;
  // Another question failed, and the person went back to this one.
  if (before && !matrix.value) replaceMatrix(before.matrix);
  const { answer, wholeAt } = await fetchMatrix(mine, before);
  // The person has chosen something else in the meantime. Only the newest question counts.
  if (asking !== mine) return;
  asking = null;
  const assumed = clockOffset.value;
  take(mine, answer, wholeAt);
  // The time range was computed with a wrong clock, so the answer is for the wrong times. Ask again, for all columns.
  if (last && mine.range.kind === "last" && Math.abs(clockOffset.value - assumed) > SKEW_MS) {
    last.wholeAt = 0;
    void poll();
  } else schedule(started);
}

/** Asks at once, with a new session. If a request is open, its answer does not count. */
export function pollAgain(): Promise<void> {
  asking = null;
  return poll();
}

/** Asks for the newest columns and joins them to the old ones. If this is not possible, asks for all columns. */
async function fetchMatrix(mine: Question, before: Last | null): Promise<{ answer: Answer; wholeAt: number }> {
  const overdue = () => {
    if (asking !== mine) return false;
    failure.value = OVERDUE;
    return true;
  };
  const asked = { ...mine, ...bounds(mine.range) };
  const old = before && !mine.compare && Date.now() - before.wholeAt < RECONCILE_MS ? before : null;
  if (old && isSlow(old)) {
    const { columns } = old.matrix;
    const answer = await askUntilAnswered(matrixUrl({ ...asked, from: columns[columns.length - 1] }), overdue);
    if ("failure" in answer || asking !== mine) return { answer, wholeAt: old.wholeAt };
    if (answer.generation === generation.value)
      return { answer: { ...answer, matrix: withNodesOf(old.matrix, answer.matrix) }, wholeAt: old.wholeAt };
  }
  const from = old && joinFrom(old.matrix);
  if (old && from !== null) {
    const answer = await askUntilAnswered(matrixUrl({ ...asked, from }), overdue);
    const { wholeAt } = old;
    if ("failure" in answer || asking !== mine) return { answer, wholeAt };
    // If the daemon's configuration has changed, the old columns may have changed, too.
    const same = answer.generation === generation.value;
    const joined = same ? joinColumns(old.matrix, answer.matrix, asked.from) : null;
    if (joined) return { answer: { ...answer, matrix: joined }, wholeAt };
  }
  const wholeAt = Date.now();
  const answer = await askUntilAnswered(matrixUrl(asked), overdue);
  return { answer, wholeAt };
}

/**
 * A picture with long windows changes slowly, and the shorter windows of a new answer don't fit to it. So ask only for the
 * state of the nodes for a while.
 */
function isSlow({ matrix: { history, stepMs }, wholeAt }: Last): boolean {
  return history !== null && stepMs !== null && stepMs > USUAL_STEP_MS && Date.now() - wholeAt < stepMs / 2;
}

/** The times to ask for. */
export function bounds(asked: Range): { from?: number; to?: number } {
  // Without a time, the daemon leaves out most of its history.
  const oldest = recordedFrom.peek();
  if (asked.kind === "all") return oldest === null ? {} : { from: oldest };
  if (asked.kind === "span") return { from: asked.from, to: asked.to };
  return { from: Date.now() + clockOffset.value - asked.ms };
}

function take(mine: Question, answer: Answer, wholeAt: number): void {
  batch(() => {
    loading.value = false;
    if (fallBack(answer)) return;
    if ("failure" in answer) {
      // The daemon does not know the node any more. This change also sends the next request.
      if (mine.node && answer.failure.code === "invalid_query") {
        goneNode.value = mine.node;
        changeByPage();
        node.value = "";
        return;
      }
      failure.value = answer.failure;
      if (answer.failure.fanout) lastFanout.value = answer.failure.fanout;
      // Don't show the old picture as the answer to a new question.
      if (last?.question.text !== mine.text) matrix.value = null;
      return;
    }
    last = { matrix: answer.matrix, question: mine, wholeAt };
    const { history } = answer.matrix;
    // The picture of one node is without the history.
    if (history || (!mine.node && mine.by === "range")) recordedFrom.value = history?.from ?? null;
    if (startWithPatterns(answer.matrix)) return;
    show(answer.matrix);
    // The browser tests read when the answer arrived.
    performance.clearMarks("keyviz-data");
    performance.mark("keyviz-data", { startTime: answer.arrivedAt - performance.timeOrigin });
    failure.value = null;
    lastFanout.value = answer.matrix.fanout;
    // If the history has everything, no node was asked.
    if (!mine.node && answer.matrix.fanout.expected > 0) nodes.value = answer.matrix.fanout.nodes;
    generation.value = answer.generation;
    answeredBy.value = answer.answeredBy;
    saved.value = answer.saved;
    lastQuestion.value = mine;
  });
}

function show(fresh: Matrix): void {
  replaceMatrix(fresh);
  receivedAt.value = Date.now();
  const skew = fresh.generatedAt - Date.now();
  // A small difference comes from the time that the answer took.
  clockOffset.value = Math.abs(skew) > SKEW_MS ? skew : 0;
}

function schedule(started: number): void {
  clearTimeout(timer);
  if (refresh.value === 0 || document.hidden) return;
  // A comparison is much work for the daemon, and all of it is read again.
  const seconds = Math.max(refresh.value, compare.value ? 60 : 0);
  timer = window.setTimeout(poll, Math.max(started + seconds * 1000 - Date.now(), 250));
}

/** Starts to poll. Also asks at once when the question changes, and when the browser tab becomes visible again. */
export function startPolling(): void {
  effect(() => {
    // Reads the series and the time range. So this runs again when one of them changes.
    question();
    // Untracked: signals that `poll` reads must not start another poll.
    void untracked(poll);
  });
  effect(() => {
    refresh.value;
    if (!asking) untracked(() => schedule(Date.now()));
  });
  document.addEventListener("visibilitychange", () => {
    if (document.hidden) clearTimeout(timer);
    else if (refresh.value > 0) void poll();
  });
}
