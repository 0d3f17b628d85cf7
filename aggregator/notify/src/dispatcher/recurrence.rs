//! Corrects a resolution that reaches a receiver after a later firing of its alert.
//!
//! Priorities, retries and fallbacks reorder the pages of different incidents. Waiting for the resolution could delay a
//! critical page, so a reminder follows it instead.

use super::Dispatcher;
use crate::incidents::{Grouped, digest};
use crate::outbox::QueuedPage;
use crate::page::Kind;
use quorate_alerting::Alert;
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl Dispatcher {
    /// Reminds the receiver of a delivered resolution of each alert in it that it knows to be firing again.
    pub(super) fn remind_of_recurrences(&mut self, resolution: &QueuedPage, now: WallTime) {
        let receiver = &resolution.page.receiver;
        let mut ended: BTreeMap<_, Vec<&Alert>> = BTreeMap::new();
        for case in resolution.cases.iter().filter_map(|key| self.state.cases.get(key)) {
            ended.entry(identity(&case.alert)).or_default().push(&case.alert);
        }

        let coming = self.unsent_firings(receiver);
        let mut pages = Grouped::default();
        for (key, case) in self.state.cases.all() {
            let Some(delivery) = case.told.get(receiver) else { continue };
            if case.is_over() || case.is_acked() || self.state.muted.contains_key(key) {
                continue;
            }
            if case.has_risen() || coming.contains(key) {
                continue;
            }

            let Some(earlier) = ended.get(&identity(&case.alert)) else { continue };
            if earlier.iter().any(|earlier| is_recurrence(&case.alert, earlier)) {
                pages.add(receiver, &delivery.incident, key);
            }
        }

        for draft in pages.drafts(Kind::Reminder, 0) {
            let mut reminder = self.write(draft, now);
            // Each late resolution needs its own reminder.
            reminder.page.key = digest([&*reminder.page.key, &*resolution.page.key]);
            self.add(reminder);
        }
    }

    /// The cases that a page will report to this receiver as firing, and cannot have reported yet.
    fn unsent_firings(&self, receiver: &Arc<str>) -> BTreeSet<&Arc<str>> {
        let mut cases = BTreeSet::new();
        for (_, queued) in self.outbox.waiting() {
            if queued.page.receiver == *receiver && queued.reports_firing() && !queued.may_have_arrived {
                cases.extend(&queued.cases);
            }
        }
        cases
    }
}

/// What all firings of an alert have in common.
fn identity(alert: &Alert) -> (&str, LabelSet) {
    (&alert.rule, alert.labels.without("severity"))
}

/// Two alerts of one identity that were open together are not firings of each other.
fn is_recurrence(alert: &Alert, earlier: &Alert) -> bool {
    alert.id == earlier.id || alert.fired >= earlier.resolved.map(|(at, _)| at)
}
