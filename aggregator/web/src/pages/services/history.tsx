// A service's status and response times over the time range.
import type { JSX } from "preact";
import { queryRange, quote, stepOf, type Matrix } from "../../api/promql";
import { useResource } from "../../api/resource";
import { ChangeMarks } from "../../chart/change-marks";
import { ChartPanel } from "../../chart/chart-panel";
import type { Shade } from "../../chart/model";
import type { Query } from "../../chart/query-chart";
import { Panel } from "../../components/layout";
import { toneOf } from "../../components/status";
import { StatusBar, statusesIn, useStatusHistory } from "../../components/status-bar";
import { formatTime } from "../../format";
import { refreshMs, resolve, timeRange } from "../../time-range";
import { AGGREGATOR, isCentral, meanPerStep, type ServiceDetail } from "./service";

const PERIODS = 60;
// With more locations, the chart shows their spread.
const LINES_MAX = 12;

export function StatusHistory({ name }: { name: string }): JSX.Element {
  const { from, to } = resolve(timeRange());
  const periods = useStatusHistory([name], PERIODS)(name);
  const [first, second, last] = [periods[0], periods[1], periods.at(-1)];
  const key = (
    <span class="row status-key">
      {Object.entries({ good: "Up", warn: "Degraded or partial", bad: "Down", neutral: "No data" }).map(
        ([tone, text]) => (
          <small key={tone} class={tone}>
            {text}
          </small>
        ),
      )}
    </span>
  );
  return (
    <Panel title="Status history" actions={key}>
      <div class="status-history">
        <StatusBar periods={periods} />
        {first && second && last && <ChangeMarks from={first.to - (second.to - first.to)} to={last.to} />}
        <small>{formatTime(from)}</small>
        <small>{"last" in timeRange() ? "now" : formatTime(to)}</small>
      </div>
    </Panel>
  );
}

export function ResponseTimes({ service }: { service: ServiceDetail }): JSX.Element {
  const range = timeRange();
  const load = async (signal: AbortSignal): Promise<Shade[]> => {
    const interval = resolve(range);
    const step = stepOf(interval);
    const expr = statusesIn(`service=${quote(service.name)}, status=~"DOWN|PARTIAL"`, step);
    // Includes the step in progress, in which an outage may just have begun.
    return outagesOf(await queryRange(expr, { ...interval, to: interval.to + step }, signal, step));
  };
  const refresh = { topics: ["services" as const], everyMs: refreshMs(range), keep: true };
  const { data: shades } = useResource(JSON.stringify(["outages", service.name, range]), load, refresh);
  return <ChartPanel label="Response time" unit="seconds" height={220} queries={queriesOf(service)} shades={shades} />;
}

function queriesOf(service: ServiceDetail): Query[] {
  const durations = meanPerStep("probe_duration_seconds", service, "$step");
  const distinct = (field: "location" | "endpoint"): number =>
    new Set(service.results.map((result) => result[field])).size;
  if (isCentral(service)) {
    return [
      { expr: `avg by (instance) (${durations})`, legend: distinct("endpoint") > 1 ? "{{instance}}" : AGGREGATOR },
    ];
  }
  const expr = `avg by (node) (${durations})`;
  if (distinct("location") <= LINES_MAX) return [{ expr, legend: ({ node }) => node ?? AGGREGATOR }];
  return Object.entries({ max: "slowest location", avg: "mean", min: "fastest location" }).map(
    ([aggregate, legend]) => ({ expr: `${aggregate}(${expr})`, legend }),
  );
}

/** Joins consecutive steps with the same status. A value covers the step before its time. */
function outagesOf({ times, step, series }: Matrix): Shade[] {
  return series.flatMap(({ labels: { status = "" }, values }) => {
    const shades: Shade[] = [];
    for (const to of times.filter((_, index) => values[index] === 1)) {
      const last = shades.at(-1);
      if (last?.to === to - step) last.to = to;
      else
        shades.push({
          from: to - step,
          to,
          label: status === "DOWN" ? "Down" : "Down at some locations",
          tone: toneOf(status),
        });
    }
    return shades;
  });
}
