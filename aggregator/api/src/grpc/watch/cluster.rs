//! The source of `ClusterService.Watch` streams.

use super::WatchSource;
use crate::grpc::cluster::in_cluster;
use quorate_common::model::cluster::{ClusterVerdict, NodeVerdict, Snapshot, Transition};
use quorate_proto::v1;
use std::sync::Arc;
use tokio::sync::watch;

/// Tracks the health of one cluster for a watcher, or of all clusters if the name is empty.
pub struct ClusterState {
    cluster: String,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    last: Arc<Snapshot>,
    next: Arc<Snapshot>,
}

impl ClusterState {
    /// Follows the health evaluator's snapshots.
    pub fn new(cluster: String, snapshots: watch::Receiver<Arc<Snapshot>>) -> ClusterState {
        let next = snapshots.borrow().clone();
        ClusterState { cluster, snapshots, last: next.clone(), next }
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

impl WatchSource for ClusterState {
    type Message = v1::WatchResponse;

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

    fn full(&self, missed: u64) -> v1::WatchResponse {
        let snapshot = &self.next;
        let clusters = snapshot.clusters.iter().filter(|c| self.wants(c));
        let nodes = snapshot.nodes.iter().filter(|node| in_cluster(node, &self.cluster));
        let full = v1::FullState {
            revision: snapshot.revision,
            clusters: clusters.map(|c| v1::ClusterHealth::with_voters(c, snapshot)).collect(),
            nodes: nodes.map(Into::into).collect(),
            missed,
            unreachable_shards: Vec::new(),
        };
        v1::WatchResponse { event: Some(v1::watch_response::Event::Full(full)) }
    }

    fn changes(&self) -> Option<v1::WatchResponse> {
        let (last, next) = (&self.last, &self.next);
        let clusters = next.clusters.iter().filter(|c| self.wants(c) && last.cluster(&c.name) != Some(*c));
        let mine = |node: &&NodeVerdict| in_cluster(node, &self.cluster);
        let changed =
            |node: &&NodeVerdict| last.node(node.member.name.as_str()).is_none_or(|old| differs(old, node));
        let gone = |node: &&NodeVerdict| next.node(node.member.name.as_str()).is_none();
        let transitions = next.transitions.iter().filter(|transition| self.concerns(transition, last, next));
        let changes = v1::Changes {
            revision: next.revision,
            clusters: clusters.map(|c| v1::ClusterHealth::with_voters(c, next)).collect(),
            nodes: next.nodes.iter().filter(mine).filter(changed).map(Into::into).collect(),
            removed_nodes: last
                .nodes
                .iter()
                .filter(mine)
                .filter(gone)
                .map(|n| n.member.name.to_string())
                .collect(),
            transitions: transitions.map(|t| v1::Transition::of(t, next.at)).collect(),
        };
        let quiet = v1::Changes { revision: next.revision, ..v1::Changes::default() };
        let event = |changes| v1::WatchResponse { event: Some(v1::watch_response::Event::Changes(changes)) };
        (changes != quiet).then(|| event(changes))
    }
}

/// Whether anything but the time of the last frame differs.
fn differs(old: &NodeVerdict, new: &NodeVerdict) -> bool {
    let mut old = old.clone();
    old.last_heard = new.last_heard;
    old != *new
}
