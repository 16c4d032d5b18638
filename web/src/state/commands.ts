/** Asks how long clients' commands take. Many daemons don't know it. Then the page shows nothing about it. */

import { computed, signal } from "@preact/signals";
import { API } from "../data/request";
import { followPicture } from "./follow";

/** One value for each column. Null: not known, or the command was not used. */
type Values = (number | null)[];

export interface Command {
  protocol: string;
  command: string;
  /** Per second. */
  rate: Values;
  failed: Values;
  median_ms: Values;
  p99_ms: Values;
}

interface Commands {
  /** The end of each column. */
  column_unix_ms: number[];
  step_ms: number;
  nodes: string[];
  /** The nodes whose metrics lack at the end. An older daemon does not tell. */
  missing_nodes?: string[];
  commands: Command[];
}

export const commands = signal<Commands | null>(null);

const some = (names: string[]) => (names.length > 2 ? `${names.length} nodes` : names.join(" and "));

/** For example " on n1", if only some nodes tell their times. Otherwise empty. */
export const measuredOn = computed(() => {
  const { nodes = [], missing_nodes: missing = [] } = commands.value ?? {};
  return missing.length > 0 ? ` on ${some(nodes.filter((node) => !missing.includes(node))) || "no node"}` : "";
});

/** Names the other nodes. */
export const unmeasured = computed(() => `Not measured on ${some(commands.value?.missing_nodes ?? [])}.`);

/** Less than this part of all commands is not common. */
const COMMON = 0.05;
const mean = (values: Values) => values.reduce<number>((sum, value) => sum + (value ?? 0), 0) / values.length;
/** The newest value that is known. */
export const newest = (values: Values) => values.findLast((value) => value !== null) ?? null;

/** The common commands, the slowest first. */
export const slowest = computed(() => {
  const all = commands.value?.commands ?? [];
  const total = all.reduce((sum, { rate }) => sum + mean(rate), 0);
  return all
    .filter(({ median_ms, rate }) => mean(rate) >= total * COMMON && newest(median_ms) !== null)
    .sort((a, b) => mean(b.median_ms) - mean(a.median_ms));
});

/** Asks for the time of the picture. */
export function followCommands(): void {
  followPicture<Commands>(`${API}/commands?`, (answer) => {
    commands.value = answer;
  });
}
