//! What recent connections found out, for errors that only know that a deadline has passed.

use quorate_common::model::time::BootTime;
use std::collections::BTreeMap;
use std::time::Duration;

/// Longer than the interval between a leader's attempts to renew the lease.
const REPORTED_FOR: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Recent {
    /// When a commit was last found waiting for a synchronous standby.
    pub(super) stalled_at: Option<BootTime>,
    /// Each server's last refusal with its fix, since the last connection.
    pub(super) refusals: BTreeMap<String, (BootTime, String)>,
}

impl Recent {
    pub(super) fn is_stalled(&self, now: BootTime) -> bool {
        self.stalled_at.is_some_and(|at| now.since(at) < REPORTED_FOR)
    }

    /// Adds the causes that `reason` does not name.
    pub(super) fn explain(&self, mut reason: String, now: BootTime) -> String {
        if self.is_stalled(now) {
            reason = format!("{reason}: {}", crate::replication::STALLED);
        }
        for (server, (at, refusal)) in &self.refusals {
            if now.since(*at) < REPORTED_FOR {
                reason = format!("{reason}; {server}: {refusal}");
            }
        }
        reason
    }
}
