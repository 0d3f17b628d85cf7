// What the browser tests share: a cluster per worker, logged-in windows, and checks that apply to every page.
import AxeBuilder from "@axe-core/playwright";
import { test as base, expect, type BrowserContext, type Page } from "@playwright/test";
import { join } from "node:path";
import { Cluster, type Role } from "./cluster";

export { expect };

/** Markup, a terminal escape sequence and a right-to-left override, all of which must stay text. */
export const HOSTILE = "<img src=x onerror=alert(1)><script>alert(2)</script>\"'&\u001b[31m\u202e";

/** The agents sample the real host. With this configuration, its state raises no alerts. */
export const QUIET_HOST = `[rules]
disabled = ["CpuUsageHigh", "High CPU Usage", "HighMemoryUsage", "High Python Memory Usage", "DiskUsageHigh",
  "DiskFullIn4Hours", "FilesystemReadOnly", "SystemdUnitFailed", "FilesystemFull", "InodeUsageHigh",
  "FilesystemInaccessible", "OomKilled",
  "InodesExhausted", "SystemdUnitCrashLooping", "SystemdUnitStuck", "MemoryErrorsUncorrected", "HostLimitReached"]
`;

const SECTION_OF = {
  Nodes: "Fleet",
  Quorums: "Fleet",
  Rollouts: "Fleet",
  Services: "Services",
  Map: "Services",
  Alerts: "Alerts",
  Maintenance: "Alerts",
  Rules: "Alerts",
  Dashboards: "Data",
  Logs: "Data",
  Changes: "Data",
  Explore: "Data",
};

interface Fixtures {
  /** Opens a route, such as `#/alerts`, in a window of its own. The test fails if the page logs an error. */
  open: (route: string, role?: Role | null, url?: string) => Promise<Page>;
}

/** Tests share their worker's cluster, so each one leaves it healthy. */
export const test = base.extend<Fixtures, { cluster: Cluster; config: string; agentConfig: string }>({
  config: ["", { scope: "worker", option: true }],
  agentConfig: ["", { scope: "worker", option: true }],
  cluster: [
    async ({ config, agentConfig }, use) => {
      const cluster = new Cluster(agentConfig);
      try {
        await cluster.start(config);
        await use(cluster);
      } finally {
        await cluster.stop();
      }
    },
    { scope: "worker", timeout: 120_000 },
  ],
  open: async ({ browser, cluster }, use) => {
    const [contexts, problems]: [BrowserContext[], string[]] = [[], []];
    await use(async (route, role = "admin", url = cluster.url) => {
      const { origin, pathname } = new URL(url);
      const localStorage = role ? [{ name: `quorate-session ${pathname}`, value: await cluster.token(role) }] : [];
      const context = await browser.newContext({ storageState: { cookies: [], origins: [{ origin, localStorage }] } });
      contexts.push(context);
      await serveLocalBuild(context);
      context.on("weberror", (error) => problems.push(String(error.error().stack)));
      context.on("dialog", (dialog) => problems.push(`a script opened a dialog: ${dialog.message()}`));
      context.on("console", (message) => {
        // The page handles failed requests, but Chromium logs them too.
        const isRequest = /^(Failed to load resource|WebSocket connection)/.test(message.text());
        if (message.type() === "error" && !isRequest) problems.push(message.text());
      });
      context.on("response", (response) => {
        if (response.status() === 403) problems.push(`the page sent a forbidden request: ${response.url()}`);
      });
      const page = await context.newPage();
      await page.goto(url + route);
      return page;
    });

    // Pages poll, so a test's route handler may still be reading a response that closing would dispose.
    const pages = contexts.flatMap((context) => context.pages());
    await Promise.all(pages.map((page) => page.unrouteAll({ behavior: "ignoreErrors" })));
    await Promise.all(contexts.map((context) => context.close()));
    expect(problems).toEqual([]);
  },
});

/** Opens a page by the menu of a wide window, from any section. */
export async function goTo(page: Page, label: keyof typeof SECTION_OF): Promise<void> {
  await page.getByRole("navigation", { name: "Main" }).getByRole("link", { name: SECTION_OF[label] }).click();
  await page.getByRole("navigation", { name: "Section" }).getByRole("link", { name: label }).click();
}

/** Checks that axe finds nothing serious, and that a phone would not have to scroll sideways. */
export async function expectUsable(page: Page): Promise<void> {
  await expect(page.locator("[aria-busy=true]")).toHaveCount(0);
  const { violations } = await new AxeBuilder({ page }).options({ resultTypes: ["violations"] }).analyze();
  const serious = violations.filter(({ impact }) => impact === "serious" || impact === "critical");
  expect(serious.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.html).join(" ")}`)).toEqual([]);
  const size = page.viewportSize();
  await page.setViewportSize({ width: 360, height: 740 });
  await expect.poll(() => page.evaluate("document.documentElement.scrollWidth")).toBeLessThanOrEqual(360);
  if (size) await page.setViewportSize(size);
}

/** With QUORATE_WEB_DIST, the files come from that directory, which saves rebuilding the aggregator. */
export async function serveLocalBuild(context: BrowserContext): Promise<void> {
  const dist = process.env.QUORATE_WEB_DIST;
  if (!dist) return;
  await context.route(/\/page\/[^/]+$/, (route) =>
    route.fulfill({ path: join(dist, "page", route.request().url().split("/").at(-1) ?? "") }),
  );
  await context.route(
    (url) => url.pathname.endsWith("/") && !url.pathname.endsWith("/public/"),
    async (route) => {
      const policy = (await route.fetch()).headers()["content-security-policy"] ?? "";
      await route.fulfill({ path: join(dist, "index.html"), headers: { "content-security-policy": policy } });
    },
  );
}

/**
 * Call this before a route that ends. With its last route, Playwright turns interception off, and a request that starts
 * at that moment never completes.
 */
export async function keepIntercepting(page: Page): Promise<void> {
  await page.context().route("**/*", (route) => route.fallback());
}
