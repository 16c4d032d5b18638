// Checks with axe that the page is accessible.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import type { AxeResults, RunOptions } from "axe-core";
import type { Page } from "playwright-core";
import { expect } from "vitest";

const SOURCE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

/** To describe each element that passes takes long. The themes have the same elements, and differ only in their colours. */
const OPTIONS: Record<"light" | "dark", RunOptions> = {
  light: { resultTypes: ["violations"] },
  dark: { resultTypes: ["violations"], runOnly: ["color-contrast", "link-in-text-block"] },
};

/** Expects no serious or critical problems, in the light and the dark theme. */
export async function expectAccessible(page: Page, state: string): Promise<void> {
  for (const colorScheme of ["light", "dark"] as const) {
    await page.emulateMedia({ colorScheme, reducedMotion: "reduce" });
    expect(await findings(page, OPTIONS[colorScheme]), `${state}, ${colorScheme}`).toEqual([]);
  }
}

async function findings(page: Page, options: RunOptions): Promise<string[]> {
  // Not as a script element: the page's content security policy forbids scripts from elsewhere.
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(SOURCE);
  const { violations } = await page.evaluate((options) => {
    const axe = Reflect.get(window, "axe") as { run(options: RunOptions): Promise<AxeResults> };
    return axe.run(options);
  }, options);
  return violations
    .filter(({ impact }) => impact === "serious" || impact === "critical")
    .flatMap(({ id, nodes }) => nodes.map(({ html, failureSummary }) => `${id}: ${html}\n${failureSummary}`));
}
