import { expect, test } from "vitest";
import type { Covered } from "../src/data/coverage";
import { joinCoverage } from "../src/data/coverage";
import { gapTexts, missingNames, nodeCount } from "../src/text/nodes";

const MINUTE = 60_000;

const covered = (node: string, included = true, ...gaps: [number, number][]): Covered => ({
  node,
  entry: `${node}:8080`,
  is_member: true,
  included,
  gaps: gaps.map(([from, to]) => ({ from_unix_ms: from * MINUTE, to_unix_ms: to * MINUTE })),
});

test("a picture from the history counts all its nodes, and not only those that were asked", () => {
  const onlyDown = { nodes: [], unlisted: [], responded: 0, expected: 1, complete: false };
  const left = { ...covered("n4", true, [1, 2]), is_member: false };
  const coverage = [covered("n1"), covered("n2"), covered("n3", false, [3, 9]), left];
  expect(nodeCount(onlyDown, coverage)).toBe("2 of 3 nodes");
  expect(missingNames(onlyDown, coverage)).toEqual(["n3"]);
  expect(gapTexts(coverage, true)).toEqual([
    "n3 is missing 1970-01-01 00:03:00 – 00:09:00 UTC",
    "n4 is missing 1970-01-01 00:01:00 – 00:02:00 UTC",
  ]);
});

test("gaps grow with new columns, end when they are filled, and leave the picture with the old ones", () => {
  const old = [covered("n1", false, [1, 2], [4, 9])];
  const join = (fresh: Covered) => joinCoverage(old, [fresh], 3 * MINUTE, 7 * MINUTE);
  expect(join(covered("n1", false, [7, 11]))).toEqual([covered("n1", false, [4, 11])]);
  expect(join(covered("n1"))).toEqual([covered("n1", true, [4, 7])]);
});
