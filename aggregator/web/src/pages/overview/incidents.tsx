// The most urgent incidents, each in one row with its cause.
import type { JSX } from "preact";
import { api, type Data } from "../../api/client";
import { useResource } from "../../api/resource";
import { acknowledgerOf, useActiveAlerts, type Alert } from "../../api/state";
import { Empty, Loaded, Notice } from "../../components/feedback";
import { Panel } from "../../components/layout";
import { Age, Status } from "../../components/status";
import { count } from "../../format";
import { href } from "../../route";
import { causeOf, leadOf, useRanking } from "../alerts/ranking";
import { Sentence } from "../alerts/rich-text";
import { printable } from "../logs/log-text";

type Incident = Data<"/api/v1/incidents">[number];

interface Row {
  /** The alert at the root, which names the incident. */
  root: Alert;
  /** All of its alerts, the most urgent first. */
  alerts: [Alert, ...Alert[]];
  cause?: string;
  /** Its alerts are no incident, but only have the same rule. */
  isFolded?: boolean;
}

const ROWS_MAX = 6;
const FOLDED_MIN = 3;

export function Incidents(): JSX.Element {
  const alerts = useActiveAlerts();
  const fired = alerts.data?.filter(({ status }) => status !== "pending") ?? [];
  return (
    <Panel title="Incidents" actions={<a href={href(["alerts"])}>All alerts</a>}>
      <Loaded from={alerts}>{() => (fired.length === 0 ? <NoAlerts /> : <IncidentList alerts={fired} />)}</Loaded>
    </Panel>
  );
}

/** A paused rule may be why it is quiet. */
function NoAlerts(): JSX.Element {
  const rules = useResource("rule settings", (signal) => api("get", "/api/v1/alert-rules", { signal }), {
    topics: ["alerts"],
    everyMs: 60_000,
  });
  const paused = rules.data?.filter(({ enabled }) => !enabled) ?? [];
  return (
    <>
      <Empty title="No alerts are firing" />
      {paused.length > 0 && (
        <p>
          <a href={href(["rules"], { filter: "state=paused" })}>{count(paused.length, "paused rule")}</a> cannot fire.
        </p>
      )}
    </>
  );
}

function IncidentList({ alerts }: { alerts: Alert[] }): JSX.Element {
  const { data, error } = useResource("incidents", (signal) => api("get", "/api/v1/incidents", { signal }), {
    topics: ["alerts"],
    everyMs: 10_000,
  });
  const isGrouping = data === undefined && error === undefined;
  const rows = fold(rowsOf(alerts, data ?? []));

  return (
    <>
      {error && <Notice tone="warn">The alerts may not be grouped correctly. {error}</Notice>}
      <ul class="plain firing" aria-busy={isGrouping}>
        {rows.slice(0, ROWS_MAX).map((row) => (
          <IncidentRow key={row.root.id} row={row} mayRank={!isGrouping && !row.isFolded} />
        ))}
      </ul>
      {rows.length > ROWS_MAX && <a href={href(["alerts"])}>{count(rows.length - ROWS_MAX, "more incident")}</a>}
    </>
  );
}

/** An alert that no incident lists, such as one of another shard, has its own row. */
function rowsOf(alerts: Alert[], incidents: Incident[]): Row[] {
  const incidentOf = new Map(incidents.flatMap((incident) => incident.alert_ids.map((id) => [id, incident])));
  const rows = new Map<Incident | Alert, Row>();
  for (const alert of alerts) {
    const incident = incidentOf.get(alert.id);
    const row = rows.get(incident ?? alert);
    if (!row) {
      rows.set(incident ?? alert, { root: alert, alerts: [alert], cause: incident?.cause });
      continue;
    }

    row.alerts.push(alert);
    if (alert.id === incident?.alert_ids[0]) row.root = alert;
  }
  return [...rows.values()];
}

/** Many single alerts of one rule take one row, so that they do not push the others off the page. */
function fold(rows: Row[]): Row[] {
  const groups = new Map<string | Row, [Row, ...Row[]]>();
  for (const row of rows) {
    const key = row.alerts.length === 1 ? `${row.root.severity} ${row.root.name}` : row;
    const group = groups.get(key);
    if (group) group.push(row);
    else groups.set(key, [row]);
  }

  return [...groups.values()].flatMap(([first, ...others]): Row[] => {
    if (1 + others.length < FOLDED_MIN) return [first, ...others];
    return [{ root: first.root, alerts: [first.root, ...others.map(({ root }) => root)], isFolded: true }];
  });
}

function IncidentRow({ row, mayRank }: { row: Row; mayRank: boolean }): JSX.Element {
  const { root, alerts, cause, isFolded } = row;
  const { name, labels, annotations } = root;
  const summary = printable(annotations.summary ?? annotations.description ?? labels.node ?? labels.service ?? "");
  const isAcknowledged = alerts.every(({ ack }) => ack);
  const [worst] = alerts;
  const link = isFolded ? href(["alerts"], { filter: `alertname=${JSON.stringify(name)}` }) : href(["alerts", root.id]);

  return (
    <li>
      <Status value={worst.severity} />
      <div>
        <a href={link}>
          {printable(name)}
          {isFolded && ` × ${alerts.length}`}
        </a>{" "}
        {alerts.length > 1 && !isFolded && (
          <span class="muted">
            and {count(alerts.length - 1, "related alert")}
            {worst.severity !== root.severity && `, such as ${printable(worst.name)}`}{" "}
          </span>
        )}
        {isAcknowledged && <span class="text info">acknowledged by {printable(acknowledgerOf(root))}</span>}
        <p class="muted clamp" title={summary}>
          {summary}
        </p>
        {cause ? <Cause label="Probable cause" text={cause} /> : mayRank && <RankedCause alert={root} />}
      </div>
      <span class="muted">
        <Age time={root.fired_at ?? root.activeAt} bare />
      </span>
    </li>
  );
}

/** An incident has its cause only once it was notified with one. */
function RankedCause({ alert }: { alert: Alert }): JSX.Element {
  const { data: ranking, error } = useRanking(alert);
  if (!ranking) return <p class="muted">{error ? "The causes could not be ranked." : "Looking for the cause…"}</p>;

  const cause = causeOf(ranking);
  if (cause) return <Cause label="Probable cause" text={cause.text} />;

  const lead = leadOf(ranking);
  return lead ? <Cause label="Best lead" text={lead.text} /> : <p class="muted">No probable cause found.</p>;
}

function Cause({ label, text }: { label: string; text: string }): JSX.Element {
  return (
    <p class="clamp">
      <strong>{label}:</strong> <Sentence text={printable(text)} />
    </p>
  );
}
