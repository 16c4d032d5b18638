/** The age of the picture, its nodes and its size. */

import { gapColumns } from "../data/gaps";
import type { Matrix } from "../data/matrix";
import { refresh } from "../state/prefs";
import * as store from "../state/store";
import { missingNames, nodeCount } from "../text/nodes";
import { full, span } from "../text/numbers";

/** `node` is the only node in the picture, or empty. */
export function headline(matrix: Matrix, maximum: number, node: string): string {
  const { by, columns, coverage, fanout, rows, series } = matrix;
  const size = `${full(rows.length)} ${by === "key" ? "keys" : "rows"} × ${full(columns.length - gapColumns(matrix))} columns`;
  const asked = fanout.expected > 0 || coverage ? ` (${nodeCount({ ...fanout, unlisted: [] }, coverage)})` : "";
  const view = node ? `view of ${node} only` : `cluster view${asked}`;
  return `${size} · series ${series} · max = ${full(maximum)} · ${view}`;
}

/** What is in the picture. */
export function Description() {
  const matrix = store.matrix.value;
  return matrix && <p class="headline">{headline(matrix, store.maximum.value, store.nodeShown.value)}</p>;
}

function NodeCount() {
  const fanout = store.lastFanout.value;
  if (!fanout) return null;
  if (store.nodeShown.value && !store.failure.value?.fanout) {
    return (
      <span class="pill-amber" title="Traffic that other nodes counted is not in this picture.">
        one node’s view
      </span>
    );
  }
  const count = nodeCount(fanout, store.coverage.value);
  const missing = missingNames(fanout, store.coverage.value);
  const tone = count.startsWith("0 ") ? "pill-bad" : missing.length > 0 ? "pill-amber" : "";
  return (
    <span class={`node-count ${store.fanoutIsOld.value ? "" : tone}`}>
      {store.failure.value?.fanout && "now "}
      {count}
    </span>
  );
}

/** Shows how old the picture is, and how many nodes answer. */
export function Freshness() {
  const at = store.receivedAt.value;
  if (at === 0) return <span class="fresh muted">{store.loading.value ? "loading…" : ""}</span>;
  const { state, event, tone, since } = freshness();
  const age = Math.max(store.now.value - since, 0);
  const ago = `${event}${age < 1500 ? "just now" : `${span(age)} ago`}`;
  return (
    <span class={`fresh ${tone}`} role="status" aria-live="off">
      <span class="dot" aria-hidden="true" />
      <span title={ago}>{state === "Live" ? state : `${state} · ${ago}`}</span>
      <NodeCount />
    </span>
  );
}

interface Age {
  state: string;
  tone: "" | "fresh-paused" | "fresh-late";
  /** What happened at `since`, such as "newest ". Empty if it is the time of the last answer. */
  event: string;
  /** By this browser's clock. */
  since: number;
}

export function freshness(): Age {
  const age = (state: string, tone: Age["tone"], event = "", since = store.receivedAt.value) => ({
    state,
    tone,
    event,
    since,
  });
  if (!store.matrix.value) return age("No picture", "fresh-late", "last answer ");
  const { columns, generatedAt } = store.matrix.value;
  if (store.saved.value) return age("Saved incident", "fresh-paused", "", generatedAt);
  const isLate =
    refresh.value > 0 && !store.compare.value && store.now.value - store.receivedAt.value > refresh.value * 3000 + 5000;
  if (store.failure.value || isLate) return age("Stale", "fresh-late");
  if (store.isPastRange.value) return age("Past range", "fresh-paused");
  if (store.isFutureRange.value) return age("Future range", "fresh-paused");
  if (columns.length === 0) return age("No windows", "fresh-late", "asked ");
  if (store.hasOldData.value) {
    return age("Old data", "fresh-late", "newest ", columns[columns.length - 1] - store.clockOffset.value);
  }
  return refresh.value === 0 ? age("Paused", "fresh-paused") : age("Live", "");
}
