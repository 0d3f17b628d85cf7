// Says why an alert does not behave like a plain firing one: it is acknowledged, muted, stale, flapping or over.
import type { JSX } from "preact";
import { matchersFor, mutesOf, useRoutedAlerts, useSilences, type Mute } from "../../api/alertmanager";
import { acknowledgerOf, useActiveAlerts, type Alert } from "../../api/state";
import { secondsOf } from "../../clock";
import { Notice } from "../../components/feedback";
import { Age } from "../../components/status";
import { formatTime } from "../../format";
import { href } from "../../route";
import { EndSilence } from "../silences/silence-form";
import { Linked } from "./rich-text";

const ENDINGS: Record<string, string> = {
  recovered: "The condition ended.",
  by_hand: "It was resolved manually.",
  node_gone: "Its node was removed.",
  rule_gone: "Its rule was removed or disabled.",
  detected_late: "It was found afterwards in backfilled samples, so no notification was sent.",
};

/** Why a resolved alert ended, as a sentence. */
export function endingOf(alert: Alert): string {
  const { ending, ack } = alert;
  if (ending !== "by_hand" || !ack) return ENDINGS[ending ?? ""] ?? "";
  return `${acknowledgerOf(alert)} resolved it manually${ack.ack_message ? `: ${ack.ack_message}` : "."}`;
}

export function StateNotices({ alert }: { alert: Alert }): JSX.Element {
  const { status, ack, resolved_at: resolved } = alert;
  if (resolved) {
    return (
      <Notice tone="good">
        <strong>Resolved</strong> <Age time={resolved} />. <Linked text={endingOf(alert)} />
      </Notice>
    );
  }
  return (
    <>
      {status === "pending" && (
        <Notice tone="warn">
          <strong>Pending.</strong> The condition holds, but not yet for as long as the rule requires.
        </Notice>
      )}
      {status === "acknowledged" && ack && (
        <Notice tone="info">
          <strong>Acknowledged</strong> by <bdi>{acknowledgerOf(alert)}</bdi> <Age time={ack.timestamp} />
          {ack.until && `, until ${formatTime(secondsOf(ack.until))}`}
          {ack.ack_message ? ": " : "."}
          <Linked text={ack.ack_message} />
        </Notice>
      )}
      <Mutes alert={alert} />
      {alert.stale && (
        <Notice tone="warn">
          <strong>Stale.</strong> No current data arrives for this alert, so it keeps its last state. If the series will
          not return, resolve it.
        </Notice>
      )}
      {alert.flapping && (
        <Notice tone="warn">
          <strong>Flapping.</strong> It keeps firing and resolving. It stays open, without a notification for each
          change, until it has been stable for five minutes.
        </Notice>
      )}
    </>
  );
}

function Mutes({ alert }: { alert: Alert }): JSX.Element {
  const { alertname = "", node = "" } = alert.labels;
  const { data, error } = useRoutedAlerts(matchersFor({ alertname, node }));
  if (!data && error) return <Notice tone="warn">Cannot tell whether this alert is silenced. {error}</Notice>;
  return (
    <>
      {mutesOf(data?.find(({ fingerprint }) => fingerprint === alert.id)).map((mute) => (
        <Notice key={mute.kind + mute.id} tone="info">
          {mute.kind === "silence" ? <Silenced id={mute.id} /> : <Muted {...mute} />}
        </Notice>
      ))}
    </>
  );
}

function Silenced({ id }: { id: string }): JSX.Element {
  const silence = useSilences().data?.find((it) => it.id === id);
  return (
    <div class="heading">
      <span>
        <a href={href(["silences", id])}>
          <strong>Silenced</strong>
        </a>
        {silence && (
          <>
            {" by "}
            <bdi>{silence.createdBy}</bdi> until {formatTime(secondsOf(silence.endsAt))}
            {silence.comment ? ": " : "."}
            <Linked text={silence.comment} />
          </>
        )}
      </span>
      <div class="actions">{silence && <EndSilence silence={silence} />}</div>
    </div>
  );
}

function Muted({ kind, id }: Mute): JSX.Element {
  const source = useActiveAlerts().data?.find((alert) => alert.id === id);
  if (kind === "inhibition") {
    return (
      <>
        <strong>Inhibited</strong> by <a href={href(["alerts", id])}>{source?.name ?? "another alert"}</a>, so it is not
        notified separately.
      </>
    );
  }
  return (
    <>
      <strong>Muted</strong> by the maintenance{" "}
      {kind === "window" ? (
        <>window {id}</>
      ) : (
        <>
          of <a href={href(["nodes", id])}>{id}</a>
        </>
      )}
      .
    </>
  );
}
