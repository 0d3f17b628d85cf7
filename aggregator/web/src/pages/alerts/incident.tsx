// The other alerts of the same failure, with one timeline and one acknowledgement.
import type { JSX } from "preact";
import { api, request, type Data } from "../../api/client";
import type { QueryResponse } from "../../api/promql";
import { useResource } from "../../api/resource";
import { Action } from "../../components/dialog";
import { Field, type Fields } from "../../components/form";
import { Panel } from "../../components/layout";
import { toneOf } from "../../components/status";
import { count } from "../../format";
import { href } from "../../route";
import { DurationField, durationOf } from "../silences/duration-field";
import type { AlertDetail } from "./detail";
import { EventList } from "./events";

const PATH = "/api/v1/alerts/{alert_id}/incident";

/** Shows nothing for an alert that is alone. */
export function Incident({ alert }: { alert: AlertDetail }): JSX.Element | null {
  const path = { alert_id: alert.id };
  const resource = useResource(
    JSON.stringify(["incident", alert.id, alert.status]),
    (signal) => request<QueryResponse<Data<typeof PATH>>>("get", PATH, { path, signal }),
    { retryMs: 30_000, ...(alert.resolved_at ? { everyMs: 600_000 } : { topics: ["alerts"], everyMs: 15_000 }) },
  );
  const incident = resource.data?.data;
  if (!incident || incident.alert_ids.length < 2) return null;
  const acknowledge = (fields: Fields): Promise<unknown> => {
    const seconds = durationOf(fields, "lasts");
    const body = { message: fields.text("message"), lasts: seconds ? `${seconds}s` : undefined };
    return api("post", "/api/v1/alerts/{alert_id}/incident/acknowledge", { path, body });
  };
  const events = incident.timeline.map(({ time, kind, text, alert_id: id }) => ({
    at: time,
    tone: toneOf(kind === "fired" ? "firing" : kind),
    text: id ? <a href={href(["alerts", id])}>{`${kind}: ${text}`}</a> : `${kind}: ${text}`,
  }));
  return (
    <Panel title={`Incident of ${count(incident.alert_ids.length, "alert")}`}>
      <div class="row">
        <strong>{incident.title}</strong>
        {incident.state === "firing" && (
          <Action label="Acknowledge incident" title="Acknowledge incident" role="operator" onSubmit={acknowledge}>
            <p>Stops the reminders and escalation of this alert and of those with the same root.</p>
            <DurationField name="lasts" label="For" initial="" unset="Until it resolves" />
            <Field label="Message">
              <input name="message" placeholder="Optional" autocomplete="off" />
            </Field>
          </Action>
        )}
      </div>
      <EventList events={events} />
    </Panel>
  );
}
