// A node's facts and its current resource usage.
import type { JSX } from "preact";
import { quote } from "../../api/promql";
import { useClusters } from "../../api/state";
import { useVectors } from "../../api/vectors";
import { Empty } from "../../components/feedback";
import { Facts, LabelList, Panel } from "../../components/layout";
import { Age, Meter, Status } from "../../components/status";
import { compareNames, count, formatValue } from "../../format";
import { href } from "../../route";
import { fileSystemUsage } from "./host-charts";
import { isReporting, matcherOf, type Node } from "./node";

const FILE_SYSTEMS_SHOWN = 4;

export function About({ node }: { node: Node }): JSX.Element {
  const boot = useVectors({ time: `node_boot_time_seconds{${matcherOf(node)}}` }).data?.time[0]?.value;
  const peers = (name: string, value: string): string => href([], { filter: `${name}=${quote(value)}` });
  const place = (
    <>
      <a href={peers("cluster", node.cluster)}>{node.cluster}</a>
      {node.zone && (
        <>
          , <a href={peers("zone", node.zone)}>zone {node.zone}</a>
        </>
      )}
    </>
  );
  return (
    <Panel title="About">
      <Facts
        items={[
          ["Cluster", place],
          ["Vote", <Vote key="vote" node={node} />],
          ["Labels", Object.keys(node.labels).length > 0 && <LabelList labels={node.labels} link={peers} />],
          ["Hostname", node.hostname !== node.node && node.hostname],
          ["OS", node.os],
          ["Agent", node.agent_version],
          ["Uptime", isReporting(node) && boot !== undefined && <Age time={boot} bare />],
          ["Ephemeral", node.ephemeral && "Removed without an alert if it stays absent"],
        ]}
      />
    </Panel>
  );
}

function Vote({ node }: { node: Node }): JSX.Element {
  const cluster = useClusters().data?.find(({ name }) => name === node.cluster);
  const vote = cluster?.votes?.find((vote) => vote.node === node.node);
  const memberships = (cluster?.quorums ?? []).flatMap(({ name, members }) =>
    members
      .filter((member) => member.node === node.node)
      .map((member) => (
        <div key={`${name} ${member.name}`}>
          {name}: {member.role} <Status value={member.state} />
          {member.detail && <p class="muted">{member.detail}</p>}
        </div>
      )),
  );
  if (memberships.length > 0) return <>{memberships}</>;
  if (node.role !== "voter") return <>None (observer)</>;
  return (
    <>
      {node.weight} {cluster && `of ${count(cluster.votes_total, "vote")}`} {vote && <Status value={vote.state} />}{" "}
      {!vote && ["down", "agent_dead", "left"].includes(node.liveness_detail) && <Status value="missing" tone="bad" />}
      {vote?.leader && <Status value="leader" tone="info" />}
      {vote?.detail && <p class="muted">{vote.detail}</p>}
    </>
  );
}

export function Usage({ node }: { node: Node }): JSX.Element {
  return (
    <Panel title="Usage">
      {isReporting(node) ? (
        <Meters node={node} />
      ) : (
        <Empty title="No current values">
          {node.last_heard ? (
            <>
              Last contact: <Age time={node.last_heard} />
            </>
          ) : (
            "The aggregator has had no contact with its agent."
          )}
        </Empty>
      )}
    </Panel>
  );
}

function Meters({ node }: { node: Node }): JSX.Element {
  const { cpu_count: cpus, cpu_usage_percent: cpu, memory_percent: memory, ...figures } = node.metrics;
  const { data } = useVectors({
    used: fileSystemUsage(matcherOf(node)),
    free: `node_filesystem_avail_bytes{${matcherOf(node)}}`,
  });
  const freeOf = (mountpoint?: string): number | undefined =>
    data?.free.find(({ labels }) => labels.mountpoint === mountpoint)?.value;
  const fullest = (data?.used ?? [])
    .toSorted((a, b) => b.value - a.value || compareNames(a.labels.mountpoint ?? "", b.labels.mountpoint ?? ""))
    // Bind mounts repeat their file system.
    .filter(({ value }, index, sorted) => value === 0 || value !== sorted[index - 1]?.value)
    .slice(0, FILE_SYSTEMS_SHOWN);
  return (
    <div class="usage">
      <Meter label="CPU" percent={cpu} />
      <small>{cpus ? count(cpus, "CPU") : ""}</small>
      <Meter label="Memory" percent={memory} warn={85} bad={95} />
      <small>of {formatValue(figures.memory_total_bytes, "bytes")}</small>
      {fullest.flatMap(({ labels: { mountpoint = "" }, value }) => [
        <div key={mountpoint} title={mountpoint}>
          <Meter label={mountpoint} percent={value} />
        </div>,
        <small key={`free ${mountpoint}`}>{formatValue(freeOf(mountpoint), "bytes")} free</small>,
      ])}
    </div>
  );
}
