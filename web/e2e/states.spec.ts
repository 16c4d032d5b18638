// What the page says if something is wrong with the picture.
import type { Page, Route } from "playwright-core";
import { describe, expect, test } from "vitest";
import { expectAccessible } from "./support/axe";
import { Chart } from "./support/chart";
import { arrived, fixtures, NO_BREAKER, refresh, refreshUntil } from "./support/fixtures";
import type { Counted } from "./support/node";
import { configuration, half, MINUTE, minutes } from "./support/sample";
import { stopPolls } from "./support/tools";

const { daemon, cluster, show, closePage } = fixtures();

/** Opens the list of missing nodes. */
async function openDetails(page: Page) {
  await page.getByRole("region", { name: "What is wrong" }).getByRole("button", { name: "Details" }).click();
  return page.getByRole("region", { name: "Details" });
}

describe("a picture with something wrong", () => {
  test("names each node that is missing, why, and when it last answered", async () => {
    const { nodes, url } = await cluster();
    const page = await show(url);
    await page.getByText("cluster view (2 of 2 nodes)").waitFor();
    const top = page.getByRole("region", { name: "What is wrong" });
    await top.getByText("Most writes are on group 4.").waitFor();
    const { y } = await new Chart(page).box();
    await nodes[1].stop();
    await refresh(page);
    await top.getByRole("heading", { name: "n2 does not answer" }).waitFor();
    await top.getByText("Start n2 again.").waitFor();
    const details = await openDetails(page);
    const line = details.getByRole("listitem").filter({ hasText: nodes[1].address });
    await line.getByText("refused", { exact: true }).waitFor();
    await line.getByText(/last answered \d+(\.\d+)? (ms|s|min) .*ago|last answered .* ago/).waitFor();
    await page.getByText("max = 50,000 · cluster view (1 of 2 nodes)").waitFor();
    expect((await new Chart(page).box()).y, "the picture stays in its place").toBe(y);
    await expectAccessible(page, "a node has stopped");
    await page.keyboard.press("Escape");
    await nodes[1].resume();
    await refreshUntil(page, async () => (await top.getByText("Start n2 again.").count()) === 0);
    await page.getByText("max = 100,000 · cluster view (2 of 2 nodes)").waitFor();
  });

  test("has all data of a node that is back, even if the node has no new traffic", async () => {
    const early = (columns: number[], phase: number): Counted => {
      const { rows, ...rest } = half(columns, phase);
      const values = (row: number[]) => (phase === 0 ? row : row.map((count, at) => (at < 6 ? count : 0)));
      return { ...rest, rows: rows.map((row) => ({ ...row, values: values(row.values.map(Number)) })) };
    };
    const { nodes, url } = await cluster(early);
    await nodes[1].stop();
    const page = await show(url);
    await page.getByText("max = 50,000 · cluster view (1 of 2 nodes)").waitFor();
    await nodes[1].resume();
    await refreshUntil(page, () => page.getByText("(2 of 2 nodes)").isVisible());
    await page.getByText("max = 100,000 · cluster view (2 of 2 nodes)").waitFor();
  });

  test("has no old columns after the daemon has restarted", async () => {
    let whole: Counted[] = [];
    const late = (columns: number[], phase: number): Counted => {
      whole = [...whole, half(columns, phase)];
      const { rows, ...rest } = half(columns, phase);
      return {
        ...rest,
        rows: rows.map((row) => ({ ...row, values: row.values.map((count, at) => (at < 6 ? 0 : count)) })),
      };
    };
    const { nodes, url, daemon: first } = await cluster(late);
    const page = await show(url);
    await page.getByText("max = 2,048 · cluster view (2 of 2 nodes)").waitFor();
    for (const [index, node] of nodes.entries()) node.counted = whole[index];
    await first.stop();
    await daemon(configuration(nodes, NO_BREAKER), new URL(url).host);
    await refreshUntil(page, () => page.getByText("max = 100,000 · cluster view (2 of 2 nodes)").isVisible());
  });

  test("lists the state of all nodes when they have stopped, and when the daemon has stopped, too", async () => {
    const { nodes, url, daemon: first } = await cluster();
    const page = await show(url);
    await page.getByText("2 of 2 nodes", { exact: true }).waitFor();
    await Promise.all(nodes.map((node) => node.stop()));
    await refresh(page);
    const alert = page
      .getByRole("region", { name: "Stale picture" })
      .filter({ hasText: "No node answered. This picture is" });
    for (const { address } of nodes) {
      const line = alert.getByRole("listitem").filter({ hasText: address });
      await line.getByText(/last answered .+ ago/).waitFor();
    }
    await page.getByText(/^(now )?0 of 2 nodes$/).waitFor();
    await page.getByRole("region", { name: "Nodes" }).getByText("0 of 2 answered").waitFor();
    await expectAccessible(page, "all nodes stopped");
    await expect.poll(() => page.title()).toMatch(/^0 of 2 nodes · /);
    await first.stop();
    await refresh(page);
    await page.getByRole("alert").filter({ hasText: "The daemon can’t be reached" }).waitFor();
    await page.getByText(/^(now )?0 of 2 nodes$/).waitFor();
    await page.getByRole("region", { name: "Nodes" }).getByText("0 of 2 answered last time").waitFor();
    await expect.poll(() => page.title()).toMatch(/^stale · 0 of 2 nodes · /);
  });

  test("names the members of the cluster that were not asked, and says what to do", async () => {
    const { url } = await cluster();
    const page = await show(url);
    await page.getByText("2 of 2 nodes", { exact: true }).waitFor();
    await page.context().route("**/keyviz/matrix?*", async (route) => {
      const response = await route.fetch();
      const answer = (await response.json()) as { fanout: object };
      Object.assign(answer.fanout, { complete: false, unlisted: ["n4"] });
      await route.fulfill({ response, json: answer });
    });
    await refresh(page);
    await page.getByText("n4 is not asked.").waitFor();
    const details = await openDetails(page);
    await details.getByText("Not asked: n4. Add its admin address to fanout.peers").waitFor();
    expect(await page.getByText("2 of 2 nodes, 1 not asked", { exact: true }).getAttribute("class")).toContain(
      "pill-amber",
    );
    const line = page.getByRole("region", { name: "Nodes" }).getByRole("listitem").filter({ hasText: "n4" });
    await line.getByText("not asked").waitFor();
    await expect.poll(() => page.title()).toMatch(/^2 of 2 nodes, 1 not asked · /);
    await expectAccessible(page, "members that were not asked");
  });

  test("does not get wider than the screen if a node sends a long error", async () => {
    const { nodes, url } = await cluster();
    nodes[1].refusal = { status: 500, code: "x".repeat(900), message: "y".repeat(900) };
    const page = await show(url, "range=all", { viewport: { width: 700, height: 700 } });
    await page.getByText("n2 sends no data.").waitFor();
    await openDetails(page);
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(700);
  });

  test("is grey and shows its age while the daemon is stopped", async () => {
    const { nodes, url, daemon: first } = await cluster();
    const page = await show(url);
    const filter = () => new Chart(page).host.locator("canvas").evaluate((canvas) => getComputedStyle(canvas).filter);
    await page.getByText("Live").waitFor();
    expect(await filter()).toBe("none");
    await first.stop();
    await refresh(page);
    const alert = page
      .getByRole("region", { name: "Stale picture" })
      .filter({ hasText: "The daemon can’t be reached" });
    await alert.getByText(/This picture is .+ old \(from \d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC/).waitFor();
    await page.getByText("Stale").waitFor();
    await expect.poll(() => page.title()).toMatch(/^stale · Key/);
    await page.getByText("100,000").first().waitFor();
    await expect.poll(filter).toContain("grayscale");
    await expectAccessible(page, "stale");
    await daemon(configuration(nodes, NO_BREAKER), new URL(url).host);
    await refreshUntil(page, async () => (await alert.count()) === 0);
    await page.getByText("Live").waitFor();
    await expect.poll(filter).toBe("none");
  });

  test("keeps warnings about a node's rows, although polls ask only for a few columns", async () => {
    const other = (columns: number[], phase: number): Counted => {
      const { rows, ...rest } = half(columns, phase);
      // This row has traffic only in the first two columns, so later answers do not have it.
      const early = columns.map((_, at) => (at < 2 ? 1 : 0));
      const odd = { bucket_id: "route:9", start: phase === 0 ? "x" : "y", values: early };
      return { ...rest, rows: [...rows, odd] };
    };
    const { nodes, url } = await cluster(other);
    const page = await show(url);
    const warning = page.getByRole("region", { name: "Nodes" }).getByText("catalog_divergence");
    await warning.waitFor();
    const [first, before] = [await arrived(page), nodes[1].asked.length];
    for (const node of nodes) node.counted.rows = node.counted.rows.slice(0, -1);
    await refreshUntil(page, async () => nodes[1].asked.length > before);
    expect(nodes[1].asked.at(-1)?.get("from_unix_ms"), "it was asked only for a few columns").toMatch(/^\d+$/);
    await expect.poll(() => arrived(page)).not.toBe(first);
    expect(await warning.count()).toBe(1);
  });

  test("shows the nodes of the picture and the nodes that answer now, if these are fewer", async () => {
    const { nodes, url, daemon: first } = await cluster();
    await nodes[1].stop();
    const page = await show(url);
    await page.getByRole("heading", { name: /does not answer$/ }).waitFor();
    await nodes[0].stop();
    await refresh(page);
    const alert = page
      .getByRole("region", { name: "Stale picture" })
      .filter({ hasText: "No node answered. This picture is" });
    await alert.getByText("The picture has data from 1 of 2 nodes.").waitFor();
    await page.getByText("now 0 of 2 nodes", { exact: true }).waitFor();
    expect(await page.getByRole("heading", { name: /does not answer$/ }).count()).toBe(0);
    await expectAccessible(page, "fewer nodes than in the picture");
    await first.stop();
    await refresh(page);
    const unreachable = page
      .getByRole("region", { name: "Stale picture" })
      .filter({ hasText: "The daemon can’t be reached" });
    await unreachable.getByText("The picture has data from 1 of 2 nodes.").waitFor();
    await unreachable
      .getByRole("listitem")
      .filter({ hasText: nodes[1].address })
      .getByText("refused", { exact: true })
      .waitFor();
  });

  test("does not call old data live or current", async () => {
    const { url } = await cluster((columns, phase) =>
      half(
        columns.map((column) => column - 25 * MINUTE),
        phase,
      ),
    );
    const page = await show(url);
    await page.getByText(/^Old data · newest 2[5-9] min( \d+ s)? ago$/).waitFor();
    await page.getByRole("heading", { name: /^Hottest at (\w+ \d+ )?\d\d:\d\d$/ }).waitFor();
    await expectAccessible(page, "old data");
  });

  test("is still there after a request for another series has failed", async () => {
    const { url, daemon: first } = await cluster();
    const page = await show(url);
    await page.getByText("2 of 2 nodes", { exact: true }).waitFor();
    await first.stop();
    await page.getByRole("radio", { name: "Reads" }).check();
    await page.getByRole("heading", { name: "The daemon can’t be reached" }).waitFor();
    await page.getByText("No picture · last answer").waitFor();
    const last = page.getByRole("region", { name: "Nodes" }).getByRole("img", { name: "answered last time" });
    expect(await last.count()).toBe(2);
    await expectAccessible(page, "no picture after a failed request");
    await page.goBack();
    await page.getByText("max = 100,000 · cluster view (2 of 2 nodes)").waitFor();
    await page.getByText("Stale").waitFor();
    expect(await page.getByRole("radio", { name: "Writes" }).isChecked()).toBe(true);
  });

  test("says that an answer is overdue, and asks again on another connection", async () => {
    const { url } = await cluster();
    const page = await show(url);
    await stopPolls(page);
    await page.getByText("2 of 2 nodes", { exact: true }).waitFor();
    const held: Route[] = [];
    await page.context().route("**/keyviz/matrix?*", (route) => void held.push(route));
    await refresh(page);
    const banner = page.getByRole("region", { name: "Stale picture" });
    await banner.getByText("The daemon has not answered yet.").waitFor();
    await expect.poll(() => held.length).toBe(2);
    await refresh(page);
    await expect.poll(() => held.length, { message: "“Refresh now” sends the request again at once" }).toBe(3);
    await held[2].continue();
    await banner.waitFor({ state: "detached" });
    await page.getByText(/^Paused · /).waitFor();
  });

  test("says that the pinned cell is not in the picture", async () => {
    const columns = minutes();
    const { url } = await cluster((_, phase) => half(columns, phase));
    const days = 5 * 24 * 60 * MINUTE;
    const time = Math.floor((Date.now() - days) / MINUTE) * MINUTE;
    const page = await show(url, `range=all&cell=${time}@route:2`);
    const text = new Date(time).toISOString().slice(0, 19).replace("T", " ");
    await page.getByText(`This picture does not have the window that ended ${text} UTC`).waitFor();
    await closePage();
    const again = await show(url, `range=1h&cell=${columns[0] - 30 * MINUTE}@route:2`);
    await again.getByText("This picture does not have the window that ended").waitFor();
  });

  test("shows the cell whose window has the time of a link", async () => {
    const columns = minutes();
    const { url } = await cluster((_, phase) => half(columns, phase));
    const page = await show(url, `range=1h&cell=${columns[5] + 1}@route:2`);
    const pinned = page.getByRole("region", { name: "Pinned cell" });
    await pinned.getByRole("button", { name: "Show its nodes and hot keys" }).waitFor();
  });
});
