//! Turns the episodes of a replay into late results.
//!
//! An episode is a run of steps with a result. It becomes a current result for a while if it would have fired within a
//! missed range, and if it overlaps no time in which the rule is known to have fired for its labels.

use super::{JITTER_MS, Progress, Replay, ReplayContext};
use crate::log_catch_up::checkpoint::{Report, fingerprint};
use crate::log_catch_up::late_result::LateResult;
use crate::log_catch_up::stream::WithoutHistory;
use crate::log_catch_up::{NodeRanges, lock, overlaps, widen};
use crate::node_labels;
use quorate_promql::cell::is_absent;
use quorate_promql::{Budget, Error, Grid, LabelSet, Series};
use std::ops::Range;

/// A late result lasts for the rule's range, as a timely one would, up to this long.
const HOLD_MS_MAX: i64 = 300_000;

/// The part of a pass that one evaluation replays.
pub(super) struct Slice<'a> {
    /// The time of its first step.
    pub first_ms: i64,
    pub missed: &'a NodeRanges,
    pub context: &'a ReplayContext<'a>,
}

impl Replay {
    /// Evaluates a slice. If uncertain lines may have caused results, a second query leaves them out.
    pub(super) fn search(
        &self,
        progress: &mut Progress,
        slice: &Slice<'_>,
        source: WithoutHistory<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<(), Error> {
        let grid = Grid::query(slice.first_ms, source.end_ms, self.steps().0)?;
        let all = self.condition.range(&source, grid, budget)?;
        let is_uncertain =
            !all.is_empty() && source.catch_up.has_uncertain_lines(slice.first_ms - source.lookback_ms);
        if is_uncertain {
            let certain = WithoutHistory { counts_uncertain: false, ..source };
            for series in &self.condition.range(&certain, grid, budget)? {
                self.find(progress, series, slice, false);
            }
        }

        for series in &all {
            self.find(progress, series, slice, is_uncertain);
        }
        Ok(())
    }

    /// Ends late results. An uncertain one lowers its alert's severity, so it lasts exactly until a timely one fires.
    pub(super) fn expire_results(&self, progress: &mut Progress, at_ms: i64) {
        progress.late.retain(|key, late| match progress.episodes.get(key).and_then(|all| all.last()) {
            Some(timely) if late.is_uncertain && timely.end == at_ms => !self.has_fired(timely),
            _ => late.until_ms > at_ms,
        });
    }

    fn has_fired(&self, timely: &Range<i64>) -> bool {
        timely.end - timely.start + JITTER_MS > self.for_ms
    }

    fn find(&self, progress: &mut Progress, series: &Series, slice: &Slice<'_>, is_uncertain: bool) {
        let context = slice.context;
        let (step_ms, for_steps) = self.steps();
        let key = node_labels::key(&series.labels, context.nodes);
        let is_of_node = context.nodes.node(key.get("node")).is_some();
        let until_ms = context.at_ms + self.condition.lookback_ms().min(HOLD_MS_MAX);

        let mut next_ms = slice.first_ms;
        for run in series.values.chunk_by(|a, b| is_absent(*a) == is_absent(*b)) {
            let start_ms = next_ms;
            next_ms += step_ms * run.len() as i64;

            let Some(&value) = run.get(for_steps as usize).filter(|value| !is_absent(**value)) else {
                continue;
            };

            let fired_ms = start_ms + for_steps * step_ms;
            let is_missed = slice.missed.iter().any(|(node, range)| {
                (!is_of_node || node.is_empty() || node.as_str() == key.get("node"))
                    && (range.start + 1..range.end + step_ms).contains(&fired_ms)
            });

            let report = Report {
                episode: start_ms..next_ms - step_ms,
                shown: context.at_ms..until_ms + i64::from(context.offset_ms) + 2 * self.interval_ms,
                is_uncertain,
                is_of_this_run: true,
            };
            if !is_missed || self.is_known(progress, &key, &report, context) {
                continue;
            }

            lock(&self.record).reports.entry(fingerprint(key.iter())).or_default().push(report);
            let mut fired = fired_ms..fired_ms;
            match progress.late.get(&key) {
                Some(earlier) if earlier.is_uncertain == is_uncertain => widen(&mut fired, &earlier.fired),
                Some(_) if is_uncertain => continue,
                _ => {}
            }

            progress.late.insert(key.clone(), LateResult { value, fired, until_ms, is_uncertain });
        }
    }

    /// Whether an alert covers a report's episode. An uncertain one is also left to a pending alert.
    fn is_known(
        &self,
        progress: &Progress,
        key: &LabelSet,
        report: &Report,
        context: &ReplayContext<'_>,
    ) -> bool {
        let step_ms = self.steps().0;
        let offset_ms = i64::from(context.offset_ms);
        let times = report.episode.start - step_ms..report.episode.end + step_ms;
        let due = times.start + offset_ms..times.end + offset_ms;
        let covers = |timely: &Range<i64>| {
            let is_uncertain_and_ongoing = report.is_uncertain && timely.end == context.at_ms;
            overlaps(timely, &times) && (self.has_fired(timely) || is_uncertain_and_ongoing)
        };

        let past = progress.past.during(key, &due);
        let record = lock(&self.record);
        progress.episodes.get(key).into_iter().flatten().any(covers)
            || record.has_reported(key, &times, report.is_uncertain, &progress.past)
            || past.into_iter().filter_map(|open| record.timely(key, open)).any(|open| overlaps(&open, &due))
    }
}
