// Combines health with alerts for display, so that nothing is called healthy while one of its alerts fires.
import { toneOf, type Tone } from "../components/status";
import { useActiveAlerts } from "./state";

/** The usual names of an alert that always fires, to prove that notifications work. */
const ALWAYS_FIRING = ["Watchdog", "DeadMansSwitch"];

/** A state as it is shown. */
export interface Condition {
  value: string;
  tone: Tone;
}

/** Returns a function that turns a `healthy` node or cluster into `alerting`, in the colour of its worst alert. */
export function useCondition(label: "node" | "cluster"): (name: string, state: string) => Condition {
  const tones = new Map<string | undefined, Tone>();
  for (const { name: alert, status, severity, labels, annotations } of useActiveAlerts().data ?? []) {
    if (severity === "info" || ALWAYS_FIRING.includes(alert)) continue;
    const name = labels[label] ?? annotations[label];
    if (status === "pending" || tones.get(name) === "bad") continue;
    tones.set(name, toneOf(severity) === "bad" ? "bad" : "warn");
  }
  return (name, state) => {
    const tone = state === "healthy" ? tones.get(name) : undefined;
    return tone ? { value: "alerting", tone } : { value: state, tone: toneOf(state) };
  };
}
