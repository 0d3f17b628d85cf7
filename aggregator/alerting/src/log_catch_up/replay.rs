//! Evaluates one log rule over the times that it missed, with at most one range query per evaluation.
//!
//! An episode is a run of steps with a result. It becomes a current result for a while if it would have fired within a
//! missed range, and if it overlaps no time in which the rule is known to have fired for its labels.

use super::{AGE_MS_MAX, NodeRanges, add, lock};
use crate::eval::EvalResult;
use crate::log_eval::Logs;
use crate::node_labels;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::label::Labels;
use quorate_common::model::time::WallTime;
use quorate_promql::cell::is_absent;
use quorate_promql::{Budget, Grid, LabelSet, Series};
use quorate_rules::{Kind, LogExpr, Rule};
use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::{Arc, Mutex};

/// The time that one query covers, by the number of failures.
const SLICES_MS: &[i64] = &[3_600_000, 450_000, 60_000];
/// The pause after the shortest slice has failed. A slow query delays the timely evaluations.
const RETRY_MS: i64 = 300_000;
/// A late result lasts for the rule's range, as a timely one would, up to this long.
const HOLD_MS_MAX: i64 = 300_000;
/// Beyond this many remembered episodes, the rule forgets them and replays nothing earlier.
const EPISODES_MAX: usize = 50_000;
/// How much an evaluation may deviate from its schedule.
const JITTER_MS: i64 = 1_000;

pub(crate) struct Replay {
    name: String,
    condition: LogExpr,
    for_ms: i64,
    interval_ms: i64,
    /// The evaluation times to repeat.
    missed: Mutex<NodeRanges>,
    /// Locked by the rule's worker, also during its query.
    progress: Mutex<Progress>,
    /// Set while the shortest slice fails.
    failure: Mutex<Option<Arc<str>>>,
}

#[derive(Default)]
struct Progress {
    /// Nothing earlier is replayed.
    since_ms: i64,
    /// When the previous run ended.
    resumed_ms: Option<i64>,
    evaluated_ms: Option<i64>,
    /// The first and last time of each known episode. One that may still go on is last.
    episodes: HashMap<LabelSet, Vec<Range<i64>>>,
    late: HashMap<LabelSet, LateResult>,
    failures: usize,
    retry_ms: i64,
}

struct LateResult {
    value: f64,
    note: Arc<str>,
    until_ms: i64,
}

/// The evaluation that a replay follows.
pub(crate) struct ReplayContext<'a> {
    pub logs: &'a Logs,
    pub nodes: &'a Snapshot,
    pub at_ms: i64,
    pub offset_ms: u32,
    /// Maximum results; 0 for no limit.
    pub limit: u32,
}

impl Replay {
    pub(super) fn new(rule: &Rule, interval_ms: u32, since_ms: i64) -> Option<Replay> {
        let Kind::Alert(alert) = &rule.kind else { return None };
        Some(Replay {
            name: rule.name.to_string(),
            condition: rule.logql.as_ref()?.condition.clone(),
            for_ms: i64::try_from(alert.for_ms).ok().filter(|ms| *ms < AGE_MS_MAX)?,
            interval_ms: interval_ms.into(),
            missed: Mutex::default(),
            failure: Mutex::default(),
            progress: Mutex::new(Progress { since_ms, ..Progress::default() }),
        })
    }

    pub(super) fn failure(&self) -> Option<Arc<str>> {
        lock(&self.failure).clone()
    }

    pub(super) fn is_like(&self, other: &Replay) -> bool {
        self.condition.text == other.condition.text
            && self.for_ms == other.for_ms
            && self.interval_ms == other.interval_ms
    }

    /// Continues a run that ended at `resumed_ms`, with the alerts that it fired.
    pub(super) fn resume(&self, resumed_ms: i64, fired: Vec<(LabelSet, Range<i64>)>) {
        let mut progress = lock(&self.progress);
        (progress.since_ms, progress.resumed_ms) = (0, Some(resumed_ms));
        for (labels, open) in fired {
            let end_ms = open.end.min(resumed_ms).max(open.start);
            progress
                .episodes
                .entry(labels)
                .or_default()
                .push(open.start - self.for_ms - self.interval_ms..end_ms);
        }
    }

    /// Schedules the evaluations that late lines of a stream can change.
    pub(super) fn add_lines(&self, stream: &Labels, lines: &Range<i64>) {
        if self.condition.selectors().iter().any(|selector| selector.matches(stream)) {
            let times = lines.start..lines.end + self.condition.lookback_ms() + self.for_ms;
            add(&mut lock(&self.missed), stream.get("node").unwrap_or_default(), &times);
        }
    }

    /// Adds the late results to an evaluation whose labels are keys. Returns a note for each.
    pub(crate) fn extend(
        &self,
        result: &mut EvalResult,
        context: &ReplayContext<'_>,
        budget: &mut Budget<'_>,
    ) -> Vec<(LabelSet, Arc<str>)> {
        let mut progress = lock(&self.progress);
        self.record(&mut progress, &result.rows, context);
        progress.late.retain(|_, late| late.until_ms > context.at_ms);
        if context.at_ms >= progress.retry_ms {
            self.advance(&mut progress, context, budget);
        }
        let present: HashSet<LabelSet> = result.rows.iter().map(|(labels, _)| labels.clone()).collect();
        for (labels, late) in progress.late.iter().filter(|(labels, _)| !present.contains(*labels)) {
            if context.limit == 0 || result.rows.len() < context.limit as usize {
                result.rows.push((labels.clone(), late.value));
            }
        }
        progress.late.iter().map(|(labels, late)| (labels.clone(), late.note.clone())).collect()
    }

    /// Remembers the timely results, and schedules the evaluations that were skipped before them.
    fn record(&self, progress: &mut Progress, rows: &[(LabelSet, f64)], context: &ReplayContext<'_>) {
        let at_ms = context.at_ms;
        let offset_ms = i64::from(context.offset_ms);
        let resumed_ms = progress.resumed_ms.take().map(|ms| ms - offset_ms - self.interval_ms);
        if resumed_ms.is_some() {
            // The times of the previous run's alerts lack the query offset.
            for episode in progress.episodes.values_mut().flatten() {
                *episode = episode.start - offset_ms..episode.end - offset_ms;
            }
        }
        let mut previous_ms = progress.evaluated_ms.replace(at_ms).or(resumed_ms);
        if let Some(from_ms) = previous_ms.take_if(|ms| at_ms - *ms > self.interval_ms + JITTER_MS) {
            add(&mut lock(&self.missed), "", &(from_ms..at_ms));
        }
        progress.since_ms = progress.since_ms.max(at_ms - AGE_MS_MAX);
        if progress.episodes.values().map(Vec::len).sum::<usize>() > EPISODES_MAX {
            progress.since_ms = at_ms;
        }
        for (labels, _) in rows {
            let episodes = progress.episodes.entry(labels.clone()).or_default();
            match episodes.last_mut() {
                Some(last) if Some(last.end) == previous_ms => last.end = at_ms,
                _ => episodes.push(at_ms..at_ms),
            }
        }
        let since_ms = progress.since_ms.min(at_ms);
        progress.episodes.retain(|_, episodes| {
            episodes.retain(|episode| episode.end >= since_ms);
            !episodes.is_empty()
        });
    }

    /// The distance between the steps of a replay, and how many of them `for` takes.
    fn steps(&self) -> (i64, i64) {
        let step_ms = (self.condition.lookback_ms() / 4).clamp(1_000, 15_000);
        let step_ms = step_ms.max(self.for_ms / 5_000);
        (step_ms, (self.for_ms + step_ms - 1) / step_ms)
    }

    /// Evaluates the oldest slice of the missed ranges.
    fn advance(&self, progress: &mut Progress, context: &ReplayContext<'_>, budget: &mut Budget<'_>) {
        let mut missed = std::mem::take(&mut *lock(&self.missed));
        missed.retain(|_, range| {
            *range = range.start.max(progress.since_ms)..range.end.min(context.at_ms);
            range.start < range.end
        });
        let Some(start_ms) = missed.values().map(|range| range.start).min() else {
            progress.failures = 0;
            *lock(&self.failure) = None;
            return;
        };
        // With a shorter slice, the replay would never catch up.
        let slice_ms = SLICES_MS[progress.failures].max(2 * self.interval_ms);
        let (step_ms, for_steps) = self.steps();
        let end_ms = missed.values().map(|range| range.end).fold(start_ms, i64::max);
        let end_ms = end_ms.min(start_ms + slice_ms / step_ms * step_ms);
        let first_ms = start_ms - for_steps * step_ms;
        let found = Grid::query(first_ms, end_ms, step_ms)
            .and_then(|grid| self.condition.range(&*context.logs.snapshot(), grid, budget));
        let done_ms = match found {
            Ok(found) => {
                for series in &found {
                    self.find(progress, series, first_ms, &missed, context);
                }
                *lock(&self.failure) = None;
                end_ms
            }
            Err(error) => {
                tracing::warn!(class = "failure", rule = self.name.as_str(), %error, "failed to evaluate late log lines");
                if progress.failures + 1 < SLICES_MS.len() {
                    progress.failures += 1;
                } else {
                    progress.retry_ms = context.at_ms + RETRY_MS;
                    let since = WallTime(start_ms * 1_000_000);
                    *lock(&self.failure) =
                        Some(format!("failed to evaluate late log lines since {since}: {error}").into());
                }
                start_ms
            }
        };
        for (node, range) in missed.iter().filter(|(_, range)| range.end > done_ms) {
            add(&mut lock(&self.missed), node, &(range.start.max(done_ms)..range.end));
        }
    }

    /// Turns the new episodes of a series that begins at `first_ms` into a late result.
    fn find(
        &self,
        progress: &mut Progress,
        series: &Series,
        first_ms: i64,
        missed: &NodeRanges,
        context: &ReplayContext<'_>,
    ) {
        let ((step_ms, for_steps), key) = (self.steps(), node_labels::key(&series.labels, context.nodes));
        let is_of_node = context.nodes.node(key.get("node")).is_some();
        let mut next_ms = first_ms;
        for run in series.values.chunk_by(|a, b| is_absent(*a) == is_absent(*b)) {
            let start_ms = next_ms;
            next_ms += step_ms * run.len() as i64;
            let Some(&value) = run.get(for_steps as usize).filter(|value| !is_absent(**value)) else {
                continue;
            };
            let fired_ms = start_ms + for_steps * step_ms;
            let is_missed = missed.iter().any(|(node, range)| {
                (!is_of_node || node.is_empty() || node.as_str() == key.get("node"))
                    && (range.start + 1..range.end + step_ms).contains(&fired_ms)
            });
            let episodes = progress.episodes.entry(key.clone()).or_default();
            let has_fired = episodes.iter().any(|known| {
                known.end - known.start + JITTER_MS > self.for_ms
                    && known.start < next_ms
                    && known.end > start_ms - step_ms
            });
            if is_missed && !has_fired {
                episodes.insert(0, start_ms..next_ms - step_ms);
                let note = format!("the condition held at {}", WallTime(fired_ms * 1_000_000)).into();
                let until_ms = context.at_ms + self.condition.lookback_ms().min(HOLD_MS_MAX);
                progress.late.insert(key.clone(), LateResult { value, note, until_ms });
            }
        }
    }
}
