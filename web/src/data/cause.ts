/** Where the traffic of a cell comes from: the daemon's answers, and sums of them. */

import type { Covered } from "./coverage";
import type { Fanout } from "./matrix";

/** Which node reported how much of a cell. */
export interface CellReport {
  value: number;
  /** `counted` is false if another node reported the same writes. */
  windows: { node: string; value: number; counted: boolean }[];
  fanout: Fanout;
}

/** The keys with the most writes in the nodes' newest window, as clients know them. */
export interface HotKeys {
  /** `requests` says how often clients wrote the key. */
  users: { name: string; requests: number }[];
  shape: "one_key" | "few_keys" | "many_keys";
  /** All requests together, also those of other keys. */
  total_requests: number;
  /** How long the nodes' windows are. */
  step_ms?: number;
  snapshot_at: string;
  /** Only for keys from the history. */
  coverage?: Covered[];
  fanout: Fanout;
}

export interface NodePart {
  node: string;
  counted: number;
  /** Writes that another node reported, too. They are not part of the cell. */
  repeated: number;
}

/** What each node reported, the largest part first. Nodes without traffic are left out. */
export function nodeParts({ windows }: CellReport): NodePart[] {
  const parts = new Map<string, NodePart>();
  for (const { node, value, counted } of windows) {
    const part = parts.get(node) ?? { node, counted: 0, repeated: 0 };
    part[counted ? "counted" : "repeated"] += value;
    parts.set(node, part);
  }
  return [...parts.values()]
    .filter(({ counted, repeated }) => counted + repeated > 0)
    .sort((a, b) => b.counted - a.counted || b.repeated - a.repeated);
}
