import { beforeEach, expect, test } from "vitest";
import { decode } from "../src/data/decode";
import type { Finding } from "../src/data/findings";
import { latest } from "../src/state/findings";
import * as store from "../src/state/store";
import { failing, isHigh, loads } from "../src/state/unusual";
import { answer } from "./fixtures";

const MINUTE = 60_000;
const columns = Array.from({ length: 30 }, (_, at) => (at + 1) * MINUTE);
const BEGAN = 20 * MINUTE;

/** Ten ranges with 60 writes a minute. Since `BEGAN`, a hot spot moves through them. */
const rows = Array.from({ length: 10 }, (_, row) => ({
  bucket_id: `r${row}`,
  start: btoa(`k${row}`),
  values: columns.map((time) => (time > BEGAN && Math.floor((time - BEGAN) / MINUTE) === row ? 6000 : 60)),
}));

const baselines = { writes: Object.fromEntries(rows.map(({ bucket_id }) => [bucket_id, 1])) };

function find(finding: Partial<Finding>): void {
  const all = {
    severity: "warning",
    series: "writes",
    since_unix_ms: BEGAN,
    until_unix_ms: null,
    name: "k",
    ...finding,
  };
  latest.value = {
    generated_at: new Date(30 * MINUTE).toISOString(),
    complete: true,
    findings: [all as Finding],
    baselines,
  };
}

beforeEach(() => {
  store.matrix.value = decode(answer(columns, rows, { step_ms: MINUTE }));
});

test("a hot spot that moves is high where it is now, but only in the ranges of the finding", () => {
  find({ kind: "moving", bucket_ids: ["r1", "r2", "r3"], start: btoa("k1"), end: btoa("k4") });
  expect(isHigh(9, 6000)).toBe(false);
  expect(isHigh(2, 6000)).toBe(true);
  expect(isHigh(2, 60), "it has moved on").toBe(false);
  find({ kind: "surge", bucket_ids: [] });
  expect(isHigh(2, 240), "all ranges have more").toBe(true);
});

test("the picture has a frame where writes fail, because the traffic there is as usual", () => {
  find({ kind: "leaders_apart", bucket_ids: ["r6", "r7", "r8"] });
  expect(failing.value).toEqual({ row: 6, rowEnd: 9, column: 20, columnEnd: 30 });
  find({ kind: "leaders_apart", bucket_ids: ["r6"], severity: "info" });
  expect(failing.value, "nobody writes there").toBeNull();
  find({ kind: "hot_key", bucket_ids: ["r6"] });
  expect(failing.value).toBeNull();
});

test("what each leader carries is only said if the leaders of the traffic are known", () => {
  const led = (ranges: number): string[] => {
    const groups = rows.map((row, at) => ({
      ...row,
      raft_group_ids: columns.map(() => (at < ranges ? 1 + (at % 2) : 0)),
    }));
    store.matrix.value = decode(answer(columns, groups, { step_ms: MINUTE }));
    return loads.value.map(({ name, share }) => `${name}: ${share.toFixed(2)}`);
  };
  find({ kind: "hot_key", bucket_ids: ["r9"] });
  expect(led(10)).toEqual(["group 1: 0.50", "group 2: 0.50"]);
  expect(led(9), "a tenth has no group").toEqual([]);
  expect(led(0), "rows of single keys have none").toEqual([]);
});
