//! The source of `ClusterService.Watch` streams.

#[doc(hidden)]
pub use crate::compat::ClusterState;

use super::WatchSource;
use crate::grpc::cluster::in_cluster;
use quorate_common::model::cluster::{ClusterVerdict, NodeVerdict, Snapshot, Transition};
use quorate_proto::current::watch_response::Event;
use quorate_proto::{current, v1};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::watch;

/// Tracks the health of one cluster for a watcher, or of all clusters if the name is empty.
pub(crate) struct HealthWatch {
    cluster: String,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    last: Arc<Snapshot>,
    next: Arc<Snapshot>,
}

impl HealthWatch {
    /// Follows the health evaluator's snapshots.
    pub(crate) fn new(cluster: String, snapshots: watch::Receiver<Arc<Snapshot>>) -> HealthWatch {
        let next = snapshots.borrow().clone();
        HealthWatch { cluster, snapshots, last: next.clone(), next }
    }

    /// Whether a transition is of the watched cluster; a node may be in one of the two snapshots only.
    fn concerns(&self, transition: &Transition, last: &Snapshot, next: &Snapshot) -> bool {
        match transition {
            Transition::Quorum { cluster, .. } | Transition::Cluster { cluster, .. } => {
                self.cluster.is_empty() || **cluster == *self.cluster
            }
            Transition::Node { node, .. } | Transition::Rebooted { node } => {
                let known = next.node(node.as_str()).or_else(|| last.node(node.as_str()));
                known.is_some_and(|node| in_cluster(node, &self.cluster))
            }
        }
    }

    fn wants(&self, cluster: &ClusterVerdict) -> bool {
        self.cluster.is_empty() || *cluster.name == *self.cluster
    }
}

impl WatchSource for HealthWatch {
    type Message = current::WatchResponse;

    async fn changed(&mut self) -> bool {
        self.snapshots.changed().await.is_ok()
    }

    fn take(&mut self) -> Option<u64> {
        let newest = self.snapshots.borrow_and_update().clone();
        let passed = newest.revision.saturating_sub(self.next.revision);
        let is_same = newest.revision == self.next.revision;
        self.last = std::mem::replace(&mut self.next, newest);
        (!is_same).then_some(passed)
    }

    fn full(&self, missed: u64) -> current::WatchResponse {
        let snapshot = &self.next;
        let clusters = snapshot.clusters.iter().filter(|c| self.wants(c));
        let nodes = snapshot.nodes.iter().filter(|node| in_cluster(node, &self.cluster));
        let mut full = current::FullState::default();
        full.revision = snapshot.revision;
        full.clusters = clusters.map(|cluster| current::ClusterHealth::of(cluster, snapshot)).collect();
        full.nodes = nodes.map(Into::into).collect();
        full.missed = missed;
        response(Event::Full(full))
    }

    fn changes(&self) -> Option<current::WatchResponse> {
        let last = &self.last;
        let next = &self.next;
        let affected = clusters_with_changed_votes(last, next);
        let clusters = next.clusters.iter().filter(|cluster| {
            self.wants(cluster)
                && (last.cluster(&cluster.name) != Some(*cluster) || affected.contains(&*cluster.name))
        });

        let mine = |node: &&NodeVerdict| in_cluster(node, &self.cluster);
        let changed =
            |node: &&NodeVerdict| last.node(node.member.name.as_str()).is_none_or(|old| differs(old, node));
        let gone = |node: &&NodeVerdict| next.node(node.member.name.as_str()).is_none();
        let transitions = next.transitions.iter().filter(|transition| self.concerns(transition, last, next));

        let mut changes = current::Changes::default();
        changes.clusters = clusters.map(|cluster| current::ClusterHealth::of(cluster, next)).collect();
        changes.nodes = next.nodes.iter().filter(mine).filter(changed).map(Into::into).collect();
        changes.removed_nodes =
            last.nodes.iter().filter(mine).filter(gone).map(|node| node.member.name.to_string()).collect();
        changes.transitions = transitions.map(|transition| v1::Transition::of(transition, next.at)).collect();

        if changes == current::Changes::default() {
            return None;
        }

        changes.revision = next.revision;
        Some(response(Event::Changes(changes)))
    }
}

pub(crate) fn response(event: Event) -> current::WatchResponse {
    let mut response = current::WatchResponse::default();
    response.event = Some(event);
    response
}

/// A snapshot has the votes and the quorums of services on its nodes, so the clusters' verdicts do not show them.
fn clusters_with_changed_votes<'a>(last: &'a Snapshot, next: &'a Snapshot) -> BTreeSet<&'a str> {
    let mut clusters = BTreeSet::new();
    for (one, other) in [(last, next), (next, last)] {
        for node in one
            .nodes
            .iter()
            .filter(|node| node.findings().vote.is_some() || !node.findings().quorums.is_empty())
        {
            let counterpart = other.node(node.member.name.as_str()).map(NodeVerdict::findings);
            if counterpart.is_none_or(|findings| findings.vote != node.findings().vote) {
                clusters.insert(&*node.member.cluster);
            }
            let changed = node
                .findings()
                .quorums
                .iter()
                .filter(|quorum| counterpart.is_none_or(|findings| !findings.quorums.contains(quorum)));
            clusters.extend(changed.flat_map(|quorum| &quorum.clusters).map(String::as_str));
        }
    }
    clusters
}

/// Whether anything but the time of the last frame differs.
fn differs(old: &NodeVerdict, new: &NodeVerdict) -> bool {
    let mut old = old.clone();
    old.last_heard = new.last_heard;
    old != *new
}
