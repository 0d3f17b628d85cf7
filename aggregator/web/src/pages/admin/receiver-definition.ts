// Converts between a stored receiver's definition and its form. Saving replaces the definition, so no key may be lost.
import type { Fields } from "../../components/form";
import { parseFurtherKeys } from "./fields";
import type { Setting } from "./settings-api";

type Definition = Setting["definition"];

export interface Key {
  /** With dots, if it is in a table. */
  name: string;
  label: string;
  hint?: string;
  isSecret?: boolean;
  /** A password input would drop the line breaks of a key or a template. */
  hasLines?: boolean;
  options?: Record<string, string>;
}

const secret = (name: string, label: string, hint?: string): Key => ({ name, label, hint, isSecret: true });

export const TYPES: Record<string, { text: string; keys: Key[]; isHttp?: false }> = {
  slack: {
    text: "Slack",
    keys: [
      secret("url", "Webhook URL"),
      secret("token", "Bot token", "Instead of a webhook. A bot posts each incident as one thread."),
      { name: "channel", label: "Channel", hint: "Needed for a bot." },
    ],
  },
  smtp: {
    text: "Email",
    isHttp: false,
    keys: [
      { name: "to", label: "To", hint: "Addresses, separated by commas." },
      { name: "from", label: "From" },
      { name: "host", label: "SMTP server" },
      { name: "port", label: "Port", hint: "Default: 587." },
      { name: "security", label: "Security", options: { "": "STARTTLS", tls: "TLS", none: "None" } },
      { name: "user", label: "User", hint: "Optional." },
      secret("password", "Password"),
    ],
  },
  pagerduty: {
    text: "PagerDuty",
    keys: [
      secret("routing_key", "Integration key"),
      { name: "url", label: "Events URL", hint: "For EU accounts: https://events.eu.pagerduty.com/v2/enqueue" },
    ],
  },
  telegram: {
    text: "Telegram",
    keys: [
      secret("token", "Bot token"),
      { name: "chat_id", label: "Chat", hint: "Its number, or a name such as @ops." },
    ],
  },
  discord: { text: "Discord", keys: [secret("url", "Webhook URL")] },
  teams: { text: "Microsoft Teams", keys: [secret("url", "Workflow URL")] },
  ntfy: {
    text: "ntfy",
    keys: [
      secret("topic", "Topic"),
      { name: "url", label: "Server", hint: "Default: https://ntfy.sh" },
      secret("token", "Access token", "Optional."),
    ],
  },
  webhook: { text: "Webhook", keys: [secret("url", "URL"), secret("token", "Bearer token", "Optional.")] },
  heartbeat: {
    text: "Heartbeat",
    keys: [secret("url", "URL", "Requested every minute while alerting works. It gets no alerts.")],
  },
  alertmanager: {
    text: "Alertmanager",
    keys: [{ name: "url", label: "URL" }, secret("token", "Bearer token", "Optional.")],
  },
  redis: {
    text: "Redis",
    isHttp: false,
    keys: [
      { name: "host", label: "Server" },
      { name: "port", label: "Port", hint: "Default: 6379." },
      { name: "channel", label: "Channel", hint: "Default: alerts." },
      { name: "user", label: "User", hint: "Optional." },
      secret("password", "Password"),
    ],
  },
};

const HTTP_KEYS: Key[] = [
  { name: "http_config.basic_auth.username", label: "User", hint: "For Basic authentication." },
  secret("http_config.basic_auth.password", "Password"),
  { name: "http_config.proxy_url", label: "Proxy", hint: "Such as http://user:password@proxy:3128" },
];

/** The fields of a type. Each stored secret has one, whatever its key. */
export function keysOf(type: string, stored?: Setting): { main: Key[]; advanced: Key[] } {
  const secrets = stored?.secrets ?? [];
  const hideIfSecret = (key: Key): Key => (secrets.includes(key.name) ? { ...key, isSecret: true } : key);
  const main = (TYPES[type]?.keys ?? []).map(hideIfSecret);
  const http = TYPES[type]?.isHttp === false ? [] : HTTP_KEYS.map(hideIfSecret);
  const others = secrets.filter((name) => ![...main, ...http].some((key) => key.name === name));
  return { main, advanced: [...http, ...others.map((name) => ({ ...secret(name, name), hasLines: true }))] };
}

/** The keys that have no field of their own, as JSON. */
export function furtherKeysOf(type: string, stored?: Setting): string {
  const further = without(stored?.definition ?? {}, ["type", "send_resolved", ...namesOf(type, stored)]);
  return Object.keys(further).length > 0 ? JSON.stringify(further, null, 2) : "";
}

/** The definition to save. The aggregator keeps an omitted secret, and converts text to each key's type. */
export function parseDefinition(fields: Fields, previous?: Setting): Definition {
  const type = fields.text("type");
  const { main, advanced } = keysOf(type, previous?.definition.type === type ? previous : undefined);
  const further = parseFurtherKeys(fields.text("further"), ["type", "send_resolved", ...namesOf(type)]);
  const definition: Definition = { ...further, type, send_resolved: fields.checked("send_resolved") };
  for (const { name, isSecret } of [...main, ...advanced]) {
    const text = isSecret ? fields.exact(name) : fields.text(name);
    const isKept = isSecret && !text.trim() && !fields.checked(`remove ${name}`);
    if (!isKept) definition[name] = text;
  }
  return definition;
}

/** Names the form's fields in place of the keys in an error. */
export function inFormTerms(message: string, type: string): string {
  const { main, advanced } = keysOf(type);
  return message.replace(/`([\w.]+)`/g, (quoted, name: string, offset: number) => {
    const key = [...main, ...advanced].find((it) => [it.name, `${type}.${it.name}`].includes(name));
    return key ? `${offset === 0 ? "The" : "the"} ${key.label} field` : quoted;
  });
}

function namesOf(type: string, stored?: Setting): string[] {
  const { main, advanced } = keysOf(type, stored);
  return [...main, ...advanced].map(({ name }) => name);
}

/** A table without some dotted keys, and without the tables that this empties. */
function without(table: object, names: string[], prefix = ""): Definition {
  const rest: Definition = {};
  for (const [key, value] of Object.entries(table) as [string, unknown][]) {
    if (names.includes(prefix + key)) continue;
    if (typeof value !== "object" || value === null || Array.isArray(value)) {
      rest[key] = value;
      continue;
    }
    const inner = without(value, names, `${prefix}${key}.`);
    if (Object.keys(inner).length > 0) rest[key] = inner;
  }
  return rest;
}
