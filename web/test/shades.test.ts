import { describe, expect, test } from "vitest";
import { decode } from "../src/data/decode";
import { coloursOf, FIRST_HOT, marked, type Unusual } from "../src/data/shades";
import { Bands } from "../src/picture/bands";
import { answer, random } from "./fixtures";

const WIDTH = 40;
const columns = Array.from({ length: WIDTH }, (_, at) => (at + 1) * 60_000);

/** Ranges with noise around `usual`, times `scale`. */
function matrixOf(scale: number, hot: (row: number, column: number) => number = () => 0) {
  const next = random(5);
  const rows = Array.from({ length: 30 }, (_, row) => ({
    bucket_id: `r${row}`,
    start: btoa(`user:${row}`),
    values: columns.map((_, at) => Math.round(scale * (row + 1) * (0.5 + next())) + hot(row, at)),
  }));
  return decode(answer(columns, rows));
}

function shadesOf(matrix: ReturnType<typeof matrixOf>, found: Unusual[]) {
  const shades = coloursOf(
    matrix.codes,
    Uint32Array.from({ length: 256 }, (_, shade) => shade),
  );
  return Array.from(marked(matrix, found), (code) => shades[code]);
}

const hotCells = (matrix: ReturnType<typeof matrixOf>, found: Unusual[] = []) => {
  const shades = shadesOf(matrix, found);
  return [...shades.keys()].filter((cell) => shades[cell] >= FIRST_HOT);
};

describe("colours", () => {
  const usual = (row: number) => 100 * (row + 1);

  test.each([1, 100, 1e9])("are grey without a finding, also for much more than usual (times %i)", (scale) => {
    expect(hotCells(matrixOf(scale, (row, at) => (row === 7 && at >= 30 ? 80 * scale : 0)))).toEqual([]);
  });

  test("are darker for more traffic", () => {
    const matrix = matrixOf(100);
    const shades = shadesOf(matrix, []);
    const byCount = [...shades.keys()].sort((a, b) => matrix.values[a] - matrix.values[b]).map((cell) => shades[cell]);
    expect(byCount).toEqual(byCount.toSorted((a, b) => a - b));
    expect(new Set(byCount).size).toBeGreaterThan(50);
  });

  test("are orange in the row and the time of a finding", () => {
    const matrix = matrixOf(100, (row, at) => (row >= 7 && at >= 20 ? 8000 : 0));
    const hot = hotCells(matrix, [{ rows: [7], column: 30, columnEnd: WIDTH, usual }]);
    expect(hot).toEqual(Array.from({ length: 10 }, (_, at) => 7 * WIDTH + 30 + at));
  });

  test("follow a hot spot through the rows of its finding", () => {
    const matrix = matrixOf(100, (row, at) => (row === at - 30 ? 8000 : 0));
    const hot = hotCells(matrix, [{ rows: [0, 1, 2], column: 30, columnEnd: 33, usual }]);
    expect(hot).toEqual([30, WIDTH + 31, 2 * WIDTH + 32]);
  });
});

describe("the height of rows", () => {
  test("is equal if nothing is unusual", () => {
    const bands = new Bands(12, 400, [], []);
    expect([0, 2.5, 12].map((place) => [bands.at(place), bands.end(place), bands.place(place)])).toEqual(
      [0, 2.5, 12].map((place) => [place, place, place]),
    );
  });

  test("is at least 20 pixels for what is unusual, with 1,024 rows, too", () => {
    const bands = new Bands(1024, 400, [{ row: 700, rowEnd: 701 }], [0, 512]);
    const pixels = 400 / bands.at(1024);
    expect((bands.end(701) - bands.at(700)) * pixels).toBeGreaterThan(20);
    expect(bands.parts).toEqual([
      { row: 0, rowEnd: 512 },
      { row: 512, rowEnd: 700 },
      { row: 700, rowEnd: 701 },
      { row: 701, rowEnd: 1024 },
    ]);
    for (const place of [0, 3.25, 511.5, 512, 700.5, 701, 1024])
      expect(bands.place(bands.at(place))).toBeCloseTo(place);
  });
});
