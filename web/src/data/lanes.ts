/** What each node did over time: whether it led, and whether it was not well. */

import type { Finding } from "./findings";
import { runs } from "./gaps";

/** One measure of one node. Null: not known. */
export interface NodeSignal {
  subject: { id: string };
  measure: string;
  /** The end of the first column. */
  first_unix_ms: number;
  step_ms: number;
  values: (number | null)[];
}

/** A later one covers an earlier one. */
const STATES = ["follows", "leads", "slow", "behind", "down"] as const;
export type NodeState = (typeof STATES)[number];
export const isWell = (state: NodeState) => state === "follows" || state === "leads";

export interface Span {
  state: NodeState;
  from: number;
  to: number;
}

export interface Lane {
  node: string;
  /** In the order in which they are painted. Where there is none, nothing is known. */
  spans: Span[];
  /** At the end of the time. */
  last: NodeState | undefined;
}

/** The state that a value of a measure means. */
const MEANINGS: [NodeState, measure: string, test: (value: number) => boolean][] = [
  ["follows", "up", (share) => share > 0],
  ["leads", "leads", (groups) => groups >= 0.5],
  ["behind", "behind", (entries) => entries > 0],
  ["down", "up", (share) => share < 1],
];

/** What a warning about a node says of it. */
const KINDS: Record<string, NodeState | undefined> = {
  node_down: "down",
  node_behind: "behind",
  node_slow: "slow",
  raft_queue: "slow",
  compaction_debt: "slow",
};

/** With more nodes, only those get a lane that are not well. Each takes the room of a row. */
export const MOST_LANES = 5;

/** The lanes from `from` to `to`, by the nodes' ids. */
export function lanesOf(signals: NodeSignal[], findings: Finding[], from: number, to: number): Lane[] {
  const all = new Map<string, Span[]>();
  const put = (node: string, spans: Span[]) =>
    all.set(node, [...(all.get(node) ?? []), ...spans.filter((span) => span.to > from && span.from < to)]);
  for (const signal of signals) put(signal.subject.id, spansOf(signal, to));
  for (const { kind, severity, since_unix_ms, subject, until_unix_ms } of findings) {
    const state = KINDS[kind];
    if (!state || subject?.kind !== "node" || severity === "info") continue;
    put(subject.id, [{ state, from: since_unix_ms, to: until_unix_ms ?? to }]);
  }
  const lanes = [...all]
    .filter(([, spans]) => spans.length > 0)
    .map(([node, spans]) => {
      spans.sort((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state));
      return { node, spans, last: spans.findLast((span) => span.to >= to)?.state };
    });
  const troubleEnd = ({ spans }: Lane) => Math.max(0, ...spans.map((span) => (isWell(span.state) ? 0 : span.to)));
  const unwell = lanes.filter(troubleEnd).sort((a, b) => troubleEnd(b) - troubleEnd(a));
  return (lanes.length > MOST_LANES ? unwell.slice(0, MOST_LANES) : lanes).sort((a, b) =>
    a.node.localeCompare(b.node, "en", { numeric: true }),
  );
}

/** Signals are recorded a little later than the picture's newest columns, so a state holds for so many columns after its last one. */
const LAG = 3;

function spansOf({ first_unix_ms, measure, step_ms, values }: NodeSignal, end: number): Span[] {
  const time = (column: number) => first_unix_ms + (column - 1) * step_ms;
  const known = values.findLastIndex((value) => value !== null) + 1;
  return MEANINGS.filter((meaning) => meaning[1] === measure).flatMap(([state, , test]) =>
    runs(known, (column) => test(values[column] ?? Number.NaN)).map(([from, to]) => ({
      state,
      from: time(from),
      to: to === known && time(to + LAG) >= end ? Math.max(end, time(to)) : time(to),
    })),
  );
}
