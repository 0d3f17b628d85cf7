// The dialog that records a change event.
import type { JSX } from "preact";
import type { ChangeEvent, ChangeFilter } from "../../api/changes";
import { request, type Body } from "../../api/client";
import type { QueryResponse } from "../../api/promql";
import { Action } from "../../components/dialog";
import { Field, type Fields } from "../../components/form";

/** The known values of each field. */
export type Choices = Record<keyof ChangeFilter, string[]>;

interface Props {
  /** Gives the initial node and service. */
  filter: ChangeFilter;
  choices: Choices;
  onRecorded: (response: QueryResponse<ChangeEvent>) => void;
}

export function RecordChange({ filter, choices, onRecorded }: Props): JSX.Element {
  const record = async (fields: Fields): Promise<void> => {
    const [node, service, kind, time] = ["node", "service", "kind", "time"].map((it) => fields.text(it) || undefined);
    const body: Body<"/api/v1/changes", "post"> = {
      text: fields.text("text"),
      node,
      service,
      kind,
      time: time && new Date(time).toISOString(),
    };
    onRecorded(await request("post", "/api/v1/changes", { body }));
  };
  const subject = (name: "node" | "service"): JSX.Element => (
    <input name={name} list={`change-${name}s`} defaultValue={filter[name]} autocomplete="off" autocapitalize="off" />
  );
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  return (
    <Action label="Record a change" title="Record a change" role="operator" primary onSubmit={record}>
      <Field label="What changed">
        <input name="text" placeholder="deployed 2.4.0" autocomplete="off" required />
      </Field>
      <Field label="Service">{subject("service")}</Field>
      <Field label="Node" hint="Without a service and a node, the change concerns the whole fleet.">
        {subject("node")}
      </Field>
      <Field label="Kind" hint="One lower-case word, such as deploy.">
        <input name="kind" placeholder="change" autocapitalize="off" />
      </Field>
      <Field label="Time" hint={`In ${zone}. Leave it empty for now.`}>
        <input name="time" type="datetime-local" step={1} max="2200-01-01T00:00" />
      </Field>
      {(["node", "service"] as const).map((name) => (
        <datalist key={name} id={`change-${name}s`}>
          {choices[name].map((value) => (
            <option key={value} value={value} />
          ))}
        </datalist>
      ))}
    </Action>
  );
}
