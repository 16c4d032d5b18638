// Uses the page's tools, as a person would.
import type { Page } from "playwright-core";

/** Turns the wheel with Ctrl. Without it, the wheel scrolls the page. */
export async function turnWheel(page: Page, delta: number): Promise<void> {
  await page.keyboard.down("Control");
  // With Ctrl, each pixel counts five times as much, because a pinch on a touchpad is slower.
  await page.mouse.wheel(0, delta / 5);
  await page.keyboard.up("Control");
}

/** Chooses a value in the menu "Settings", such as how often the page asks again. */
export async function setRefresh(page: Page, seconds: string): Promise<void> {
  await page.getByRole("button", { name: "Settings" }).click();
  await page.getByRole("combobox", { name: "Refresh" }).selectOption(seconds);
  await page.keyboard.press("Escape");
}

/**
 * Lets the page ask only when the test makes it. The reload ends a poll that may be on its way: while one is
 * open, "Refresh now" sends nothing.
 */
export async function stopPolls(page: Page): Promise<void> {
  await setRefresh(page, "0");
  await page.reload();
}

/** Chooses what the colours mean. */
export async function setColour(page: Page, by: string): Promise<void> {
  await page.getByRole("combobox", { name: "Colour", exact: true }).selectOption(by);
}

/** Pins the cell with the most traffic of the hottest row. */
export const showPeak = (page: Page) => page.locator(".table-sorted .row-button").first().click();
