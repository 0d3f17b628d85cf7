//! The archive: a node's ended series, compressed to a few tens of bytes each. They are decoded only when a
//! query selects them. Beyond a memory budget, pages move to files: see [`super::spill`].
//!
//! Pages are immutable. A series that returns or expires is only marked as removed, until its page is rewritten.

use super::page::{Page, PageBuilder, ROWS_MAX, hash};
use super::spill::{Spill, SpilledPage};
use crate::{Search, SeriesId};
use quorate_common::model::series::SeriesSpec;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// The last-seen time of a removed row.
pub(super) const REMOVED: u32 = 0;
/// A smaller page is not worth a file.
const SPILLED_ROWS_MIN: usize = 2_048;
/// A page in a file returns to memory once this many of its rows have changed.
const CHANGED_MAX: usize = 1_024;

/// A series with its ID and its last-seen time in seconds.
pub(crate) type Archived = (SeriesId, SeriesSpec, u32);
/// A page, a row, and its last-seen time.
pub(crate) type Place = (usize, usize, u32);

/// The pages. A clone shares them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Archive(Vec<Part>);

#[derive(Clone, Debug)]
struct Part {
    storage: Storage,
    /// Rows that are not removed.
    count: usize,
}

#[derive(Clone, Debug)]
enum Storage {
    Memory(Content),
    /// With the last-seen times that have changed since it was written, by row.
    File(Arc<SpilledPage>, Arc<BTreeMap<u16, u32>>),
}

/// A page and the last-seen time of each row.
#[derive(Clone, Debug)]
pub(crate) struct Content {
    pub(super) page: Arc<Page>,
    pub(super) seen: Arc<Vec<u32>>,
}

/// A page that is written to a file, but not yet released from memory.
pub(crate) struct Written(Content, SpilledPage);

impl Content {
    /// Its size in memory.
    pub(crate) fn bytes(&self) -> usize {
        self.page.bytes() + size_of_val(self.seen.as_slice())
    }

    /// The order in which pages move to files: large ones first, and of those the oldest.
    pub(crate) fn spill_order(&self) -> (usize, Option<u32>) {
        ((ROWS_MAX / 4).saturating_sub(self.seen.len()), self.seen.iter().copied().max())
    }

    /// Writes it to a file; `None` if it is too small, or the disk fails.
    pub(crate) fn write(self, spill: &Arc<Spill>) -> Option<Written> {
        if self.seen.len() < SPILLED_ROWS_MIN {
            return None;
        }
        let file = spill.write(&self)?;
        Some(Written(self, file))
    }
}

impl Part {
    fn resident(&self) -> Option<&Content> {
        if let Storage::Memory(content) = &self.storage { Some(content) } else { None }
    }

    fn file(&self) -> Option<&SpilledPage> {
        if let Storage::File(file, _) = &self.storage { Some(&**file) } else { None }
    }

    fn may_have_metric(&self, name: Option<&str>) -> bool {
        self.file().zip(name).is_none_or(|(file, name)| file.may_have(hash(name)))
    }

    /// Its content without later changes, for the lookup of one row.
    fn stored(&self) -> Option<Cow<'_, Content>> {
        self.resident().map(Cow::Borrowed).or_else(|| self.file()?.load(true).map(Cow::Owned))
    }

    /// Its current content.
    fn load(&self, is_reused: bool) -> Option<Content> {
        let Storage::File(file, changed) = &self.storage else { return self.resident().cloned() };
        let mut content = file.load(is_reused)?;
        for (row, seen) in changed.iter() {
            Arc::make_mut(&mut content.seen)[usize::from(*row)] = *seen;
        }
        Some(content)
    }

    /// A row's last-seen time, given the result of [`Part::stored`].
    fn seen(&self, stored: &Content, row: usize) -> u32 {
        let Storage::File(_, changed) = &self.storage else { return stored.seen[row] };
        changed.get(&(row as u16)).copied().unwrap_or(stored.seen[row])
    }

    fn set_seen(&mut self, row: usize, seen: u32) {
        self.count -= usize::from(seen == REMOVED);
        match &mut self.storage {
            Storage::Memory(content) => Arc::make_mut(&mut content.seen)[row] = seen,
            Storage::File(_, changed) => {
                Arc::make_mut(changed).insert(row as u16, seen);
            }
        }
    }

    fn is_outdated(&self) -> bool {
        matches!(&self.storage, Storage::File(_, changed) if changed.len() >= CHANGED_MAX)
    }

    fn revise(&mut self, stored: &Content, revise: impl Fn(SeriesId, u32) -> u32) {
        for (row, id) in stored.page.ids().iter().enumerate() {
            let old = self.seen(stored, row);
            let new = if old == REMOVED { old } else { revise(*id, old) };
            if new != old {
                self.set_seen(row, new);
            }
        }
        if self.is_outdated() {
            let seen = Arc::new((0..stored.seen.len()).map(|row| self.seen(stored, row)).collect::<Vec<_>>());
            self.storage = Storage::Memory(Content { page: stored.page.clone(), seen });
        }
    }
}

impl Archive {
    /// The number of series.
    pub(crate) fn count(&self) -> usize {
        self.0.iter().map(|part| part.count).sum()
    }

    /// Adds series. Smaller pages at the end are merged with them, which keeps the number of pages low.
    pub(crate) fn extend<'a>(
        &mut self,
        count: usize,
        series: impl Iterator<Item = (SeriesId, &'a SeriesSpec, u32)>,
    ) {
        let mut total = count;
        let mut merged = Archive::default();
        while let Some(part) = self
            .0
            .pop_if(|part| part.file().is_none() && part.count <= total && part.count + total <= ROWS_MAX)
        {
            total += part.count;
            merged.0.push(part);
        }

        let mut builder = PageBuilder::default();
        for (id, spec, seen) in merged.batches().flatten() {
            self.push(&mut builder, (id, &spec, seen));
        }

        for one in series {
            self.push(&mut builder, one);
        }
        self.finish(builder);
    }

    /// Adds a series to a page under construction, which joins the archive once it is full.
    pub(crate) fn push(&mut self, builder: &mut PageBuilder, (id, spec, seen): (SeriesId, &SeriesSpec, u32)) {
        builder.push(id, spec, seen.max(REMOVED + 1));
        if builder.is_full() {
            self.finish(std::mem::take(builder));
        }
    }

    /// Adds a page.
    pub(crate) fn finish(&mut self, builder: PageBuilder) {
        if builder.count() > 0 {
            let (page, seen) = builder.finish();
            let count = seen.len();
            let content = Content { page: Arc::new(page), seen: Arc::new(seen) };
            self.0.push(Part { storage: Storage::Memory(content), count });
        }
    }

    /// Its size in memory.
    pub(crate) fn bytes(&self) -> usize {
        let files = self.0.iter().filter_map(Part::file).map(SpilledPage::resident_bytes);
        self.resident().map(Content::bytes).chain(files).sum()
    }

    /// The pages in memory.
    pub(crate) fn resident(&self) -> impl Iterator<Item = &Content> {
        self.0.iter().filter_map(Part::resident)
    }

    /// Releases a written page from memory, unless it has changed meanwhile.
    pub(crate) fn release(&mut self, Written(content, file): Written) {
        let is_same = |own: &Content| Arc::ptr_eq(&own.seen, &content.seen);
        if let Some(part) = self.0.iter_mut().find(|part| part.resident().is_some_and(is_same)) {
            part.storage = Storage::File(Arc::new(file), Arc::default());
        }
        // Only the pages after the last file can merge.
        self.0.sort_by_key(|part| part.file().is_none());
    }

    /// Moves the page that startup has just built to a file, if it exceeds the budget.
    pub(super) fn spill_restored(&mut self, spill: &Arc<Spill>) {
        let over = self.0.last().and_then(Part::resident).filter(|content| !spill.fits_restored(content));
        if let Some(written) = over.and_then(|content| content.clone().write(spill)) {
            self.release(written);
        }
    }

    /// A copy without the files that lack a metric, or whose ID bitmap `is_wanted` rejects; `None` if it has no files.
    pub(super) fn narrowed(
        &self,
        name: Option<&str>,
        is_wanted: impl Fn(&[(u32, u64)]) -> bool,
    ) -> Option<Archive> {
        self.0.iter().find_map(Part::file)?;
        let keep =
            |part: &&Part| part.may_have_metric(name) && part.file().is_none_or(|file| is_wanted(&file.ids));
        Some(Archive(self.0.iter().filter(keep).cloned().collect()))
    }

    /// The pages that have one of these series, under any ID, and an ID that `is_wanted` accepts.
    pub(super) fn pages_with(&self, specs: &[SeriesSpec], is_wanted: impl Fn(SeriesId) -> bool) -> Archive {
        let hashes: Vec<u64> = specs.iter().map(hash).collect();
        let has_one = |page: &Page| {
            page.ids().iter().any(|id| is_wanted(*id))
                && specs.iter().zip(&hashes).any(|(spec, key)| page.row_of(spec, *key).is_some())
        };
        let keep = |part: &&Part| {
            part.file().is_none_or(|file| hashes.iter().any(|key| file.may_have(*key)))
                && part.stored().is_some_and(|content| has_one(&content.page))
        };
        Archive(self.0.iter().filter(keep).cloned().collect())
    }

    /// Whether [`Archive::find`] may read a file.
    pub(super) fn may_read(&self, spec: &SeriesSpec) -> bool {
        let key = std::cell::LazyCell::new(|| hash(spec));
        self.0.iter().filter_map(Part::file).any(|file| file.may_have(*key))
    }

    /// Removes a series if it has this ID, and returns its last-seen time.
    pub(super) fn take(&mut self, id: SeriesId, spec: &SeriesSpec) -> Option<u32> {
        let hash = self.0.first().map(|_| hash(spec))?;
        let row_in = |page: &Page| page.row_of(spec, hash).and_then(|_| page.row_of_id(id));
        let (_, place) = self.locate(|file| file.has_id(id), row_in)?;
        Some(self.remove(place))
    }

    /// Finds a series, unless its file is unreadable.
    pub(crate) fn find(&self, spec: &SeriesSpec) -> Option<(SeriesId, Place)> {
        let hash = self.0.first().map(|_| hash(spec))?;
        self.locate(|file| file.may_have(hash), |page| page.row_of(spec, hash))
    }

    /// Finds a series by ID.
    pub(crate) fn place(&self, id: SeriesId) -> Option<Place> {
        self.locate(|file| file.has_id(id), |page| page.row_of_id(id)).map(|(_, place)| place)
    }

    fn locate(
        &self,
        may_have: impl Fn(&SpilledPage) -> bool,
        row_in: impl Fn(&Page) -> Option<usize>,
    ) -> Option<(SeriesId, Place)> {
        let mut parts = self.0.iter().enumerate().rev().filter(|(_, part)| part.file().is_none_or(&may_have));
        parts.find_map(|(at, part)| {
            let content = part.stored()?;
            let row = row_in(&content.page)?;
            let id = content.page.ids()[row];
            let seen = part.seen(&content, row);
            (seen != REMOVED).then_some((id, (at, row, seen)))
        })
    }

    /// Decodes a series.
    pub(crate) fn spec(&self, (at, row, _): Place) -> Option<SeriesSpec> {
        self.0.get(at)?.stored()?.page.decoder().spec(row)
    }

    /// Finds a series by ID, among the pages in memory.
    pub(super) fn resident_place(&self, id: SeriesId) -> Option<Place> {
        self.locate(|_| false, |page| page.row_of_id(id)).map(|(_, place)| place)
    }

    /// Advances a series' last-seen time.
    pub(crate) fn touch(&mut self, (at, row, old): Place, seen: u32) {
        if seen > old {
            self.0[at].set_seen(row, seen);
        }
    }

    /// Removes a series and returns its last-seen time.
    pub(crate) fn remove(&mut self, (at, row, seen): Place) -> u32 {
        let part = &mut self.0[at];
        part.set_seen(row, REMOVED);
        if part.count == 0 {
            self.0.remove(at);
        }
        seen
    }

    /// Removes the series with IDs below `floor`.
    pub(crate) fn forget(&mut self, floor: SeriesId) {
        self.0.retain(|part| part.file().is_none_or(|file| file.id_bounds.1 >= floor));
        self.retain(|id, _| id >= floor);
        // Only startup has files with IDs on both sides.
        for (file, _) in self.files().into_iter().filter(|(file, _)| file.id_bounds.0 < floor) {
            let Some(stored) = file.load(false) else { continue };
            self.revise(&file, &stored, |id, seen| if id >= floor { seen } else { REMOVED });
        }
    }

    /// Removes the series in memory whose ID and last-seen time `keep` rejects.
    pub(super) fn retain(&mut self, keep: impl Fn(SeriesId, u32) -> bool) {
        self.0.retain_mut(|part| {
            if let Some(stored) = part.resident().cloned() {
                part.revise(&stored, |id, seen| if keep(id, seen) { seen } else { REMOVED });
            }
            part.count > 0
        });
    }

    /// Each file, and whether [`Archive::revise`] would return it to memory.
    pub(super) fn files(&self) -> Vec<(Arc<SpilledPage>, bool)> {
        let file = |part: &Part| match &part.storage {
            Storage::File(file, _) => Some((file.clone(), part.is_outdated())),
            Storage::Memory(_) => None,
        };
        self.0.iter().filter_map(file).collect()
    }

    /// Maps the last-seen times of a file that the caller has read.
    pub(super) fn revise(
        &mut self,
        file: &SpilledPage,
        stored: &Content,
        revise: impl Fn(SeriesId, u32) -> u32,
    ) {
        self.0.retain_mut(|part| {
            if part.file().is_some_and(|own| std::ptr::eq(own, file)) {
                part.revise(stored, &revise);
            }
            part.count > 0
        });
    }

    /// Rewrites one page that is mostly removed rows, if there is one.
    pub(crate) fn compact(&mut self) {
        let is_sparse = |part: &Part| part.resident().is_some_and(|it| part.count < it.seen.len() / 2);
        let Some(at) = self.0.iter().position(is_sparse) else { return };
        let left: Vec<Archived> = Archive(vec![self.0.remove(at)]).batches().flatten().collect();
        self.extend(left.len(), left.iter().map(|(id, spec, seen)| (*id, spec, *seen)));
    }

    /// Decodes all series, a few at a time.
    pub(crate) fn batches(self) -> impl Iterator<Item = Vec<Archived>> {
        self.0.into_iter().filter_map(|part| part.load(false)).flat_map(|part| {
            batch_ranges(part.seen.len()).map(move |rows| {
                let mut decoder = part.page.decoder();
                let rows = rows.filter(|row| part.seen[*row] != REMOVED);
                rows.filter_map(|row| Some((part.page.ids()[row], decoder.spec(row)?, part.seen[row])))
                    .collect()
            })
        })
    }

    /// Visits the series of a search whose ID `is_wanted` accepts, until `visit` returns false. Returns whether it got
    /// to the end.
    pub(crate) fn each(
        &self,
        search: Search<'_>,
        is_wanted: &mut dyn FnMut(SeriesId) -> bool,
        visit: &mut dyn FnMut(SeriesId, &SeriesSpec) -> bool,
    ) -> bool {
        // A search that stops early is likeliest to do so in memory, or in a recent file.
        let files =
            self.0.iter().rev().filter(|part| part.file().is_some() && part.may_have_metric(search.name));
        let parts = self.0.iter().filter(|part| part.file().is_none()).chain(files);
        parts.filter_map(|part| part.load(search.scope.is_some() || search.name.is_some())).all(
            |Content { page, seen }| {
                let ids = page.ids();
                let mut decoder = page.decoder();
                page.each(
                    search,
                    |row| seen[row] != REMOVED && is_wanted(ids[row]),
                    |row| decoder.spec(row).is_none_or(|spec| visit(ids[row], &spec)),
                )
            },
        )
    }
}

/// Splits positions into batches that are small enough to hold decoded.
pub(crate) fn batch_ranges(count: usize) -> impl Iterator<Item = Range<usize>> {
    const BATCH: usize = 512;
    (0..count).step_by(BATCH).map(move |first| first..count.min(first + BATCH))
}
