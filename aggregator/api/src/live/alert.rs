//! Publishes alert changes: firing, acknowledged and resolved.

use super::feed::{Feed, Subject};
use super::topic::Topic;
use crate::dto::alert::{AlertResponse, node_of};
use crate::grpc::alert::watch::{changed, gone};
use quorate_alerting::Alert;
use quorate_alerting::engine::AlertSnapshot;
use quorate_common::clock::Clock;
use quorate_common::model::alert::AlertState;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::sync::watch;

/// Publishes changes of the active alerts.
pub struct AlertReporter {
    /// The feed to publish to.
    pub feed: Feed,
    /// All alerts.
    pub shown: watch::Receiver<Arc<AlertSnapshot>>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

impl AlertReporter {
    /// Runs until shutdown.
    pub async fn run(mut self, shutdown: Shutdown) {
        let mut last = Arc::new(AlertSnapshot::default());
        self.shown.mark_changed();
        loop {
            tokio::select! {
                () = shutdown.asked() => return,
                changed = self.shown.changed() => if changed.is_err() { return },
            }
            let next = self.shown.borrow_and_update().clone();
            publish_changes(&self.feed, &last, &next, self.clock.now().wall);
            last = next;
        }
    }
}

/// Publishes the changes between two snapshots. Skips pending alerts, which may never fire.
pub(crate) fn publish_changes(feed: &Feed, last: &AlertSnapshot, next: &AlertSnapshot, at: WallTime) {
    for alert in changed(last, next).filter(|alert| alert.state != AlertState::Pending) {
        publish_alert(feed, alert, at);
    }
    for alert in gone(last, next).filter(|alert| alert.state != AlertState::Pending) {
        // The alert was resolved and removed between the two snapshots.
        publish_alert(feed, &Alert { state: AlertState::Resolved, ..(**alert).clone() }, at);
    }
}

fn publish_alert(feed: &Feed, alert: &Alert, at: WallTime) {
    let cluster = Some(alert.labels.get("cluster")).filter(|name| !name.is_empty()).map(str::to_owned);
    let subject = Subject { cluster, node: node_of(alert), part: alert.id.to_string().into() };
    let mut record = json!(AlertResponse::from(alert));
    record["timestamp"] = Value::String(at.to_string());
    feed.publish(Topic::Alerts, subject, at, record, alert.state != AlertState::Resolved);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::live::FeedBacklog;
    use quorate_alerting::test_util::alert;

    #[test]
    fn publishes_firing_acknowledged_and_resolved() {
        let shown = |alerts: &[Alert]| {
            AlertSnapshot::new(alerts.iter().cloned().map(Arc::new).collect(), Arc::default(), false)
        };
        let of = |state| Alert { state, ..alert("n1") };
        let feed = Feed::new(WallTime(0));
        let mut last = shown(&[]);
        let states =
            [AlertState::Pending, AlertState::Firing, AlertState::Acknowledged, AlertState::Resolved];
        for next in states.map(|state| shown(&[of(state)])) {
            publish_changes(&feed, &last, &next, WallTime(0));
            last = next;
        }
        publish_changes(&feed, &shown(&[alert("n2")]), &shown(&[]), WallTime(0));
        let FeedBacklog::Messages(messages) = feed.after(0, &[Topic::Alerts]) else {
            panic!("messages evicted")
        };
        let reported: Vec<_> = messages
            .iter()
            .map(|message| (message.subject.node.as_deref(), message.record["status"].as_str()))
            .collect();
        let of = |node, status| (Some(node), Some(status));
        let expect =
            [of("n1", "firing"), of("n1", "acknowledged"), of("n1", "resolved"), of("n2", "resolved")];
        assert_eq!(reported, expect);
        assert!(feed.state(&[Topic::Alerts]).1.is_empty(), "no alert remains in the state");
    }
}
