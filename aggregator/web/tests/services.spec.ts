// The list of services and the page of one.
import { readFileSync } from "node:fs";
import { expect, expectUsable, test } from "./fixture";

test("a failing service shows its reason, alerts and history at each location", async ({ cluster, open }) => {
  const page = await open("#/services?range=5m&filter=status%3Ddown", "viewer");
  await expect(page.getByText("No service matches the filter")).toBeVisible();
  cluster.shopStatus = 503;
  await page.getByRole("link", { name: /^shop/ }).click();
  await expect(page.getByRole("alert")).toContainText("HTTP 503");
  const rows = page.getByRole("table", { name: "Results by location" }).locator("tbody tr");
  await expect(rows).toHaveText([/^db-1 .*503.*down[\d.]+%/, /^db-2 .*503.*down[\d.]+%/]);
  await expect(rows.first().locator(".status-bar .bad")).not.toHaveCount(0);
  await expect(page.locator("figcaption")).toHaveText(/^db-1[\d.]+ m?sdb-2[\d.]+ m?s.*Down/);
  await expect(page.getByRole("region", { name: "Active alerts" })).toContainText("ServiceDown");
  await expect(page.getByRole("region", { name: "Check", exact: true })).toContainText("aggregator's configuration");
  await expect(page.getByRole("link", { name: "Manage checks" })).toHaveCount(0);
  await expect(page.locator(".statistics")).toContainText(/Uptime, 30d[\d.]+% since [\d-]+ [\d:]+, .* observed/);
  const outages = page.getByRole("region", { name: "Outages" });
  await expect(outages).toContainText("ongoing");
  const download = page.waitForEvent("download");
  await outages.getByRole("button", { name: "Download CSV" }).click();
  expect(readFileSync(await (await download).path(), "utf8")).toMatch(/^start,end,down_seconds\n[^]*Z,,[\d.]+\n$/);

  const overview = await open("#/", "viewer");
  const card = overview.getByRole("region", { name: "Nodes" }).getByRole("link", { name: /^db-1/ });
  await expect(card.locator(".status.bad")).toHaveText("alerting");
  await expect(overview.getByRole("region", { name: "Cluster main" })).toContainText("alerting");
  await card.click();
  await expect(overview.locator(".status.bad", { hasText: "alerting" })).toHaveCount(1);
  await expect(overview.getByText("healthy")).toHaveCount(0);
  cluster.shopStatus = 200;
  await expectUsable(page);
  await expect(rows).toHaveText([/healthup/, /healthup/]);
});

test("pages through many services, and shows no response time for a heartbeat", async ({ cluster, open }) => {
  const names = Array.from({ length: 61 }, (_, index) => `job-${index + 1}`);
  for (const name of names) {
    await cluster.http("POST", "api/v1/checks", { name, url: "push:", interval: "24h", labels: { kind: "paged" } });
  }
  await cluster.cli("services", "heartbeat", "job-1");
  const page = await open("#/services?filter=kind%3Dpaged", "operator");
  await expect(page.locator(".services .card")).toHaveCount(60);
  await page.getByRole("button", { name: "Next" }).click();
  await expect(page.locator(".services .card")).toHaveCount(1);
  await expectUsable(page);
  await page.getByLabel("Filter services").fill("service=job-1");
  await page.getByRole("link", { name: /^job-1/ }).click();
  await expect(page.getByRole("region", { name: "Check", exact: true })).toContainText(/HeartbeatEvery (24h|1d)/);
  await expect(page.getByRole("link", { name: "Manage checks" })).toHaveAttribute("href", /^#\/admin\/checks/);
  await expect(page.getByText("Response time")).toHaveCount(0);
  for (const name of names) await cluster.http("DELETE", `api/v1/checks/${name}`);
  await page.reload();
  await expect(page.getByText("This service cannot be shown")).toBeVisible();
});
