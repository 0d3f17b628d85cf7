// Adds, edits and deletes a stored receiver. Its secrets are never loaded.
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { api, messageOf } from "../../api/client";
import { Action } from "../../components/dialog";
import { Field, type Fields } from "../../components/form";
import { FurtherKeysField, SelectField, TextField, VERBATIM } from "./fields";
import { furtherKeysOf, inFormTerms, keysOf, parseDefinition, TYPES, type Key } from "./receiver-definition";
import { refuseTakenName, valuesOf, type Setting } from "./settings-api";

const ONE = "/api/v1/receivers/{name}";

export function AddReceiver(): JSX.Element {
  const add = async (fields: Fields): Promise<void> => {
    const name = fields.text("name");
    await refuseTakenName("receiver", name);
    await save(name, fields);
  };
  return (
    <Action label="Add receiver" title="Add a receiver" role="admin" primary onSubmit={add}>
      <TextField label="Name" name="name" hint="It gets every alert until a route names it." required />
      <Keys />
    </Action>
  );
}

export function ChangeReceiver({ stored }: { stored: Setting }): JSX.Element {
  const path = { name: stored.name };
  return (
    <>
      <Action
        label="Edit"
        title={`Edit ${stored.name}`}
        role="admin"
        onSubmit={(fields) => save(stored.name, fields, stored)}
      >
        <Keys stored={stored} />
      </Action>
      <Action
        label="Delete"
        title={`Delete ${stored.name}?`}
        role="admin"
        danger
        onSubmit={() => api("delete", ONE, { path })}
      >
        <p>It gets no further notifications, not even when its alerts resolve.</p>
      </Action>
    </>
  );
}

function Keys({ stored }: { stored?: Setting }): JSX.Element {
  const [type, setType] = useState(valuesOf(stored, "type")[0] ?? "slack");
  const own = stored?.definition.type === type ? stored : undefined;
  const { main, advanced } = keysOf(type, own);
  const further = furtherKeysOf(type, own);
  const isSet = ({ name }: Key): boolean => valuesOf(own, name).length > 0 || own?.secrets.includes(name) === true;
  return (
    <>
      <Field label="Type">
        <select name="type" value={type} onChange={(event) => setType(event.currentTarget.value)}>
          {Object.entries(TYPES).map(([value, { text }]) => (
            <option key={value} value={value}>
              {text}
            </option>
          ))}
        </select>
      </Field>
      {main.map((key) => (
        <KeyField key={`${type} ${key.name}`} {...key} stored={own} />
      ))}
      <label>
        <input name="send_resolved" type="checkbox" defaultChecked={stored?.definition.send_resolved !== false} />{" "}
        Notify when alerts resolve
      </label>
      <details key={type} class="admin-more" open={further !== "" || advanced.some(isSet)}>
        <summary>Advanced</summary>
        <div class="stack">
          {advanced.map((key) => (
            <KeyField key={key.name} {...key} stored={own} />
          ))}
          <FurtherKeysField
            text={further}
            hint="Any other keys of a receiver, as JSON: fallback, timeout, template, http_config…"
            example='{"fallback": "mail", "timeout": "30s"}'
          />
        </div>
      </details>
    </>
  );
}

function KeyField({ name, label, hint, isSecret, hasLines, options, stored }: Key & { stored?: Setting }): JSX.Element {
  const field = { name, label, hint, value: valuesOf(stored, name).join(", ") };
  // The stored value may be another spelling of the default.
  if (options) return <SelectField {...field} options={{ [field.value]: field.value, ...options }} />;
  if (!isSecret) return <TextField {...field} />;
  const isSet = stored?.secrets.includes(name);
  // With `off`, browsers would fill in the user's own password.
  return (
    <>
      <Field label={label} hint={isSet ? "Stored, and never shown. Leave it empty to keep it." : hint}>
        {hasLines ? (
          <textarea {...VERBATIM} name={name} rows={2} />
        ) : (
          <input {...VERBATIM} name={name} type="password" autocomplete="new-password" />
        )}
      </Field>
      {isSet && (
        <label>
          <input name={`remove ${name}`} type="checkbox" /> Remove: {label}
        </label>
      )}
    </>
  );
}

async function save(name: string, fields: Fields, stored?: Setting): Promise<void> {
  const body = parseDefinition(fields, stored);
  try {
    await api("put", ONE, { path: { name }, body });
  } catch (error) {
    throw new Error(inFormTerms(messageOf(error), fields.text("type")), { cause: error });
  }
}
