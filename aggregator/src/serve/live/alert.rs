//! Says what becomes of alerts: that they fire, are acknowledged, and are over.

use super::feed::{Feed, Subject};
use super::topic::Topic;
use crate::alert::Alert;
use crate::alert::engine::Shown;
use crate::serve::alert::news::{changed, gone};
use crate::serve::alert::record::{AlertRecord, node_of};
use quorate_common::clock::Clock;
use quorate_common::model::alert::AlertState;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::sync::watch;

/// What is looked at.
pub struct AlertReporter {
    /// Where it is said.
    pub feed: Feed,
    /// All alerts.
    pub shown: watch::Receiver<Arc<Shown>>,
    /// The time.
    pub clock: Arc<dyn Clock>,
}

impl AlertReporter {
    /// Until asked to stop.
    pub async fn run(mut self, shutdown: Shutdown) {
        let mut last = Arc::new(Shown::default());
        self.shown.mark_changed();
        loop {
            tokio::select! {
                () = shutdown.asked() => return,
                changed = self.shown.changed() => if changed.is_err() { return },
            }
            let next = self.shown.borrow_and_update().clone();
            tell(&self.feed, (&last, &next), self.clock.now().wall);
            last = next;
        }
    }
}

/// What is new. Nobody is told of what is pending, and may come to nothing.
pub fn tell(feed: &Feed, (last, next): (&Shown, &Shown), at: WallTime) {
    for alert in changed(last, next).filter(|alert| alert.state != AlertState::Pending) {
        say(feed, alert, at);
    }
    for alert in gone(last, next).filter(|alert| alert.state != AlertState::Pending) {
        // It was over and forgotten before anybody looked.
        say(feed, &Alert { state: AlertState::Resolved, ..(**alert).clone() }, at);
    }
}

fn say(feed: &Feed, alert: &Alert, at: WallTime) {
    let cluster = Some(alert.labels.get("cluster")).filter(|name| !name.is_empty()).map(str::to_owned);
    let subject = Subject { cluster, node: node_of(alert), part: alert.id.to_string().into() };
    let mut record = json!(AlertRecord::from(alert));
    record["timestamp"] = Value::String(at.to_string());
    feed.say(Topic::Alerts, subject, at, record, alert.state != AlertState::Resolved);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alert::tests::alert;
    use crate::serve::live::News;

    #[test]
    fn an_alert_is_said_when_it_fires_is_acknowledged_and_is_over() {
        let shown = |alerts: &[Alert]| {
            Shown::new(alerts.iter().cloned().map(Arc::new).collect(), Arc::default(), false)
        };
        let of = |state| Alert { state, ..alert("n1") };
        let feed = Feed::new(WallTime(0));
        let mut last = shown(&[]);
        let states =
            [AlertState::Pending, AlertState::Firing, AlertState::Acknowledged, AlertState::Resolved];
        for next in states.map(|state| shown(&[of(state)])) {
            tell(&feed, (&last, &next), WallTime(0));
            last = next;
        }
        tell(&feed, (&shown(&[alert("n2")]), &shown(&[])), WallTime(0));
        let News::Messages(said) = feed.after(0, &[Topic::Alerts]) else { panic!("all is there") };
        let said: Vec<_> = said
            .iter()
            .map(|message| (message.subject.node.as_deref(), message.record["status"].as_str()))
            .collect();
        let of = |node, status| (Some(node), Some(status));
        let expect =
            [of("n1", "firing"), of("n1", "acknowledged"), of("n1", "resolved"), of("n2", "resolved")];
        assert_eq!(said, expect);
        assert!(feed.state(&[Topic::Alerts]).1.is_empty(), "nothing holds any more");
    }
}
