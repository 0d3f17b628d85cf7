// A node's systemd units, failed ones first, with the resource usage of their cgroups.
import type { JSX } from "preact";
import { rateOf } from "../../api/promql";
import { useVectors, valuesBy, type Sample } from "../../api/vectors";
import { Empty } from "../../components/feedback";
import { Status, toneOf } from "../../components/status";
import { type Column } from "../../components/table";
import { compareNames } from "../../format";
import { LastKnown, Listing, numberColumn, textColumn } from "./listing";
import { lastKnownAt, matcherOf, type Node } from "./node";

interface Row {
  name: string;
  state: string;
  restarts?: number;
  cpu?: number;
  memory?: number;
}

const STATES = ["failed", "activating", "deactivating", "active", "inactive"];

const COLUMNS: Column<Row>[] = [
  textColumn("Unit", ({ name }) => name, "wrap"),
  {
    title: "State",
    cell: ({ state }) => <Status value={state} tone={state.endsWith("ing") ? "warn" : toneOf(state)} />,
    sortBy: ({ state }) => STATES.indexOf(state),
  },
  numberColumn("Restarts", "number", (row) => row.restarts, "wide-only"),
  numberColumn("CPU", "percent", (row) => row.cpu, "wide-only"),
  numberColumn("Memory", "bytes", (row) => row.memory, "wide-only"),
];

export function Units({ node }: { node: Node }): JSX.Element {
  const [own, cgroups] = [`{${matcherOf(node)}}`, `{${matcherOf(node)}, id=~".+[.]service"}`];
  const { data, error } = useVectors(
    {
      states: `max by (name, state) (node_systemd_unit_state${own}) == 1`,
      restarts: `node_systemd_service_restart_total${own}`,
      cpu: `100 * ${rateOf(`container_cpu_usage_seconds_total${cgroups}`, "1m")}`,
      memory: `container_memory_working_set_bytes${cgroups}`,
    },
    lastKnownAt(node),
  );
  const [restarts, cpu, memory] = [valuesBy("name", data?.restarts ?? []), byUnit(data?.cpu), byUnit(data?.memory)];
  const rows = data?.states
    .map(({ labels: { name = "", state = "" } }): Row => ({
      name,
      state,
      restarts: restarts.get(name),
      cpu: cpu.get(name),
      memory: memory.get(name),
    }))
    .sort((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state) || compareNames(a.name, b.name));
  return (
    <Listing
      title="Units"
      example="name or state=failed"
      rows={{ data: rows, error }}
      columns={COLUMNS}
      keyOf={({ name }) => name}
      labelsOf={({ name, state }) => ({ name, state })}
      notice={<LastKnown node={node} />}
    >
      <Empty title="No systemd units">
        The agent reports them if the host runs systemd and the agent may use its system bus.
      </Empty>
    </Listing>
  );
}

/** A service's cgroup is named after its unit. */
function byUnit(samples: Sample[] = []): Map<string | undefined, number> {
  return new Map(samples.map(({ labels, value }) => [labels.id?.split("/").at(-1), value]));
}
