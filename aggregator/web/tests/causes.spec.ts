// Placing change marks, choosing a dashboard's changes and summing up deliveries, which need no browser.
import { expect, test } from "@playwright/test";
import { marksOf } from "../src/chart/marks";
import { alertChangeFilterOf, changeFilterOf } from "../src/dashboard/change-filter";
import { deliveriesOf } from "../src/pages/alerts/deliveries";

test("merges the marks that would overlap", () => {
  const positions = (times: number[]) =>
    marksOf(
      times.map((at) => ({ at })),
      { from: 100, to: 200 },
      200,
    ).map(({ xs }) => xs);
  expect(positions([201, 200, 112, 111, 100, 99])).toEqual([[0, 22], [24], [200]]);
  expect(positions(Array.from({ length: 1000 }, (_, index) => 100 + index / 10))).toHaveLength(9);
});

test("a dashboard marks the changes of its one node or service", () => {
  const filterOf = (variables: Record<string, string[]>, isAll = false) =>
    changeFilterOf(new Map(Object.entries(variables).map(([name, values]) => [name, { values, isAll }])));
  expect(filterOf({ instance: ["db-1:9100"], job: ["shop"] })).toEqual({ node: "db-1", service: "shop" });
  expect(filterOf({ node: ["a"], instance: ["b"], service: ["c"], job: ["d"] })).toEqual({ node: "a", service: "c" });
  expect(filterOf({ node: ["a", "b"], job: ["quorate"], service: [""] })).toEqual({});
  expect(filterOf({ node: ["a"] }, true)).toEqual({});
  for (const instance of ["127.0.0.1:9187", "127.1.2.3", "localhost", "localhost:9100", "[::1]:9100"])
    expect(filterOf({ instance: [instance], job: ["shop"] })).toEqual({ service: "shop" });
  expect(filterOf({ node: ["localhost:9100"], instance: ["127.example:80"] })).toEqual({ node: "127.example" });
  expect(filterOf({ node: ["localhost"], job: ["check"] })).toEqual({ node: "localhost" });
});

test("an alert marks the changes of its service, service_name or job", () => {
  expect(alertChangeFilterOf({ node: "a", job: "shop" })).toEqual({ node: "a", service: "shop" });
  expect(alertChangeFilterOf({ service_name: "b", job: "c" })).toEqual({ service: "b" });
  expect(alertChangeFilterOf({ service: "a", service_name: "b" })).toEqual({ service: "a" });
  for (const job of ["quorate", "check"]) expect(alertChangeFilterOf({ job })).toEqual({});
});

test("a page that was given up stays visible after later retries and deliveries", () => {
  const step = (mark: string, text: string) => ({ stage: "page", mark, text, change: "quorate notify test pager" });
  const stop = step("stop", "gave up sending `firing` to pager: 500");
  const steps = [step("wait", "1"), stop, step("wait", "2"), step("pass", "`resolved` delivered to pager")];
  expect(deliveriesOf(steps.slice(0, 2)).failures).toEqual([stop]);
  expect(deliveriesOf(steps)).toEqual({ receivers: ["pager"], failures: [stop] });
});

test("a delivery hides only the earlier failures of its own receiver", () => {
  const sent = (to: string) => ({ stage: "page", mark: "pass", text: `\`firing\` delivered to ${to}` });
  const failed = (to: string, text: string) => ({
    stage: "page",
    mark: "wait",
    text,
    change: `quorate notify test ${to}`,
  });
  const steps = [
    failed("a", "1"),
    failed("b", "2"),
    sent("c"),
    sent("a"),
    failed("b", "3"),
    sent("a"),
    failed("c", "4"),
  ];
  const { receivers, failures } = deliveriesOf(steps);
  expect([receivers, failures.map(({ text }) => text)]).toEqual([
    ["c", "a"],
    ["3", "4"],
  ]);
});
