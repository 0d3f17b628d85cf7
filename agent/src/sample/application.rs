//! Carries the samples of checks, scrapes and other application sources into the sampling rounds.
//!
//! ```text
//!   source ─ append ─► queue of 2 ─► next round: its own groups and slots ─► encode
//!                                     └ a series that left: one stale marker, then retired
//! ```
//!
//! A sample has the time of the round that carries it. The flight recorder does not see these series.

mod push_queue;
mod pushed;

use super::round::{GroupInfo, SeriesTable};
use quorate_common::appender::{
    AppendError, Appendable, Appender, SERIES_MAX, STALE_BITS, SeriesList, SeriesQuota,
};
use quorate_common::model::series::{SeriesClass, SeriesSpec};
use quorate_scrape::{PackableSeries, PackedAppender, PackedSink};
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Series per group. A frame holds whole groups, and this many always fit in one.
pub(crate) const GROUP_SERIES_MAX: usize = 16_384;
/// Each source needs a group, and a session has 4,096 by default.
const SOURCES_MAX: usize = 3_000;
const QUOTA_SETTING: &str = "limits.agent.application_series_max";
/// Two runs may end between the same two rounds. Beyond that, the oldest is dropped.
const QUEUED_MAX: usize = 2;
/// The interval of a group only selects its storage window, so a few values serve all sources and groups can be reused.
const INTERVALS_MS: [u32; 3] = [1_000, 5_000, 30_000];
/// Senders do not announce their interval, which is anything from a second to minutes.
const PUSHED_INTERVAL_MS: u32 = INTERVALS_MS[1];

/// The agent's destination for application samples. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Inbox(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    quota: SeriesQuota,
    queues: Mutex<Queues>,
}

#[derive(Debug, Default)]
struct Queues {
    /// The sources with something for the next round.
    by_source: BTreeMap<u64, Queue>,
    open: usize,
    /// The sources end with the agent, which does not make their series stale.
    is_stopping: bool,
    next_id: u64,
    pushed: push_queue::PushQueue,
    receiver_cpu: Duration,
    map_cpu: Duration,
    log_cpu: Duration,
}

#[derive(Debug, Default)]
struct Queue {
    runs: VecDeque<Run>,
    is_closed: bool,
}

#[derive(Debug)]
struct Run {
    interval_ms: u32,
    series: PackableSeries,
    values: Vec<f64>,
}

impl Default for Inbox {
    fn default() -> Inbox {
        let quota = SeriesQuota::new(SERIES_MAX as usize, QUOTA_SETTING);
        Inbox(Arc::new(Shared { quota, queues: Mutex::default() }))
    }
}

impl Inbox {
    /// Applies the aggregator's quota.
    pub(crate) fn set_limit(&self, series_max: u32) {
        self.0.quota.set_limit(series_max as usize);
    }

    /// The quota, and the aggregator's setting that raises it.
    pub(crate) fn limit(&self) -> (usize, &'static str) {
        (self.0.quota.limit(), QUOTA_SETTING)
    }

    /// Counts CPU time of log collection, which the budget does not cover.
    pub(crate) fn add_log_cpu(&self, cpu: Duration) {
        self.queues().log_cpu += cpu;
    }

    /// Sets the CPU time so far of the dependency map, which has its own budget.
    pub(crate) fn set_map_cpu(&self, cpu: Duration) {
        self.queues().map_cpu = cpu;
    }

    fn queues(&self) -> MutexGuard<'_, Queues> {
        self.0.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Ignores the end of sources from now on, and returns whether samples still wait for a round.
    pub(super) fn finish(&self) -> bool {
        let mut queues = self.queues();
        queues.is_stopping = true;
        queues.by_source.retain(|_, queue| !queue.runs.is_empty());
        !queues.by_source.is_empty() || !queues.pushed.is_empty()
    }

    /// The oldest run of each source; `None` for a source that was closed.
    fn take(&self) -> Vec<(u64, Option<Run>)> {
        let mut taken = Vec::new();
        self.queues().by_source.retain(|id, queue| {
            let run = queue.runs.pop_front();
            let has_more = run.is_some() && (queue.is_closed || !queue.runs.is_empty());
            taken.push((*id, run));
            has_more
        });
        taken
    }
}

impl Appendable for Inbox {
    fn appender(&self, interval: Duration) -> Box<dyn Appender> {
        Box::new(InboxAppender::new(self, interval))
    }
}

impl PackedSink for Inbox {
    fn packed_appender(&self, interval: Duration) -> Box<dyn PackedAppender> {
        Box::new(InboxAppender::new(self, interval))
    }
}

struct InboxAppender {
    inbox: Inbox,
    /// Assigned with the first run.
    id: Option<u64>,
    interval_ms: u32,
    held: usize,
}

impl InboxAppender {
    fn new(inbox: &Inbox, interval: Duration) -> InboxAppender {
        let fitting = INTERVALS_MS.into_iter().rfind(|ms| u128::from(*ms) <= interval.as_millis());
        InboxAppender {
            inbox: inbox.clone(),
            id: None,
            interval_ms: fitting.unwrap_or(INTERVALS_MS[0]),
            held: 0,
        }
    }
}

impl Appender for InboxAppender {
    fn append(&mut self, series: &SeriesList, values: &[f64]) -> Result<(), AppendError> {
        self.append_packed(&series.clone().into(), values)
    }
}

impl PackedAppender for InboxAppender {
    fn append_packed(&mut self, series: &PackableSeries, values: &[f64]) -> Result<(), AppendError> {
        let run = Run { interval_ms: self.interval_ms, series: series.clone(), values: values.to_vec() };
        let mut queues = self.inbox.queues();
        if self.id.is_none() && queues.open >= SOURCES_MAX {
            return Err(AppendError::Sources(SOURCES_MAX));
        }

        self.inbox.0.quota.resize(self.held, series.len())?;
        self.held = series.len();

        let id = *self.id.get_or_insert_with(|| {
            queues.open += 1;
            queues.next_id += 1;
            queues.next_id
        });
        let runs = &mut queues.by_source.entry(id).or_default().runs;
        if runs.len() >= QUEUED_MAX {
            runs.pop_front();
        }

        runs.push_back(run);
        Ok(())
    }
}

impl Drop for InboxAppender {
    fn drop(&mut self) {
        let Some(id) = self.id else { return };
        self.inbox.0.quota.resize(self.held, 0).ok();
        let mut queues = self.inbox.queues();
        queues.open -= 1;
        if !queues.is_stopping {
            queues.by_source.entry(id).or_default().is_closed = true;
        }
    }
}

/// What the application sources have cost, which extends the agent's budget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Load {
    /// Runs so far.
    pub runs: u64,
    /// Samples so far.
    pub samples: u64,
    /// The most series at any time, because freed memory is seldom returned to the system.
    pub series_peak: u64,
    /// Samples so far of the cgroup and systemd collectors, and the most series of either.
    collector_samples: u64,
    collector_series_peak: u64,
    /// CPU time of the receiver's thread.
    pub receiver_cpu: Duration,
    /// CPU time of the dependency map's thread.
    map_cpu: Duration,
    /// CPU time of the threads that collect and send logs.
    log_cpu: Duration,
}

impl Load {
    /// Counts a run of the cgroup or systemd collector, so that many containers do not slow down host sampling.
    pub(crate) fn add_collector_run(&mut self, series: u64) {
        self.collector_samples += series;
        self.collector_series_peak = self.collector_series_peak.max(series);
    }

    /// A generous allowance of CPU time, with a TLS handshake for each run.
    pub(crate) fn cpu(&self) -> Duration {
        Duration::from_micros(self.runs * 2_000 + self.samples * 3 + self.collector_samples * 15)
            + self.receiver_cpu
            + self.map_cpu
            + self.log_cpu
    }

    /// A generous allowance of memory.
    pub(crate) fn bytes(&self) -> u64 {
        (self.series_peak + self.collector_series_peak) * 3_072
            + if self.log_cpu.is_zero() { 0 } else { 64 << 20 }
    }
}

/// The sampling thread's side: the slots and groups of every source.
#[derive(Debug, Default)]
pub(super) struct Sources {
    pub inbox: Inbox,
    pub load: Load,
    sources: HashMap<u64, Source>,
    pushed: pushed::PushedSeries,
    /// Slots whose stale marker was in the previous round.
    stale: Vec<u32>,
    /// Groups without series, and those that are empty after this round.
    free: Vec<u32>,
    closing: Vec<u32>,
}

#[derive(Debug, Default)]
struct Source {
    series: PackableSeries,
    /// For each series, its slot and the position of its group in `groups`.
    places: Vec<(u32, u32)>,
    /// Each group and its number of series.
    groups: Vec<(u32, usize)>,
}

impl Sources {
    /// Moves the queued runs into the round that is about to close.
    pub(crate) fn drain(&mut self, table: &mut SeriesTable, groups: &mut Arc<[GroupInfo]>) {
        for slot in self.stale.drain(..) {
            table.end_unrecorded(slot);
        }

        self.free.append(&mut self.closing);
        let mut added = Vec::new();
        let runs = self.inbox.take();
        self.reserve(&runs, table);

        for (id, run) in runs {
            let mut source = self.sources.remove(&id).unwrap_or_default();
            let is_closed = run.is_none();

            let run =
                run.unwrap_or(Run { interval_ms: 0, series: PackableSeries::default(), values: Vec::new() });
            if !source.series.is_same(&run.series) {
                let mut new_group = || group(&mut self.free, groups, &mut added, run.interval_ms);
                source.change(run.series, table, &mut self.stale, &mut new_group);
            }

            for ((slot, _), value) in source.places.iter().zip(&run.values) {
                table.set(*slot, value.to_bits().cast_signed());
            }

            for (group, _) in &source.groups {
                table.mark_sampled(*group);
            }

            self.load.runs += 1;
            self.load.samples += run.values.len() as u64;

            match is_closed {
                true => self.closing.extend(source.groups.iter().map(|(group, _)| group)),
                false => drop(self.sources.insert(id, source)),
            }
        }

        let pushed = {
            let mut queues = self.inbox.queues();
            self.load.receiver_cpu = queues.receiver_cpu;
            self.load.log_cpu = queues.log_cpu;
            self.load.map_cpu = queues.map_cpu;
            queues.pushed.take(|spec| self.pushed.is_waiting(spec))
        };
        self.load.samples += pushed.len() as u64;

        let mut new_group = || group(&mut self.free, groups, &mut added, PUSHED_INTERVAL_MS);
        self.closing.extend(self.pushed.apply(pushed, table, &mut self.stale, &mut new_group));
        let series = self.sources.values().map(|source| source.places.len()).sum::<usize>();
        let series = (series + self.pushed.len()) as u64;
        self.load.series_peak = self.load.series_peak.max(series);

        if !added.is_empty() {
            *groups = groups.iter().cloned().chain(added).collect();
        }
    }

    /// Allocates what outlives the round before any labels are unpacked. The allocator can return their memory to the
    /// system only if nothing lies above it.
    fn reserve(&mut self, runs: &[(u64, Option<Run>)], table: &mut SeriesTable) {
        let mut added = 0;
        for (id, run) in runs {
            let places = &mut self.sources.entry(*id).or_default().places;
            let more = run.as_ref().map_or(0, |run| run.series.len().saturating_sub(places.len()));
            places.reserve(more);
            added += more;
        }
        table.reserve(added);
    }
}

/// Reuses a free group with this interval, or adds one.
fn group(free: &mut Vec<u32>, known: &[GroupInfo], added: &mut Vec<GroupInfo>, interval_ms: u32) -> u32 {
    if let Some(at) = free.iter().position(|group| known[*group as usize].interval_ms == interval_ms) {
        return free.swap_remove(at);
    }
    let group = (known.len() + added.len()) as u32;
    added.push(GroupInfo { group, collector: "application".into(), interval_ms, class: SeriesClass::Other });
    group
}

impl Source {
    /// Registers the series that are new in the list, and marks the missing ones as stale.
    fn change(
        &mut self,
        series: PackableSeries,
        table: &mut SeriesTable,
        stale: &mut Vec<u32>,
        new_group: &mut dyn FnMut() -> u32,
    ) {
        let old_series = std::mem::replace(&mut self.series, series).list();
        let mut old: HashMap<&SeriesSpec, (u32, u32)> = HashMap::with_capacity(old_series.len());

        // A duplicate must not leak its slot.
        let mut gone: Vec<(u32, u32)> = old_series
            .iter()
            .zip(self.places.drain(..))
            .filter_map(|(spec, place)| old.insert(spec, place))
            .collect();

        for spec in self.series.list().iter() {
            self.places.push(old.remove(spec).unwrap_or_else(|| {
                let at = self.groups.iter().position(|(_, count)| *count < GROUP_SERIES_MAX);
                let at = at.unwrap_or_else(|| {
                    self.groups.push((new_group(), 0));
                    self.groups.len() - 1
                });
                self.groups[at].1 += 1;
                (table.begin_unrecorded(self.groups[at].0, spec.clone()), at as u32)
            }));
        }

        gone.extend(old.into_values());
        for (slot, at) in gone {
            table.set(slot, STALE_BITS.cast_signed());
            self.groups[at as usize].1 -= 1;
            stale.push(slot);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::Round;
    use quorate_common::appender::series;
    use quorate_common::model::label::Labels;

    #[derive(Default)]
    struct Rig {
        sources: Sources,
        table: SeriesTable,
        groups: Arc<[GroupInfo]>,
    }

    impl Rig {
        fn round(&mut self) -> Round {
            self.sources.drain(&mut self.table, &mut self.groups);
            self.table.close(crate::testing::at(0), 1000, self.groups.clone(), &[])
        }

        fn appender(&self) -> Box<dyn Appender> {
            self.sources.inbox.appender(Duration::from_secs(15))
        }
    }

    fn list(numbers: std::ops::Range<usize>) -> SeriesList {
        numbers.map(|number| series(format!("m{number}").into(), Labels::default())).collect()
    }

    fn bits(values: &[f64]) -> Vec<i64> {
        values.iter().map(|value| value.to_bits().cast_signed()).collect()
    }

    const STALE: f64 = f64::from_bits(STALE_BITS);

    #[test]
    fn a_missing_series_gets_a_stale_marker_and_is_then_retired() {
        let mut rig = Rig::default();
        let mut appender = rig.appender();
        appender.append(&list(0..2), &[1.0, 2.0]).unwrap();
        appender.append(&list(1..3), &[3.0, 4.0]).unwrap();
        let round = rig.round();
        assert_eq!((round.registered.len(), round.sampled, round.cells), (2, vec![0], bits(&[1.0, 2.0])));
        assert_eq!(round.groups[0].interval_ms, 5_000);
        let round = rig.round();
        assert_eq!((round.retired, round.cells), (vec![], bits(&[STALE, 3.0, 4.0])));
        let round = rig.round();
        assert_eq!((round.retired, round.sampled), (vec![0], vec![]));
        drop(appender);
        assert_eq!(rig.round().cells[1..], bits(&[STALE, STALE]));
        rig.appender().append(&list(7..8), &[5.0]).unwrap();
        let round = rig.round();
        assert_eq!((round.retired.len(), round.groups.len()), (2, 1), "the group is reused");
        assert_eq!(round.cells[round.registered[0].slot as usize], bits(&[5.0])[0]);
    }

    #[test]
    fn packing_a_list_changes_no_series() {
        let mut rig = Rig::default();
        let mut appender = rig.sources.inbox.packed_appender(Duration::from_secs(15));
        let mut round = |series: PackableSeries, values: &[f64]| {
            appender.append_packed(&series, values).unwrap();
            let round = rig.round();
            let names: Vec<_> = round.registered.iter().map(|new| new.spec.to_string()).collect();
            (names.join(" "), round.cells)
        };
        let packed = |numbers| PackableSeries::packed(list(numbers).iter());
        assert_eq!(round(packed(0..2), &[1.0, 2.0]), ("m0 m1".into(), bits(&[1.0, 2.0])));
        assert_eq!(round(list(0..2).into(), &[3.0, 4.0]), (String::new(), bits(&[3.0, 4.0])));
        assert_eq!(round(packed(1..3), &[5.0, 6.0]), ("m2".into(), bits(&[STALE, 5.0, 6.0])));
    }

    #[test]
    fn a_large_source_spans_groups_and_one_over_the_quota_fails_alone() {
        let mut rig = Rig::default();
        rig.sources.inbox.set_limit(20_000);
        let (mut large, mut late) = (rig.appender(), rig.appender());
        large.append(&list(0..20_000), &vec![1.0; 20_000]).unwrap();
        assert!(matches!(late.append(&list(0..100), &[1.0; 100]), Err(AppendError::Quota { .. })));
        late.append(&list(0..5), &[0.0; 5]).unwrap();
        assert_eq!(rig.round().sampled, [0, 1, 2]);
        drop(large);
        late.append(&list(0..100), &[1.0; 100]).unwrap();
    }
}
