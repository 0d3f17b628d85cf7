// The Users tab: who has access, and who has been invited.
import type { JSX } from "preact";
import { api, type Data } from "../../api/client";
import { useResource } from "../../api/resource";
import { user as me, type Role } from "../../api/session";
import { Action } from "../../components/dialog";
import { Empty, Loaded, Notice } from "../../components/feedback";
import type { Fields } from "../../components/form";
import { Age, Status } from "../../components/status";
import { type Column } from "../../components/table";
import { compareNames } from "../../format";
import { RoleField, SelectField, TextField } from "./fields";
import { buttonsColumn, List, TextCell } from "./list";
import { Secret, TokenEnded } from "./secret";
import {
  createInvitation,
  createToken,
  isLoginToken,
  kindOfToken,
  stateOfToken,
  useTokens,
  type NewToken,
  type Token,
} from "./token-api";
import { Wizard } from "./wizard";

type User = Data<"/api/v1/users">[number];
type Row = Omit<User, "enrolled" | "login"> & Partial<User> & { isMe?: boolean };

const STATES = ["active", "invited", "revoked"];

const LOGINS: Record<string, string> = { password: "Password", certificate: "Certificate", oidc: "Single sign-on" };

const COLUMNS: Column<Row>[] = [
  { title: "User", sortBy: ({ name }) => name, cell: (it) => <TextCell detail={it.revoke_reason}>{it.name}</TextCell> },
  { title: "Role", sortBy: ({ role }) => role, cell: ({ role }) => role },
  { title: "State", sortBy: ({ state }) => STATES.indexOf(state), cell: ({ state }) => <Status value={state} /> },
  { title: "Logs in with", class: "wide-only", cell: ({ login }) => LOGINS[login ?? ""] ?? "–" },
  {
    title: "Enrolled",
    class: "wide-only",
    sortBy: ({ enrolled }) => enrolled ?? "",
    cell: ({ enrolled }) => (enrolled ? <Age time={enrolled} /> : "–"),
  },
  { title: "Added by", class: "wide-only", cell: ({ enrolled_by: by }) => <TextCell>{by ?? "–"}</TextCell> },
  buttonsColumn(({ name, state, login, isMe }) => {
    if (isMe) return <small class="muted">You</small>;
    return state !== "revoked" ? <RevokeUser name={name} /> : login === "oidc" && <RestoreUser name={name} />;
  }),
];

export function Users(): JSX.Element {
  const users = useResource("users", (signal) => api("get", "/api/v1/users", { signal }), { everyMs: 2000 });
  const tokens = useTokens();
  return (
    <List
      title="Users"
      from={{ data: users.data && tokens.data && rowsOf(users.data, tokens.data), error: users.error ?? tokens.error }}
      columns={COLUMNS}
      keyOf={({ name }) => name}
      labelsOf={({ name, role, state }) => ({ name, role, state })}
      example="name or role=admin"
      actions={<AddUser />}
      empty={<Empty title="No users yet" />}
      note="To change a role, reset a password or renew a certificate, add the same name again. With single sign-on, the provider’s groups set the role."
    />
  );
}

function rowsOf(users: User[], tokens: Token[]): Row[] {
  const active = tokens.filter((token) => stateOfToken(token) === "active");
  const rows = new Map<string, Row>(users.map((user) => [user.name, user]));
  for (const { subject: name, role } of active.filter((token) => kindOfToken(token) === "user")) {
    if (rows.get(name)?.state !== "active") rows.set(name, { name, role, state: "invited" });
  }
  // An API token acts for its owner.
  const own = active.find(isLoginToken)?.owner ?? me.value?.name;
  return [...rows.values()]
    .map((row) => ({ ...row, isMe: row.name === own }))
    .sort((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state) || compareNames(a.name, b.name));
}

function AddUser(): JSX.Element {
  const create = async (fields: Fields): Promise<JSX.Element> => {
    const [name, role, lifetime] = [fields.text("name"), fields.text("role") as Role, fields.text("lifetime")];
    const existing = (await api("get", "/api/v1/users")).find((user) => user.name === name && user.state === "active");
    if (existing && !fields.checked("replace")) {
      throw new Error(`${name} is already a user, with the ${existing.role} role. Tick the box above to replace them.`);
    }
    const body = { role, lifetime: lifetime || undefined };
    const hasPassword = fields.text("login") === "password";
    const token = await (hasPassword ? createInvitation(name, body) : createToken({ kind: "user", name, ...body }));
    return <Invitation name={name} token={token} />;
  };
  const logins = { password: "Password: for the browser", certificate: "Certificate: for the command line too" };
  return (
    <Wizard label="Add user" title="Add a user" submit="Invite" onSubmit={create} primary>
      <TextField label="Name" name="name" required />
      <RoleField />
      <SelectField label="Logs in with" name="login" options={logins} />
      <TextField
        label="Invitation valid for"
        name="lifetime"
        hint="For a password 3d, and at most 14d. For a certificate 15m, and at most 24h."
      />
      <label>
        <input name="replace" type="checkbox" /> Replace an existing user’s role, and password or certificate
      </label>
    </Wizard>
  );
}

function Invitation({ name, token }: { name: string; token: NewToken }): JSX.Element {
  const state = useTokens().data?.find(({ token_id: id }) => id === token.token_id)?.state ?? "unused";
  if (state === "used") return <Notice tone="good">{name} has enrolled.</Notice>;
  if (state !== "unused") return <TokenEnded state={state} />;
  return (
    <>
      {token.command ? (
        <p>
          Send this to {name} privately, to run under their own account on a host that has <code>quorate</code>. It
          works once. Afterwards, <code>quorate web</code> logs them in here.
        </p>
      ) : (
        <p>Send this link to {name} privately. It works once, and lets them set a password.</p>
      )}
      <Secret token={token} label={token.command ? undefined : "Link"} />
    </>
  );
}

function RestoreUser({ name }: { name: string }): JSX.Element {
  const restore = (): Promise<unknown> => api("post", "/api/v1/users/{name}/restore", { path: { name } });
  return (
    <Action label="Restore" title={`Restore ${name}?`} role="admin" onSubmit={restore}>
      <p>They can log in through the provider again. Their earlier sessions and tokens stay invalid.</p>
    </Action>
  );
}

function RevokeUser({ name }: { name: string }): JSX.Element {
  const revoke = (fields: Fields): Promise<unknown> =>
    api("delete", "/api/v1/users/{name}", { path: { name }, query: { reason: fields.text("reason") || null } });
  return (
    <Action label="Revoke" title={`Revoke ${name}?`} role="admin" danger onSubmit={revoke}>
      <Consequences name={name} />
      <TextField label="Reason" name="reason" hint="Optional, for the audit log." />
    </Action>
  );
}

function Consequences({ name }: { name: string }): JSX.Element {
  const dryRun = useResource(`revoke user ${name}`, (signal) =>
    api("delete", "/api/v1/users/{name}", { path: { name }, query: { dry_run: true }, signal }),
  );
  return (
    <Loaded from={dryRun}>
      {({ user, tokens, enrolled_users: enrolled }) => (
        <ul class="admin-points">
          {user && <li>Their login and web sessions stop working at once. Their silences and rules stay.</li>}
          {tokens.length === 0 && <li>No tokens are affected.</li>}
          {tokens.map((token) => (
            <li key={token.token_id}>
              The {kindOfToken(token)} token <strong>{token.join ? token.token_id : token.subject}</strong> is revoked.
              {token.kind === "http" && " Give the tools that use it a new one first."}
            </li>
          ))}
          {enrolled.length > 0 && <li>The users that they added keep their access: {enrolled.join(", ")}.</li>}
        </ul>
      )}
    </Loaded>
  );
}
