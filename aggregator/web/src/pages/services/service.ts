// One service, and the queries for the series of its check.
import { request, type Data } from "../../api/client";
import { quote } from "../../api/promql";
import { useResource, type Resource } from "../../api/resource";
import { anyOf } from "../../api/vectors";

export type ServiceDetail = Data<"/api/v1/services/{name}"> & { warnings?: string[] };
export type Result = ServiceDetail["results"][number];

/** The location of checks that no agent runs. */
export const AGGREGATOR = "aggregator";

export function useService(name: string): Resource<ServiceDetail> {
  const load = async (signal: AbortSignal): Promise<ServiceDetail> => {
    type Response = { data: ServiceDetail; warnings?: string[] };
    const { data, warnings } = await request<Response>("get", "/api/v1/services/{name}", { path: { name }, signal });
    return { ...data, warnings };
  };
  return useResource(`service ${name}`, load, { topics: ["services"], everyMs: 3000 });
}

/** Whether the check waits for a job's heartbeats, and so has no response time. */
export function isPush({ results }: ServiceDetail): boolean {
  return results.some(({ endpoint }) => endpoint.startsWith("push:"));
}

/** Whether only the aggregator runs the check. The label `node` of its series is then the target, not the location. */
export function isCentral({ results }: ServiceDetail): boolean {
  return results.length > 0 && results.every(({ location }) => location === AGGREGATOR);
}

/** The series of a metric for each endpoint and location. */
export function probes(metric: string, { name }: ServiceDetail, matchers = ""): string {
  return `${metric}{job="check", service=${quote(name)}${matchers}}`;
}

/** The mean of the runs in each step. A step without a run repeats the last one, unless its agent is down. */
export function meanPerStep(metric: string, service: ServiceDetail, step: string): string {
  const mean = `avg_over_time(${probes(metric, service)}[${step}])`;
  if (isCentral(service)) return `${mean} or ${probes(metric, service)}`;
  // `quorate_node_up` is stored some seconds after a node has failed.
  const silent = [...new Set(service.results.filter(({ result }) => !result).map(({ location }) => location))];
  const lastRun = `timestamp(${probes(metric, service, `, node=~${anyOf(silent.sort())}`)} @ end())`;
  const ended = silent.length > 0 ? ` unless time() > ${lastRun}` : "";
  return `${mean} or (${probes(metric, service)} unless on (node) quorate_node_up == 0${ended})`;
}
