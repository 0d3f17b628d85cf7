// The log search, the live tail, and logs on the pages of nodes, alerts and rules.
import type { Page } from "@playwright/test";
import { expect, expectUsable, HOSTILE, test } from "./fixture";

const TRACE = "4bf92f3577b34da6a3ce929d0e0e4736";

const ago = (seconds: number) => BigInt(Date.now() - seconds * 1000) * 1_000_000n;
const linesOf = (page: Page, name = "Log lines") => page.getByRole("list", { name }).locator(".log-text");

async function search(page: Page, text: string): Promise<void> {
  await page.getByRole("searchbox").fill(text);
  await page.keyboard.press("Enter");
}

test("finds lines without a query, and follows a trace across nodes", async ({ cluster, open }) => {
  const failed = `{"level":"error","msg":"Payment FAILED","user":{"id":12345678901234567890},"trace_id":"${TRACE}"}`;
  const [started, other] = ["level=info msg=started", '{"level":"warn","msg":"payment failed again","user":{"id":7}}'];
  const failedText = `Payment FAILED user={"id":12345678901234567890} trace_id=${TRACE}`;
  const otherText = 'payment failed again user={"id":7}';
  const query = `level=error msg="deadlock" trace_id=${TRACE}`;
  await cluster.pushLogs({ node: "web-1", service_name: "shop" }, [
    [ago(50), started],
    [ago(40), failed],
    [ago(30), other],
  ]);
  await cluster.pushLogs({ node: "db-2", service_name: "postgres" }, [[ago(41), query]]);
  const page = await open("#/logs?range=15m", "viewer");
  const lines = linesOf(page);

  await search(page, "failed payment");
  await expect(lines).toHaveText([otherText, failedText]);
  await expect(lines.locator("mark")).toHaveText(["payment", "failed", "Payment", "FAILED"]);
  await expect(page.locator(".legend button")).toHaveText(["warn1", "error1"]);
  await page.getByLabel("Minimum level").selectOption("error");
  await page.getByLabel("Node", { exact: true }).selectOption("web-1");
  await expect(page.getByRole("group", { name: "LogQL" })).toContainText('{node="web-1"} |~ "(?i)failed"');
  await expect(lines).toHaveText([failedText]);

  await page.getByRole("link", { name: TRACE }).click();
  await expect(page.locator(".log-row")).toHaveText([/^[\d:]{8}\.\d{3}errorweb-1shop/, /errordb-2postgres/]);
  await page.locator(".log-time").last().press("ArrowUp");
  await page.keyboard.press("Enter");
  await expect(page.getByRole("row", { name: "user_id" })).toContainText("12345678901234567890");
  await expect(page.getByRole("group", { name: "Original line" })).toHaveText(failed);
  await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  await page.getByRole("button", { name: "Copy line" }).click();
  await expect.poll(() => page.evaluate("navigator.clipboard.readText()")).toBe(failed);
  await expectUsable(page);
  await page.getByRole("button", { name: "Surrounding lines" }).click();
  await expect(linesOf(page, "Lines of the stream")).toHaveText([started, failedText, otherText]);
  await expect(page.locator("dialog [aria-current] .log-text")).toHaveText(failedText);
  await page.keyboard.press("Escape");
  await page.getByRole("button", { name: "Filter out user_id" }).click();
  await expect(lines).toHaveText([query]);
  await expect(page.getByRole("searchbox")).toHaveValue(`{} |= "${TRACE}" | json | user_id!="12345678901234567890"`);

  await search(page, 'sum by (node) (count_over_time({service_name=~"shop|postgres"}[1h]))');
  await expect(page.locator(".legend button")).toHaveCount(2);
  await search(page, '{job="a"} |= oops');
  await expect(page.getByRole("alert").locator("mark")).toHaveText("o");
  await search(page, "no such words");
  await expect(page.getByRole("button", { name: "Clear the search" })).toBeVisible();
  await page.evaluate("location.hash = '#/logs?node=new-1'");
  await expect(page.getByRole("group", { name: "Agent configuration" })).toContainText("[[logs.file]]");
});

test("pages through equal timestamps, zooms, and keeps any text harmless", async ({ cluster, open }) => {
  const at = ago(120) + 1n;
  // Neighbouring nanoseconds are one number to JavaScript, and every line occurs twice.
  const written = Array.from({ length: 450 }, (_, index): [bigint, string] => [
    at + BigInt(index >= 420),
    `line ${index >> 1}`,
  ]);
  await cluster.pushLogs({ node: "db-1", service_name: "burst" }, written);
  const oversized = cluster.pushLogs({ node: "db-1", service_name: "burst" }, [[at, "x".repeat(300_000)]]);
  await expect(oversized).rejects.toThrow("rejected");
  const page = await open("#/nodes/db-1?tab=logs&service=burst&range=5m", "viewer");
  const lines = linesOf(page);
  for (const count of [200, 400]) {
    await expect(lines).toHaveCount(count);
    await page.getByRole("button", { name: "Load older" }).click();
  }
  await expect(lines).toHaveCount(450);
  expect(await lines.allTextContents()).toEqual(written.map(([, line]) => line).reverse());
  await expect(page.getByRole("button", { name: "Load older" })).toHaveCount(0);
  await expect(page.getByRole("region", { name: "Result" })).toContainText("line_too_long");

  await page
    .locator(".u-over")
    .dragTo(page.locator(".u-over"), { sourcePosition: { x: 400, y: 20 }, targetPosition: { x: 1100, y: 20 } });
  await expect(page).toHaveURL(/from=\d+&to=\d+/);
  await expect(lines).toHaveCount(200);
  await expect(page.locator(".legend button")).toHaveText(["unknown450"]);

  const quoted = (id: number) => `order ${id} failed: "C:\\tmp" is <full>\tand \`locked\` + 100%`;
  await cluster.pushLogs({ node: "db-1", service_name: "burst" }, [
    [at + 2n, quoted(17)],
    [at + 3n, quoted(18)],
  ]);
  await page.getByRole("link", { name: "Patterns" }).click();
  const patterns = page.getByRole("list", { name: "Log patterns" }).getByRole("listitem");
  await expect(patterns).toHaveText([/^line <_>450 lines/, /^order <_> failed: .*2 lines/]);
  await patterns.last().getByRole("link").click();
  await expect(lines).toHaveText([quoted(18), quoted(17)]);

  const long = `${"x".repeat(250_000)} needle`;
  await cluster.pushLogs({ node: "db-1", service_name: HOSTILE }, [
    [at, long],
    [at + 1n, `${HOSTILE}\u0007\n\tneedle`],
  ]);
  await page.evaluate("location.hash = '#/logs?query=needle'");
  await expect(lines.locator("mark")).toHaveCount(2);
  expect(await lines.first().textContent()).toBe(`${HOSTILE.split("\u001b")[0]}\\u202e\\u0007\n\tneedle`);
  expect((await lines.last().textContent())?.length).toBeLessThan(1000);
  await page.locator(".log-time").first().click();
  await page.getByRole("button", { name: "Filter for service_name" }).click();
  await expect(page).toHaveURL(/service=/);
  await page.locator(".log-time").last().click();
  expect(await lines.last().textContent()).toBe(long);
});

test("tails, pauses, and stays current and bounded in a flood", async ({ cluster, open }) => {
  const log = (...lines: string[]) =>
    cluster.pushLogs(
      { node: "db-2", service_name: "tailed" },
      lines.map((line) => [ago(0), line, { pod: "p" }]),
    );
  await log("one");
  const page = await open("#/logs?service=tailed", "viewer");
  const [lines, status] = [linesOf(page), page.getByRole("status", { name: "Live tail" })];
  await page.getByRole("button", { name: "Live tail" }).click();
  await expect(status).toContainText(/^live/);
  await log("two", "three");
  await expect(lines).toHaveText(["three", "two", "one"]);

  await lines.first().click();
  await expect(status).toContainText(/^paused Lines after/);
  await log("four");
  await page.getByRole("button", { name: "Surrounding lines" }).click();
  await expect(linesOf(page, "Lines of the stream")).toHaveText(["one", "two", "three", "four"]);
  await page.keyboard.press("Escape");
  await expect(lines).toHaveCount(3);
  await page.getByRole("button", { name: "Resume" }).click();
  await expect(status).toContainText(/^live/);
  await expect(lines).toHaveText(["four", "three", "two", "one"]);

  await log(...Array.from({ length: 10_000 }, (_, index) => `flood ${index}`));
  await expect(status).toContainText(/^sampling/);
  await expect(lines.first()).toHaveText("flood 9999");
  await expect(lines).toHaveCount(500);
});

test("a search becomes a rule, whose alert leads back to the lines", async ({ cluster, open }) => {
  const line = 'level=error msg="out of widgets"';
  await cluster.pushLogs({ node: "db-1", service_name: "factory" }, [[ago(45), line]]);
  await cluster.pushLogs({ node: "db-2", service_name: "factory" }, [[ago(45), "level=info msg=fine"]]);
  const page = await open("#/logs?query=widgets&service=factory", "operator");
  await page.getByRole("link", { name: "Create a rule" }).click();
  await expect(page.getByLabel("Language")).toHaveValue("logql");
  await expect(page.locator("textarea").first()).toHaveValue(/^sum by \(node\) \(count_over_time\(\{service_name/);
  await page.getByLabel("Name", { exact: true }).fill("NoWidgets");
  await page.getByLabel("For", { exact: true }).fill("");
  await page.getByRole("button", { name: "Create the rule" }).click();
  try {
    await expect(page.getByRole("link", { name: "Open in Logs" })).toBeVisible();
    await cluster.http("PATCH", "api/v1/alert-rules/NoWidgets", { interval: "1s" });
    await expect(page.locator(".legend button")).toHaveText(['{node="db-1"}1']);
    await page.getByRole("table", { name: "Active alerts" }).getByRole("link").click();
    await expect(page.locator(".legend button")).toHaveText(["Value1"]);
    // The grouped errors replace the snapshot's lines, which stay one click away.
    const stored = linesOf(page, "Error lines").filter({ hasText: "out of widgets" }).first();
    await expect(page.locator(".cause, .pattern-list").filter({ hasText: "out of widgets" }).first()).toBeVisible();
    await expect(stored).toBeHidden();
    await page.getByText("Last error lines of db-1").first().click();
    await expect(stored).toBeVisible();
    await page.getByRole("link", { name: "Matching lines" }).click();
    await expect(linesOf(page)).toHaveText([line]);
    await page.goBack();
    await page.getByRole("link", { name: "Logs of db-1" }).click();
    await expect(page).toHaveURL(/nodes\/db-1\?tab=logs&from=/);
    await page.getByLabel("Service", { exact: true }).selectOption("factory");
    await expect(linesOf(page)).toHaveText([line]);
  } finally {
    await cluster.http("DELETE", "api/v1/alert-rules/NoWidgets");
  }
});
