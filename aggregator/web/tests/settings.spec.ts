// The daily changes that need only fields: thresholds, pauses, services with a keyword or a target, and mutes.
import type { Locator, Page } from "@playwright/test";
import { readFileSync } from "node:fs";
import { expect, expectUsable, HOSTILE, test } from "./fixture";
import { minutely } from "./remote-write";

const MARKUP = "<img src=x onerror=alert(1)>";

const button = (scope: Page | Locator, name: string) => scope.getByRole("button", { name, exact: true });
const field = (scope: Page | Locator, name: string) => scope.getByLabel(name, { exact: true });
const select = (scope: Page | Locator, name: string) => scope.getByRole("combobox", { name, exact: true });
const mute = (page: Page, text: string) => page.getByRole("listitem").filter({ hasText: text });

async function submit(page: Page, name: string): Promise<void> {
  await button(page.getByRole("dialog"), name).click();
  await expect(page.locator("dialog form")).toHaveCount(0);
}

test.use({
  config: `[[rules.threshold]]
rule = "DiskUsageHigh"
match = { zone = "c" }
value = 99
[[notify.window]]
name = "backup"
match = ['alertname="Backup"']
from = "22:00"
to = "02:00"
zone = "UTC"
`,
});

test("changes the threshold of one node, and that of all", async ({ cluster, open }) => {
  const stored = async () => {
    const { data } = await cluster.http("GET", "api/v1/alert-rules/DiskUsageHigh");
    expect(data.origin).toBe("shipped");
    return data.thresholds.filter(({ origin }) => origin === "api").map(({ match, value }) => [match, value]);
  };
  const page = await open("#/rules");
  const dialog = page.getByRole("dialog");
  const row = page.getByRole("table", { name: "Hosts" }).getByRole("row").filter({ hasText: "DiskUsageHigh" });
  await expect(row).toContainText(/<mountpoint> is N% full.*above 90 %1 override/);

  await button(row, "Threshold").click();
  await expect(dialog.getByLabel("Fires above")).toHaveValue("90");
  await expect(button(dialog.getByRole("group", { name: "Override 1" }), "Remove")).toHaveCount(0);
  await button(dialog, "Override for a node or label").click();
  const override = dialog.getByRole("group", { name: "Override 2" });
  await field(override, "Threshold").fill("97");
  await button(dialog, "Save").click();
  await expect(dialog.getByRole("alert")).toContainText("An override needs a node or a label");
  await select(override, "Node").selectOption("db-2");
  await expectUsable(page);
  await submit(page, "Save");
  expect(await stored()).toEqual([[{ node: "db-2" }, 97]]);

  await row.getByRole("link").click();
  const panel = page.getByRole("region", { name: "Threshold", exact: true });
  await expect(panel).toContainText("node=db-2 97 % (resolves at 95 %)");
  await button(page, "Change threshold").click();
  await dialog.getByLabel("Fires above").fill("98.5");
  await button(dialog, "Remove").click();
  await submit(page, "Save");
  await expect(panel).toContainText("Fires above 98.5 %");
  expect(await stored()).toEqual([[{}, 98.5]]);

  await button(page, "Change threshold").click();
  await dialog.getByLabel("Fires above").fill("90");
  await submit(page, "Save");
  expect(await stored()).toEqual([]);
});

test("a paused rule stays listed until it is resumed", async ({ cluster, open }) => {
  const rule = { name: "Always", expr: "vector(1)", severity: "info", annotations: { summary: HOSTILE } };
  await cluster.http("POST", "api/v1/alert-rules", rule);
  const isEnabled = async () => (await cluster.http("GET", "api/v1/alert-rules/Always")).data.enabled;
  const page = await open("#/rules");
  const row = page.getByRole("table", { name: "Your rules" }).getByRole("row").filter({ hasText: "Always" });
  await expect(row.locator("a bdi")).toHaveText(HOSTILE);

  await button(row, "Pause").click();
  await submit(page, "Pause");
  await expect(row).toContainText(/^paused/);
  expect(await isEnabled()).toBe(false);

  const viewer = await open("#/rules", "viewer");
  await viewer.route(/\/api\/v1\/alerts(\?|$)/, async (route) => {
    const json = await (await route.fetch()).json();
    await route.fulfill({ json: { ...json, data: { ...json.data, alerts: [] } } });
  });
  await viewer.goto(cluster.url);
  await viewer.getByRole("link", { name: "1 paused rule" }).click();
  await expect(viewer.getByRole("link", { name: MARKUP })).toBeVisible();

  await viewer.goto(`${cluster.url}#/rules`);
  await expectUsable(viewer);
  await expect(viewer.getByRole("button", { name: /^(Pause|Resume|Threshold)$/ })).toHaveCount(0);
  await expect(viewer.getByRole("link", { name: /^\d+ recording$/ })).toBeVisible();
  await viewer.getByRole("link", { name: "1 paused" }).click();
  await viewer.getByRole("link", { name: MARKUP }).click();
  await expect(viewer.getByText("This rule is paused")).toBeVisible();
  await expect(button(viewer, "Resume")).toHaveCount(0);
  await viewer.goto(`${cluster.url}#/rules/DiskUsageHigh`);
  await expect(viewer.getByText("Fires above 90 %")).toBeVisible();
  await expect(viewer.getByRole("button", { name: /^(Pause|Change threshold)$/ })).toHaveCount(0);

  await row.getByRole("link").click();
  await button(page, "Resume").click();
  await submit(page, "Resume");
  await expect(page.getByRole("region", { name: "Active alerts" })).toBeVisible();
  expect(await isEnabled()).toBe(true);
  await cluster.http("DELETE", "api/v1/alert-rules/Always");
});

test("adds a service with a keyword and an uptime target, which it misses", async ({ cluster, open }) => {
  const page = await open("#/services");
  const dialog = page.getByRole("dialog");
  const keyword = `${MARKUP}\u202e`;
  await button(page, "Add service").click();
  await field(dialog, "Name").fill("blog");
  await dialog.getByRole("textbox", { name: "URL" }).fill(`http://${cluster.mock}/`);
  await field(dialog, "Interval").fill("1s");
  await field(dialog, "Keyword").fill(keyword);
  await field(dialog, "Expected status").fill("fine");
  await field(dialog, "Uptime target").fill("100");
  await button(dialog, "Add").click();
  await expect(dialog.getByRole("alert")).toContainText("above 0 and below 100");
  await field(dialog, "Uptime target").fill("99.9 %");
  await button(dialog, "Add").click();
  await expect(dialog.getByRole("alert")).toContainText(/^[^`]*Expected status field[^`]*$/);
  await field(dialog, "Expected status").fill("200");
  await submit(page, "Add");
  await expect(dialog.getByRole("alert")).toContainText(/down blog.*does not contain/s);

  await dialog.getByRole("link", { name: "Open the service" }).click();
  await expect(page.getByRole("region", { name: "Settings" }).locator("bdi")).toHaveText(keyword);
  await expect(page.locator(".statistics")).toContainText(/Target, 30d99.9% missed so farDowntime budget\d/);
  await expect(page.locator("main img")).toHaveCount(0);
  await button(page, "Edit").click();
  await expect(field(dialog, "Uptime target")).toHaveValue("99.9");
  await field(dialog, "Keyword").fill("ok");
  await submit(page, "Save");
  await expect(dialog.getByRole("status")).toContainText("up blog");
  await cluster.http("POST", "api/v1/checks", { name: "cron", url: "push:", interval: "1d", uptime_target: 99 });

  const viewer = await open("#/services", "viewer");
  const card = viewer.getByRole("link", { name: /^blog/ });
  await expect(card).toContainText(/Target 99.9%: .*missed/);
  await cluster.cli("services", "heartbeat", "cron");
  await expect(viewer.getByRole("link", { name: /^cron/ }).locator("small .neutral")).toHaveText("met so far");
  await expect(button(viewer, "Add service")).toHaveCount(0);
  await card.click();
  await expect(viewer.getByRole("region", { name: "Settings" })).toContainText("Keywordok");
  await expect(viewer.getByRole("button", { name: /^(Edit|Delete)$/ })).toHaveCount(0);

  await viewer.goto(`${cluster.url}#/services?tab=uptime`);
  const report = viewer.getByRole("region", { name: "Uptime", exact: true });
  await expect(report.getByRole("row", { name: /^blog/ })).toContainText("missed so far99.9%");
  await expectUsable(viewer);
  const download = viewer.waitForEvent("download");
  await button(report, "Download CSV").click();
  expect(readFileSync(await (await download).path(), "utf8")).toMatch(
    /^blog,.*,99\.9,false,-?[\d.]+\ncron,.*,99,true,[\d.]+\nshop,.*,,,$/m,
  );
  for (const name of ["blog", "cron"]) await cluster.http("DELETE", `api/v1/checks/${name}`);
});

test("plans a window on chosen weekdays, and moves it to a day of the month", async ({ cluster, open }) => {
  const stored = async () => (await cluster.http("GET", "api/v1/maintenance-windows")).data[0];
  const page = await open("#/maintenance");
  const dialog = page.getByRole("dialog");
  await button(page, "Mute alerts").click();
  await field(dialog, "db-1").check();
  await field(dialog, "shop").check();
  await select(dialog, "When").selectOption("On chosen weekdays");
  await field(dialog, "Start").fill("2099-07-01T03:00");
  await field(dialog, "Duration").fill("15m");
  await field(dialog, "Public title").fill(`${MARKUP}\u202e`);
  await button(dialog, "Plan window").click();
  await expect(dialog.getByRole("alert")).toContainText("Tick at least one weekday");
  await field(dialog, "Mon").check();
  await field(dialog, "Thu").check();
  await expectUsable(page);
  await submit(page, "Plan window");
  const row = mute(page, MARKUP);
  await expect(row).toContainText("node db-1service shop2099-07-02 03:00 for 15m, every Mon, Thu at 03:00 UTC");
  expect(await stored()).toMatchObject({ nodes: ["db-1"], services: ["shop"], weekdays: ["mon", "thu"] });

  await button(row, "Edit").click();
  await expect(field(dialog, "Thu")).toBeChecked();
  await select(dialog, "When").selectOption("Every day");
  await submit(page, "Save");
  await expect(row).toContainText("for 15m, daily at 03:00 UTC");

  await button(row, "Edit").click();
  await expect(select(dialog, "When")).toHaveValue("daily");
  await select(dialog, "When").selectOption("On a day of each month");
  await field(dialog, "Day of the month").fill("15");
  await submit(page, "Save");
  await expect(row).toContainText("2099-07-15 03:00 for 15m, on day 15 of each month");

  const viewer = await open("#/silences", "viewer");
  await expect(mute(viewer, MARKUP)).toContainText("upcoming");
  await expect(mute(viewer, "backup")).toContainText('aggregator.tomlalertname="Backup"');
  await expect(viewer.locator("main :is(button, .button, img)")).toHaveCount(0);
  await expectUsable(viewer);
  await cluster.http("DELETE", `api/v1/maintenance-windows/${(await stored()).id}`);
});

test("the same dialog silences nodes, or asks whether one may stop", async ({ cluster, open }) => {
  const page = await open("#/maintenance", "operator");
  const dialog = page.getByRole("dialog");
  await button(page, "Mute alerts").click();
  await field(dialog, "db-1").check();
  await field(dialog, "db-2").check();
  await field(dialog, "Comment").fill("noisy fans");
  await expect(dialog.getByLabel("This is planned work")).not.toBeChecked();
  await dialog.getByLabel("This is planned work").check();
  await button(dialog, "Continue").click();
  await expect(dialog.getByRole("alert")).toContainText("one node at a time");
  await select(dialog, "When").selectOption("Once, at a set time");
  await field(dialog, "Start").fill("2020-01-01T00:00");
  await button(dialog, "Plan window").click();
  await expect(dialog.getByRole("alert")).toContainText("The start has passed");
  await select(dialog, "When").selectOption("Now");
  await dialog.getByLabel("This is planned work").uncheck();
  await submit(page, "Create silence");
  await expect(mute(page, "noisy fans")).toContainText(/Silence by .*node=~"db-1\|db-2".*Ends in (59m|1h)/);
  await button(page, "End silence").click();
  await submit(page, "End silence");

  await button(page, "Mute alerts").click();
  await field(dialog, "web-1").check();
  await field(dialog, "Comment").fill("new disk");
  await dialog.getByLabel("This is planned work").check();
  await button(dialog, "Continue").click();
  await expect(dialog).toContainText(/^Maintenance of web-1.*May it stop\?/);
  await expect(field(dialog, "Reason")).toHaveValue("new disk");
  await page.keyboard.press("Escape");
  await expect(dialog).toHaveCount(0);
  expect((await cluster.http("GET", "api/v1/nodes/web-1")).data.maintenance).toBe(false);

  // The verdict depends on the host that runs the test.
  await cluster.http("PUT", "api/v1/nodes/web-1/maintenance", { reason: "new disk", lasts: "1h" });
  await expect(mute(page, "new disk")).toContainText(/^web-1 running Node in maintenance.*Ends in (59m|1h)/);
  await button(page, "End maintenance").click();
  await submit(page, "End maintenance");
  await expect(mute(page, "new disk")).toHaveCount(0);
});

test("warns that a service's silence covers the nodes with its label", async ({ cluster, open }) => {
  await cluster.http("PATCH", "api/v1/nodes/web-1", { labels: { service: "shop" } });
  const page = await open("#/maintenance", "operator");
  await button(page, "Mute alerts").click();
  await field(page.getByRole("dialog"), "shop").check();
  await expect(page.getByRole("dialog")).toContainText("also mutes every alert of 1 node");
  await cluster.http("PATCH", "api/v1/nodes/web-1", { labels: { service: "" } });
});

test("says which mutes could not be read", async ({ open }) => {
  const page = await open("#/services", "viewer");
  await page.route("**/api/v2/silences", (route) => route.fulfill({ status: 500, json: { error: "disk error" } }));
  await page.evaluate("location.hash = '#/maintenance?filter=kind%3Dsilence'");
  await expect(page.getByRole("alert")).toContainText("The silences are missing or out of date. disk error");
  await expect(page.getByText("Nothing matches")).toHaveCount(0);
});

test("offers the chat dashboard once it has series", async ({ cluster, open }) => {
  const page = await open("#/dashboards", "viewer");
  await expect(page.getByRole("table")).toContainText("Quorate / Redis");
  await expect(page.getByRole("table")).not.toContainText("Quorate / Chat");
  await cluster.writeSamples([
    [{ __name__: "chat_active_users", job: "chat" }, minutely(Math.floor(Date.now() / 1000), 2, () => 3)],
  ]);
  await page.reload();
  await expect(page.getByRole("table")).toContainText("Quorate / Chat");
});

test("a new installation's charts begin with its history, unless a range is chosen", async ({ open }) => {
  const spanOf = async (route: string) => {
    const page = await open(route, "viewer");
    const plot = page.getByRole("region", { name: "Response time" }).locator(".u-over");
    await expectUsable(page);
    await plot.scrollIntoViewIfNeeded();
    const { x, y, width } = (await plot.boundingBox())!;
    await page.mouse.move(x + width / 4, y + 20);
    await page.mouse.down();
    await page.mouse.move(x + (width * 3) / 4, y + 20, { steps: 2 });
    await page.mouse.up();
    await expect(page).toHaveURL(/from=/);
    const params = new URLSearchParams(page.url().split("?")[1]);
    return 2 * (Number(params.get("to")) - Number(params.get("from")));
  };
  expect(await spanOf("#/services/shop")).toBeLessThan(1200);
  expect(await spanOf("#/services/shop?range=1h")).toBeGreaterThan(3400);
});
