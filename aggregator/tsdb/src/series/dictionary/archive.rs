//! The archive: a node's ended series, compressed in memory to a few tens of bytes each. They are decoded only when a
//! query selects them.
//!
//! Pages are immutable. A series that returns or expires is only marked as removed, until its page is rewritten.

use super::page::{Page, PageBuilder, ROWS_MAX, hash};
use crate::{Search, SeriesId};
use quorate_common::model::series::SeriesSpec;
use std::ops::Range;
use std::sync::Arc;

/// The last-seen time of a removed row.
const REMOVED: u32 = 0;

/// A series with its ID and its last-seen time in seconds.
pub(crate) type Archived = (SeriesId, SeriesSpec, u32);
/// A page and a row.
pub(crate) type Place = (usize, usize);

/// The pages, oldest first. A clone shares them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Archive(Vec<Part>);

#[derive(Clone, Debug)]
struct Part {
    page: Arc<Page>,
    /// The last-seen time of each row.
    seen: Arc<Vec<u32>>,
    /// Rows that are not removed.
    count: usize,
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
        let (mut total, mut merged) = (count, Archive::default());
        while let Some(part) = self.0.pop_if(|part| part.count <= total && part.count + total <= ROWS_MAX) {
            total += part.count;
            merged.0.push(part);
        }
        let mut builder = PageBuilder::default();
        merged.batches().flatten().for_each(|(id, spec, seen)| self.push(&mut builder, (id, &spec, seen)));
        series.for_each(|one| self.push(&mut builder, one));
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
            self.0.push(Part { page: Arc::new(page), count: seen.len(), seen: Arc::new(seen) });
        }
    }

    /// Finds a series.
    pub(crate) fn find(&self, spec: &SeriesSpec) -> Option<(SeriesId, Place)> {
        let hash = self.0.first().map(|_| hash(spec))?;
        let (at, row) = self.locate(|page| page.row_of(spec, hash))?;
        Some((self.0[at].page.ids()[row], (at, row)))
    }

    /// Finds a series by ID.
    pub(crate) fn place(&self, id: SeriesId) -> Option<Place> {
        self.locate(|page| page.row_of_id(id))
    }

    fn locate(&self, row_in: impl Fn(&Page) -> Option<usize>) -> Option<Place> {
        let row = |part: &Part| row_in(&part.page).filter(|row| part.seen[*row] != REMOVED);
        self.0.iter().enumerate().rev().find_map(|(at, part)| Some((at, row(part)?)))
    }

    /// Decodes a series.
    pub(crate) fn spec(&self, (at, row): Place) -> Option<SeriesSpec> {
        self.0.get(at)?.page.decoder().spec(row)
    }

    /// Advances a series' last-seen time.
    pub(crate) fn touch(&mut self, (at, row): Place, seen: u32) {
        let known = &mut Arc::make_mut(&mut self.0[at].seen)[row];
        *known = seen.max(*known);
    }

    /// Removes a series and returns its last-seen time.
    pub(crate) fn remove(&mut self, (at, row): Place) -> u32 {
        let part = &mut self.0[at];
        let seen = std::mem::replace(&mut Arc::make_mut(&mut part.seen)[row], REMOVED);
        part.count -= 1;
        if part.count == 0 {
            self.0.remove(at);
        }
        seen
    }

    /// Removes the series whose ID and last-seen time `keep` rejects.
    pub(crate) fn retain(&mut self, keep: impl Fn(SeriesId, u32) -> bool) {
        self.0.retain_mut(|Part { page, seen, count }| {
            for (row, id) in page.ids().iter().enumerate() {
                if seen[row] != REMOVED && !keep(*id, seen[row]) {
                    Arc::make_mut(seen)[row] = REMOVED;
                    *count -= 1;
                }
            }
            *count > 0
        });
    }

    /// Rewrites one page that is mostly removed rows, if there is one.
    pub(crate) fn compact(&mut self) {
        let Some(at) = self.0.iter().position(|part| part.count < part.seen.len() / 2) else { return };
        let left: Vec<Archived> = Archive(vec![self.0.remove(at)]).batches().flatten().collect();
        self.extend(left.len(), left.iter().map(|(id, spec, seen)| (*id, spec, *seen)));
    }

    /// Decodes all series, a few at a time.
    pub(crate) fn batches(self) -> impl Iterator<Item = Vec<Archived>> {
        self.0.into_iter().flat_map(|part| {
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
        self.0.iter().all(|Part { page, seen, .. }| {
            let (ids, mut decoder) = (page.ids(), page.decoder());
            page.each(
                search,
                |row| seen[row] != REMOVED && is_wanted(ids[row]),
                |row| decoder.spec(row).is_none_or(|spec| visit(ids[row], &spec)),
            )
        })
    }
}

/// Splits positions into batches that are small enough to hold decoded.
pub(crate) fn batch_ranges(count: usize) -> impl Iterator<Item = Range<usize>> {
    const BATCH: usize = 512;
    (0..count).step_by(BATCH).map(move |first| first..count.min(first + BATCH))
}
