//! Tracks which ticks are overdue, using the ticks' own timestamps.
//!
//! The aggregator reports a frame as durable when it acknowledges a later one. So a tick is overdue only once a later
//! tick should have been acknowledged too, however long the sampling interval.

use quorate_common::model::session::ACK_EVERY;
use quorate_common::model::time::BootTime;
use std::collections::VecDeque;
use std::time::Duration;

/// A tick that the live session has not delivered within this time is left to backfill.
pub(crate) const LIVE_FOR: Duration = Duration::from_secs(10);
/// Maximum expected latency of an acknowledgement.
const ANSWER_MAX: Duration = Duration::from_secs(2);
/// After this long a frame should be durable.
const LATE_FOR: Duration = ACK_EVERY.saturating_add(ANSWER_MAX);

/// The ticks of the last seconds.
#[derive(Debug, Default)]
pub(crate) struct Age {
    /// Their numbers and times.
    recent: VecDeque<(u64, BootTime)>,
    /// Sequence number of the newest tick that should be durable on the aggregator.
    pub late: u64,
    /// Sequence number of the newest tick that is left to backfill.
    pub old: u64,
}

impl Age {
    /// Records a new tick and ages the earlier ones.
    pub(crate) fn pass(&mut self, seq: u64, now: BootTime) {
        self.recent.push_back((seq, now));
        let answered = self.recent.iter().rev().map(|(_, at)| *at).find(|at| now.since(*at) >= ANSWER_MAX);
        let has_waited = |at: BootTime, least: Duration| {
            now.since(at) >= least && answered.is_some_and(|answered| at < answered)
        };
        let late = self.recent.iter().rev().find(|(_, at)| has_waited(*at, LATE_FOR));
        self.late = late.map_or(self.late, |(seq, _)| *seq);

        while let Some((seq, at)) = self.recent.front().copied()
            && has_waited(at, LIVE_FOR)
        {
            self.old = seq;
            self.recent.pop_front();
        }
    }
}
