//! Finds the time ranges that log rules must evaluate again, because their lines arrived late. [`replay`] evaluates them.
//!
//! Only counts above a threshold take part: missing lines cannot fire them. The lines that a stream had before it was
//! first received are history, not late, unless they were written during an outage.

mod replay;

pub(crate) use replay::ReplayContext;

use crate::active_alerts::{ActiveAlerts, AlertContent};
use crate::history_gap::analysis::is_monotonic_log_alert;
use crate::log_eval::OFFSET_MS_MIN;
use crate::state::RuleTimings;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::label::Labels;
use quorate_common::model::node::Liveness;
use quorate_logs::Batch;
use quorate_rules::Rule;
use replay::Replay;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Marks an alert that a replay found, and says when its condition held.
const ANNOTATION: &str = "detected_late";
/// Older lines never notify.
pub(crate) const AGE_MS_MAX: i64 = 24 * 3_600_000;
/// A longer time between two ticks is an outage of the aggregator.
const STALL_MS: i64 = 5_000;
/// An outage may have begun this long before it was noticed.
const DETECTION_MS: i64 = 15_000;
/// How long after an outage its new streams may arrive.
const BACKLOG_MS: i64 = 120_000;
/// At this many streams, those with the oldest deliveries are forgotten.
const STREAMS_MAX: usize = 200_000;
/// Further nodes share the range for all nodes.
const NODES_MAX: usize = 10_000;

/// A range of milliseconds for each node. The empty name stands for all nodes.
type NodeRanges = HashMap<String, Range<i64>>;

/// Shared by the engine, the workers and the log store's writer. It is never locked during a query.
#[derive(Default)]
pub(crate) struct LogCatchUp(Mutex<State>);

#[derive(Default)]
struct State {
    /// When the previous run ended, until the first rules are loaded.
    resumed_ms: Option<i64>,
    tick_ms: Option<i64>,
    outages: NodeRanges,
    hasher: RandomState,
    streams: HashMap<u64, Stream>,
    rules: HashMap<Arc<str>, Arc<Replay>>,
}

struct Stream {
    /// Earlier lines are history.
    since_ms: i64,
    received_ms: i64,
}

impl LogCatchUp {
    /// Continues a run that ended with `outage`, and that had received `streams`.
    pub(crate) fn resume(&self, outage: Range<i64>, streams: impl Iterator<Item = Labels>) {
        let state = &mut *lock(&self.0);
        (state.resumed_ms, state.tick_ms) = (Some(outage.start), Some(outage.end));
        for labels in streams {
            let stream = Stream { since_ms: 0, received_ms: outage.start };
            state.streams.insert(state.hasher.hash_one(labels), stream);
        }
        state.note_outage("", outage);
    }

    /// Follows the active rules and their intervals. A new or edited rule has missed nothing.
    pub(crate) fn load(&self, rules: &[(Arc<Rule>, u32)], active: &ActiveAlerts, now_ms: i64) {
        let mut state = lock(&self.0);
        let (resumed_ms, mut before) = (state.resumed_ms.take(), std::mem::take(&mut state.rules));
        for (rule, interval_ms) in
            rules.iter().filter(|(rule, _)| rule.logql.is_some() && is_monotonic_log_alert(rule))
        {
            let Some(new) = Replay::new(rule, *interval_ms, now_ms) else { continue };
            if let Some(resumed_ms) = resumed_ms {
                new.resume(resumed_ms, active.fired(&rule.id));
            }
            let kept = before.remove(&rule.id).filter(|old| old.is_like(&new));
            state.rules.insert(rule.id.clone(), kept.unwrap_or_else(|| Arc::new(new)));
        }
    }

    /// Records outages. Must be called about every second.
    pub(crate) fn observe(&self, snapshot: &Snapshot, now_ms: i64) {
        let mut state = lock(&self.0);
        state.tick(now_ms);
        let start_ms = state.outages.get("").map_or(now_ms, |own| own.start + DETECTION_MS);
        for node in
            snapshot.nodes.iter().filter(|node| node.liveness != Liveness::Up && !node.never_connected())
        {
            state.note_outage(node.member.name.as_str(), start_ms..now_ms);
        }
        state.outages.retain(|_, outage| now_ms - outage.end <= BACKLOG_MS);
    }

    /// Takes note of lines that queries can now read.
    pub(crate) fn arrived(&self, batch: &Batch, now_ms: i64) {
        let mut state = lock(&self.0);
        state.tick(now_ms);
        let since: Vec<i64> = batch.streams().iter().map(|labels| state.since_ms(labels, now_ms)).collect();
        let mut late: Vec<Option<Range<i64>>> = vec![None; since.len()];
        for (stream, entry) in batch.entries() {
            let at_ms = entry.at_ns / 1_000_000;
            if (since[stream]..now_ms - i64::from(OFFSET_MS_MIN)).contains(&at_ms) {
                widen(late[stream].get_or_insert(at_ms..at_ms), &(at_ms - 1..at_ms));
            }
        }
        for (labels, lines) in batch.streams().iter().zip(late) {
            let Some(lines) = lines else { continue };
            state.rules.values().for_each(|replay| replay.add_lines(labels, &lines));
        }
    }

    /// Why a rule keeps failing to evaluate its late lines.
    pub(crate) fn failure(&self, rule: &Rule) -> Option<Arc<str>> {
        rule.logql.as_ref().and_then(|_| self.replay(rule))?.failure()
    }

    /// The replay of a rule that takes part.
    pub(crate) fn replay(&self, rule: &Rule) -> Option<Arc<Replay>> {
        lock(&self.0).rules.get(&rule.id).cloned()
    }
}

impl State {
    fn tick(&mut self, now_ms: i64) {
        if let Some(last_ms) = self.tick_ms.replace(now_ms).filter(|last_ms| now_ms - last_ms > STALL_MS) {
            self.note_outage("", last_ms..now_ms);
        }
    }

    fn note_outage(&mut self, node: &str, outage: Range<i64>) {
        add(&mut self.outages, node, &(outage.start - DETECTION_MS..outage.end));
    }

    /// The time from which a stream's lines can be late.
    fn since_ms(&mut self, labels: &Labels, now_ms: i64) -> i64 {
        if self.streams.len() >= STREAMS_MAX {
            let mut times: Vec<i64> = self.streams.values().map(|stream| stream.received_ms).collect();
            let median_ms = *times.select_nth_unstable(STREAMS_MAX / 2).1;
            self.streams.retain(|_, stream| stream.received_ms > median_ms);
        }
        let stream = self.streams.entry(self.hasher.hash_one(labels)).or_insert_with(|| {
            let nodes = ["", labels.get("node").unwrap_or_default()];
            let starts = nodes.into_iter().filter_map(|node| Some(self.outages.get(node)?.start));
            Stream { since_ms: starts.fold(now_ms - DETECTION_MS, i64::min), received_ms: now_ms }
        });
        stream.received_ms = now_ms;
        stream.since_ms.max(now_ms - AGE_MS_MAX)
    }
}

/// Marks an alert as late. Many receivers show only the summary.
pub(crate) fn mark(draft: &mut AlertContent, note: Arc<str>) {
    if let Some((_, summary)) = draft.annotations.iter_mut().find(|(name, _)| &**name == "summary") {
        *summary = format!("{summary} (detected late: {note})").into();
    }
    draft.annotations.push((ANNOTATION.into(), note));
}

/// The timings for a result. A late one has already held for its rule's `for`.
pub(crate) fn timings(terms: RuleTimings, draft: Option<&AlertContent>) -> RuleTimings {
    let is_late = draft.is_some_and(|draft| draft.annotations.iter().any(|(name, _)| &**name == ANNOTATION));
    if is_late { RuleTimings { for_ms: 0, ..terms } } else { terms }
}

fn add(ranges: &mut NodeRanges, node: &str, range: &Range<i64>) {
    let node = if ranges.len() < NODES_MAX || ranges.contains_key(node) { node } else { "" };
    widen(ranges.entry(node.to_owned()).or_insert_with(|| range.clone()), range);
}

fn widen(range: &mut Range<i64>, other: &Range<i64>) {
    *range = range.start.min(other.start)..range.end.max(other.end);
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
