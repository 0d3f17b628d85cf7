//! Counts the existing things that an alert is about, so that the dispatcher notices the removal of one.

use crate::app::listeners::Services;
use quorate_alerting::Alert;
use quorate_checks::Checks;
use quorate_common::model::cluster::Snapshot;
use quorate_identity::auth_cache::AuthCache;
use std::sync::Arc;
use tokio::sync::watch;

/// The sources from which node maintenance and windows are also derived, so a count is never older than a mute.
pub(crate) struct Subjects {
    registry: watch::Receiver<Arc<AuthCache>>,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    checks: Checks,
}

impl Subjects {
    pub(crate) fn new(services: &Services) -> Subjects {
        Subjects {
            registry: services.registry.auth_cache(),
            snapshots: services.queries.snapshots.clone(),
            checks: services.checks.checks().clone(),
        }
    }

    /// The alert's service, and the nodes that it is about.
    pub(crate) fn count(&self, alert: &Alert) -> usize {
        let name = alert.labels.get("service");
        let has_service = self.checks.services().binary_search_by(|it| it.name.as_str().cmp(name)).is_ok();
        usize::from(has_service) + self.nodes(alert)
    }

    /// An alert without a node is about all those of its quorum, or else of its cluster.
    fn nodes(&self, alert: &Alert) -> usize {
        let node = alert.labels.get("node");
        if !node.is_empty() {
            let registry = self.registry.borrow();
            return usize::from(registry.members().binary_search_by(|it| it.name.as_str().cmp(node)).is_ok());
        }

        let snapshot = self.snapshots.borrow().clone();
        let quorum = alert.labels.get("quorum");
        if !quorum.is_empty() {
            return snapshot.service_quorums().find(|it| it.name == quorum).map_or(0, |it| it.nodes.len());
        }

        let cluster = alert.labels.get("cluster");
        if cluster.is_empty() {
            return 0;
        }
        snapshot.nodes.iter().filter(|it| *it.member.cluster == *cluster).count()
    }
}
