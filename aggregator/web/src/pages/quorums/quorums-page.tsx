// The quorums of clustered services, the services that lack one, and what is declared about stops.
import type { JSX } from "preact";
import { api } from "../../api/client";
import { useQuorumChecks, useUnchecked, type QuorumCheck, type Unchecked } from "../../api/quorums";
import { can } from "../../api/session";
import { useClusters, type Cluster } from "../../api/state";
import { Action } from "../../components/dialog";
import { Empty, Loaded, Notices } from "../../components/feedback";
import { Page, Panel } from "../../components/layout";
import { Status } from "../../components/status";
import { Table, type Column } from "../../components/table";
import { compareNames } from "../../format";
import { href, hrefWith, param } from "../../route";
import { printable } from "../logs/log-text";
import { quorumsOf, ServiceQuorum, type Quorum } from "../overview/quorum";
import { AddQuorumDialog } from "./add-quorum";
import { Declarations } from "./declarations";

type Service = Unchecked["services"][number];

const UNCHECKED_COLUMNS: Column<Service>[] = [
  { title: "Service", cell: ({ kind }) => kind },
  { title: "Nodes", class: "wrap", cell: ({ nodes }) => <span class="clamp">{nodes.join(", ")}</span> },
];
const ADD_COLUMN: Column<Service> = {
  title: "Actions",
  class: "number",
  cell: ({ kind, address, nodes }) => (
    <a class="button primary" href={hrefWith({ add: kind, address, node: address && nodes[0] })}>
      Add quorum
    </a>
  ),
};

export function QuorumsPage(): JSX.Element {
  const checks = useQuorumChecks();
  const clusters = useClusters();
  const unchecked = useUnchecked();
  const add = can("operator") && (
    <a class="button" href={hrefWith({ add: "other" })}>
      Add a quorum by address
    </a>
  );

  return (
    <Page title="Quorums" actions={add}>
      <Loaded from={unchecked}>
        {({ services, kinds }) => (
          <>
            {services.length > 0 && <Discovered services={services} />}
            {can("operator") && param("add") && <AddQuorumDialog kinds={kinds} />}
          </>
        )}
      </Loaded>
      <Loaded from={checks}>
        {(checks) => <Loaded from={clusters}>{(clusters) => <Quorums checks={checks} clusters={clusters} />}</Loaded>}
      </Loaded>
      <Declarations />
    </Page>
  );
}

function Discovered({ services }: { services: Service[] }): JSX.Element {
  const columns = can("operator") ? [...UNCHECKED_COLUMNS, ADD_COLUMN] : UNCHECKED_COLUMNS;
  return (
    <Panel title="Discovered" badge={<Status value="unchecked" tone="warn" />}>
      <p class="muted">Nothing reads the quorum of these services, so an outage of it would go unnoticed.</p>
      <Table label="Discovered services" rows={services} columns={columns} keyOf={({ kind }) => kind} />
    </Panel>
  );
}

function Quorums({ checks, clusters }: { checks: QuorumCheck[]; clusters: Cluster[] }): JSX.Element {
  const quorums = new Map(quorumsOf(clusters).map((quorum) => [quorum.name, quorum]));
  const names = [...new Set([...checks.map(({ name }) => name), ...quorums.keys()])].sort(compareNames);
  if (names.length === 0) {
    return (
      <div class="panel">
        <Empty title="No quorums yet">
          A quorum is read from a clustered service, such as etcd or Patroni. It decides which nodes may stop.
        </Empty>
      </div>
    );
  }

  return (
    <div class="grid">
      {names.map((name) => (
        <QuorumPanel key={name} name={name} check={checks.find((it) => it.name === name)} quorum={quorums.get(name)} />
      ))}
    </div>
  );
}

function QuorumPanel({ name, check, quorum }: { name: string; check?: QuorumCheck; quorum?: Quorum }): JSX.Element {
  const origin = check?.origin === "config" && <span class="muted">from the configuration</span>;
  return (
    <Panel title={name} badge={origin} actions={check?.origin === "api" && <RemoveQuorum name={name} />}>
      {quorum ? (
        <>
          <ServiceQuorum quorum={quorum} />
          <Notices tone="warn" messages={quorum.reasons.map(printable)} />
        </>
      ) : (
        <p class="muted">
          It lists no members. If it only checks voters, their votes are on the <a href={href([])}>overview</a>.
        </p>
      )}
    </Panel>
  );
}

function RemoveQuorum({ name }: { name: string }): JSX.Element {
  const remove = (): Promise<unknown> => api("delete", "/api/v1/quorum-checks/{name}", { path: { name } });
  return (
    <Action role="operator" label="Remove" title={`Remove the quorum ${name}`} onSubmit={remove} danger>
      <p>The service keeps running, but its quorum no longer raises alerts or decides which nodes may stop.</p>
    </Action>
  );
}
