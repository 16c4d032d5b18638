import { describe, expect, test } from "vitest";
import { changeShades, SAME } from "../src/data/changes";
import { decode } from "../src/data/decode";
import { fillGaps } from "../src/data/gaps";
import { matrixUrl } from "../src/data/request";
import { windowStats } from "../src/data/stats";
import { cellFacts } from "../src/text/cell";
import { answer } from "./fixtures";

const MINUTE = 60_000;
const columns = [1, 2, 3, 5].map((minute) => minute * MINUTE);
/** The second column is not recorded at the other time, and the fourth minute not at this one. */
const compared = (rows: [values: number[], before: (number | null)[]][]) =>
  fillGaps(
    decode(
      answer(
        columns,
        rows.map(([values, before], row) => ({ bucket_id: `route:${row}`, values, before })),
        { shift_ms: 60 * MINUTE, rate: 1, rate_before: 2, changes: [] },
      ),
    ),
  );

describe("a comparison", () => {
  test("is asked for with the time in between", () => {
    expect(matrixUrl({ series: "reads", compare: 3_600_000, from: 1 })).toMatch(
      /\/compare\?series=reads&shift_ms=3600000&from_unix_ms=1$/,
    );
  });

  test("marks what is not recorded at both times, and leaves it out of the sums", () => {
    const matrix = compared([
      [
        [600, 700, 800, 900],
        [60, null, 80, 90],
      ],
    ]);
    expect(matrix.gaps).toEqual([
      [1, 2],
      [3, 4],
    ]);
    const { all, columnTotals } = windowStats(matrix, Uint32Array.of(0), 0, 1, { from: 0, to: 5 });
    expect(all[0]).toMatchObject({ total: 2300, latest: 230 });
    expect([...columnTotals]).toEqual([600, 0, 800, 0, 900]);
    expect([...changeShades(matrix)].map((shade) => shade > 0)).toEqual([true, false, true, false, true]);
  });

  test("has odd shades for less and even ones for more, and chance is no change", () => {
    const matrix = compared([
      [
        [0, 0, 100_000, 1000],
        [0, null, 0, 900],
      ],
      [
        [3, 0, 0, 9],
        [0, null, 100_000, 5000],
      ],
    ]);
    const [nothing, , more, , usual, chance, , less, , fewer] = changeShades(matrix);
    expect([nothing, usual, chance]).toEqual([0, SAME, SAME]);
    expect([more % 2, less % 2, fewer % 2]).toEqual([0, 1, 1]);
    expect(more).toBeGreaterThan(fewer);
    expect(less).toBeGreaterThan(more);
  });

  test("shows both numbers of a cell", () => {
    const matrix = compared([
      [
        [600, 700, 800, 900],
        [60, null, 80, 90],
      ],
    ]);
    const facts = [0, 1, 3].map((column) => cellFacts(matrix, 0, column, true));
    expect(facts.map(({ before, value }) => [value, ...before])).toEqual([
      ["600 stored writes", "1 h earlier", "60 stored writes, 1/s"],
      ["700 stored writes", "1 h earlier", "not recorded"],
      ["not recorded", "1 h earlier", "not recorded"],
    ]);
  });
});
