//! Reads some series of a segment. The cost follows the series that are wanted, not those that the node has.

use super::sparse::{self, Cursor};
use super::{Content, Entry, Segment, has_group};
use crate::head::scratch::Wait;
use crate::read::projection::Projection;
use crate::{Column, Sample, SeriesId};
use quorate_common::cell::Index;
use quorate_common::model::time::WallTime;
use std::io;

type Range = (WallTime, WallTime);

/// Size of the filter that rules out most columns before a search for their ID.
const FILTER_SLOTS: usize = 1024;
/// Smaller layouts are scanned, which saves the memory of an index on every ordinary node.
pub(super) const INDEXED_COLUMNS_MIN: usize = 4_096;

impl Segment {
    /// Appends the wanted series' samples from `from` to `to` to their lists.
    pub(crate) fn read(&self, wanted: &Projection, (from, to): Range, samples: &mut [Vec<Sample>]) {
        // An unreadable scratch file is counted, which marks the result as partial.
        self.try_read(wanted, Wait::Allowed, (from, to), samples).ok();
    }

    /// Like `read`, but returns `None` rather than wait for the disk. The lists are then incomplete.
    pub(crate) fn read_cached(
        &self,
        wanted: &Projection,
        range: Range,
        samples: &mut [Vec<Sample>],
    ) -> Option<()> {
        self.try_read(wanted, Wait::Never, range, samples).ok()
    }

    fn try_read(
        &self,
        wanted: &Projection,
        wait: Wait,
        range: Range,
        samples: &mut [Vec<Sample>],
    ) -> io::Result<()> {
        let mut cursors = self.cursors(wanted);
        match &self.content {
            _ if cursors.is_empty() => {}
            Content::Packed(packed) => packed.read(&cursors, wait, range, samples)?,
            Content::Own(_) | Content::Log(_) => self.read_frames(&mut cursors, range, samples),
        }
        Ok(())
    }

    /// The wanted columns, in index order.
    fn cursors(&self, wanted: &Projection) -> Vec<Cursor> {
        let Some((&least, &greatest)) = wanted.ids().first().zip(wanted.ids().last()) else {
            return Vec::new();
        };

        let slot = |id: SeriesId| id.0 as usize % FILTER_SLOTS;
        let mut filter = [wanted.ids().len() > FILTER_SLOTS; FILTER_SLOTS];
        for id in wanted.ids().iter().take(FILTER_SLOTS) {
            filter[slot(*id)] = true;
        }

        let base = &self.layout.columns;
        let cursor = |index: usize, &Column { form, group, .. }: &Column, list: usize| Cursor {
            index,
            group: group as usize,
            form,
            list,
            cell: 0,
            is_live: index < base.len(),
        };

        let scan = |first: usize, columns: &[Column], cursors: &mut Vec<Cursor>| {
            for (offset, column) in columns.iter().enumerate() {
                if let Some(id) = column.id
                    && (least.0 <= id.0 && id.0 <= greatest.0 && filter[slot(id)])
                    && let Some(list) = wanted.list(id)
                {
                    cursors.push(cursor(first + offset, column, list));
                }
            }
        };

        let mut cursors = Vec::new();
        if base.len() < INDEXED_COLUMNS_MIN {
            scan(0, base, &mut cursors);
        } else {
            let found = self.layout.by_id.find(base, wanted).into_iter();
            cursors.extend(found.map(|(index, list)| cursor(index, &base[index], list)));
        }

        let mut first = base.len();
        for entry in &self.entries {
            if let Entry::Register(new) = entry {
                scan(first, &new.columns, &mut cursors);
                first += new.columns.len();
            }
        }
        cursors
    }

    fn read_frames(&self, cursors: &mut [Cursor], (from, to): Range, samples: &mut [Vec<Sample>]) {
        let mut emit = |cursors: &[Cursor], at: WallTime, bitmap: &[u8]| {
            let sampled = cursors.iter().filter(|cursor| cursor.is_live && has_group(bitmap, cursor.group));
            for cursor in sampled.take_while(|_| (from..=to).contains(&at)) {
                let sample = Sample { at, value: cursor.form.value(cursor.cell) };
                if let Some(list) = samples.get_mut(cursor.list) {
                    list.push(sample);
                }
            }
        };

        retire(cursors, &self.layout.retired);
        sparse::apply(&self.base_cells, &[], cursors);
        emit(cursors, self.base_at, &self.base_groups);

        for entry in &self.entries {
            match entry {
                Entry::Register(new) => {
                    let indices = new.first as usize..new.first as usize + new.columns.len();
                    for cursor in cursors.iter_mut() {
                        cursor.is_live |= indices.contains(&cursor.index);
                    }
                }
                Entry::Retire(indices) => retire(cursors, indices),
                &Entry::Frame { at, from, is_key, again, .. } => {
                    // A segment from a corrupt file just ends early.
                    let Ok([bitmap, cells, checkpoints]) = self.frame(from) else { return };
                    if is_key {
                        for cursor in cursors.iter_mut() {
                            cursor.cell = 0;
                        }
                    }
                    // A rule on host metrics must not pay for the node's scraped series.
                    if cursors.iter().any(|cursor| has_group(bitmap, cursor.group)) {
                        sparse::apply(cells, checkpoints, cursors);
                        emit(cursors, at, if again { &[] } else { bitmap });
                    }
                }
            }
        }
    }
}

fn retire(cursors: &mut [Cursor], indices: &[Index]) {
    let near = cursors.first().zip(cursors.last()).map_or(0..0, |(first, last)| first.index..last.index + 1);
    for index in indices.iter().filter(|index| near.contains(&(**index as usize))) {
        let found = cursors.binary_search_by_key(&(*index as usize), |cursor| cursor.index).ok();
        if let Some(cursor) = found.and_then(|at| cursors.get_mut(at)) {
            cursor.is_live = false;
        }
    }
}
