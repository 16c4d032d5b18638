// A cluster with one range: its key patterns and its nodes. The test answers in place of the daemon.
import type { Page } from "playwright-core";
import { expect, test } from "vitest";
import { HOT_KEY, type INCIDENTS, showApps } from "./support/apps";
import { expectAccessible } from "./support/axe";
import { Chart } from "./support/chart";
import { fixtures } from "./support/fixtures";
import { MINUTE } from "./support/sample";

const { cluster, show } = fixtures();
const now = Math.floor(Date.now() / MINUTE) * MINUTE;

async function open(kind?: keyof typeof INCIDENTS): Promise<Page> {
  const { url } = await cluster();
  const page = await show(url, "", { colorScheme: "light" });
  await showApps(page, now, kind);
  await page.reload();
  return page;
}

const lanes = (page: Page) => page.getByRole("list", { name: "Lanes" }).getByRole("listitem").allTextContents();
/** Grey and blue cells have more blue than red. */
const isOrange = ([red, , blue]: number[]) => red > blue + 60;

test("a click opens a pattern to its keys, only the hot key is orange, and earlier links keep their rows", async () => {
  const page = await open("hot_key");
  await page.getByRole("heading", { name: `${HOT_KEY} gets 60% of all writes` }).waitFor();
  await page.getByText("12 rows × 60 columns").waitFor();
  await page.getByText("50 requests/s", { exact: true }).waitFor();
  await page.getByRole("region", { name: "Hottest now" }).getByText("…limit:9a55079").waitFor();
  await expect.poll(() => lanes(page)).toEqual(["n1: follows", "n2: leads", "n3: follows"]);
  const chart = new Chart(page);
  const middle = await chart.grid();
  const cells = [middle({ row: 0, column: 7 }), middle({ row: 1, column: 8 }), middle({ row: 2, column: 55 })];
  expect((await chart.coloursAt(cells)).map(isOrange), "ten times the usual count is one sample").toEqual([
    false,
    false,
    true,
  ]);
  await expectAccessible(page, "patterns");

  const { x, y } = middle({ row: 1, column: 0 });
  await page.mouse.click(x - 50, y);
  await page.getByText("3 recorded keys of birds.example:limit:*").waitFor();
  await expect.poll(() => page.url()).toContain("by=key&filter=pattern%3Abirds.example%3Alimit%3A*");
  await page.getByRole("button", { name: "All patterns" }).click();
  await page.getByText("12 rows × 60 columns").waitFor();

  for (const [hash, size] of [
    ["by=key", "4 keys"],
    [`cell=${now}@route:1`, "1 rows"],
  ]) {
    const address = new URL(`#${hash}`, page.url()).href;
    await page.goto("about:blank");
    await page.goto(address);
    await page.getByText(`${size} × 60 columns`).waitFor();
  }
});

test("a dead leader is said once, and its lane shows who took over", async () => {
  const page = await open("node_down");
  await page.getByRole("heading", { name: "n2 does not answer" }).waitFor();
  await expect.poll(() => lanes(page)).toEqual(["n1: follows", "n2: down", "n3: leads"]);
  const top = await page.getByRole("region", { name: "What is wrong" }).textContent();
  expect(top?.match(/Start n2 again/g)).toHaveLength(1);
  expect(top).not.toContain("Also");
});
