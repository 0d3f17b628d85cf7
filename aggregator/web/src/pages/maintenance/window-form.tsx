// The fields for what to mute and for a window's texts, and the form that edits a window.
import "../admin/admin.css";
import "./maintenance.css";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { api, type Body } from "../../api/client";
import { useFleet } from "../../api/fleet";
import { can } from "../../api/session";
import { useServices } from "../../api/state";
import { Dialog } from "../../components/dialog";
import { Field, Form, type Fields } from "../../components/form";
import type { MaintenanceWindow } from "./mutes";
import { NamePicker } from "./name-picker";
import { REPEATING, ScheduleFields, scheduleOf, whenOf, type When } from "./schedule";

export interface Subjects {
  nodes: string[];
  services: string[];
}

export function SubjectFields(props: { subjects: Subjects; onChange: (subjects: Subjects) => void }): JSX.Element {
  const { subjects, onChange } = props;
  const fleet = useFleet();
  const services = useServices();
  return (
    <div class="grid admin-fields">
      <NamePicker
        label="Nodes"
        names={fleet.data?.map(({ node }) => node)}
        error={fleet.error}
        picked={subjects.nodes}
        onChange={(nodes) => onChange({ ...subjects, nodes })}
      />
      <NamePicker
        label="Services"
        names={services.data?.map(({ name }) => name)}
        error={services.error}
        picked={subjects.services}
        onChange={(picked) => onChange({ ...subjects, services: picked })}
      />
    </div>
  );
}

export function requireSubjects({ nodes, services }: Subjects): void {
  if (nodes.length + services.length === 0) throw new Error("Tick at least one node or service.");
}

export function CommentField({ comment }: { comment?: string }): JSX.Element {
  return (
    <Field label="Comment">
      <input name="comment" placeholder="Why; never public" defaultValue={comment} autocomplete="off" />
    </Field>
  );
}

export function AnnouncementFields({ old }: { old?: MaintenanceWindow }): JSX.Element {
  return (
    <>
      <Field label="Public title" hint="The status page shows it if one of its services is affected.">
        <input name="title" placeholder="Planned maintenance" defaultValue={old?.title} />
      </Field>
      <Field label="Public text">
        <textarea name="text" rows={2} defaultValue={old?.text} />
      </Field>
    </>
  );
}

export function windowOf(
  fields: Fields,
  subjects: Subjects,
  when: When,
  old?: MaintenanceWindow,
): Body<"/api/v1/maintenance-windows", "post"> {
  requireSubjects(subjects);
  return {
    ...subjects,
    ...scheduleOf(fields, when, old),
    title: fields.text("title"),
    text: fields.text("text"),
    comment: fields.text("comment"),
  };
}

export function EditWindow({ old }: { old: MaintenanceWindow }): JSX.Element | null {
  const [isOpen, setOpen] = useState(false);
  if (!can("operator")) return null;

  const close = (): void => setOpen(false);
  return (
    <>
      <button type="button" onClick={() => setOpen(true)}>
        Edit
      </button>
      {isOpen && (
        <Dialog title="Edit the window" onClose={close}>
          <WindowForm old={old} onSaved={close} />
        </Dialog>
      )}
    </>
  );
}

function WindowForm({ old, onSaved }: { old: MaintenanceWindow; onSaved: () => void }): JSX.Element {
  const [subjects, setSubjects] = useState<Subjects>({ nodes: old.nodes, services: old.services });
  const [when, setWhen] = useState(whenOf(old));
  const save = async (fields: Fields): Promise<void> => {
    const body = windowOf(fields, subjects, when, old);
    await api("put", "/api/v1/maintenance-windows/{id}", { path: { id: old.id }, body });
    onSaved();
  };
  return (
    <Form submit="Save" onSubmit={save}>
      <SubjectFields subjects={subjects} onChange={setSubjects} />
      <ScheduleFields when={when} onChange={setWhen} offered={["later", ...REPEATING]} hasZone old={old} />
      <CommentField comment={old.comment} />
      <AnnouncementFields old={old} />
    </Form>
  );
}
