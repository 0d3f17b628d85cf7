//! Estimates how many samples a selector would read, by probing the last minutes of some of its series.

use super::ResolutionSource;
use crate::scan::LONG_MS;
use crate::selector::Selector;
use crate::tsdb_source::{begin_of, end_of, scope_of};
use quorate_promql::{Budget, Error, Need, Selection};
use quorate_tsdb::Resolution;

/// The number of series groups probed.
const PROBES: usize = 8;
/// The time span probed.
const PROBE_MS: i64 = 300_000;
const MINUTE_MS: i64 = 60_000;

impl ResolutionSource<'_> {
    /// Estimates the samples in the windows. Returns 0 for ranges so short that reading is as cheap as estimating.
    pub(super) fn weigh(
        &self,
        selection: &Selection,
        need: &Need<'_>,
        budget: &Budget<'_>,
    ) -> Result<usize, Error> {
        if need.span_ms() <= LONG_MS {
            return Ok(0);
        }

        budget.fetch()?;
        let store = self.stored().store;
        let from_ms = need.from_ms();
        let selector = Selector::from(selection.clone()).within(scope_of((from_ms, need.to_ms())));
        let groups = self.stored().groups(&selector, &mut budget.clone())?;

        let mut series = 0;
        let mut samples = 0;
        let mut oldest_ms = i64::MAX;
        for group in groups.iter().step_by(groups.len() / PROBES + 1) {
            let owner = group.owner.id();
            // For an owner that stopped sending, probe its last minutes of data.
            let newest = store.edition(owner).map(|own| own.newest.as_millis());
            let newest_ms = newest.filter(|ms| *ms > from_ms.max(0)).unwrap_or(i64::MAX);
            let to_ms = newest_ms.min(need.to_ms());
            let from = begin_of(to_ms.saturating_sub(PROBE_MS - 1));
            let read = store.samples(owner, &group.ids, from, end_of(to_ms));
            samples += read.iter().map(Vec::len).sum::<usize>();
            series += group.ids.len();
            oldest_ms = store.oldest(owner).as_millis().min(oldest_ms);
        }

        let all: usize = groups.iter().map(|group| group.ids.len()).sum();
        let each = samples as f64 / series.max(1) as f64 / PROBE_MS as f64;

        // The query may start before the oldest data.
        let there_ms = need.to_ms().saturating_sub(from_ms.max(oldest_ms)).max(0);
        let seen_ms = need.seen_ms() as f64 * (there_ms as f64 / need.span_ms() as f64).min(1.0);
        Ok((each * seen_ms * all as f64) as usize)
    }

    /// The finest rollup resolution that fits the per-selector limit, or else hours.
    pub(super) fn fitting(
        &self,
        selection: &Selection,
        need: &Need<'_>,
        budget: &Budget<'_>,
    ) -> Result<Resolution, Error> {
        let groups = self.stored().groups(&selection.clone().into(), &mut budget.clone())?;
        let series: usize = groups.iter().map(|group| group.ids.len()).sum();
        let kept_ms = self.stored().store.thinned(Some(Resolution::Minute)).as_millis();
        let minutes = need.to_ms().saturating_sub(need.from_ms().max(kept_ms)) / MINUTE_MS;
        let count = series.saturating_mul(usize::try_from(minutes).unwrap_or(0));
        Ok(if count <= self.each_max { Resolution::Minute } else { Resolution::Hour })
    }
}
