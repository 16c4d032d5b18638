/** Requests to the daemon, and their possible results. */

import type { By, Fanout, Matrix, Series } from "./matrix";
import { fanoutOf } from "./matrix";

export interface Ask {
  series: Series;
  /** Ask only this node, by its name in `fanout.nodes`. Empty: all nodes. */
  node?: string;
  /** Compare with the traffic so many milliseconds earlier. 0: only one time. */
  compare?: number;
  by?: By;
  /** Unix milliseconds; `to` is excluded. */
  from?: number;
  to?: number;
}

export interface Failure {
  /** HTTP status, 0 when there was no answer, -1 when the answer could not be read. */
  status: number;
  code: string;
  message: string;
  fanout: Fanout | null;
}

/** After this time without an answer, the connection may be dead. */
export const OVERDUE_MS = 15_000;
/** Shown while an answer is overdue. */
export const OVERDUE: Failure = { status: 0, code: "overdue", message: "", fanout: null };

/**
 * `arrivedAt` is when the last byte arrived, in Unix milliseconds with fractions. `saved`: it is from a saved file. `answeredBy`: the
 * address of the daemon that gave the answer, if it is another one.
 */
export type Answer =
  | { matrix: Matrix; answeredBy: string | null; generation: string; arrivedAt: number; saved: boolean }
  | { failure: Failure };

export interface ToWorker {
  id: number;
  url: string;
}

export interface FromWorker {
  id: number;
  answer: Answer;
}

/** The path under which a proxy serves the daemon, such as "/keyviz". Usually it is empty. */
const PREFIX = /^(.*)\/admin\/keyviz\//.exec(globalThis.location?.pathname ?? "")?.[1] ?? "";

export const ADMIN_API = `${PREFIX}/admin/api/v1`;
export const API = `${ADMIN_API}/keyviz`;

export function matrixUrl({ series, node, compare, by = "range", from, to }: Ask): string {
  const query = new URLSearchParams({ series });
  if (node) query.set("node", node);
  if (by !== "range") query.set("by", by);
  if (compare) query.set("shift_ms", String(compare));
  return `${API}/${compare ? "compare" : "matrix"}?${withTimes(query, from, to)}`;
}

function withTimes(query: URLSearchParams, from?: number, to?: number): URLSearchParams {
  if (from) query.set("from_unix_ms", String(Math.floor(from)));
  if (to) query.set("to_unix_ms", String(Math.ceil(to)));
  return query;
}

/** Without a time range, the answer covers the last 24 hours. */
export function findingsUrl(from?: number, to?: number): string {
  return `${API}/findings?${withTimes(new URLSearchParams({ baselines: "true" }), from, to)}`;
}

/** What the daemon last found for its alerts. It needs no search for this. If it has nothing, the answer has no body. */
export const RECENT_FINDINGS_URL = `${API}/findings?recent=true&baselines=true`;

/** The address of a file with all series. `keyviz-fanout open` shows it. */
export function exportUrl(from?: number, to?: number): string {
  return `${API}/export?${withTimes(new URLSearchParams(), from, to)}`;
}

/** The failure in an answer with another status than 200. The body may be anything, for example a proxy's page. */
export function failureOf(status: number, body: string): Failure {
  const failure: Failure = { status, code: "", message: `the answer was HTTP ${status}`, fanout: null };
  try {
    const json = JSON.parse(body) as Partial<Record<string, unknown>>;
    if (typeof json.error === "string") failure.code = json.error;
    if (typeof json.message === "string") failure.message = json.message;
    failure.fanout = fanoutOf(json.fanout);
  } catch {
    // Not JSON: only the status is known.
  }
  return failure;
}

export type JsonAnswer<T> = { json: T } | { failure: Failure };

/** The paths whose answer was overdue, and how long to wait for the next one: with a long `fanout.timeout`, it may be on its way. */
const patience = new Map<string, number>();
/** Longer than any useful `fanout.timeout`. */
const MAX_PATIENCE_MS = 8 * OVERDUE_MS;

/** Asks the daemon for anything but a matrix. An answer without a body is null. */
export async function getJson<T>(url: string, request: RequestInit = {}): Promise<JsonAnswer<T>> {
  const [path] = url.split("?");
  const waitMs = patience.get(path) ?? OVERDUE_MS;
  try {
    const response = await fetch(url, {
      headers: { accept: "application/json" },
      cache: "no-store",
      signal: AbortSignal.timeout(waitMs),
      ...request,
    });
    const body = await response.text();
    return response.ok ? { json: JSON.parse(body || "null") as T } : { failure: failureOf(response.status, body) };
  } catch (error) {
    const { name, message } = error as Error;
    if (name === "TimeoutError") patience.set(path, Math.min(2 * waitMs, MAX_PATIENCE_MS));
    // After a timeout, the browser closes the connection. So the next request uses another one.
    return { failure: name === "TimeoutError" ? OVERDUE : { status: 0, code: "", message, fanout: null } };
  }
}
