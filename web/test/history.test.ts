import { describe, expect, test } from "vitest";
import { decode } from "../src/data/decode";
import { fillGaps, gapColumns } from "../src/data/gaps";
import { joinColumns } from "../src/data/join";
import { expectedColumns, fullColumns } from "../src/data/matrix";
import { matrixUrl } from "../src/data/request";
import { busyRows, windowStats } from "../src/data/stats";
import { incompleteColumns, missingTimes } from "../src/picture/marks";
import { cellFacts } from "../src/text/cell";
import { leaderText, termKey } from "../src/text/groups";
import { daysBetween, hoursOf } from "../src/text/times";
import { answer } from "./fixtures";

const fanout = (responded: number, expected = responded) => ({
  fanout: { nodes: [], unlisted: [], responded, expected, complete: responded === expected },
});
const event = (unix_ms: number, kind: string) => ({ unix_ms, node: "n4", event: kind });

describe("an answer with a history", () => {
  test("has events in their order, and the leaders of old terms", () => {
    const history = {
      from_unix_ms: 10,
      columns: 1,
      events: [event(30, "left"), event(20, "joined")],
      leaders: [{ raft_group_id: 1, leader_term: 5, node: "n1" }],
    };
    const matrix = decode(answer([10, 20], [], { history }));
    expect(matrix.history).toEqual({
      from: 10,
      events: [
        { time: 20, node: "n4", event: "joined" },
        { time: 30, node: "n4", event: "left" },
      ],
      leaders: [{ group: "1", term: "5", node: "n1" }],
    });
    expect(decode(answer([10, 20], [])).history).toBeNull();
  });

  test("keeps old events when new columns are joined to it", () => {
    const history = (events: object[]) => ({ history: { from_unix_ms: 10, events, leaders: [] } });
    const rows = (count: number) => [{ bucket_id: "a", values: Array(count).fill(1) }];
    const old = decode(answer([10, 20, 30], rows(3), history([event(15, "joined"), event(25, "left")])));
    const fresh = decode(answer([20, 30, 40], rows(3), history([event(25, "left"), event(35, "joined")])));
    expect(joinColumns(old, fresh)?.history?.events.map(({ time }) => time)).toEqual([15, 25, 35]);
  });

  test("names the leader of an old term", () => {
    const leaders = new Map([
      ["1", { id: "n3", host: "" }],
      [termKey("1", "5"), { id: "n1", host: "" }],
    ]);
    const texts = ["5", "6"].map((term) => leaderText(leaders, "1", term));
    expect(texts).toEqual(["leader n1", "leader now n3"]);
  });

  test("can be asked for by key", () => {
    expect(matrixUrl({ series: "writes", by: "key", from: 1 })).toMatch(/\?series=writes&by=key&from_unix_ms=1$/);
  });
});

describe("a complete column", () => {
  const make = (nodes: number[], events: object[], now: number) =>
    decode(
      answer(
        nodes.map((_, at) => (at + 1) * 10),
        [],
        { column_nodes: nodes, history: { from_unix_ms: 10, events }, ...fanout(now) },
      ),
    );

  test("needs fewer nodes before one joined", () => {
    const matrix = make([3, 2, 3, 4, 4, 1], [event(35, "joined")], 4);
    expect([...fullColumns(matrix)]).toEqual([3, 3, 3, 4, 4, 4]);
    expect(incompleteColumns(matrix)).toEqual([
      [1, 2],
      [5, 6],
    ]);
  });

  test("needs fewer nodes after one left", () => {
    const matrix = make([4, 4, 3, 2, 3, 1], [event(22, "left")], 3);
    expect([...fullColumns(matrix)]).toEqual([4, 4, 3, 3, 3, 3]);
    expect([...expectedColumns(matrix)]).toEqual([4, 4, 3, 3, 3, 3]);
  });
});

describe("time without any recording", () => {
  const rows = [
    { bucket_id: "a", values: [1, 2, 3, 9], raft_group_ids: [1, 1, 2, 2] },
    { bucket_id: "b", values: [4, 5, 6, 7] },
  ];
  const matrix = decode(answer([10, 20, 60, 70], rows, { step_ms: 10 }));
  const filled = fillGaps(matrix);

  test("gets empty columns", () => {
    expect([...filled.columns]).toEqual([10, 20, 30, 40, 50, 60, 70]);
    expect([...filled.values.subarray(7)]).toEqual([4, 5, 0, 0, 0, 6, 7]);
    expect(filled.gaps).toEqual([[2, 5]]);
    expect([gapColumns(filled), gapColumns(filled, 3), gapColumns(filled, 5)]).toEqual([3, 2, 0]);
    expect([missingTimes(filled), incompleteColumns(filled)]).toEqual([[], []]);
  });

  test("is not a count of 0", () => {
    expect(cellFacts(filled, 1, 3, true)).toMatchObject({ value: "not recorded", rate: "", nodes: "" });
    expect(cellFacts(filled, 1, 5, true)).toMatchObject({ value: "6 stored writes", nodes: "1 of 1 nodes" });
  });

  test("stays out of the picture if it is too long, for example because of a wrong clock", () => {
    const wrong = decode(answer([10, 20, 1e12], [], { step_ms: 10 }));
    expect(fillGaps(wrong)).toEqual(wrong);
    expect(fillGaps(decode(answer([10, 20, 30], []))).gaps).toEqual([]);
  });
});

test("keys have estimates, and no end", () => {
  const row = { bucket_id: "key:YQ==", start: "YQ==", end: "YQA=", values: [7, 0] };
  const matrix = decode(answer([60_000, 120_000], [row], { approximate: true }));
  expect(cellFacts(matrix, 0, 0, true)).toMatchObject({
    start: "a",
    end: "",
    bucket: "",
    value: "at least 7 estimated requests",
  });
});

test("rows with traffic are counted up to a limit, without bookkeeping", () => {
  const rows = [
    [0, 1],
    [0, 0],
    [2, 0],
    [3, 3],
  ].map((values, at) => ({ bucket_id: `${at}`, values }));
  const matrix = decode(answer([10, 20], [...rows, { bucket_id: "x", values: [1, 1], bookkeeping: true }]));
  expect([busyRows(matrix, 9), busyRows(matrix, 2)]).toEqual([3, 2]);
  expect(windowStats(matrix, Uint32Array.of(0), 0, 1, { from: 0, to: 2 }).total).toBe(1);
});

test("the days and hours of the history", () => {
  const time = (day: number, hour: number) => Date.UTC(2026, 11, day, hour);
  const days = daysBetween(time(11, 22), time(13, 1), true);
  expect(days.map(({ weekday, text, name }) => `${weekday} ${text}: ${name}`)).toEqual([
    "Fri 11: Fri 11 December",
    "Sat 12: Sat 12 December",
    "Sun 13: Sun 13 December",
  ]);
  expect([days[1].from, days[1].to]).toEqual([time(12, 0), time(13, 0)]);
  const hours = hoursOf(days[1], true);
  expect([hours.length, hours[2].from, hours[2].text, hours[2].name]).toEqual([24, time(12, 2), "02", "02:00"]);
});
