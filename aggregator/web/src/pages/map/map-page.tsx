// What depends on what, with live health.
import "./map.css";
import type { JSX } from "preact";
import { request } from "../../api/client";
import type { QueryResponse } from "../../api/promql";
import { useResource } from "../../api/resource";
import { Empty, Loaded, Notice, Notices } from "../../components/feedback";
import { Page, Panel } from "../../components/layout";
import { Status } from "../../components/status";
import { Table, type Column } from "../../components/table";
import { ValuePicker } from "../../components/value-picker";
import { href, param, setParams } from "../../route";
import { printable } from "../logs/log-text";
import { focusOn, Graph, titleOf, withoutChecks, type DependencyMap, type Edge, type Vertex } from "./graph";

const DRAWN_MAX = 150;
const FILTERS = { node: "Node", service: "Service" } as const;

const linkTo = (vertex?: Vertex): JSX.Element | undefined => vertex && <a href={focusOn(vertex)}>{titleOf(vertex)}</a>;

const VERTEX_COLUMNS: Column<Vertex>[] = [
  { title: "Service", cell: linkTo, sortBy: titleOf },
  { title: "Health", cell: ({ health }) => <Status value={health} />, sortBy: ({ health }) => health },
  {
    title: "Alerts",
    cell: ({ alert_ids: ids }) => (
      <span class="row">
        {ids.map((id) => (
          <a key={id} href={href(["alerts", id])}>
            {id.slice(0, 8)}
          </a>
        ))}
      </span>
    ),
  },
  { title: "Addresses", cell: ({ addresses }) => printable(addresses.join(", ")), class: "wide-only" },
  { title: "Inbound", cell: ({ clients }) => clients, sortBy: ({ clients }) => clients, class: "number wide-only" },
];

export function MapPage(): JSX.Element {
  const query = { node: param("node"), service: param("service") };
  const resource = useResource(
    JSON.stringify(["map", query]),
    (signal) => request<QueryResponse<DependencyMap>>("get", "/api/v1/map", { query, signal }),
    { everyMs: 5000 },
  );
  return (
    <Page title="Map">
      <div class="row">
        {(["node", "service"] as const).map((name) => (
          <ValuePicker
            key={name}
            noun={FILTERS[name]}
            values={resource.data?.data.vertices.map((vertex) => vertex[name]) ?? []}
            value={query[name]}
            onPick={(value) => setParams({ [name]: value }, "push")}
          />
        ))}
        {(query.node || query.service) && <a href={href(["map"])}>Show the whole map</a>}
      </div>
      <Loaded from={resource}>
        {({ data, warnings = [] }) => (
          <>
            <Notices tone="warn" messages={warnings} />
            {data.vertices.length > 0 ? (
              <Content {...data} />
            ) : (
              <Empty title="The map is empty">Services appear once an agent has seen them listen or connect.</Empty>
            )}
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Content({ vertices, edges }: DependencyMap): JSX.Element {
  const drawn = withoutChecks({ vertices, edges });
  const byId = new Map(vertices.map((vertex) => [vertex.id, vertex]));
  const columns: Column<Edge>[] = [
    { title: "Client", cell: ({ client }) => linkTo(byId.get(client)), sortBy: ({ client }) => client },
    { title: "Server", cell: ({ server }) => linkTo(byId.get(server)), sortBy: ({ server }) => server },
    { title: "State", cell: ({ state }) => <Status value={state} />, sortBy: ({ state }) => state },
    { title: "Address", cell: ({ address }) => printable(address), class: "wide-only" },
    { title: "Origin", cell: ({ origin }) => origin, class: "wide-only" },
    { title: "Connections", cell: ({ connections }) => connections, class: "number wide-only" },
  ];
  const keyOf = ({ client, server, address }: Edge): string => JSON.stringify([client, server, address]);
  return (
    <>
      {drawn.vertices.length > DRAWN_MAX ? (
        <Notice tone="info">{drawn.vertices.length} services are too many to draw. Select a node or service.</Notice>
      ) : (
        drawn.edges.length > 0 && <Graph {...drawn} />
      )}
      <Panel title="Dependencies">
        <Table label="Dependencies" rows={edges} columns={columns} keyOf={keyOf} />
      </Panel>
      <Panel title="Services">
        <Table label="Services" rows={vertices} columns={VERTEX_COLUMNS} keyOf={({ id }) => id} />
      </Panel>
    </>
  );
}
