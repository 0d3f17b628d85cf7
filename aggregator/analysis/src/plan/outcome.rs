//! The outcome of a simulation: the alerts that fired and the pages that were sent.

use quorate_alerting::{Alert, Change, Transition};
use quorate_common::model::time::WallTime;
use quorate_notify::page::{Kind, Page};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum alerts, and pages, that are recorded. The rest are counted.
const ROWS_MAX: usize = 50_000;

/// Maximum alerts recorded per page. The rest are counted.
const LISTED_MAX: usize = 20;

/// An alert that would have fired.
#[derive(Clone, Debug, PartialEq)]
pub struct SimulatedAlert {
    /// Its final state.
    pub alert: Arc<Alert>,
    /// When it fired first.
    pub from: WallTime,
    /// When it resolved, if it did.
    pub to: Option<WallTime>,
}

/// A page that would have been sent.
#[derive(Clone, Debug, PartialEq)]
pub struct SimulatedPage {
    /// When it was sent.
    pub at: WallTime,
    /// The kind of page.
    pub kind: Kind,
    /// The receiver's name.
    pub receiver: Arc<str>,
    /// The alerts that it lists.
    pub alerts: Vec<Arc<Alert>>,
    /// The number of further alerts that it covers.
    pub folded: u32,
}

/// The outcome of one simulation.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Log {
    /// By id.
    pub alerts: BTreeMap<Arc<str>, SimulatedAlert>,
    /// In order.
    pub pages: Vec<SimulatedPage>,
    /// Alerts and pages beyond the limit.
    pub left_out: u64,
    /// Evaluation errors, by rule id.
    pub errors: BTreeMap<Arc<str>, String>,
}

impl Log {
    /// Records an alert transition.
    pub fn record(&mut self, transition: &Transition) {
        let Transition { at, change, alert, .. } = transition;
        if let Some(known) = self.alerts.get_mut(&alert.id) {
            known.alert = alert.clone();
            known.to = (*change == Change::Resolved).then_some(*at);
        } else if self.alerts.len() < ROWS_MAX {
            self.alerts
                .insert(alert.id.clone(), SimulatedAlert { alert: alert.clone(), from: *at, to: None });
        } else {
            self.left_out += 1;
        }
    }

    #[doc(hidden)]
    pub fn hear(&mut self, transition: &Transition) {
        self.record(transition)
    }

    /// Records a page.
    pub fn get(&mut self, page: &Page, at: WallTime) {
        if self.pages.len() >= ROWS_MAX {
            self.left_out += 1;
            return;
        }
        let alerts: Vec<Arc<Alert>> = page.alerts.iter().take(LISTED_MAX).cloned().collect();
        let more = u32::try_from(page.alerts.len() - alerts.len()).unwrap_or(u32::MAX);
        let kind = page.kind;
        let receiver = page.receiver.clone();
        let folded = page.folded.saturating_add(more);
        self.pages.push(SimulatedPage { at, kind, receiver, alerts, folded });
    }

    /// Drops the pages sent and the alerts resolved before `from`.
    pub fn since(mut self, from: WallTime) -> Log {
        self.alerts.retain(|_, lived| lived.to.is_none_or(|to| to >= from));
        self.pages.retain(|page| page.at >= from);
        self
    }
}
