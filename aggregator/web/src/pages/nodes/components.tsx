// The application components that report to a node's agent.
import type { JSX } from "preact";
import { Empty } from "../../components/feedback";
import { LabelList } from "../../components/layout";
import { Age, Status } from "../../components/status";
import { rankOf } from "../../components/status-counts";
import { type Column } from "../../components/table";
import { compareNames } from "../../format";
import { LastKnown, Listing, textColumn } from "./listing";
import type { Node } from "./node";

type Row = Node["components"][number];

const COLUMNS: Column<Row>[] = [
  textColumn("Component", ({ component }) => component, "wrap"),
  { title: "Status", cell: ({ status }) => <Status value={status} />, sortBy: ({ status }) => rankOf(status) },
  textColumn("Reason", (row) => detailsOf(row).reason, "wrap"),
  { title: "Details", cell: (row) => <LabelList labels={detailsOf(row)} omit={["reason"]} />, class: "wide-only" },
  { title: "Last report", cell: (row) => <Age time={row.last_check} />, class: "number wide-only" },
];

export function Components({ node }: { node: Node }): JSX.Element {
  const rows = node.components.toSorted(
    (a, b) => rankOf(a.status) - rankOf(b.status) || compareNames(a.component, b.component),
  );
  return (
    <Listing
      title="Components"
      example="name or status=degraded"
      rows={{ data: rows }}
      columns={COLUMNS}
      keyOf={({ component }) => component}
      labelsOf={(row) => ({ ...detailsOf(row), component: row.component, status: row.status })}
      notice={<LastKnown node={node} />}
    >
      <Empty title="No components report on this node">
        Applications can post their health to <code>localhost:4318/v1/components</code> once{" "}
        <code>receiver.enabled</code> is set in the agent's configuration.
      </Empty>
    </Listing>
  );
}

function detailsOf({ details }: Row): Record<string, string> {
  const entries = Object.entries<unknown>(details);
  return Object.fromEntries(
    entries.map(([name, value]) => [name, typeof value === "string" ? value : JSON.stringify(value)]),
  );
}
