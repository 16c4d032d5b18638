// The "Configuration" view shows the configuration file and its changes.
import type { Browser, Locator, Page, Route } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "vitest";
import { expectAccessible } from "./support/axe";
import { close, launch, open, type Watched } from "./support/browser";
import { type Cluster, configuration, startCluster } from "./support/sample";

let cluster: Cluster;
let browser: Browser;
let watched: Watched;
let page: Page;

beforeAll(async () => {
  browser = await launch();
});
afterAll(() => browser?.close());

beforeEach(async () => {
  cluster = await startCluster();
  watched = await open(browser, cluster.daemon.url);
  page = watched.page;
  await page.goto(`${cluster.daemon.url}/admin/keyviz/`);
  await page.getByRole("button", { name: "Configuration" }).click();
  await page.getByRole("heading", { name: "Generation 1" }).waitFor();
});
afterEach(async () => {
  await close(watched);
  await cluster.stop();
});

/** The value of a key, and where it comes from. */
async function shown(table: string, key: string): Promise<string[]> {
  const row = page
    .getByRole("table", { name: `[${table}]` })
    .getByRole("row")
    .filter({ has: header(key) });
  return row.getByRole("cell").allTextContents();
}

const header = (name: string): Locator => page.getByRole("rowheader", { name, exact: true });

test("each value has its origin, and each peer its state", async () => {
  expect(await shown("fanout", "timeout")).toEqual(["2s", "default"]);
  expect(await shown("auth", "mode")).toEqual(["none", "line 2"]);
  const peers = page.getByRole("table", { name: /Peers/ });
  for (const { address } of cluster.nodes) {
    const row = peers.getByRole("row").filter({ hasText: address });
    await row.getByText("peer", { exact: true }).waitFor();
    await row.getByText("closed", { exact: true }).waitFor();
  }
  await expectAccessible(page, "configuration");
});

test("each peer has its origin, and each source of members its last answer", async () => {
  const members = [{ node_id: "n3", address: "10.0.0.3:50051", url: "http://10.0.0.3:8080" }];
  const at = new Date(Date.now() - 120_000).toISOString();
  await page.context().route("**/keyviz/config", async (route) => {
    const response = await route.fetch();
    const answer = (await response.json()) as { peers: object[] };
    const peers = answer.peers.map((peer, index) => ({ ...peer, from: ["file", "raft"][index] }));
    const membership = [
      { source: "raft 127.0.0.1:50051", ok: false, at: null, error: "connection refused", members: [] },
      { source: "raft 10.0.0.3:50051", ok: true, at, error: null, members },
    ];
    await route.fulfill({ response, json: { ...answer, peers, membership } });
  });
  await page.getByRole("table", { name: /Peers/ }).getByText("membership.raft").waitFor();
  const sources = page.getByRole("table", { name: /member list/ }).getByRole("row");
  const failed = sources.filter({ hasText: "127.0.0.1:50051" });
  expect(await failed.getByRole("cell").allTextContents()).toEqual(["failed connection refused", "never", "none"]);
  const ok = sources.filter({ hasText: "raft 10.0.0.3:50051" });
  await ok.getByText(/^2 min .*ago/).waitFor();
  await ok.getByText("10.0.0.3:50051, admin address http://10.0.0.3:8080").waitFor();
  await expectAccessible(page, "sources of members");
});

test("a peer that answers with an error is failing until it sends a matrix again", async () => {
  const [node] = cluster.nodes;
  const row = page.getByRole("table", { name: /Peers/ }).getByRole("row").filter({ hasText: node.address });
  const card = page.getByRole("region", { name: "Peers", exact: true });
  const refresh = page.getByRole("button", { name: "Refresh now" });
  node.refusal = { status: 500, code: "internal", message: "because of a test" };
  await refresh.click();
  await card.getByText("2 entries, 1 failing").waitFor();
  await row.getByText("because of a test").waitFor();
  await expectAccessible(page, "configuration with a failing peer");
  node.refusal = undefined;
  await refresh.click();
  await row.getByText(/ago \(.+\), answers again$/).waitFor();
  await card.getByText("2 entries", { exact: true }).waitFor();
});

test("an edit of the file appears without a reload of the page", async () => {
  const { daemon, nodes } = cluster;
  daemon.edit(configuration(nodes, 'fanout.timeout = "1s"\n'));
  await page.getByRole("heading", { name: "Generation 2" }).waitFor();
  expect(await shown("fanout", "timeout")).toEqual(["1s", "line 4"]);
  await page.getByText("2 applied, 0 rejected").waitFor();
});

test("an edit with a mistake is shown with its line, and changes nothing", async () => {
  const { daemon, nodes } = cluster;
  daemon.edit(configuration(nodes, "fanout.timeout = 7\n"));
  const alert = page.getByRole("alert").filter({ hasText: "The last edit was rejected. Generation 1 stays active." });
  await alert.waitFor();
  await alert.getByText(/line 4, column \d+/).waitFor();
  await alert.getByText("fanout.timeout", { exact: true }).waitFor();
  expect(await shown("fanout", "timeout")).toEqual(["2s", "default"]);
  await expectAccessible(page, "a rejected edit");
  daemon.edit(configuration(nodes));
  await alert.waitFor({ state: "detached" });
});

test("a key that waits for a restart is listed with both values", async () => {
  const { daemon, nodes } = cluster;
  daemon.edit(configuration(nodes, 'server.control_socket = "control.sock"\n'));
  const row = page
    .getByRole("table", { name: /wait for a restart/ })
    .getByRole("row")
    .filter({ hasText: "control_socket" });
  await row.waitFor();
  await row.getByText("control.sock").waitFor();
  await expectAccessible(page, "waiting for a restart");
});

test("after the daemon has stopped, its configuration is not called active", async () => {
  await page.getByText("active", { exact: true }).waitFor();
  await cluster.daemon.stop();
  await page.getByText("was active", { exact: true }).waitFor();
  const alert = page.getByRole("alert").filter({ hasText: "The daemon can’t be reached" });
  await alert.getByText(/^The values below are from \d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC\.$/).waitFor();
  await expectAccessible(page, "configuration of a stopped daemon");
});

test("if the daemon does not answer any more, its configuration is not called active", async () => {
  await page.getByText("active", { exact: true }).waitFor();
  const held: Route[] = [];
  await page.context().route("**/keyviz/config", (route) => void held.push(route));
  await page.getByText("was active", { exact: true }).waitFor();
  await page.getByRole("alert").filter({ hasText: "The daemon has not answered yet" }).waitFor();
  expect(held.length, "one request at a time").toBeLessThan(4);
  await page.context().unroute("**/keyviz/config");
  await page.getByText("active", { exact: true }).waitFor();
});

test("Esc does not unpin the cell of the heat map", async () => {
  await page.waitForURL(/view=config/);
  await page.goBack();
  await page.getByRole("application", { name: /heat map/i }).focus();
  await page.keyboard.press("ArrowRight");
  await page.keyboard.press("Enter");
  const card = page.getByRole("region", { name: "Pinned cell" });
  await card.waitFor();
  await page.getByRole("button", { name: "Configuration" }).click();
  await page.getByRole("heading", { name: "Generation 1" }).waitFor();
  await page.waitForURL(/view=config/);
  await page.keyboard.press("Escape");
  await page.goBack();
  await card.waitFor();
});

test("the browser's back button leads to the heat map", async () => {
  await page.waitForURL(/view=config/);
  await page.goBack();
  await page.getByRole("application", { name: /heat map/i }).waitFor();
});
