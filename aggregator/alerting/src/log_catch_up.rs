//! Finds the time ranges that log rules must evaluate again, because their lines arrived late. [`replay`] evaluates them.
//!
//! Only counts above a threshold take part: missing lines cannot fire them. The lines that a stream had before it was
//! first received are history, not late, unless they were written during an outage. [`stream`] finds their end.

mod checkpoint;
mod late_result;
mod past;
mod replay;
mod stream;

pub(crate) use replay::ReplayContext;

use crate::active_alerts::ActiveAlerts;
use crate::database::{Database, Filter, StoredAlert};
use crate::history_gap::analysis::is_monotonic_log_alert;
use crate::log_eval::OFFSET_MS_MIN;
use checkpoint::{Checkpoint, CheckpointFile, fingerprint};
use past::PastAlerts;
use quorate_common::disk::Disk;
use quorate_common::error::chain;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::label::Labels;
use quorate_common::model::node::Liveness;
use quorate_common::model::time::WallTime;
use quorate_logs::Batch;
use quorate_promql::LabelSet;
use quorate_rules::{Rule, RuleSet};
use replay::Replay;
use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use stream::Stream;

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

/// The key in [`NodeRanges`] whose range applies to every node.
const ALL_NODES: &str = "";

/// A range of milliseconds for each node, or for [`ALL_NODES`].
type NodeRanges = HashMap<String, Range<i64>>;

/// Shared by the engine, the workers and the log store's writer. A query locks it only for lookups. The file has
/// its own lock, which the engine and the workers never take.
#[derive(Default)]
pub(crate) struct LogCatchUp(Mutex<State>, Mutex<Option<CheckpointFile>>);

#[derive(Default)]
struct State {
    /// When the previous run ended, until the first rules are loaded.
    resumed_ms: Option<i64>,
    /// What the previous run stored and fired, until then too.
    restored: Checkpoint,
    past: HashMap<Arc<str>, PastAlerts>,
    tick_ms: Option<i64>,
    outages: NodeRanges,
    streams: HashMap<u64, Stream>,
    /// The streams whose backlog is about to end.
    ending: HashMap<u64, Labels>,
    /// When a backlog last began, if that is recent.
    backlog_ms: Option<i64>,
    /// Whether a change has to be stored before the lines that caused it.
    must_store: bool,
    rules: HashMap<Arc<str>, Arc<Replay>>,
}

impl LogCatchUp {
    /// Continues a run that ended with `outage`, and that had received `streams`.
    pub(crate) fn resume(
        &self,
        outage: Range<i64>,
        streams: impl Iterator<Item = Labels>,
        is_takeover: bool,
    ) {
        let state = &mut *lock(&self.0);
        state.resumed_ms = Some(outage.start);
        state.tick_ms = Some(outage.end);

        for labels in streams {
            let id = fingerprint(labels.iter());
            let is_known = state.restored.known.as_ref().is_none_or(|known| known.contains(&id));

            // After a takeover, agents resend lines that the former leader has evaluated.
            let mut stream = match state.restored.streams.remove(&id) {
                Some(stream) if !is_takeover => stream,
                None if is_takeover => continue,
                None if is_known => Stream::default(),
                _ => Stream::new(outage.start - 2 * DETECTION_MS, outage.end),
            };
            stream.resume(outage.end);

            if stream.is_ending() {
                state.ending.insert(id, labels);
            }

            state.streams.insert(id, stream);
        }

        state.note_outage(ALL_NODES, outage);
    }

    /// Reads the previous run's checkpoint. May block.
    pub(crate) fn open(&self, disk: Arc<dyn Disk>, directory: &Path) {
        let file = CheckpointFile::open(disk, directory);
        lock(&self.0).restored.clone_from(&file.stored);
        *lock(&self.1) = Some(file);
    }

    /// Stores a checkpoint, once there are rules and lines. Mere progress is stored only `with_progress`. May block.
    pub(crate) fn save(&self, with_progress: bool) {
        let mut file = lock(&self.1);
        let mut state = lock(&self.0);
        let is_ready = state.resumed_ms.is_none() && !state.streams.is_empty();
        if !is_ready {
            return;
        }

        // Only the periodic save retries after a failure, so that a full disk does not slow appends down.
        let Some(file) = file.as_mut().filter(|it| with_progress || !it.is_failing) else { return };

        let is_covered =
            state.rules.values().all(|it| it.pending_ms().is_none_or(|ms| file.covers(it.id, ms)));
        let must_store = std::mem::take(&mut state.must_store);
        if must_store || with_progress || !is_covered {
            let checkpoint = state.checkpoint();
            drop(state);
            file.write(checkpoint);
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
        let resumed_ms = state.resumed_ms.take();
        let mut before = std::mem::take(&mut state.rules);
        let mut restored = std::mem::take(&mut state.restored);
        let mut past = std::mem::take(&mut state.past);
        for (rule, interval_ms) in rules.iter().filter(|(rule, _)| is_replayed(rule)) {
            let Some(new) = Replay::new(rule, *interval_ms, resumed_ms.unwrap_or(now_ms)) else { continue };
            if let Some(resumed_ms) = resumed_ms {
                let past = past.remove(&rule.id).unwrap_or_default();
                new.resume(resumed_ms, restored.rules.remove(&new.id), active.fired(&rule.id), past);
            }
            let kept = before.remove(&rule.id).filter(|old| old.is_like(&new));
            state.rules.insert(rule.id.clone(), kept.unwrap_or_else(|| Arc::new(new)));
        }
    }

    /// Records outages and the ends of backlogs. Must be called about every second.
    pub(crate) fn observe(&self, snapshot: &Snapshot, now_ms: i64) {
        let mut state = lock(&self.0);
        state.tick(now_ms);
        let start_ms = state.outages.get(ALL_NODES).map_or(now_ms, |own| own.start + DETECTION_MS);
        for node in
            snapshot.nodes.iter().filter(|node| node.liveness != Liveness::Up && !node.never_connected())
        {
            state.note_outage(node.member.name.as_str(), start_ms..now_ms);
        }
        state.outages.retain(|_, outage| now_ms - outage.end <= BACKLOG_MS);
        state.backlog_ms.take_if(|ms| now_ms - *ms > BACKLOG_MS);
        state.settle(now_ms);
    }

    /// Takes note of lines before they are written, and again once they are readable. Blocks while the times of late
    /// ones are stored.
    pub(crate) fn arrived(&self, batches: &[&Batch], is_readable: bool, now_ms: i64) {
        let mut state = lock(&self.0);
        state.tick(now_ms);

        let mut is_late = false;
        for batch in batches {
            let mut times = vec![Vec::new(); batch.streams().len()];
            for (stream, entry) in batch.entries() {
                times[stream].push(entry.at_ns / 1_000_000);
            }

            for (labels, times) in batch.streams().iter().zip(times).filter(|(_, times)| !times.is_empty()) {
                if !is_readable {
                    state.receive(labels, &times, now_ms);
                } else if let Some(stream) = state.streams.get_mut(&fingerprint(labels.iter())) {
                    stream.unwritten_ms = None;
                }
                if let Some(lines) = state.late_times(labels, &times, now_ms) {
                    state.schedule(labels, &lines, is_readable);
                    is_late = true;
                }
            }
        }

        if is_readable {
            for replay in state.rules.values() {
                *lock(&replay.expected_ms) = None;
            }
        }

        if is_late || state.must_store {
            drop(state);
            self.save(false);
        }
    }

    /// The late results of a rule's last evaluation.
    pub(crate) fn late_keys(&self, rule: &Rule) -> HashSet<LabelSet> {
        let replay = rule.logql.as_ref().and_then(|_| self.replay(rule));
        replay.as_ref().map(|replay| lock(&replay.late_keys).clone()).unwrap_or_default()
    }

    /// Whether any line after `from_ms` may or may not be history.
    fn has_uncertain_lines(&self, from_ms: i64) -> bool {
        lock(&self.0)
            .streams
            .values()
            .any(|it| it.uncertain.as_ref().is_some_and(|lines| lines.end > from_ms))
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
    fn checkpoint(&self) -> Checkpoint {
        let oldest_ms = self.tick_ms.unwrap_or(0) - 2 * AGE_MS_MAX;
        let streams = self.streams.iter().filter(|(_, it)| it.backlog.is_some() && it.since_ms > oldest_ms);
        Checkpoint {
            rules: self.rules.values().map(|replay| (replay.id, replay.checkpoint())).collect(),
            streams: streams.map(|(id, stream)| (*id, stream.clone())).collect(),
            known: self.backlog_ms.map(|_| self.streams.keys().copied().collect()),
        }
    }

    fn tick(&mut self, now_ms: i64) {
        if let Some(last_ms) = self.tick_ms.replace(now_ms).filter(|last_ms| now_ms - last_ms > STALL_MS) {
            self.note_outage(ALL_NODES, last_ms..now_ms);
        }
    }

    fn note_outage(&mut self, node: &str, outage: Range<i64>) {
        add(&mut self.outages, node, &(outage.start - DETECTION_MS..outage.end));
    }

    /// Follows a stream's backlog, given the times of a delivery.
    fn receive(&mut self, labels: &Labels, times: &[i64], now_ms: i64) {
        let id = fingerprint(labels.iter());
        if self.streams.len() >= STREAMS_MAX {
            self.forget_older_streams();
        }

        let node = labels.get("node").unwrap_or_default();
        let outages = [self.outages.get(ALL_NODES), self.outages.get(node)];
        let outage_end_ms = outages.iter().flatten().map(|outage| outage.end).max();
        let is_new = !self.streams.contains_key(&id);
        let stream = self.streams.entry(id).or_insert_with(|| {
            let starts = outages.iter().flatten().map(|outage| outage.start);
            Stream::new(starts.fold(now_ms - DETECTION_MS, i64::min), now_ms)
        });

        let had_backlog = stream.backlog.is_some();
        let phase_before = stream.phase();
        let tail = stream.receive(times, outage_end_ms.unwrap_or(0), now_ms);
        let begins_backlog = !had_backlog && stream.backlog.is_some();
        let must_store = if is_new {
            // A restart would take the lines of an outage for the backlog of an unlisted stream.
            let lists_streams = begins_backlog || self.backlog_ms.is_some();
            let outage = stream.since_ms..now_ms - DETECTION_MS;
            lists_streams && times.iter().any(|at_ms| outage.contains(at_ms))
        } else {
            begins_backlog || tail.is_some() || phase_before != stream.phase()
        };

        let is_read_by_rule = || self.rules.values().any(|replay| replay.reads(labels));
        if (must_store || begins_backlog) && is_read_by_rule() {
            let is_first_backlog = begins_backlog && self.backlog_ms.is_none();
            self.must_store |= must_store || is_first_backlog;
            if begins_backlog {
                self.backlog_ms = Some(now_ms);
            }
        }

        if stream.is_ending() {
            self.ending.entry(id).or_insert_with(|| labels.clone());
        }
        if let Some(tail) = tail {
            self.schedule(labels, &tail, true);
        }
    }

    /// Forgets the half of the streams with the oldest deliveries. There must be at least [`STREAMS_MAX`].
    fn forget_older_streams(&mut self) {
        let mut times: Vec<i64> = self.streams.values().map(|stream| stream.received_ms).collect();
        let (_, &mut median_ms, _) = times.select_nth_unstable(STREAMS_MAX / 2);
        self.streams.retain(|_, stream| stream.received_ms > median_ms);
    }

    /// Schedules the tails of the backlogs that have been read.
    fn settle(&mut self, now_ms: i64) {
        let outage_end_ms = self.outages.get(ALL_NODES).map_or(0, |own| own.end);
        for (id, labels) in std::mem::take(&mut self.ending) {
            let Some(stream) = self.streams.get_mut(&id) else { continue };
            if let Some(tail) = stream.settle(outage_end_ms, now_ms) {
                self.schedule(&labels, &tail, true);
            } else if stream.is_ending() {
                self.ending.insert(id, labels);
            }
        }
    }

    /// The span of the late lines in a delivery.
    fn late_times(&self, labels: &Labels, times: &[i64], now_ms: i64) -> Option<Range<i64>> {
        let history =
            self.streams.get(&fingerprint(labels.iter())).map(|it| it.history(true)).unwrap_or_default();
        let window = now_ms - AGE_MS_MAX..now_ms - i64::from(OFFSET_MS_MIN);
        let late = times
            .iter()
            .copied()
            .filter(|at_ms| window.contains(at_ms) && !history.iter().any(|lines| lines.contains(at_ms)));
        Some(late.clone().min()? - 1..late.max()?)
    }

    fn schedule(&mut self, labels: &Labels, lines: &Range<i64>, is_readable: bool) {
        for replay in self.rules.values().filter(|replay| replay.reads(labels)) {
            self.must_store |= replay.add_lines(labels, lines, is_readable);
        }
    }
}

fn is_replayed(rule: &Rule) -> bool {
    rule.logql.is_some() && is_monotonic_log_alert(rule)
}

fn replayed_ids(rules: &RuleSet) -> Vec<Arc<str>> {
    let rules = rules.groups.iter().flat_map(|group| group.rules.iter());
    rules.filter(|rule| is_replayed(rule)).map(|rule| rule.id.clone()).collect()
}

fn add(ranges: &mut NodeRanges, node: &str, range: &Range<i64>) {
    let node = if ranges.len() < NODES_MAX || ranges.contains_key(node) { node } else { ALL_NODES };
    widen(ranges.entry(node.to_owned()).or_insert_with(|| range.clone()), range);
}

fn widen(range: &mut Range<i64>, other: &Range<i64>) {
    *range = range.start.min(other.start)..range.end.max(other.end);
}

fn overlaps(a: &Range<i64>, b: &Range<i64>) -> bool {
    a.start < b.end && b.start < a.end
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
