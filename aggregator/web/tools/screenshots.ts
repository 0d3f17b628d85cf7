// `make screenshots`: captures every page and view from the demo, healthy, in an outage and without the aggregator.
import { expect, test, type Browser, type BrowserContextOptions, type Page } from "@playwright/test";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { serveLocalBuild } from "../tests/fixture";
import { TARGET } from "../tests/programs";
import { Demo } from "./demo";
import { Terminal } from "./terminal";

const NODES = Number(process.env.NODES || 3);
// Long enough to fill most of a five-minute chart.
const WARM_UP_S = Number(process.env.WARM_UP_S || 240);
const OUTAGE_S = 30;
const OUT = join(TARGET, "screenshots", `${NODES}-nodes`);

const SCREENS: Record<string, BrowserContextOptions> = {
  light: { colorScheme: "light" },
  dark: { colorScheme: "dark" },
  phone: { colorScheme: "light", viewport: { width: 390, height: 740 } },
};
const NODE_TABS = ["logs", "processes", "containers", "units", "checks", "components", "blind-spots"];
const AT_RISK_PAGES = {
  overview: "",
  node: "nodes/n2",
  nodes: "nodes",
  quorums: "quorums",
  "quorum-new": "quorums?add=etcd",
  rollouts: "rollouts",
};
const VIEWS = { dashboard: "1", cluster: "2", processes: "3", services: "4", alerts: "5", logs: "6", help: "?" };

async function pagesOf(demo: Demo, node: string): Promise<Record<string, string>> {
  const { alerts } = await demo.get("alerts");
  const alert = (name: string) => alerts.find((one: { name: string }) => one.name === name);
  const [nodeDown, serviceDown] = [alert("NodeDown"), alert("ServiceDown")];
  const admin = ["nodes", "receivers", "status-page", "users", "tokens"].map((tab) => [`admin-${tab}`, `admin/${tab}`]);
  return {
    overview: "",
    nodes: "nodes",
    quorums: "quorums",
    rollouts: "rollouts",
    "rollout-new": "rollouts/new",
    node: `nodes/${node}`,
    ...Object.fromEntries(NODE_TABS.map((tab) => [`node-${tab}`, `nodes/${node}?tab=${tab}`])),
    services: "services",
    service: "services/shop",
    map: "map",
    alerts: "alerts",
    ...(nodeDown && { "alert-node": `alerts/${nodeDown.id}`, rule: `rules/${encodeURIComponent(nodeDown.rule)}` }),
    ...(serviceDown && { "alert-service": `alerts/${serviceDown.id}` }),
    "alert-history": "alerts?tab=history",
    maintenance: "maintenance",
    "silence-new": `silences/new?filter={node="${node}"}`,
    logs: "logs",
    "logs-search": "logs?query=error&level=warn",
    "logs-live": "logs?live=1",
    "logs-metric": `logs?query=${encodeURIComponent("sum by (node) (rate({}[15s]))")}`,
    "logs-patterns": "logs?view=patterns",
    changes: "changes",
    explore: `explore?expr=${encodeURIComponent('rate(node_cpu_seconds_total{mode="user"}[15s])')}`,
    dashboards: "dashboards",
    dashboard: `dashboards/quorate-node?var-node=${node}`,
    "dashboard-new": "dashboards/new",
    rules: "rules",
    "rule-new": "rules/new?expr=node_load1>0.1",
    account: "account",
    ...Object.fromEntries(admin),
  };
}

async function open(browser: Browser, demo: Demo, screen: string, isLoggedIn = true): Promise<Page> {
  const localStorage = isLoggedIn ? [{ name: "quorate-session /", value: demo.token }] : [];
  const storageState = { cookies: [], origins: [{ origin: demo.url, localStorage }] };
  const page = await browser.newPage({ ...SCREENS[screen], storageState });
  await serveLocalBuild(page.context());
  await page.goto(demo.url);
  return page;
}

async function shoot(page: Page, name: string): Promise<void> {
  // One request can lead to the next, so the page must be idle twice.
  for (let round = 0; round < 2; round++) {
    await sleep(500);
    await page.waitForFunction(() => !document.querySelector("[aria-busy=true]"));
  }
  await page.screenshot({ path: join(OUT, `${name}.png`), fullPage: true });
}

async function capturePages(browser: Browser, demo: Demo, state: string, screen: string): Promise<void> {
  const page = await open(browser, demo, screen);
  for (const [name, route] of Object.entries(await pagesOf(demo, state === "healthy" ? "n1" : "n3"))) {
    await page.goto(`${demo.url}/#/${route}${route.includes("?") ? "&" : "?"}range=5m`);
    if (name === "rule-new") {
      await page.getByLabel("Name", { exact: true }).fill("Loaded");
      await page.getByLabel("For", { exact: true }).fill("10s");
      await page.getByRole("button", { name: "Preview" }).click();
    }
    if (name === "logs") await page.locator(".log-time").nth(2).click();
    await shoot(page, `web-${state}-${screen}-${name}`);
  }
  await page.close();
}

/** Captures a page on all screens. */
async function shootScreens(page: Page, name: string): Promise<void> {
  const wide = page.viewportSize()!;
  for (const [screen, { colorScheme, viewport = wide }] of Object.entries(SCREENS)) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(viewport ?? wide);
    await shoot(page, `web-${screen}-${name}`);
  }
  await page.emulateMedia({ colorScheme: "light" });
  await page.setViewportSize(wide);
}

async function captureRefusal(browser: Browser, demo: Demo): Promise<void> {
  const page = await open(browser, demo, "light");
  const verdict = page.getByRole("region", { name: "May it stop?" }).first().locator(".heading .status");
  await page.goto(`${demo.url}/#/nodes/n2?range=5m`);
  demo.stopMember("n3");
  await expect(verdict).toHaveText("must not stop");
  await page.getByRole("button", { name: "Start maintenance" }).click();
  await shootScreens(page, "stop-refused");
  for (const [name, route] of Object.entries(AT_RISK_PAGES)) {
    await page.goto(`${demo.url}/#/${route}`);
    await shootScreens(page, `at-risk-${name}`);
  }
  await page.close();
}

/** `web-light-rollout` is the README's picture. */
async function captureRollout(browser: Browser, demo: Demo): Promise<void> {
  const page = await open(browser, demo, "light");
  await page.setViewportSize({ width: 1200, height: 720 });
  await page.goto(`${demo.url}/#/rollouts/new`);
  await page.getByLabel("Action").fill("restart");
  await page.getByLabel("Where").selectOption("One cluster");
  await page.getByRole("combobox", { name: "Cluster", exact: true }).selectOption("demo");
  await page.getByLabel("Soak time").fill("15s");
  await page.getByRole("button", { name: "Show the plan" }).click();
  await shootScreens(page, "rollout-plan");

  await page.getByRole("button", { name: "Start rollout" }).click();
  await page.getByRole("heading", { name: "1 of 3 nodes done" }).waitFor({ timeout: 90_000 });
  await expect(page.locator("[aria-current=step]")).toHaveText("soak", { timeout: 60_000 });
  await shootScreens(page, "rollout");
  await page.getByRole("heading", { name: "3 of 3 nodes done" }).waitFor({ timeout: 120_000 });
  await page.close();
}

async function captureViews(browser: Browser, demo: Demo, state: string, size: [number, number]): Promise<void> {
  const terminal = await Terminal.start(demo, size);
  const path = (view: string): string => join(OUT, `top-${state}-${size.join("x")}-${view}.png`);
  for (const [view, key] of Object.entries(VIEWS)) {
    await terminal.press(key);
    await terminal.screenshot(browser, path(view));
  }
  await terminal.press("Escape", "1", "[");
  await terminal.screenshot(browser, path("past"));
  await terminal.stop();
}

test.beforeAll(() => {
  rmSync(OUT, { recursive: true, force: true });
  mkdirSync(OUT, { recursive: true });
});

test("a rollout and a refused stop", async ({ browser }) => {
  const demo = new Demo();
  try {
    await demo.start(NODES);
    const isSafe = async () => (await demo.get("ok-to-stop?nodes=n1&strict=true"))?.safe;
    await expect.poll(isSafe, { timeout: 60_000 }).toBe(true);
    await captureRollout(browser, demo);
    await captureRefusal(browser, demo);
  } finally {
    await demo.stop();
  }
});

test("all pages and views", async ({ browser }) => {
  const demo = new Demo();
  try {
    await demo.start(NODES);
    await shoot(await open(browser, demo, "light", false), "web-login");
    await sleep(WARM_UP_S * 1000);
    await capturePages(browser, demo, "healthy", "light");
    await captureViews(browser, demo, "healthy", [120, 40]);

    await demo.causeOutage();
    await sleep(OUTAGE_S * 1000);
    for (const screen of ["dark", "phone"]) await capturePages(browser, demo, "outage", screen);
    await captureViews(browser, demo, "outage", [120, 40]);
    await captureViews(browser, demo, "outage", [80, 24]);

    const [page, terminal] = [await open(browser, demo, "light"), await Terminal.start(demo, [120, 40])];
    await page.getByRole("heading", { name: "Cluster demo" }).waitFor();
    demo.freezeAggregator();
    await page.getByText("The aggregator is unreachable").first().waitFor();
    await shoot(page, "web-unreachable");
    await terminal.screenshot(browser, join(OUT, "top-unreachable.png"));
    await terminal.stop();
  } finally {
    await demo.stop();
  }
  console.log(`The screenshots are in ${OUT}`);
});
