// The marks in the picture, and the numbers next to it.
import { describe, expect, test } from "vitest";
import { expectAccessible } from "./support/axe";
import { Chart } from "./support/chart";
import { fixtures } from "./support/fixtures";
import type { Counted } from "./support/node";
import { COLUMNS, configuration, half, LONG_TIMEOUT, MINUTE, minutes } from "./support/sample";
import { showPeak } from "./support/tools";

const { node, daemon, cluster, show } = fixtures();

describe("the picture", () => {
  test('has no rates and no incomplete columns with `merge.step = "off"`', async () => {
    const columns = minutes();
    const nodes = [await node("n1", half(columns, 0)), await node("n2", half(columns, 20_000))];
    const { url } = await daemon(configuration(nodes, `merge.step = "off"\n${LONG_TIMEOUT}`));
    const page = await show(url, "range=all&scale=log");
    await page.getByText(`4 rows × ${2 * COLUMNS} columns`).waitFor();
    await page.getByText("stored writes per window of each node").waitFor();
    expect(await page.getByText("not all nodes").count()).toBe(0);
    await showPeak(page);
    const card = page.getByRole("region", { name: "Pinned cell" });
    await card.getByText("50,000 stored writes").waitFor();
    await card.getByText(/^up to \d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC$/).waitFor();
    expect(await page.getByText(/\d\/s\b/).count(), "a rate").toBe(0);
    await expectAccessible(page, "nodes not aligned");
  });

  test("has stripes on conflicts, and explains them", async () => {
    const columns = minutes();
    const counted = (value: number): Counted => ({
      columns,
      rows: [{ bucket_id: "route:1", start: "a", values: columns.map((_, at) => (at === 4 ? value : 100)) }],
    });
    const nodes = [await node("n1", counted(70)), await node("n2", counted(90))];
    const { url } = await daemon(configuration(nodes, LONG_TIMEOUT));
    const page = await show(url);
    const pill = page.getByText("conflict · 1 cell");
    expect(await pill.getAttribute("title")).toMatch(/the true count may be higher/i);
    const chart = new Chart(page);
    const middle = await chart.grid();
    const colours = async (column: number) => {
      const { x, y } = middle({ row: 0, column });
      const around = Array.from({ length: 8 }, (_, step) => ({ x: x + step, y }));
      return new Set((await chart.coloursAt(around)).map(String)).size;
    };
    expect(await colours(4)).toBeGreaterThan(1);
    expect(await colours(5)).toBe(1);
    const { x, y } = middle({ row: 0, column: 4 });
    await page.mouse.move(x, y);
    await page
      .getByText("Two nodes report different counts for the same window, Raft group and term")
      .first()
      .waitFor();
    expect(await chart.announced()).toContain("90 stored writes");
    await expectAccessible(page, "conflict");
  });

  test("is darker in columns that not all nodes have yet", async () => {
    const late = (columns: number[], phase: number) => half(phase === 0 ? columns : columns.slice(0, -1), phase);
    const { url } = await cluster(late);
    const page = await show(url, "range=all&scale=log");
    // The page expects the rest of a window for two minutes, and one of them can be over when the test begins.
    await page.context().route("**/keyviz/matrix?*", async (route) => {
      const response = await route.fetch();
      const json = (await response.json()) as { column_unix_ms: number[] };
      const generated_at = new Date(Math.max(...json.column_unix_ms)).toISOString();
      await route.fulfill({ response, json: { ...json, generated_at } });
    });
    await page.reload();
    await page.getByText("cluster view (2 of 2 nodes)").waitFor();
    const chart = new Chart(page);
    const cells = [COLUMNS - 2, COLUMNS - 1].map((column) => ({ row: 1, column }));
    const places = cells.map(await chart.grid());
    const [whole, short] = await chart.coloursAt(places);
    expect(Math.max(...short)).toBeLessThan(Math.max(...whole));
    await page.mouse.move(places[1].x, places[1].y);
    await expect.poll(() => chart.announced()).toContain("1 of 2 nodes");
    await page.getByText("this window is not complete yet").first().waitFor();
    await expectAccessible(page, "incomplete columns");
  });

  test("says since when a node has counted nothing, although it answers", async () => {
    const stopped = (columns: number[], phase: number) => half(phase === 0 ? columns : columns.slice(0, -7), phase);
    const { url } = await cluster(stopped);
    const page = await show(url);
    await page.getByText("2 of 2 nodes", { exact: true }).waitFor();
    await page.getByText(/^no window of all nodes since (\w+ \d+ )?\d\d:\d\d:00$/).waitFor();
    await page.getByRole("button", { name: /^Window ending (\w+ \d+ )?\d\d:\d\d:00 \(1 of 2 nodes\)/ }).waitFor();
    const chart = new Chart(page);
    const { x, y } = (await chart.grid())({ row: 1, column: COLUMNS - 1 });
    await page.mouse.move(x, y);
    await expect
      .poll(() => chart.announced())
      .toContain("1 of 2 nodes have this window: the counts of the others are missing");
    await expectAccessible(page, "a node that has stopped counting");
  });

  test("shows where time is missing, and how much", async () => {
    const withMissingTime = (columns: number[], phase: number) =>
      half(
        columns.map((column, at) => (at < 6 ? column - 10 * MINUTE : column)),
        phase,
      );
    const { url } = await cluster(withMissingTime);
    const page = await show(url, "range=all&scale=log", { colorScheme: "light" });
    await page.getByText("not recorded for 10 min").waitFor();
    await page.getByText("4 rows × 12 columns").waitFor();
    const chart = new Chart(page);
    const middle = await chart.grid();
    await page.mouse.move(5, 5);
    await chart.settled();
    // Ten empty columns come after the first six.
    const colours = await chart.coloursAt([5, 6, 15, 16].map((column) => middle({ row: 2, column })));
    const [black, grey] = [
      [16, 16, 22],
      [227, 231, 237],
    ];
    expect(colours).toEqual([black, grey, grey, black]);
    const { x, y } = middle({ row: 2, column: 7 });
    await page.mouse.move(x, y);
    await expect.poll(() => chart.announced()).toContain("not recorded");
    await expectAccessible(page, "missing time");
  });

  test("says that a count may be higher if a node can't count any further", async () => {
    const columns = minutes();
    const values = columns.map((_, at) => (at === 4 ? "18446744073709551615" : 0));
    const only = await node("n1", { columns, rows: [{ bucket_id: "route:1", start: "a", values }] });
    const { url } = await daemon(configuration([only], LONG_TIMEOUT));
    const page = await show(url);
    const chart = new Chart(page);
    const middle = await chart.grid();
    const { x, y } = middle({ row: 0, column: 4 });
    await page.mouse.move(x, y);
    await expect.poll(() => chart.announced()).toContain("≥ 1.845 × 10^19 stored writes");
    await expectAccessible(page, "a saturated count");
  });

  test("names a new hot range before the slowest node has reported it, even out of view", async () => {
    const columns = minutes();
    const spike = (phase: number): Counted => {
      const counted = half(phase === 0 ? columns : columns.slice(0, -2), phase);
      const users = counted.rows.find(({ start }) => start === "users|");
      if (users) users.values = counted.columns.map((_, at) => (at === COLUMNS - 1 ? 600_000 : 1));
      return counted;
    };
    const { url } = await cluster((_, phase) => spike(phase));
    const page = await show(url, "range=all&filter=orders");
    const hot = page.getByRole("region", { name: "Hottest now" }).getByRole("listitem").filter({ hasText: "users|" });
    await hot.getByText("≥ 10,000").waitFor();
    await hot.getByRole("button").click();
    await page.getByRole("region", { name: "Pinned cell" }).getByText("600,000 stored writes").waitFor();
    expect(await page.getByRole("searchbox").inputValue(), "the row is in view now").toBe("");
  });

  test("has no orange if nothing is unusual", async () => {
    const same = (columns: number[]): Counted => ({
      columns,
      rows: ["a", "b", "c", "d"].map((start, at) => ({
        bucket_id: `route:${at}`,
        start,
        values: columns.map(() => 7000 * 10 ** at),
      })),
    });
    const { url } = await cluster(same);
    const page = await show(url, "range=all", { colorScheme: "light" });
    await page.getByRole("region", { name: "Hottest now" }).getByText("d", { exact: true }).waitFor();
    const chart = new Chart(page);
    await chart.settled();
    expect(await chart.pixelsOf([194, 65, 12])).toEqual([]);
  });
});
