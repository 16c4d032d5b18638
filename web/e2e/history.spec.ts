// Pictures from the daemon's history. The test answers in place of the daemon.
import type { Page } from "playwright-core";
import { describe, expect, test } from "vitest";
import { expectAccessible } from "./support/axe";
import { Chart } from "./support/chart";
import { fixtures } from "./support/fixtures";
import { answerWith, DAY, HOUR, type Recorded } from "./support/history";
import { MINUTE } from "./support/sample";
import { showPeak } from "./support/tools";

const { cluster, show } = fixtures();

/** Ten days, with many ranges. */
function recorded(more: Partial<Recorded> = {}): Recorded {
  const now = Math.floor(Date.now() / MINUTE) * MINUTE;
  const ranges = Array.from({ length: 12 }, (_, at) => `tenant-${String(at).padStart(2, "0")}`);
  return { now, from: now - 10 * DAY, ranges, keys: ["cart:1", "cart:17"], ...more };
}

/** Opens the page. All its pictures are made up. */
async function open(answers: Recorded, hash = ""): Promise<{ page: Page; asked: URLSearchParams[] }> {
  const { url } = await cluster();
  const page = await show(url, hash);
  const asked = await answerWith(page, answers);
  await page.reload();
  return { page, asked };
}

const days = (page: Page) => page.getByRole("region", { name: "Recorded days" });

describe("the history", () => {
  test("says how many nodes are in the keys of a recorded time, and names the missing one", async () => {
    const answers = recorded();
    const [from, to] = [answers.now - 2 * HOUR, answers.now - HOUR];
    const coverage = ["n1", "n2", "n3"].map((node) => {
      const gaps = node === "n3" ? [{ from_unix_ms: to - 10 * MINUTE, to_unix_ms: to }] : [];
      return { node, entry: `${node}:8080`, is_member: true, included: gaps.length === 0, gaps };
    });
    const { page } = await open({ ...answers, coverage }, `by=key&range=${from}-${to}`);
    await page.getByText("2 of 3 nodes", { exact: true }).waitFor();
    await page.getByText("n3 is missing in this picture").first().waitFor();
    const lines = await page.getByRole("region", { name: "Nodes" }).getByRole("listitem").allInnerTexts();
    expect(lines.map((line) => /^(n\d).*?(missing \d|$)/s.exec(line)?.slice(1))).toEqual([
      ["n3", "missing 2"],
      ["n1", ""],
      ["n2", ""],
    ]);
    await expectAccessible(page, "keys without one node");
  });

  test("leads to any recorded hour with two clicks", async () => {
    const answers = recorded();
    const { page, asked } = await open(answers);
    const day = new Date(answers.now - 5 * DAY);
    day.setUTCHours(0, 0, 0, 0);
    const name = new RegExp(`^\\w{3} ${day.getUTCDate()} \\w+$`);
    await days(page).getByRole("button", { name }).click();
    await days(page).getByRole("button", { name: "02:00" }).click();
    await page.getByText("from the history", { exact: true }).waitFor();
    await page.getByText("12 rows × 60 columns").waitFor();
    const from = day.getTime() + 2 * HOUR + 1;
    expect(asked.map((query) => query.get("from_unix_ms"))).toContain(`${from}`);
    expect(asked.map((query) => query.get("to_unix_ms"))).toContain(`${from + HOUR}`);
    await page.getByRole("region", { name: "Nodes" }).getByText("None was asked").waitFor();
    await expectAccessible(page, "an hour of the history");
    await days(page).getByRole("button", { name: "Now" }).click();
    await page.getByText("3 of 3 nodes", { exact: true }).waitFor();
  });

  test("offers only time ranges that it has, and all of it", async () => {
    const answers = recorded();
    // Whatever the time is, this has the same number of ten-minute windows. The first answer, for one day, has more.
    answers.from = answers.now - 8 * DAY + MINUTE;
    const { page, asked } = await open(answers, "range=all");
    await page.getByText("12 rows × 1,152 columns").waitFor();
    const options = await page.getByRole("combobox", { name: "Range" }).locator("option").allTextContents();
    expect(options).toContain("Last 7 days");
    expect(options).not.toContain("Last 30 days");
    expect(asked.map((query) => query.get("from_unix_ms"))).toContain(`${answers.from}`);
  });

  test("shows grey where nothing was recorded, and when nodes joined or left", async () => {
    const answers = recorded();
    const at = answers.now - 2 * DAY;
    const events = [
      { unix_ms: at, node: "n2", event: "restarted" },
      { unix_ms: at + DAY, node: "n3", event: "joined" },
    ];
    const { page } = await open({ ...answers, events, gap: [at - DAY, at - DAY / 2] }, "range=7d");
    await page.getByText("not recorded for 12 h").waitFor();
    const list = page.getByRole("list", { name: "Events" });
    await list.getByRole("button", { name: /^n2 restarted, / }).focus();
    await list.getByText(/^n2 restarted, /).waitFor();
    expect(await list.getByRole("button").count()).toBe(2);
    await expectAccessible(page, "events");
  });

  test("is shown if no node answers", async () => {
    const { page } = await open(recorded({ isDown: true }));
    await page.getByRole("heading", { name: "No node answers" }).waitFor();
    await page.getByText("0 of 3 nodes", { exact: true }).waitFor();
    await expectAccessible(page, "the history alone");
  });

  test("does not know what each node counted, but who the leader was", async () => {
    const answers = recorded({ leaders: [{ raft_group_id: 1, leader_term: 5, node: "n7" }] });
    const { page } = await open(answers);
    const fanout = { nodes: [], unlisted: [], responded: 0, expected: 0, complete: true };
    const cell = { json: { value: 70, windows: [], fanout } };
    await page.context().route("**/keyviz/cell?*", (route) => route.fulfill(cell));
    await showPeak(page);
    await page.getByText("The nodes’ own counts are not kept in the history.").waitFor();
    await page.getByRole("region", { name: "Pinned cell" }).getByText("group 1, leader n7, term 5").waitFor();
  });

  test("shows a range that was split later in the rows of its children", async () => {
    const answers = recorded();
    const { page } = await open({ ...answers, splitAt: answers.now - HOUR / 2 });
    const chart = new Chart(page);
    const middle = await chart.grid();
    const { x, y } = middle({ row: 1, column: 3 });
    await page.mouse.move(x, y);
    await expect.poll(() => chart.announced()).toContain("tenant-00 to tenant-02");
    expect(await chart.announced()).toContain("700 stored writes");
    await page.mouse.click(x, y);
    await page.getByRole("region", { name: "Pinned cell" }).getByText("route:99").waitFor();
    await expectAccessible(page, "a split range");
  });
});

describe("keys", () => {
  const few = ["a", "m"];

  test("are the first picture if few ranges have traffic, and no patterns are recorded", async () => {
    const { page } = await open(recorded({ ranges: few }));
    await page.getByText("2 keys × 60 columns").waitFor();
    await page.getByRole("region", { name: "Hottest now" }).getByText("cart:17").first().waitFor();
    await showPeak(page);
    await page
      .getByRole("region", { name: "Pinned cell" })
      .getByText(/^at least [\d,]+ estimated requests$/)
      .waitFor();
    await expectAccessible(page, "keys");
    await page.getByRole("radio", { name: "Ranges" }).check();
    await page.getByText("2 rows × 60 columns").waitFor();
    await expect.poll(() => new URL(page.url()).hash).toBe("#by=range");
    await page.reload();
    await page.getByText("2 rows × 60 columns").waitFor();
  });

  test("make way for ranges if there are none", async () => {
    const refusal = { status: 403, json: { error: "forbidden", message: "your role is read_only" } };
    const { page, asked } = await open(recorded({ ranges: few, refusal }));
    await page.getByText("2 rows × 60 columns").waitFor();
    expect(asked.some((query) => query.get("by") === "key")).toBe(true);
    await page.getByRole("radio", { name: "Keys" }).check();
    await page.getByRole("heading", { name: "There are no keys to show" }).waitFor();
    await page.getByText("Your role is read_only.").waitFor();
    await expectAccessible(page, "no keys");
    await page.getByRole("button", { name: "Show ranges" }).click();
    await page.getByText("2 rows × 60 columns").waitFor();
  });

  test("are not offered without a history", async () => {
    const { url } = await cluster();
    const page = await show(url);
    await page.getByText("cluster view (2 of 2 nodes)").waitFor();
    expect(await page.getByRole("radio", { name: "Keys" }).count()).toBe(0);
    expect(await days(page).count()).toBe(0);
  });
});
