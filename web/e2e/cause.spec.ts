// From a cell to its cause: nodes, hot keys and leaders. The test answers these questions in place of the daemon.
import type { Page } from "playwright-core";
import { describe, expect, test } from "vitest";
import { expectAccessible } from "./support/axe";
import { Chart } from "./support/chart";
import { arrived, fixtures, refresh } from "./support/fixtures";
import { MINUTE, minutes } from "./support/sample";
import { showPeak } from "./support/tools";

const { cluster, show } = fixtures();

const base64 = (key: string) => Buffer.from(key).toString("base64");

interface Answer {
  status?: number;
  json: object;
}

/** Answers the path in place of the daemon. Returns the list of the queries. */
async function answer(page: Page, path: string, reply: Answer): Promise<URLSearchParams[]> {
  const asked: URLSearchParams[] = [];
  await page.context().route(`**/admin/api/v1/${path}*`, async (route) => {
    asked.push(new URL(route.request().url()).searchParams);
    await route.fulfill(reply);
  });
  return asked;
}

/** Two nodes that answered, and one that did not. */
const fanout = (addresses: string[]) => ({
  nodes: [...addresses, "10.0.0.9:8080"].map((node, at) => ({ node, node_id: `n${at + 1}`, ok: at < 2, role: "peer" })),
  unlisted: [],
  responded: 2,
  expected: 3,
  complete: false,
});

const hotKeys = (addresses: string[], time: number) => ({
  keys: [{ key_b64: base64("!redis|str|cart:17"), count: 60 }],
  users: [
    { key_b64: base64("cart:17"), count: 70, name: "cart:17 (hash)", requests: 1800 },
    { key_b64: base64("cart:18"), count: 110, name: "cart:18", requests: 300 },
  ],
  shape: "one_key",
  total: 200,
  total_requests: 3000,
  step_ms: 60_000,
  sampled_n: 100,
  snapshot_at: new Date(time).toISOString(),
  fanout: fanout(addresses),
});

const card = (page: Page) => page.getByRole("region", { name: "Pinned cell" });

describe("a click on a cell", () => {
  test("shows the nodes that counted it, its hot keys and its leader, and asks only once", async () => {
    const { nodes, url } = await cluster();
    const addresses = nodes.map(({ address }) => address);
    const page = await show(url);
    await answer(page, "cluster", { json: { groups: [{ group_id: 2, leader_id: "n2" }] } });
    const windows = addresses.map((node, at) => ({ node, value: at === 0 ? 75_000 : 25_000, counted: true }));
    const cells = await answer(page, "keyviz/cell", { json: { value: 100_000, windows, fanout: fanout(addresses) } });
    const keys = await answer(page, "keyviz/hotkeys", { json: hotKeys(addresses, Date.now() + MINUTE) });
    await page.reload();
    await showPeak(page);
    const parts = card(page).getByRole("region", { name: "Counted by" });
    await parts.getByRole("listitem").filter({ hasText: addresses[0] }).getByText("75%").waitFor();
    await parts.getByText("Incomplete: no answer from 10.0.0.9:8080.").waitFor();
    const hot = card(page).getByRole("region", { name: "Hot keys" });
    await hot.getByText("One key has at least half of the writes. Let its client").waitFor();
    await hot.getByRole("listitem").filter({ hasText: "cart:17 (hash)" }).getByText("30/s 60%").waitFor();
    await hot.getByText("not from the time of this cell").waitFor();
    await card(page).getByText("group 2, leader now n2 (127.0.0.1), term 7").waitFor();
    await expectAccessible(page, "the cause of a cell");
    const before = await arrived(page);
    await refresh(page);
    await expect.poll(() => arrived(page)).not.toBe(before);
    expect([cells.length, keys.length]).toEqual([1, 1]);
    expect(Object.fromEntries(keys[0])).toEqual({ series: "writes", bucket_id: "route:2", top: "256" });
    expect(Object.fromEntries(cells[0])).toMatchObject({ series: "writes", bucket_id: "route:2", step_ms: "60000" });
  });

  test.each([
    [403, "forbidden", "Because of a test."],
    [404, "no_snapshot", "No hot keys are known for this range and time"],
  ])("explains the error %i %s", async (status, error, text) => {
    const { url } = await cluster();
    const page = await show(url);
    await answer(page, "keyviz/hotkeys", { status, json: { error, message: "because of a test" } });
    await answer(page, "keyviz/cell", {
      status: 404,
      json: { error: "not_found", message: "no node has this window" },
    });
    await showPeak(page);
    await card(page).getByText(text).waitFor();
    await card(page).getByText("No node has this window.").waitFor();
  });

  test("is needed: a link to a cell does not ask the nodes", async () => {
    const { url } = await cluster();
    const page = await show(url, `cell=${minutes().at(-3)}@route:2`);
    const cells = await answer(page, "keyviz/cell", { status: 404, json: { error: "not_found", message: "gone" } });
    const button = card(page).getByRole("button", { name: "Show its nodes and hot keys" });
    await button.waitFor();
    expect(cells).toEqual([]);
    await button.click();
    await card(page).getByText("Gone.").waitFor();
  });
});

describe("the view of one node", () => {
  /** Answers as a daemon that asks only `node`. Others are not known. */
  async function answerFor(page: Page, node: string): Promise<void> {
    await page.context().route("**/keyviz/matrix?*node=*", async (route) => {
      const url = new URL(route.request().url());
      if (url.searchParams.get("node") !== node) {
        await route.fulfill({ status: 400, json: { error: "invalid_query", message: `node must be ${node}` } });
        return;
      }
      url.searchParams.delete("node");
      const response = await route.fetch({ url: url.href });
      const json = (await response.json()) as { fanout: { nodes: { node: string }[] } };
      const nodes = json.fanout.nodes.filter((one) => one.node === node);
      Object.assign(json.fanout, { nodes, responded: 1, expected: 1 });
      await route.fulfill({ response, json });
    });
  }

  test("is part of the address, and says that it is only one node", async () => {
    const { nodes, url } = await cluster();
    const { address } = nodes[1];
    const page = await show(url);
    await answerFor(page, address);
    const select = page.getByRole("combobox", { name: "Nodes" });
    await select.selectOption(address);
    await page.getByText("one node’s view").waitFor();
    await page.getByText(`view of ${address} only`).waitFor();
    await expect.poll(() => new URL(page.url()).hash).toContain(`node=${encodeURIComponent(address)}`);
    expect(await select.locator("option").count(), "the others can still be chosen").toBe(3);
    await expectAccessible(page, "one node");
    await select.selectOption("");
    await page.getByText("cluster view (2 of 2 nodes)").waitFor();
  });

  test("of a node that is gone leads back to all nodes", async () => {
    const { nodes, url } = await cluster();
    const page = await show(url);
    await answerFor(page, nodes[0].address);
    // Not with a reload: the first page may already have taken the node out of its address.
    await page.goto("about:blank");
    await page.goto(`${url}/admin/keyviz/#range=all&node=10.0.0.7:8080`);
    await page.getByText("10.0.0.7:8080 is not in the list of nodes any more, so you see all nodes").waitFor();
    await page.getByText("cluster view (2 of 2 nodes)").waitFor();
    await expect.poll(() => new URL(page.url()).hash).toBe("#range=all");
    await expectAccessible(page, "a node that is gone");
  });
});

test("a range that was split is grey, and bookkeeping is not the hottest range", async () => {
  const { url } = await cluster();
  const page = await show(url, "range=all&scale=log");
  await page.context().route("**/keyviz/matrix?*", async (route) => {
    const response = await route.fetch();
    const json = (await response.json()) as { column_unix_ms: number[]; rows: { values: number[] }[] };
    const [accounts, orders] = json.rows;
    Object.assign(orders, { bookkeeping: true });
    const values = accounts.values.map((count, at) => (at > 6 ? 0 : count));
    Object.assign(accounts, { values, split_unix_ms: json.column_unix_ms[6] });
    await route.fulfill({ response, json });
  });
  await page.reload();
  await page.getByRole("region", { name: "Hottest now" }).getByText("users|", { exact: true }).waitFor();
  await page.getByRole("row", { name: "orders|" }).getByText("bookkeeping").waitFor();
  const note = /not counted since the split at (\w+ \d+ )?\d\d:\d\d:00; it is counted again when the nodes restart/;
  await page.locator(".legend").getByText(note).waitFor();
  const chart = new Chart(page);
  const middle = await chart.grid();
  const cells = [0, 8].map((column) => middle({ row: 0, column }));
  expect(await chart.coloursAt(cells)).toEqual([
    [16, 16, 22],
    [82, 82, 88],
  ]);
  await page.mouse.move(cells[1].x, cells[1].y);
  await expect.poll(() => chart.announced()).toMatch(note);
  expect(await chart.announced()).toContain("not counted");
  await expectAccessible(page, "split and bookkeeping");
});
