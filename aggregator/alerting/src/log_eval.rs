//! Evaluates log rules. They run on their own threads, so that a long scan cannot delay a rule on metrics.

use crate::eval::{EvalResult, Inputs};
use crate::health_series::DataSource;
use crate::history_gap::log_takeover::LogTakeover;
use crate::log_catch_up::{AGE_MS_MAX, LogCatchUp};
use crate::node_labels;
use quorate_common::disk::Disk;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::time::WallTime;
use quorate_logs::{Batch, LogSource, MemorySource};
use quorate_promql::{Budget, Error, LabelSet};
use quorate_rules::{LogRecover, LogRule};
use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

/// The minimum query offset of log rules. A line is stored about a second after it was written.
pub const OFFSET_MS_MIN: u32 = 3_000;

/// Access to stored logs. The default has none.
#[derive(Clone)]
pub struct Logs(Arc<dyn Fn() -> Box<dyn LogSource> + Send + Sync>, Option<Arc<LogTakeover>>, Arc<LogCatchUp>);

impl Logs {
    /// Reads from the snapshots that `snapshot` returns.
    pub fn new<S: LogSource + 'static>(snapshot: impl Fn() -> S + Send + Sync + 'static) -> Logs {
        Logs(Arc::new(move || Box::new(snapshot())), None, Arc::default())
    }

    /// For a leader that has taken over. No rules were evaluated during `outage`, `is_awaiting_resends` says whether
    /// agents may still be sending the former leader's lines, and `has_remote` whether snapshots read its older ones.
    #[must_use]
    pub fn after_takeover(
        self,
        outage: Range<WallTime>,
        is_awaiting_resends: impl Fn() -> bool + Send + Sync + 'static,
        has_remote: bool,
    ) -> Logs {
        Logs(
            self.0,
            Some(Arc::new(LogTakeover::new(outage, Box::new(is_awaiting_resends), has_remote))),
            self.2,
        )
    }

    /// Lets rules make up the evaluations of `outage`, which ended with this run's start, and those that the previous run
    /// left in `directory`. May block.
    pub fn resume(&self, outage: Range<WallTime>, disk: Arc<dyn Disk>, directory: &Path) {
        self.2.open(disk, directory);
        let recent = outage.start.0.saturating_sub(AGE_MS_MAX * 1_000_000)..outage.end.0;
        let streams = self.snapshot().streams(&|_| true, recent).unwrap_or_default();
        self.2.resume(
            outage.start.as_millis()..outage.end.as_millis(),
            streams.into_iter().map(|it| it.labels),
            self.takeover().is_some(),
        );
    }

    /// Stores which evaluations are yet to be made up. May block.
    pub fn save_progress(&self) {
        self.2.save(true);
    }

    /// A function that reports batches before they are written (`false`) and once they are readable (`true`), so that
    /// rules evaluate the late lines. It does not keep the store alive.
    pub fn observer(&self) -> impl Fn(&[&Batch], bool, WallTime) + Send + use<> {
        let catch_up = self.2.clone();
        move |batches: &[&Batch], is_readable: bool, now: WallTime| {
            catch_up.arrived(batches, is_readable, now.as_millis());
        }
    }

    pub(crate) fn catch_up(&self) -> &LogCatchUp {
        &self.2
    }

    pub(crate) fn takeover(&self) -> Option<&LogTakeover> {
        self.1.as_deref()
    }

    /// The logs that are stored now.
    pub fn snapshot(&self) -> Box<dyn LogSource> {
        (self.0)()
    }
}

impl Default for Logs {
    fn default() -> Logs {
        Logs::new(MemorySource::default)
    }
}

impl std::fmt::Debug for Logs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Logs")
    }
}

/// Evaluates a log rule at one time. `known` are the keys of its alerts. May block.
///
/// # Errors
/// A query fails, exceeds a limit or is stopped.
pub fn evaluate(
    (rule, known): (&LogRule, &[LabelSet]),
    (logs, nodes): (&dyn LogSource, &Snapshot),
    at_ms: i64,
    budget: &mut Budget<'_>,
) -> Result<EvalResult, Error> {
    let rows = rule.condition.instant(logs, at_ms, budget)?;
    let recovered = match &rule.recover {
        Some(recover) if !known.is_empty() => {
            let values = recover.operand.instant(logs, at_ms, budget)?.into_iter();
            let values = values.map(|(labels, value)| (node_labels::key(&labels, nodes), value));
            Some(recovered(recover, values, known))
        }
        _ => None,
    };
    Ok(result(rows, recovered))
}

/// The alerts among `known` that have recovered, given the results of the recovery condition's operand.
pub fn recovered(
    recover: &LogRecover,
    values: impl IntoIterator<Item = (LabelSet, f64)>,
    known: &[LabelSet],
) -> HashSet<LabelSet> {
    let values: HashMap<LabelSet, f64> = values.into_iter().collect();
    known.iter().filter(|key| recover.is_met(values.get(key).copied())).cloned().collect()
}

/// The evaluation result of a log rule.
pub fn result(rows: Vec<(LabelSet, f64)>, recovered: Option<HashSet<LabelSet>>) -> EvalResult {
    EvalResult {
        ground: DataSource::Logs,
        rows,
        recovered,
        inputs: Inputs::default(),
        written: HashMap::new(),
    }
}
