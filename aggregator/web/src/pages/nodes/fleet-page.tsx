// Every node in one table. The number of requests does not depend on the number of nodes.
import "./fleet.css";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { api } from "../../api/client";
import { useCondition } from "../../api/firing";
import { labelsOf, stateOf, useFleet, type FleetNode } from "../../api/fleet";
import { useResource, type Resource } from "../../api/resource";
import { can } from "../../api/session";
import { useVectors } from "../../api/vectors";
import { Loaded, Notices } from "../../components/feedback";
import { FilterInput } from "../../components/form";
import { Page } from "../../components/layout";
import { rankOf } from "../../components/status-counts";
import { Table } from "../../components/table";
import { parseFilter } from "../../filter";
import { compareNames, count } from "../../format";
import { href, param } from "../../route";
import { NoNodes } from "../overview/node-grid";
import { EditNodeDialog } from "./edit-node";
import { COLUMNS, editColumn, type FleetRow } from "./fleet-columns";
import { onlyCurrent } from "./stop-verdict";

const QUERIES = {
  days: "bottomk by (node) (1, filesystem:days_until_full)",
  // After a reboot, the earlier release can still have a sample.
  kernels: "topk by (node) (1, timestamp(node_uname_info))",
};

interface Rows extends Resource<FleetRow[]> {
  /** Whether some columns still wait for their values. */
  isFilling: boolean;
  warnings: string[];
}

export function FleetPage(): JSX.Element {
  const rows = useRows();
  const [edited, setEdited] = useState<FleetNode>();
  const columns = can("admin") ? [...COLUMNS, editColumn(setEdited)] : COLUMNS;

  const all = rows.data ?? [];
  const filter = parseFilter(param("filter"));
  const shown = all.filter(({ node, status }) => filter.matches(labelsOf(node, status.value), node.hostname));

  const actions = (
    <>
      <FilterInput label="Filter nodes" example="name or zone=a" />
      {can("admin") && (
        <a class="button" href={href(["admin", "nodes"])}>
          Add or remove
        </a>
      )}
    </>
  );
  return (
    <Page title="Nodes" badge={rows.data && <span class="muted">{count(shown.length, "node")}</span>} actions={actions}>
      <Notices tone="warn" messages={rows.warnings} />
      <div class="panel fleet" aria-busy={rows.isFilling}>
        <Loaded from={rows}>
          {() =>
            shown.length > 0 ? (
              <Table label="Nodes" testId="fleet-table" rows={shown} columns={columns} keyOf={(row) => row.node.node} />
            ) : (
              <NoNodes total={all.length} />
            )
          }
        </Loaded>
      </div>
      <small class="muted">
        “May stop” is a forecast from the last reports: a node’s page asks the node itself. “No trend” means that no
        disk is known to fill steadily, which takes some hours of data. “Not reported” needs a current agent that has
        run for three minutes on a host with dpkg or RPM; the demo’s agents report nothing.
      </small>
      {edited && (
        <EditNodeDialog node={edited} fleet={all.map((row) => row.node)} onClose={() => setEdited(undefined)} />
      )}
    </Page>
  );
}

/** The worst nodes come first. */
function useRows(): Rows {
  const fleet = useFleet();
  const conditionOf = useCondition("node");
  const series = onlyCurrent(useVectors(QUERIES));
  const forecast = onlyCurrent(
    useResource("stop-forecast", (signal) => api("get", "/api/v1/stop-forecast", { signal }), {
      everyMs: 5000,
      isPerishable: true,
    }),
  );

  const stops = new Map(forecast.data?.map((stop) => [stop.node, stop]));
  const disks = new Map(series.data?.days.map((sample) => [sample.labels.node, sample]));
  const kernels = new Map(series.data?.kernels.map(({ labels }) => [labels.node, labels.release]));
  const rows = fleet.data?.map((node) => ({
    node,
    status: conditionOf(node.node, stateOf(node)),
    stop: stops.get(node.node),
    disk: disks.get(node.node),
    kernel: kernels.get(node.node),
  }));
  const rank = ({ status }: FleetRow): number => rankOf(status.value, status.tone);
  rows?.sort((a, b) => rank(a) - rank(b) || compareNames(a.node.node, b.node.node));

  const warnings = [];
  if (forecast.error) warnings.push(`It is unknown which nodes may stop. ${forecast.error}`);
  if (series.error) warnings.push(`The disk forecasts and kernels are missing. ${series.error}`);

  const isFilling = [forecast, series].some(({ data, error }) => !data && !error);
  return { data: rows, error: fleet.error, isFilling, warnings };
}
