//! Series derived from health state alone, named as in `/metrics`. Rules that read only these (health rules) are
//! evaluated on every health change, and wait for neither a schedule nor the disk.
//!
//! Node counts are omitted while any node's state is awaited; otherwise every restart would report no healthy nodes.

mod probes;
mod service_quorum;

pub use probes::PROBES;

use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::cluster::{ClusterVerdict, NodeVerdict, QuorumStatus, Snapshot};
use quorate_common::model::node::{Health, Liveness, MemberRole};
use quorate_common::model::service_quorum::ServiceQuorum;
use quorate_promql::labels::NAME;
use quorate_promql::{LabelSet, Query, Selection};
use quorate_query::host_job;
use std::collections::HashMap;

/// Prometheus' name for a target's liveness. Remote writers send it too, so rules on it also read stored series.
pub const UP: &str = "up";

/// Computes a metric's value for a cluster.
pub type Value = fn(&ClusterVerdict) -> Option<f64>;

/// The metrics with one value per cluster.
pub const NUMBERS: &[(&MetricDef, Value)] = &[
    (&catalog::HEALTHY_NODES, |cluster| Some(cluster.healthy_nodes.into())),
    (&catalog::TOTAL_NODES, |cluster| Some(cluster.total_nodes.into())),
    (&catalog::DEGRADED_NODES, |cluster| Some(cluster.degraded_nodes.len() as f64)),
    (&catalog::UNHEALTHY_NODES, |cluster| Some(cluster.unhealthy_nodes.len() as f64)),
    (&catalog::UNKNOWN_NODES, |cluster| Some(cluster.unknown_nodes.len() as f64)),
    (&catalog::QUORUM_DECLARED, |cluster| Some(cluster.quorum.total.into())),
    (&catalog::QUORUM_NEEDED, |cluster| Some(cluster.quorum.need.into())),
    (&catalog::QUORUM_ALIVE, |cluster| Some(cluster.quorum.alive.into())),
    (&catalog::QUORUM_MARGIN, |cluster| cluster.quorum.margin.map(f64::from)),
    (&catalog::MASS_LOSS, |cluster| Some(yes(cluster.mass_loss.is_some()))),
];

/// The metrics that are wrong while a node's state is unknown.
const COUNTS: &[&MetricDef] = &[
    &catalog::HEALTHY_NODES,
    &catalog::DEGRADED_NODES,
    &catalog::UNHEALTHY_NODES,
    &catalog::QUORUM_ALIVE,
    &catalog::CLUSTER_HEALTH,
];

/// Metrics that distinguish the kinds of outage.
pub const OUTAGE: &[&MetricDef] =
    &[&catalog::NODE_LEFT, &catalog::NODE_PENDING_SINCE, &catalog::QUORUM_UNPLANNED];

/// The data source of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataSource {
    /// Health state only.
    Verdicts,
    /// Stored series too.
    History,
    /// Stored logs.
    Logs,
}

impl DataSource {
    /// The source needed by all of `queries` together.
    pub fn of<'a>(queries: impl Iterator<Item = &'a Query>) -> DataSource {
        let mut selections = queries.flat_map(Query::selections).peekable();
        let has_any = selections.peek().is_some();
        let is_present = |(selection, is_past): (Selection, bool)| {
            !is_past && selection.name.as_deref().is_some_and(is_present)
        };
        if has_any && selections.all(is_present) { DataSource::Verdicts } else { DataSource::History }
    }
}

/// Whether a metric is derived from health state.
pub fn is_present(name: &str) -> bool {
    let others =
        [&catalog::NODE_UP, &catalog::NODE_HEALTH, &catalog::CLUSTER_HEALTH, &catalog::QUORUM_STATUS];
    NUMBERS.iter().map(|(def, _)| def).chain(&others).chain(OUTAGE).chain(PROBES).any(|def| def.name == name)
}

/// Whether a metric describes a node from the outside, so that it stays valid while the node is down.
pub(crate) fn is_about_liveness(name: &str) -> bool {
    name == UP || name.starts_with("quorate_node_")
}

/// Whether the aggregator is still waiting to learn the state of a member of this cluster.
pub(crate) fn is_awaited(snapshot: &Snapshot, cluster: &ClusterVerdict) -> bool {
    cluster.unknown_nodes.iter().filter_map(|name| snapshot.node(name.as_str())).any(NodeVerdict::is_awaited)
}

/// Whether a voter is a cause of missing votes. Without a quorum check or a partition, that means down or stopped.
pub(crate) fn has_failed(snapshot: &Snapshot, voter: &NodeVerdict) -> bool {
    let is_out = || voter.health == Health::Unhealthy && !voter.is_recovering(snapshot.at);
    voter.findings().is_failed_voter.unwrap_or_else(is_out)
}

/// The series of a metric that a selection may match. A template selects its own node or quorum for each alert,
/// and must not build the whole fleet's series every time.
pub(crate) fn candidates(snapshot: &Snapshot, selection: &Selection, name: &str) -> Vec<(LabelSet, f64)> {
    let exact = selection.exact();
    let selected = |wanted: &str| match exact.iter().find(|(label, _)| *label == wanted)?.1.as_slice() {
        [value] if !value.is_empty() => Some(value),
        _ => None,
    };
    if let Some(node) = selected("node") {
        snapshot.node(node).map(|node| node_series(node, name)).unwrap_or_default()
    } else if name.starts_with(service_quorum::PREFIX)
        && let Some(own) = selected("quorum")
    {
        service_quorum::series(snapshot.service_quorums().filter(|quorum| quorum.name == *own), name)
    } else {
        series(snapshot, name)
    }
}

/// All series of a metric, with their values.
pub fn series(snapshot: &Snapshot, name: &str) -> Vec<(LabelSet, f64)> {
    if name == catalog::QUORUM_UNPLANNED.name {
        return unplanned_outages(snapshot);
    }
    if name.starts_with(service_quorum::PREFIX) {
        return service_quorum::series(snapshot.service_quorums(), name);
    }
    if name == catalog::QUORUM_SIDE_VOTES.name {
        return probes::sides(snapshot);
    }
    if name == catalog::BROKEN_LINKS.name {
        return probes::broken_links(snapshot);
    }

    let of_node = snapshot.nodes.iter().flat_map(|node| node_series(node, name));
    let is_count = COUNTS.iter().any(|def| def.name == name);
    let clusters = snapshot.clusters.iter().filter(|cluster| !is_count || !is_awaited(snapshot, cluster));
    of_node.chain(clusters.flat_map(|cluster| cluster_series(cluster, name))).collect()
}

/// Whether a stored series of one of these metrics is about a node that has since been edited or forgotten.
pub(crate) fn is_outdated(snapshot: &Snapshot, labels: &LabelSet) -> bool {
    let name = labels.get("node");
    let is_current = |node: &NodeVerdict| {
        let current = node_series(node, labels.name());
        current.is_empty() || current.iter().any(|(own, _)| own == labels)
    };
    !name.is_empty() && !snapshot.node(name).is_some_and(is_current)
}

/// Converts a boolean to 1 or 0.
pub fn yes(is: bool) -> f64 {
    f64::from(u8::from(is))
}

fn node_series(node: &NodeVerdict, name: &str) -> Vec<(LabelSet, f64)> {
    let member = &node.member;
    let labels = |more: &[(&str, &str)]| {
        let zone = member.zone.as_deref().unwrap_or_default();
        let own =
            [(NAME, name), ("cluster", &*member.cluster), ("node", member.name.as_str()), ("zone", zone)];
        LabelSet::new(own.into_iter().chain(more.iter().copied()).chain(member.labels().iter()))
    };
    if name == catalog::NODE_UP.name {
        return vec![(labels(&[]), yes(node.liveness == Liveness::Up))];
    }

    if name == UP && node.health != Health::Unknown {
        let target: Vec<_> = host_job::labels().chain([("instance", member.name.as_str())]).collect();
        return vec![(labels(&target), yes(node.liveness == Liveness::Up))];
    }

    if name == catalog::NODE_LEFT.name {
        return vec![(labels(&[]), yes(node.liveness == Liveness::Left))];
    }

    if name == catalog::NODE_PENDING_SINCE.name {
        let since_ms = if node.never_connected() && !node.is_departed() { node.since.as_millis() } else { 0 };
        return vec![(labels(&[]), (since_ms / 1000) as f64)];
    }

    if name == catalog::NODE_HEALTH.name {
        let one = |word: &Health| (labels(&[("health", word.as_str())]), yes(node.health == *word));
        return Health::ALL.iter().map(one).collect();
    }

    probes::of_node(node, name, labels)
}

/// Maintenance accounts for missing voters unless it takes down several, and with them the quorum, of a cluster that is
/// meant to keep running. Clusters of one or two cannot avoid losing their quorum during a reboot.
fn unplanned_outages(snapshot: &Snapshot) -> Vec<(LabelSet, f64)> {
    let mut voters: HashMap<&str, Vec<&NodeVerdict>> = HashMap::new();
    for node in snapshot.nodes.iter().filter(|node| node.member.role == MemberRole::Voter) {
        voters.entry(&node.member.cluster).or_default().push(node);
    }

    let is_short =
        |quorum: &&ServiceQuorum| matches!(quorum.quorum.status, QuorumStatus::Lost | QuorumStatus::AtRisk);

    // By cluster and status: whether some service quorum has it unplanned.
    let mut services: HashMap<(&str, &str), bool> = HashMap::new();
    for quorum in snapshot.service_quorums().filter(is_short) {
        for cluster in &quorum.clusters {
            *services.entry((cluster, quorum.quorum.status.as_str())).or_default() |= quorum.is_unplanned;
        }
    }

    let one = |cluster: &ClusterVerdict| {
        let voters = voters.get(&*cluster.name).map(Vec::as_slice).unwrap_or_default();
        let is_read =
            |node: &&NodeVerdict| node.findings().vote.as_ref().is_some_and(|vote| vote.is_from_service());
        let is_covered = voters.iter().all(is_read);
        let failed: Vec<_> = voters.iter().filter(|node| !is_covered && has_failed(snapshot, node)).collect();
        let is_overdone = failed.len() > 1
            && cluster.quorum.status == QuorumStatus::Lost
            && voters.iter().any(|node| node.member.maintenance.is_none());

        let weigh = |node: &NodeVerdict| u64::from(node.member.weight);
        let failed_weight: u64 = failed.iter().map(|node| weigh(node)).sum();
        let has_majority = failed_weight * 2 < voters.iter().map(|node| weigh(node)).sum();
        let is_unplanned = match services.get(&(&*cluster.name, cluster.quorum.status.as_str())) {
            Some(true) => true,
            // Only a planned failover makes it lost.
            Some(false) if cluster.quorum.status == QuorumStatus::Lost && has_majority => false,
            _ => is_overdone || failed.iter().any(|node| node.member.maintenance.is_none()),
        };

        (
            LabelSet::new([(NAME, catalog::QUORUM_UNPLANNED.name), ("cluster", &*cluster.name)]),
            yes(is_unplanned),
        )
    };

    snapshot.clusters.iter().map(one).collect()
}

fn cluster_series(cluster: &ClusterVerdict, name: &str) -> Vec<(LabelSet, f64)> {
    let labels = |more: &[(&str, &str)]| {
        LabelSet::new([(NAME, name), ("cluster", &*cluster.name)].into_iter().chain(more.iter().copied()))
    };
    if name == catalog::CLUSTER_HEALTH.name {
        let one = |word: &Health| (labels(&[("health", word.as_str())]), yes(cluster.health == *word));
        return Health::ALL.iter().map(one).collect();
    }

    if name == catalog::QUORUM_STATUS.name {
        let one =
            |word: &QuorumStatus| (labels(&[("status", word.as_str())]), yes(cluster.quorum.status == *word));
        return QuorumStatus::ALL.iter().map(one).collect();
    }

    let value = NUMBERS.iter().find(|(def, _)| def.name == name).and_then(|(_, value)| value(cluster));
    value.map(|value| (labels(&[]), value)).into_iter().collect()
}

#[cfg(test)]
mod tests;
