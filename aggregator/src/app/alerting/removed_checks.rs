//! Wraps receivers so that an alert that ended with its check is not notified as a recovery.
//!
//! Rules see only that the problem's series has ended. The checks task knows why.

use quorate_checks::Checks;
use quorate_common::model::alert::Ending;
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
