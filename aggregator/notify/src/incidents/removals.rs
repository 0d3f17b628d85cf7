//! Keeps an alert muted while it resolves after the removal of its node, service or quorum.
//!
//! A removal ends the node's maintenance or the window's cover at once, but the alert only at its next evaluation.

use super::Incidents;
use crate::mute::MuteReason;
use crate::timers::later;
use quorate_alerting::Alert;
use quorate_common::model::time::WallTime;
use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

/// The grace of an alert that is also about something that remains, and may therefore go on.
const GRACE: Duration = Duration::from_secs(120);
/// The grace of an alert whose subjects are all gone. A slow rule, or the range of a log rule, can take this long.
const GRACE_WITHOUT_SUBJECT: Duration = Duration::from_secs(3600);

/// Counts the existing things that an alert is about.
pub(crate) type SubjectCount = dyn Fn(&Alert) -> usize + Send + Sync;

/// Watches the subjects of the muted alerts.
#[derive(Clone, Default)]
pub(crate) struct Removals {
    count: Option<Arc<AssertUnwindSafe<Box<SubjectCount>>>>,
    /// By alert ID, because a removal can also move an alert to another route.
    muted: BTreeMap<Arc<str>, Watch>,
}

#[derive(Clone)]
struct Watch {
    reason: MuteReason,
    subjects: usize,
    /// The end of the grace, if a subject has been removed.
    until: Option<WallTime>,
}

impl Removals {
    pub(crate) fn new(count: Box<SubjectCount>) -> Removals {
        Removals { count: Some(Arc::new(AssertUnwindSafe(count))), muted: BTreeMap::new() }
    }

    /// Mutes the alerts again that lost a subject while they were muted. Call it after the mutes have been looked up,
    /// so that it sees every removal that they saw.
    pub(crate) fn prolong_mutes(&mut self, state: &mut Incidents, now: WallTime) {
        let Some(count) = &self.count else { return };
        let before = std::mem::take(&mut self.muted);
        let cases = state.cases.all();
        let open = || cases.iter().filter(|(_, case)| !case.is_over());

        for (key, case) in open() {
            let id = &case.alert.id;
            let previous = before.get(id);
            // A time interval mutes a route, whatever its alerts are about.
            let current =
                state.muted.get(key).filter(|reason| !matches!(reason, MuteReason::TimeInterval(_)));
            let Some(reason) = current.or(previous.map(|watch| &watch.reason)) else { continue };

            let subjects = count(&case.alert);
            let until = previous.and_then(|watch| watch.grace_end(subjects, now));
            if current.is_some() || until.is_some() {
                self.muted.insert(id.clone(), Watch { reason: reason.clone(), subjects, until });
            }
        }

        for (key, case) in open() {
            if let Some(watch) = self.muted.get(&case.alert.id).filter(|watch| watch.until.is_some()) {
                state.muted.entry(key.clone()).or_insert_with(|| watch.reason.clone());
            }
        }
    }
}

impl Watch {
    fn grace_end(&self, subjects: usize, now: WallTime) -> Option<WallTime> {
        let latest = later(now, if subjects == 0 { GRACE_WITHOUT_SUBJECT } else { GRACE });
        if subjects < self.subjects {
            return Some(latest);
        }
        // The subject may have returned, or the clock may have stepped back.
        self.until.filter(|until| *until > now).map(|until| until.min(latest))
    }
}

impl std::fmt::Debug for Removals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Removals").field("muted", &self.muted.len()).finish_non_exhaustive()
    }
}
