//! Evaluates LogQL metric queries through the result cache.

use super::MILLI_NS;
use quorate_logql::MetricQuery;
use quorate_logs::ScanStats;
use quorate_logstore::{LogVersion, Snapshot};
use quorate_promql::{Answer, Budget, Error, Limits, Options};
use quorate_query::cache::results::{Lookup, ResultCache};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// The cache, and the configured limits, which are a part of its keys.
pub(super) struct CachingEvaluator {
    pub cache: Arc<ResultCache>,
    pub limits: Limits,
}

impl CachingEvaluator {
    /// Like [`MetricQuery::evaluate`]. The stats cover only the steps that were computed.
    pub(super) fn evaluate(
        &self,
        query: &MetricQuery,
        snapshot: &Snapshot,
        options: Options,
        budget: &mut Budget<'_>,
    ) -> Result<(Answer, ScanStats), Error> {
        let grid = options.grid;
        let back_ns = query.lookback_ns();
        let ahead_ns = query.lookahead_ns();
        let [start_ns, end_ns] = [grid.start_ms, grid.end_ms()].map(|ms| ms.saturating_mul(MILLI_NS));
        let range = start_ns.saturating_sub(back_ns)..end_ns.saturating_add(ahead_ns).saturating_add(1);
        let Some(version) = snapshot.version(&range) else {
            return query.evaluate(snapshot, options, budget);
        };
        if grid.count <= 1 || query.may_read_clock() {
            return query.evaluate(snapshot, options, budget);
        }

        let steps_ms = |changed: RangeInclusive<i64>| {
            let first_ms = changed.start().saturating_sub(ahead_ns).div_euclid(MILLI_NS);
            first_ms..=changed.end().saturating_add(back_ns).div_euclid(MILLI_NS)
        };

        let stale_since =
            |then: &LogVersion| snapshot.changed_ns(*then).into_iter().map(steps_ms).collect::<Vec<_>>();
        let lookup = Lookup::new(format!("LogQL {:?} {query}", self.limits), grid, version, &stale_since);
        let mut stats = ScanStats::default();
        let answer = self.cache.evaluate(lookup, budget, |grid, budget| {
            let (answer, own) = query.evaluate(snapshot, Options { grid, ..options }, budget)?;
            // After a part with warnings, the whole range is computed.
            stats.warnings.clear();
            stats.add(own);
            Ok((answer, stats.warnings.is_empty()))
        })?;
        Ok((answer, stats))
    }
}
