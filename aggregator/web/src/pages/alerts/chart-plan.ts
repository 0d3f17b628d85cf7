// Chooses the charts that explain an alert.
import { quote, SLOW_RANGE, whileUp, type Labels } from "../../api/promql";
import type { Alert } from "../../api/state";
import type { ChartStyle } from "../../chart/model";
import type { Query } from "../../chart/query-chart";
import { formatValue } from "../../format";
import { splitThreshold } from "../logs/logql";
import { availableMemory, cpuPercent } from "../nodes/host-charts";
import type { AlertRule } from "./detail";
import { only, type Tree } from "./expression";
import { measure, type Measurement } from "./measurement";

export interface ChartPlan extends ChartStyle {
  queries: Query[];
  /** The queries come from the rule, and are shown as text too. */
  isFromRule?: boolean;
}

/** A LogQL rule has no syntax tree. */
export function chartsOf(alert: Alert, rule?: AlertRule & { tree: Tree | null }): ChartPlan[] {
  const { node, cluster, service, quorum } = alert.labels;
  // These built-in metrics are flags. The numbers behind them say more.
  const reads = (prefix: RegExp): boolean => prefix.test(rule?.expr ?? "");
  if (service && reads(/^quorate_service_problem\b/)) return serviceCharts(service);
  if (cluster && reads(/^quorate_mass_loss\b/)) return [nodesUp(cluster), votes(cluster)];
  if (cluster && quorum && reads(/^quorate_service_quorum_(status|split_brain)\b/))
    return [members(cluster, quorum), nodesUp(cluster)];
  if (cluster && reads(/^quorate_(service_)?quorum_status\b|\bquorate_quorum_vote_info\b/))
    return [votes(cluster), nodesUp(cluster)];
  if (node && reads(/^quorate_node_(up|left) == /)) return [nodeUp(node), usage(node)];
  if (!rule) return node ? [usage(node)] : [];
  const added = ["alertname", "severity", ...rule.addedLabels];
  const labels = only(alert.labels, (name) => !added.includes(name));
  const { queries, limits, unit } = rule.tree ? measure(rule.tree, labels) : measureLogs(rule.expr, labels);
  const thresholds = limits.map(({ op, value }) => ({ value, label: `Alert if ${op} ${formatValue(value, unit)}` }));
  return [{ label: "Measured value", queries, thresholds, unit, isFromRule: true }];
}

function measureLogs(condition: string, labels: Labels): Measurement {
  const { expr, limits } = splitThreshold(condition);
  return { queries: [{ expr, legend: "Value", isLogql: true, only: labels }], limits, unit: "number" };
}

function nodeUp(node: string): ChartPlan {
  const expr = `min(${lowest(`quorate_node_up{node=${quote(node)}}`)})`;
  return { label: "Heartbeats (1 is up, 0 is down)", queries: [{ expr, legend: "Up" }] };
}

function usage(node: string): ChartPlan {
  const own = `node=${quote(node)}`;
  const free = `${availableMemory(own)} / node_memory_MemTotal_bytes{${own}}`;
  const queries = [
    { expr: whileUp(`(${cpuPercent(own)} or ${cpuPercent(own, undefined, SLOW_RANGE)})`, own), legend: "CPU" },
    { expr: whileUp(`100 * (1 - ${free})`, own), legend: "Memory" },
  ];
  return { label: "CPU and memory of the node", queries, unit: "percent", max: 100 };
}

function votes(cluster: string): ChartPlan {
  const own = `{cluster=${quote(cluster)}}`;
  const queries = [
    { expr: lowest(`quorate_quorum_votes_alive${own}`), legend: "Alive" },
    { expr: `quorate_quorum_votes_needed${own}`, legend: "Needed for quorum" },
  ];
  return { label: "Votes", queries };
}

function members(cluster: string, quorum: string): ChartPlan {
  const own = `cluster=${quote(cluster)},quorum=${quote(quorum)}`;
  const count = (more: string): string =>
    `count(group by (member) (quorate_service_quorum_member_info{${own}${more}}))`;
  const queries = [
    { expr: `${count(',state="voting"')} or 0 * ${count("")}`, legend: "Working" },
    { expr: count(""), legend: "All" },
  ];
  return { label: `Members of ${quorum}`, queries };
}

function nodesUp(cluster: string): ChartPlan {
  const expr = `sum(${lowest(`quorate_node_up{cluster=${quote(cluster)}}`)})`;
  return { label: "Nodes that are up", queries: [{ expr, legend: "Up" }] };
}

function serviceCharts(service: string): ChartPlan[] {
  const own = `{service=${quote(service)}}`;
  return [
    {
      label: "Availability (1 is up, 0 is down)",
      queries: [{ expr: lowest(`quorate_service_up${own}`), legend: "Up" }],
    },
    {
      label: "Response time",
      queries: [{ expr: `quorate_service_response_seconds${own}`, legend: "Mean" }],
      unit: "seconds",
    },
  ];
}

/** The minimum within each step, so that an outage shorter than a step is still drawn. */
function lowest(selector: string): string {
  return `sum without () (min_over_time(${selector}[$step]) or ${selector})`;
}
