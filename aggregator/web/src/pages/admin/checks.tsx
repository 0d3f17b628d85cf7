// The Checks tab: every check with its status, and where it is defined.
import type { JSX } from "preact";
import { api } from "../../api/client";
import type { Labels } from "../../api/promql";
import { useResource } from "../../api/resource";
import { useServices, type Service } from "../../api/state";
import { Action } from "../../components/dialog";
import { Empty } from "../../components/feedback";
import { Status } from "../../components/status";
import { rankOf } from "../../components/status-counts";
import { type Column } from "../../components/table";
import { compareNames } from "../../format";
import { href } from "../../route";
import { definitionOf, isHeartbeat, urlsOf, type Check, type Definition } from "./check-definition";
import { AddCheck, EditCheck } from "./check-form";
import { createHeartbeatCommand } from "./check-result";
import { buttonsColumn, List, TextCell } from "./list";
import { Wizard } from "./wizard";

/** The aggregator has no definition of a check that an agent defines. */
interface Row {
  name: string;
  origin: string;
  status: string;
  service?: Service;
  check?: Definition;
}

const ORIGINS: Labels = { api: "API", config: "aggregator.toml", agent: "agent.toml" };

const COLUMNS: Column<Row>[] = [
  {
    title: "Check",
    sortBy: ({ name }) => name,
    cell: (row) => (
      <TextCell detail={targetOf(row)}>
        <a href={href(["services", row.name])}>{row.name}</a>
      </TextCell>
    ),
  },
  { title: "Status", sortBy: ({ status }) => rankOf(status), cell: ({ status }) => <Status value={status} /> },
  { title: "Reason", class: "wide-only", cell: ({ service }) => <TextCell>{service?.reason}</TextCell> },
  { title: "Interval", class: "wide-only", cell: ({ check }) => check?.schedule ?? check?.interval ?? "–" },
  {
    title: "Runs on",
    class: "wide-only",
    cell: ({ check }) => <TextCell>{check ? (check.locations ?? "aggregator") : "its agents"}</TextCell>,
  },
  { title: "Defined in", class: "wide-only", sortBy: ({ origin }) => origin, cell: ({ origin }) => ORIGINS[origin] },
  buttonsColumn(({ name, origin, check }) => (
    <>
      {check && isHeartbeat(check) && <NewToken name={name} />}
      {check && origin === "api" ? (
        <>
          <EditCheck check={check} />
          <DeleteCheck name={name} />
        </>
      ) : (
        <small class="muted">Read-only</small>
      )}
    </>
  )),
];

export function Checks(): JSX.Element {
  const checks = useResource("checks", (signal) => api("get", "/api/v1/checks", { signal }), { everyMs: 5000 });
  const services = useServices();
  return (
    <List
      title="Checks"
      from={{ data: checks.data && rowsOf(checks.data, services.data ?? []), error: checks.error ?? services.error }}
      columns={COLUMNS}
      keyOf={({ name }) => name}
      labelsOf={labelsOf}
      example="name or status=DOWN"
      actions={<AddCheck />}
      empty={
        <Empty title="No checks yet">
          Add one to be alerted when a website, a database, a process or a cron job fails.
        </Empty>
      }
      note={
        <>
          To change a read-only check, edit its <code>[[check]]</code> section or <code>SERVICE_ENDPOINTS</code> where
          it is defined: in <code>aggregator.toml</code>, or in <code>agent.toml</code> on the nodes that run it.
        </>
      }
    />
  );
}

function rowsOf(checks: Check[], services: Service[]): Row[] {
  const rows = new Map<string, Row>();
  for (const it of checks) rows.set(it.name, { ...it, status: "UNKNOWN", check: definitionOf(it) });
  for (const service of services) {
    const { name, origin, status } = service;
    const row = rows.get(name);
    if (row || origin === "agent") rows.set(name, { name, origin, ...row, status, service });
  }
  return [...rows.values()].sort((a, b) => compareNames(a.name, b.name));
}

function targetOf({ check }: Row): string {
  if (!check) return "";
  const [first = "", ...others] = urlsOf(check);
  if (isHeartbeat(check)) return "heartbeat";
  return others.length > 0 ? `${first} and ${others.length} more` : first;
}

function labelsOf({ name, origin, status, service, check }: Row): Labels {
  return { ...service?.labels, service: name, origin, status, url: check ? urlsOf(check).join(" ") : "" };
}

function NewToken({ name }: { name: string }): JSX.Element {
  const create = (): Promise<JSX.Element> => createHeartbeatCommand(name);
  return (
    <Wizard label="New token" title={`New heartbeat token for ${name}`} submit="Create token" onSubmit={create}>
      <p>The previous token stops working at once, so update the job before its next run.</p>
    </Wizard>
  );
}

function DeleteCheck({ name }: { name: string }): JSX.Element {
  const remove = (): Promise<unknown> => api("delete", "/api/v1/checks/{name}", { path: { name } });
  return (
    <Action label="Delete" title={`Delete ${name}?`} role="operator" danger onSubmit={remove}>
      <p>The check stops, and its alerts resolve. Its recorded series stay available in Explore.</p>
    </Action>
  );
}
