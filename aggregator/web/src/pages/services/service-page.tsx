// A service: its status, uptime, requests, alerts, error lines and history.
import "./services.css";
import type { ComponentChildren, JSX } from "preact";
import { ChangeScope } from "../../chart/change-marks";
import { Empty, Loaded, Notice, Notices } from "../../components/feedback";
import { Page } from "../../components/layout";
import { RangePicker } from "../../components/range-picker";
import { RelatedAlerts } from "../../components/related-alerts";
import { Age, Status, toneOf } from "../../components/status";
import { coverageOf, type Uptime } from "../../components/uptime";
import { budgetText, TargetStatus, type Target } from "../../components/uptime-target";
import { formatDuration, formatUptime, formatValue } from "../../format";
import { href } from "../../route";
import { ServiceLogs } from "../logs/logs";
import { ServiceButtons, Settings } from "./definition";
import { ResponseTimes, StatusHistory } from "./history";
import { Outages } from "./outages";
import { Requests } from "./requests";
import { Expiry, Results } from "./results";
import { isPush, useService, type ServiceDetail } from "./service";
import { Statistics } from "./statistics";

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
      <ServiceButtons key={name} name={name} />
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
  if (service.target) figures.push(...targetFigures(service.target, service.uptime?.["30d"]));
  if (expiry) figures.push(["Certificate", <Expiry key="expiry" time={expiry} />]);
  return (
    <>
      {service.reason && <Notice tone={toneOf(service.status)}>{service.reason}</Notice>}
      <Statistics items={figures} />
      <StatusHistory name={service.name} />
      <Requests service={service} />
      <div class="grid fit">
        <RelatedAlerts label="service" value={service.name} />
        <Settings service={service} />
      </div>
      <ServiceLogs service={service.name} node={service.labels.node} />
      {!isPush(service) && <ResponseTimes service={service} />}
      <Results service={service} />
      <Outages name={service.name} shown={service.warnings} />
    </>
  );
}

function targetFigures(target: Target, uptime?: Uptime): [string, ComponentChildren][] {
  const goal = (
    <>
      {target.percent}%{" "}
      <small>
        <TargetStatus target={target} uptime={uptime} />
      </small>
    </>
  );
  const budget = (
    <>
      {budgetText(target)} <small class="muted">of {formatDuration(Math.round(target.budget_seconds))}</small>
    </>
  );
  return [
    ["Target, 30d", goal],
    ["Downtime budget", budget],
  ];
}
