//! Publishes escalations of unacknowledged alerts.

use super::feed::{Feed, Subject};
use super::topic::Topic;
use crate::dto::alert::AlertEscalation;
use quorate_alerting::escalation::Escalation;
use quorate_common::shutdown::Shutdown;
use quorate_notify::handle::Status;
use serde_json::json;
use std::sync::Arc;
use tokio::sync::watch;

/// Publishes new escalations from the notification status.
pub struct EscalationReporter {
    /// The feed to publish to.
    pub feed: Feed,
    /// Notification delivery status.
    pub pages: watch::Receiver<Arc<Status>>,
}

impl EscalationReporter {
    /// Runs until shutdown.
    pub async fn run(mut self, shutdown: Shutdown) {
        let mut last = self.pages.borrow_and_update().clone();
        loop {
            tokio::select! {
                () = shutdown.asked() => return,
                changed = self.pages.changed() => if changed.is_err() { return },
            }
            let next = self.pages.borrow_and_update().clone();
            publish_new(&self.feed, &last.escalations, &next.escalations);
            last = next;
        }
    }
}

/// Publishes new escalations. They are events and are not retained as state.
fn publish_new(feed: &Feed, last: &[Escalation], next: &[Escalation]) {
    for one in next.iter().filter(|one| !last.contains(one)) {
        let node = Some(one.node.to_string()).filter(|node| !node.is_empty());
        let subject = Subject { cluster: None, node, part: one.alert.to_string().into() };
        feed.publish(Topic::Escalations, subject, one.at, json!(AlertEscalation::from(one)), false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::live::FeedBacklog;
    use quorate_common::model::time::WallTime;

    #[test]
    fn publishes_each_escalation_once() {
        let of = |level| Escalation {
            alert: "a1".into(),
            node: "n1".into(),
            at: WallTime(0),
            level,
            to: ["boss".into()].into(),
            reason: "no acknowledgment after 15m".into(),
        };
        let feed = Feed::new(WallTime(0));
        publish_new(&feed, &[], &[of(1)]);
        publish_new(&feed, &[of(1)], &[of(1), of(2)]);
        let FeedBacklog::Messages(messages) = feed.after(0, &[Topic::Escalations]) else { panic!("evicted") };
        let levels: Vec<_> = messages.iter().map(|one| one.record["escalation_level"].as_u64()).collect();
        assert_eq!(levels, [Some(1), Some(2)]);
        let expect = json!({
            "original_alert_id": "a1",
            "escalation_level": 1,
            "escalated_to": ["boss"],
            "escalation_reason": "no acknowledgment after 15m",
            "node": "n1",
            "timestamp": "1970-01-01T00:00:00.000Z",
        });
        assert_eq!(messages[0].record, expect);
    }
}
