//! Evaluates log rules after a takeover, while agents resend their lines and older ones are read from the remote store.
//!
//! | Lines of the rule's range | A count above a threshold | Any other rule |
//! |---|---|---|
//! | All after the takeover, or read from the remote store | as usual | as usual |
//! | Resent, without a known gap | may fire; earlier alerts stay | the same |
//! | Being resent, in a gap, or unreadable | may fire; alerts stay | unknown |
//!
//! Until its lines have arrived, an alert is also evaluated over the time in which there was no leader.

use super::{ALWAYS, Incomplete, PartialData, analysis};
use crate::eval::EvalResult;
use crate::log_eval::{self, Logs};
use crate::node_labels;
use crate::worker::LogJob;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::time::WallTime;
use quorate_logql::{Selector, takeover_gaps};
use quorate_logs::LogSource;
use quorate_promql::cell::is_absent;
use quorate_promql::{Budget, Error, Grid, LabelSet};
use quorate_rules::{Kind, LogExpr};
use std::collections::HashSet;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

const MILLI_NS: i64 = 1_000_000;
/// How far back missed evaluations are made up.
const CATCH_UP_MS_MAX: i64 = 600_000;

pub(crate) struct LogTakeover {
    /// From the former leader's last recorded time to the takeover.
    outage: Range<WallTime>,
    is_awaiting_resends: Box<dyn Fn() -> bool + Send + Sync>,
    has_remote: bool,
    /// The IDs of the rules that have been evaluated since the lines arrived.
    caught_up: Mutex<HashSet<Arc<str>>>,
}

impl LogTakeover {
    pub(crate) fn new(
        outage: Range<WallTime>,
        is_awaiting_resends: Box<dyn Fn() -> bool + Send + Sync>,
        has_remote: bool,
    ) -> LogTakeover {
        LogTakeover { outage, is_awaiting_resends, has_remote, caught_up: Mutex::default() }
    }

    /// As [`log_eval::evaluate`].
    pub(crate) fn evaluate(
        &self,
        job: &LogJob<'_>,
        (logs, nodes): (&Logs, &Snapshot),
        at_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<EvalResult, Error> {
        // Before the snapshot, which must have every line that was awaited.
        let is_awaiting = (self.is_awaiting_resends)();
        let since = self.outage.end;
        let logs = &*logs.snapshot();
        let mut result = log_eval::evaluate((job.logql, job.known), (logs, nodes), at_ms, budget)?;
        let catch_up_ms = self.catch_up_from(job, at_ms);
        let missed =
            catch_up_ms.map(|start_ms| last_results(job, logs, start_ms..at_ms, budget)).transpose()?;

        let from_ms = catch_up_ms.unwrap_or(at_ms).saturating_sub(job.logql.lookback_ms());
        let range = from_ms.saturating_mul(MILLI_NS)..at_ms.saturating_mul(MILLI_NS);
        let is_unsettled = is_awaiting || logs.remote_failure().is_some();
        if !is_unsettled && missed.is_some() {
            self.caught_up().insert(job.rule.id.clone());
        }

        let is_local = !is_unsettled && range.start >= since.0;
        let selectors: Vec<&Selector> = job.logql.queries().flat_map(LogExpr::selectors).collect();
        let is_gapless = || !is_unsettled && self.has_no_gap(&selectors, logs, &range);
        let is_whole = is_local || is_gapless();
        if !is_whole && !analysis::is_monotonic_log_alert(job.rule) {
            return Err(Error::Source(Incomplete::Takeover(since).into()));
        }

        let is_whole_with_remote = is_whole && self.has_remote;
        if !is_local && !is_whole_with_remote {
            let since = if is_unsettled { ALWAYS } else { since };
            result.inputs.partial =
                Some(PartialData { since, proof: None, is_early: true, is_for_aggregates: false });
        }

        let present: HashSet<LabelSet> = result.rows.iter().map(|(labels, _)| labels.clone()).collect();
        for (labels, value) in missed.into_iter().flatten().filter(|(labels, _)| !present.contains(labels)) {
            if let Some(recovered) = &mut result.recovered {
                recovered.remove(&node_labels::key(&labels, nodes));
            }
            result.rows.push((labels, value));
        }
        Ok(result)
    }

    /// Whether no line of a range is known to be missing. A selector without streams may be for pushed lines, whose gap
    /// is declared only at the next push.
    fn has_no_gap(&self, selectors: &[&Selector], logs: &dyn LogSource, range: &Range<i64>) -> bool {
        let has_streams = |selector: &&Selector| {
            logs.streams(&|labels| selector.matches(labels), range.clone())
                .is_ok_and(|found| !found.is_empty())
        };
        takeover_gaps(selectors, logs, range.clone()).is_ok_and(|gaps| gaps.is_empty())
            && (self.has_remote || selectors.iter().all(has_streams))
    }

    /// The time from which an alert's missed evaluations are made up, unless they are already. An alert with `for` needs
    /// none: its condition has to last.
    ///
    /// The former leader may have run for a few seconds more than it recorded. A page that it sent and resolved in that
    /// time is repeated, because the alternative is to lose one.
    fn catch_up_from(&self, job: &LogJob<'_>, at_ms: i64) -> Option<i64> {
        let [start_ms, end_ms] =
            [self.outage.start, self.outage.end].map(|at| at.as_millis() - i64::from(job.offset_ms));
        let start_ms = start_ms.max(at_ms.saturating_sub(CATCH_UP_MS_MAX));
        let is_due = matches!(&job.rule.kind, Kind::Alert(condition) if condition.for_ms == 0)
            && start_ms < at_ms.min(end_ms)
            && !self.caught_up().contains(&job.rule.id);
        is_due.then_some(start_ms)
    }

    fn caught_up(&self) -> MutexGuard<'_, HashSet<Arc<str>>> {
        self.caught_up.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Every result that a rule had in a range of milliseconds, with its last value.
fn last_results(
    job: &LogJob<'_>,
    logs: &dyn LogSource,
    range: Range<i64>,
    budget: &mut Budget<'_>,
) -> Result<Vec<(LabelSet, f64)>, Error> {
    let step_ms = (job.logql.condition.lookback_ms() / 2).clamp(1_000, 15_000);
    let series = job.logql.condition.range(logs, Grid::query(range.start, range.end, step_ms)?, budget)?;
    let last = |values: &[f64]| values.iter().copied().rfind(|value| !is_absent(*value));
    Ok(series.iter().filter_map(|series| Some((series.labels.clone(), last(&series.values)?))).collect())
}

#[cfg(test)]
mod tests;
