// Searches the logs of all nodes or of one. It is loaded on demand.
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { ChangeScope } from "../../chart/change-marks";
import { Tabs } from "../../components/layout";
import { hrefWith, param, setParams } from "../../route";
import { timeRange } from "../../time-range";
import type { OnFilter } from "./entry-details";
import { filterBy } from "./fields";
import { kindOf, toLogql, withPattern } from "./logql";
import { NoLines } from "./no-lines";
import { Patterns } from "./patterns";
import { LiveLines, MetricResult, StoredLines } from "./results";
import { SearchBar } from "./search-bar";

export { ErrorLines } from "./error-lines";
export { ServiceErrors } from "./service-errors";

/** The stream labels that have a picker, and their URL parameters. */
const PICKERS = new Map([
  ["node", "node"],
  ["service_name", "service"],
]);

export function LogView({ node }: { node?: string }): JSX.Element {
  const [runs, setRuns] = useState(0);
  const search = {
    text: param("query"),
    node: node ?? param("node"),
    service: param("service"),
    level: param("level"),
  };
  const [query, range, isNodeFixed] = [toLogql(search), timeRange(), node !== undefined];
  const [isMetric, isForward] = [kindOf(query) === "metric", param("order") === "oldest"];
  const isPatterns = param("view") === "patterns";
  // Zooming in fixes the range, which ends the live tail.
  const isLive = param("live") !== "" && "last" in range && !isMetric && !isPatterns;
  const toggleLive = (): void =>
    setParams(isLive ? { live: null } : { live: 1, view: null, from: null, to: null }, "push");
  const onFilter: OnFilter = (field, operator) => {
    const picker = operator === "=" && field.source === "stream" && PICKERS.get(field.name);
    setParams(
      picker ? { [picker]: field.value } : { query: filterBy(toLogql({ text: search.text }), field, operator) },
      "push",
    );
  };
  const tabs = [
    { text: "Lines", link: hrefWith({ view: null }), current: !isPatterns },
    { text: "Patterns", link: hrefWith({ view: "patterns", live: null }), current: isPatterns },
  ];
  const linesOf = (pattern: string): string => hrefWith({ query: withPattern(search.text, pattern), view: null });
  const key = JSON.stringify([query, range, runs, isForward]);
  const props = {
    query,
    range,
    runs,
    isNodeFixed,
    onFilter,
    empty: <NoLines search={search} isNodeFixed={isNodeFixed} />,
  };
  return (
    <ChangeScope.Provider value={{ node: search.node, service: search.service }}>
      <SearchBar search={search} isNodeFixed={isNodeFixed} onRepeat={() => setRuns(runs + 1)}>
        <button type="button" aria-pressed={isLive} disabled={isMetric} onClick={toggleLive}>
          Live tail
        </button>
      </SearchBar>
      <section class="stack panel log-result" aria-label="Result">
        {!isMetric && <Tabs label="View" tabs={tabs} />}
        {isMetric ? (
          <MetricResult key={key} {...props} />
        ) : isPatterns ? (
          <Patterns key={key} {...props} linkOf={linesOf} />
        ) : isLive ? (
          <LiveLines key={key} {...props} />
        ) : (
          <StoredLines key={key} {...props} isForward={isForward} />
        )}
      </section>
    </ChangeScope.Provider>
  );
}
