// Starts Chromium, and opens pages that record errors.
import { existsSync, readFileSync } from "node:fs";
import { extname, join } from "node:path";
import { type Browser, type BrowserContextOptions, chromium, type Page, type Route } from "playwright-core";
import { expect } from "vitest";

/** The first one has no windows to draw, so the tests need less time with it. */
const PLACES = [
  "/usr/bin/chromium-headless-shell",
  "/usr/bin/chromium",
  "/usr/bin/chromium-browser",
  "/usr/bin/google-chrome",
];

/** Each test has a window of its own. With these, Chromium 156 needs twice the processor time to open one. */
const WINDOW_FEATURES = [
  "InitialWebUI,PreloadTopChromeWebUI,SpareRendererForSitePerProcess,WebUIReloadButton",
  "WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,WebUIOmniboxPopup",
];

/** Chromium takes only the last list, so ours repeats what matters in Playwright's: these hold input back, or use the network. */
const DISTURBING_FEATURES = [
  "AimEnabled,DestroyProfileOnBrowserClose,HttpsUpgrades,MediaRouter,NetworkTimeServiceQuerying",
  "OptimizationHints,PaintHolding,PreconnectToSearch",
];

/** No sandbox, because tests may run as root. No traffic in the background. */
const FLAGS = [
  "--no-sandbox",
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  "--force-color-profile=srgb",
  `--disable-features=${[...WINDOW_FEATURES, ...DISTURBING_FEATURES].join(",")}`,
];

export function launch(): Promise<Browser> {
  const executablePath = process.env.CHROMIUM ?? PLACES.find(existsSync);
  if (!executablePath) throw new Error("Chromium is not installed; install it, or set CHROMIUM to its path");
  return chromium.launch({ executablePath, args: FLAGS });
}

/** A folder with the built page (`web/dist`). It is tested in place of the page in the binary, which need not be new then. */
const DIST = process.env.KEYVIZ_PAGE;
const TYPES: Record<string, string> = { ".css": "text/css", ".html": "text/html", ".js": "text/javascript" };
/** As in `src/api/page.rs`. */
const POLICY = [
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; worker-src 'self'",
  "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
].join("; ");

function serve(route: Route, folder: string): Promise<void> {
  const name = new URL(route.request().url()).pathname.replace("/admin/keyviz/", "") || "index.html";
  const contentType = TYPES[extname(name)] ?? "image/svg+xml";
  const headers = { "Content-Security-Policy": POLICY };
  return route.fulfill({ body: readFileSync(join(folder, name)), contentType, headers });
}

/** A page and its errors: policy violations, exceptions, requests to other hosts, missing files. */
export interface Watched {
  readonly page: Page;
  readonly faults: string[];
}

const UTC: BrowserContextOptions = { locale: "en-GB", timezoneId: "UTC", viewport: { width: 1280, height: 800 } };

/** Opens a page in its own browser context. It may send requests only to `origin`. */
export async function open(browser: Browser, origin: string, options: BrowserContextOptions = {}): Promise<Watched> {
  const context = await browser.newContext({ ...UTC, ...options });
  // Shorter than the timeout of a test, so that the error says which element was missing.
  context.setDefaultTimeout(60_000);
  // Findings would move the picture while a test points at it. Tests of findings answer themselves.
  await context.route("**/keyviz/findings?*", (route) =>
    route.fulfill({ json: { generated_at: new Date().toISOString(), complete: true, findings: [] } }),
  );
  if (DIST) await context.route("**/admin/keyviz/**", (route) => serve(route, DIST));
  const page = await context.newPage();
  const faults: string[] = [];
  await page.exposeFunction("reportViolation", (what: string) => faults.push(`policy: ${what}`));
  await page.addInitScript(() => {
    document.addEventListener("securitypolicyviolation", (event) => {
      const report = Reflect.get(window, "reportViolation") as (what: string) => void;
      report(`${event.violatedDirective} forbids ${event.blockedURI}`);
    });
  });
  page.on("pageerror", (error) => faults.push(`exception: ${error.message}`));
  page.on("console", (message) => {
    // Tests make requests fail on purpose.
    if (message.type() === "error" && !message.text().startsWith("Failed to load resource")) {
      faults.push(`console: ${message.text()}`);
    }
  });
  context.on("request", (request) => {
    const { protocol, origin: asked } = new URL(request.url());
    if (asked !== origin && !["data:", "blob:"].includes(protocol)) faults.push(`another host: ${request.url()}`);
  });
  context.on("response", (response) => {
    const { pathname } = new URL(response.url());
    if (response.status() >= 400 && !pathname.startsWith("/admin/api/"))
      faults.push(`${response.status()}: ${pathname}`);
  });
  return { page, faults };
}

/** Closes the page, and expects that it had no errors. */
export async function close({ page, faults }: Watched): Promise<void> {
  const found = [...faults];
  // The page may still ask for data.
  await page.context().unrouteAll({ behavior: "ignoreErrors" });
  await page.context().close();
  expect(found).toEqual([]);
}
