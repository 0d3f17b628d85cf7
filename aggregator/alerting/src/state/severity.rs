//! Detects when the severity of an open alert rises, so that the alert is routed again.
//!
//! A fall is not reported, but its peak is remembered: a value that oscillates around a threshold rises only once.

use super::{Lifecycle, Moment};
use crate::Change;
use quorate_common::model::alert::{AlertState, Severity};

/// How long the severity must stay below its peak before a return to the peak counts as a new rise.
const PEAK_MS: u64 = 3_600_000;

/// A severity that an alert had earlier and is below now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) struct Peak {
    severity: Severity,
    /// When the severity fell, as `Moment::own_ms`.
    below_from: u64,
}

impl Lifecycle {
    /// Follows the severity from `before` to `after`, once a step has produced `change`. A rise fires the alert again
    /// and ends its acknowledgement, which was given for a lesser problem.
    pub(crate) fn track_severity(
        &mut self,
        before: Severity,
        after: Severity,
        change: Option<Change>,
        now: Moment,
    ) -> Option<Change> {
        let peak = self.peak.take().filter(|peak| now.own_ms.saturating_sub(peak.below_from) < PEAK_MS);
        if !self.is_open() || change == Some(Change::Fired) {
            return change;
        }
        let peak = peak.unwrap_or(Peak { severity: before, below_from: now.own_ms });
        if after > peak.severity {
            self.state = Some(AlertState::Firing);
            self.ack_until = None;
            return Some(Change::Fired);
        }
        self.peak = (after < peak.severity).then_some(peak);
        change
    }
}
