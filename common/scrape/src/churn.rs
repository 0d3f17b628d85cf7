//! Limits how fast a target may replace its series, because ended series still cost the aggregator memory.
//!
//! Only new series are refused. Growth is free, because the quota bounds it, and so is the return of a recent series.
//! Refused series are admitted oldest first, so one that stays overtakes the churn.

use quorate_common::appender;
use quorate_common::catalog::SERIES_CHURN_REFUSED;
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::BootTime;
use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, Hash, RandomState};

const HOURLY_MIN: usize = 10_000;

/// The series that a target with `series` series may replace in an hour, or at once.
pub(crate) fn hourly_limit(series: usize, quota: usize) -> usize {
    (3 * series).max(quota).max(HOURLY_MIN)
}

/// One target's leaky bucket of replaced series. It identifies a series by its hash.
#[derive(Default)]
pub(crate) struct ChurnBudget {
    spent: f64,
    updated_at: BootTime,
    hasher: RandomState,
    series_peak: usize,
    /// The admitted series of the previous scrape, sorted.
    live: Vec<u64>,
    /// Two generations of admitted series that have left, the newer one first.
    departed: [HashSet<u64>; 2],
    /// When each refused series of the previous scrape appeared.
    refused: HashMap<u64, BootTime>,
}

impl ChurnBudget {
    pub(crate) fn is_refusing(&self) -> bool {
        !self.refused.is_empty()
    }

    /// Charges a scrape's new series. Returns the sorted positions of those that do not fit.
    pub(crate) fn charge(&mut self, series: &[impl Hash], limit: usize, now: BootTime) -> Vec<usize> {
        let hours = now.since(std::mem::replace(&mut self.updated_at, now)).as_secs_f64() / 3_600.0;
        self.spent = (self.spent.min(limit as f64) - hours * limit as f64).max(0.0);

        let mut live = Vec::with_capacity(series.len());
        let mut new = Vec::new();
        for (slot, spec) in series.iter().enumerate() {
            let hash = self.hasher.hash_one(spec);
            if self.live.binary_search(&hash).is_ok() || self.departed.iter().any(|set| set.contains(&hash)) {
                live.push(hash);
            } else {
                new.push((self.refused.get(&hash).copied().unwrap_or(now), slot, hash));
            }
        }

        new.sort_unstable();
        let growth = series.len().saturating_sub(self.series_peak);
        self.series_peak += growth;

        let room = growth.saturating_add((limit as f64 - self.spent) as usize);
        let (admitted, refused) = new.split_at(room.min(new.len()));
        self.spent += admitted.len().saturating_sub(growth) as f64;
        live.extend(admitted.iter().map(|(_, _, hash)| *hash));
        self.set_live(live, limit);
        self.refused = refused.iter().map(|(since, _, hash)| (*hash, *since)).collect();

        let mut slots: Vec<usize> = refused.iter().map(|(_, slot, _)| *slot).collect();
        slots.sort_unstable();
        slots
    }

    fn set_live(&mut self, mut live: Vec<u64>, limit: usize) {
        live.sort_unstable();
        if self.departed[0].len() >= limit {
            self.departed[1] = std::mem::take(&mut self.departed[0]);
        }
        self.departed[0].extend(self.live.iter().filter(|hash| live.binary_search(hash).is_err()));
        self.live = live;
    }
}

/// The gauge of a target's refused series.
pub(crate) fn refusal_series(target: &Labels) -> SeriesSpec {
    labelled(SERIES_CHURN_REFUSED.name, target, ("source_job", target.get("job").unwrap_or("(none)")))
}

/// A series with the target's labels, and one more if there is room.
pub(crate) fn labelled<'a>(metric: &'static str, target: &'a Labels, own: (&'a str, &'a str)) -> SeriesSpec {
    let labels = Labels::new(target.iter().filter(|(name, _)| *name != own.0).chain([own]));
    appender::series(metric.into(), labels.unwrap_or_else(|_| target.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Charges scrapes at one instant, with a limit of 2.
    fn check(scrapes: &[&str], expect: &[usize]) -> ChurnBudget {
        let mut budget = ChurnBudget::default();
        let refused: Vec<_> =
            scrapes.iter().flat_map(|it| budget.charge(it.as_bytes(), 2, BootTime(0))).collect();
        assert_eq!(refused, expect, "{scrapes:?}");
        budget
    }

    #[test]
    fn growth_and_returning_series_are_free() {
        check(&["a", "abcdef", "fedcba"], &[]);
        check(&["ab", "cd", "ab", "cd", "", "ab", "cd"], &[]);
    }

    #[test]
    fn a_storm_spares_steady_series() {
        check(&["aSb", "cSd", "eSf", "", "Sgh"], &[0, 2, 1, 2]);
    }

    #[test]
    fn a_new_series_that_stays_overtakes_the_churn() {
        let mut budget = check(&["ab", "cd", "eS"], &[0, 1]);
        assert_eq!(budget.charge(b"fS", 2, BootTime(1_800_000_000_000)), [0]);
        assert!(budget.charge(b"fS", 2, BootTime(3_600_000_000_000)).is_empty());
        assert!(!budget.is_refusing());
    }
}
