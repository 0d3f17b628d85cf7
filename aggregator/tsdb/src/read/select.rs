//! The read path: merges the head, raw blocks and rollups. Writers do not wait for reads.

use crate::block::store::BlockStore;
use crate::bucket::{roll, superseded};
use crate::db::Db;
use crate::engine::Engine;
use crate::head::scratch::Wait;
use crate::read::projection::Projection;
use crate::rollup::{BlockSet, Fresh, merged};
use crate::series::dictionary::View;
use crate::series::search::METRIC_LABEL;
use crate::{
    Bucket, DataVersion, Distinct, Exact, Observer, ReadPlan, Resolution, Sample, Search, Select, SeriesId,
    SessionLayout, StoreVersion,
};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{CellForm, SeriesClass, SeriesSpec};
use quorate_common::model::time::WallTime;
use std::any::Any;
use std::collections::{HashMap, HashSet};
use std::ops::RangeInclusive;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, PoisonError};

type Range = (WallTime, WallTime);
/// Matching series, in ID order.
type Found = Vec<(SeriesId, SeriesSpec)>;

/// The requested series of a node.
struct SeriesRequest<'a> {
    node: NodeId,
    series: &'a [SeriesId],
    /// The value encoding of each series.
    forms: Vec<CellForm>,
    /// The output position of each series.
    places: Projection,
}

impl Select for Db {
    fn find(&self, node: NodeId, matches: &dyn Fn(&SeriesSpec) -> bool) -> Vec<(SeriesId, SeriesSpec)> {
        self.view(node).map_or_else(Vec::new, |view| view.find(None, &[], matches))
    }

    fn series_from(&self, node: NodeId, first: SeriesId, limit: u32) -> (Found, SeriesId) {
        let Some(history) = self.get(node) else { return (Vec::new(), first) };
        let history = history.lock().unwrap_or_else(PoisonError::into_inner);
        let end = history.dictionary.next().0.min(first.0.saturating_add(limit));
        let view = history.dictionary.view();
        drop(history);
        let found = (first.0..end).map(SeriesId).filter_map(|id| Some((id, view.get(id)?)));
        (found.collect(), SeriesId(end))
    }

    fn writers(&self) -> Vec<NodeId> {
        let nodes = self.nodes.read().unwrap_or_else(PoisonError::into_inner);
        let mut writers: Vec<NodeId> = nodes.keys().copied().filter(|node| node.0 < 0).collect();
        writers.sort();
        writers
    }

    fn oldest(&self, node: NodeId) -> WallTime {
        let held =
            self.held(node, (WallTime(i64::MIN), WallTime(i64::MAX))).into_iter().map(|(first, _)| first);
        // Read blocks after the head, so that a concurrent seal hides nothing.
        let sealed = self.engine.iter().filter_map(|engine| engine.blocks.oldest());
        held.chain(sealed).min().unwrap_or(WallTime(i64::MAX))
    }

    fn thinned(&self, resolution: Option<Resolution>) -> WallTime {
        let Some(engine) = &self.engine else { return WallTime(i64::MIN) };
        let now = engine.clock.now().wall;
        self.deletions().thinned(&engine.config.across_jumps(&*engine.clock), resolution, now)
    }

    fn retained(&self, class: SeriesClass) -> WallTime {
        let Some(engine) = &self.engine else { return WallTime(i64::MIN) };
        let kept = engine.config.across_jumps(&*engine.clock).raw(class).duration();
        let by_age =
            engine.clock.now().wall.0.saturating_sub(i64::try_from(kept.as_nanos()).unwrap_or(i64::MAX));
        engine.blocks.boundaries().of_class(class).max(WallTime(by_age.max(0)))
    }

    fn deleted_until(&self) -> WallTime {
        self.engine.as_ref().map_or(WallTime(i64::MIN), |engine| engine.blocks.boundaries().samples())
    }

    fn attachment(&self) -> Option<&dyn Any> {
        self.attachment.get().map(|attachment| &**attachment as &dyn Any)
    }

    fn present(&self, node: NodeId, from: WallTime, to: WallTime) -> Option<HashSet<SeriesId>> {
        let mut present = HashSet::new();
        self.each_present(node, (from, to), |id| {
            present.insert(id);
        });
        Some(present)
    }

    fn unread(&self) -> u64 {
        self.engine.as_ref().map_or(0, |engine| {
            engine.blocks.unread() + engine.unread_scratch.load(Relaxed) + engine.spill.failed_reads()
        })
    }

    fn edition(&self, node: NodeId) -> Option<DataVersion> {
        let Some(history) = self.get(node) else { return Some(DataVersion::default()) };
        let history = history.lock().unwrap_or_else(PoisonError::into_inner);
        Some(history.edition())
    }

    fn version(&self) -> Option<StoreVersion> {
        Some(self.store_version())
    }

    fn changed_ms(&self, since: StoreVersion) -> Vec<RangeInclusive<i64>> {
        self.changes_since(since)
    }

    fn listen(&self, node: NodeId, listener: &Arc<dyn Observer>) -> Option<SessionLayout> {
        Some(self.with(node, |history| history.listen(listener)))
    }

    fn named(
        &self,
        node: NodeId,
        name: &str,
        matches: &dyn Fn(&SeriesSpec) -> bool,
    ) -> Vec<(SeriesId, SeriesSpec)> {
        self.view(node).map_or_else(Vec::new, |view| view.find(Some(name), &[], matches))
    }

    fn exact(
        &self,
        node: NodeId,
        (name, exact): (&str, &[Exact<'_>]),
        matches: &dyn Fn(&SeriesSpec) -> bool,
    ) -> Vec<(SeriesId, SeriesSpec)> {
        self.view(node).map_or_else(Vec::new, |view| view.find(Some(name), exact, matches))
    }

    fn search(&self, node: NodeId, search: Search<'_>, visit: &mut dyn FnMut(SeriesId, &SeriesSpec) -> bool) {
        // This kind of search tells metrics apart.
        let labels = search.distinct.map(|distinct| [distinct.labels, &[METRIC_LABEL]].concat());
        let distinct = search.distinct.zip(labels.as_deref()).map(|(own, labels)| Distinct { labels, ..own });
        self.search_series(node, Search { distinct, ..search }, None, visit);
    }

    fn search_present(
        &self,
        node: NodeId,
        search: Search<'_>,
        range: Option<Range>,
        visit: &mut dyn FnMut(SeriesId, &SeriesSpec) -> bool,
    ) {
        self.search_series(node, search, range, visit);
    }

    fn has_many_ended(&self, node: NodeId) -> bool {
        self.view(node).is_some_and(|view| view.archived() > crate::series::search::UNFILTERED_MAX)
    }

    fn is_indexed(&self, node: NodeId) -> bool {
        self.view(node).is_none_or(|view| view.is_indexed())
    }

    fn any(
        &self,
        node: NodeId,
        (name, exact): (&str, &[Exact<'_>]),
        matches: &dyn Fn(&SeriesSpec) -> bool,
    ) -> bool {
        self.view(node).is_some_and(|view| view.any(name, exact, matches))
    }

    fn named_of_each(
        &self,
        nodes: &[NodeId],
        (name, matches): (&str, &dyn Fn(&SeriesSpec) -> bool),
        show: &mut dyn FnMut(usize, &[(SeriesId, SeriesSpec)]),
    ) {
        // An identity cannot be reused while its view is held here.
        let mut known: HashMap<(usize, usize), (View, Found)> = HashMap::new();
        for (place, node) in nodes.iter().enumerate() {
            let Some(view) = self.view(*node) else { continue };
            let (_, found) = known.entry(view.identity()).or_insert_with(|| {
                let found = view.find(Some(name), &[], matches);
                (view, found)
            });
            if !found.is_empty() {
                show(place, found);
            }
        }
    }

    fn samples(&self, node: NodeId, series: &[SeriesId], from: WallTime, to: WallTime) -> Vec<Vec<Sample>> {
        let sealed = |blocks: &BlockStore, places: &_, lists: &mut [_]| {
            blocks.read(node, places, (from, to), lists);
            Some(())
        };
        self.gather(node, series, (from, to), Wait::Allowed, sealed).unwrap_or_default()
    }

    fn plan(&self, wanted: &[(NodeId, Vec<SeriesId>)], ranges: &[Range], max: u64) -> Option<ReadPlan<'_>> {
        Some(ReadPlan::new(self, wanted, ranges, max))
    }

    fn cached(
        &self,
        node: NodeId,
        series: &[SeriesId],
        from: WallTime,
        to: WallTime,
    ) -> Option<Vec<Vec<Sample>>> {
        self.gather(node, series, (from, to), Wait::Never, |blocks, places, lists| {
            blocks.read_cached(node, places, (from, to), lists)
        })
    }

    fn rolled(
        &self,
        node: NodeId,
        series: &[SeriesId],
        resolution: Resolution,
        from: WallTime,
        to: WallTime,
    ) -> Vec<Vec<Bucket>> {
        // Only whole buckets are returned.
        let first = resolution.floor(WallTime(from.0.saturating_add(resolution.length_ns() - 1)));
        let last = resolution.last(resolution.floor(to));
        let asked = SeriesRequest {
            node,
            series,
            forms: self.forms(node, series),
            places: series.iter().copied().collect(),
        };
        self.buckets(&asked, resolution, (first, last))
    }
}

impl Db {
    /// Merges head samples with those that `sealed` adds. `None` if `sealed` gives up.
    fn gather(
        &self,
        node: NodeId,
        series: &[SeriesId],
        (from, to): Range,
        wait: Wait,
        sealed: impl FnOnce(&BlockStore, &Projection, &mut [Vec<Sample>]) -> Option<()>,
    ) -> Option<Vec<Vec<Sample>>> {
        let mut samples: Vec<Vec<Sample>> = vec![Vec::new(); series.len()];
        let places: Projection = series.iter().copied().collect();
        let Some(history) = self.get(node) else { return Some(samples) };

        // Segments are shared, so the lock is held for the copying of a list and not for the decoding.
        let (segments, loose) = {
            let history = history.lock().unwrap_or_else(PoisonError::into_inner);
            (history.segments(from, to), history.piles.read(series, from, to))
        };
        for segment in &segments {
            match wait {
                Wait::Allowed => segment.read(&places, (from, to), &mut samples),
                Wait::Never => segment.read_cached(&places, (from, to), &mut samples)?,
            }
        }

        if let Some(engine) = &self.engine {
            sealed(&engine.blocks, &places, &mut samples)?;
        }

        // Append after sealed samples, so that the earlier of two writes to a timestamp wins.
        for (list, loose) in samples.iter_mut().zip(loose) {
            list.extend(loose);
        }

        Some(samples.into_iter().map(in_order).collect())
    }

    /// A node's series. They are searched without the head lock, which would block the session.
    pub(crate) fn view(&self, node: NodeId) -> Option<View> {
        let history = self.get(node)?;
        let history = history.lock().unwrap_or_else(PoisonError::into_inner);
        Some(history.dictionary.view())
    }

    /// Buckets from rollup blocks where they exist, and computed from finer data elsewhere.
    fn buckets(&self, asked: &SeriesRequest<'_>, resolution: Resolution, range: Range) -> Vec<Vec<Bucket>> {
        let mut lists = vec![Vec::new(); asked.series.len()];
        let mut fresh = self.held(asked.node, range);

        // Read blocks after the head, so that concurrently sealed data is seen twice rather than missed.
        if let Some(engine) = &self.engine {
            let sealed = BlockSet::new(engine.blocks.of(range.0, range.1, |_| true));
            fresh.extend(engine.fresh(asked.node, &sealed, resolution, range));
            let rolled = sealed.rolled(resolution, range.0, range.1);
            engine.blocks.read_rolled(rolled, asked.node, &asked.places, range, &mut lists);
        }

        for stretch in merged(resolution, fresh, range) {
            let parts = self.parts(asked, resolution, stretch);
            for ((list, parts), form) in lists.iter_mut().zip(parts).zip(&asked.forms) {
                list.extend(roll(resolution, *form, parts.into_iter()));
            }
        }

        lists.into_iter().map(superseded).collect()
    }

    /// The samples or finer buckets that make up this resolution.
    fn parts(&self, asked: &SeriesRequest<'_>, resolution: Resolution, range: Range) -> Vec<Vec<Bucket>> {
        match resolution {
            Resolution::Minute => {
                let samples = self.samples(asked.node, asked.series, range.0, range.1);
                samples.into_iter().map(|list| list.into_iter().map(Bucket::of).collect()).collect()
            }
            Resolution::Hour => self.buckets(asked, Resolution::Minute, range),
        }
    }

    /// The time ranges that have data in the head.
    pub(crate) fn held(&self, node: NodeId, (from, to): Range) -> Vec<Range> {
        let Some(history) = self.get(node) else { return Vec::new() };
        let history = history.lock().unwrap_or_else(PoisonError::into_inner);
        let segments = history.segments(from, to);
        let framed = segments.iter().map(|segment| (segment.first, segment.last));
        framed.chain(history.piles.touching(from, to)).collect()
    }

    /// The value encodings of some series.
    fn forms(&self, node: NodeId, series: &[SeriesId]) -> Vec<CellForm> {
        let Some(view) = self.view(node) else { return vec![CellForm::Float; series.len()] };
        series.iter().map(|id| view.get(*id).map_or(CellForm::Float, |spec| spec.metric.form)).collect()
    }
}

impl Engine {
    /// The time ranges in which blocks may have data of a node that is not rolled up.
    fn fresh(
        &self,
        node: NodeId,
        sealed: &BlockSet,
        resolution: Resolution,
        (from, to): Range,
    ) -> Vec<Range> {
        let mut stretches = Vec::new();
        for fresh in sealed.fresh(resolution, from, to) {
            match fresh {
                Fresh::Whole(volume) => {
                    let contents = volume.contents;
                    stretches.push((contents.start(), WallTime(contents.end().0.saturating_sub(1))));
                }
                Fresh::Late(volume) => {
                    let Ok(entries) = self.blocks.table(&volume) else { continue };
                    stretches.extend(entries.of(node).map(|chunk| (chunk.entry.first, chunk.entry.last)));
                }
            }
        }
        stretches
    }
}

/// Sorts samples by time and removes duplicates, which arise when unacknowledged frames are resent.
pub(crate) fn in_order(mut samples: Vec<Sample>) -> Vec<Sample> {
    if !samples.is_sorted_by(|one, next| one.at < next.at) {
        samples.sort_by_key(|sample| sample.at);
        samples.dedup_by_key(|sample| sample.at);
    }
    samples
}
