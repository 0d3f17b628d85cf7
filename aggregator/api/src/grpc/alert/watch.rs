//! The source of `WatchAlerts` streams.

use super::convert;
use crate::grpc::watch::WatchSource;
use quorate_alerting::Alert;
use quorate_alerting::engine::AlertSnapshot;
use quorate_common::model::alert::AlertState;
use quorate_proto::current::{self, watch_alerts_response::Event};
use std::sync::Arc;
use tokio::sync::watch;

#[doc(hidden)]
pub use crate::compat::alert::AlertWatch;

/// Tracks alert changes for one watcher.
pub(crate) struct AlertSource {
    shown: watch::Receiver<Arc<AlertSnapshot>>,
    last: Arc<AlertSnapshot>,
    next: Arc<AlertSnapshot>,
}

impl AlertSource {
    /// Follows the engine's published snapshots.
    pub(crate) fn new(shown: watch::Receiver<Arc<AlertSnapshot>>) -> AlertSource {
        let next = shown.borrow().clone();
        AlertSource { shown, last: next.clone(), next }
    }
}

impl WatchSource for AlertSource {
    type Message = current::WatchAlertsResponse;

    async fn changed(&mut self) -> bool {
        self.shown.changed().await.is_ok()
    }

    /// The engine publishes after every evaluation, even if no alert changed.
    fn take(&mut self) -> Option<u64> {
        let newest = self.shown.borrow_and_update().clone();
        self.last = std::mem::replace(&mut self.next, newest);
        let is_news = changed(&self.last, &self.next).chain(gone(&self.last, &self.next)).next().is_some();
        is_news.then_some(1)
    }

    fn full(&self, missed: u64) -> current::WatchAlertsResponse {
        let active = self.next.alerts.iter().filter(|alert| alert.state != AlertState::Resolved);
        let mut full = current::AlertsState::default();
        full.alerts = active.map(|alert| convert::alert_message(alert)).collect();
        full.missed = missed;
        response(Event::Full(full))
    }

    fn changes(&self) -> Option<current::WatchAlertsResponse> {
        let mut changes = current::AlertsChanges::default();
        changes.alerts = changed(&self.last, &self.next).map(|alert| convert::alert_message(alert)).collect();
        changes.removed_alerts = gone(&self.last, &self.next).map(|alert| alert.id.to_string()).collect();
        Some(response(Event::Changes(changes)))
    }
}

pub(crate) fn response(event: Event) -> current::WatchAlertsResponse {
    let mut response = current::WatchAlertsResponse::default();
    response.event = Some(event);
    response
}

/// New or changed alerts.
pub fn changed<'a>(last: &'a AlertSnapshot, next: &'a AlertSnapshot) -> impl Iterator<Item = &'a Arc<Alert>> {
    next.alerts.iter().filter(|alert| match last.get(&alert.id) {
        Some(old) => !Arc::ptr_eq(old, alert) && lasting(old) != lasting(alert),
        None => alert.state != AlertState::Resolved,
    })
}

/// Unresolved alerts that have disappeared: they never fired, or are already past retention.
pub fn gone<'a>(last: &'a AlertSnapshot, next: &'a AlertSnapshot) -> impl Iterator<Item = &'a Arc<Alert>> {
    last.alerts.iter().filter(|alert| alert.state != AlertState::Resolved && next.get(&alert.id).is_none())
}

/// An alert without its value and annotations, which vary with each evaluation and do not count as changes.
fn lasting(alert: &Alert) -> Alert {
    Alert { value: 0.0, annotations: Vec::new(), ..alert.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_alerting::test_util::alert;

    fn shown(alerts: &[Alert]) -> AlertSnapshot {
        AlertSnapshot::new(alerts.iter().cloned().map(Arc::new).collect(), Arc::default(), false)
    }

    fn next_changes(news: &mut AlertSource) -> Option<(Vec<String>, Vec<String>)> {
        news.take()?;
        let Some(Event::Changes(changes)) = news.changes()?.event else { panic!("is no change") };
        Some((changes.alerts.into_iter().map(|alert| alert.id).collect(), changes.removed_alerts))
    }

    #[test]
    fn ignores_value_only_changes() {
        let show = watch::Sender::new(Arc::default());
        let mut news = AlertSource::new(show.subscribe());
        let mut step = |alerts: &[Alert], expect: Option<(&[&str], &[&str])>| {
            show.send_replace(Arc::new(shown(alerts)));
            let reported = next_changes(&mut news);
            let reported = reported.as_ref().map(|(new, gone)| (new.as_slice(), gone.as_slice()));
            let expect = expect.map(|(new, gone)| (new.to_vec(), gone.to_vec()));
            assert_eq!(
                reported.map(|(new, gone)| (new.to_vec(), gone.to_vec())),
                expect.map(|(new, gone)| {
                    let own = |all: Vec<&str>| all.into_iter().map(str::to_owned).collect::<Vec<_>>();
                    (own(new), own(gone))
                })
            );
        };
        let over = |id| Alert { state: AlertState::Resolved, ..alert(id) };
        step(&[alert("a"), over("old")], Some((&["a"], &[])));
        step(&[Alert { value: f64::NAN, ..alert("a") }], None);
        step(&[Alert { value: f64::NAN, ..alert("a") }, alert("b")], Some((&["b"], &[])));
        step(&[over("a")], Some((&["a"], &["b"])));
        step(&[], None);
    }
}
