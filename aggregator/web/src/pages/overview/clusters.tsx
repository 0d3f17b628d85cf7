// Each cluster's quorum: the votes, the margin, the zones and the sides of a partition.
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { useCondition } from "../../api/firing";
import type { Cluster } from "../../api/state";
import { Empty } from "../../components/feedback";
import { Panel } from "../../components/layout";
import { Age, Status, toneOf } from "../../components/status";
import { ShowMore } from "../../components/table";
import { count } from "../../format";
import { href } from "../../route";
import { BASES, hasOwnCount, ServiceQuorum, Verdict } from "./quorum";

const STATUSES = ["unhealthy", "unknown", "degraded", "healthy"];
const QUORUMS = ["lost", "unknown", "at_risk", "available", "not_applicable"];
const CLUSTERS_SHOWN = 4;
const REASONS_SHOWN = 3;

export function Clusters({ clusters }: { clusters: Cluster[] }): JSX.Element {
  const [limit, setLimit] = useState(CLUSTERS_SHOWN);
  if (clusters.length === 0) {
    return (
      <Panel title="Quorum">
        <Empty title="No clusters yet">A cluster appears when its first node is added.</Empty>
      </Panel>
    );
  }
  const sorted = clusters.toSorted(
    (a, b) =>
      STATUSES.indexOf(a.status) - STATUSES.indexOf(b.status) ||
      QUORUMS.indexOf(a.quorum_status) - QUORUMS.indexOf(b.quorum_status),
  );
  return (
    <>
      {sorted.slice(0, limit).map((cluster) => (
        <ClusterPanel key={cluster.name} cluster={cluster} />
      ))}
      <ShowMore shown={limit} total={clusters.length} onClick={() => setLimit(clusters.length)} />
    </>
  );
}

function ClusterPanel({ cluster }: { cluster: Cluster }): JSX.Element {
  const { name, status, quorum_status: quorum, sides = [], zones, quorums = [], basis } = cluster;
  const condition = useCondition("cluster")(name, status);
  const reasons = [...new Set([cluster.mass_loss ?? [], cluster.reasons].flat())];
  const leaders = cluster.votes?.filter(({ leader }) => leader).map(({ node }) => node) ?? [];
  const members = (
    <span class="muted">
      <a href={href([], { filter: `cluster="${name}"` })}>
        {cluster.healthy_nodes.toLocaleString("en")} of {count(cluster.total_nodes, "node")}
      </a>{" "}
      responding
      {condition.value === status && (
        <>
          {" "}
          · for <Age time={cluster.since} bare />
        </>
      )}
    </span>
  );
  return (
    <Panel title={`Cluster ${name}`} badge={<Status {...condition} />} actions={members}>
      {quorums.map((service) => (
        <ServiceQuorum key={service.name} quorum={service} />
      ))}
      {hasOwnCount(cluster)
        ? quorum !== "not_applicable" && <Verdict title="Quorum" status={quorum} counts={cluster} />
        : basis && <small class="muted">Its voters are also counted, by {BASES[basis]}</small>}
      {leaders.length > 0 && (quorums.length === 0 || basis === "check") && <p>Leader: {leaders.join(", ")}</p>}
      {zones.some(({ zone }) => zone) && (
        <ul class="row plain" aria-label="Zones">
          {zones.map(({ zone, alive, weight, decides }) => (
            <li key={zone} class={`zone ${alive === 0 ? "bad" : alive < weight || decides ? "warn" : "good"}`}>
              <a href={href([], { filter: `cluster="${name}" zone="${zone}"` })}>{zone ? `Zone ${zone}` : "No zone"}</a>{" "}
              {alive}/{weight}
              {decides && " · needed for quorum"}
            </li>
          ))}
        </ul>
      )}
      {sides.length > 1 && <Partition sides={sides} />}
      {reasons.length > 0 && (
        <ul class="reasons">
          {reasons.slice(0, REASONS_SHOWN).map((reason) => (
            <li key={reason}>{reason}</li>
          ))}
          {reasons.length > REASONS_SHOWN && <li class="muted">and more: see the nodes below</li>}
        </ul>
      )}
    </Panel>
  );
}

function Partition({ sides }: { sides: NonNullable<Cluster["sides"]> }): JSX.Element {
  return (
    <div class="stack">
      <h3>Network partition</h3>
      <ul class="row plain" aria-label="Sides of the partition">
        {sides.map(({ members, votes, quorum_status: quorum, reachable }) => (
          <li key={members[0]} class={`zone ${toneOf(quorum)}`}>
            <strong>{members.join(", ")}</strong>: {count(votes, "vote")}, quorum {quorum}
            {!reachable && ", responds to no probe"}
          </li>
        ))}
      </ul>
    </div>
  );
}
