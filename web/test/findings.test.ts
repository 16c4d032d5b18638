import { afterEach, describe, expect, test, vi } from "vitest";
import { decode } from "../src/data/decode";
import { type Finding, findingOf, headlineOf, idOf, linkOf } from "../src/data/findings";
import type { Matrix } from "../src/data/matrix";
import { findingBlock, findingCell, zoomToFinding } from "../src/picture/finding";
import { DEFAULTS, includeLinkedTimes, type Range, rangeWith, read, write } from "../src/state/url";
import { ratesOf, timeText, whenText } from "../src/text/findings";
import { answer } from "./fixtures";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const NOW = Date.parse("2026-12-17T12:00:00Z");

const finding = (more: Partial<Finding> = {}): Finding => ({
  kind: "hot_range",
  severity: "warning",
  series: "writes",
  since_unix_ms: NOW - 5 * MINUTE,
  until_unix_ms: null,
  start: btoa("k01"),
  end: btoa("k03"),
  bucket_ids: ["route:1", "route:2"],
  share: 0.4,
  raft_group_id: 1,
  leader: "n1",
  shape: null,
  top_keys: [],
  summary: "",
  advice: [],
  ...more,
});

const key = (row: number) => `k${String(row).padStart(2, "0")}`;

/** Ten minutes. Row 2 is hotter than the others. */
function matrix(rows: number, more = {}): Matrix {
  const columns = Array.from({ length: 10 }, (_, at) => NOW - (9 - at) * MINUTE);
  const row = (at: number) => ({
    bucket_id: `route:${at}`,
    start: btoa(key(at)),
    end: btoa(key(at + 1)),
    values: columns.map(() => (at === 2 ? 9 : 1)),
  });
  return decode(
    answer(
      columns,
      Array.from({ length: rows }, (_, at) => row(at)),
      more,
    ),
  );
}

const shownOf = ({ rows }: Matrix) => Uint32Array.from(rows.keys());

describe("a link", () => {
  const all = [
    finding({ since_unix_ms: NOW - 9 * HOUR, until_unix_ms: NOW - 8 * HOUR }),
    finding(),
    finding({ kind: "surge" }),
  ];

  test("finds its finding, also if the start has moved", () => {
    expect(findingOf(all, idOf(all[0]))).toBe(all[0]);
    expect(findingOf(all, `hot_range:writes:${NOW - 7 * MINUTE}`)).toBe(all[1]);
    expect(findingOf(all, `hot_range:writes:${NOW - 2 * HOUR}`)).toBeUndefined();
    expect(findingOf(all, `hot_range:reads:${NOW}`)).toBeUndefined();
  });

  test("may come from an alert", () => {
    const key = finding({ kind: "hot_key", bucket_ids: ["route:39:redis#0"] });
    const id = encodeURIComponent(idOf(key));
    expect(findingOf([key], read(`#finding=${id}`).finding)).toBe(key);
  });

  test("leads to the same incident if its kind has changed", () => {
    const key = finding({ kind: "hot_key", series: "writes", bucket_ids: ["route:2"] });
    expect(findingOf([key], `hot_range:write_bytes:${NOW - 6 * MINUTE}:route:2`)).toBe(key);
    expect(findingOf([key], `hot_range:write_bytes:${NOW - 6 * MINUTE}:route:7`)).toBeUndefined();
    expect(findingOf([key], `hot_range:write_bytes:${NOW - 2 * HOUR}:route:2`)).toBeUndefined();
  });

  test("has a name if another finding has the same id", () => {
    const down = (name: string) => finding({ kind: "node_down", name, since_unix_ms: NOW, bucket_ids: [] });
    const both = [down("n2"), down("n:3~a")];
    const link = linkOf(both[1], both);
    expect([link, linkOf(both[1], [both[1]])]).toEqual([`node_down:writes:${NOW}~n:3~a`, idOf(both[1])]);
    expect(findingOf(both, read(write({ ...DEFAULTS, finding: link })).finding)).toBe(both[1]);
    expect(findingOf([both[0]], link)).toBeUndefined();
    expect(findingOf(both, idOf(both[1])), "as in earlier links").toBe(both[0]);
  });

  test("with the name of a key leads to its range for those who may not see keys", () => {
    const range = finding({ name: "a–b", subject: { kind: "ranges", name: "a–b" } });
    expect(findingOf([range], `${idOf(range)}~user:1`)).toBe(range);
  });

  test("without a time means the finding that lasts", () => {
    expect(findingOf(all, "hot_range:writes")).toBe(all[1]);
    expect(findingOf(all.slice(0, 1), "hot_range:writes")).toBe(all[0]);
  });

  test("needs no series and no time range", () => {
    const state = read("#finding=surge:reads:1797500000000");
    expect(state).toEqual({ ...DEFAULTS, series: "reads", finding: "surge:reads:1797500000000" });
    expect(read(write({ ...state, series: "writes" })).series).toBe("writes");
    expect(read("#finding=surge:nothing:1").finding).toBe("");
    const at = (since: number) => includeLinkedTimes(read(`#finding=surge:reads:${since}`), NOW).range;
    expect(at(NOW - 5 * MINUTE)).toEqual(DEFAULTS.range);
    expect(at(NOW - 3 * HOUR)).toEqual({ kind: "last", ms: 6 * HOUR });
  });
});

test("the time range stays if it has the start of the finding", () => {
  const day: Range = { kind: "span", from: NOW - 30 * HOUR, to: NOW - 6 * HOUR };
  expect(rangeWith(NOW - 10 * HOUR, NOW, day)).toBe(day);
  expect(rangeWith(NOW - 2 * HOUR, NOW, day)).toEqual({ kind: "last", ms: 6 * HOUR });
  expect(rangeWith(NOW - HOUR, NOW, { kind: "last", ms: 30 * 24 * HOUR })).toEqual({ kind: "last", ms: 6 * HOUR });
  const past = rangeWith(NOW - 50 * HOUR, NOW, DEFAULTS.range);
  expect(past).toEqual({ kind: "span", from: NOW - 51 * HOUR + 1, to: NOW - 48 * HOUR + 1 });
});

describe("the place in the picture", () => {
  test("has the affected rows, from the first to the last unusual window", () => {
    const picture = matrix(6);
    const block = { row: 1, rowEnd: 3, column: 5, columnEnd: 10 };
    expect(findingBlock(finding(), picture, shownOf(picture))).toEqual(block);
    const ended = finding({ until_unix_ms: NOW - 3 * MINUTE });
    expect(findingBlock(ended, picture, shownOf(picture))).toEqual({ ...block, columnEnd: 7 });
    expect(findingCell(finding(), picture, shownOf(picture))).toEqual({ row: 2, column: 5 });
  });

  test("is found by its keys if the rows are other ones now", () => {
    const picture = matrix(6);
    const other = finding({ bucket_ids: ["route:99"] });
    expect(findingBlock(other, picture, shownOf(picture))).toMatchObject({ row: 1, rowEnd: 3 });
    expect(findingBlock(other, picture, Uint32Array.of(4, 5))).toBeNull();
  });

  test("is a key if the rows are keys", () => {
    const picture = matrix(6, { approximate: true });
    const hot = finding({ kind: "hot_key", top_keys: ["k04", "k01"] });
    expect(findingBlock(hot, picture, shownOf(picture))).toMatchObject({ row: 4, rowEnd: 5 });
  });

  test("is everything if the whole series is affected, and no cell is pinned", () => {
    const picture = matrix(6);
    const surge = finding({ bucket_ids: [], start: "", end: "" });
    expect(findingBlock(surge, picture, shownOf(picture))).toMatchObject({ row: 0, rowEnd: 6 });
    expect(findingCell(surge, picture, shownOf(picture))).toBeNull();
  });

  test("is empty outside of the time range", () => {
    const picture = matrix(6);
    const old = finding({ since_unix_ms: NOW - 9 * HOUR, until_unix_ms: NOW - 8 * HOUR });
    expect(findingBlock(old, picture, shownOf(picture))).toBeNull();
  });

  test("is shown with the time before, and with some time after its end", () => {
    const picture = matrix(6);
    const time = [NOW - 20 * MINUTE, NOW + 10 * MINUTE];
    expect(zoomToFinding(finding(), picture)).toEqual({ time });
    const ended = finding({ until_unix_ms: NOW + 40 * MINUTE });
    expect(zoomToFinding(ended, picture)).toEqual({ time: [time[0], NOW + 55 * MINUTE] });
  });
});

afterEach(() => void vi.unstubAllEnvs());

test("texts say since when, with the zone", () => {
  vi.stubEnv("TZ", "Europe/Berlin");
  expect(timeText(finding(), NOW, true)).toBe("since 11:55 UTC, for 5 min");
  expect(timeText(finding(), NOW, false)).toBe("since 12:55 UTC+01:00, for 5 min");
  expect(timeText(finding({ until_unix_ms: NOW - MINUTE }), NOW, true)).toBe("11:55 – 11:59 UTC");
  const cut = finding({ until_unix_ms: NOW - MINUTE, may_still_last: true });
  expect(whenText(cut, NOW, true)).toBe("It began at 11:55 UTC, and lasted at least 4 min");
});

test("the top of the page has the daemon's first warning, and then what has ended last, not a part of it", () => {
  const top = (...findings: Finding[]) =>
    headlineOf({ generated_at: new Date(NOW).toISOString(), complete: true, findings });
  const [node, key] = [finding({ kind: "node_down", bucket_ids: [] }), finding({ kind: "hot_key" })];
  expect(top(node, key)).toBe(node);
  const ended = { ...node, until_unix_ms: NOW - 2 * MINUTE };
  expect(top(ended, { ...key, until_unix_ms: NOW - MINUTE, part_of: idOf(node) })).toBe(ended);
  expect(top({ ...node, severity: "info" })).toBeUndefined();
});

test("a rate has its unit", () => {
  const rates = (rate: number, usual_rate: number, unit: string) => ratesOf(finding({ rate, usual_rate, unit }));
  expect(rates(2855, 12, "stored writes/s")).toEqual(["2,855 stored writes/s", "usually 12"]);
  expect(rates(2 ** 21, 1024, "bytes/s")).toEqual(["2.00 MiB/s", "usually 1.00 KiB/s"]);
  expect(rates(180, 0, "ms")).toEqual(["180 ms", "usually none"]);
  expect(rates(180, 4, "")).toEqual(["", ""]);
});
