// The change events in a time range. Operators record and delete them here.
import "./changes.css";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { useChanges, type ChangeEvent, type ChangeFilter } from "../../api/changes";
import { api } from "../../api/client";
import { useFleet } from "../../api/fleet";
import type { QueryResponse } from "../../api/promql";
import { useServices } from "../../api/state";
import { now, secondsOf } from "../../clock";
import { Action } from "../../components/dialog";
import { Empty, Loaded, Notice, Notices } from "../../components/feedback";
import { Page } from "../../components/layout";
import { RangePicker } from "../../components/range-picker";
import { ShowMore } from "../../components/table";
import { ValuePicker } from "../../components/value-picker";
import { count, formatTime } from "../../format";
import { href, hrefWith, param, setParams, type Params } from "../../route";
import { timeRange } from "../../time-range";
import { printable } from "../logs/log-text";
import { RecordChange, type Choices } from "./record-change";

const RANGE = { last: "24h" };
const PAGE_EVENTS = 100;
const MARGIN_S = 900;
const KINDS = [
  "change",
  "config",
  "kernel",
  "oom_kill",
  "quorum_leader",
  "quorum_members",
  "quorum_mode",
  "reboot",
  "restart",
  "version",
];
const FILTERS = { node: "Node", service: "Service", kind: "Kind" } as const;

export function ChangesPage(): JSX.Element {
  const filter = { node: param("node"), service: param("service"), kind: param("kind") };
  const resource = useChanges(filter, timeRange(RANGE));
  const [recorded, setRecorded] = useState<QueryResponse<ChangeEvent>>();
  const [nodes, checked] = [useFleet().data?.map(({ node }) => node), useServices().data?.map(({ name }) => name)];
  const known: Choices = { node: nodes ?? [], service: checked ?? [], kind: KINDS };
  const events = resource.data?.data.events ?? [];
  const actions = (
    <>
      <RangePicker fallback={RANGE} />
      <RecordChange filter={filter} choices={known} onRecorded={setRecorded} />
    </>
  );
  return (
    <Page title="Changes" actions={actions}>
      <div class="row change-filters">
        {(["node", "service", "kind"] as const).map((name) => (
          <ValuePicker
            key={name}
            noun={FILTERS[name]}
            values={[...known[name], ...events.map((event) => event[name])]}
            value={filter[name]}
            onPick={(value) => setParams({ [name]: value }, "push")}
          />
        ))}
        {filter.node && filter.service && <span class="muted">Changes of the node or of the service.</span>}
      </div>
      {recorded && <Recorded {...recorded} />}
      <Loaded from={resource}>
        {({ data, warnings = [] }) => (
          <>
            <Notices tone="warn" messages={warnings} />
            {data.limit_reached && (
              <Notice tone="warn">
                These are the newest {count(events.length, "change")}. Narrow the time range or the filters for more.
              </Notice>
            )}
            {events.length === 0 ? (
              <NoChanges filter={filter} />
            ) : (
              <EventList events={events} known={known} onDeleted={() => setRecorded(undefined)} />
            )}
          </>
        )}
      </Loaded>
    </Page>
  );
}

/** The filters or the time range may hide the new event. */
function Recorded({ data: { time, text }, warnings = [] }: QueryResponse<ChangeEvent>): JSX.Element {
  const lines = [`Recorded at ${formatTime(secondsOf(time))}: ${text}`, ...warnings];
  return <Notice tone={warnings.length > 0 ? "warn" : "good"}>{printable(lines.join("\n"))}</Notice>;
}

function NoChanges({ filter }: { filter: ChangeFilter }): JSX.Element {
  return (
    <Empty title="No changes in this time range">
      {Object.values(filter).some(Boolean) ? (
        <a href={hrefWith({ node: null, service: null, kind: null })}>Clear the filters</a>
      ) : (
        <>
          Reboots, restarts, new versions and edits appear by themselves. Record a deploy with{" "}
          <code>quorate events add --service NAME TEXT</code>.
        </>
      )}
    </Empty>
  );
}

interface ListProps {
  events: ChangeEvent[];
  /** Only these nodes and services have a page to link to. */
  known: Choices;
  onDeleted: () => void;
}

function EventList({ events, ...rest }: ListProps): JSX.Element {
  const [shown, setShown] = useState(PAGE_EVENTS);
  return (
    <>
      <ol class="panel change-list" aria-label="Changes">
        {events.slice(0, shown).map((event) => (
          <Row key={event.id} event={event} {...rest} />
        ))}
      </ol>
      <ShowMore shown={shown} total={events.length} onClick={() => setShown(shown + PAGE_EVENTS)} />
    </>
  );
}

function Row({ event, known, onDeleted }: Omit<ListProps, "events"> & { event: ChangeEvent }): JSX.Element {
  const [at, text] = [secondsOf(event.time), printable(event.text)];
  const remove = (): Promise<void> => api("delete", "/api/v1/changes/{id}", { path: { id: event.id } }).then(onDeleted);
  const subject = (type: "node" | "service"): JSX.Element | string => {
    const name = event[type];
    const link = known[type].includes(name) ? href([`${type}s`, name], rangeAround(at)) : undefined;
    return name && <a href={link}>{`${FILTERS[type]} ${printable(name)}`}</a>;
  };
  return (
    <li>
      <time class="muted">{formatTime(at)}</time>
      <div>
        <p>{text}</p>
        <p class="row muted">
          <span class="label">{event.kind}</span>
          {subject("service")}
          {subject("node")}
          {!event.node && !event.service && <span>Whole fleet</span>}
          {event.user && <span>by {printable(event.user)}</span>}
        </p>
      </div>
      <Action label="Delete" title="Delete this change?" role="operator" danger onSubmit={remove}>
        <p>
          {formatTime(at)}: {text}
        </p>
        <p class="muted">Its mark disappears from the charts.</p>
      </Action>
    </li>
  );
}

function rangeAround(at: number): Params {
  return at + MARGIN_S > now() ? { range: "30m" } : { from: Math.floor(at - MARGIN_S), to: Math.ceil(at + MARGIN_S) };
}
