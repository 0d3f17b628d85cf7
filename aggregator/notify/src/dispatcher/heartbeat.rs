//! Queues the pages that show a dead man's switch that alerting works.

use super::{Dispatcher, Kind, Page, QueuedPage};
use quorate_common::model::time::WallTime;
use std::collections::BTreeSet;
use std::sync::Arc;

impl Dispatcher {
    /// Queues a canary page every minute, at most one at a time per receiver.
    pub(super) fn sing(&mut self, now: WallTime) {
        let terms = self.terms.clone();
        let none = BTreeSet::new();
        let known = |name: &Arc<str>| self.outbox.queues().get(name).and_then(|it| it.is_failing(now));
        self.failed_before.retain(|name| known(name).is_none());

        // Only a dead man's switch can report that every receiver of alerts is failing.
        let is_failing = |name: &Arc<str>| known(name).unwrap_or_else(|| self.failed_before.contains(name));
        let people = || terms.people().filter(|name| !terms.is_unattended(name));
        let is_cut_off = !terms.canaries.is_empty()
            && people().next().is_some()
            && people().all(|name| is_failing(name) && !terms.canaries.contains(name));
        let receivers =
            if self.self_check.reasons.is_empty() && !is_cut_off { &terms.canaries } else { &none };
        if !self.canaries.are_due(receivers, self.is_blind || self.self_check.needs_page, now) {
            return;
        }

        // Nothing is retried after a permanent rejection, so only a test shows whether the receiver works again.
        for receiver in people() {
            if is_cut_off && !self.outbox.waiting().any(|(_, queued)| queued.page.receiver == *receiver) {
                self.add(QueuedPage::new(Page::test(receiver, now), Vec::new()));
            }
        }

        for receiver in receivers {
            let is_canary =
                |queued: &QueuedPage| queued.page.kind == Kind::Test && queued.page.receiver == *receiver;
            if !self.outbox.waiting().any(|(_, queued)| is_canary(queued)) {
                self.add(QueuedPage::new(Page::test(receiver, now), Vec::new()));
            }
        }
    }
}
