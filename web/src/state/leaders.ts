/** Knows the current leader of each Raft group. */

import { computed, signal } from "@preact/signals";
import { ADMIN_API } from "../data/request";
import type { Leader } from "../text/groups";
import { hostOf, termKey } from "../text/groups";
import { follow } from "./follow";
import { lastFanout, matrix, nodes } from "./store";

interface Cluster {
  groups: { group_id: number; leader_id: string }[];
}

const groups = signal<Cluster["groups"]>([]);

/** See `Leaders`. Empty if the daemon does not tell. */
export const leaders = computed(() => {
  const known = new Map<string, Leader>();
  const all = [...nodes.value, ...(lastFanout.value?.nodes ?? [])];
  const put = (key: string, id: string) => {
    const node = all.find(({ node_id }) => node_id === id);
    known.set(key, { id, host: node ? hostOf(node.node) : "" });
  };
  for (const { group_id, leader_id } of groups.value) put(String(group_id), leader_id);
  for (const { group, term, node } of matrix.value?.history?.leaders ?? []) put(termKey(group, term), node);
  return known;
});

export function followLeaders(): void {
  follow<Cluster>(
    () => matrix.value?.groups && "",
    () => `${ADMIN_API}/cluster`,
    (answer) => {
      groups.value = answer?.groups ?? [];
    },
  );
}
