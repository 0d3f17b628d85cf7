// A service's outages and its uptime in the time range.
import type { JSX } from "preact";
import { request, type Data } from "../../api/client";
import { useResource } from "../../api/resource";
import { secondsOf } from "../../clock";
import { Loaded, Notices } from "../../components/feedback";
import { Panel } from "../../components/layout";
import { Table, type Column } from "../../components/table";
import { coverageOf } from "../../components/uptime";
import { count, formatDuration, formatTime, formatUptime } from "../../format";
import { refreshMs, resolve, timeRange } from "../../time-range";

const PATH = "/api/v1/services/{name}/outages";

type List = Data<typeof PATH>;
type Outage = List["outages"][number];

const COLUMNS: Column<Outage>[] = [
  { title: "Start", cell: ({ start }) => formatTime(secondsOf(start)), sortBy: ({ start }) => start },
  { title: "End", cell: ({ end }) => (end ? formatTime(secondsOf(end)) : "ongoing") },
  {
    title: "Down for",
    class: "number",
    cell: ({ down_seconds: seconds }) => formatDuration(Math.round(seconds)),
    sortBy: ({ down_seconds: seconds }) => seconds,
  },
];

/** `shown` are the warnings that the page has already. */
export function Outages({ name, shown = [] }: { name: string; shown?: string[] }): JSX.Element {
  const range = timeRange();
  const load = (signal: AbortSignal): Promise<{ data: List; warnings?: string[] }> => {
    const { from, to } = resolve(range);
    // Without an end, an outage that goes on is shown as such.
    return request("get", PATH, { path: { name }, query: { from, to: "last" in range ? null : to }, signal });
  };
  const refresh = { everyMs: refreshMs(range), keep: true };
  const resource = useResource(JSON.stringify(["outage list", name, range]), load, refresh);
  const outages = resource.data?.data.outages ?? [];
  const actions = outages.length > 0 && <button onClick={() => download(name, outages)}>Download CSV</button>;
  return (
    <Panel title="Outages" actions={actions}>
      <Loaded from={resource}>
        {({ data, warnings = [] }) => (
          <>
            <Notices tone="warn" messages={warnings.filter((warning) => !shown.includes(warning))} />
            <p>{summaryOf(data)}</p>
            {outages.length > 0 && (
              <Table
                label="Outages in the time range"
                rows={outages.toReversed()}
                columns={COLUMNS}
                keyOf={({ start }) => start}
                pageSize={10}
              />
            )}
          </>
        )}
      </Loaded>
    </Panel>
  );
}

function summaryOf({ uptime, outages, left_out: leftOut }: List): string {
  if (!uptime) return "The service was not observed in this time range.";
  const total = `${count(outages.length + leftOut, "outage")}, down for ${formatDuration(Math.round(uptime.down_seconds))}`;
  const listed = leftOut > 0 ? ` The newest ${count(outages.length, "outage")} are listed.` : "";
  return `${formatUptime(uptime.percent)} up ${coverageOf(uptime) || "in this time range"}. ${total}.${listed}`;
}

function download(name: string, outages: Outage[]): void {
  const rows = outages.map(({ start, end, down_seconds: seconds }) => `${start},${end ?? ""},${seconds}\n`);
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob(["start,end,down_seconds\n", ...rows], { type: "text/csv" }));
  link.download = `${name}-outages.csv`;
  link.click();
  URL.revokeObjectURL(link.href);
}
