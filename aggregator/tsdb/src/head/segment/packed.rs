//! A finished segment's samples by column, so that a read touches only the series that it wants.
//!
//! ```text
//!   frames ── decode ──→ rows ── transpose ──→ pages of 32 columns, in memory or in a scratch file
//! ```

use super::column::{self, Encoded, ROWS_MAX, first_rows, rows_of};
use super::sparse::Cursor;
use super::{Entry, Segment, has_group};
use crate::Sample;
use crate::head::layout::Layout;
use crate::head::scratch::{Extent, Wait};
use crate::series::dictionary::interner::Pool;
use quorate_common::model::time::WallTime;
use std::borrow::Cow;
use std::io;
use std::ops::Range;
use std::sync::Arc;

/// Columns per page, the unit of reading and checksumming.
const PAGE_COLUMNS: usize = 32;
/// Fewer refused and retired columns are not worth a layout of their own.
const TRIMMED_MIN: usize = 256;

/// A segment's samples, by column.
#[derive(Clone, Debug)]
pub(crate) struct Packed {
    /// When each row was sampled.
    pub times: Box<[WallTime]>,
    /// The columns, in index order.
    pub pages: Pages,
}

/// Where the pages are.
#[derive(Clone, Debug)]
pub(crate) enum Pages {
    /// In memory.
    Memory(Buffer),
    /// In a scratch file.
    File(Extent),
}

/// Consecutive pages in memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Buffer {
    /// The pages, possibly with other bytes between them.
    pub bytes: Vec<u8>,
    /// Where each page is.
    pub pages: Vec<Range<usize>>,
}

impl Buffer {
    /// All pages.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.pages.len()).map(|page| self.page(page))
    }

    /// Appends the column with this index.
    fn push(&mut self, index: usize, present: u64, all: u64, cells: &[i64]) {
        if index.is_multiple_of(PAGE_COLUMNS) {
            self.pages.push(self.bytes.len()..self.bytes.len());
        }
        column::put(&mut self.bytes, present, all, cells);
        if let Some(page) = self.pages.last_mut() {
            page.end = self.bytes.len();
        }
    }

    fn page(&self, page: usize) -> &[u8] {
        self.pages.get(page).and_then(|range| self.bytes.get(range.clone())).unwrap_or_default()
    }
}

/// The decoded frames of a segment.
#[derive(Default)]
struct Rows {
    times: Vec<WallTime>,
    cells: Vec<i64>,
    /// Where each row begins, and its length with all columns. Later rows may be longer.
    starts: Vec<usize>,
    lengths: Vec<usize>,
    /// The rows that sampled each group.
    sampled: Vec<u64>,
}

impl Rows {
    /// Holds only the cells at the ascending indices `kept`.
    fn of(segment: &Segment, kept: &[usize]) -> Rows {
        let cells = Vec::with_capacity(segment.frames * kept.len());
        let mut rows = Rows { cells, ..Rows::default() };
        let done = segment.replay(|at, groups, decoder| {
            rows.sampled.resize(rows.sampled.len().max(groups.len() * 8), 0);
            for (group, set) in rows.sampled.iter_mut().enumerate() {
                *set |= u64::from(has_group(groups, group)) << rows.times.len();
            }
            rows.times.push(at);
            rows.starts.push(rows.cells.len());
            rows.lengths.push(decoder.row().len());
            let row = decoder.row();
            rows.cells.extend(
                kept[..kept.partition_point(|index| *index < row.len())].iter().map(|index| row[*index]),
            );
        });

        // Received frames always decode again. A segment from a corrupt file just ends early.
        done.ok();
        rows
    }
}

impl Segment {
    /// If many columns are refused or retired, drops all without samples from `packed`. Returns a copy with the
    /// remaining columns, which [`Segment::with_packed`] completes.
    pub(crate) fn trim(&self, packed: &mut Packed, pool: &Pool) -> Option<Segment> {
        let refused = self.columns().filter(|column| column.id.is_none()).count();
        if refused + self.layout.retired.len() < TRIMMED_MIN {
            return None;
        }

        let mut layout = Layout { groups: self.layout.groups.clone(), ..Layout::default() };
        for entry in &self.entries {
            if let Entry::Register(new) = entry {
                layout.register(new);
            }
        }

        let mut buffer = Buffer::default();
        let mut columns = Vec::new();
        let mut cells = [0; ROWS_MAX];
        let all = first_rows(packed.times.len());
        for (column, encoded) in self.columns().zip(packed.columns()).filter(|(_, it)| it.present != 0) {
            buffer.push(columns.len(), encoded.present, all, encoded.cells(&mut cells));
            columns.push(column);
        }

        buffer.bytes.shrink_to_fit();
        columns.shrink_to_fit();
        packed.pages = Pages::Memory(buffer);
        let layout = pool.layouts.share(Arc::new(Layout { columns, ..layout }));
        Some(Segment { layout, entries: Vec::new(), refused, ..self.clone() })
    }
}

impl Packed {
    /// Transposes a segment's frames.
    pub(super) fn of(segment: &Segment) -> Packed {
        let ends = segment.ends();
        let admitted = segment.columns().enumerate().filter(|(_, column)| column.id.is_some());
        let kept: Vec<usize> =
            admitted.map(|(index, _)| index).filter(|index| ends.get(&(*index as u32)) != Some(&0)).collect();

        let rows = Rows::of(segment, &kept);
        let mut slot = 0_usize;
        let all = first_rows(rows.times.len());
        let mut buffer = Buffer::default();
        let mut cells = Vec::with_capacity(ROWS_MAX);
        for (index, column) in segment.columns().enumerate() {
            let registered = !first_rows(rows.lengths.partition_point(|length| *length <= index));
            let live = ends.get(&(index as u32)).map_or(all, |end| first_rows(*end)) & registered;
            let sampled = if column.id.is_some() { rows.sampled.get(column.group as usize) } else { None };
            let present = sampled.map_or(0, |sampled| sampled & live);
            let cell = |start: &usize| rows.cells.get(start + slot).copied().unwrap_or_default();
            cells.clear();

            if present == all {
                cells.extend(rows.starts.iter().map(cell));
            } else {
                cells.extend(rows_of(present).filter_map(|row| rows.starts.get(row)).map(cell));
            }

            buffer.push(index, present, all, &cells);
            slot += usize::from(kept.get(slot) == Some(&index));
        }

        buffer.bytes.shrink_to_fit();
        Packed { times: rows.times.into(), pages: Pages::Memory(buffer) }
    }

    /// The columns in index order; none if they are in a file.
    pub(crate) fn columns(&self) -> impl Iterator<Item = Encoded<'_>> {
        let buffer = match &self.pages {
            Pages::Memory(buffer) => Some(buffer),
            Pages::File(_) => None,
        };
        buffer.into_iter().flat_map(Buffer::iter).flat_map(|page| self.columns_of(page))
    }

    fn columns_of<'a>(&self, mut page: &'a [u8]) -> impl Iterator<Item = Encoded<'a>> + use<'a> {
        let all = first_rows(self.times.len());
        std::iter::from_fn(move || Encoded::take(&mut page, all))
    }

    /// Appends the samples of `cursors`, which ascend by index, from `from` to `to`.
    pub(super) fn read(
        &self,
        cursors: &[Cursor],
        wait: Wait,
        (from, to): (WallTime, WallTime),
        samples: &mut [Vec<Sample>],
    ) -> io::Result<()> {
        let within =
            self.times.iter().rev().fold(0, |set, at| set << 1 | u64::from((from..=to).contains(at)));
        let page_of = |cursor: &Cursor| cursor.index / PAGE_COLUMNS;
        let mut cells = [0; ROWS_MAX];

        // Copying one unwanted page costs less than another system call.
        for near in cursors.chunk_by(|a, b| page_of(b) - page_of(a) <= 2) {
            let Some((first, last)) = near.first().map(page_of).zip(near.last().map(page_of)) else {
                continue;
            };

            let (buffer, skipped) = match &self.pages {
                Pages::Memory(buffer) => (Cow::Borrowed(buffer), 0),
                Pages::File(extent) => (Cow::Owned(extent.read(first..last + 1, wait)?), first),
            };
            for cursors in near.chunk_by(|a, b| page_of(a) == page_of(b)) {
                let Some(page) = cursors.first().map(page_of) else { continue };
                let mut columns = (page * PAGE_COLUMNS..).zip(self.columns_of(buffer.page(page - skipped)));
                for cursor in cursors {
                    let column = columns.find(|(index, _)| *index == cursor.index);
                    let Some(((_, column), list)) = column.zip(samples.get_mut(cursor.list)) else {
                        continue;
                    };
                    list.reserve((column.present & within).count_ones() as usize);
                    for (row, cell) in rows_of(column.present).zip(column.cells(&mut cells)) {
                        if within >> row & 1 == 1
                            && let Some(&at) = self.times.get(row)
                        {
                            list.push(Sample { at, value: cursor.form.value(*cell) });
                        }
                    }
                }
            }
        }
        Ok(())
    }
}
