/** Asks how the nodes were in the time of the picture. Without a history, the daemon knows only what its findings say. */

import { computed, signal } from "@preact/signals";
import type { NodeSignal } from "../data/lanes";
import { lanesOf } from "../data/lanes";
import { failedNodes, isDown, spacingMs } from "../data/matrix";
import { API } from "../data/request";
import { known } from "./findings";
import { followPicture } from "./follow";
import { isPastRange, matrix } from "./store";

const signals = signal<NodeSignal[]>([]);

export const lanes = computed(() => {
  const current = matrix.value;
  if (!current?.columns.length) return [];
  const { columns, fanout } = current;
  const [step_ms, end] = [spacingMs(current), columns[columns.length - 1]];
  // The picture knows it before it is recorded.
  const down = (isPastRange.value ? [] : failedNodes(fanout.nodes).filter(isDown))
    .map(({ node, node_id }) => ({ id: node_id ?? node }))
    .filter(({ id }) => signals.value.some(({ subject }) => subject.id === id))
    .map((subject) => ({ subject, measure: "up", first_unix_ms: end, step_ms, values: [0] }));
  return lanesOf([...signals.value, ...down], known.value, columns[0] - step_ms, end);
});

export function followLanes(): void {
  followPicture<{ signals: NodeSignal[] }>(`${API}/signals?subject=node&measure=up,leads,behind&`, (answer) => {
    signals.value = answer?.signals ?? [];
  });
}
