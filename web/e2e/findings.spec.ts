// What is wrong, and the way to its place in the picture. The test answers in place of the daemon.
import type { BrowserContextOptions, Page, Route } from "playwright-core";
import { describe, expect, test } from "vitest";
import { expectAccessible } from "./support/axe";
import { answerWithFindings, type Found, hotRange, pastSurge } from "./support/findings";
import { fixtures, refresh } from "./support/fixtures";
import { answerWith, DAY, HOUR } from "./support/history";
import { MINUTE } from "./support/sample";
import { showScene } from "./support/scenes";

const { cluster, show, closePage } = fixtures();
const now = Math.floor(Date.now() / MINUTE) * MINUTE;
const ranges = Array.from({ length: 12 }, (_, at) => `tenant-${String(at).padStart(2, "0")}`);

/** Opens the page with these findings. Returns the queries for pictures and for findings. */
async function open(found: Found[], hash = "", options: BrowserContextOptions = {}) {
  const { url } = await cluster();
  const page = await show(url, hash, options);
  const pictures = await answerWith(page, { now, from: now - 10 * DAY, ranges, keys: ["cart:1", "cart:17"] });
  const fanout = { nodes: [], unlisted: [], responded: 0, expected: 0, complete: true };
  await page.context().route("**/keyviz/cell?*", (route) => route.fulfill({ json: { value: 1, windows: [], fanout } }));
  const refusal = { error: "hotkeys_disabled", message: "hot keys are off" };
  await page.context().route("**/keyviz/hotkeys?*", (route) => route.fulfill({ status: 503, json: refusal }));
  const asked = await answerWithFindings(page, now, found);
  // The page may already have asked once, or be about to.
  const address = page.url();
  await page.goto("about:blank");
  asked.length = 0;
  await page.goto(address);
  return { page, pictures, asked };
}

const top = (page: Page) => page.getByRole("region", { name: "What is wrong" });
const sentence = (page: Page) => top(page).getByRole("button", { name: /^Writes to tenant-04/ });

describe("the top of the page", () => {
  test("shows the daemon's last findings while it searches, and then what it has found", async () => {
    const { page } = await open([]);
    await top(page).getByText("Nothing unusual").waitFor();
    const searches: Route[] = [];
    const answer = (route: Route, findings: Found[]) =>
      route.fulfill({ json: { generated_at: new Date(now).toISOString(), complete: true, findings } });
    await page.context().route("**/keyviz/findings?*", async (route) => {
      if (route.request().url().includes("recent=true")) await answer(route, [hotRange(now)]);
      else searches.push(route);
    });
    await page.reload();
    await sentence(page).waitFor();
    await expect.poll(() => searches.length).toBeGreaterThan(0);
    await answer(searches[0], [pastSurge(now)]);
    await top(page)
      .getByRole("heading", { name: /as high as usual/ })
      .waitFor();
  });

  test.each([1280, 360])("says what is wrong and what helps, %i pixels wide", async (width) => {
    const { page } = await open([hotRange(now), pastSurge(now)], "", { viewport: { width, height: 800 } });
    await sentence(page).waitFor();
    await top(page).getByText("since").first().waitFor();
    await top(page).getByText("2,855 stored writes/s usually 12").waitFor();
    await top(page).getByText("tenant-04/cart:0003").waitFor();
    await top(page)
      .getByText(/^Leader n2/)
      .waitFor();
    await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
    const copied = () => page.evaluate(() => navigator.clipboard.readText());
    const command = "raftadmin 10.0.0.2:50051 leadership_transfer_to_server n3 10.0.0.3:50051";
    const forChat = top(page).getByRole("button", { name: "Copy for chat" });
    // The button says "Copied" for only two seconds. A busy test could miss that, so the page collects its texts.
    const said = await forChat.evaluateHandle((element) => {
      const texts: (string | null)[] = [];
      const observer = new MutationObserver(() => texts.push(element.textContent));
      observer.observe(element, { characterData: true, childList: true, subtree: true });
      return texts;
    });
    await forChat.click();
    await expect.poll(() => said.jsonValue()).toContain("Copied");
    for (const part of [/^Writes to tenant-04/, command, /#finding=hot_range/]) expect(await copied()).toMatch(part);
    await top(page).getByRole("button", { name: "Show command" }).click();
    await page.getByRole("button", { name: "Copy", exact: true }).click();
    await expect.poll(copied).toBe(command);
    await expectAccessible(page, "the commands");
    await page.keyboard.press("Escape");
    const story = top(page).getByRole("button", { name: "What happened: 1" });
    const [card, button] = [await top(page).boundingBox(), await story.boundingBox()];
    expect(Number(button?.y) - Number(card?.y), "room above the button").toBeGreaterThan(4);
    await story.click();
    await top(page).getByRole("listitem").getByRole("button").waitFor();
    await page.keyboard.press("Escape");
    const overflow = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
    expect(overflow).toBeLessThanOrEqual(0);
    await expectAccessible(page, "a finding");
  });

  test("says that a peak comes every day", async () => {
    const { url } = await cluster();
    const page = await show(url, "");
    const returning = "Every day at 02:00 UTC, since 3 December: writes to table orders rise to 400/s for 20 minutes.";
    await showScene(page, { now, returning });
    await page.reload();
    await top(page)
      .getByText(/^Every day at 02:00, since 3 December: /)
      .first()
      .waitFor();
    const mark = page.getByRole("list", { name: "Events" }).getByRole("button", { name: /^Every day/ });
    expect(await mark.getAttribute("data-sign")).toBe("=");
  });

  test("keeps what has ended for an hour", async () => {
    const { page } = await open([hotRange(now, { until_unix_ms: now - 2 * MINUTE })]);
    // Shortly after midnight, it began on another day, which the page then names.
    await top(page)
      .getByText(/^Ended 2 min ago\. It began at (\w+ \d+ )?\d\d:\d\d UTC, and lasted 23 min$/)
      .waitFor();
    await sentence(page).waitFor();
    await expectAccessible(page, "a finding that has ended");
  });

  test("shows a kind that it does not know, and what clients feel", async () => {
    const newer = { kind: "newer", bucket_ids: [], top_keys: [], advice: [], leader: null, rate: 0 };
    const effect = "Since then, SET takes 180 ms instead of 4.2 ms.";
    const summary = `Something new since 11:52 UTC. ${effect}`;
    const { page } = await open([hotRange(now, { ...newer, summary })]);
    await top(page)
      .getByRole("heading", { name: `Something new since 11:52. ${effect}` })
      .waitFor();
    await closePage();
    const known = await open([hotRange(now, { summary: "Writes rose.", effect })]);
    await top(known.page).getByText(effect, { exact: true }).waitFor();
  });

  test("says since when nothing is unusual, and gives no all-clear without data", async () => {
    const old = { since_unix_ms: now - 150 * MINUTE, until_unix_ms: now - 100 * MINUTE };
    const { page } = await open([{ ...pastSurge(now), ...old }]);
    await top(page).getByText("have been as usual since 09:30.").waitFor();
    await top(page).getByText("What happened: 1").waitFor();
    await expectAccessible(page, "no finding");
    await answerWithFindings(page, now, [], { known: false, text: "It is too early to say." });
    await page.reload();
    await top(page).getByText("It is too early to say.").waitFor();
    expect(await top(page).getByRole("heading", { level: 2 }).textContent()).toBe("Can’t tell whether all is well");
  });

  test("asks at most once a minute", async () => {
    const { page, pictures, asked } = await open([]);
    await top(page).getByRole("heading", { name: "Nothing unusual" }).waitFor();
    const before = pictures.length;
    await refresh(page);
    await expect.poll(() => pictures.length).toBeGreaterThan(before);
    expect(asked.map(String)).toEqual(["baselines=true"]);
  });

  test("is missing if the daemon does not know findings", async () => {
    const { page } = await open([]);
    const json = { error: "not_found", message: "there is no such page" };
    await page.context().route("**/keyviz/findings?*", (route) => route.fulfill({ status: 404, json }));
    await page.reload();
    await page.getByText("12 rows × 60 columns").waitFor();
    await expect.poll(() => top(page).count()).toBe(0);
  });

  test("says why we know nothing", async () => {
    const { page } = await open([]);
    const json = { error: "unauthorized", message: "sign in first" };
    await page.context().route("**/keyviz/findings?*", (route) => route.fulfill({ status: 401, json }));
    await page.reload();
    await top(page)
      .getByText(/We can’t say whether something is unusual/)
      .waitFor();
    await top(page).getByRole("textbox", { name: "Access key" }).waitFor();
    await expectAccessible(page, "findings without a session");
  });
});

describe("a finding", () => {
  test("leads to its start with the keyboard, and back", async () => {
    const { page } = await open([hotRange(now, { shape: null, top_keys: [] })]);
    await sentence(page).focus();
    await page.keyboard.press("Enter");
    const pinned = page.getByRole("region", { name: "Pinned cell" });
    await pinned.getByText("route:5").waitFor();
    await expect.poll(() => page.url()).toMatch(/finding=hot_range.+time=.+cell=/);
    // The click has asked the nodes for hot keys, so now we know why there are none.
    await page.getByRole("region", { name: "Hot keys" }).first().getByText("Hot keys are off.").waitFor();
    await page.goBack();
    await page.getByText("Click a cell to see").waitFor();
    expect(new URL(page.url()).hash).toBe("");
    await page.goForward();
    await pinned.getByText("route:5").waitFor();
    await page.getByRole("button", { name: "Back to the whole picture" }).click();
    await page.getByText("Click a cell to see").waitFor();
  });

  test("about reads opens over the picture of reads", async () => {
    const { page, pictures } = await open([hotRange(now, { series: "reads", summary: "Reads rose." })]);
    await page.getByText("series reads").waitFor();
    expect(pictures.at(-1)?.get("series")).toBe("reads");
    await page.getByRole("radio", { name: "Writes" }).check();
    await page.getByText("series writes").waitFor();
    await page.goBack();
    await page.getByText("series reads").waitFor();
  });

  test("opens from a link of an alert", async () => {
    const since = now - 5 * HOUR;
    const { page, pictures } = await open(
      [hotRange(now), hotRange(now, { series: "reads", since_unix_ms: since, summary: "Reads rose." })],
      `finding=hot_range:reads:${since}`,
    );
    await top(page).getByRole("button", { name: "Reads rose." }).waitFor();
    await page.getByRole("region", { name: "Pinned cell" }).getByText("route:5").waitFor();
    expect(pictures.at(-1)?.get("series")).toBe("reads");
    expect(await page.getByRole("combobox", { name: "Range" }).inputValue()).toBe("6h");
    await page.getByRole("button", { name: "Show its nodes and hot keys" }).waitFor();
  });

  test("opens from a link without a time", async () => {
    const { page } = await open([pastSurge(now), hotRange(now)], "finding=surge:reads");
    await top(page).getByRole("button", { name: "All reads were 4 times as high as usual" }).first().waitFor();
    await expect.poll(() => page.url()).toContain("time=");
  });

  test("of an older time range is marked below the time axis", async () => {
    const since = now - 5 * DAY;
    const old = hotRange(now, { since_unix_ms: since, until_unix_ms: since + HOUR, summary: "Old and hot." });
    const { page, asked } = await open([old], `range=${since - HOUR}-${since + 2 * HOUR}`);
    const mark = page.getByRole("list", { name: "Events" }).getByRole("button", { name: "Old and hot." });
    await mark.focus();
    await page.locator(".event-text").getByText("Old and hot.").waitFor();
    // The first answer has this finding, too. So the mark can be there before the page has asked for the older time.
    await expect.poll(() => asked.some((query) => query.has("from_unix_ms"))).toBe(true);
    await expectAccessible(page, "a mark of a finding");
    await page.keyboard.press("Enter");
    await page.getByRole("region", { name: "Pinned cell" }).getByText("route:5").waitFor();
  });
});
