//! The latest value of every series, in one shared map.
//!
//! Each row belongs to one node and is written only by that node's session. Map guards and row locks never leave this
//! file: readers get copies.

use crate::series::interner::Alike;
use crate::{Column, NewColumns, SeriesId};
use dashmap::DashMap;
use quorate_common::cell::{GroupId, Index};
use quorate_common::model::node::{NodeId, NodeName};
use quorate_common::model::time::{BootTime, Now, WallTime};
use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicI64, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

/// Values older than this are stale.
pub const STALE_AFTER: Duration = Duration::from_secs(300);
/// Interning hashes the whole layout, so a changed one waits for this many frames without a registration.
const SETTLE_FRAMES: u8 = 60;

/// The latest values of all nodes.
#[derive(Debug, Default)]
pub struct Live {
    rows: DashMap<NodeId, Arc<NodeRow>>,
    shapes: Arc<Alike<RowLayout>>,
}

impl Live {
    /// A node's row, created if missing.
    pub fn row(&self, id: NodeId, name: &NodeName) -> Arc<NodeRow> {
        let new = || Arc::new(NodeRow::new(name.clone(), self.shapes.clone()));
        self.rows.entry(id).or_insert_with(new).clone()
    }

    /// A node's row, if it has one.
    pub fn get(&self, id: NodeId) -> Option<Arc<NodeRow>> {
        self.rows.get(&id).map(|row| row.clone())
    }

    /// Drops the row of a node.
    pub fn forget(&self, id: NodeId) {
        self.rows.remove(&id);
    }
}

/// The latest sample of a series.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Newest {
    /// Which series.
    pub id: SeriesId,
    /// When it was sampled.
    pub at: WallTime,
    /// Its value.
    pub value: f64,
}

/// One node's latest values and liveness data.
#[derive(Debug)]
pub struct NodeRow {
    /// The node's name.
    pub name: NodeName,
    /// Layouts shared by all nodes.
    shapes: Arc<Alike<RowLayout>>,
    columns: RwLock<Columns>,
    frames: AtomicU64,
    last_boot: AtomicU64,
    last_wall: AtomicI64,
    next_due_ms: AtomicU32,
    skew_ms: AtomicI64,
    lag_ms: AtomicU64,
}

/// A column layout, shared between identical nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct RowLayout {
    columns: Vec<Column>,
    /// Column index by series, sorted by ID. A re-registered series appears more than once.
    places: Vec<(SeriesId, Index)>,
}

#[derive(Debug, Default)]
struct Columns {
    shape: Arc<RowLayout>,
    /// Frames until the layout is interned.
    frames_to_settle: u8,
    cells: Vec<i64>,
    retired: Vec<bool>,
    /// When each group was last sampled in this session, and the number of columns then. Later ones have no value yet.
    sampled: Vec<Option<(WallTime, Index)>>,
    /// Values from the previous session or group, until newer ones arrive.
    before: HashMap<SeriesId, Newest>,
    /// Values of columns retired since the last frame. The next frame drops them unless they are re-registered.
    leaving: HashMap<SeriesId, Newest>,
    collectors: Vec<Collector>,
}

/// The column that reports a collector's success.
#[derive(Clone, Debug)]
struct Collector {
    index: Index,
    group: GroupId,
    name: String,
    failed_rounds: u32,
}

/// The parts of a row that the health evaluator reads.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeActivity {
    /// When the last frame was accepted, on the aggregator's clocks.
    pub last_frame: Option<Now>,
    /// The interval at which frames are expected.
    pub next_due_ms: u32,
    /// Frames accepted so far.
    pub frames: u64,
    /// The node's wall clock minus the aggregator's.
    pub skew_ms: i64,
    /// Age of the node's oldest undelivered data.
    pub lag_ms: u64,
    /// Failing collectors and their consecutive failure counts.
    pub failing: Vec<(String, u32)>,
}

impl NodeRow {
    fn new(name: NodeName, shapes: Arc<Alike<RowLayout>>) -> NodeRow {
        NodeRow {
            name,
            shapes,
            columns: RwLock::default(),
            frames: AtomicU64::new(0),
            last_boot: AtomicU64::new(0),
            last_wall: AtomicI64::new(0),
            next_due_ms: AtomicU32::new(0),
            skew_ms: AtomicI64::new(0),
            lag_ms: AtomicU64::new(0),
        }
    }

    /// Starts a session: indices restart at zero. Latest values remain until newer ones arrive.
    pub fn begin(&self) {
        self.write(|columns| {
            let before = columns.newest(&|_| true).into_iter().map(|newest| (newest.id, newest)).collect();
            *columns = Columns { before, ..Columns::default() };
        });
    }

    /// Starts another session of a running agent. It registers all its series before its first frame, so the others
    /// have ended, and their values go with that frame.
    pub fn resume(&self) {
        self.write(|columns| {
            let leaving = columns.newest(&|_| true).into_iter().map(|newest| (newest.id, newest)).collect();
            *columns = Columns { leaving, ..Columns::default() };
        });
    }

    /// Registers columns. `collector` names the collector whose success a column reports, if any.
    pub fn register(&self, new: &NewColumns, collector: &dyn Fn(usize) -> Option<String>) {
        self.write(|columns| {
            let first = columns.cells.len();
            Arc::make_mut(&mut columns.shape).extend(&new.columns);
            let has_frames = columns.sampled.iter().any(Option::is_some);
            columns.frames_to_settle = if has_frames { SETTLE_FRAMES } else { 1 };
            columns.cells.resize(first + new.columns.len(), 0);
            columns.retired.resize(first + new.columns.len(), false);

            let groups = columns.sampled.len().max(new.group as usize + 1);
            columns.sampled.resize(groups, None);

            for at in 0..new.columns.len() {
                if let Some(name) = collector(at) {
                    let index = (first + at) as Index;
                    columns.collectors.push(Collector { index, group: new.group, name, failed_rounds: 0 });
                }
            }
        });
    }

    /// Retires columns. Their values remain until the next frame, or longer if re-registered in another group.
    pub fn retire(&self, indices: &[Index]) {
        self.write(|columns| {
            let leaving = columns.of(indices);
            columns.leaving.extend(leaving.into_iter().map(|newest| (newest.id, newest)));
            let ended: HashSet<SeriesId> =
                indices.iter().filter_map(|index| columns.shape.columns.get(*index as usize)?.id).collect();
            for index in indices {
                if let Some(retired) = columns.retired.get_mut(*index as usize) {
                    *retired = true;
                }
            }
            columns.before.retain(|id, _| !ended.contains(id));
            columns.collectors.retain(|collector| !indices.contains(&collector.index));
        });
    }

    /// Applies an accepted frame: its sampled groups and changed cells.
    pub fn apply(&self, at: WallTime, groups: &[GroupId], changed: &[(Index, i64)]) {
        self.write(|columns| {
            columns.settle(&self.shapes);
            columns.apply(at, groups, changed);
        });
    }

    /// Records that a frame was received.
    pub fn record_frame(&self, now: Now, next_due_ms: u32, skew_ms: i64) {
        self.next_due_ms.store(next_due_ms, Ordering::Relaxed);
        self.skew_ms.store(skew_ms, Ordering::Relaxed);
        self.note_activity(now);
        self.frames.fetch_add(1, Ordering::Release);
    }

    #[doc(hidden)]
    pub fn heard(&self, now: Now, next_due_ms: u32, skew_ms: i64) {
        self.record_frame(now, next_due_ms, skew_ms)
    }

    /// Sets the interval at which frames are expected, unless a frame has already set it.
    pub fn expect_interval(&self, interval_ms: u32) {
        if self.frames.load(Ordering::Acquire) == 0 {
            self.next_due_ms.store(interval_ms, Ordering::Relaxed);
        }
    }

    /// Records that the agent is sending, without counting a heartbeat.
    pub fn note_activity(&self, now: Now) {
        self.last_wall.store(now.wall.0, Ordering::Relaxed);
        self.last_boot.store(now.boot.0, Ordering::Relaxed);
    }

    /// Records the age of the node's oldest undelivered data.
    pub fn lags(&self, by: Duration) {
        self.lag_ms.store(u64::try_from(by.as_millis()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// The inputs for health evaluation.
    pub fn facts(&self) -> NodeActivity {
        let frames = self.frames.load(Ordering::Acquire);
        let boot = BootTime(self.last_boot.load(Ordering::Relaxed));
        let wall = WallTime(self.last_wall.load(Ordering::Relaxed));
        NodeActivity {
            last_frame: (frames > 0).then_some(Now { boot, wall }),
            next_due_ms: self.next_due_ms.load(Ordering::Relaxed),
            frames,
            skew_ms: self.skew_ms.load(Ordering::Relaxed),
            lag_ms: self.lag_ms.load(Ordering::Relaxed),
            failing: self.read(|columns| {
                let failing = columns.collectors.iter().filter(|collector| collector.failed_rounds > 0);
                failing.map(|collector| (collector.name.clone(), collector.failed_rounds)).collect()
            }),
        }
    }

    /// The newest value of every wanted series that was sampled after `since`.
    pub fn newest(&self, since: WallTime, wanted: &dyn Fn(SeriesId) -> bool) -> Vec<Newest> {
        let mut newest = self.read(|columns| columns.newest(wanted));
        newest.retain(|newest| newest.at >= since);
        newest
    }

    /// The latest value of each given series, if sampled at or after `since`.
    pub fn newest_of(&self, since: WallTime, ids: impl Iterator<Item = SeriesId>) -> Vec<Option<Newest>> {
        let is_new = |newest: &Newest| newest.at >= since;
        self.read(|columns| ids.map(|id| columns.newest_of(id).filter(is_new)).collect())
    }

    /// Counts active series, excluding columns rejected by the quota.
    pub fn series_count(&self) -> usize {
        self.read(|columns| {
            let all = columns.shape.columns.iter().zip(&columns.retired);
            all.filter(|(column, retired)| column.id.is_some() && !**retired).count()
        })
    }

    fn read<T>(&self, look: impl FnOnce(&Columns) -> T) -> T {
        look(&self.columns.read().unwrap_or_else(PoisonError::into_inner))
    }

    fn write<T>(&self, change: impl FnOnce(&mut Columns) -> T) -> T {
        change(&mut self.columns.write().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Columns {
    fn apply(&mut self, at: WallTime, groups: &[GroupId], changed: &[(Index, i64)]) {
        self.part();
        for group in groups {
            if let Some(sampled) = self.sampled.get_mut(*group as usize) {
                *sampled = Some((at, self.cells.len() as Index));
            }
        }

        for &(index, cell) in changed {
            if let Some(old) = self.cells.get_mut(index as usize) {
                *old = cell;
            }
        }

        for collector in &mut self.collectors {
            if groups.contains(&collector.group) {
                let failed = self.cells.get(collector.index as usize) == Some(&0);
                collector.failed_rounds = if failed { collector.failed_rounds + 1 } else { 0 };
            }
        }
    }

    /// Ends the tick: retired values are dropped unless their series was re-registered.
    fn part(&mut self) {
        if self.leaving.is_empty() {
            return;
        }
        let mut stays = std::mem::take(&mut self.leaving);
        let is_live = |index: Index| self.retired.get(index as usize) == Some(&false);
        stays.retain(|id, _| self.shape.indices_of(*id).any(is_live));
        self.before.extend(stays);
    }

    /// Interns the layout, which is complete by the time a frame follows the registrations.
    fn settle(&mut self, shapes: &Alike<RowLayout>) {
        if self.frames_to_settle == 1 {
            self.shape = shapes.share(self.shape.clone());
            self.cells.shrink_to_fit();
        }
        self.frames_to_settle = self.frames_to_settle.saturating_sub(1);
    }

    /// The values of those given columns that have one.
    fn of(&self, indices: &[Index]) -> Vec<Newest> {
        indices.iter().filter_map(|index| self.value(*index)).collect()
    }

    /// The value of a column that is live and was sampled.
    fn value(&self, index: Index) -> Option<Newest> {
        let at = index as usize;
        let column = self.shape.columns.get(at)?;
        if self.retired.get(at) != Some(&false) {
            return None;
        }

        let (sampled, columns) = self.sampled.get(column.group as usize).copied().flatten()?;
        let cell = self.cells.get(at)?;
        if index >= columns {
            return None;
        }

        Some(Newest { id: column.id?, at: sampled, value: column.form.value(*cell) })
    }

    fn newest_of(&self, id: SeriesId) -> Option<Newest> {
        let now = self.shape.indices_of(id).filter_map(|index| self.value(index)).last();
        now.or_else(|| self.leaving.get(&id).or_else(|| self.before.get(&id)).copied())
    }

    fn newest(&self, wanted: &dyn Fn(SeriesId) -> bool) -> Vec<Newest> {
        let mut all: HashMap<SeriesId, Newest> = self
            .before
            .values()
            .chain(self.leaving.values())
            .filter(|newest| wanted(newest.id))
            .map(|newest| (newest.id, *newest))
            .collect();
        let current = (0..self.cells.len() as Index).filter_map(|index| self.value(index));
        all.extend(current.filter(|newest| wanted(newest.id)).map(|newest| (newest.id, newest)));
        let mut all: Vec<Newest> = all.into_values().collect();
        all.sort_by_key(|newest| newest.id);
        all
    }
}

impl RowLayout {
    fn indices_of(&self, id: SeriesId) -> impl Iterator<Item = Index> {
        let first = self.places.partition_point(|(other, _)| *other < id);
        self.places[first..].iter().take_while(move |(other, _)| *other == id).map(|(_, index)| *index)
    }

    fn extend(&mut self, columns: &[Column]) {
        let first = self.columns.len() as Index;
        let last_place = self.places.len().saturating_sub(1);
        self.columns.extend_from_slice(columns);
        self.places.extend((first..).zip(columns).filter_map(|(index, column)| Some((column.id?, index))));
        // IDs increase with indices, unless a series returns.
        if !self.places[last_place..].is_sorted() {
            self.places.sort();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::series::{CellForm, SeriesClass, Window};

    fn row() -> NodeRow {
        NodeRow::new("n1".parse().unwrap(), Arc::default())
    }

    fn columns(group: GroupId, first: Index, ids: &[Option<u32>]) -> NewColumns {
        let column = |id: &Option<u32>| Column { id: id.map(SeriesId), form: CellForm::COUNT, group };
        let (window, class) = (Window::Short, SeriesClass::System);
        NewColumns { group, window, class, first, columns: ids.iter().map(column).collect() }
    }

    fn values(row: &NodeRow) -> Vec<(u32, f64)> {
        let all = row.newest(WallTime(0), &|_| true);
        let one_by_one = row.newest_of(WallTime(0), (0..10).map(SeriesId));
        assert_eq!(one_by_one.into_iter().flatten().collect::<Vec<_>>(), all);
        all.iter().map(|newest| (newest.id.0, newest.value)).collect()
    }

    #[test]
    fn holds_latest_sampled_values() {
        let row = row();
        row.begin();
        row.register(&columns(0, 0, &[Some(5), None]), &|_| None);
        row.register(&columns(1, 2, &[Some(6)]), &|_| None);
        row.apply(WallTime(10), &[0], &[(0, 3), (1, 9)]);
        assert_eq!(values(&row), [(5, 3.0)], "a rejected column and an unsampled group have no value");
        row.apply(WallTime(20), &[1], &[]);
        assert_eq!(
            values(&row),
            [(5, 3.0), (6, 0.0)],
            "a sampled series that was not mentioned kept its value"
        );
        row.retire(&[0]);
        row.apply(WallTime(30), &[1], &[]);
        assert_eq!(values(&row), [(6, 0.0)]);
    }

    #[test]
    fn a_new_series_has_no_value_before_its_first_frame() {
        let row = row();
        row.register(&columns(0, 0, &[Some(5)]), &|_| None);
        row.apply(WallTime(10), &[0], &[(0, 3)]);
        row.register(&columns(0, 1, &[Some(6)]), &|_| None);
        assert_eq!(values(&row), [(5, 3.0)]);
        row.apply(WallTime(20), &[0], &[]);
        assert_eq!(values(&row), [(5, 3.0), (6, 0.0)]);
    }

    #[test]
    fn counts_only_admitted_series() {
        let row = row();
        row.begin();
        assert_eq!(row.series_count(), 0);
        row.register(&columns(0, 0, &[Some(5), None, Some(6)]), &|_| None);
        row.register(&columns(1, 3, &[None, None]), &|_| None);
        assert_eq!(row.series_count(), 2, "three are beyond the quota");
        row.retire(&[0, 1]);
        assert_eq!(row.series_count(), 1, "one that was not counted cannot leave");
    }

    #[test]
    fn series_keeps_its_value_when_changing_group() {
        let row = row();
        row.begin();
        row.register(&columns(0, 0, &[Some(5), Some(6)]), &|_| None);
        row.apply(WallTime(10), &[0], &[(0, 3), (1, 4)]);
        row.retire(&[0, 1]);
        assert_eq!(values(&row), [(5, 3.0), (6, 4.0)], "the tick is not over");
        row.register(&columns(1, 2, &[Some(5)]), &|_| None);
        assert_eq!(values(&row), [(5, 3.0), (6, 4.0)]);
        row.apply(WallTime(20), &[], &[]);
        assert_eq!(values(&row), [(5, 3.0)], "what did not begin again is gone");
        row.apply(WallTime(30), &[1], &[(2, 7)]);
        assert_eq!(values(&row), [(5, 7.0)]);
        row.retire(&[2]);
        row.apply(WallTime(40), &[], &[]);
        assert_eq!(values(&row), [], "an old value does not come back");
    }

    #[test]
    fn values_survive_a_new_session() {
        let row = row();
        row.begin();
        row.register(&columns(0, 0, &[Some(5), Some(6)]), &|_| None);
        row.apply(WallTime(10), &[0], &[(0, 3), (1, 4)]);
        row.begin();
        row.register(&columns(0, 0, &[Some(6)]), &|_| None);
        assert_eq!(values(&row), [(5, 3.0), (6, 4.0)]);
        row.apply(WallTime(30), &[0], &[(0, 7)]);
        assert_eq!(values(&row), [(5, 3.0), (6, 7.0)]);
        assert_eq!(row.newest(WallTime(11), &|_| true).len(), 1, "old values end");
        assert_eq!(row.newest_of(WallTime(11), [SeriesId(5)].into_iter()), [None]);
    }

    #[test]
    fn identical_rows_share_layout_but_not_values() {
        let live = Live::default();
        let rows = [1, 2].map(|id| live.row(NodeId(id), &"n1".parse().unwrap()));
        let is_one =
            || Arc::ptr_eq(&rows[0].read(|one| one.shape.clone()), &rows[1].read(|one| one.shape.clone()));
        for (row, cell) in rows.iter().zip([3, 4]) {
            row.register(&columns(0, 0, &[Some(5)]), &|_| None);
            row.apply(WallTime(10), &[0], &[(0, cell)]);
        }
        assert!(is_one());
        rows[0].register(&columns(0, 1, &[Some(6)]), &|_| None);
        rows[0].apply(WallTime(20), &[0], &[(1, 7)]);
        assert!(!is_one());
        assert_eq!([&rows[0], &rows[1]].map(|row| values(row)), [vec![(5, 3.0), (6, 7.0)], vec![(5, 4.0)]]);
    }

    #[test]
    fn counts_consecutive_collector_failures() {
        let row = row();
        row.begin();
        row.register(&columns(0, 0, &[Some(1)]), &|_| Some("cpu".into()));
        for (cell, expect) in [(0, 1), (0, 2), (1, 0), (0, 1)] {
            row.apply(WallTime(1), &[0], &[(0, cell)]);
            let failing = row.facts().failing;
            assert_eq!(failing.first().map_or(0, |(_, rounds)| *rounds), expect);
        }
    }

    #[test]
    fn churn_leaves_no_old_layout_and_rows_share_again() {
        let live = Live::default();
        let rows = [1, 2].map(|id| live.row(NodeId(id), &"n1".parse().unwrap()));
        let mut layouts = Vec::new();
        for row in &rows {
            for index in 0..100 {
                layouts.push(row.read(|one| Arc::downgrade(&one.shape)));
                row.register(&columns(0, index, &[Some(index)]), &|_| None);
                row.apply(WallTime(10), &[0], &[]);
                row.retire(&[index]);
            }
            (0..SETTLE_FRAMES).for_each(|_| row.apply(WallTime(20), &[0], &[]));
        }
        assert!(layouts.iter().all(|layout| layout.strong_count() == 0));
        assert_eq!(rows[0].read(|one| Arc::strong_count(&one.shape)), 2);
    }
}
