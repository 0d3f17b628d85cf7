// The current state that several pages show.
import { signal } from "@preact/signals";
import { api, request, type Data } from "./client";
import { useResource, type Resource } from "./resource";

export type Cluster = Data<"/api/v1/clusters">[number];
export type Alert = Data<"/api/v1/alerts">["alerts"][number];
export type Service = Data<"/api/v1/services">[number];

const SEVERITIES = ["critical", "high", "warning", "info"];

export function useClusters(): Resource<Cluster[]> {
  return useResource("clusters", (signal) => api("get", "/api/v1/clusters", { signal }), {
    topics: ["cluster_health", "node_failure"],
    everyMs: 5000,
  });
}

/** What the list of services lacks: other shards, or a part of the history behind the uptimes. */
export const serviceWarnings = signal<string[]>([]);

export function useServices(): Resource<Service[]> {
  const load = async (signal: AbortSignal): Promise<Service[]> => {
    const response = await request<{ data: Service[]; warnings?: string[] }>("get", "/api/v1/services", { signal });
    serviceWarnings.value = response.warnings ?? [];
    return response.data;
  };
  return useResource("services", load, { topics: ["services"], everyMs: 5000 });
}

/** Pending, firing and acknowledged alerts, the most urgent first. */
export function useActiveAlerts(): Resource<Alert[]> {
  const load = async (signal: AbortSignal): Promise<Alert[]> =>
    (await api("get", "/api/v1/alerts", { signal })).alerts.sort(byUrgency);
  return useResource("alerts", load, { topics: ["alerts"], everyMs: 10_000 });
}

/** The user or token that acknowledged or resolved an alert, with the person that it acted for. */
export function acknowledgerOf({ ack }: Alert): string {
  return [ack?.acknowledged_by, ack?.on_behalf_of].filter(Boolean).join(" for ");
}

/** Orders firing before acknowledged before pending alerts, and then by severity. */
export function byUrgency(a: Alert, b: Alert): number {
  const statuses = ["firing", "acknowledged", "pending", "resolved"];
  return (
    statuses.indexOf(a.status) - statuses.indexOf(b.status) ||
    SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity)
  );
}
