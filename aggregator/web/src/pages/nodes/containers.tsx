// A node's containers, with charts of the busiest.
import type { JSX } from "preact";
import { rateOf, whileUp, type Labels } from "../../api/promql";
import { anyOf, useVectors, valuesBy } from "../../api/vectors";
import { ChartPanel } from "../../chart/chart-panel";
import { Empty } from "../../components/feedback";
import { RangePicker } from "../../components/range-picker";
import { Status, type Tone } from "../../components/status";
import type { Column } from "../../components/table";
import { shadesOf, useGaps } from "./gaps";
import { LastKnown, Listing, numberColumn, textColumn } from "./listing";
import { lastKnownAt, matcherOf, type Node } from "./node";

interface Row {
  labels: Labels;
  cpu?: number;
  throttled?: number;
  memory?: number;
  limit?: number;
  kills?: number;
  restarts?: number;
  traffic?: number;
  /** Its health if it runs and has a health check, or else its state. */
  status?: string;
}

const CHARTED_MAX = 8;

const TONES: Record<string, Tone> = { running: "good", healthy: "good", unhealthy: "bad", exited: "bad" };

const COLUMNS: Column<Row>[] = [
  textColumn("Name", ({ labels }) => nameOf(labels), "wrap"),
  {
    title: "Status",
    cell: ({ status }) => (status ? <Status value={status} tone={TONES[status] ?? "warn"} /> : "–"),
    sortBy: ({ status }) => status ?? "",
  },
  textColumn("Image", ({ labels }) => labels.image, "wrap wide-only"),
  numberColumn("CPU", "percent", (row) => row.cpu),
  numberColumn("Throttled", "percent", (row) => row.throttled, "wide-only"),
  numberColumn("Memory", "bytes", (row) => row.memory),
  numberColumn("Memory limit", "bytes", (row) => row.limit, "wide-only"),
  numberColumn("OOM kills", "number", (row) => row.kills, "wide-only"),
  numberColumn("Restarts", "number", (row) => row.restarts, "wide-only"),
  numberColumn("Network", "bytes/s", (row) => row.traffic, "wide-only"),
];

export function Containers({ node }: { node: Node }): JSX.Element {
  const all = `{${matcherOf(node)}, name!=""}`;
  const rate = (name: string): string => rateOf(`container_cpu_${name}_total${all}`, "1m");
  const traffic = (name: string): string => rateOf(`container_network_${name}_bytes_total${all}`, "1m");
  const { data, error } = useVectors(
    {
      seen: `container_last_seen${all}`,
      cpu: `100 * ${rate("usage_seconds")}`,
      throttled: `100 * ${rate("cfs_throttled_periods")} / (${rate("cfs_periods")} > 0)`,
      memory: `container_memory_working_set_bytes${all}`,
      limit: `container_spec_memory_limit_bytes${all} > 0`,
      kills: `container_oom_events_total${all}`,
      reported: `quorate_container_info${all}`,
      restarts: `quorate_container_restarts_total${all}`,
      traffic: `sum by (name) (${traffic("receive")} + ${traffic("transmit")})`,
    },
    lastKnownAt(node),
  );
  const fields = (["cpu", "throttled", "memory", "limit", "kills"] as const).map(
    (field) => [field, valuesBy("id", data?.[field] ?? [])] as const,
  );
  const [restarts, bytes] = [valuesBy("name", data?.restarts ?? []), valuesBy("name", data?.traffic ?? [])];
  const statuses = new Map(data?.reported.map(({ labels }) => [labels.name, statusOf(labels)]));
  // A container that keeps crashing has no lasting cgroup.
  const withoutCgroup = data?.reported.filter(({ labels }) => !data.seen.some((it) => it.labels.name === labels.name));
  const rows = data?.seen
    .concat(withoutCgroup ?? [])
    .map(({ labels }): Row => ({
      labels,
      status: statuses.get(labels.name),
      restarts: restarts.get(labels.name),
      traffic: bytes.get(labels.name),
      ...Object.fromEntries(fields.map(([field, values]) => [field, values.get(labels.id)])),
    }))
    .sort((a, b) => (b.cpu ?? -1) - (a.cpu ?? -1));
  return (
    <>
      <Listing
        title="Containers"
        example="name or namespace=shop"
        rows={{ data: rows, error }}
        columns={COLUMNS}
        keyOf={({ labels }) => labels.id ?? labels.name ?? ""}
        labelsOf={({ labels: { name = "", image = "", pod = "", namespace = "", container = "" } }) => ({
          name,
          image,
          pod,
          namespace,
          container,
        })}
        notice={<LastKnown node={node} />}
      >
        <Empty title="No containers">
          On Linux, the agent finds Docker, Podman, Kubernetes and LXC containers by itself.
        </Empty>
      </Listing>
      {rows && rows.length > 0 && <Charts node={node} rows={rows} />}
    </>
  );
}

function Charts({ node, rows }: { node: Node; rows: Row[] }): JSX.Element {
  const shades = shadesOf(node, useGaps(node).data ?? [], "cgroup");
  const top = (field: "cpu" | "memory"): string => {
    const largest = rows.toSorted((a, b) => (b[field] ?? -1) - (a[field] ?? -1)).slice(0, CHARTED_MAX);
    return `{${matcherOf(node)}, name=~${anyOf(largest.map(({ labels }) => labels.name ?? "").sort())}}`;
  };
  const suffix = rows.length > CHARTED_MAX ? `, top ${CHARTED_MAX}` : "";
  const rate = rateOf(`container_cpu_usage_seconds_total${top("cpu")}`, "$window");
  const cpu = { expr: whileUp(`100 * ${rate}`, matcherOf(node)), legend: nameOf };
  const memory = {
    expr: whileUp(`container_memory_working_set_bytes${top("memory")}`, matcherOf(node)),
    legend: nameOf,
  };
  return (
    <>
      <div class="heading">
        <div class="actions">
          <RangePicker />
        </div>
      </div>
      <div class="grid node-charts">
        <ChartPanel label={`Container CPU${suffix}`} unit="percent" queries={[cpu]} shades={shades} />
        <ChartPanel label={`Container memory${suffix}`} unit="bytes" queries={[memory]} shades={shades} />
      </div>
    </>
  );
}

function statusOf({ state, health }: Labels): string | undefined {
  return state === "running" && health ? health : state;
}

/** The name in Kubernetes, or else in the runtime. An ID is shortened as in `docker ps`. */
function nameOf({ namespace, pod, container, name = "" }: Labels): string {
  if (pod) return [namespace, pod, container].filter(Boolean).join("/");
  return /^[0-9a-f]{64}$/.test(name) ? name.slice(0, 12) : name;
}
