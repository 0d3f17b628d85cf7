// Browser tests against real processes, in the system's Chromium.
import { defineConfig } from "@playwright/test";
import { chromium, TARGET } from "./tests/programs";

// The units of @grafana/data need a global that Node.js has only from version 21.
globalThis.navigator ??= { languages: ["en"] } as unknown as Navigator;

export default defineConfig({
  projects: [
    // The longest file starts first, so that both workers finish together.
    { name: "long-tests", testDir: "tests", testMatch: "stops.spec.ts" },
    { name: "tests", testDir: "tests", testIgnore: "stops.spec.ts" },
    { name: "screenshots", testDir: "tools", testMatch: "screenshots.ts", timeout: 0 },
    { name: "bench", testDir: "tools", testMatch: "bench.ts" },
    { name: "corpus", testDir: "tools", testMatch: "corpus.ts", timeout: 0 },
  ],
  tsconfig: "tests/tsconfig.json",
  outputDir: `${TARGET}/web/results`,
  // A flaky test is a bug.
  retries: 0,
  forbidOnly: true,
  reportSlowTests: null,
  workers: 2,
  timeout: 90_000,
  expect: { timeout: 20_000 },
  reporter: [["list"], ["junit", { outputFile: `${TARGET}/web/junit.xml` }]],
  use: { launchOptions: chromium, viewport: { width: 1360, height: 900 }, actionTimeout: 20_000, timezoneId: "UTC" },
});
