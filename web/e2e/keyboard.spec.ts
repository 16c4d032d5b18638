// Everything works with the keyboard.
import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "vitest";
import { expectAccessible } from "./support/axe";
import { close, launch, open, type Watched } from "./support/browser";
import { Chart } from "./support/chart";
import { type Cluster, COLUMNS, KEYS, LONG_TIMEOUT, MINUTE, startCluster } from "./support/sample";

let cluster: Cluster;
let browser: Browser;
let watched: Watched;
let page: Page;
let chart: Chart;

beforeAll(async () => {
  [cluster, browser] = await Promise.all([startCluster(LONG_TIMEOUT), launch()]);
});
afterAll(async () => {
  await Promise.all([browser?.close(), cluster?.stop()]);
});
beforeEach(async () => {
  watched = await open(browser, cluster.daemon.url);
  page = watched.page;
  chart = new Chart(page);
  await page.goto(`${cluster.daemon.url}/admin/keyviz/#range=all`);
  await page.getByText("cluster view (2 of 2 nodes)").waitFor();
  // The sums come after the first picture. Without them, there is no table, and the cursor begins at another cell.
  await page.getByRole("table", { name: /Rows in view/ }).waitFor();
});
afterEach(() => close(watched));

const hash = () => new URLSearchParams(new URL(page.url()).hash.slice(1));

async function press(...keys: string[]): Promise<void> {
  for (const key of keys) await page.keyboard.press(key);
}

/** The role and the name of the focused element. */
const focused = () => page.locator(":focus").ariaSnapshot();

test("Tab reaches each control and the picture, and leaves the picture again", async () => {
  const seen: string[] = [];
  for (let step = 0; step < 60 && !seen.at(-1)?.includes("users|"); step++) {
    await press("Tab");
    seen.push(await focused());
    const outline = await page.evaluate(() => {
      const { outlineStyle, boxShadow } = getComputedStyle(document.activeElement as Element);
      const around = document.activeElement?.closest("label, .search, .segmented, .chart");
      const near = around ? getComputedStyle(around) : { outlineStyle: "none", boxShadow: "none" };
      return (
        [outlineStyle, near.outlineStyle].some((style) => style !== "none") ||
        [boxShadow, near.boxShadow].some((shadow) => shadow !== "none")
      );
    });
    expect(outline, `${seen.at(-1)} shows that it has the focus`).toBe(true);
  }
  const expected = [
    'button "Heat map"',
    'button "Configuration"',
    'button "Refresh now"',
    'radio "Writes"',
    'combobox "Range"',
    'searchbox "Search',
    'button "Zoom in',
    'button "Share"',
    'button "Settings"',
    'application "Heat map of traffic',
    'combobox "Colour"',
  ];
  for (const control of expected)
    expect(
      seen.filter((one) => one.includes(control)),
      control,
    ).toHaveLength(1);
});

test("arrows move the cell cursor, and it stays inside the matrix", async () => {
  await chart.host.focus();
  await press("ArrowRight");
  expect(await chart.announced(), "it begins at the hottest cell").toContain("100,000 stored writes");
  await press("Home", "Shift+ArrowUp", "ArrowUp");
  expect(await chart.announced()).toMatch(/^0 stored writes.*accounts\|/);
  await press("ArrowDown", "ArrowRight");
  expect(await chart.announced()).toMatch(/^10 stored writes.*orders\|/);
  await press("End", "Shift+ArrowDown", "ArrowRight");
  expect(await chart.announced()).toContain(`${KEYS.at(-1)}|`);
  expect(await chart.announced()).toContain(`${(2 ** (COLUMNS - 1)).toLocaleString("en")} stored writes`);
});

test("Home and End move the cursor at their first press", async () => {
  await chart.host.focus();
  await press("End");
  expect(await chart.announced()).toMatch(/^10 stored writes.*orders\|/);
  await press("Escape", "Home");
  expect(await chart.announced()).toMatch(/^10 stored writes.*orders\|/);
  await press("Shift+ArrowUp");
  expect(await chart.announced()).toMatch(/^0 stored writes.*accounts\|/);
});

test("if the focused element disappears, the focus stays near it", async () => {
  await chart.host.focus();
  await press("+");
  const all = page.getByRole("button", { name: "All", exact: true });
  await all.focus();
  await press("Enter");
  await expect.poll(() => hash().get("time")).toBeNull();
  expect(await focused()).toContain('button "All"');
  await chart.host.focus();
  await press("ArrowRight", "Enter");
  const card = page.getByRole("region", { name: "Pinned cell" });
  await card.getByRole("button", { name: "Unpin" }).focus();
  await press("Enter");
  await card.waitFor({ state: "detached" });
  expect(await page.locator(":focus").textContent()).toContain("Click a cell to see");
  await page
    .getByRole("row")
    .getByRole("button", { name: /^users/ })
    .focus();
  await page.evaluate(() => {
    location.hash = "range=all&filter=orders";
  });
  await page.getByText("1 of 4 rows").waitFor();
  expect(await page.locator(":focus").textContent()).toContain("Hottest rows");
});

test("rows and sums change with each letter of a search, and Escape clears it for good", async () => {
  const search = page.getByRole("searchbox");
  const rows = page.locator("tbody tr");
  const whole = await rows.count();
  await press("/");
  const after = async (key: string) => {
    await search.press(key);
    return [await page.locator(".search-count").textContent(), await rows.count()];
  };
  expect(await after("o")).toEqual(["4 of 4 rows", whole]);
  expect(await after("r")).toEqual(["1 of 4 rows", 1]);
  expect(await after("Escape")).toEqual(["", whole]);
  // If the page delayed letters, they would be back by now.
  await page.waitForTimeout(500);
  expect(await search.inputValue()).toBe("");
});

test("during a search, the cursor stays on its bucket, or disappears with it", async () => {
  const search = page.getByRole("searchbox");
  await chart.host.focus();
  await press("ArrowRight");
  expect(await chart.announced()).toMatch(/writes.*orders\|/);
  await search.fill("orders");
  expect(await chart.announced()).toMatch(/^100,000 stored writes.*orders\|/);
  await search.fill("users");
  expect(await chart.announced()).toBe("");
});

test("Enter pins the cell, Escape clears one thing at a time", async () => {
  await chart.host.focus();
  await press("ArrowRight", "Enter");
  const card = page.getByRole("region", { name: "Pinned cell" });
  await card.waitFor();
  await press("/");
  await page.keyboard.type("orders");
  await page.getByText("1 of 4 rows").waitFor();
  await press("Escape");
  await expect.poll(() => page.getByRole("searchbox").inputValue()).toBe("");
  await press("Escape", "Escape", "Escape");
  await card.waitFor({ state: "detached" });
});

test("plus and minus zoom, Alt with arrows moves, 0 shows all", async () => {
  await chart.host.focus();
  await press("+", "+");
  await expect.poll(() => hash().get("time")).not.toBeNull();
  const before = hash().get("time");
  await press("Alt+ArrowRight");
  await expect.poll(() => hash().get("time")).not.toBe(before);
  await press("-", "-", "-");
  await expect.poll(() => hash().get("time")).toBeNull();
  await press("+");
  await expect.poll(() => hash().get("time")).not.toBeNull();
  await press("0");
  await expect.poll(() => hash().get("time")).toBeNull();
});

test("? opens the help, and the focus goes back when it closes", async () => {
  await chart.host.focus();
  await press("?");
  const help = page.getByRole("dialog", { name: /Keys/ });
  await help.waitFor();
  await expectAccessible(page, "the list of keys");
  await press("Escape");
  await help.waitFor({ state: "detached" });
  expect(await focused()).toContain("Heat map of traffic");
});

test("a custom range is chosen without a mouse", async () => {
  await page.getByRole("combobox", { name: "Range" }).selectOption("custom");
  const dialog = page.getByRole("dialog", { name: "Custom range" });
  await dialog.waitFor();
  await expectAccessible(page, "the custom range");
  const times = [cluster.columns[2], cluster.columns[6]];
  const [from, to] = times.map((at) => new Date(at).toISOString().slice(0, 19));
  // The dialog begins with the range of the picture: from the beginning of its first window.
  const first = new Date(cluster.columns[0] - MINUTE).toISOString().slice(0, 19);
  expect((await dialog.getByLabel(/^From/).inputValue()).padEnd(19, ":00")).toBe(first);
  await dialog.getByLabel(/^From/).fill(from);
  await dialog.getByLabel(/^To/).fill(to);
  await press("Enter");
  await page.getByText("4 rows × 4 columns").waitFor();
  await expect.poll(() => hash().get("range")).toBe(times.map((at) => at + 1).join("-"));
  const isOneDay = from.slice(0, 10) === to.slice(0, 10);
  const text = `${from.replace("T", " ")} – ${to.slice(isOneDay ? 11 : 0).replace("T", " ")} UTC`;
  expect(await page.getByRole("combobox", { name: "Range" }).locator("option:checked").textContent()).toBe(text);
  await page.getByText(`4 rows in view · ${text}`).waitFor();
});

test("the page is accessible with a pinned cell", async () => {
  await chart.host.focus();
  await press("ArrowRight", "Enter");
  await page.getByRole("region", { name: "Pinned cell" }).waitFor();
  await expectAccessible(page, "a pinned cell");
});
