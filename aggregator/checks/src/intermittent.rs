//! Detects a service that keeps failing, each time too briefly for an alert. Pure.

use crate::finding::Kind;
use crate::{after, between};
use quorate_common::model::time::WallTime;
use std::time::Duration;

/// Fewer failures can be chance.
const FAILURES_MIN: u32 = 3;
/// Failures are unrelated if they are further apart than both this time and this number of runs.
const GAP_MAX: Duration = Duration::from_secs(600);
const GAP_RUNS_MAX: u32 = 20;
/// Failures are also unrelated once they are rarer than one in this many runs: if down, and if slow or partial.
const RUNS_PER_DOWN: u32 = 50;
const RUNS_PER_DEGRADED: u32 = 10;
/// The pattern has ended after this many of its gaps without a failure, and at least this time.
const QUIET_GAPS: u32 = 3;
const QUIET_MIN: Duration = Duration::from_secs(60);

/// A series of related failures.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Failures {
    count: u32,
    pub first: WallTime,
    /// When the latest one began.
    last: WallTime,
    /// The two latest times from one failure to the next.
    gaps: [Duration; 2],
    gap_max: Duration,
    /// How far the latest one has been counted.
    counted: WallTime,
    /// When their share of the runs since the first one falls below the minimum.
    rare_from: WallTime,
}

impl Failures {
    /// Adds a failure of a check that runs at this interval.
    pub(crate) fn record(
        before: Option<Failures>,
        kind: Kind,
        interval: Duration,
        now: WallTime,
    ) -> Failures {
        let gap_max = interval.saturating_mul(GAP_RUNS_MAX).max(GAP_MAX);
        let gaps = Default::default();
        let new = Failures { count: 1, first: now, last: now, gaps, gap_max, counted: now, rare_from: now };
        let mut failures = before.map_or(new, |before| Failures {
            count: before.count.saturating_add(1),
            first: before.first,
            gaps: [before.gaps[1], between(before.last, now)],
            rare_from: before.rare_from,
            ..new
        });
        failures.extend(kind, after(now, interval));
        failures
    }

    /// Counts the latest failure as lasting until this time.
    pub(crate) fn extend(&mut self, kind: Kind, until: WallTime) {
        if self.counted < until {
            let runs = if kind == Kind::Down { RUNS_PER_DOWN } else { RUNS_PER_DEGRADED };
            self.rare_from = after(self.rare_from, between(self.counted, until).saturating_mul(runs));
            self.counted = until;
        }
    }

    /// Whether a failure at this time would belong to them.
    pub(crate) fn is_current(&self, now: WallTime) -> bool {
        now <= after(self.last, self.gap_max).min(self.rare_from)
    }

    /// Whether they have recurred for at least `delay`.
    pub(crate) fn has_lasted(&self, delay: Duration) -> bool {
        self.count >= FAILURES_MIN && after(self.first, delay) <= self.last
    }

    /// How long the service must pass to have recovered.
    pub(crate) fn quiet(&self) -> Duration {
        self.gaps[0].max(self.gaps[1]).saturating_mul(QUIET_GAPS).clamp(QUIET_MIN, self.gap_max)
    }
}
