// Revokes or forgets a node, after saying what that does to quorum and history.
import type { JSX } from "preact";
import { api } from "../../api/client";
import type { FleetNode } from "../../api/fleet";
import { useClusters } from "../../api/state";
import { Action } from "../../components/dialog";
import { Notice } from "../../components/feedback";
import type { Fields } from "../../components/form";
import { count } from "../../format";
import { TextField } from "./fields";

type Removal = "revoke" | "forget";

export function RevokeNode({ node }: { node: FleetNode }): JSX.Element {
  return (
    <Action label="Revoke" title={`Revoke ${node.node}?`} role="admin" danger onSubmit={remove(node, "revoke")}>
      <p>Revoke a node whose key has leaked. For a retired host, use Forget.</p>
      <ul class="admin-points">
        <li>Its agent is refused within seconds. Only Replace lets the node back in.</li>
        <li>It stays a member, and its history is kept.</li>
      </ul>
      <QuorumEffect node={node} removal="revoke" />
      <TextField label="Reason" name="reason" hint="Optional, for the audit log." />
    </Action>
  );
}

export function ForgetNode({ node }: { node: FleetNode }): JSX.Element {
  return (
    <Action label="Forget" title={`Forget ${node.node}?`} role="admin" danger onSubmit={remove(node, "forget")}>
      <p>Forget a host that is retired. For a rebuilt host, use Replace.</p>
      <ul class="admin-points">
        <li>
          <strong>Its history is deleted.</strong> This cannot be undone.
        </li>
        {node.liveness === "up" && <li>Its agent is still running, and keeps trying to connect until you stop it.</li>}
      </ul>
      <QuorumEffect node={node} removal="forget" />
      <label>
        <input type="checkbox" required /> Delete {node.node} and its history
      </label>
    </Action>
  );
}

function remove({ node }: FleetNode, action: Removal): (fields: Fields) => Promise<unknown> {
  return (fields) =>
    api("delete", "/api/v1/nodes/{node}", { path: { node }, query: { action, reason: fields.text("reason") || null } });
}

function QuorumEffect({ node, removal }: { node: FleetNode; removal: Removal }): JSX.Element {
  const cluster = useClusters().data?.find(({ name }) => name === node.cluster);
  const service = cluster?.quorums?.find(({ members }) => members.some((member) => member.node === node.node));
  if (service)
    return <Notice tone="warn">It has a member of quorum {service.name}, which stays in that service.</Notice>;
  if (node.role !== "voter") return <Notice tone="info">It is an observer, so quorum does not change.</Notice>;
  const change = removal === "forget" ? "Its votes leave the total." : "Its votes count as lost.";
  // With a quorum check, votes follow the checked service instead of the agents.
  if (!cluster || cluster.votes?.length || cluster.quorums?.length)
    return <Notice tone="warn">It is a voter. {change}</Notice>;
  const total = cluster.votes_total - (removal === "forget" ? node.weight : 0);
  if (total <= 0) return <Notice tone="warn">It is the last voter of cluster {cluster.name}.</Notice>;
  const alive = Math.max(cluster.votes_alive - (["up", "suspect"].includes(node.liveness) ? node.weight : 0), 0);
  const isMajority = cluster.votes_needed === majorityOf(cluster.votes_total);
  const needed = isMajority ? majorityOf(total) : Math.min(cluster.votes_needed, total);
  return (
    <Notice tone={alive < needed ? "bad" : alive === needed ? "warn" : "info"}>
      {change} Cluster {cluster.name} will have {alive} of {count(total, "vote")} alive, with {needed} needed.{" "}
      {alive < needed && <strong>That is not enough for quorum.</strong>}
      {alive === needed && <strong>One more failure would lose quorum.</strong>}
    </Notice>
  );
}

function majorityOf(votes: number): number {
  return Math.floor(votes / 2) + 1;
}
