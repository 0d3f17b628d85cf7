//! Watches for a leader while this aggregator stands by, and decides when monitoring counts as stopped.

use super::campaign::StandbyStatus;
use super::now;
use super::peers::Peers;
use quorate_db::election::Timing;
use quorate_notify::standby::LeaderStatus;
use quorate_promql::LabelSet;
use std::convert::Infallible;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_secs(1);
/// Longer than a restart of PostgreSQL and the election after it.
const PATIENCE_MIN: Duration = Duration::from_secs(15);

/// What the watch needs of the configuration.
#[derive(Clone)]
pub(super) struct OutageSettings {
    pub(super) peers: Peers,
    /// The labels of the alert.
    pub(super) labels: LabelSet,
}

/// Publishes whether there is a leader. A leader that has lost PostgreSQL too still notifies, so peers are asked.
pub(super) async fn watch(
    status: watch::Receiver<StandbyStatus>,
    settings: watch::Receiver<OutageSettings>,
    timing: Timing,
    publish: watch::Sender<LeaderStatus>,
) -> Infallible {
    let patience = PATIENCE_MIN.max(timing.lease * 3);
    let mut seen_at = now();
    loop {
        sleep(INTERVAL).await;
        let before = status.borrow().clone();
        let OutageSettings { peers, labels } = settings.borrow().clone();
        let is_found =
            before.has_leader || peers.find_leader(before.holder.as_slice(), |_| true).await.is_some();

        let status = status.borrow().clone();
        let leader = if is_found || status.has_leader {
            seen_at = now();
            LeaderStatus::Present
        } else if now().since(seen_at) >= patience {
            LeaderStatus::Missing { description: describe(&labels, &status), labels }
        } else {
            LeaderStatus::Unknown
        };
        let is_missing = |leader: &LeaderStatus| matches!(leader, LeaderStatus::Missing { .. });
        if is_missing(&leader) && !is_missing(&publish.borrow()) {
            tracing::error!(
                class = "failure",
                error = status.error,
                "monitoring has stopped: there is no leader"
            );
        }

        publish.send_replace(leader);
    }
}

fn describe(labels: &LabelSet, status: &StandbyStatus) -> String {
    format!(
        "Aggregator {} finds no leader, and cannot take the lease in PostgreSQL: {}. Restore the database, or this \
         host's network if another aggregator still leads. Monitoring then resumes by itself.",
        labels.get("aggregator"),
        status.error.as_deref().unwrap_or("the lease has not expired"),
    )
}
