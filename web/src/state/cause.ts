/**
 * Asks the nodes where the traffic of a cell comes from. Each request is in the nodes' audit logs. So this happens only
 * when somebody clicks a cell.
 */

import { signal } from "@preact/signals";
import type { CellReport, HotKeys } from "../data/cause";
import { isGap, latestColumn, type Series, spacingMs } from "../data/matrix";
import type { JsonAnswer } from "../data/request";
import { API, getJson } from "../data/request";
import { hasHistory } from "./history";
import { matrix, pinned } from "./store";
import type { CellRef } from "./url";

/** The answers are null until they arrive. */
interface Cause {
  cell: CellRef;
  series: Series;
  report: JsonAnswer<CellReport> | null;
  /** Nodes know hot keys only for writes. */
  keys: JsonAnswer<HotKeys> | null;
  /** When the keys were asked for. */
  keysAt: number;
}

export const cause = signal<Cause | null>(null);

/** Until then, a second click can make it a double click. That pins the old cell again. */
const DELAY_MS = 500;
/** More than any node keeps for a range. */
const MAX_KEYS = 256;
let timer = 0;

/** Pins the cell that somebody has clicked, and asks the nodes about it. */
export function inspect(cell: CellRef | null): void {
  const current = matrix.peek();
  if (!cell || !current) return;
  if (current.by !== "range" || current.before || isGap(current, current.columns.indexOf(cell.time))) {
    // Nodes know nothing more about a key, a pattern, a comparison, or a time without data.
    pinned.value = cell;
    return;
  }
  const { series } = current;
  const old = cause.peek();
  // Nodes know only the keys of the newest window, whichever cell is clicked. The history has those of the others.
  const isSame = old?.cell.bucket === cell.bucket && (!hasHistory.peek() || old.cell.time === cell.time);
  const known = old?.series === series && isSame && old.keys && "json" in old.keys;
  const isNew = known && Date.now() - old.keysAt < spacingMs(current);
  const asked: Cause = { cell, series, report: null, keys: isNew ? old.keys : null, keysAt: isNew ? old.keysAt : 0 };
  pinned.value = cell;
  cause.value = asked;
  clearTimeout(timer);
  timer = window.setTimeout(() => {
    if (pinned.peek() === cell) ask(asked, current.stepMs);
  }, DELAY_MS);
}

function ask({ cell, series, keys }: Cause, stepMs: number | null): void {
  const put = (answer: Partial<Cause>) => {
    const now = cause.peek();
    if (now?.cell === cell) cause.value = { ...now, ...answer };
  };
  const query = new URLSearchParams({ series, bucket_id: cell.bucket });
  const place = new URLSearchParams({ column_unix_ms: String(cell.time), ...(stepMs && { step_ms: String(stepMs) }) });
  void getJson<CellReport>(`${API}/cell?${query}&${place}`).then((report) => put({ report }));
  if (series !== "writes" || keys) return;
  const keysAt = Date.now();
  const current = matrix.peek();
  if (hasHistory.peek() && current && cell.time < current.columns[latestColumn(current)]) {
    // In short windows, keys are recorded only now and then.
    const around = Math.max(stepMs ?? 0, 60_000);
    query.set("from_unix_ms", String(cell.time - around + 1));
    query.set("to_unix_ms", String(cell.time + 1));
  }
  void getJson<HotKeys>(`${API}/hotkeys?${query}&top=${MAX_KEYS}`).then((keys) => put({ keys, keysAt }));
}
