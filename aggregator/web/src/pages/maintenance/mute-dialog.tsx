// Asks what to mute, when, and whether it is planned work. The answers select the way to mute.
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { endSilence } from "../../api/alertmanager";
import { api } from "../../api/client";
import { useFleet } from "../../api/fleet";
import { now } from "../../clock";
import { Dialog } from "../../components/dialog";
import { Notice } from "../../components/feedback";
import { Field, Form, type Fields } from "../../components/form";
import { count } from "../../format";
import { escapeRegex, matcherOf, type Matcher } from "../../matcher";
import { StartMaintenanceDialog } from "../nodes/maintenance";
import { secondsIn } from "../silences/duration-field";
import { MatcherEditor, matchersOf } from "../silences/matcher-editor";
import { submitSilence } from "../silences/silence-form";
import { REPEATING, localMinute, repeats, ScheduleFields, type When } from "./schedule";
import {
  AnnouncementFields,
  CommentField,
  requireSubjects,
  SubjectFields,
  windowOf,
  type Subjects,
} from "./window-form";

type Way = "silence" | "node" | "window";

const WAYS: Record<Way, { submit: string; effect: string }> = {
  silence: {
    submit: "Create silence",
    effect: "A silence only stops notifications. Downtime still lowers the uptime.",
  },
  node: { submit: "Continue", effect: "The next step asks whether the node is safe to stop, and reserves it." },
  window: {
    submit: "Plan window",
    effect:
      "Downtime in a window does not lower the uptime. The status page announces it for the public services that it " +
      "names or that run on its nodes. It does not ask whether nodes are safe to stop.",
  },
};

interface Props {
  /** Start with these labels, instead of the lists of nodes and services. */
  matchers?: Matcher[];
  /** `silenceId` is set if the dialog created a silence by labels. */
  onClose: (silenceId?: string) => void;
}

export function MuteDialog({ matchers, onClose }: Props): JSX.Element {
  const [isByLabels, setByLabels] = useState(matchers !== undefined);
  const [subjects, setSubjects] = useState<Subjects>({ nodes: [], services: [] });
  const [chosenWhen, setWhen] = useState<When>("now");
  const [saysPlanned, setPlanned] = useState<boolean>();
  const [stop, setStop] = useState<{ reason: string; lasts: string }>();
  const fleet = useFleet().data ?? [];
  const node = fleet.find((it) => it.node === subjects.nodes[0]);
  if (stop && node) return <StartMaintenanceDialog node={node} initial={stop} onClose={() => onClose()} />;

  // Only a window can repeat, and only a silence can match labels.
  const offered: When[] = isByLabels ? ["now", "later"] : ["now", "later", ...REPEATING];
  const when = offered.includes(chosenWhen) ? chosenWhen : "later";
  // What is muted now is usually an outage, and a window would take that out of the uptime for good.
  const isPlanned = !isByLabels && (repeats(when) || (saysPlanned ?? when !== "now"));
  const way = wayOf(isPlanned, when, subjects);

  const submit = async (fields: Fields): Promise<void> => {
    const lasts = secondsIn(fields.text("duration"));
    if (isByLabels) {
      const id = await submitSilence(fields, matchersOf(fields), lasts);
      onClose(id);
    } else if (way === "node") {
      requireOneNode(subjects);
      setStop({ reason: fields.text("comment"), lasts: fields.text("duration") });
    } else if (way === "silence") {
      await silenceSubjects(fields, subjects, lasts);
      onClose();
    } else {
      if (when === "later" && subjects.nodes.length > 0) requireFutureStart(fields);
      await api("post", "/api/v1/maintenance-windows", { body: windowOf(fields, subjects, when) });
      onClose();
    }
  };

  const isSilenced = (labels: Record<string, string>): boolean => subjects.services.includes(labels.service ?? "");
  const labelled = way === "silence" && !isByLabels ? fleet.filter(({ labels }) => isSilenced(labels)) : [];
  return (
    <Dialog title="Mute alerts" onClose={() => onClose()}>
      <Form submit={WAYS[way].submit} onSubmit={submit}>
        <Field label="What">
          <select
            value={isByLabels ? "labels" : ""}
            onChange={(event) => setByLabels(event.currentTarget.value !== "")}
          >
            <option value="">Nodes and services</option>
            <option value="labels">Alerts with certain labels</option>
          </select>
        </Field>
        {isByLabels ? (
          <MatcherEditor initial={matchers ?? []} />
        ) : (
          <SubjectFields subjects={subjects} onChange={setSubjects} />
        )}
        <ScheduleFields when={when} onChange={setWhen} offered={offered} hasZone={way === "window"} />
        <div>
          {!isByLabels && (
            <label class="choice">
              <input
                type="checkbox"
                checked={isPlanned}
                disabled={repeats(when)}
                onChange={(event) => setPlanned(event.currentTarget.checked)}
              />{" "}
              This is planned work{repeats(when) && ", as it repeats"}
            </label>
          )}
          <small class="muted">{WAYS[way].effect}</small>
        </div>
        {labelled.length > 0 && (
          <Notice tone="warn">
            The silence also mutes every alert of {count(labelled.length, "node")} with that service label, even an
            outage of the node. To mute less, choose alerts with certain labels.
          </Notice>
        )}
        <CommentField />
        {way === "window" && <AnnouncementFields />}
      </Form>
    </Dialog>
  );
}

function wayOf(isPlanned: boolean, when: When, { nodes }: Subjects): Way {
  if (!isPlanned) return "silence";
  return when === "now" && nodes.length > 0 ? "node" : "window";
}

/** A window that starts now would let several nodes stop without a verdict. */
function requireOneNode({ nodes, services }: Subjects): void {
  if (nodes.length === 1 && services.length === 0) return;
  throw new Error(
    "Work that starts now is checked for one node at a time. Tick one node and no service, or set a time under When. " +
      "To restart several nodes safely, plan a rollout.",
  );
}

/** Work that has begun needs a verdict, which a window does not give. */
function requireFutureStart(fields: Fields): void {
  if (fields.text("start") > localMinute(new Date(now() * 1000), fields.text("time_zone"))) return;
  throw new Error("The start has passed. Set a later one, or choose Now, which asks whether the node may stop.");
}

/** An alert must satisfy all matchers of a silence, so nodes and services need one each. */
async function silenceSubjects(fields: Fields, subjects: Subjects, lasts: number): Promise<void> {
  requireSubjects(subjects);
  const created: string[] = [];
  try {
    for (const [label, names] of Object.entries({ node: subjects.nodes, service: subjects.services })) {
      if (names.length > 0) created.push(await submitSilence(fields, [matcherFor(label, names)], lasts));
    }
  } catch (error) {
    // Another attempt would repeat the first silence.
    await Promise.allSettled(created.map(endSilence));
    throw error;
  }
}

function matcherFor(label: string, names: string[]): Matcher {
  if (names.length === 1) return matcherOf(label, "=", names[0] ?? "");
  return matcherOf(label, "=~", names.map(escapeRegex).join("|"));
}
