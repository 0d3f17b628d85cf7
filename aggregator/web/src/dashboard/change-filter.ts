// Which change events a dashboard marks.
import type { ChangeFilter } from "../api/changes";
import type { Scope } from "./interpolate";

/** The `job` of all host series, which is not a service. */
const HOST_JOB = "quorate";

/** The node and the service that the variables select, if they select exactly one. */
export function changeFilterOf(scope: Scope): ChangeFilter {
  const selected = (...names: string[]): string[] =>
    names.flatMap((name) => {
      const binding = scope.get(name);
      return binding && !binding.isAll && binding.values.length === 1 ? binding.values.filter(Boolean) : [];
    });
  return {
    node: selected("node", "instance")[0]?.replace(/:\d+$/, ""),
    service: selected("service", "service_name")[0] ?? selected("job").find((job) => job !== HOST_JOB),
  };
}
