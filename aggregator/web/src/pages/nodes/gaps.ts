// A node's gaps, as named periods for its charts.
import { api, type Data } from "../../api/client";
import { useResource, type Resource } from "../../api/resource";
import type { Shade } from "../../chart/model";
import { secondsOf } from "../../clock";
import type { Tone } from "../../components/status";
import { refreshMs, resolve, timeRange } from "../../time-range";
import { isReporting, type Node } from "./node";

export type Gap = Data<"/api/v1/gaps">[number];

const GAPS_MAX = 1000;

/** In these gaps the node has no samples at all. */
const OUTAGES: Record<string, [string, Tone]> = {
  unknown: ["No contact", "bad"],
  host_down: ["Host was down", "bad"],
  agent_stopped: ["Agent was not running", "warn"],
  link_down: ["Agent was disconnected", "warn"],
  aggregator_down: ["Aggregator was not running", "neutral"],
  collector_timeout: ["Collector failed", "warn"],
};

/** In these, some samples may have been stored. */
const LOSSES: Record<string, string> = {
  overflow: "the agent's spool was full",
  unwritten: "the agent could not write its spool",
  damaged: "the agent's spool was damaged",
  lost_on_node: "they were lost on the node",
  quota: "over the node's series limit",
  earlier: "only an earlier aggregator or another shard received them",
  too_old: "they were too old",
  too_new: "they were from the future",
};

/** The gaps in the page's time range, newest first. */
export function useGaps({ node }: Node): Resource<Gap[]> {
  const range = timeRange();
  const load = (signal: AbortSignal): Promise<Gap[]> => {
    const { from, to } = resolve(range);
    return api("get", "/api/v1/gaps", {
      query: { node, from: Math.floor(from), to: Math.ceil(to), limit: GAPS_MAX },
      signal,
    });
  };
  return useResource(JSON.stringify(["gaps", node, range]), load, {
    topics: ["node_failure"],
    everyMs: refreshMs(range),
    keep: true,
  });
}

export function shadeOf({ cause, filled, from, to }: Gap): Shade {
  const interval = { from: secondsOf(from), to: to ? secondsOf(to) : Infinity };
  const [label, tone] = OUTAGES[cause] ?? [
    `Samples dropped: ${LOSSES[cause] ?? cause.replaceAll("_", " ")}`,
    "neutral",
  ];
  if (filled) return { ...interval, label: `${label} (data backfilled)`, tone: "info" };
  return { ...interval, label, tone, isBlank: cause in OUTAGES };
}

/** The shades for a chart of one collector's series. */
export function shadesOf(node: Node, gaps: Gap[], collector: string): Shade[] {
  const shades = gaps.filter((gap) => !gap.collector || gap.collector === collector).map(shadeOf);
  if (isReporting(node) || !node.last_heard || shades.some(({ to }) => to === Infinity)) return shades;
  // The gap is listed a moment after the node is reported down.
  return [
    ...shades,
    { from: secondsOf(node.last_heard), to: Infinity, label: "No contact", tone: "bad", isBlank: true },
  ];
}
