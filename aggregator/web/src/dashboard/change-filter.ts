// Which change events a dashboard or an alert marks.
import type { ChangeFilter } from "../api/changes";
import type { Labels } from "../api/promql";
import type { Scope } from "./interpolate";

/** The `job` of host series and of checks, which are not services. */
const BUILT_IN_JOBS = ["quorate", "check"];
const LOOPBACK = /^(127(\.\d+){3}|localhost|\[::1\])(:\d+)?$/i;
const PORT = /:\d+$/;

/** The node and the service that the variables select, if they select exactly one. */
export function changeFilterOf(scope: Scope): ChangeFilter {
  const selected = (name: string): string | undefined => {
    const binding = scope.get(name);
    return binding && !binding.isAll && binding.values.length === 1 ? binding.values[0] : undefined;
  };
  // A loopback address names no node. Some dashboards keep an instance in `node`, but a node may be called localhost.
  const hosts = [selected("node"), selected("instance")].filter(
    (host = "", index) => host && !(LOOPBACK.test(host) && (index > 0 || PORT.test(host))),
  );
  return { node: hosts[0]?.replace(PORT, ""), service: serviceOf(selected) };
}

/** The node and the service that an alert's labels name. */
export function alertChangeFilterOf(labels: Labels): Pick<ChangeFilter, "node" | "service"> {
  return { node: labels.node, service: serviceOf((name) => labels[name]) };
}

function serviceOf(valueOf: (name: string) => string | undefined): string | undefined {
  const job = valueOf("job") ?? "";
  return [valueOf("service"), valueOf("service_name"), BUILT_IN_JOBS.includes(job) ? "" : job].find(Boolean);
}
