//! Wraps receivers so that an alert that ended with its check is not notified as a recovery.
//!
//! Rules see only that the problem's series has ended. The checks task knows why.

use futures_util::future::BoxFuture;
use quorate_alerting::Alert;
use quorate_checks::Checks;
use quorate_common::model::alert::Ending;
use quorate_notify::page::Page;
use quorate_notify::receiver::{Cache, Delivery, DeliveryError, Receipt, Receiver};
use quorate_notify::task::Settings;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Marks the alerts of removed checks in pages. Clones share state.
#[derive(Clone, Default)]
pub(crate) struct RemovedChecks(Arc<OnceLock<Checks>>);

struct MarkingReceiver {
    receiver: Arc<dyn Receiver>,
    removed: RemovedChecks,
}

impl RemovedChecks {
    /// Connects the checks, which are opened after the receivers.
    pub(crate) fn connect(&self, checks: &Checks) {
        self.0.get_or_init(|| checks.clone());
    }

    /// Returns `settings` with every receiver wrapped.
    pub(crate) fn wrap(&self, mut settings: Settings) -> Settings {
        for receiver in settings.receivers.values_mut() {
            *receiver = Arc::new(MarkingReceiver { receiver: receiver.clone(), removed: self.clone() });
        }
        settings
    }

    fn mark(&self, page: &Page) -> Page {
        let mut page = page.clone();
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
        page
    }
}

impl Receiver for MarkingReceiver {
    fn send<'a>(&'a self, page: &'a Page, within: Duration) -> BoxFuture<'a, Result<Receipt, DeliveryError>> {
        Box::pin(async move { self.receiver.send(&self.removed.mark(page), within).await })
    }

    fn deliver<'a>(
        &'a self,
        page: &'a Page,
        only: Option<&'a str>,
        within: Duration,
    ) -> BoxFuture<'a, Result<Delivery, DeliveryError>> {
        Box::pin(async move { self.receiver.deliver(&self.removed.mark(page), only, within).await })
    }

    fn recall(&self, open: &[Arc<Alert>]) {
        self.receiver.recall(open);
    }

    fn retire(&self) {
        self.receiver.retire();
    }

    fn cache(&self) -> Option<&dyn Cache> {
        self.receiver.cache()
    }
}
