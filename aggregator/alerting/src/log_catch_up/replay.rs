//! Evaluates one log rule over the times that it missed, one slice per evaluation.

mod episode;

use super::checkpoint::{RuleRecord, fingerprint};
use super::late_result::LateResult;
use super::past::PastAlerts;
use super::stream::WithoutHistory;
use super::{AGE_MS_MAX, ALL_NODES, NodeRanges, STREAMS_MAX, add, lock};
use crate::eval::EvalResult;
use crate::log_eval::{Logs, OFFSET_MS_MIN};
use episode::Slice;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::label::Labels;
use quorate_common::model::time::WallTime;
use quorate_promql::{Budget, LabelSet};
use quorate_rules::{Kind, LogExpr, Rule};
use std::collections::{HashMap, HashSet};
use std::fmt::Display;
use std::ops::Range;
use std::sync::{Arc, Mutex};

/// The time that one query covers, by the number of failures.
const SLICES_MS: &[i64] = &[3_600_000, 450_000, 60_000];
/// The pause after the shortest slice has failed. A slow query delays the timely evaluations.
const RETRY_MS: i64 = 300_000;
/// The pause before the times that the remote store failed to return are read again.
const REREAD_MS: i64 = 60_000;
/// How long a rule reports that it has dropped missed ranges.
const DROPPED_MS: i64 = 900_000;
/// Beyond this many remembered episodes, the rule forgets them and replays nothing earlier.
const EPISODES_MAX: usize = 50_000;
/// How much an evaluation may deviate from its schedule.
const JITTER_MS: i64 = 1_000;

pub(crate) struct Replay {
    /// The fingerprint of the rule's ID and expression.
    pub(super) id: u64,
    name: String,
    condition: LogExpr,
    for_ms: i64,
    interval_ms: i64,
    /// No other lock is taken while this one is held.
    record: Mutex<RuleRecord>,
    /// The earliest late line that is being written.
    pub(super) expected_ms: Mutex<Option<i64>>,
    /// The keys of the late results, for the engine.
    pub(super) late_keys: Mutex<HashSet<LabelSet>>,
    /// The evaluation times to repeat.
    missed: Mutex<NodeRanges>,
    /// The earliest time outside `missed` that a restart must replay. Locked after `missed`.
    unsettled_ms: Mutex<Option<i64>>,
    /// When missed ranges were last dropped, while that is reported.
    dropped_ms: Mutex<Option<i64>>,
    /// Locked by the rule's worker, also during its query.
    progress: Mutex<Progress>,
    /// Set while the shortest slice or the remote store fails.
    failure: Mutex<Option<Arc<str>>>,
}

#[derive(Default)]
struct Progress {
    /// Nothing earlier is replayed.
    since_ms: i64,
    /// When the previous run ended.
    resumed_ms: Option<i64>,
    evaluated_ms: Option<i64>,
    /// The first and last time of each timely episode. One that may still go on is last.
    episodes: HashMap<LabelSet, Vec<Range<i64>>>,
    late: HashMap<LabelSet, LateResult>,
    past: PastAlerts,
    /// When there last were too many episodes.
    forgotten_ms: Option<i64>,
    /// The rest of the ranges being replayed. Others wait for its end, or a lagging source would keep rewinding it.
    pass: NodeRanges,
    /// Evaluated without the remote store's lines. They wait here, so that later ranges go on.
    unread: NodeRanges,
    reread_ms: i64,
    failures: usize,
    retry_ms: i64,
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
    pub(super) fn new(rule: &Rule, interval_ms: u32, added_ms: i64) -> Option<Replay> {
        let Kind::Alert(alert) = &rule.kind else { return None };
        Some(Replay {
            id: fingerprint([(&*rule.id, &*rule.text)]),
            name: rule.name.to_string(),
            condition: rule.logql.as_ref()?.condition.clone(),
            for_ms: i64::try_from(alert.for_ms).ok().filter(|ms| *ms < AGE_MS_MAX)?,
            interval_ms: interval_ms.into(),
            record: Mutex::new(RuleRecord { added_ms, ..RuleRecord::default() }),
            expected_ms: Mutex::default(),
            late_keys: Mutex::default(),
            missed: Mutex::default(),
            unsettled_ms: Mutex::default(),
            dropped_ms: Mutex::default(),
            failure: Mutex::default(),
            progress: Mutex::default(),
        })
    }

    pub(super) fn failure(&self) -> Option<Arc<str>> {
        if lock(&self.dropped_ms).is_some() {
            let advice = "aggregate by fewer labels";
            return Some(
                format!("skipped late log lines after over {EPISODES_MAX} results in a day: {advice}").into(),
            );
        }
        lock(&self.failure).clone()
    }

    /// The time from which a restart would have to replay.
    pub(super) fn pending_ms(&self) -> Option<i64> {
        let expected_ms = *lock(&self.expected_ms);
        let missed = lock(&self.missed);
        earliest(&missed, *lock(&self.unsettled_ms)).into_iter().chain(expected_ms).min()
    }

    pub(super) fn checkpoint(&self) -> RuleRecord {
        let pending_ms = self.pending_ms();
        RuleRecord { pending_ms, ..lock(&self.record).clone() }
    }

    pub(super) fn is_like(&self, other: &Replay) -> bool {
        self.condition.text == other.condition.text
            && self.for_ms == other.for_ms
            && self.interval_ms == other.interval_ms
    }

    /// Continues a run that ended at `resumed_ms`, with the alerts that it fired.
    pub(super) fn resume(
        &self,
        resumed_ms: i64,
        record: Option<RuleRecord>,
        fired: Vec<(LabelSet, Range<i64>)>,
        past: PastAlerts,
    ) {
        let record = record.unwrap_or_else(|| lock(&self.record).clone());
        if let Some(start_ms) = record.pending_ms {
            add(&mut lock(&self.missed), ALL_NODES, &(start_ms..i64::MAX));
        }

        *lock(&self.unsettled_ms) = Some(resumed_ms - self.interval_ms - i64::from(OFFSET_MS_MIN));
        let mut progress = lock(&self.progress);
        progress.past = past;
        progress.resumed_ms = Some(resumed_ms);

        for (labels, open) in fired {
            let end_ms = open.end.min(resumed_ms).max(open.start);
            if let Some(open) = record.timely(&labels, open.start..end_ms) {
                let episode = open.start - self.for_ms - self.interval_ms..open.end;
                progress.episodes.entry(labels).or_default().push(episode);
            }
        }

        *lock(&self.record) = record;
    }

    pub(super) fn reads(&self, stream: &Labels) -> bool {
        self.condition.selectors().iter().any(|selector| selector.matches(stream))
    }

    /// Schedules the evaluations that late lines of a stream can change. Until the lines are readable, only a restart
    /// runs them. Returns whether the record has changed.
    pub(super) fn add_lines(&self, stream: &Labels, lines: &Range<i64>, is_readable: bool) -> bool {
        let id = fingerprint(stream.iter());
        let mut record = lock(&self.record);
        let is_earlier = lines.start < record.floors.get(&id).copied().unwrap_or(record.added_ms);
        if is_earlier && record.floors.len() < STREAMS_MAX {
            record.floors.insert(id, lines.start);
        } else if is_earlier {
            record.added_ms = record.added_ms.min(lines.start);
        }

        drop(record);
        if is_readable {
            let times = lines.start..lines.end + self.condition.lookback_ms() + self.for_ms;
            add(&mut lock(&self.missed), stream.get("node").unwrap_or_default(), &times);
        } else {
            let mut expected_ms = lock(&self.expected_ms);
            *expected_ms = Some(expected_ms.unwrap_or(i64::MAX).min(lines.start));
        }
        is_earlier
    }

    /// Adds the late results to an evaluation whose labels are keys, and returns them.
    pub(crate) fn extend(
        &self,
        result: &mut EvalResult,
        context: &ReplayContext<'_>,
        budget: &mut Budget<'_>,
    ) -> HashMap<LabelSet, LateResult> {
        let mut progress = lock(&self.progress);
        self.note_timely(&mut progress, &result.rows, context);
        self.expire_results(&mut progress, context.at_ms);

        if context.at_ms >= progress.retry_ms {
            self.advance(&mut progress, context, budget);
            self.expire_results(&mut progress, context.at_ms);
        }

        lock(&self.dropped_ms).take_if(|ms| context.at_ms - *ms > DROPPED_MS);

        // The alert of a late result may not be stored yet.
        let late_ms = progress.late.values().map(|late| late.fired.start - self.steps().0).min();
        *lock(&self.unsettled_ms) = earliest(&progress.pass, earliest(&progress.unread, late_ms));

        let present: HashSet<LabelSet> = result.rows.iter().map(|(labels, _)| labels.clone()).collect();
        for (labels, late) in progress.late.iter().filter(|(labels, _)| !present.contains(*labels)) {
            if context.limit == 0 || result.rows.len() < context.limit as usize {
                result.rows.push((labels.clone(), late.value));
            }
        }

        *lock(&self.late_keys) = progress.late.keys().cloned().collect();
        progress.late.clone()
    }

    /// Remembers the timely results, and schedules the evaluations that were skipped before them.
    fn note_timely(&self, progress: &mut Progress, rows: &[(LabelSet, f64)], context: &ReplayContext<'_>) {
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
            add(&mut lock(&self.missed), ALL_NODES, &(from_ms..at_ms));
        }

        progress.since_ms = progress.since_ms.max(at_ms - AGE_MS_MAX);
        let mut record = lock(&self.record);
        record.added_ms = record.added_ms.min(resumed_ms.map_or(at_ms, |ms| ms - self.for_ms));

        let reports = record.reports.values().map(Vec::len);
        if progress.episodes.values().map(Vec::len).chain(reports).sum::<usize>() > EPISODES_MAX {
            progress.since_ms = at_ms;
            progress.forgotten_ms = Some(at_ms);
        }

        for (labels, _) in rows {
            let episodes = progress.episodes.entry(labels.clone()).or_default();
            match episodes.last_mut() {
                Some(last) if Some(last.end) == previous_ms => last.end = at_ms,
                _ => episodes.push(at_ms..at_ms),
            }
        }

        let since_ms = progress.since_ms.min(at_ms);
        record.expire(since_ms);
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

    /// Takes the rest of the current pass, or else the ranges that are due.
    fn take_missed(&self, progress: &mut Progress, at_ms: i64) -> NodeRanges {
        let mut missed = std::mem::take(&mut progress.pass);
        if missed.is_empty() {
            progress.failures = 0;
            let mut waiting = lock(&self.missed);
            let mut unsettled_ms = lock(&self.unsettled_ms);
            *unsettled_ms = earliest(&waiting, *unsettled_ms);
            missed = std::mem::take(&mut *waiting);
            if at_ms >= progress.reread_ms {
                for (node, range) in progress.unread.drain() {
                    add(&mut missed, &node, &range);
                }
            }
        }

        if progress.forgotten_ms.is_none() {
            progress.since_ms = at_ms - AGE_MS_MAX;
        }

        let since_ms = progress.since_ms;
        if progress.forgotten_ms == Some(since_ms) && missed.values().any(|range| range.start < since_ms) {
            *lock(&self.dropped_ms) = Some(at_ms);
        }

        let record = lock(&self.record);
        let since_ms = record.floors.values().copied().fold(record.added_ms, i64::min).max(since_ms);
        missed.retain(|_, range| {
            *range = range.start.max(since_ms)..range.end.min(at_ms);
            range.start < range.end
        });
        missed
    }

    /// Evaluates the oldest slice of the current pass.
    fn advance(&self, progress: &mut Progress, context: &ReplayContext<'_>, budget: &mut Budget<'_>) {
        let missed = self.take_missed(progress, context.at_ms);
        let Some(start_ms) = earliest(&missed, None) else {
            self.clear_failure(progress);
            return;
        };

        // With a shorter slice, the replay would never catch up.
        let slice_ms = SLICES_MS[progress.failures].max(2 * self.interval_ms);
        let (step_ms, for_steps) = self.steps();
        let end_ms = missed.values().map(|range| range.end).fold(start_ms, i64::max);
        let end_ms = end_ms.min(start_ms + slice_ms / step_ms * step_ms);
        let first_ms = start_ms - for_steps * step_ms;

        let logs = context.logs.snapshot();
        let source = WithoutHistory {
            logs: &*logs,
            catch_up: context.logs.catch_up(),
            rule: &self.record,
            counts_uncertain: true,
            lookback_ms: self.condition.lookback_ms(),
            end_ms,
        };

        let slice = Slice { first_ms, missed: &missed, context };
        let found = self.search(progress, &slice, source, budget);
        let done_ms = match found {
            Ok(()) => {
                if let Some(warning) = logs.remote_failure() {
                    for (node, range) in missed.iter().filter(|(_, range)| range.start < end_ms) {
                        add(&mut progress.unread, node, &(range.start..range.end.min(end_ms)));
                    }
                    progress.reread_ms = context.at_ms + REREAD_MS;
                    *lock(&self.failure) =
                        Some(format!("failed to evaluate late log lines: {warning}").into());
                }
                self.clear_failure(progress);
                end_ms
            }
            Err(error) => {
                self.back_off(progress, &error, start_ms, context.at_ms);
                start_ms
            }
        };

        for (node, range) in missed.iter().filter(|(_, range)| range.end > done_ms) {
            add(&mut progress.pass, node, &(range.start.max(done_ms)..range.end));
        }
    }

    /// After a failed slice, tries a shorter one. Once there is none, waits and reports the failure.
    fn back_off(&self, progress: &mut Progress, error: &dyn Display, start_ms: i64, now_ms: i64) {
        tracing::warn!(class = "failure", rule = self.name.as_str(), %error, "failed to evaluate late log lines");
        if progress.failures + 1 < SLICES_MS.len() {
            progress.failures += 1;
            return;
        }

        progress.retry_ms = now_ms + RETRY_MS;
        let since = WallTime(start_ms * 1_000_000);
        *lock(&self.failure) =
            Some(format!("failed to evaluate late log lines since {since}: {error}").into());
    }

    /// A failure lasts while any range is unread.
    fn clear_failure(&self, progress: &Progress) {
        if progress.unread.is_empty() {
            *lock(&self.failure) = None;
        }
    }
}

fn earliest(ranges: &NodeRanges, other_ms: Option<i64>) -> Option<i64> {
    ranges.values().map(|range| range.start).chain(other_ms).min()
}
