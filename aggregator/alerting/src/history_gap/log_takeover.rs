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
/// The former leader may have evaluated rules for this long after the last time that it recorded.
const UNRECORDED_MS: i64 = 10_000;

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
        let (is_awaiting, since) = ((self.is_awaiting_resends)(), self.outage.end);
        let logs = &*logs.snapshot();
        let mut result = log_eval::evaluate((job.logql, job.known), (logs, nodes), at_ms, budget)?;
        let missed = self.missed(job, logs, at_ms, budget)?;
        let queries =
            || [&job.logql.condition].into_iter().chain(job.logql.recover.iter().map(|it| &it.operand));
        let lookback_ms = queries().map(LogExpr::lookback_ms).max().unwrap_or(0);
        let first_ms = missed.as_ref().map_or(at_ms, |_| at_ms.min(self.outage.start.as_millis()));
        let range =
            first_ms.saturating_sub(lookback_ms).saturating_mul(MILLI_NS)..at_ms.saturating_mul(MILLI_NS);
        let is_unsettled = is_awaiting || logs.remote_failure().is_some();
        if !is_awaiting && missed.is_some() {
            self.caught_up().insert(job.rule.id.clone());
        }
        let is_local = !is_unsettled && range.start >= since.0;
        let selectors: Vec<&Selector> = queries().flat_map(LogExpr::selectors).collect();
        let is_whole = is_local || !is_unsettled && self.has_no_gap(&selectors, logs, &range);
        if !is_whole && !analysis::is_monotonic_log_alert(job.rule) {
            return Err(Error::Source(Incomplete::Takeover(since).into()));
        }
        if !(is_local || is_whole && self.has_remote) {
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

    /// The results that an alert had since the former leader stopped, unless they are made up already. An alert with
    /// `for` needs none: its condition has to last.
    fn missed(
        &self,
        job: &LogJob<'_>,
        logs: &dyn LogSource,
        at_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<(LabelSet, f64)>>, Error> {
        let start_ms = self.outage.start.as_millis().max(at_ms.saturating_sub(CATCH_UP_MS_MAX));
        let is_due = matches!(&job.rule.kind, Kind::Alert(condition) if condition.for_ms == 0)
            && start_ms < at_ms.min(self.outage.end.as_millis())
            && !self.caught_up().contains(&job.rule.id);
        if !is_due {
            return Ok(None);
        }
        let grid =
            Grid::query(start_ms, at_ms, (job.logql.condition.lookback_ms() / 2).clamp(1_000, 15_000))?;
        let series = job.logql.condition.range(logs, grid, budget)?.into_iter().filter_map(|series| {
            let (last_ms, value) =
                grid.times().zip(&series.values).filter(|(_, it)| !is_absent(**it)).last()?;
            // The former leader may have paged and resolved a result that was already ending.
            let is_new = is_absent(series.at(0)) || last_ms >= start_ms + UNRECORDED_MS;
            is_new.then_some((series.labels.clone(), *value))
        });
        Ok(Some(series.collect()))
    }

    fn caught_up(&self) -> MutexGuard<'_, HashSet<Arc<str>>> {
        self.caught_up.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
