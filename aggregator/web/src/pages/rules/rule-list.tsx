// All rules, those that fail or fire first.
import type { JSX } from "preact";
import { api } from "../../api/client";
import { useResource, type Resource } from "../../api/resource";
import { can } from "../../api/session";
import { useActiveAlerts } from "../../api/state";
import { Empty, Loaded, Notices } from "../../components/feedback";
import { FilterInput } from "../../components/form";
import { Page } from "../../components/layout";
import { Status } from "../../components/status";
import { rankOf, StatusCounts } from "../../components/status-counts";
import { Table, type Column } from "../../components/table";
import { parseFilter } from "../../filter";
import { compareNames } from "../../format";
import { href, param } from "../../route";
import { SEVERITIES, warningsOf, type Rule } from "./rule";

const STATUSES = ["failing", "firing", "pending", "inactive", "recording"];

export function RuleList({ rules }: { rules: Resource<Rule[]> }): JSX.Element {
  const counts = new Map<string, number>();
  for (const { rule } of useActiveAlerts().data ?? []) counts.set(rule, (counts.get(rule) ?? 0) + 1);
  const all = rules.data ?? [];
  const filter = parseFilter(param("filter"));
  const shown = all
    .filter(({ name, status, origin, group, file, expr, entry }) =>
      filter.matches({ ...entry.labels, name, state: status, origin, group, file }, expr),
    )
    .sort((a, b) => STATUSES.indexOf(a.status) - STATUSES.indexOf(b.status) || compareNames(a.name, b.name));
  const statuses = all.map(({ status }) => status);
  const badge = <StatusCounts statuses={statuses} link={(state) => href(["rules"], { filter: `state=${state}` })} />;
  const actions = (
    <>
      <FilterInput label="Filter rules" example="disk severity=critical" />
      {can("operator") && (
        <a class="button primary" href={href(["rules", "new"])}>
          New rule
        </a>
      )}
    </>
  );
  return (
    <Page title="Rules" badge={badge} actions={actions}>
      <PausedRules />
      <div class="stack panel rule-list">
        <Loaded from={rules}>
          {() =>
            shown.length > 0 ? (
              <Table label="Rules" rows={shown} columns={columns(counts)} keyOf={({ id }) => id} />
            ) : all.length > 0 ? (
              <Empty title="No rule matches the filter">
                <a href={href(["rules"])}>Show all rules</a>
              </Empty>
            ) : (
              <Empty title="No rules are active">Enable built-in rules with rules.presets in the configuration.</Empty>
            )
          }
        </Loaded>
      </div>
    </Page>
  );
}

function columns(counts: Map<string, number>): Column<Rule>[] {
  const severity = ({ entry }: Rule): string => entry.labels.severity ?? "";
  const origin = (rule: Rule): string => rule.file.split("/").at(-1) || rule.origin;
  return [
    { title: "State", cell: ({ status }) => <Status value={status} />, sortBy: ({ status }) => rankOf(status) },
    { title: "Rule", class: "name", cell: (rule) => <Summary rule={rule} />, sortBy: ({ name }) => name },
    {
      title: "Severity",
      class: "wide-only",
      cell: (rule) => (severity(rule).includes("{{") ? "varies" : severity(rule)),
      sortBy: (rule) => -SEVERITIES.indexOf(severity(rule)),
    },
    { title: "Origin", class: "wide-only origin", cell: origin, sortBy: origin },
    {
      title: "Alerts",
      class: "number wide-only",
      cell: ({ id }) => counts.get(id),
      sortBy: ({ id }) => counts.get(id) ?? 0,
    },
  ];
}

function Summary({ rule }: { rule: Rule }): JSX.Element {
  // Built-in rules for software that is not installed match nothing, which is no mistake.
  const warning = warningsOf(rule).join(". ");
  return (
    <>
      <a href={href(["rules", rule.id])}>
        <bdi>{rule.name}</bdi>
      </a>
      <p class="mono muted truncate">{rule.expr}</p>
      {rule.entry.lastError && <p class="text bad">{rule.entry.lastError}</p>}
      {warning && (
        <p class={rule.origin === "built-in" ? "muted truncate" : "text warn truncate"} title={warning}>
          {warning}
        </p>
      )}
    </>
  );
}

/** The list has only the rules that are evaluated. */
function PausedRules(): JSX.Element {
  const load = async (signal: AbortSignal): Promise<string[]> =>
    (await api("get", "/api/v1/alert-rules", { signal })).filter(({ enabled }) => !enabled).map(({ name }) => name);
  const paused = useResource("paused rules", load, { everyMs: 30_000 }).data ?? [];
  return (
    <Notices tone="warn" messages={paused.map((name) => `${name} is paused. Resume it with quorate rules resume.`)} />
  );
}
