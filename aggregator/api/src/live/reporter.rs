//! Watches health snapshots and storage commits, and publishes their changes.

use super::feed::{Feed, Subject};
use super::record;
use super::topic::Topic;
use crate::dto::alert_view::AlertView;
use quorate_common::clock::Clock;
use quorate_common::model::cluster::{ClusterVerdict, NodeVerdict, Snapshot};
use quorate_common::model::node::{Liveness, Member, NodeId};
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_tsdb::Commits;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Maximum total time that failure messages wait for recovery estimates.
const ESTIMATES_WITHIN: Duration = Duration::from_millis(250);

/// Publishes cluster health, node failures and storage failures.
pub struct Reporter {
    /// The feed to publish to.
    pub feed: Feed,
    /// The latest health snapshot.
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// Status of storage commits.
    pub commits: watch::Receiver<Commits>,
    /// Source of past outage durations.
    pub board: AlertView,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

impl Reporter {
    /// Runs until shutdown.
    pub async fn run(mut self, shutdown: Shutdown) {
        let mut seen = Arc::new(Snapshot::empty());
        let mut was_failing = false;
        self.snapshots.mark_changed();
        self.commits.mark_changed();

        loop {
            tokio::select! {
                () = shutdown.asked() => return,
                Ok(()) = self.snapshots.changed() => {
                    let now = self.snapshots.borrow_and_update().clone();
                    publish_changes(&self.feed, &seen, &now, &self.outages(&seen, &now).await);
                    seen = now;
                }
                Ok(()) = self.commits.changed() => {
                    let now = *self.commits.borrow_and_update();
                    committed(&self.feed, was_failing, now, self.clock.now().wall);
                    was_failing = now.is_failing;
                }
                else => return,
            }
        }
    }

    /// Estimates the outage duration, in seconds, of each node that has just gone down.
    async fn outages(&self, before: &Snapshot, now: &Snapshot) -> HashMap<NodeId, f64> {
        let is_down = |node: &NodeVerdict| node.liveness == Liveness::Down;
        let mut outages = HashMap::new();
        let all = async {
            for node in &now.nodes {
                let Member { id, name, .. } = &node.member;
                if is_down(node) && !before.node(name.as_str()).is_some_and(is_down) {
                    outages.extend(self.board.outage(*id).await.map(|seconds| (*id, seconds)));
                }
            }
        };
        tokio::time::timeout(ESTIMATES_WITHIN, all).await.ok();
        outages
    }
}

/// The subject for messages about a node.
pub(super) fn of_node(member: &Member) -> Subject {
    let cluster = Some(member.cluster.to_string());
    let node = Some(member.name.to_string());
    Subject { cluster, node, part: "".into() }
}

/// Publishes the changes between two snapshots.
fn publish_changes(feed: &Feed, before: &Snapshot, now: &Snapshot, outages: &HashMap<NodeId, f64>) {
    // Drop the state of clusters and nodes that no longer exist.
    feed.keep(|topic, subject| match (topic, &subject.cluster, &subject.node) {
        (Topic::ClusterHealth, Some(cluster), _) => now.cluster(cluster).is_some(),
        (Topic::Performance | Topic::PerformanceAnalysis, _, Some(node)) => {
            now.node(node).is_some_and(|node| node.liveness == Liveness::Up)
        }
        // The alert reporter clears these itself.
        (Topic::Alerts, ..) => true,
        (_, _, Some(node)) => now.node(node).is_some(),
        _ => true,
    });

    for cluster in &now.clusters {
        if before.cluster(&cluster.name).is_none_or(|before| has_changed(before, cluster)) {
            let subject = Subject { cluster: Some(cluster.name.to_string()), ..Subject::default() };
            let record = record::cluster_health(cluster, now.at);
            feed.publish(Topic::ClusterHealth, subject, now.at, record, true);
        }
    }

    for node in &now.nodes {
        let was = before.node(node.member.name.as_str()).map(|before| before.liveness);
        // A node seen for the first time is only reported if it is known to have a problem.
        let is_news = match was {
            Some(was) => was != node.liveness,
            None => !matches!(node.liveness, Liveness::Up | Liveness::Unknown),
        };
        if is_news {
            fail(feed, node, now, outages.get(&node.member.id).copied());
        }
    }
}

fn fail(feed: &Feed, node: &NodeVerdict, now: &Snapshot, outage_s: Option<f64>) {
    let record = record::node_failure(node, now.cluster(&node.member.cluster), outage_s, now.at);
    let holds = node.liveness != Liveness::Up;
    feed.publish(Topic::NodeFailure, of_node(&node.member), now.at, record, holds);
}

/// Ignores fields that change merely as time passes.
fn has_changed(before: &ClusterVerdict, now: &ClusterVerdict) -> bool {
    before.health != now.health
        || before.quorum != now.quorum
        || before.total_nodes != now.total_nodes
        || before.degraded_nodes != now.degraded_nodes
        || before.unhealthy_nodes != now.unhealthy_nodes
        || before.unknown_nodes != now.unknown_nodes
}

/// Publishes a message when commits start failing or recover.
pub(crate) fn committed(feed: &Feed, was_failing: bool, now: Commits, at: WallTime) {
    if was_failing != now.is_failing {
        let subject = Subject { part: "history".into(), ..Subject::default() };
        let record = record::persistence_failure(now.is_failing, now.failed, at);
        feed.publish(Topic::PersistenceFailure, subject, at, record, now.is_failing);
    }
}
