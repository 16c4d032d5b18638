// Measures the page with 1,024 rows × 1,440 columns, and compares the results with their targets (`make bench-page`).
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Browser, Page, Request } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { close, launch, open, type Watched } from "./support/browser";
import { Chart } from "./support/chart";
import { large } from "./support/large";
import { slowLink } from "./support/link";
import { Node } from "./support/node";
import { install, type Probe } from "./support/probe";
import { type Daemon, startDaemon } from "./support/program";
import { configuration } from "./support/sample";

declare const probe: Probe;

const FRAMES = 240;
const HOVERS = 300;
const REPEATS = 9;
const VIEWPORT = { width: 1280, height: 800 };

interface Figure {
  what: string;
  value: number;
  unit: string;
  target?: number;
  /** The target is a minimum, not a maximum. */
  atLeast?: boolean;
}

const figures: Figure[] = [];
let node: Node;
let daemon: Daemon;
let browser: Browser;
let watched: Watched;
let page: Page;

beforeAll(async () => {
  node = await Node.start("n1", large());
  daemon = await startDaemon(configuration([node], 'fanout.timeout = "60s"\n'));
  browser = await launch();
  watched = await open(browser, daemon.url, { viewport: VIEWPORT });
  page = watched.page;
  page.setDefaultTimeout(120_000);
  await page.addInitScript(install);
  await page.addInitScript(() => localStorage.setItem("keyviz.refresh", "0"));
});
afterAll(async () => {
  await close(watched);
  await Promise.all([browser.close(), daemon.stop(), node.stop()]);
});

const median = (values: number[]) => values.toSorted((a, b) => a - b)[values.length >> 1];
const p95 = (values: number[]) => values.toSorted((a, b) => a - b)[Math.floor(values.length * 0.95)];

/**
 * Loads the page again, and measures the time until the first picture: `whole` from the last byte of the answer, `main`
 * from the worker's message. Returns null if Playwright missed the worker's request.
 */
async function firstPaint(): Promise<{ whole: number; main: number } | null> {
  const isAnswer = (request: Request) => request.url().includes("/keyviz/matrix");
  const answered = page.waitForEvent("requestfinished", { predicate: isAnswer, timeout: 20_000 }).catch(() => null);
  await page.goto(`${daemon.url}/admin/keyviz/?${Math.random()}#range=all`);
  const request = await answered;
  if (!request) return null;
  const { startTime, responseEnd } = request.timing();
  await page.getByText("1,024 rows × 1,440 columns").waitFor();
  await expect.poll(() => page.evaluate(() => probe.drawn.length), { timeout: 60_000 }).toBeGreaterThan(0);
  const [origin, received, drawn] = await page.evaluate(() => {
    const after = probe.drawn.filter((at) => at > probe.received[0]);
    return [performance.timeOrigin, probe.received[0], after[0]];
  });
  return { whole: origin + drawn - (startTime + responseEnd), main: drawn - received };
}

test("the first paint", async () => {
  const runs: { whole: number; main: number }[] = [];
  for (let tries = 0; runs.length < 5 && tries < 8; tries++) {
    const run = await firstPaint();
    if (run) runs.push(run);
  }
  figures.push({
    what: "data → first paint, decoding included",
    value: median(runs.map(({ whole }) => whole)),
    unit: "ms",
    target: 120,
  });
  figures.push({ what: "  of that after decoding", value: median(runs.map(({ main }) => main)), unit: "ms" });
});

test("another scale", async () => {
  await page.mouse.move(2, 2);
  const times = await page.evaluate(async (repeats) => {
    const names = ["linear", "quantile", "log"];
    const found: number[] = [];
    for (let run = 0; run < repeats; run++) {
      const select = document.querySelector('option[value="quantile"]')?.closest("select") as HTMLSelectElement;
      select.value = names[run % 3];
      probe.takeWork();
      const before = probe.drawn.length;
      const begin = performance.now();
      select.dispatchEvent(new Event("change", { bubbles: true }));
      await Promise.resolve();
      const handled = performance.now() - begin;
      while (probe.drawn.length === before) await probe.nextFrame();
      found.push(handled + probe.takeWork());
    }
    return found;
  }, REPEATS);
  figures.push({ what: "recolour", value: median(times), unit: "ms", target: 16 });
});

test("a letter in the search", async () => {
  const times = await page.evaluate(async (repeats) => {
    const search = document.querySelector<HTMLInputElement>("input[type=search]") as HTMLInputElement;
    const found: number[] = [];
    for (let run = 0; run < repeats; run++) {
      // First a large part of the rows, then all of them again.
      search.value = run % 2 ? "" : "route:1";
      probe.takeWork();
      const before = probe.drawn.length;
      const begin = performance.now();
      search.dispatchEvent(new InputEvent("input", { bubbles: true }));
      await Promise.resolve();
      const handled = performance.now() - begin;
      while (probe.drawn.length === before) await probe.nextFrame();
      found.push(handled + probe.takeWork());
    }
    return found;
  }, REPEATS + 1);
  figures.push({ what: "a letter in the search", value: median(times), unit: "ms" });
});

/** Turns the wheel in each frame, forwards and backwards. */
function turn(frames: number, sideways: boolean): Promise<{ rate: number; work: number[] }> {
  return page.evaluate(
    async ([frames, sideways]) => {
      const chart = document.querySelector("[role=application]") as HTMLElement;
      const { x, y, width, height } = chart.getBoundingClientRect();
      const at = {
        clientX: x + width * 0.45,
        clientY: y + height * 0.45,
        bubbles: true,
        cancelable: true,
        ctrlKey: true,
      };
      const work: number[] = [];
      await probe.nextFrame();
      const begin = performance.now();
      for (let frame = 0; frame < frames; frame++) {
        const delta = (frame % 60 < 30 ? -1 : 1) * 40;
        probe.takeWork();
        const start = performance.now();
        chart.dispatchEvent(
          new WheelEvent("wheel", { ...at, deltaX: sideways ? delta : 0, deltaY: sideways ? 0 : delta }),
        );
        await Promise.resolve();
        const handled = performance.now() - start;
        await probe.nextFrame();
        work.push(handled + probe.takeWork());
      }
      return { rate: (frames * 1000) / (performance.now() - begin), work };
    },
    [frames, sideways] as const,
  );
}

test("zoom and pan", async () => {
  const zoom = await turn(FRAMES, false);
  await page.keyboard.press("+");
  await page.keyboard.press("+");
  const pan = await turn(FRAMES, true);
  await page.keyboard.press("0");
  figures.push({ what: "zoom", value: zoom.rate, unit: "frames/s", target: 55, atLeast: true });
  figures.push({ what: "zoom, p95 of the work in a frame", value: p95(zoom.work), unit: "ms", target: 10 });
  figures.push({ what: "pan", value: pan.rate, unit: "frames/s", target: 55, atLeast: true });
  figures.push({ what: "pan, p95 of the work in a frame", value: p95(pan.work), unit: "ms", target: 10 });
});

test("hover", async () => {
  const times = await page.evaluate(async (hovers) => {
    const chart = document.querySelector("[role=application]") as HTMLElement;
    const { x, y, width, height } = chart.getBoundingClientRect();
    const found: number[] = [];
    for (let step = 0; step < hovers; step++) {
      const [across, down] = [0.3 + 0.5 * ((step * 0.618) % 1), 0.2 + 0.6 * ((step * 0.382) % 1)];
      const at = { clientX: x + width * across, clientY: y + height * down, bubbles: true };
      const begin = performance.now();
      chart.dispatchEvent(new PointerEvent("pointermove", at));
      await Promise.resolve();
      found.push(performance.now() - begin);
      // Browsers report at most one pointer movement per frame.
      await probe.nextFrame();
    }
    return found;
  }, HOVERS);
  figures.push({ what: "hover, mean", value: times.reduce((a, b) => a + b) / times.length, unit: "ms", target: 1 });
  figures.push({ what: "  of that p95", value: p95(times), unit: "ms" });
});

test("memory and size", async () => {
  const most = (VIEWPORT.width * VIEWPORT.height * 4) / 2 ** 20;
  const held = await page.evaluate(() => probe.canvasBytes());
  figures.push({ what: "canvases", value: held / 2 ** 20, unit: "MiB", target: most });
  const paths = await page.evaluate(() =>
    performance.getEntriesByType("resource").map(({ name }) => new URL(name).pathname),
  );
  const assets = new Set(paths.filter((path) => /\.(js|css)$/.test(path)));
  let bytes = 0;
  for (const path of assets) {
    const answer = await fetch(daemon.url + path, { method: "HEAD", headers: { "Accept-Encoding": "gzip" } });
    bytes += Number(answer.headers.get("content-length"));
  }
  expect(assets.size).toBeGreaterThan(1);
  figures.push({ what: "JavaScript and CSS, gzipped", value: bytes / 1024, unit: "KiB", target: 80 });
  expect(await new Chart(page).host.count()).toBe(1);
});

/** Opens a day with an empty cache. Returns the milliseconds from the start until the headline, and until the picture. */
async function openDay(url: string): Promise<[headline: number, picture: number]> {
  // Without routes, which would let Playwright handle each request.
  const context = await browser.newContext({ viewport: VIEWPORT });
  const page = await context.newPage();
  await page.addInitScript(install);
  await page.addInitScript(() => {
    const observer = new MutationObserver(() => {
      if (!document.querySelector(".answer h2")) return;
      observer.disconnect();
      requestAnimationFrame(() => performance.mark("headline"));
    });
    observer.observe(document, { childList: true, subtree: true });
  });
  await page.goto(`${url}/admin/keyviz/#range=24h`);
  const times = () => [performance.getEntriesByName("headline")[0]?.startTime, probe.drawn[0]];
  await expect
    .poll(async () => (await page.evaluate(times)).every(Boolean), { interval: 500, timeout: 60_000 })
    .toBe(true);
  await page.getByText(/^1,024 rows × 1,4\d\d columns/).waitFor();
  const [headline, picture] = await page.evaluate(times);
  await context.close();
  return [headline, picture];
}

test("over a slow link", async () => {
  // With a history, as the package sets it up.
  const folder = mkdtempSync(join(tmpdir(), "keyviz-bench-"));
  const recorder = await startDaemon(configuration([node], `fanout.timeout = "60s"\nhistory.dir = "${folder}"\n`));
  const link = await slowLink(recorder.url, 20e6, 50);
  try {
    const recorded = async () => {
      const answer = await fetch(`${recorder.url}/admin/api/v1/keyviz/config`);
      return ((await answer.json()) as { history: { last_write: string | null } }).history.last_write;
    };
    await expect.poll(recorded, { timeout: 200_000, interval: 1000 }).toBeTruthy();
    const runs: number[][] = [];
    while (runs.length < 5) runs.push(await openDay(link.url));
    const [headline, picture] = [0, 1].map((nth) => median(runs.map((run) => run[nth])));
    figures.push({ what: "20 Mbit/s, 50 ms: the headline", value: headline, unit: "ms", target: 1000 });
    figures.push({ what: "20 Mbit/s, 50 ms: the picture of a day", value: picture, unit: "ms", target: 2000 });
  } finally {
    await Promise.all([link.stop(), recorder.stop()]);
    rmSync(folder, { recursive: true });
  }
});

afterAll(() => {
  console.log(`\n${"1,024 rows × 1,440 columns, Chromium without a GPU".padEnd(52)}measured      target\n`);
  for (const { what, value, unit, target, atLeast } of figures) {
    const met = target === undefined || (atLeast ? value >= target : value <= target);
    const text = `${value.toFixed(value < 10 ? 2 : 1)} ${unit}`;
    const wanted = target === undefined ? "" : `${atLeast ? "≥" : "≤"} ${target.toFixed(target % 1 ? 1 : 0)} ${unit}`;
    console.log(`${what.padEnd(44)}${text.padStart(16)}  ${wanted.padEnd(16)}${met ? "" : "MISSED"}`);
  }
});
