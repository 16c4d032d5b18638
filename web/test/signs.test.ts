import { expect, test } from "vitest";
import { decode } from "../src/data/decode";
import { windowStats } from "../src/data/stats";
import { nodeCount } from "../src/text/nodes";
import { signsOf } from "../src/text/signs";
import { answer } from "./fixtures";

const node = (name: string, ok: boolean, codes: string[] = []) => ({
  node: name,
  ok,
  role: "peer",
  warnings: codes.map((code) => ({ code, message: "" })),
});

test("signs explain what is odd in view: dropped rows, warnings, conflicts, incomplete columns and missing time", () => {
  const fanout = { nodes: [node("a", true, ["clock_skew"])], responded: 2, expected: 2 };
  const rows = [
    { bucket_id: "r", values: [1, 2, 3], conflict: true, conflicts: [true, false, false] },
    { bucket_id: "s", values: [1, 2, 3] },
  ];
  const more = { step_ms: 60_000, column_nodes: [2, 2, 1], rows_dropped: 1, fanout };
  const matrix = decode(answer([60_000, 120_000, 300_000], rows, more));
  const of = (rows: number[], from: number, to: number) =>
    signsOf(matrix, windowStats(matrix, Uint32Array.from(rows), 0, rows.length, { from, to }), true).map(
      ({ text }) => text,
    );
  const all = ["1 row dropped", "1 node warning"];
  expect(of([0, 1], 0, 3)).toEqual([...all, "conflict · 1 cell", "not all nodes", "no data for 2 min"]);
  expect(of([1], 0, 2), "none of the marks is in view").toEqual(all);
  expect(of([0], 0, 1)).toEqual([...all, "conflict · 1 cell"]);
});

test("the number of nodes includes members that were not asked", () => {
  const fanout = { nodes: [], unlisted: [], responded: 2, expected: 3, complete: false };
  expect(nodeCount(fanout)).toBe("2 of 3 nodes");
  expect(nodeCount({ ...fanout, unlisted: ["n4", "n5"] })).toBe("2 of 3 nodes, 2 not asked");
});
