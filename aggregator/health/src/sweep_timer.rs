//! The timer of the health task's sweeps.

use crate::stall::SWEEP;
use tokio::time::{Interval, MissedTickBehavior};

/// Ticks every 250 ms, and leaves a snapshot with changes in place for that long.
///
/// Watchers see only the newest snapshot. The sweep after a late one is due early, and would replace its transitions
/// before the watchers have run.
pub(crate) struct SweepTimer {
    interval: Interval,
    revision: u64,
}

impl SweepTimer {
    pub(crate) fn new() -> SweepTimer {
        let mut interval = tokio::time::interval(SWEEP);
        interval.set_missed_tick_behavior(MissedTickBehavior::Skip);
        SweepTimer { interval, revision: 0 }
    }

    /// Waits for the next sweep. Cancel safe.
    pub(crate) async fn tick(&mut self) {
        self.interval.tick().await;
    }

    /// Records the revision that a sweep has published.
    pub(crate) fn published(&mut self, revision: u64) {
        if std::mem::replace(&mut self.revision, revision) != revision {
            self.interval.reset();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::clock::{Clock, SystemClock};

    #[tokio::test]
    async fn a_change_stays_for_a_full_interval_after_a_slow_sweep() {
        let mut timer = SweepTimer::new();
        timer.tick().await;
        tokio::time::sleep(SWEEP).await;
        let published = SystemClock.now().boot;
        timer.published(1);
        timer.tick().await;
        assert!(SystemClock.now().boot.since(published) >= SWEEP);
    }
}
