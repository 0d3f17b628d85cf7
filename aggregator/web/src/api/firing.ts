// Combines health with alerts and quorum members for display, so that nothing is called healthy while one is bad.
import { toneOf, type Tone } from "../components/status";
import { type Cluster, useActiveAlerts, useClusters } from "./state";

/** The usual names of an alert that always fires, to prove that notifications work. */
const ALWAYS_FIRING = ["Watchdog", "DeadMansSwitch"];
const FAILED_MEMBER = ["failing", "dead", "unreachable"];

/** A state as it is shown. */
export interface Condition {
  value: string;
  tone: Tone;
}

/**
 * Returns a function that turns a `healthy` node or cluster into `alerting`, in the colour of its worst alert. Without
 * an alert, a node that runs a failed member of a quorum is `degraded`.
 */
export function useCondition(label: "node" | "cluster"): (name: string, state: string) => Condition {
  const tones = new Map<string | undefined, Tone>();
  for (const { name: alert, status, severity, labels, annotations } of useActiveAlerts().data ?? []) {
    if (severity === "info" || ALWAYS_FIRING.includes(alert)) continue;
    const name = labels[label] ?? annotations[label];
    if (status === "pending" || tones.get(name) === "bad") continue;
    tones.set(name, toneOf(severity) === "bad" ? "bad" : "warn");
  }
  const clusters = useClusters().data ?? [];
  const degraded = label === "node" ? nodesOfFailedMembers(clusters) : new Set();

  return (name, state) => {
    if (state !== "healthy") return { value: state, tone: toneOf(state) };

    const tone = tones.get(name);
    if (tone) return { value: "alerting", tone };
    const value = degraded.has(name) ? "degraded" : state;
    return { value, tone: toneOf(value) };
  };
}

function nodesOfFailedMembers(clusters: Cluster[]): Set<unknown> {
  const members = clusters.flatMap(({ quorums = [] }) => quorums).flatMap((quorum) => quorum.members);
  const votes = clusters.flatMap(({ votes = [] }) => votes);
  return new Set([...members, ...votes].filter(({ state }) => FAILED_MEMBER.includes(state)).map(({ node }) => node));
}
