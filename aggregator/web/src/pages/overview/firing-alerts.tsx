// The most urgent alerts. Many alerts of one rule take one row, so that they do not hide the others.
import type { JSX } from "preact";
import { acknowledgerOf, useActiveAlerts, type Alert } from "../../api/state";
import { Empty, Loaded } from "../../components/feedback";
import { Panel } from "../../components/layout";
import { Age, Status } from "../../components/status";
import { href } from "../../route";

const ROWS_MAX = 6;
const GROUP_MIN = 3;

export function FiringAlerts(): JSX.Element {
  const alerts = useActiveAlerts();
  const active = alerts.data?.filter(({ status }) => status !== "pending") ?? [];
  const rows = rowsOf(active);
  const all = <a href={href(["alerts"])}>{rows.length > ROWS_MAX ? `${rows.length - ROWS_MAX} more` : "All alerts"}</a>;
  return (
    <Panel title="Firing alerts" actions={all}>
      <Loaded from={alerts}>
        {() =>
          rows.length === 0 ? (
            <Empty title="No alerts are firing" />
          ) : (
            <ul class="plain firing">
              {rows.slice(0, ROWS_MAX).map(([first, size]) => (
                <AlertRow key={first.id} alert={first} size={size} />
              ))}
            </ul>
          )
        }
      </Loaded>
    </Panel>
  );
}

/** The first alert of each row, and how many it stands for. */
function rowsOf(alerts: Alert[]): [Alert, number][] {
  const groups = new Map<string, [Alert, ...Alert[]]>();
  for (const alert of alerts) {
    const key = `${alert.status} ${alert.severity} ${alert.name}`;
    if (!groups.get(key)?.push(alert)) groups.set(key, [alert]);
  }
  return [...groups.values()].flatMap((group): [Alert, number][] =>
    group.length >= GROUP_MIN ? [[group[0], group.length]] : group.map((alert) => [alert, 1]),
  );
}

function AlertRow({ alert, size }: { alert: Alert; size: number }): JSX.Element {
  const { name, labels, annotations, ack } = alert;
  const link =
    size > 1 ? href(["alerts"], { filter: `alertname=${JSON.stringify(name)}` }) : href(["alerts", alert.id]);
  const summary = annotations.summary ?? annotations.description ?? labels.node ?? labels.service;
  return (
    <li>
      <Status value={alert.severity} />
      <div>
        <a href={link}>
          <bdi>{name}</bdi>
          {size > 1 && ` × ${size}`}
        </a>{" "}
        {ack && <span class="text info">acknowledged{size === 1 && ` by ${acknowledgerOf(alert)}`}</span>}
        <p class="muted clamp" title={summary}>
          <bdi>{summary}</bdi>
          {size > 1 && `, and ${size - 1} more`}
        </p>
      </div>
      <span class="muted">
        <Age time={alert.fired_at ?? alert.activeAt} bare />
      </span>
    </li>
  );
}
