/** Asks the daemon for its configuration and for the state of its peers. */

import { effect, signal, untracked } from "@preact/signals";
import type { Failure } from "../data/request";
import { API, getJson } from "../data/request";
import { failure, generation, lastFanout, now, view } from "./store";

export interface Peer {
  entry: string;
  url: string;
  from: "file" | "dns" | "raft";
  role: string;
  why: string;
  addresses: string[];
  breaker: string;
  consecutive_failures: number;
  last_success: string | null;
  last_error: { at: string; reason: string; message: string } | null;
}

/** A place that the daemon asks for the members of the cluster, and its last answer. */
export interface MemberSource {
  source: string;
  ok: boolean;
  /** When these members were read. */
  at: string | null;
  error: string | null;
  members: { node_id: string; address: string; url: string }[];
}

export interface Problem {
  line?: number | null;
  column?: number | null;
  key?: string | null;
  message: string;
}

export interface Config {
  generation: number;
  source?: { path: string; found_by: string; sha256: string } | null;
  loaded_at?: string;
  last_attempt?: { at: string; trigger: string; ok: boolean; errors?: Problem[] | null } | null;
  counts?: { applied: number; rejected: number; unchanged: number };
  effective?: Record<string, Record<string, unknown>>;
  origins?: Record<string, string>;
  pending_restart?: { key: string; running: unknown; on_disk: unknown }[];
  adjusted?: { key: string; configured: unknown; in_use: unknown; why: string }[];
  /** `lost` has the mounted files that were replaced on the host. */
  watch?: { mode: string; paths: string[]; lost?: string[] } | null;
  peers?: Peer[];
  membership?: MemberSource[];
}

export const config = signal<Config | null>(null);
export const configFailure = signal<Failure | null>(null);
/** When the last configuration arrived, by this browser's clock. */
export const configAt = signal(0);
/** When the last request began. */
let askedAt = 0;
let isAsking = false;

export async function loadConfig(): Promise<void> {
  if (isAsking) return;
  isAsking = true;
  askedAt = Date.now();
  const answer = await getJson<Config>(`${API}/config`);
  isAsking = false;
  if ("failure" in answer) {
    configFailure.value = answer.failure;
    return;
  }
  config.value = answer.json;
  configFailure.value = null;
  configAt.value = Date.now();
}

/**
 * Keeps the configuration up to date: every few seconds while its view is open. Elsewhere, only if nodes are missing or
 * the session was rejected, because banners need it then.
 */
export function followConfig(): void {
  effect(() => {
    generation.value;
    const degraded = lastFanout.value?.complete === false;
    const refused = failure.value?.status === 401;
    if (view.value === "config" || degraded || refused) untracked(() => void loadConfig());
  });
  effect(() => {
    if (view.value === "config" && now.value - askedAt > 5000 && !document.hidden) untracked(() => void loadConfig());
  });
}

/** Whether the peer's last answer was a failure. Duplicates are not asked, so they never fail. */
export function isFailing({ last_error, last_success, role }: Peer): boolean {
  return role !== "duplicate" && last_error !== null && !(Date.parse(last_success ?? "") >= Date.parse(last_error.at));
}

/** When a node last answered, in Unix milliseconds. Null: never. Undefined: we know nothing about this node. */
export function lastSuccess(node: string): number | null | undefined {
  const peer = config.value?.peers?.find(
    ({ entry, url }) => entry === node || url === node || url.endsWith(`//${node}`),
  );
  if (!peer) return undefined;
  const at = Date.parse(peer.last_success ?? "");
  return Number.isNaN(at) ? null : at;
}
