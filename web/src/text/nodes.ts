/** How many nodes are in a picture, and which are missing. */

import type { Covered } from "../data/coverage";
import type { Fanout } from "../data/matrix";
import { failedNodes } from "../data/matrix";
import { between } from "./times";

/** No node was asked, or none answered. */
export const FROM_HISTORY = "from the history";

/** For example "2 of 3 nodes". */
export function countOf(coverage: Covered[]): string {
  const members = coverage.filter(({ is_member }) => is_member);
  return `${members.filter(({ included }) => included).length} of ${members.length} nodes`;
}

/** For example "3 of 3 nodes, 1 not asked". */
export function nodeCount({ expected, responded, unlisted }: Fanout, coverage: Covered[] | null = null): string {
  if (expected === 0 && !coverage) return FROM_HISTORY;
  const count = coverage
    ? countOf(coverage.filter(({ node }) => !unlisted.includes(node)))
    : `${responded} of ${expected} nodes`;
  return unlisted.length > 0 ? `${count}, ${unlisted.length} not asked` : count;
}

/** The members whose counts lack at the end of the picture. */
export const missingNames = (fanout: Fanout, coverage: Covered[] | null) =>
  coverage?.filter(({ included, is_member }) => is_member && !included).map(({ node }) => node) ?? [
    ...failedNodes(fanout.nodes).map(({ node }) => node),
    ...fanout.unlisted,
  ];

/** For example "missing 2026-12-17 03:10:00 – 03:14:00 UTC". Empty if the node is there all the time. */
export function gapText({ gaps, included }: Covered, utc: boolean): string {
  if (gaps.length === 0) return included ? "" : "missing";
  const times = between(gaps[0].from_unix_ms, gaps[gaps.length - 1].to_unix_ms, utc);
  return `missing ${gaps.length > 1 ? "several times, " : ""}${times}`;
}

/** The same for each node that has a gap, after its name. */
export const gapTexts = (coverage: Covered[] | null | undefined, utc: boolean) =>
  (coverage ?? []).filter((one) => gapText(one, utc)).map((one) => `${one.node} is ${gapText(one, utc)}`);
