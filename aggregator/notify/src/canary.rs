//! Canaries: a test page every minute, for a dead man's switch. If none is delivered for three minutes, the alerting
//! path is broken, and a self-alert goes to the other receivers.
//!
//! ```text
//!   rules are evaluated and transitions are read ─┬─ yes ─► canary ─► sent? ─┬─ yes
//!                                                 └─ no                      └─ no
//!                                                    └──── three minutes ────┴──► AlertPathBroken
//! ```

use quorate_common::model::time::WallTime;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Minutes without a canary before the self-alert fires.
const SILENT_MAX: u32 = 3;

/// Tracks canary deliveries per receiver.
#[derive(Clone, Debug, Default)]
pub struct Canaries {
    /// The latest wall-clock minute seen.
    minute: i64,
    /// Whether a canary was due in that minute already.
    is_sung: bool,
    /// Minutes seen while running. Time spent suspended does not count against receivers.
    minutes: u32,
    /// The last minute in which rule evaluation was healthy.
    sighted: u32,
    /// The minute of each receiver's last delivered canary.
    taken: BTreeMap<Arc<str>, u32>,
}

impl Canaries {
    /// Whether canaries are due. They never are while rule evaluation is stalled.
    pub fn are_due(&mut self, receivers: &BTreeSet<Arc<str>>, is_blind: bool, now: WallTime) -> bool {
        let minute = now.as_millis().div_euclid(60_000);
        if minute != self.minute {
            self.minutes = self.minutes.saturating_add(u32::from(self.minute != 0));
            self.minute = minute;
            self.is_sung = false;
        }

        if is_blind {
            // Receivers are not at fault for canaries that were not sent.
            self.taken.clear();
            return false;
        }

        self.sighted = self.minutes;
        self.taken.retain(|receiver, _| receivers.contains(receiver));

        for receiver in receivers {
            self.taken.entry(receiver.clone()).or_insert(self.minutes);
        }

        !std::mem::replace(&mut self.is_sung, true)
    }

    /// Records a delivered canary.
    pub fn taken(&mut self, receiver: &Arc<str>) {
        self.taken.insert(receiver.clone(), self.minutes);
    }

    /// The receivers that are overdue, or one empty name if canaries were withheld for too long.
    pub fn silent(&self) -> Vec<Arc<str>> {
        let is_long = |since: u32| self.minutes.saturating_sub(since) >= SILENT_MAX;
        if is_long(self.sighted) {
            return vec![Arc::default()];
        }
        let silent = self.taken.iter().filter(|(_, last)| is_long(**last));
        silent.map(|(receiver, _)| receiver.clone()).collect()
    }
}

/// The self-alert's summary for an entry of [`Canaries::silent`].
pub fn summary(silent: &str) -> String {
    if silent.is_empty() {
        return "rule evaluation is stalled or its results cannot be read: alerts are not being sent"
            .to_owned();
    }
    format!(
        "no test notification was delivered to {silent} for {SILENT_MAX} minutes: its dead man's switch may fire"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_receiver_after_three_minutes_without_canary() {
        let (mut canaries, receivers) = (Canaries::default(), BTreeSet::from(["h".into()]));
        let mut check = |minute: i64, is_blind: bool, is_taken: bool, expect: &[&str]| {
            let now = WallTime((1_000 + minute) * 60_000_000_000);
            assert_eq!(canaries.are_due(&receivers, is_blind, now), !is_blind, "{minute}");
            assert!(!canaries.are_due(&receivers, is_blind, now), "one a minute");
            if is_taken {
                canaries.taken(&"h".into());
            }
            let silent = canaries.silent();
            assert_eq!(silent.iter().map(|one| &**one).collect::<Vec<_>>(), expect, "{minute}");
        };
        check(0, false, false, &[]);
        check(1, false, false, &[]);
        check(2, false, false, &[]);
        check(3, false, false, &["h"]);
        check(4, false, true, &[]);
        // An hour of suspension counts as one minute.
        check(64, false, false, &[]);
        check(65, true, false, &[]);
        check(66, true, false, &[]);
        check(67, true, false, &[""]);
        check(68, false, false, &[]);
    }
}
