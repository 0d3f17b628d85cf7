//! The interface through which queries and rules read a store.

use crate::{
    Bucket, DataVersion, Observer, ReadPlan, Resolution, Sample, Search, SeriesId, SessionLayout,
    StoreVersion,
};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{SeriesClass, SeriesSpec};
use quorate_common::model::time::WallTime;
use std::any::Any;
use std::collections::HashSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Matching series and their IDs.
pub type Matching = [(SeriesId, SeriesSpec)];

/// A label name and its allowed values.
pub type Exact<'a> = (&'a str, Vec<&'a str>);

/// The read interface.
pub trait Select: Send + Sync + 'static {
    /// All series of a node that match.
    fn find(&self, node: NodeId, matches: &dyn Fn(&SeriesSpec) -> bool) -> Vec<(SeriesId, SeriesSpec)>;
    /// Up to `limit` of a node's series with IDs from `first` on, and the ID to continue with. It lets a reader follow
    /// new series without searching all of them.
    fn series_from(
        &self,
        node: NodeId,
        first: SeriesId,
        limit: u32,
    ) -> (Vec<(SeriesId, SeriesSpec)>, SeriesId) {
        let mut found = self.find(node, &|_| true);
        found.retain(|(id, _)| *id >= first);
        found.truncate(limit as usize);
        let next = found.last().map_or(first, |(id, _)| SeriesId(id.0 + 1));
        (found, next)
    }

    /// Writers that are not nodes. Their IDs are negative, which the registry never assigns.
    fn writers(&self) -> Vec<NodeId> {
        Vec::new()
    }
    /// A lower bound on the time of a node's oldest sample.
    fn oldest(&self, _node: NodeId) -> WallTime {
        WallTime(0)
    }
    /// The time before which retention may have deleted raw samples (`None`) or buckets of a resolution, leaving only
    /// coarser data.
    fn thinned(&self, _resolution: Option<Resolution>) -> WallTime {
        WallTime(i64::MIN)
    }
    /// Like `thinned(None)`, for the raw samples of one class.
    fn retained(&self, _class: SeriesClass) -> WallTime {
        self.thinned(None)
    }
    /// The time before which retention has really deleted some raw samples. Unlike `thinned(None)`, it does not move
    /// while no data is old enough to delete.
    fn deleted_until(&self) -> WallTime {
        self.thinned(None)
    }
    /// State of the query layer that every reader of this store shares: where the history that it lacks can be read.
    fn attachment(&self) -> Option<&dyn Any> {
        None
    }
    /// The series of a node that may have samples from `from` to `to`, determined without reading samples. `None` if
    /// the engine cannot tell.
    fn present(&self, _node: NodeId, _from: WallTime, _to: WallTime) -> Option<HashSet<SeriesId>> {
        None
    }
    /// Counts reads that skipped corrupt or unreadable data. Reads return the rest, so that rules keep running when a
    /// disk fails. If the count grows during a query, the result may be incomplete.
    fn unread(&self) -> u64 {
        0
    }
    /// The current version of a node's data; `None` if the engine does not track it.
    fn edition(&self, _node: NodeId) -> Option<DataVersion> {
        None
    }
    /// The current version of all samples; `None` if the engine does not track it.
    fn version(&self) -> Option<StoreVersion> {
        None
    }
    /// Time ranges that cover all raw samples that were added or removed since a version.
    fn changed_ms(&self, _since: StoreVersion) -> Vec<RangeInclusive<i64>> {
        vec![i64::MIN..=i64::MAX]
    }
    /// Registers an observer of a node's frames until it is dropped, and returns the current layout. `None` if the
    /// engine does not support observers.
    fn listen(&self, _node: NodeId, _listener: &Arc<dyn Observer>) -> Option<SessionLayout> {
        None
    }
    /// A node's matching series with this metric name. An engine with a name index scans no others.
    fn named(
        &self,
        node: NodeId,
        name: &str,
        matches: &dyn Fn(&SeriesSpec) -> bool,
    ) -> Vec<(SeriesId, SeriesSpec)> {
        self.find(node, &|spec| *spec.metric.name == *name && matches(spec))
    }
    /// Like `named`, with label constraints that an engine may look up in an index. Every series accepted by `matches`
    /// must satisfy all of them.
    fn exact(
        &self,
        node: NodeId,
        (name, _): (&str, &[Exact<'_>]),
        matches: &dyn Fn(&SeriesSpec) -> bool,
    ) -> Vec<(SeriesId, SeriesSpec)> {
        self.named(node, name, matches)
    }
    /// Visits candidate series in any order, until `visit` returns false. Unlike `exact`, it need not hold them all,
    /// and may skip those outside the search's scope. The caller checks their labels.
    fn search(&self, node: NodeId, search: Search<'_>, visit: &mut dyn FnMut(SeriesId, &SeriesSpec) -> bool) {
        let found = match search.name {
            Some(name) => self.exact(node, (name, search.exact), &|_| true),
            None => self.find(node, &|_| true),
        };
        found.iter().all(|(id, spec)| visit(*id, spec));
    }
    /// Like `search`, for the series that are `present` in a range, if there is one. A distinct search may take different
    /// metrics for the same, unless `__name__` is among its labels.
    fn search_present(
        &self,
        node: NodeId,
        search: Search<'_>,
        range: Option<(WallTime, WallTime)>,
        visit: &mut dyn FnMut(SeriesId, &SeriesSpec) -> bool,
    ) {
        let present = range.and_then(|(from, to)| self.present(node, from, to));
        self.search(node, Search { distinct: None, ..search }, &mut |id, spec| {
            present.as_ref().is_some_and(|present| !present.contains(&id)) || visit(id, spec)
        });
    }
    /// Whether a node has so many ended series that a search needs a scope, and may read the disk to apply it.
    fn has_many_ended(&self, _node: NodeId) -> bool {
        false
    }
    /// Whether the label index is current. If not, the next lookup updates it or waits for an update.
    fn is_indexed(&self, _node: NodeId) -> bool {
        true
    }
    /// Whether `exact` would find any series. An engine with an index stops at the first.
    fn any(
        &self,
        node: NodeId,
        (name, exact): (&str, &[Exact<'_>]),
        matches: &dyn Fn(&SeriesSpec) -> bool,
    ) -> bool {
        !self.exact(node, (name, exact), matches).is_empty()
    }
    /// Calls `show` with the position and matching series of each node that has any. An engine may search once for all
    /// nodes with identical series.
    fn named_of_each(
        &self,
        nodes: &[NodeId],
        (name, matches): (&str, &dyn Fn(&SeriesSpec) -> bool),
        show: &mut dyn FnMut(usize, &Matching),
    ) {
        for (place, node) in nodes.iter().enumerate() {
            let found = self.named(*node, name, matches);
            if !found.is_empty() {
                show(place, &found);
            }
        }
    }
    /// The samples of some series of a node from `from` to `to`, both included, oldest first; one list for each.
    fn samples(&self, node: NodeId, series: &[SeriesId], from: WallTime, to: WallTime) -> Vec<Vec<Sample>>;
    /// Plans a read of several nodes' series in sorted, disjoint, inclusive ranges. A plan that exceeds `samples_max`
    /// is cut short and has no batches. `None` if the engine does not plan.
    fn plan(
        &self,
        _wanted: &[(NodeId, Vec<SeriesId>)],
        _ranges: &[(WallTime, WallTime)],
        _samples_max: u64,
    ) -> Option<ReadPlan<'_>> {
        None
    }
    /// Like `samples`, but `None` if the read would block on the disk.
    fn cached(
        &self,
        _node: NodeId,
        _series: &[SeriesId],
        _from: WallTime,
        _to: WallTime,
    ) -> Option<Vec<Vec<Sample>>> {
        None
    }
    /// The buckets of some series of a node that start from `from` to `to` inclusive, oldest first; one list per
    /// series. Buckets are retained longer than samples.
    fn rolled(
        &self,
        node: NodeId,
        series: &[SeriesId],
        resolution: Resolution,
        from: WallTime,
        to: WallTime,
    ) -> Vec<Vec<Bucket>>;
}
