// Why a node may stop or not: its quorums, each of its services, and what would keep it from coming back.
import "./stop.css";
import type { JSX } from "preact";
import type { Resource } from "../../api/resource";
import { Loaded, Notice, Notices } from "../../components/feedback";
import { Panel } from "../../components/layout";
import { Status, type Tone } from "../../components/status";
import { count } from "../../format";
import { Sentence } from "../alerts/rich-text";
import { printable } from "../logs/log-text";
import { AddQuorumLink, Remedies } from "./stop-remedies";
import { conditionOf, isSettled, serviceOf, withoutInstances, type Instance, type StopVerdict } from "./stop-verdict";

const TONES: Record<string, Tone> = { covered: "good", accepted: "info", interrupts: "bad" };

export function StopPanel({ from }: { from: Resource<StopVerdict> }): JSX.Element {
  const hasAnswer = from.data !== undefined || from.error !== undefined;
  return (
    <Panel title="May it stop?" badge={hasAnswer && <Status {...conditionOf(from.data)} />}>
      <Loaded from={from}>{(verdict) => <Reasons verdict={verdict} />}</Loaded>
    </Panel>
  );
}

function Reasons({ verdict }: { verdict: StopVerdict }): JSX.Element {
  const { instances, obstacles } = verdict;
  const reasons = withoutInstances(verdict.reasons, instances);
  const notes = withoutInstances(verdict.notes, instances);
  const unsettled = instances.filter((instance) => !isSettled(instance));
  const settled = instances.filter(isSettled);

  return (
    <>
      {reasons.length > 0 && (
        <Notice tone="bad">
          {reasons.map((reason) => (
            <p key={reason}>
              <Sentence text={printable(reason)} /> <AddQuorumLink advice={reason} />
            </p>
          ))}
        </Notice>
      )}
      <Instances label="Services that refuse" instances={unsettled} />
      <Notices tone="warn" messages={obstacles.map(printable)} />
      {notes.map((note) => (
        <p key={note} class="muted">
          <Sentence text={printable(note)} />
        </p>
      ))}
      {settled.length > 0 && (
        <details>
          <summary>{count(settled.length, "service")} covered or accepted</summary>
          <Instances label="Covered and accepted services" instances={settled} />
        </details>
      )}
    </>
  );
}

function Instances({ label, instances }: { label: string; instances: Instance[] }): JSX.Element | null {
  if (instances.length === 0) return null;
  return (
    <ul class="plain stop-instances" aria-label={label}>
      {instances.map((instance) => (
        <li key={instance.service} class="row">
          <Status value={instance.answer} tone={TONES[instance.answer] ?? "warn"} />
          <p>
            <strong>{printable(serviceOf(instance))}</strong>: <Sentence text={printable(instance.basis)} />
          </p>
          <Remedies instance={instance} />
        </li>
      ))}
    </ul>
  );
}
