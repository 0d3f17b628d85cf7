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
use std::collections::BTreeSet;

impl Dispatcher {
    /// Reminds the receiver of a delivered resolution of each alert in it that it knows to be firing again.
    pub(super) fn remind_of_recurrences(&mut self, resolution: &QueuedPage, now: WallTime) {
        let receiver = &resolution.page.receiver;
        let ended = resolution.cases.iter().filter_map(|key| self.state.cases.get(key));
        let ended: BTreeSet<_> = ended.map(|case| identity(&case.alert)).collect();

        let mut pages = Grouped::default();
        for (key, case) in self.state.cases.all() {
            let Some(delivery) = case.told.get(receiver) else { continue };
            if case.is_over() || case.is_acked() || self.state.muted.contains_key(key) {
                continue;
            }
            if ended.contains(&identity(&case.alert)) {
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
}

/// What all firings of an alert have in common.
fn identity(alert: &Alert) -> (&str, LabelSet) {
    (&alert.rule, alert.labels.without("severity"))
}
