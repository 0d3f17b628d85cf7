//! Caches recently read samples, for the repeated queries that [`results`] cannot serve, such as instant queries.
//!
//! ```text
//!   selection ── cached for these nodes, data version and range? ──► slice of the entry
//!                    │ no                             ▲
//!                    ▼                                │ cached, if it was requested before
//!                  store ── whole hours, on the second request ──► series
//! ```
//!
//! Data that may still grow is not served from the cache: each frame changes its node's data version, and newer samples
//! are read from the store and appended to the cached ones. Past data stays valid until it is revised.

mod instant;
pub mod results;
mod streamed;

pub(crate) use streamed::StreamSize;

use crate::latest::current;
use crate::selector::{Owner, Selector, owners};
use crate::tsdb_source::TsdbSource;
use hashlink::LinkedHashMap;
use quorate_common::memory;
use quorate_common::model::node::{Member, NodeId};
use quorate_promql::{Budget, Error, Overrun, Run, Sample, Selection, SharedSeries, Source, SourceSeries};
use quorate_tsdb::DataVersion;
use quorate_tsdb::latest::Live;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Total cache size.
const BYTES_MAX: usize = 128 << 20;
/// Maximum selections tracked, with or without cached samples.
const SELECTIONS_MAX: usize = 1_024;
/// Reads are widened to whole hours, the span of a file, up to this many samples.
const WIDE_SAMPLES_MAX: usize = 4 << 20;
const HOUR_MS: i64 = 3_600_000;
/// The longest tail that is read from the store and appended to a cached range.
const FRESH_MS: i64 = 300_000;
/// For shorter ranges, reading everything is as fast.
const LONG_MS: i64 = 4 * FRESH_MS;
/// Estimated size of a series' labels.
const LABELS_BYTES: usize = 512;

/// The read cache, shared by all queries.
#[derive(Default)]
pub struct Held(Mutex<CacheEntries>);

#[derive(Default)]
struct CacheEntries {
    /// By selection, least recently used first.
    reads: LinkedHashMap<String, Arc<Read>>,
    bytes: usize,
    is_disabled: bool,
}

/// The data version of every owner that a selection can match, sorted by ID.
type Editions = Vec<(NodeId, DataVersion)>;

/// The cache entry of a selection.
struct Read {
    members: Arc<[Member]>,
    /// `None` if the entry only records that the selection was requested.
    editions: Option<Editions>,
    from_ms: i64,
    to_ms: i64,
    /// The number of samples read.
    samples: usize,
    /// The number of series that they belong to.
    width: usize,
    /// Sorted by labels; `None` if the samples are not cached.
    series: Option<Vec<SharedSeries>>,
    /// How often it was streamed with series that are not a node's.
    written_streams: usize,
}

/// A query source that puts the cache in front of the store.
pub struct CachingSource<'a> {
    /// The store.
    pub stored: TsdbSource<'a>,
    /// The same nodes as in `stored`.
    pub members: &'a Arc<[Member]>,
    /// The cache.
    pub held: &'a Held,
    /// The latest values.
    pub live: &'a Live,
}

impl Source for CachingSource<'_> {
    fn select(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        let found = self.share(selection, from_ms, to_ms, budget)?;
        Ok(found.into_iter().map(|(labels, samples)| (labels, samples.to_vec())).collect())
    }

    fn share(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        let key = format!("{selection:?}");
        let before = self.held.get(&key);

        // Finding the series' owners costs as much as reading them, so defer it to the second request.
        if before.is_none() && budget.is_in_memory() {
            return self.note(key, None, selection, (from_ms, to_ms), budget);
        }

        let selector = Selector::from(selection.clone());
        self.stored.may_search(&selector, budget)?;

        let editions = self.editions(&selector);
        let solid = |read: Arc<Read>| Some((self.solid_ms(&read, editions.as_deref())?, read));
        let Some((solid_ms, before)) = before.and_then(solid) else {
            return self.note(key, editions, selection, (from_ms, to_ms), budget);
        };

        if !is_worth_keeping(solid_ms, (from_ms, to_ms)) {
            return self.stored.share(selection, from_ms, to_ms, budget);
        }
        if let Some(found) = self.recall(solid_ms, &before, selection, (from_ms, to_ms), budget) {
            return found;
        }

        let (first_ms, last_ms) = before.widened(from_ms, to_ms);
        let unread = self.stored.store.unread();

        let series = match self.stored.share(selection, first_ms, last_ms, &mut budget.beside()) {
            // Widening must not fail a query that is within its limits. In-memory queries are retried on the slow path.
            Err(Error::Overrun(Overrun::Samples(_) | Overrun::Series(..) | Overrun::Bytes(_)))
                if !budget.is_in_memory() && (first_ms, last_ms) != (from_ms, to_ms) =>
            {
                return self.stored.share(selection, from_ms, to_ms, budget);
            }
            series => series?,
        };
        let found = cut(&series, from_ms, to_ms, budget)?;
        let members = self.members.clone();
        let samples = count(&series);
        let width = series.len();

        // Do not cache after a read error: the next read may succeed.
        let series = (self.stored.store.unread() == unread).then_some(series);
        let read = Read { editions, samples, width, series, ..Read::new(members, (first_ms, last_ms)) };
        self.held.put(key, read);
        Ok(found)
    }

    fn last(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        let selector = Selector::from(selection.clone());
        match current(&self.stored, self.live, &selector, (from_ms, to_ms), budget) {
            Some(found) => Ok(found?.into_iter().map(|(labels, own)| (labels, own.into())).collect()),
            None if self.stored.has_many_ended() => {
                self.last_among_archived(&selector, (from_ms, to_ms), budget)
            }
            None => self.share(selection, from_ms, to_ms, budget),
        }
    }
}

impl CachingSource<'_> {
    /// Reads from the store, and records only that the selection was requested.
    fn note(
        &self,
        key: String,
        editions: Option<Editions>,
        selection: &Selection,
        (from_ms, to_ms): (i64, i64),
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        let series = self.stored.share(selection, from_ms, to_ms, budget)?;
        let members = self.members.clone();
        let samples = count(&series);
        self.held.put(
            key,
            Read { editions, samples, width: series.len(), ..Read::new(members, (from_ms, to_ms)) },
        );
        Ok(series)
    }

    /// Serves from the cache, plus a short tail from the store if needed.
    fn recall(
        &self,
        solid_ms: i64,
        read: &Read,
        selection: &Selection,
        (from_ms, to_ms): (i64, i64),
        budget: &mut Budget<'_>,
    ) -> Option<Result<Vec<SharedSeries>, Error>> {
        let series = read.series.as_ref()?;
        if read.from_ms > from_ms {
            return None;
        }

        let known_ms = read.to_ms.min(solid_ms);
        if to_ms <= known_ms {
            return Some(cut(series, from_ms, to_ms, budget));
        }
        let is_little = from_ms <= known_ms && to_ms.saturating_sub(known_ms) <= FRESH_MS;
        is_little.then(|| {
            let past = cut(series, from_ms, known_ms, budget)?;
            Ok(join(past, self.stored.share(selection, known_ms + 1, to_ms, budget)?))
        })
    }

    /// The time up to which an entry is still valid, given the current data versions; `None` if past data changed.
    fn solid_ms(&self, read: &Read, editions: Option<&[(NodeId, DataVersion)]>) -> Option<i64> {
        let is_known = Arc::ptr_eq(&read.members, self.members) || read.members == *self.members;
        let then = read.editions.as_ref()?;
        let now = editions.filter(|now| is_known && now.len() == then.len())?;
        let until = |((was, old), (is, now)): (&(NodeId, DataVersion), &(NodeId, DataVersion))| {
            // An in-memory store resets the version of a node that it forgets.
            let is_same = was == is && now.revisions == old.revisions && now.frames >= old.frames;
            let has_grown = now.frames != old.frames;
            is_same.then(|| if has_grown { old.newest.as_millis().saturating_sub(1) } else { i64::MAX })
        };
        then.iter().zip(now).map(until).try_fold(i64::MAX, |least, until| Some(least.min(until?)))
    }

    /// The sorted data versions of all owners that can match, if the store knows them. A non-node writer counts only if
    /// it has a matching series: it has no labels to filter by, and the aggregator's own samples change constantly.
    fn editions(&self, selector: &Selector) -> Option<Editions> {
        let store = self.stored.store;
        let members = self.stored.members_for(selector);
        // Ruling out a node by its series would search all its ended ones. A further version is harmless.
        let is_large =
            |it: &Member| !selector.matches_node(it) && selector.may_match(it) && store.has_many_ended(it.id);
        let others = members.split(is_large).flat_map(|run| selector.nodes(store, run));
        let nodes = others.chain(members.iter().filter(|it| is_large(it))).map(Owner::Node);
        let fitting = nodes.chain(owners(&[], store).filter(|writer| selector.has_any(store, *writer)));
        let mut editions: Vec<_> =
            fitting.map(|owner| Some((owner.id(), store.edition(owner.id())?))).collect::<Option<_>>()?;
        editions.sort_unstable_by_key(|(id, _)| *id);
        Some(editions)
    }
}

impl Read {
    /// An entry that records only a request.
    fn new(members: Arc<[Member]>, (from_ms, to_ms): (i64, i64)) -> Read {
        Read {
            members,
            editions: None,
            from_ms,
            to_ms,
            samples: 0,
            width: 0,
            series: None,
            written_streams: 0,
        }
    }

    /// Widens a range to whole hours, unless that would read too many samples.
    fn widened(&self, from_ms: i64, to_ms: i64) -> (i64, i64) {
        let (first, last) = whole_hours(from_ms, to_ms);
        if self.samples_in(first, last) <= WIDE_SAMPLES_MAX as f64 { (first, last) } else { (from_ms, to_ms) }
    }

    /// Extrapolates the number of samples to another range.
    fn samples_in(&self, from_ms: i64, to_ms: i64) -> f64 {
        let length = |from: i64, to: i64| to.saturating_sub(from).saturating_add(1).max(1) as f64;
        self.samples as f64 / length(self.from_ms, self.to_ms) * length(from_ms, to_ms)
    }

    fn bytes(&self) -> usize {
        let held = self.series.as_ref();
        held.map_or(0, |series| self.samples * size_of::<Sample>() + series.len() * LABELS_BYTES)
    }
}

impl Held {
    /// A cache that stays empty.
    fn disabled() -> Held {
        Held(Mutex::new(CacheEntries { is_disabled: true, ..CacheEntries::default() }))
    }

    fn kept(&self) -> MutexGuard<'_, CacheEntries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn get(&self, key: &str) -> Option<Arc<Read>> {
        self.kept().reads.to_back(key).cloned()
    }

    /// Inserts an entry, evicting the least recently used.
    fn put(&self, key: String, read: Read) {
        let bytes = read.bytes();
        let mut kept = self.kept();
        if kept.is_disabled || bytes > bytes_max() / 2 {
            return;
        }

        // A key with a long list of values can be larger than its samples.
        let key_bytes = key.len();
        kept.bytes += key_bytes + bytes;
        kept.bytes -= kept.reads.insert(key, Arc::new(read)).map_or(0, |before| key_bytes + before.bytes());

        while (kept.bytes > bytes_max() || kept.reads.len() > SELECTIONS_MAX)
            && let Some((key, oldest)) = kept.reads.pop_front()
        {
            kept.bytes -= key.len() + oldest.bytes();
        }
    }
}

/// Whether a range has not changed, or is so long that reading only its tail saves time.
fn is_worth_keeping(solid_ms: i64, (from_ms, to_ms): (i64, i64)) -> bool {
    to_ms <= solid_ms || to_ms.saturating_sub(from_ms) >= LONG_MS
}

fn whole_hours(from_ms: i64, to_ms: i64) -> (i64, i64) {
    let floor = |ms: i64| ms.div_euclid(HOUR_MS).saturating_mul(HOUR_MS);
    (floor(from_ms), floor(to_ms).saturating_add(HOUR_MS - 1))
}

fn count(series: &[SharedSeries]) -> usize {
    series.iter().map(|(_, samples)| samples.len()).sum()
}

/// Slices series to a time range and drops empty ones. Copies nothing, but charges the budget in full.
fn cut(
    series: &[SharedSeries],
    from_ms: i64,
    to_ms: i64,
    budget: &mut Budget<'_>,
) -> Result<Vec<SharedSeries>, Error> {
    let mut found = Vec::with_capacity(series.len());
    let mut near = (0, 0);
    for (labels, samples) in series {
        let own: Run = samples.between((from_ms, to_ms), &mut near);
        if !own.is_empty() {
            found.push((labels.clone(), own));
        }
    }

    let samples = count(&found);
    budget.read(samples)?;
    budget.take(samples.saturating_mul(size_of::<Sample>()))?;
    budget.make(found.len(), 0)?;
    Ok(found)
}

/// Appends fresh samples to cached series. Both lists are sorted by labels.
fn join(past: Vec<SharedSeries>, fresh: Vec<SharedSeries>) -> Vec<SharedSeries> {
    let mut joined = Vec::with_capacity(past.len().max(fresh.len()));
    let mut fresh = fresh.into_iter().peekable();
    for (labels, samples) in past {
        while let Some(new) = fresh.next_if(|(other, _)| *other < labels) {
            joined.push(new);
        }
        let samples = match fresh.next_if(|(other, _)| *other == labels) {
            Some((_, later)) => samples.iter().chain(&*later).copied().collect::<Vec<_>>().into(),
            None => samples,
        };
        joined.push((labels, samples));
    }

    joined.extend(fresh);
    joined
}

fn bytes_max() -> usize {
    memory::share(48, BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::label::Labels;
    use quorate_common::model::node::MemberRole;
    use quorate_common::model::series::{CellForm, Metric, MetricKind, SeriesSpec};
    use quorate_common::model::time::WallTime;
    use quorate_promql::{Limits, Query};
    use quorate_tsdb::{Bucket, Resolution, Select, SeriesId};
    use std::sync::atomic::{AtomicUsize, Ordering};

    const MINUTE_MS: i64 = 60_000;
    /// A non-node writer with a different metric, whose data version always changes.
    const WRITER: NodeId = NodeId(-1);

    /// A series with one sample per minute, which counts its reads.
    #[derive(Default)]
    struct Minutes {
        edition: Mutex<DataVersion>,
        reads: AtomicUsize,
        asked: AtomicUsize,
        /// This many initial reads report a read error.
        failing: usize,
    }

    impl Minutes {
        fn change(&self, change: impl Fn(&mut DataVersion)) {
            change(&mut self.edition.lock().unwrap());
        }
    }

    impl Select for Minutes {
        fn find(&self, node: NodeId, matches: &dyn Fn(&SeriesSpec) -> bool) -> Vec<(SeriesId, SeriesSpec)> {
            let name = if node == WRITER { "y" } else { "x" };
            let metric = Metric { name: name.into(), kind: MetricKind::Gauge, form: CellForm::COUNT };
            let spec = SeriesSpec { metric, labels: Labels::default() };
            if matches(&spec) { vec![(SeriesId(0), spec)] } else { Vec::new() }
        }

        fn samples(
            &self,
            _: NodeId,
            _: &[SeriesId],
            from: WallTime,
            to: WallTime,
        ) -> Vec<Vec<quorate_tsdb::Sample>> {
            self.reads.fetch_add(1, Ordering::Relaxed);
            let newest = self.edition.lock().unwrap().newest.min(to);
            let times = (0..=newest.0).step_by(60_000_000_000).map(WallTime).filter(|at| *at >= from);
            vec![times.map(|at| quorate_tsdb::Sample { at, value: 1.0 }).collect()]
        }

        fn rolled(
            &self,
            _: NodeId,
            _: &[SeriesId],
            _: Resolution,
            _: WallTime,
            _: WallTime,
        ) -> Vec<Vec<Bucket>> {
            Vec::new()
        }

        fn edition(&self, node: NodeId) -> Option<DataVersion> {
            let revisions = self.asked.fetch_add(1, Ordering::Relaxed) as u64;
            let restless = DataVersion { revisions, ..DataVersion::default() };
            Some(if node == WRITER { restless } else { *self.edition.lock().unwrap() })
        }

        fn unread(&self) -> u64 {
            self.reads.load(Ordering::Relaxed).min(self.failing) as u64
        }

        fn writers(&self) -> Vec<NodeId> {
            vec![WRITER]
        }
    }

    fn members() -> Arc<[Member]> {
        let (id, role) = (NodeId(1), MemberRole::Voter);
        let (name, cluster) = ("n1".parse().unwrap(), "c".into());
        [Member { id, name, cluster, role, zone: None, weight: 1, maintenance: None, barred: None }].into()
    }

    #[test]
    fn caches_past_data_until_it_changes() {
        let (store, members, held) = (Minutes::default(), members(), Held::default());
        let newest = |minute: i64| WallTime(minute * MINUTE_MS * 1_000_000);
        store.change(|edition| edition.newest = newest(100));
        let (selection, _) = Query::parse("x").unwrap().selections().remove(0);
        let check = |minutes: (i64, i64), samples: usize, reads: usize| {
            let stored = TsdbSource { members: &members, store: &store };
            let source = CachingSource { stored, members: &members, held: &held, live: &Live::default() };
            let mut budget = Budget::new(Limits::default(), &|| None);
            let found = source.select(&selection, minutes.0 * MINUTE_MS, minutes.1 * MINUTE_MS, &mut budget);
            assert_eq!(
                found.unwrap().iter().map(|(_, own)| own.len()).sum::<usize>(),
                samples,
                "{minutes:?}"
            );
            assert_eq!(store.reads.load(Ordering::Relaxed), reads, "{minutes:?}");
        };
        check((5, 10), 6, 1);
        // The second request reads and caches the whole hour.
        check((6, 11), 6, 2);
        check((0, 59), 60, 2);
        check((50, 70), 21, 3);
        check((90, 119), 11, 3);
        store.change(|edition| (edition.frames, edition.newest) = (1, newest(101)));
        check((90, 99), 10, 3);
        check((90, 119), 12, 4);
        store.change(|edition| edition.revisions += 1);
        check((5, 10), 6, 5);
        // For a long range, only the tail is read again.
        check((0, 101), 102, 6);
        check((0, 101), 102, 6);
        store.change(|edition| (edition.frames, edition.newest) = (2, newest(103)));
        check((60, 103), 44, 7);
        check((60, 104), 44, 8);
        store.change(|edition| (edition.frames, edition.newest) = (3, newest(110)));
        check((60, 110), 51, 9);
        check((60, 110), 51, 9);
        // The node was forgotten and has written again.
        store.change(|edition| (edition.frames, edition.newest) = (1, newest(62)));
        check((60, 70), 3, 10);
    }

    #[test]
    fn instant_queries_cache_narrow_selections_of_archived_series() {
        use quorate_tsdb::{Append, UnframedSample};
        let store = quorate_tsdb::db::Db::default();
        for (second, value) in [(10, 1.0), (20, quorate_promql::cell::STALE)] {
            let sample = quorate_tsdb::Sample { at: WallTime(second * 1_000_000_000), value };
            let of_pod = |pod: i32| {
                let spec =
                    quorate_tsdb::owner::series("x".into(), Labels::new([("pod", pod.to_string())]).unwrap());
                UnframedSample { id: store.intern(WRITER, &spec), sample }
            };
            let class = quorate_common::model::series::SeriesClass::Other;
            store.put(WRITER, class, &(0..4_200).map(of_pod).collect::<Vec<_>>());
        }
        assert!(store.has_many_ended(WRITER));
        let (members, held, live) = (&Arc::<[Member]>::from([]), &Held::default(), &Live::default());
        let source = CachingSource { stored: TsdbSource { members, store: &store }, members, held, live };
        for (text, at_ms, series) in [("x{pod='7'}", 15_000, 1), ("x", 25_000, 0)] {
            let (selection, _) = Query::parse(text).unwrap().selections().remove(0);
            for _ in 0..4 {
                let found = source.last(&selection, 0, at_ms, &mut Budget::new(Limits::default(), &|| None));
                assert_eq!(found.unwrap().len(), series, "{text}");
            }
            let is_cached = held.get(&format!("{selection:?}")).is_some_and(|read| read.series.is_some());
            assert_eq!(is_cached, series == 1, "{text}");
        }
    }

    /// Requests the same ten minutes five times and returns the number of store reads.
    fn reads_of_five(store: &Minutes, limits: Limits) -> usize {
        store.change(|edition| edition.newest = WallTime(100 * MINUTE_MS * 1_000_000));
        let (members, held, live) = (&members(), &Held::default(), &Live::default());
        let source = CachingSource { stored: TsdbSource { members, store }, members, held, live };
        let (selection, _) = Query::parse("x").unwrap().selections().remove(0);
        for _ in 0..5 {
            let found = source.share(&selection, 1, 10 * MINUTE_MS, &mut Budget::new(limits, &|| None));
            assert_eq!(count(&found.unwrap()), 10);
        }
        store.reads.load(Ordering::Relaxed)
    }

    #[test]
    fn does_not_cache_incomplete_reads() {
        let reads = |failing| reads_of_five(&Minutes { failing, ..Minutes::default() }, Limits::default());
        assert_eq!([0, 3].map(reads), [2, 4]);
    }

    #[test]
    fn widening_does_not_exceed_limits() {
        assert!(reads_of_five(&Minutes::default(), Limits { samples_max: 20, ..Limits::default() }) >= 5);
    }

    #[test]
    fn joins_fresh_series_in_label_order() {
        let series = |name: &str, times: std::ops::Range<i64>| {
            let samples: Vec<_> = times.map(|at_ms| Sample { at_ms, value: 0.0 }).collect();
            (quorate_promql::LabelSet::new([("a", name)]), Run::from(samples))
        };
        let joined = join(
            vec![series("b", 0..2), series("d", 0..2)],
            vec![series("a", 2..3), series("c", 2..4), series("d", 2..5), series("e", 2..3)],
        );
        let reported: Vec<_> = joined.iter().map(|(labels, own)| (labels.get("a"), own.len())).collect();
        assert_eq!(reported, [("a", 1), ("b", 2), ("c", 2), ("d", 5), ("e", 1)]);
    }
}
