// A service: its status, uptime, requests, alerts, error lines and history.
import "./services.css";
import type { ComponentChildren, JSX } from "preact";
import { api } from "../../api/client";
import { quote } from "../../api/promql";
import { useResource } from "../../api/resource";
import { can } from "../../api/session";
import { ChangeScope } from "../../chart/change-marks";
import { Empty, Loaded, Notice, Notices } from "../../components/feedback";
import { Facts, LabelList, Page, Panel } from "../../components/layout";
import { RangePicker } from "../../components/range-picker";
import { RelatedAlerts } from "../../components/related-alerts";
import { Age, Status, toneOf } from "../../components/status";
import { coverageOf } from "../../components/uptime";
import { formatUptime, formatValue } from "../../format";
import { href } from "../../route";
import { ServiceLogs } from "../logs/logs";
import { ResponseTimes, StatusHistory } from "./history";
import { Outages } from "./outages";
import { Requests } from "./requests";
import { Expiry, Results } from "./results";
import { isPush, useService, type ServiceDetail } from "./service";
import { Statistics } from "./statistics";

const ORIGINS: Record<string, string> = {
  api: "Through the dashboard or the API",
  config: "In the aggregator's configuration",
  agent: "In the configuration of the agents that run it",
};

export function ServicePage({ name }: { name: string }): JSX.Element {
  const resource = useService(name);
  const { data: service, error } = resource;
  if (!service && error) {
    return (
      <Page title={name}>
        <Empty title="This service cannot be shown">
          <p>{error}</p>
          <a href={href(["services"])}>Show all services</a>
        </Empty>
      </Page>
    );
  }
  const badge = service && (
    <>
      <Status value={service.status} />
      <span class="muted">
        for <Age time={service.since} bare />
      </span>
    </>
  );
  const scope = { service: name, node: service?.labels.node };
  const actions = (
    <>
      <a class="button" href={href(["changes"], scope)}>
        Changes
      </a>
      <RangePicker />
    </>
  );
  return (
    <Page title={name} badge={badge} actions={actions}>
      <Notices tone="warn" messages={service?.warnings ?? []} />
      <ChangeScope.Provider value={scope}>
        <Loaded from={resource}>{(service) => <Content service={service} />}</Loaded>
      </ChangeScope.Provider>
    </Page>
  );
}

function Content({ service }: { service: ServiceDetail }): JSX.Element {
  const [expiry] = service.results.flatMap((result) => result.certificate_expiry ?? []).sort();
  const figures = ["24h", "7d", "30d"].map((period): [string, ComponentChildren] => [
    `Uptime, ${period}`,
    <>
      {formatUptime(service.uptime?.[period]?.percent)}{" "}
      <small class="muted">{coverageOf(service.uptime?.[period])}</small>
    </>,
  ]);
  if (!isPush(service)) figures.unshift(["Response time", formatValue(service.response_seconds, "seconds")]);
  if (expiry) figures.push(["Certificate", <Expiry key="expiry" time={expiry} />]);
  return (
    <>
      {service.reason && <Notice tone={toneOf(service.status)}>{service.reason}</Notice>}
      <Statistics items={figures} />
      <StatusHistory name={service.name} />
      <Requests service={service} />
      <div class="grid fit">
        <RelatedAlerts label="service" value={service.name} />
        <Definition service={service} />
      </div>
      <ServiceLogs service={service.name} node={service.labels.node} />
      {!isPush(service) && <ResponseTimes service={service} />}
      <Results service={service} />
      <Outages name={service.name} shown={service.warnings} />
    </>
  );
}

function Definition({ service }: { service: ServiceDetail }): JSX.Element {
  const { name, origin, labels, required } = service;
  const checks = useResource("service checks", (signal) => api("get", "/api/v1/checks", { signal }), {
    everyMs: 60_000,
  });
  const definition: Record<string, unknown> = checks.data?.find((check) => check.name === name)?.definition ?? {};
  const setting = (key: string): string => (typeof definition[key] === "string" ? definition[key] : "");
  const similar = (label: string, value: string): string => href(["services"], { filter: `${label}=${quote(value)}` });
  const manage = can("operator") && origin !== "agent" && (
    <a href={href(["admin", "checks"], { filter: name })}>Manage checks</a>
  );
  return (
    <Panel title="Check" actions={manage}>
      <Facts
        items={[
          ["Defined", ORIGINS[origin] ?? origin],
          [isPush(service) ? "Heartbeat" : "Runs", setting("interval") && `Every ${setting("interval")}`],
          ["Schedule", setting("schedule") && `${setting("schedule")} (${setting("time_zone") || "UTC"})`],
          ["Run time", setting("run_time")],
          ["Locations", setting("locations") && <code>{setting("locations")}</code>],
          ["Alerts after", setting("for")],
          ["Node", labels.node && <a href={href(["nodes", labels.node])}>{labels.node}</a>],
          ["Labels", Object.keys(labels).length > 0 && <LabelList labels={labels} link={similar} />],
          ["Required", required && "Its cluster is unhealthy while it is down"],
        ]}
      />
    </Panel>
  );
}
