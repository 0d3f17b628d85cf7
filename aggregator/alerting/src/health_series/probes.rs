//! Series derived from quorum checks and peer probes. Alert templates query them to name members and sides.

use super::yes;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::cluster::{NodeVerdict, Snapshot};
use quorate_common::model::findings::LinkState;
use quorate_common::model::node::{Liveness, NodeName};
use quorate_promql::LabelSet;
use quorate_promql::labels::NAME;
use std::collections::BTreeMap;

/// The metrics of quorum checks, service quorums and peer probes.
pub const PROBES: &[&MetricDef] = &[
    &catalog::NODE_DOWN_INFO,
    &catalog::QUORUM_VOTE_INFO,
    &catalog::PEER_REACHABLE,
    &catalog::QUORUM_SIDE_VOTES,
    &catalog::BROKEN_LINKS,
    &catalog::SERVICE_QUORUM_STATUS,
    &catalog::SERVICE_QUORUM_INFO,
    &catalog::SERVICE_QUORUM_MARGIN,
    &catalog::SERVICE_QUORUM_UNPLANNED,
    &catalog::SERVICE_QUORUM_SPLIT,
    &catalog::SERVICE_QUORUM_MEMBER,
    &catalog::SERVICE_QUORUM_LAG,
];

/// A node's series of a metric. `labels` adds the node's own labels.
pub(super) fn of_node(
    node: &NodeVerdict,
    name: &str,
    labels: impl Fn(&[(&str, &str)]) -> LabelSet,
) -> Vec<(LabelSet, f64)> {
    let findings = node.findings();

    // A probe would blame the agent or the network, although the aggregator refuses the node.
    if name == catalog::NODE_DOWN_INFO.name
        && node.member.attributes().is_frozen
        && !matches!(node.liveness, Liveness::Up | Liveness::Suspect | Liveness::Left | Liveness::Unknown)
    {
        return vec![(labels(&[("state", "frozen")]), 1.0)];
    }

    if name == catalog::NODE_DOWN_INFO.name
        && let Some(host) = findings.host
    {
        let probed_by = if host.has_peers { "peers" } else { "aggregator" };
        return vec![(labels(&[("state", host.liveness.as_str()), ("probed_by", probed_by)]), 1.0)];
    }

    if name == catalog::QUORUM_VOTE_INFO.name
        && let Some(vote) = &findings.vote
    {
        return vec![(labels(&[("check", &vote.check), ("state", vote.state.as_str())]), 1.0)];
    }

    if name != catalog::PEER_REACHABLE.name {
        return Vec::new();
    }
    findings
        .links
        .iter()
        .map(|(peer, state)| (labels(&[("peer", peer.as_str())]), yes(*state == LinkState::Reachable)))
        .collect()
}

/// The series of `quorate_quorum_side_votes`.
pub(super) fn sides(snapshot: &Snapshot) -> Vec<(LabelSet, f64)> {
    let of_first_member = |node: &NodeVerdict| {
        let side =
            node.findings().side.as_ref().filter(|side| side.members.first() == Some(&node.member.name))?;
        let members = side.members.iter().map(NodeName::as_str).collect::<Vec<_>>().join(",");
        let labels = [
            (NAME, catalog::QUORUM_SIDE_VOTES.name),
            ("cluster", &*node.member.cluster),
            ("members", &members),
            ("status", side.quorum.as_str()),
        ];
        Some((LabelSet::new(labels), side.votes.into()))
    };
    snapshot.nodes.iter().filter_map(of_first_member).collect()
}

/// The series of `quorate_cluster_broken_links`. A link to a node that is down is that node's outage, and one to a node
/// in maintenance is planned.
pub(super) fn broken_links(snapshot: &Snapshot) -> Vec<(LabelSet, f64)> {
    let in_service = |node: &NodeVerdict| {
        !matches!(node.liveness, Liveness::Down | Liveness::Left) && node.member.maintenance.is_none()
    };
    let mut counts: BTreeMap<&str, usize> =
        snapshot.clusters.iter().map(|cluster| (&*cluster.name, 0)).collect();
    for node in snapshot.nodes.iter().filter(|node| in_service(node)) {
        let broken = node.findings().links.iter().filter(|(_, state)| **state == LinkState::Broken);
        let count = broken.filter(|(peer, _)| snapshot.node(peer.as_str()).is_some_and(in_service)).count();
        *counts.entry(&node.member.cluster).or_default() += count;
    }
    let labels = |cluster| LabelSet::new([(NAME, catalog::BROKEN_LINKS.name), ("cluster", cluster)]);
    counts.into_iter().map(|(cluster, count)| (labels(cluster), count as f64)).collect()
}
