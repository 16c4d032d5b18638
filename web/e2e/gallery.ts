// Saves a picture of each scene, at four sizes, light and dark: `npm run gallery`, ONLY="hot_key.*dark" makes a part of them.
import { mkdirSync } from "node:fs";
import { test } from "vitest";
import { INCIDENTS, showApps } from "./support/apps";
import { close, launch, open } from "./support/browser";
import { Chart } from "./support/chart";
import { MINUTE, startCluster } from "./support/sample";
import { SCENES, type Scene, showScene } from "./support/scenes";

const { FOLDER = "../../target/gallery", ONLY = "", PAGE } = process.env;
const SIZES = [
  [1280, 720],
  [1440, 900],
  [1920, 1080],
  [390, 844],
];

test("gallery", async () => {
  mkdirSync(FOLDER, { recursive: true });
  const now = Math.floor(Date.now() / MINUTE) * MINUTE;
  const scenes: Record<string, Omit<Scene, "now"> & { hash?: string; apps?: keyof typeof INCIDENTS }> = {
    recorded: { kind: "hot_key", isRecorded: true },
    compared: { kind: "hot_key", isRecorded: true, hash: "compare=86400000" },
    quiet: {},
    ended: { kind: "hot_key", ended: 2 },
    one_range: { ranges: [""] },
    many_ranges: { ranges: Array.from({ length: 1024 }, (_, at) => `tenant-${String(at).padStart(4, "0")}`) },
    dead_node: { kind: "hot_key", isShort: true },
    stopped: { isShort: true },
    returning: {
      returning:
        "Every day at 02:00 UTC, since 3 December: writes to table orders rise to 400/s for 20 minutes, 35% of all writes.",
    },
    notes: {
      kind: "hot_key",
      notes: { 42: "moved group 1 to n2", 21: "Deployed 4.2", 8: "scaled the shop to 12 pods" },
    },
    ...Object.fromEntries(Object.keys(INCIDENTS).map((apps) => [`apps_${apps}`, { apps }])),
    ...Object.fromEntries(Object.keys(SCENES).map((kind) => [kind, { kind }])),
  };
  const cluster = PAGE ? null : await startCluster();
  const url = PAGE ?? cluster?.daemon.url ?? "";
  const browser = await launch();
  for (const [name, { apps, hash = "", ...scene }] of Object.entries(scenes)) {
    const wanted = SIZES.flatMap(([width, height]) =>
      (["light", "dark"] as const).map((colorScheme) => ({ width, height, colorScheme })),
    ).filter(({ width, colorScheme }) => new RegExp(ONLY).test(`${name}-${width}-${colorScheme}`));
    if (wanted.length === 0) continue;
    const watched = await open(browser, url);
    const { page } = watched;
    await (apps ? showApps(page, now, apps) : showScene(page, { now, ...scene }));
    await page.goto(`${url}/admin/keyviz/#${hash}`);
    for (const { width, height, colorScheme } of wanted) {
      await page.setViewportSize({ width, height });
      await page.emulateMedia({ colorScheme, reducedMotion: "reduce" });
      await new Chart(page).settled();
      await page.screenshot({ path: `${FOLDER}/${name}-${width}-${colorScheme}.png` });
    }
    await close(watched);
  }
  await Promise.all([browser.close(), cluster?.stop()]);
});
