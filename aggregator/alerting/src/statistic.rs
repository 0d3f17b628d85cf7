//! Alert statistics: counts, time to acknowledge and time to resolve.

use crate::database::AlertTimestamps;
use quorate_common::model::alert::{AlertState, Severity};
use std::collections::BTreeMap;

/// Statistics over alerts that fired.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Statistic {
    /// The number of alerts.
    pub total: u64,
    /// Counts by current state.
    pub by_state: BTreeMap<AlertState, u64>,
    /// Counts by severity.
    pub by_severity: BTreeMap<Severity, u64>,
    /// Time from firing to acknowledgement; `None` if none was acknowledged.
    pub to_acknowledge: Option<Times>,
    /// Time from firing to resolution; `None` if none has resolved.
    pub to_resolve: Option<Times>,
}

/// A summary of durations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Times {
    /// The number of durations.
    pub count: u64,
    /// The mean.
    pub mean_ms: u64,
    /// The median.
    pub median_ms: u64,
    /// The maximum.
    pub max_ms: u64,
}

impl Statistic {
    /// Computes the statistics of `firings`.
    pub fn of(firings: &[AlertTimestamps]) -> Statistic {
        let mut statistic = Statistic { total: firings.len() as u64, ..Statistic::default() };
        for one in firings {
            *statistic.by_state.entry(one.state).or_default() += 1;
            *statistic.by_severity.entry(one.severity).or_default() += 1;
        }

        let until = |end: fn(&AlertTimestamps) -> Option<i64>| {
            firings
                .iter()
                .filter_map(|one| Some(u64::try_from(end(one)? - one.fired_ms).unwrap_or(0)))
                .collect()
        };
        statistic.to_acknowledge = Times::of(until(|one| one.acked_ms));
        statistic.to_resolve = Times::of(until(|one| one.resolved_ms));
        statistic
    }
}

impl Times {
    fn of(mut all: Vec<u64>) -> Option<Times> {
        all.sort_unstable();
        let count = all.len() as u64;
        let median_ms = *all.get(all.len().saturating_sub(1) / 2)?;
        Some(Times { count, mean_ms: all.iter().sum::<u64>() / count, median_ms, max_ms: *all.last()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summarizes_counts_and_response_times() {
        let one = |severity, acked_ms, resolved_ms: Option<i64>| {
            let state = if resolved_ms.is_some() { AlertState::Resolved } else { AlertState::Firing };
            AlertTimestamps { severity, state, fired_ms: 1_000, acked_ms, resolved_ms }
        };
        let (high, info) = (Severity::High, Severity::Info);
        let firings =
            [one(high, Some(3_000), Some(9_000)), one(high, None, Some(2_000)), one(info, None, None)];
        let found = Statistic::of(&firings);
        assert_eq!(found.total, 3);
        assert_eq!(found.by_state, [(AlertState::Firing, 1), (AlertState::Resolved, 2)].into());
        assert_eq!(found.by_severity, [(info, 1), (high, 2)].into());
        let times = |count, mean_ms, median_ms, max_ms| Some(Times { count, mean_ms, median_ms, max_ms });
        assert_eq!(found.to_acknowledge, times(1, 2_000, 2_000, 2_000));
        assert_eq!(found.to_resolve, times(2, 4_500, 1_000, 8_000));
        assert_eq!(Statistic::of(&[]), Statistic::default());
    }
}
