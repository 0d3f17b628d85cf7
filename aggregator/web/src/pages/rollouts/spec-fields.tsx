// The fields that say what a rollout does, where and when.
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { useFleet } from "../../api/fleet";
import { Loaded } from "../../components/feedback";
import { Field, type Fields } from "../../components/form";
import { compareNames } from "../../format";
import { parseLabels, SelectField, TextField, VERBATIM } from "../admin/fields";
import { type Spec, useRollouts } from "./rollout";

const BUILT_IN = ["upgrade", "reboot"];
const SCOPES = { all: "All nodes", cluster: "One cluster", labels: "Nodes with labels", nodes: "Chosen nodes" };

export function SpecFields(): JSX.Element {
  const [scope, setScope] = useState("all");
  const earlier = useRollouts().data?.map(({ spec }) => spec.action ?? "") ?? [];
  const actions = new Set([...BUILT_IN, ...earlier.filter((action) => action !== "guard")]);
  return (
    <>
      <div class="grid fit rollout-fields">
        <Field label="Action" hint={`${[...actions].join(", ")}, or another action that the hosts define.`}>
          <input {...VERBATIM} name="action" list="rollout-actions" placeholder="upgrade" required />
        </Field>
        <datalist id="rollout-actions">
          {[...actions].map((action) => (
            <option key={action} value={action} />
          ))}
        </datalist>
        <Field label="Where">
          <select name="scope" value={scope} onChange={(event) => setScope(event.currentTarget.value)}>
            {Object.entries(SCOPES).map(([value, text]) => (
              <option key={value} value={value}>
                {text}
              </option>
            ))}
          </select>
        </Field>
        {scope !== "all" && <ScopeField key={scope} scope={scope} />}
      </div>
      <div class="grid fit rollout-fields">
        <Field label="Nodes at once" hint="At most, and only if that is safe.">
          <input name="limit" type="number" min={1} defaultValue={1} required />
        </Field>
        <TextField label="Soak time" name="soak" placeholder="30s" hint="A node must work this long after its turn." />
        <TextField label="Step timeout" name="timeout" placeholder="20m" hint="A longer step halts the rollout." />
        <TextField label="Window" name="window" placeholder="Any time" hint="Such as sat,sun 02:00-05:00 UTC." />
      </div>
      <label class="choice">
        <input type="checkbox" name="only_due" /> Leave out the nodes on which nothing is due
      </label>
      <label class="choice">
        <input type="checkbox" name="repeat" /> Repeat in each window, for whatever is due
      </label>
    </>
  );
}

function ScopeField({ scope }: { scope: string }): JSX.Element {
  const fleet = useFleet();
  if (scope === "labels") {
    return (
      <Field label="Labels" hint="One name=value per line. All must match.">
        <textarea {...VERBATIM} name="labels" rows={2} placeholder="role=db" required />
      </Field>
    );
  }

  return (
    <Loaded from={fleet}>
      {(nodes) =>
        scope === "cluster" ? (
          <SelectField label="Cluster" name="clusters" options={Object.fromEntries(nodes.map(clusterOption))} />
        ) : (
          <NodesField names={nodes.map(({ node }) => node).sort(compareNames)} />
        )
      }
    </Loaded>
  );
}

function clusterOption({ cluster }: { cluster: string }): [string, string] {
  return [cluster, cluster];
}

function NodesField({ names }: { names: string[] }): JSX.Element {
  return (
    <Field label="Nodes" hint="Ctrl or Shift selects several.">
      <select name="nodes" size={6} multiple required>
        {names.map((name) => (
          <option key={name}>{name}</option>
        ))}
      </select>
    </Field>
  );
}

export function parseSpec(fields: Fields): Spec {
  return {
    action: fields.text("action"),
    all: fields.text("scope") === "all",
    clusters: fields.all("clusters"),
    labels: parseLabels(fields.text("labels")),
    nodes: fields.all("nodes"),
    limit: Number(fields.text("limit")),
    soak: fields.text("soak") || undefined,
    timeout: fields.text("timeout") || undefined,
    window: fields.text("window"),
    only_due: fields.checked("only_due"),
    repeat: fields.checked("repeat"),
  };
}
