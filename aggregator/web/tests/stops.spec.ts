// Quorums, stops and rollouts with a real etcd, all through the browser.
import type { Page } from "@playwright/test";
import { NODE_NAMES } from "./cluster";
import { Etcd } from "./etcd";
import { expect, expectUsable, goTo, HOSTILE, QUIET_HOST, test } from "./fixture";

// All agents share this host, so each would otherwise answer for all of its servers.
test.use({ config: QUIET_HOST, agentConfig: "[map]\ninstances_only = true\n" });
test.describe.configure({ mode: "serial" });

/** The aggregator and the page have different escapes for the direction override. */
const ESCAPED = /<script>alert\(2\)<\/script>.*\\u\{?202e/;

const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
const region = (page: Page, name: string) => page.getByRole("region", { name, exact: true });
const submit = (page: Page) => page.getByRole("dialog").locator("[type=submit]").click();

let etcd: Etcd;

test.beforeAll(async ({ cluster }) => {
  etcd = new Etcd(cluster);
  await etcd.start(HOSTILE);
});
test.afterAll(() => etcd.stop());

async function expectOnlyText(page: Page): Promise<void> {
  await expect(page.locator("main")).toContainText(ESCAPED);
  await expect(page.locator("main")).not.toContainText("\u202e");
  await expect(page.locator("main img, main script")).toHaveCount(0);
}

async function expectNoControls(page: Page): Promise<void> {
  const name = /Add|Remove|Accept|Declare|maintenance|Plan|Pause|Resume|Cancel|Edit/;
  await expect(page.locator("main").getByRole("button", { name })).toHaveCount(0);
  await expect(page.locator("main").getByRole("link", { name })).toHaveCount(0);
}

async function startRollout(page: Page, action: string): Promise<void> {
  await goTo(page, "Rollouts");
  await page.getByRole("link", { name: "Plan a rollout" }).click();
  await page.getByLabel("Action").fill(action);
  await page.getByLabel("Soak time").fill("1s");
  await button(page, "Show the plan").click();
  await expect(page.getByRole("table", { name: "Planned waves" }).locator("tbody tr")).toHaveText([
    /^1[\w-]+-\d$/,
    /^2[\w-]+-\d$/,
    /^3.*store$/,
  ]);
  await expectUsable(page);
  await button(page, "Start rollout").click();
}

test("an admin adds the quorum of what was discovered", async ({ open }) => {
  const page = await open("#/rollouts");
  // Agents recognise etcd by its usual ports, which tests that run side by side cannot take.
  const found = { kind: "etcd", nodes: NODE_NAMES, command: "", address: etcd.clients.get("db-1") };
  await page.route("**/unchecked-services", async (route) => {
    const { data } = await (await route.fetch()).json();
    await route.fulfill({ json: { data: { ...data, services: [found] } } });
  });
  await goTo(page, "Quorums");
  await region(page, "Discovered").getByRole("link", { name: "Add quorum" }).click();
  await expect(page.getByLabel("Kind")).toHaveValue("etcd");
  await page.getByLabel("Name", { exact: true }).fill("store");

  await page.getByText("If members are not found").click();
  await page.getByLabel("Member addresses").fill("db-2");
  await submit(page);
  await expect(page.getByRole("dialog").getByRole("alert")).toContainText('"db-2" as NODE=HOST:PORT');
  await expectUsable(page);

  await page.getByLabel("Member addresses").fill([...etcd.clients].map((pair) => pair.join("=")).join("\n"));
  await submit(page);
  await expect(region(page, "store")).toContainText(/available Survives 1 more failure.*3 of 3 votes alive/);
  await expect(page.getByRole("table", { name: "Members of store" }).getByRole("link")).toHaveCount(3);
  await expectUsable(page);
  await page.unrouteAll({ behavior: "ignoreErrors" });

  const viewer = await open("#/quorums?add=etcd", "viewer");
  await expect(region(viewer, "store")).toContainText("3 of 3 votes");
  await expect(viewer.getByRole("dialog")).toHaveCount(0);
  await expectNoControls(viewer);
});

test("a stop is refused while a member is dead, and reserves the node otherwise", async ({ open }) => {
  const page = await open("#/nodes/db-2");
  const verdict = region(page, "May it stop?").first();
  await expect(verdict.locator(".heading .status")).toHaveText("may stop");

  await etcd.killMember("web-1");
  await expect(verdict).toContainText(/must not stop.*store/);
  const viewer = await open("#/nodes", "viewer");
  await expect(viewer.getByRole("row", { name: /^db-2/ }).getByRole("cell").nth(2)).toContainText(/^no.*store/);
  await expect(viewer.getByRole("row", { name: /^web-1/ })).toContainText("degraded");
  await expectNoControls(viewer);
  await viewer.getByRole("link", { name: "db-2" }).click();
  await expect(region(viewer, "May it stop?")).toContainText("must not stop");
  await expectNoControls(viewer);

  await button(page, "Start maintenance").click();
  await page.getByLabel("Reason").fill(HOSTILE.replace("\u001b[31m", ""));
  await submit(page);
  await expect(page.getByRole("dialog")).toContainText("Maintenance has not started, because db-2 must not stop");
  await expectUsable(page);
  await expect(page.getByText("In maintenance until")).toHaveCount(0);

  await page.getByLabel("Reason").fill("<b>anyway</b>");
  await page.getByLabel("Override").check();
  await submit(page);
  await expect(page.getByText("In maintenance until")).toContainText("<b>anyway</b>");
  await button(page, "End maintenance").click();
  await submit(page);

  etcd.startMember("web-1");
  await expect(verdict.locator(".heading .status")).toHaveText("may stop", { timeout: 45_000 });
  await button(page, "Start maintenance").click();
  await expect(page.getByRole("dialog")).toContainText("may stop");
  await expect(page.getByLabel("Override")).toHaveCount(0);
  await submit(page);
  await expect(page.getByText("In maintenance until")).toBeVisible();

  await viewer.evaluate("location.hash = '#/nodes/db-1'");
  await expect(viewer.getByRole("heading", { name: "db-1", exact: true })).toBeVisible();
  await expect(region(viewer, "May it stop?")).toContainText(/must not stop.*db-2/);
  await button(page, "End maintenance").click();
  await submit(page);
  await expect(verdict.locator(".heading .status")).toHaveText("may stop");

  // A tab that was hidden shows no old answer while it waits for the new one.
  let answer = (): void => {};
  const mayAnswer = new Promise<void>((resolve) => (answer = resolve));
  await page.route("**/ok-to-stop?*", async (route) => {
    await mayAnswer;
    await route.fulfill({ status: 503, json: { error: "no evaluation" } });
  });
  await page.waitForRequest("**/ok-to-stop?*");
  await page.evaluate("document.dispatchEvent(new Event('visibilitychange'))");
  await expect(verdict).not.toContainText("may stop");
  answer();
  await expect(verdict).toHaveText(/unknown.*no evaluation$/);
});

test("a rollout restarts every member, the leader last, and can be paused", async ({ open }) => {
  const page = await open("#/");
  await startRollout(page, "restart");
  const state = page.locator(".page > .heading .status");

  const first = await etcd.nextTurn();
  await expect(page.getByRole("list", { name: `Steps of ${first}` }).locator("[aria-current]")).toHaveText("run");
  const viewer = await open(new URL(page.url()).hash, "viewer");
  await expect(viewer.getByRole("heading", { name: "0 of 3 nodes done" })).toBeVisible();
  await expectNoControls(viewer);
  await expectUsable(page);

  await button(page, "Pause").click();
  await submit(page);
  await expect(state).toHaveText("paused");
  await etcd.finishTurn(first);
  await expect(page.getByRole("heading", { name: "1 of 3 nodes done" })).toBeVisible({ timeout: 45_000 });
  await expect(page.getByRole("table", { name: "Turns" }).locator(".status")).toHaveText([
    "done",
    "waiting",
    "waiting",
  ]);

  await button(page, "Resume").click();
  await submit(page);
  await etcd.finishTurn(await etcd.nextTurn());
  const last = await etcd.nextTurn();
  await expect(
    page.getByRole("table", { name: "Members of store" }).getByRole("row", { name: "leader" }),
  ).toContainText(last);
  await etcd.finishTurn(last);
  await expect(state).toHaveText("finished", { timeout: 45_000 });
  await expect(page.getByRole("table", { name: "Turns" }).locator("td:first-child")).toHaveText(["1", "2", "3"]);
  await expectOnlyText(page);

  await goTo(viewer, "Rollouts");
  await expect(viewer.getByRole("row", { name: /^restart/ })).toContainText("finished3 of 3");
  await expectNoControls(viewer);
  await viewer.evaluate("location.hash = '#/rollouts/new'");
  await expect(viewer.getByText("This needs the operator role")).toBeVisible();
});

test("a failed action halts a rollout, and a cancelled one is not green", async ({ open }) => {
  const page = await open("#/nodes/db-1", "operator");
  await expect(region(page, "May it stop?").locator(".heading .status")).toHaveText("may stop", { timeout: 45_000 });
  await page.evaluate("location.hash = '#/rollouts/new'");
  await expect(page.getByText("upgrade, reboot, restart, or another action")).toBeVisible();
  await startRollout(page, "upgrade");
  await expect(page.getByRole("alert")).toContainText("Halted:");
  await expect(page.getByRole("table", { name: "Turns" }).locator("pre")).toContainText("not here");

  await button(page, "Resume").click();
  await page.getByLabel("Leave out the nodes").check();
  await submit(page);
  const states = page.getByRole("table", { name: "Turns" }).locator(".status");
  await expect(states).toHaveText(["skipped", "failed", "waiting"], { timeout: 45_000 });

  await button(page, "Cancel rollout").click();
  await submit(page);
  await expect(page.locator(".page > .heading .status.warn")).toHaveText("cancelled");

  await goTo(page, "Quorums");
  await button(page, "Remove").click();
  await submit(page);
  await expect(page.getByText("No quorums yet")).toBeVisible();
});

test("a refused reservation replaces an older safe verdict", async ({ open }) => {
  const page = await open("#/rollouts", "operator");
  const data = { safe: true, strict: true, permanent: false, reasons: [], notes: [], obstacles: [], instances: [] };
  const safety = { ...data, safe: false, reasons: ["another node went first"] };
  await page.route("**/ok-to-stop?*", (route) => route.fulfill({ json: { data } }));
  await page.route("**/reservation", (route) => route.fulfill({ json: { data: { held: false, safety } } }));
  await page.evaluate("location.hash = '#/nodes/db-1'");

  await button(page, "Start maintenance").click();
  const status = page.getByRole("dialog").locator(".heading .status");
  await expect(status).toHaveText("may stop");
  await submit(page);
  await expect(status).toHaveText("must not stop");
});

test("a refused service is accepted or gets peers, and that can be undone", async ({ open }) => {
  const page = await open("#/rollouts", "operator");
  const refusal = { node: "db-1", answer: "interrupts", basis: HOSTILE };
  const instances = [
    { ...refusal, service: "cache", command: "quorate stops accept cache --node db-1" },
    { ...refusal, service: "api-1", command: "quorate stops peers 'the api' --node db-1 --node db-2 --need 1" },
  ];
  const data = { safe: false, strict: true, permanent: false, reasons: [], notes: [], obstacles: [], instances };
  await page.route("**/ok-to-stop?*", (route) => route.fulfill({ json: { data } }));
  await page.evaluate("location.hash = '#/nodes/db-1'");
  await expectOnlyText(page);

  await expect(button(page, "Accept")).toHaveCount(1);
  await button(page, "Accept").click();
  await page.getByLabel("Why that is acceptable").fill("<b>only a cache</b>");
  await submit(page);
  await button(page, "Declare peers").click();
  await submit(page);
  await expect(page.getByRole("dialog")).toHaveCount(0);

  await goTo(page, "Quorums");
  const rows = page.getByRole("table", { name: "Declarations" }).locator("tbody tr");
  await expect(rows).toContainText([
    "cachedb-1May be interrupted<b>only a cache</b>",
    "the apidb-1, db-21 must keep working",
  ]);
  await rows.first().getByRole("button", { name: "Remove" }).click();
  await submit(page);
  await expect(rows).toHaveText([/^the api/]);
});
