//! Ends the alerts of removed checks, and wraps receivers so that they are not notified as recoveries.
//!
//! Rules see only that the problem's series has ended. The checks task knows why.

use quorate_alerting::Alert;
use quorate_alerting::handle::Alerts;
use quorate_checks::Checks;
use quorate_common::model::alert::Ending;
use quorate_common::shutdown::Shutdown;
use quorate_notify::page::Page;
use quorate_notify::receiver::edit::PageEditor;
use std::sync::{Arc, OnceLock};

/// Marks the alerts of removed checks in pages. Clones share state.
#[derive(Clone, Default)]
pub(crate) struct RemovedChecks(Arc<OnceLock<Checks>>);

impl RemovedChecks {
    /// Connects the checks, which are opened after the receivers.
    pub(crate) fn connect(&self, checks: &Checks) {
        self.0.get_or_init(|| checks.clone());
    }

    /// Resolves the alerts of removed checks that flap damping would keep open, until shutdown.
    pub(crate) async fn end_flapping(self, alerts: Alerts, shutdown: Shutdown) {
        let mut snapshots = alerts.shown();
        loop {
            tokio::select! {
                () = shutdown.asked() => return,
                Ok(()) = snapshots.changed() => {}
            }

            let snapshot = snapshots.borrow_and_update().clone();
            for alert in snapshot.alerts.iter().filter(|alert| alert.is_flapping) {
                let is_open = alert.resolved.is_none();
                if is_open && snapshot.lapsed.contains(&alert.id) && self.is_removed(alert) {
                    // After a failure, the next snapshot still has it.
                    alerts.end_flapping(alert.id.clone()).await.ok();
                }
            }
        }
    }

    fn is_removed(&self, alert: &Alert) -> bool {
        let Some(checks) = self.0.get() else { return false };
        let is_about_check = !alert.labels.get("problem").is_empty();
        let is_gone = is_about_check && checks.service(alert.labels.get("service")).is_err();
        is_gone || checks.removal(&alert.labels).is_some()
    }
}

impl PageEditor for RemovedChecks {
    fn edit(&self, page: &mut Page) {
        for alert in &mut page.alerts {
            let Some((at, Ending::Recovered)) = alert.resolved else { continue };
            let Some(summary) = self.0.get().and_then(|checks| checks.removal(&alert.labels)) else {
                continue;
            };
            let alert = Arc::make_mut(alert);
            alert.resolved = Some((at, Ending::RuleGone));
            alert.annotations.retain(|(name, _)| &**name != "summary");
            alert.annotations.insert(0, ("summary".into(), summary.into()));
        }
    }
}
