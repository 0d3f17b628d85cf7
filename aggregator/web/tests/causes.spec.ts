// Placing change marks, choosing a dashboard's changes and summing up deliveries, which need no browser.
import { expect, test } from "@playwright/test";
import { marksOf } from "../src/chart/marks";
import { changeFilterOf } from "../src/dashboard/change-filter";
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
