// Alerts as rows, each with its state and what mutes it.
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { mutesOf, type Mute, type RoutedAlert } from "../../api/alertmanager";
import { acknowledgerOf, type Alert } from "../../api/state";
import { secondsOf } from "../../clock";
import { LabelList } from "../../components/layout";
import { Age, Status } from "../../components/status";
import { ShowMore } from "../../components/table";
import { formatDuration, formatTime } from "../../format";
import { formatMatcher, matcherOf } from "../../matcher";
import { href, param } from "../../route";
import { Acknowledge } from "./actions";
import { summaryOf } from "./detail";

const PAGE_SIZE = 50;
const MUTED: Record<Mute["kind"], string> = {
  silence: "silenced",
  window: "maintenance",
  maintenance: "maintenance",
  inhibition: "inhibited",
};

/** The words that qualify an alert's state. The filter finds them too. */
export function marksOf(alert: Alert, routed?: RoutedAlert): string[] {
  if (alert.resolved_at) return [];
  const marks = [
    ...mutesOf(routed).map(({ kind }) => MUTED[kind]),
    alert.stale && "stale",
    alert.flapping && "flapping",
  ];
  return [...new Set(marks.filter((mark) => mark !== false))];
}

export function AlertList({ alerts, routed }: { alerts: Alert[]; routed: Map<string, RoutedAlert> }): JSX.Element {
  const [limit, setLimit] = useState(PAGE_SIZE);
  return (
    <>
      <ul class="plain panel alert-rows" aria-label="Alerts">
        {alerts.slice(0, limit).map((alert) => (
          <Row key={alert.id} alert={alert} marks={marksOf(alert, routed.get(alert.id))} />
        ))}
      </ul>
      <ShowMore shown={limit} total={alerts.length} onClick={() => setLimit(limit + 2 * PAGE_SIZE)} />
    </>
  );
}

function Row({ alert, marks }: { alert: Alert; marks: string[] }): JSX.Element {
  const { ack, status, resolved_at: resolved } = alert;
  const start = secondsOf(alert.fired_at ?? alert.activeAt);
  const narrowed = (name: string, value: string): string => {
    const [filter, term] = [param("filter"), formatMatcher(matcherOf(name, "=", value))];
    const kept = { tab: param("tab"), receiver: param("receiver") };
    return href(["alerts"], { ...kept, filter: filter.includes(term) ? filter : `${filter} ${term}`.trim() });
  };
  return (
    <li>
      <div class="stack">
        <div class="row">
          <Status value={alert.severity} />
          {/* Without the list's time range, the alert's page chooses one that fits. */}
          <a class="alert-name" href={href(["alerts", alert.id], { range: null })}>
            <bdi>{alert.name}</bdi>
          </a>
          {(status !== "firing" || param("tab") === "history") && <Status value={status} />}
          {marks.map((mark) => (
            <Status key={mark} value={mark} tone={mark === "stale" || mark === "flapping" ? "warn" : "info"} />
          ))}
        </div>
        {summaryOf(alert) && <bdi class="alert-excerpt">{summaryOf(alert)}</bdi>}
        {status === "acknowledged" && ack && (
          <bdi class="text info alert-excerpt">
            {[acknowledgerOf(alert), ack.ack_message].filter(Boolean).join(": ")}
          </bdi>
        )}
        <LabelList labels={alert.labels} omit={["alertname", "severity"]} link={narrowed} />
      </div>
      <div class="row">
        <span class="muted">
          {resolved ? `${formatTime(start)}, for ${formatDuration(secondsOf(resolved) - start)}` : <Age time={start} />}
        </span>
        <Acknowledge alerts={[alert]} />
      </div>
    </li>
  );
}
