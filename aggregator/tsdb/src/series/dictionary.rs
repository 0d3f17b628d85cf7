//! Maps one node's series to IDs and back.
//!
//! ```text
//!   new ─► table: decoded, indexed ── ended ──► archive: compressed ─► expired
//!            ▲                                     │
//!            └────────── interned again ───────────┘
//! ```
//!
//! Identical nodes share a table, and all tables share series, so a live series takes four bytes on identical nodes.
//! Lookups cover both parts: where a series is affects only their speed.
//!
//! A series that returns while its file is unreadable gets a second ID. The first stays in the archive with its
//! samples, and queries merge the two, as they do for two encodings of a metric.

mod archive;
pub(crate) mod compress;
pub(crate) mod files;
mod front_coded;
pub(crate) mod interner;
mod order;
mod page;
mod restore;
mod rows;
pub(crate) mod spill;
mod table;
#[cfg(test)]
mod tests;

pub(crate) use restore::{DecodedSeries, RestoredSeries};

use crate::wal::record::Record;
use crate::{Exact, Search, SeriesId};
use archive::{Archive, Content, Place, Written, batch_ranges};
use interner::Pool;
use order::Point;
use quorate_common::model::label::Labels;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use table::Table;

const SECOND: i64 = 1_000_000_000;

/// One node's mapping between series and IDs.
#[derive(Debug, Default)]
pub(crate) struct Dictionary {
    table: Arc<Table>,
    /// Upper bound on each series' newest sample time, in seconds, in table order.
    seen: Vec<u32>,
    archive: Arc<Archive>,
    /// The table is interned.
    is_shared: bool,
    next: u32,
    /// Lower IDs belong to a removed node that had the same node ID.
    floor: u32,
}

/// A snapshot of a dictionary's series, for searching without the head's lock.
#[derive(Clone, Debug)]
pub(crate) struct View {
    table: Arc<Table>,
    archive: Arc<Archive>,
}

/// Ended series on their way to the archive. They can be compressed without the head's lock.
pub(crate) struct EndedBatch {
    view: View,
    seen: Vec<u32>,
    keeps: Vec<bool>,
    count: usize,
}

impl EndedBatch {
    /// The archive with these series added.
    pub(crate) fn compress(&self) -> Archive {
        let all = self.view.table.series().iter().zip(&self.seen).zip(&self.keeps);
        let ended = all.filter(|(_, keeps)| !**keeps).map(|(((id, spec), seen), _)| (*id, &**spec, *seen));
        let mut archive = (*self.view.archive).clone();
        archive.extend(self.count, ended);
        archive
    }

    /// Frees the decoded series after [`Dictionary::install`].
    pub(crate) fn release(self, pool: &Pool) {
        drop(self.view);
        pool.release(self.count);
    }
}

impl Dictionary {
    /// Adds a series to the table. Returns its ID and whether that was newly assigned.
    fn insert(
        &mut self,
        point: Point,
        spec: Arc<SeriesSpec>,
        archived: Option<(SeriesId, Place)>,
        now: WallTime,
    ) -> (SeriesId, bool) {
        let archived = archived.filter(|(id, _)| id.0 >= self.floor);
        let (id, seen) = match archived {
            Some((id, place)) => (id, Arc::make_mut(&mut self.archive).remove(place)),
            None => (SeriesId(self.next), 0),
        };
        self.next = self.next.max(id.0.saturating_add(1));
        Arc::make_mut(&mut self.table).insert(point, (id, spec));
        self.seen.push(seconds(now).max(seen));
        self.is_shared = false;
        (id, archived.is_none())
    }

    /// Interns the table, sharing it with identical nodes.
    pub(crate) fn settle(&mut self, pool: &Pool) {
        if !self.is_shared {
            self.table = pool.tables.share(self.table.clone());
            self.seen.shrink_to_fit();
            self.is_shared = true;
        }
    }

    /// The number of series that are not archived.
    pub(crate) fn live(&self) -> usize {
        self.seen.len()
    }

    /// The series whose ID and last-seen time `has_ended` accepts, if there are at least `least`.
    pub(crate) fn ended(
        &self,
        least: usize,
        has_ended: impl Fn(SeriesId, WallTime) -> bool,
    ) -> Option<EndedBatch> {
        let keeps = self.keeps(|id, seen| !has_ended(id, time(seen)));
        let count = keeps.iter().filter(|keeps| !**keeps).count();
        (count >= least).then(|| EndedBatch { view: self.view(), seen: self.seen.clone(), keeps, count })
    }

    /// Replaces a batch's series by their compressed form. Returns false if the batch is outdated.
    pub(crate) fn install(&mut self, batch: &EndedBatch, archive: Archive) -> bool {
        // Whatever removes series from the table also unshares the archive, so the table has only grown.
        let mut times = self.seen.iter().zip(&batch.seen).zip(&batch.keeps);
        let is_current = Arc::ptr_eq(&self.archive, &batch.view.archive)
            && times.all(|((now, then), keeps)| *keeps || now == then);
        if is_current {
            let mut keeps = batch.keeps.clone();
            keeps.resize(self.seen.len(), true);
            self.archive = Arc::new(archive);
            self.keep_only(&keeps);
        }
        is_current
    }

    /// Archives the result of [`Dictionary::ended`] in one step.
    pub(crate) fn archive(&mut self, batch: Option<EndedBatch>, pool: &Pool) {
        if let Some(batch) = batch
            && self.install(&batch, batch.compress())
        {
            batch.release(pool);
        }
    }

    /// Frees some of the memory of archived series that have returned or expired.
    pub(crate) fn compact(&mut self) {
        Arc::make_mut(&mut self.archive).compact();
    }

    /// The archive's size in memory.
    pub(crate) fn archive_bytes(&self) -> usize {
        self.archive.bytes()
    }

    /// The archive's pages in memory.
    pub(crate) fn resident_pages(&self) -> Vec<Content> {
        self.archive.resident().cloned().collect()
    }

    /// See [`Archive::release`].
    pub(crate) fn release_page(&mut self, page: Written) {
        Arc::make_mut(&mut self.archive).release(page);
    }

    /// Drops all series below `floor` and never reassigns those IDs, since their samples may still be on disk.
    pub(crate) fn forget(&mut self, floor: SeriesId) {
        self.floor = self.floor.max(floor.0);
        self.next = self.next.max(floor.0);
        let floor = self.floor;
        Arc::make_mut(&mut self.archive).forget(SeriesId(floor));
        self.retain_live(|id, _| id.0 >= floor);
    }

    /// Gives new series IDs above `used`.
    pub(crate) fn skip(&mut self, used: SeriesId) {
        self.next = self.next.max(used.0.saturating_add(1));
    }

    /// The ID that the next new series gets.
    pub(crate) fn next(&self) -> SeriesId {
        SeriesId(self.next)
    }

    /// The series, without last-seen times.
    pub(crate) fn view(&self) -> View {
        View { table: self.table.clone(), archive: self.archive.clone() }
    }

    /// The number of [`Dictionary::records`], if all files are readable.
    pub(crate) fn record_count(&self) -> usize {
        usize::from(self.floor > 0) + self.live() + self.archive.count()
    }

    /// The records that restore the dictionary as it is now. They are decoded lazily, a few at a time.
    pub(crate) fn records(&self, node: NodeId) -> impl Iterator<Item = Vec<Record<'static>>> + use<> {
        let floor = (self.floor > 0).then(|| vec![Record::Forgotten { node, next: SeriesId(self.floor) }]);
        let table = self.table.clone();
        let seen = self.seen.clone();
        let live = batch_ranges(seen.len()).map(move |places| {
            let series = table.series()[places.clone()].iter().zip(&seen[places]);
            series.map(|((id, spec), seen)| (*id, (**spec).clone(), *seen)).collect()
        });
        let record = move |(id, spec, seen)| Record::Series { node, id, seen: time(seen), spec };
        let all = live.chain((*self.archive).clone().batches());
        floor.into_iter().chain(all.map(move |batch: Vec<_>| batch.into_iter().map(record).collect()))
    }

    /// Advances the last-seen time of some series, except those in files: see [`files::seen`].
    pub(crate) fn seen(&mut self, ids: impl Iterator<Item = SeriesId>, at: WallTime) {
        let at = seconds(at);
        for id in ids {
            if let Some(seen) = self.table.place(id).and_then(|place| self.seen.get_mut(place)) {
                *seen = at.max(*seen);
            } else if let Some(place) = self.archive.resident_place(id) {
                Arc::make_mut(&mut self.archive).touch(place, at);
            }
        }
    }

    /// Drops series not seen since `before` and not in `kept`, except those in files: see [`files::expire`].
    pub(crate) fn expire(&mut self, before: WallTime, kept: &HashSet<SeriesId>) {
        let keep = |id: SeriesId, seen: u32| time(seen) >= before || kept.contains(&id);
        Arc::make_mut(&mut self.archive).retain(keep);
        self.retain_live(keep);
    }

    fn retain_live(&mut self, keep: impl Fn(SeriesId, u32) -> bool) {
        let keeps = self.keeps(keep);
        if keeps.contains(&false) {
            self.keep_only(&keeps);
        }
    }

    fn keeps(&self, keep: impl Fn(SeriesId, u32) -> bool) -> Vec<bool> {
        self.table.series().iter().zip(&self.seen).map(|((id, _), seen)| keep(*id, *seen)).collect()
    }

    fn keep_only(&mut self, keeps: &[bool]) {
        self.seen = self.seen.iter().zip(keeps).filter(|(_, keeps)| **keeps).map(|(seen, _)| *seen).collect();
        self.table = Arc::new(self.table.only(keeps));
        self.is_shared = false;
    }
}

impl View {
    /// Looks up a series by ID.
    pub(crate) fn get(&self, id: SeriesId) -> Option<SeriesSpec> {
        match self.table.place(id) {
            Some(place) => self.table.series().get(place).map(|(_, spec)| (**spec).clone()),
            None => self.archive.spec(self.archive.place(id)?),
        }
    }

    /// The series by which a seal orders its columns. Ended ones may be many, so they come without labels.
    pub(crate) fn into_sort_keys(self, ids: Vec<SeriesId>) -> HashMap<SeriesId, SeriesSpec> {
        let mut bare: HashMap<Arc<str>, SeriesSpec> = HashMap::new();
        let key = |id: SeriesId| {
            let mut spec = self.get(id)?;
            if self.table.place(id).is_none() {
                spec.labels = Labels::default();
                spec = bare.entry(spec.metric.name.clone()).or_insert(spec).clone();
            }
            Some((id, spec))
        };
        ids.into_iter().filter_map(key).collect()
    }

    /// Like [`View::each`], without the files whose ID bitmap `has_wanted` rejects. That test may be costly, so it
    /// follows the live series.
    pub(crate) fn each_narrowed(
        &self,
        search: Search<'_>,
        has_wanted: impl Fn(&[(u32, u64)]) -> bool,
        is_wanted: &mut dyn FnMut(SeriesId) -> bool,
        visit: &mut dyn FnMut(SeriesId, &SeriesSpec) -> bool,
    ) {
        if self.table.each(search.name, search.exact, visit) {
            let narrowed = self.archive.narrowed(search.name, has_wanted);
            narrowed.as_ref().unwrap_or(&*self.archive).each(search, is_wanted, visit);
        }
    }

    /// Like [`View::each_narrowed`], but only for archived series that may be a second ID of one of `specs`.
    pub(crate) fn each_duplicate(
        &self,
        (search, specs): (Search<'_>, &[SeriesSpec]),
        has_wanted: impl Fn(&[(u32, u64)]) -> bool,
        mut is_wanted: impl Fn(SeriesId) -> bool,
        visit: &mut dyn FnMut(SeriesId, &SeriesSpec) -> bool,
    ) {
        let narrowed = self.archive.narrowed(search.name, has_wanted);
        let pages = narrowed.as_ref().unwrap_or(&*self.archive).pages_with(specs, &is_wanted);
        pages.each(search, &mut is_wanted, visit);
    }

    /// Equal for views that are known to have the same series. Unique only while the view exists.
    pub(crate) fn identity(&self) -> (usize, usize) {
        let archive = if self.archived() == 0 { 0 } else { Arc::as_ptr(&self.archive).addr() };
        (Arc::as_ptr(&self.table).addr(), archive)
    }

    /// The number of archived series.
    pub(crate) fn archived(&self) -> usize {
        self.archive.count()
    }

    /// Visits the series that may match a search, until `visit` returns false. Skips
    /// archived series that `is_wanted` rejects.
    pub(crate) fn each(
        &self,
        search: Search<'_>,
        is_wanted: &mut dyn FnMut(SeriesId) -> bool,
        visit: &mut dyn FnMut(SeriesId, &SeriesSpec) -> bool,
    ) -> bool {
        self.table.each(search.name, search.exact, visit) && self.archive.each(search, is_wanted, visit)
    }

    /// All matching series with this metric name, in ID order. `exact` narrows the search by label values.
    pub(crate) fn find(
        &self,
        name: Option<&str>,
        exact: &[Exact<'_>],
        matches: &dyn Fn(&SeriesSpec) -> bool,
    ) -> Vec<(SeriesId, SeriesSpec)> {
        let mut found = Vec::new();
        self.each(Search { name, exact, ..Search::default() }, &mut |_| true, &mut |id, spec| {
            if matches(spec) {
                found.push((id, spec.clone()));
            }
            true
        });
        found.sort_unstable_by_key(|(id, _)| *id);
        found
    }

    /// Whether `find` would find any series. Stops at the first.
    pub(crate) fn any(&self, name: &str, exact: &[Exact<'_>], matches: &dyn Fn(&SeriesSpec) -> bool) -> bool {
        let search = Search { name: Some(name), exact, ..Search::default() };
        self.table.any(name, exact, matches)
            || !self.archive.each(search, &mut |_| true, &mut |_, spec| !matches(spec))
    }

    /// Whether a label lookup can proceed without updating the postings.
    pub(crate) fn is_indexed(&self) -> bool {
        self.table.is_indexed()
    }
}

/// Rounds up, so that a series never expires early.
fn seconds(at: WallTime) -> u32 {
    u32::try_from(at.0.max(0).cast_unsigned().div_ceil(SECOND.cast_unsigned())).unwrap_or(u32::MAX)
}

fn time(seconds: u32) -> WallTime {
    WallTime(i64::from(seconds) * SECOND)
}
