//! Makes a cluster `unhealthy` while one of its required services is down.
//!
//! Services are evaluated from node health, so they are applied to the evaluator's snapshots afterwards.

use crate::reason::name_first;
use quorate_common::model::cluster::{Snapshot, Transition};
use quorate_common::model::node::Health;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;

/// One reason per required service that is down, by cluster name.
type Reasons = BTreeMap<String, Vec<String>>;

/// Publishes each of the evaluator's snapshots with the required services applied, until shutdown.
pub async fn apply_required_services(
    mut evaluated: watch::Receiver<Arc<Snapshot>>,
    down: watch::Receiver<Reasons>,
    publish: watch::Sender<Arc<Snapshot>>,
    shutdown: Shutdown,
) {
    let mut overlay = Overlay::default();
    loop {
        tokio::select! {
            () = shutdown.asked() => return,
            changed = evaluated.changed() => if changed.is_err() { return },
        }
        let snapshot = evaluated.borrow_and_update().clone();
        let snapshot = overlay.apply(snapshot, &down.borrow());
        publish.send_replace(snapshot);
    }
}

#[derive(Debug, Default)]
struct Overlay {
    applied: Reasons,
    /// How often `applied` has changed. Each change makes a new revision.
    changes: u64,
    /// The published health of each cluster, and since when.
    published: BTreeMap<Arc<str>, (Health, WallTime)>,
}

impl Overlay {
    fn apply(&mut self, mut shared: Arc<Snapshot>, down: &Reasons) -> Arc<Snapshot> {
        if self.applied != *down {
            self.applied.clone_from(down);
            self.changes += 1;
        }
        if self.changes > 0 {
            self.amend(Arc::make_mut(&mut shared));
        }
        self.published = shared.clusters.iter().map(|it| (it.name.clone(), (it.health, it.since))).collect();
        shared
    }

    fn amend(&self, snapshot: &mut Snapshot) {
        snapshot.revision += self.changes;
        snapshot.transitions.retain(|transition| !matches!(transition, Transition::Cluster { .. }));

        for cluster in &mut snapshot.clusters {
            if let Some(reasons) = self.applied.get(&*cluster.name) {
                cluster.health = Health::Unhealthy;
                cluster.reasons.extend(name_first(reasons.iter().cloned(), "required services"));
            }
            match self.published.get(&cluster.name).copied() {
                Some((health, since)) if health == cluster.health => cluster.since = since,
                Some((from, _)) => {
                    cluster.since = snapshot.at;
                    let to = cluster.health;
                    let cluster = cluster.name.clone();
                    snapshot.transitions.push(Transition::Cluster { cluster, from, to });
                }
                None => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::member;
    use crate::{Config, HealthEvaluator};
    use quorate_common::model::time::{BootTime, Now};

    #[test]
    fn a_required_service_changes_health_revision_and_transitions() {
        let now = Now { boot: BootTime(1), wall: WallTime(1) };
        let mut evaluator = HealthEvaluator::new(Config::default(), now);
        evaluator.declare(&[member(1, "a", 1)]);
        let plain = evaluator.sweep(&|_| None, now);
        let down = Reasons::from([(plain.clusters[0].name.to_string(), vec!["db is DOWN".to_owned()])]);
        let (mut overlay, none) = (Overlay::default(), Reasons::new());
        let mut check = |at, down: &Reasons, expect: (Health, u64, usize, i64)| {
            let next = Snapshot { at: WallTime(at), transitions: Vec::new(), ..plain.clone() };
            let next = overlay.apply(Arc::new(next), down);
            let (cluster, revisions) = (&next.clusters[0], next.revision - plain.revision);
            assert_eq!((cluster.health, revisions, next.transitions.len(), cluster.since.0), expect);
            assert_eq!(cluster.reasons.contains(&"db is DOWN".to_owned()), !down.is_empty());
        };
        check(1, &none, (Health::Unknown, 0, 0, 1));
        check(2, &down, (Health::Unhealthy, 1, 1, 2));
        check(3, &down, (Health::Unhealthy, 1, 0, 2));
        check(4, &none, (Health::Unknown, 2, 1, 4));
    }
}
