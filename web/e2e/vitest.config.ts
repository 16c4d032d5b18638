import { defineConfig } from "vitest/config";

// Runs three files at a time: each starts a Chromium and daemons, and mostly waits for them. The timeouts are much longer
// than usually needed, because the machine may be busy.
export default defineConfig({
  test: {
    include: ["*.spec.ts"],
    maxWorkers: 3,
    // The files share no state, and to load Playwright for each one takes a second of a core.
    isolate: false,
    testTimeout: 300_000,
    hookTimeout: 300_000,
    expect: { poll: { timeout: 60_000 } },
  },
});
