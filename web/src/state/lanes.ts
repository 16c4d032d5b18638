/** Asks how the nodes were in the time of the picture. Without a history, the daemon knows only what its findings say. */

import { computed, signal } from "@preact/signals";
import type { NodeSignal } from "../data/lanes";
import { lanesOf } from "../data/lanes";
import { spacingMs } from "../data/matrix";
import { API } from "../data/request";
import { known } from "./findings";
import { followPicture } from "./follow";
import { matrix } from "./store";

const signals = signal<NodeSignal[]>([]);

export const lanes = computed(() => {
  const current = matrix.value;
  if (!current?.columns.length) return [];
  const { columns } = current;
  return lanesOf(signals.value, known.value, columns[0] - spacingMs(current), columns[columns.length - 1]);
});

export function followLanes(): void {
  followPicture<{ signals: NodeSignal[] }>(`${API}/signals?subject=node&measure=up,leads,behind&`, (answer) => {
    signals.value = answer?.signals ?? [];
  });
}
