import { describe, expect, test } from "vitest";
import { decode } from "../src/data/decode";
import { hottestCells, hottestRow, largestTotal, sortRows, windowStats } from "../src/data/stats";
import { uncountedBlocks } from "../src/picture/marks";
import { cellFacts, splitText } from "../src/text/cell";
import { answer } from "./fixtures";

const MINUTE = 60_000;
const columns = [1, 2, 3, 4].map((minute) => minute * MINUTE);
const whole = { from: 0, to: columns.length };

describe("a range that was split", () => {
  const row = { bucket_id: "a", values: [60, 60, 6, 0], split_unix_ms: 2 * MINUTE + 7000 };
  const matrix = decode(answer(columns, [{ bucket_id: "b", values: [0, 0, 0, 0] }, row]));

  test("is not 0 after that, but not counted", () => {
    expect(uncountedBlocks(matrix, Uint32Array.of(1, 0))).toEqual([{ row: 0, rowEnd: 1, column: 3, columnEnd: 4 }]);
    expect(cellFacts(matrix, 1, 3, true)).toMatchObject({ value: "not counted", rate: "" });
    expect(cellFacts(matrix, 0, 3, true)).toMatchObject({ value: "0 stored writes", notes: [] });
  });

  test("explains this, also where only a part of the window was counted", () => {
    const note = "This range is not counted since the split at 00:02:07; it is counted again when the nodes restart.";
    expect([1, 2, 3].map((column) => cellFacts(matrix, 1, column, true).notes)).toEqual([[], [note], [note]]);
    expect(splitText(matrix, null, true)).toContain("not counted since a split");
  });
});

describe("bookkeeping", () => {
  const rows = [
    { bucket_id: "a", values: [9, 9, 9, 9], bookkeeping: true },
    { bucket_id: "b", values: [7, 7, 7, 7] },
    { bucket_id: "c", values: [8, 8, 8, 8] },
  ];
  const matrix = decode(answer(columns, rows));
  const stats = windowStats(matrix, Uint32Array.of(0, 1, 2), 0, 3, whole);
  const sorted = (by: "total" | "key", ascending: boolean) =>
    sortRows(stats.rows, by, ascending).map(({ row }) => matrix.rows[row].id);

  test("is never hotter than user data", () => {
    expect([hottestRow(stats)?.row, hottestCells(matrix, [0, 1, 2], 1)[0]?.row]).toEqual([2, 2]);
    expect([sorted("total", false), sorted("total", true)]).toEqual([
      ["c", "b", "a"],
      ["b", "c", "a"],
    ]);
    expect(sorted("key", true)).toEqual(["a", "b", "c"]);
    expect(largestTotal(stats), "bars still have room for it").toBe(36);
  });

  test("is not all if the row has more than all others: then its collections are hot", () => {
    const hot = decode(answer(columns, [{ ...rows[0], values: [9, 9, 9, 90] }, ...rows.slice(1)]));
    expect([
      hottestRow(windowStats(hot, Uint32Array.of(0, 1, 2), 0, 3, whole))?.row,
      hottestCells(hot, [0, 1, 2], 1)[0]?.row,
    ]).toEqual([0, 0]);
  });

  test("is the hottest if there is nothing else", () => {
    expect(hottestRow({ ...stats, all: stats.all.slice(0, 1) })?.row).toBe(0);
  });

  test("is explained", () => {
    expect(cellFacts(matrix, 0, 0, true).notes).toEqual([expect.stringContaining("bookkeeping")]);
  });
});
