// The charts around an alert, with its firing periods shaded and its state changes marked.
import type { JSX } from "preact";
import { parseQuery } from "../../api/promql";
import { useResource } from "../../api/resource";
import { ChangeScope } from "../../chart/change-marks";
import type { Overlays, Shade } from "../../chart/model";
import { interpolate, QueryChart } from "../../chart/query-chart";
import { secondsOf } from "../../clock";
import { Loaded } from "../../components/feedback";
import { Panel } from "../../components/layout";
import { RangePicker } from "../../components/range-picker";
import { alertChangeFilterOf } from "../../dashboard/change-filter";
import { rangeParams, setTimeRange, timeRange } from "../../time-range";
import { queryLink } from "../rules/language";
import { chartsOf, type ChartPlan } from "./chart-plan";
import { rangeAround, type AlertDetail, type AlertRule } from "./detail";
import type { Tree } from "./expression";

const MARKERS: Record<string, string> = { fired: "Fired", acknowledged: "Acknowledged", resolved: "Resolved" };
// A short window shows the moments before an outage. The queries have a fallback for nodes that sample less often.
const WINDOW_S_MIN = 15;

export function AlertCharts({ alert, rule }: { alert: AlertDetail; rule: AlertRule | null }): JSX.Element {
  const parse = async (signal: AbortSignal): Promise<Tree | null> =>
    rule?.language === "promql" ? parseQuery<Tree>(rule.expr, signal) : null;
  const parsed = useResource(JSON.stringify(["syntax", rule?.expr, rule?.language]), parse);
  return (
    <Loaded from={parsed}>
      {(tree) => <Charts alert={alert} charts={chartsOf(alert, rule ? { ...rule, tree } : undefined)} />}
    </Loaded>
  );
}

function Charts({ alert, charts }: { alert: AlertDetail; charts: ChartPlan[] }): JSX.Element | null {
  if (charts.length === 0) return null;
  const around = rangeAround(alert);
  const range = timeRange(around);
  const actions = (
    <>
      {range !== around && <button onClick={() => setTimeRange(null)}>Show the whole alert</button>}
      <RangePicker fallback={around} />
    </>
  );
  return (
    <Panel title="Around the alert" actions={actions}>
      <ChangeScope.Provider value={{ ...alertChangeFilterOf(alert.labels), range }}>
        <div class="grid fit">
          {charts.map(({ isFromRule, ...chart }) => {
            const exprs = chart.queries.map(({ expr }) => interpolate(expr, range, WINDOW_S_MIN));
            return (
              <div key={chart.label} class="stack">
                <div class="heading">
                  <h3>{chart.label}</h3>
                  <a href={queryLink(chart.queries[0]?.isLogql ? "logql" : "promql", exprs[0], rangeParams(range))}>
                    Explore
                  </a>
                </div>
                <QueryChart {...chart} {...overlaysOf(alert)} range={range} windowMin={WINDOW_S_MIN} height={200} />
                {isFromRule && <code class="muted alert-text">{exprs.join("\n")}</code>}
              </div>
            );
          })}
        </div>
      </ChangeScope.Provider>
    </Panel>
  );
}

/** An alert that fires again within its rule's cooldown has several firing periods. */
function overlaysOf({ history, activeAt, fired_at: fired, resolved_at: resolved }: AlertDetail): Overlays {
  const [began, firstFired] = [secondsOf(activeAt), secondsOf(fired ?? resolved ?? Infinity)];
  const shades: Shade[] =
    firstFired - began >= 1 ? [{ from: began, to: firstFired, label: "Pending", tone: "warn" }] : [];
  let open: Shade | undefined;
  for (const { at, change } of history) {
    if (change === "fired" && !open) {
      open = { from: secondsOf(at), to: Infinity, label: "Firing", tone: "bad" };
      shades.push(open);
    } else if (change === "resolved" && open) {
      open.to = secondsOf(at);
      open = undefined;
    }
  }
  const markers = history.map(({ at, change }) => ({ at: secondsOf(at), label: MARKERS[change] ?? "" }));
  return { shades, markers: markers.filter(({ label }) => label) };
}
