//! A model of PostgreSQL for two aggregators: the lease row, and the state that a new leader loads.

use quorate_alerting::Transition;
use quorate_alerting::database::{self as alerts, Checkpoint, StoredAlert};
use quorate_alerting::state_history::Entry;
use quorate_db::Lease;
use quorate_notify::dirty_map::Changes;
use quorate_notify::dispatcher::{self, StoredNotifyState};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) const LEASE_MS: u64 = 5_000;

/// One transaction of a leader.
pub(crate) enum Write<'a> {
    Health(&'a [Entry]),
    Alerts(&'a alerts::Batch),
    Pages(&'a dispatcher::Batch),
}

#[derive(Default)]
pub(crate) struct Database {
    lease: Option<Lease>,
    expires_ms: u64,
    pub health: Vec<Entry>,
    pub mark: Checkpoint,
    pub alerts: BTreeMap<Arc<str>, StoredAlert>,
    pub transitions: Vec<Transition>,
    pub pages: StoredNotifyState,
}

impl Database {
    pub(crate) fn term(&self) -> u64 {
        self.lease.as_ref().map_or(0, |lease| lease.term)
    }

    pub(crate) fn read(&self, ms: u64) -> Option<Lease> {
        self.lease
            .clone()
            .map(|lease| Lease { is_expired: lease.is_released || ms >= self.expires_ms, ..lease })
    }

    /// Unlike the real statement it checks nothing, so that the election's own decisions are tested.
    pub(crate) fn acquire(&mut self, previous_term: u64, ms: u64) {
        let (term, holder) = (previous_term + 1, String::new());
        let lease =
            Lease { term, holder, renewals: 0, is_expired: false, is_stopping: false, is_released: false };
        (self.lease, self.expires_ms) = (Some(lease), ms + LEASE_MS);
    }

    /// Returns false if the lease has another term.
    pub(crate) fn renew(&mut self, term: u64, is_stopping: bool, is_released: bool, ms: u64) -> bool {
        let Some(lease) = self.lease.as_mut().filter(|lease| lease.term == term) else { return false };
        (lease.renewals, lease.is_stopping, lease.is_released) =
            (lease.renewals + 1, is_stopping, is_released);
        self.expires_ms = ms + LEASE_MS;
        true
    }

    /// Returns false if the fence refuses the write.
    pub(crate) fn commit(&mut self, term: u64, write: Write<'_>) -> bool {
        match write {
            _ if term != self.term() => return false,
            Write::Health(entries) => self.health.extend_from_slice(entries),
            Write::Alerts(batch) => {
                self.alerts.extend(batch.alerts.iter().map(|kept| (kept.alert.id.clone(), kept.clone())));
                self.alerts.retain(|id, _| !batch.gone.contains(id));
                self.transitions.extend_from_slice(&batch.transitions);
                self.mark = batch.mark;
            }
            Write::Pages(batch) => {
                apply(&mut self.pages.incidents, &batch.incidents);
                apply(&mut self.pages.cases, &batch.cases);
                apply(&mut self.pages.letters, &batch.letters);
                self.pages.seq = batch.seq;
            }
        }
        true
    }
}

fn apply<K: Clone + Eq, V: Clone>(rows: &mut Vec<(K, V)>, changes: &Changes<K, V>) {
    for (key, row) in changes {
        rows.retain(|(other, _)| other != key);
        rows.extend(row.clone().map(|row| (key.clone(), row)));
    }
}
