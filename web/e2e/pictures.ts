// Makes the README's pictures from the demo of a cluster with elastickv's defaults (`make pictures`).
import { mkdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { close, launch, open } from "./support/browser";
import { Chart } from "./support/chart";
import { startDemo } from "./support/program";

const FOLDER = fileURLToPath(new URL("../../docs/", import.meta.url));
/** Ends below the legend, so that no text is cut through. */
const CLIP = { x: 0, y: 0, width: 1280, height: 776 };

test("light and dark", async () => {
  mkdirSync(FOLDER, { recursive: true });
  const [demo, browser] = await Promise.all([startDemo("--one-range"), launch()]);
  // The daemon knows the hot key when it has recorded some windows.
  const findings = async () => (await fetch(`${demo.url}/admin/api/v1/keyviz/findings`)).text();
  await expect.poll(findings, { timeout: 40_000 }).toContain('"hot_key"');
  const watched = await open(browser, demo.url, { viewport: { width: 1280, height: 800 } });
  const { page } = watched;
  await page.context().unroute("**/keyviz/findings?*");
  await page.goto(`${demo.url}/admin/keyviz/`);
  await page.getByRole("heading", { name: /limit:48213/ }).waitFor();
  await page.getByText("cluster view (3 of 3 nodes)").waitFor();
  await page.mouse.move(2, 2);
  for (const colorScheme of ["light", "dark"] as const) {
    await page.emulateMedia({ colorScheme, reducedMotion: "reduce" });
    await new Chart(page).settled();
    await page.screenshot({ path: `${FOLDER}page-${colorScheme}.png`, animations: "disabled", clip: CLIP });
  }
  await close(watched);
  await Promise.all([browser.close(), demo.stop()]);
});
