// Pauses and resumes an alerting rule.
import type { JSX } from "preact";
import { Action } from "../../components/dialog";
import { adjustRule, type ListedRule } from "./rule";

export function PauseOrResume({ listed }: { listed: ListedRule }): JSX.Element | null {
  const { settings: rule, active } = listed;
  if (active?.entry.type === "recording") return null;

  // The key closes an open dialog when another user pauses or resumes the rule.
  const label = rule.enabled ? "Pause" : "Resume";
  const toggle = (): Promise<unknown> => adjustRule(rule, { enabled: !rule.enabled });
  return (
    <Action key={label} label={label} title={`${label} ${rule.name}?`} role="operator" onSubmit={toggle}>
      <p>
        {rule.enabled
          ? "Its alerts resolve, and receivers are told so. It fires for no node until it is resumed."
          : "It is evaluated again, and may fire at once."}
      </p>
    </Action>
  );
}
