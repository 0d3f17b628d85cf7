//! The `dedup_key`s of one incident at PagerDuty. Pure; the dispatcher stores them as the thread of the incident.
//!
//! PagerDuty only logs a trigger for a key that is open, and an acknowledged incident never notifies again. So an event
//! that must ring takes a new key. The old one is resolved afterwards, which leaves no moment without an open incident.

use super::actions;
use crate::page::{Kind, Page};
use quorate_common::model::alert::Severity;
use std::sync::Arc;

/// What PagerDuty holds of one incident.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Keys {
    /// The key that triggers go to.
    pub(super) current: String,
    /// Earlier keys that may still be open.
    pub(super) replaced: Vec<String>,
    /// The highest severity that has rung, among the alerts that still fire.
    severity: Severity,
    is_acknowledged: bool,
}

impl Keys {
    /// The first key of an incident.
    pub(crate) fn new(incident: &str, severity: Severity, is_acknowledged: bool) -> Keys {
        Keys { current: incident.to_owned(), replaced: Vec::new(), severity, is_acknowledged }
    }

    /// The keys to send a page with. `page` lists only the alerts that changed, and `rest` is the highest severity among
    /// the other firing alerts of the incident. A retry gets the same new key as the first attempt.
    pub(crate) fn plan(stored: Option<Keys>, page: &Page, rest: Option<Severity>) -> Keys {
        let severity = page.alerts.iter().map(|alert| alert.severity).max().unwrap_or(Severity::Info);
        let Some(mut keys) = stored else { return Keys::new(&page.incident, severity, false) };
        let must_ring = match page.kind {
            // With no other alert, a second firing notification can only be about a rise.
            Kind::Firing => keys.is_acknowledged || severity > keys.severity || rest.is_none(),
            Kind::Reminder => keys.is_acknowledged || severity > keys.severity,
            Kind::Escalation => true,
            Kind::Acknowledged | Kind::Resolved | Kind::Test => false,
        };

        if must_ring {
            let key = format!("{}-{}", page.incident, page.key);
            keys.replaced.push(std::mem::replace(&mut keys.current, key));
            keys.severity = keys.severity.max(severity);
            keys.is_acknowledged = false;
        }

        if page.kind == Kind::Resolved {
            keys.severity = keys.severity.min(rest.unwrap_or(Severity::Info));
        }

        let may_be_acknowledged = page.kind == Kind::Acknowledged && page.is_possible_duplicate;
        keys.is_acknowledged |= may_be_acknowledged || actions(page) == ["acknowledge"];
        keys
    }

    /// Reads a thread.
    pub(crate) fn decode(thread: Option<&str>) -> Option<Keys> {
        serde_json::from_str(thread?).ok()
    }

    /// As a thread.
    pub(crate) fn encode(&self) -> Option<Arc<str>> {
        serde_json::to_string(self).ok().map(Arc::from)
    }
}
