import { beforeEach, expect, test } from "vitest";
import { changeShades, SAME } from "../src/data/changes";
import { decode } from "../src/data/decode";
import type { Finding, Subject } from "../src/data/findings";
import { joinFrom } from "../src/data/join";
import { matches } from "../src/data/patterns";
import { latest } from "../src/state/findings";
import * as store from "../src/state/store";
import { excess, isPaleColumn, named } from "../src/state/unusual";
import { cellFacts } from "../src/text/cell";
import { answer } from "./fixtures";

const MINUTE = 60_000;
const columns = Array.from({ length: 10 }, (_, at) => (at + 1) * MINUTE);
const row = (bucket_id: string, start: string, label = "redis", count = 60) => ({
  bucket_id,
  start: btoa(start),
  name: start || "all other keys",
  label,
  values: columns.map((time) => (time > 5 * MINUTE ? count : 60)),
});
const pattern = (text: string, label?: string, count?: number) => row(`pattern:${text}`, text, label, count);
const rows = [
  row("other:keys", "", ""),
  pattern("dynamodb://orders/*", "dynamo"),
  pattern("lock:*"),
  pattern("shop.example:job:*", "redis", 660),
  pattern("shop.example:job:*:lock"),
  row(`key:${btoa("shop.example:top")}`, "shop.example:top", "redis", 6000),
];
const picture = (more = {}) => decode(answer(columns, rows, { approximate: true, ...more }), true);

function find(subject: Subject, more: Partial<Finding> = {}, patterns = {}): void {
  const times = { since_unix_ms: 5 * MINUTE, until_unix_ms: null };
  const finding = {
    kind: "hot_key",
    severity: "warning",
    series: "writes",
    bucket_ids: [],
    subject,
    ...times,
    ...more,
  };
  const generated_at = new Date(10 * MINUTE).toISOString();
  latest.value = { generated_at, complete: true, findings: [finding as Finding], baselines: { patterns } };
}
const orange = () => named.value.map(({ count, name }) => `${name} ${count}`);

beforeEach(() => {
  store.search("");
  store.matrix.value = picture();
});

test("only the star is special", () => {
  expect(["a:1:b", "a::b", "a:b", "a:1:bc"].map((key) => matches("a:*:b", key))).toEqual([true, true, false, false]);
  expect([matches("*ab*ab", "ab"), matches("a.?", "a.?"), matches("a", "ab")]).toEqual([false, true, false]);
});

test("patterns with the shared prefix come first, then other keys, tables, and the rest", () => {
  expect(store.prefix.value).toBe("shop.example:");
  expect([...store.shown.value]).toEqual([3, 4, 5, 2, 1, 0]);
});

test("a finding is in the row of its key, pattern or table, or in the one that counts it", () => {
  find({ kind: "key", key: btoa("shop.example:top"), name: "" });
  expect(orange()).toEqual(["shop.example:top 6000"]);
  find({ kind: "key", key: btoa("shop.example:job:7:lock"), name: "" });
  expect(orange()).toEqual(["shop.example:job:*:lock 60"]);
  find({ kind: "pattern", pattern: "shop.example:job:*", name: "" }, { until_unix_ms: 7 * MINUTE });
  expect(orange(), "also if it has ended").toEqual(["shop.example:job:* 660"]);
  find({ kind: "table", table: "orders" });
  expect(orange()).toEqual(["dynamodb://orders/* 60"]);
  find({ kind: "node", id: "n1" }, { kind: "node_down" });
  expect(orange()).toEqual([]);
});

test("the unusual part of the total is what is above the daemon's baseline", () => {
  store.statsView.value = store.visible.value;
  find({ kind: "pattern", pattern: "shop.example:job:*", name: "" }, {}, { "pattern:shop.example:job:*": 2 });
  expect([excess.value[4], excess.value[5]]).toEqual([0, 660 - 120]);
});

test("while a warning lasts, the total of those that have ended is pale", () => {
  find({ kind: "pattern", pattern: "lock:*", name: "" }, { since_unix_ms: MINUTE, until_unix_ms: 3 * MINUTE });
  const ended = latest.value?.findings ?? [];
  expect(isPaleColumn.value(2)).toBe(false);
  find({ kind: "pattern", pattern: "shop.example:job:*", name: "" });
  latest.value = latest.value && { ...latest.value, findings: [...latest.value.findings, ...ended] };
  expect([isPaleColumn.value(2), isPaleColumn.value(7)]).toEqual([true, false]);
});

test("in a comparison, a few samples more are chance, unless the pattern has changed as a whole", () => {
  const then = (usual: number) => columns.map((_, at) => (at === 9 ? 12 : usual));
  const compared = [60, 0].map((usual) => ({ ...pattern(`${usual}:*`), before: then(usual) }));
  const shades = changeShades(decode(answer(columns, compared, { approximate: true, changes: [] }), true));
  expect([0, 1].map((row) => shades[row * columns.length + 9] > SAME)).toEqual([false, true]);
});

test("an open pattern has its 30 busiest keys", () => {
  const keys = ["a:1", ...Array.from({ length: 40 }, (_, at) => `job:${at + 10}`)];
  const all = keys.map((key, at) => row(`key:${btoa(key)}`, key, "redis", 100 + at));
  store.matrix.value = decode(answer(columns, all, { approximate: true }));
  store.search("pattern:job:*");
  expect([store.foundCount.value, store.shown.value.length, store.shown.value[0]]).toEqual([40, 30, 11]);
});

test("values are called requests only if their total is measured", () => {
  const said = (column_measured?: boolean[]) => cellFacts(picture({ column_measured }), 2, 0, true).value;
  expect([said(columns.map(() => true)), said(columns.map(() => false)), said()]).toEqual([
    "about 60 requests",
    "60 estimated requests",
    "60 estimated requests",
  ]);
});

test("patterns are always asked for as a whole, because a short time has other rows", () => {
  expect(joinFrom(picture())).toBeNull();
});
