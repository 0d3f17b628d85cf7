//! The sample windows of a writer that is not a node: remote write, recording rules or the aggregator's own checks.
//! Its series have their own timestamps, so each has its own window.
//!
//! A series is read from the store when it is new, got a late sample, or did not fit in memory. It is dropped once it
//! has no samples in its range, so memory follows the live series.

use super::memory::{MemoryPool, Reservation};
use super::plan::{Retention, Term};
use super::prefetched::{Prefetcher, label_bytes};
use super::sample_collector::{Interest, SampleCollector};
use super::sample_window::SampleWindow;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_promql::LabelSet;
use quorate_query::selector::{Owner, seen};
use quorate_query::tsdb_source::{begin_of, plain};
use quorate_tsdb::{Observer, Select, SeriesId, UnframedSample};
use std::collections::HashSet;
use std::sync::Arc;

/// Series that are read from the store at once.
const BATCH: usize = 256;

/// One writer's collector and series.
#[derive(Debug)]
pub(crate) struct WriterState {
    id: NodeId,
    collector: Arc<SampleCollector>,
    /// Sorted by ID.
    series: Vec<Series>,
    /// The last evaluation time; `None` if the series must be selected and read again.
    at_ms: Option<i64>,
    /// The memory of the samples that were last collected.
    buffer_bytes: usize,
    memory: Reservation,
}

#[derive(Debug)]
struct Series {
    id: SeriesId,
    spec: SeriesSpec,
    /// The terms that select it.
    terms: Vec<usize>,
    retention: Retention,
    labels: Option<LabelSet>,
    /// `None` if it must be read from the store.
    window: Option<SampleWindow>,
}

impl WriterState {
    /// Creates empty state for a writer.
    pub(crate) fn new(id: NodeId, pool: &MemoryPool) -> WriterState {
        let (collector, series, at_ms, buffer_bytes) = Default::default();
        WriterState { id, collector, series, at_ms, buffer_bytes, memory: pool.reservation() }
    }

    /// Appends the collected samples and selects new series. Returns `None` if the store does not support observers.
    pub(crate) fn update(&mut self, terms: &[Term], store: &dyn Select, at_ms: i64) -> Option<()> {
        let collected = self.collector.take();
        let owner = Owner::Writer(self.id);
        self.buffer_bytes = size_of_val(&*collected.samples);

        if self.at_ms.replace(at_ms).is_none_or(|before| at_ms < before) || collected.is_lost {
            // Subscribe before selecting, so that no series is missed.
            self.collector.reset();
            let observer: Arc<dyn Observer> = self.collector.clone();
            store.listen(self.id, &observer)?;
            self.series.clear();
            self.select(terms, |term| term.select(store, owner, at_ms), &|_| true);
            return Some(());
        }

        let mut new: HashSet<SeriesId> = collected.new.into_iter().collect();
        self.append(collected.samples, at_ms, &mut new);

        if new.is_empty() {
            return Some(());
        }

        if store.has_many_ended(self.id) {
            self.add_by_id(terms, store, new);
        } else {
            self.select(terms, |term| term.selector.select(store, owner), &|id| new.contains(&id));
        }
        Some(())
    }

    /// Adds the matching series of `new`. A search by time would skip one with only old samples, and the collector
    /// reports each series only once.
    fn add_by_id(&mut self, terms: &[Term], store: &dyn Select, mut new: HashSet<SeriesId>) {
        // Decoding an archived series is slow, and most rules read none of a writer's metrics.
        let has_metric = |name: &str| store.any(self.id, (name, &[]), &|_| true);
        let selectors = terms.iter().filter(|term| term.is_active).map(|term| &term.selector);
        let selectors: Vec<_> =
            selectors.filter(|it| it.selection().metric().is_none_or(has_metric)).collect();
        if selectors.is_empty() {
            return;
        }

        let known = std::mem::take(&mut self.series);
        let owner = Owner::Writer(self.id);
        new.retain(|id| known.binary_search_by_key(id, |series| series.id).is_err());

        let specs = new.into_iter().flat_map(|id| store.series_from(owner.id(), id, 1).0);
        let specs: Vec<_> =
            specs.filter(|(_, spec)| selectors.iter().any(|it| it.matches_series(owner, spec))).collect();
        self.select(
            terms,
            |term| {
                specs.iter().filter(|(_, spec)| term.selector.matches_series(owner, spec)).cloned().collect()
            },
            &|_| true,
        );

        self.series.extend(known);
        self.series.sort_by_key(|series| series.id);
    }

    /// Appends samples. Adds the series that were dropped since their collection to `new`.
    fn append(&mut self, mut samples: Vec<UnframedSample>, at_ms: i64, new: &mut HashSet<SeriesId>) {
        // A request may carry a series' samples in any order.
        samples.sort_by_key(|one| (one.id, one.sample.at));
        let mut all = self.series.iter_mut().peekable();
        for UnframedSample { id, sample } in samples {
            while all.next_if(|series| series.id < id).is_some() {}
            let Some(series) = all.peek_mut().filter(|series| series.id == id) else {
                new.insert(id);
                continue;
            };
            // For a late sample, only the store knows whether an earlier one at that time takes precedence.
            let row = (sample.at.as_millis(), &[plain(sample.value)][..]);
            series.window.take_if(|window| !window.push(row, at_ms));
        }
    }

    /// Adds the selected series that are new, and drops those that the store no longer has.
    fn select(
        &mut self,
        terms: &[Term],
        find: impl Fn(&Term) -> Vec<(SeriesId, SeriesSpec)>,
        is_new: &dyn Fn(SeriesId) -> bool,
    ) {
        let mut selected = Vec::new();
        for (place, term) in terms.iter().enumerate().filter(|(_, term)| term.is_active) {
            selected.extend(find(term).into_iter().map(|(id, spec)| (id, place, term.retention, spec)));
        }

        selected.sort_by_key(|(id, ..)| *id);
        let mut before = std::mem::take(&mut self.series).into_iter().peekable();
        for own in selected.chunk_by(|one, next| one.0 == next.0) {
            let Some((id, _, _, spec)) = own.first() else { continue };
            while before.next_if(|series| series.id < *id).is_some() {}
            let new = || Series {
                id: *id,
                spec: spec.clone(),
                terms: own.iter().map(|(_, term, ..)| *term).collect(),
                retention: own.iter().fold(Retention::default(), |all, (_, _, one, _)| all.union(*one)),
                labels: None,
                window: None,
            };
            self.series.extend(before.next_if(|series| series.id == *id).or_else(|| is_new(*id).then(new)));
        }

        self.series.shrink_to_fit();
    }

    /// Passes every series to `prefetcher`, and keeps those that fit in memory. Returns whether this state fits.
    pub(crate) fn prefetch(
        &mut self,
        store: &dyn Select,
        at_ms: i64,
        prefetcher: &mut Prefetcher<'_>,
    ) -> bool {
        let unread = store.unread();
        let mut ended = false;
        let mut bytes = self.collector.bytes() + self.buffer_bytes + size_of_val(&*self.series);
        for batch in self.series.chunks_mut(BATCH) {
            if prefetcher.is_late() {
                break;
            }

            read(store, self.id, &self.collector, batch, at_ms);
            for series in batch.iter_mut() {
                if let Some(window) = &mut series.window {
                    window.expire(at_ms);
                }
                if series.has_ended() {
                    self.collector.set([series.id].into_iter(), Interest::Unknown);
                    ended = true;
                } else if series.labels.is_none() {
                    series.labels = Some(LabelSet::new(seen(Owner::Writer(self.id), &series.spec)));
                }
            }

            let own: usize = batch.iter().map(Series::bytes).sum();
            let is_kept = self.memory.grow_to(bytes + own);
            for Series { terms, labels, window, .. } in batch.iter() {
                let Some((labels, window)) = labels.as_ref().zip(window.as_ref()) else { continue };
                for term in terms {
                    prefetcher.add(*term, labels, &prefetcher.view(*term, window), 0, is_kept);
                }
            }

            if is_kept {
                bytes += own;
                continue;
            }

            let live = batch.iter_mut().filter(|series| !series.has_ended());
            self.collector.set(live.map(Series::release), Interest::Ignored);
        }

        if ended {
            self.series.retain(|series| !series.has_ended());
            self.series.shrink_to_fit();
        }

        self.collector.set_limit(bytes - self.buffer_bytes);
        self.memory.resize(bytes) && store.unread() == unread
    }
}

/// Reads the series that have no window.
fn read(store: &dyn Select, writer: NodeId, collector: &SampleCollector, batch: &mut [Series], at_ms: i64) {
    let mut missing: Vec<&mut Series> = batch.iter_mut().filter(|series| series.window.is_none()).collect();
    missing.sort_by_key(|series| series.retention);
    for alike in missing.chunk_by_mut(|one, next| one.retention == next.retention) {
        let Some(retention) = alike.first().map(|series| series.retention) else { continue };
        let ids: Vec<SeriesId> = alike.iter().map(|series| series.id).collect();
        // Collect before reading, so that no sample is missed.
        collector.set(ids.iter().copied(), Interest::Wanted);
        let from = begin_of(at_ms.saturating_sub(retention.back_ms));
        for (series, list) in alike.iter_mut().zip(store.samples(writer, &ids, from, WallTime(i64::MAX))) {
            series.window = Some(SampleWindow::read(retention, &[list], at_ms));
        }
    }
}

impl Series {
    fn has_ended(&self) -> bool {
        self.window.as_ref().is_some_and(SampleWindow::is_empty)
    }

    /// Frees its samples and labels.
    fn release(&mut self) -> SeriesId {
        self.window = None;
        self.labels = None;
        self.id
    }

    /// The memory that it points to.
    fn bytes(&self) -> usize {
        let window = self.window.as_ref().map_or(0, SampleWindow::bytes);
        window + self.labels.as_ref().map_or(0, label_bytes) + size_of_val(&*self.terms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fast_path::plan::Keep;
    use quorate_common::model::label::Labels;
    use quorate_query::selector::Selector;
    use quorate_tsdb::Append;
    use quorate_tsdb::db::Db;
    use quorate_tsdb::owner::series;

    #[test]
    fn adds_each_matching_series_once_in_id_order() {
        let (store, writer) = (Db::default(), NodeId(-1));
        let ids = ["a", "b", "c"].map(|name| store.intern(writer, &series(name.into(), Labels::default())));
        let selector = Selector::parse(r#"{__name__=~"a|c"}"#).unwrap();
        let terms =
            [Term { selector, retention: Retention { back_ms: 1, keep: Keep::All }, is_active: true }];
        let mut state = WriterState::new(writer, &MemoryPool::default());
        state.add_by_id(&terms, &store, HashSet::from([ids[0]]));
        state.add_by_id(&terms, &store, HashSet::from(ids));
        assert_eq!(state.series.iter().map(|it| it.id).collect::<Vec<_>>(), [ids[0], ids[2]]);
    }
}
