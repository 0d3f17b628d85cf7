//! The evaluation schedule. Each group runs once per interval, at an offset hashed from its name, so that groups are
//! spread out and keep their slots across restarts. Missed evaluations are skipped.

use std::hash::{DefaultHasher, Hash, Hasher};

/// A longer delay is not jitter: the evaluation waited for a worker, or was requested.
const JITTER_MS_MAX: u32 = 2_000;
/// The least allowance for jitter between two evaluations: two ticks of the engine.
const ALLOWANCE_MS_MIN: u64 = 500;

/// The next evaluation time of each group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Schedule(Vec<Slot>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Slot {
    interval_ms: i64,
    offset_ms: i64,
    next_ms: i64,
}

impl Schedule {
    /// Schedules groups with these names and intervals, in order.
    pub fn new<'a>(groups: impl Iterator<Item = (&'a str, u32)>, now_ms: i64) -> Schedule {
        let slot = |(name, interval_ms): (&str, u32)| {
            let mut hasher = DefaultHasher::new();
            name.hash(&mut hasher);
            let interval_ms = i64::from(interval_ms.max(1));
            let offset_ms = (hasher.finish() % interval_ms.unsigned_abs()).cast_signed();
            Slot { interval_ms, offset_ms, next_ms: now_ms }.after(now_ms)
        };
        Schedule(groups.map(slot).collect())
    }

    /// Each group's next evaluation time and interval, in milliseconds.
    pub fn rounds(&self) -> impl Iterator<Item = (i64, i64)> {
        self.0.iter().map(|slot| (slot.next_ms, slot.interval_ms))
    }

    /// How long after its scheduled time a group's evaluation begins; 0 if that is more than jitter.
    pub(crate) fn jitter_ms(&self, group: usize, now_ms: i64) -> u32 {
        let late_ms = self.0.get(group).map(|slot| (now_ms - slot.offset_ms).rem_euclid(slot.interval_ms));
        late_ms.and_then(|ms| u32::try_from(ms).ok()).filter(|ms| *ms <= JITTER_MS_MAX).unwrap_or(0)
    }

    /// The measured time from which a group's evaluations count as `duration_ms` apart. Evaluations that are scheduled
    /// one minute apart often end a little less than a minute apart, and `for = "1m"` must not wait for a third.
    pub(crate) fn allowing_jitter(&self, group: usize, duration_ms: u64) -> u64 {
        let Some(interval_ms) = self.0.get(group).map(|slot| slot.interval_ms.unsigned_abs()) else {
            return duration_ms;
        };
        let allowance_ms = (interval_ms / 10).max(ALLOWANCE_MS_MIN).min(interval_ms / 2);
        let scheduled_ms = duration_ms.div_ceil(interval_ms).saturating_mul(interval_ms);
        duration_ms.min(scheduled_ms.saturating_sub(allowance_ms))
    }

    /// Returns the indexes of the due groups and reschedules them.
    pub fn due(&mut self, now_ms: i64) -> Vec<usize> {
        let due = self.0.iter_mut().enumerate().filter(|(_, slot)| slot.next_ms <= now_ms);
        due.map(|(at, slot)| {
            *slot = slot.after(now_ms);
            at
        })
        .collect()
    }
}

impl Slot {
    /// The slot, advanced to its first evaluation after `now_ms`.
    fn after(self, now_ms: i64) -> Slot {
        let passed = (now_ms - self.offset_ms).div_euclid(self.interval_ms);
        Slot { next_ms: (passed + 1) * self.interval_ms + self.offset_ms, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_are_spread_and_stable_across_restarts() {
        let names: Vec<String> = (0..50).map(|at| format!("group {at}")).collect();
        let groups = || names.iter().map(|name| (&**name, 15_000));
        let rounds = |from: i64| {
            let mut schedule = Schedule::new(groups(), from);
            let moments = (from..60_000).step_by(250);
            let all = moments
                .flat_map(|now| schedule.due(now).into_iter().map(move |at| (at, now)).collect::<Vec<_>>());
            all.filter(|(_, now)| *now > 30_250).collect::<Vec<_>>()
        };
        let early = rounds(0);
        assert_eq!(early, rounds(10_000), "a restart moves no group");
        assert!((90..=100).contains(&early.len()), "{}", early.len());
        let busiest = (30_000..60_000)
            .step_by(1000)
            .map(|second| early.iter().filter(|(_, now)| (second..second + 1000).contains(now)).count());
        assert!(busiest.max() < Some(15), "they are spread");
    }

    #[test]
    fn measures_jitter_from_the_scheduled_time() {
        let schedule = Schedule::new([("a", 15_000)].into_iter(), 0);
        let (next_ms, _) = schedule.rounds().next().unwrap();
        assert_eq!([0, 240, 15_100, 5_000].map(|ms| schedule.jitter_ms(0, next_ms + ms)), [0, 240, 100, 0]);
    }

    #[test]
    fn durations_of_whole_intervals_allow_for_jitter() {
        let schedule = Schedule::new([("a", 60_000), ("b", 1_000)].into_iter(), 0);
        let allowed = [0, 30_000, 60_000, 61_000, 300_000].map(|ms| schedule.allowing_jitter(0, ms));
        assert_eq!(allowed, [0, 30_000, 54_000, 61_000, 294_000]);
        assert_eq!(schedule.allowing_jitter(1, 2_000), 1_500);
    }

    #[test]
    fn skips_missed_evaluations() {
        let mut schedule = Schedule::new([("a", 1_000)].into_iter(), 0);
        assert_eq!(schedule.due(60_000), [0]);
        assert_eq!(schedule.due(60_000), [0; 0]);
        assert_eq!(schedule.due(61_000), [0]);
    }
}
