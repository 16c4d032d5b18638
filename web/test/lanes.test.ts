import { expect, test } from "vitest";
import type { Finding } from "../src/data/findings";
import { lanesOf, type NodeSignal } from "../src/data/lanes";

const signal = (id: string, measure: string, values: (number | null)[]): NodeSignal => ({
  subject: { id },
  measure,
  first_unix_ms: 10,
  step_ms: 10,
  values,
});
const about = (id: string, kind: string, more = {}) =>
  ({
    kind,
    severity: "warning",
    subject: { kind: "node", id },
    since_unix_ms: 20,
    until_unix_ms: null,
    ...more,
  }) as Finding;
const states = (signals: NodeSignal[], findings: Finding[] = [], to = 40) =>
  lanesOf(signals, findings, 0, to).map(({ last, node }) => `${node} ${last}`);

test("a lane says who leads, and who is down or behind", () => {
  const signals = [
    signal("n10", "up", [1, 1, 0, 0]),
    signal("n10", "leads", [1, 1, null, null]),
    signal("n2", "up", [1, 1, 1, 1]),
    signal("n2", "leads", [0, 0, 1, 1]),
    signal("n3", "behind", [0, 0, 0, 900]),
  ];
  expect(states(signals)).toEqual(["n2 leads", "n3 behind", "n10 down"]);
  expect(lanesOf(signals, [], 0, 40)[2].spans.at(-1)).toEqual({ state: "down", from: 20, to: 40 });
});

test("what is not known is not well", () => {
  expect(states([signal("n1", "up", [1, 1, null, null])], [], 400)).toEqual(["n1 undefined"]);
  expect(states([signal("n1", "up", [null, null])])).toEqual([]);
});

test("only a warning makes a node slow", () => {
  const up = ["n1", "n2"].map((id) => signal(id, "up", [1, 1, 1, 1]));
  const findings = [
    about("n1", "node_slow"),
    about("n2", "node_slow", { severity: "info" }),
    about("n2", "leader_skew"),
  ];
  expect(states(up, findings)).toEqual(["n1 slow", "n2 follows"]);
});

test("of many nodes, only those have a lane that were not well in this time", () => {
  const up = Array.from({ length: 12 }, (_, at) => signal(`n${at}`, "up", [1, at === 7 ? 0 : 1, 1, 1]));
  const before = about("n4", "node_down", { since_unix_ms: -20, until_unix_ms: -10 });
  expect(states(up, [about("n3", "node_behind"), before])).toEqual(["n3 behind", "n7 follows"]);
});
