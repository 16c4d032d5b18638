// Comparisons with an earlier time. The test answers in place of the daemon.
import type { Page } from "playwright-core";
import { expect, test } from "vitest";
import { expectAccessible } from "./support/axe";
import { Chart } from "./support/chart";
import { fixtures } from "./support/fixtures";
import { MINUTE } from "./support/sample";
import { showScene } from "./support/scenes";

const { cluster, show } = fixtures();
const DAY = 1440 * MINUTE;

async function open(hash = "") {
  const { url } = await cluster();
  const page = await show(url, hash);
  const now = Math.floor(Date.now() / MINUTE) * MINUTE;
  const asked: URLSearchParams[] = [];
  page.on("request", (request) => {
    const { pathname, searchParams } = new URL(request.url());
    if (pathname.endsWith("/compare")) asked.push(searchParams);
  });
  await showScene(page, { now, kind: "hot_key", isRecorded: true });
  await page.reload();
  return { page, asked, now };
}

const changes = (page: Page) => page.getByRole("region", { name: "What has changed" });
const choice = (page: Page) => page.getByRole("combobox", { name: "Compare with" });

test("yesterday is one choice away, and the browser's back button ends the comparison", async () => {
  const { page, asked } = await open();
  await choice(page).selectOption("yesterday");
  await changes(page).getByText("All stored writes: 8,229/s, before 4,560/s").waitFor();
  // The clock of these answers stands still. When it falls 30 seconds behind, the page asks a second time.
  expect([...new Set(asked.map((query) => query.get("shift_ms")))]).toEqual([`${DAY}`]);
  await page.getByText(/^compared with \d{4}-\d\d-\d\d /).waitFor();
  await page.getByText("not recorded for 4 min").waitFor();
  await expectAccessible(page, "a comparison");
  await page.reload();
  await changes(page).waitFor();
  await page.goBack();
  await page.getByRole("heading", { name: "Hottest now" }).waitFor();
  expect(await choice(page).inputValue()).toBe("0");
});

test("a change leads to its row, with the numbers of both times", async () => {
  const { page } = await open(`compare=${DAY}`);
  await changes(page).getByRole("button", { name: "cart:50000–cart:56250" }).click();
  const cell = page.getByRole("region", { name: "Pinned cell" });
  await cell.getByText("0 stored writes", { exact: true }).waitFor();
  await cell.getByText("30,000 stored writes, 500/s").waitFor();
  await page.keyboard.press("Escape");
  const blue = await new Chart(page).pixelsOf([11, 79, 147]);
  expect(blue.length).toBeGreaterThan(100);
  // A key has no row of its own here.
  await changes(page).getByRole("button", { name: "cart:50001" }).click();
  await cell.getByText("30,000 stored writes, 500/s").waitFor();
  await changes(page).getByRole("button", { name: "End the comparison" }).click();
  await page.getByRole("heading", { name: "Hottest now" }).waitFor();
});

test("a finding is compared with the time just before it", async () => {
  const { page, asked, now } = await open();
  await page.getByRole("button", { name: "Compare with before" }).click();
  await changes(page).waitFor();
  const [from, to, shift] = ["from_unix_ms", "to_unix_ms", "shift_ms"].map((name) => Number(asked[0].get(name)));
  expect(from).toBe(now - 19 * MINUTE + 1);
  expect(to - from).toBe(shift);
  expect(to).toBeGreaterThan(now);
  await page.reload();
  await changes(page).waitFor();
  expect(asked.at(-1)?.get("from_unix_ms")).toBe(`${from}`);
});
