//! Finds the time ranges that log rules must evaluate again, because their lines arrived late. [`replay`] evaluates them.
//!
//! Only counts above a threshold take part: missing lines cannot fire them. The lines that a stream had before it was
//! first received are history, not late, unless they were written during an outage. [`stream`] finds their end.

mod past;
mod pending;
mod replay;
mod stream;

pub(crate) use replay::ReplayContext;

use crate::active_alerts::{ActiveAlerts, AlertContent};
use crate::database::{Database, Filter, StoredAlert};
use crate::history_gap::analysis::is_monotonic_log_alert;
use crate::log_eval::OFFSET_MS_MIN;
use crate::state::RuleTimings;
use past::PastAlerts;
use pending::{PendingFile, Starts};
use quorate_common::disk::Disk;
use quorate_common::error::chain;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::label::Labels;
use quorate_common::model::node::Liveness;
use quorate_common::model::time::WallTime;
use quorate_logs::Batch;
use quorate_rules::{Rule, RuleSet};
use replay::Replay;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use stream::Stream;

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
/// The most alerts of one rule that are read at the start.
const PAST_MAX: usize = 50_000;

/// A range of milliseconds for each node. The empty name stands for all nodes.
type NodeRanges = HashMap<String, Range<i64>>;

/// Shared by the engine, the workers and the log store's writer. A query locks it only for lookups. The file has
/// its own lock, which the engine and the workers never take.
#[derive(Default)]
pub(crate) struct LogCatchUp(Mutex<State>, Mutex<Option<PendingFile>>);

#[derive(Default)]
struct State {
    /// When the previous run ended, until the first rules are loaded.
    resumed_ms: Option<i64>,
    /// What the previous run had yet to replay and had fired, until then too.
    pending: Starts,
    past: HashMap<Arc<str>, PastAlerts>,
    tick_ms: Option<i64>,
    outages: NodeRanges,
    hasher: RandomState,
    streams: HashMap<u64, Stream>,
    rules: HashMap<Arc<str>, Arc<Replay>>,
}

impl LogCatchUp {
    /// Continues a run that ended with `outage`, and that had received `streams`.
    pub(crate) fn resume(&self, outage: Range<i64>, streams: impl Iterator<Item = Labels>) {
        let state = &mut *lock(&self.0);
        (state.resumed_ms, state.tick_ms) = (Some(outage.start), Some(outage.end));
        for labels in streams {
            let stream = Stream::new(0, outage.start);
            state.streams.insert(state.hasher.hash_one(labels), stream);
        }
        state.note_outage("", outage);
    }

    /// Reads what the previous run had yet to replay. May block.
    pub(crate) fn open(&self, disk: Arc<dyn Disk>, directory: &Path) {
        let file = PendingFile::open(disk, directory);
        lock(&self.0).pending.clone_from(&file.starts);
        *lock(&self.1) = Some(file);
    }

    /// Stores what is yet to be replayed. Mere progress is stored only `with_progress`. May block.
    pub(crate) fn save(&self, with_progress: bool) {
        let mut file = lock(&self.1);
        let starts = lock(&self.0).starts();
        if let Some((file, starts)) = file.as_mut().zip(starts)
            && (with_progress || !file.covers(&starts))
        {
            file.write(starts);
        }
    }

    /// Reads the alerts of earlier runs. A failure can only repeat a page, so it does not prevent the start.
    pub(crate) async fn read_past(&self, database: &Database, rules: &RuleSet, tracked: &[StoredAlert]) {
        let Some(resumed_ms) = lock(&self.0).resumed_ms else { return };
        let from = Some(WallTime((resumed_ms - 2 * AGE_MS_MAX).saturating_mul(1_000_000)));
        for id in replayed_ids(rules) {
            let filter = Filter { rule: Some(id.to_string()), from, ..Filter::default() };
            let ended = database.past(&filter, PAST_MAX).await.unwrap_or_else(|error| {
                tracing::warn!(class = "failure", error = chain(&error), "failed to read past log alerts");
                Vec::new()
            });
            let mut past = PastAlerts::default();
            for alert in tracked.iter().map(|it| &it.alert).filter(|it| it.rule == id).chain(&ended) {
                past.add(alert);
            }
            lock(&self.0).past.insert(id, past);
        }
    }

    /// Follows the active rules and their intervals. A new or edited rule has missed nothing.
    pub(crate) fn load(&self, rules: &[(Arc<Rule>, u32)], active: &ActiveAlerts, now_ms: i64) {
        let mut state = lock(&self.0);
        let (resumed_ms, mut before) = (state.resumed_ms.take(), std::mem::take(&mut state.rules));
        let (pending, mut past) = (std::mem::take(&mut state.pending), std::mem::take(&mut state.past));
        for (rule, interval_ms) in rules.iter().filter(|(rule, _)| is_replayed(rule)) {
            let added_ms = if resumed_ms.is_some() { 0 } else { now_ms };
            let Some(new) = Replay::new(rule, *interval_ms, added_ms) else { continue };
            if let Some(resumed_ms) = resumed_ms {
                let past = past.remove(&rule.id).unwrap_or_default();
                new.resume(resumed_ms, pending.get(&*rule.id).copied(), active.fired(&rule.id), past);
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

    /// Takes note of lines that queries can now read. Blocks while the time of late ones is stored.
    pub(crate) fn arrived(&self, batch: &Batch, now_ms: i64) {
        let mut state = lock(&self.0);
        state.tick(now_ms);
        let mut times = vec![Vec::new(); batch.streams().len()];
        for (stream, entry) in batch.entries() {
            times[stream].push(entry.at_ns / 1_000_000);
        }
        let mut is_late = false;
        for (labels, times) in batch.streams().iter().zip(times) {
            is_late |= state.receive(labels, &times, now_ms);
        }
        drop(state);
        if is_late {
            self.save(false);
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
    /// `None` until there are rules and lines.
    fn starts(&self) -> Option<Starts> {
        let starts =
            self.rules.iter().filter_map(|(id, replay)| Some((id.to_string(), replay.pending_ms()?)));
        (self.resumed_ms.is_none() && !self.streams.is_empty()).then(|| starts.collect())
    }

    fn tick(&mut self, now_ms: i64) {
        if let Some(last_ms) = self.tick_ms.replace(now_ms).filter(|last_ms| now_ms - last_ms > STALL_MS) {
            self.note_outage("", last_ms..now_ms);
        }
    }

    fn note_outage(&mut self, node: &str, outage: Range<i64>) {
        add(&mut self.outages, node, &(outage.start - DETECTION_MS..outage.end));
    }

    /// Schedules the replays for a stream's lines, given their times. Returns whether any is late.
    fn receive(&mut self, labels: &Labels, times: &[i64], now_ms: i64) -> bool {
        let Some(&last_ms) = times.last() else { return false };
        if self.streams.len() >= STREAMS_MAX {
            let mut times: Vec<i64> = self.streams.values().map(|stream| stream.received_ms).collect();
            let median_ms = *times.select_nth_unstable(STREAMS_MAX / 2).1;
            self.streams.retain(|_, stream| stream.received_ms > median_ms);
        }
        let outages = ["", labels.get("node").unwrap_or_default()].map(|node| self.outages.get(node));
        let outage_end_ms = outages.iter().flatten().map(|outage| outage.end).max();
        let stream = self.streams.entry(self.hasher.hash_one(labels)).or_insert_with(|| {
            let starts = outages.iter().flatten().map(|outage| outage.start);
            Stream::new(starts.fold(now_ms - DETECTION_MS, i64::min), now_ms)
        });
        let earlier_ms = stream.receive(last_ms, outage_end_ms.unwrap_or(0), now_ms);
        let since_ms = if stream.is_live { 0 } else { stream.since_ms };
        let window = since_ms.max(now_ms - AGE_MS_MAX)..now_ms - i64::from(OFFSET_MS_MIN);
        let late = times.iter().copied().chain(earlier_ms).filter(|at_ms| window.contains(at_ms));
        let Some((min_ms, max_ms)) = late.clone().min().zip(late.max()) else { return false };
        stream.since_ms = stream.since_ms.min(min_ms);
        let is_new = stream.is_live && outage_end_ms.is_none();
        if is_new {
            stream.lag_ms_max = stream.lag_ms_max.max(now_ms - min_ms);
        }
        self.rules.values().for_each(|replay| replay.add_lines(labels, &(min_ms - 1..max_ms), is_new));
        true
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

fn is_replayed(rule: &Rule) -> bool {
    rule.logql.is_some() && is_monotonic_log_alert(rule)
}

fn replayed_ids(rules: &RuleSet) -> Vec<Arc<str>> {
    let rules = rules.groups.iter().flat_map(|group| group.rules.iter());
    rules.filter(|rule| is_replayed(rule)).map(|rule| rule.id.clone()).collect()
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
