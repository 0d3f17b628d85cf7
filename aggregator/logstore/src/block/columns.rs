//! Everything about a chunk's entries except their text, as columns that are compressed separately.
//!
//! | Column | For each entry |
//! |---|---|
//! | times | The difference from the previous entry of the run, in the run's unit, which precedes the run |
//! | orders | The difference from the previous entry of the run |
//! | shapes | The level, and the number of line breaks in the entry, which is cheaper to store than its length |
//! | metadata | Its length and text |

use super::index::Run;
use crate::encoding::{
    put, put_bytes, put_compressed, put_signed, take, take_bytes, take_compressed, take_signed, take_text,
    take_wide,
};
use quorate_logs::{Entry, Level, Metadata, Rows};
use std::io;
use zstd::bulk::{Compressor, Decompressor};

const LEVEL_BITS: u32 = 3;

#[derive(Default)]
pub(crate) struct Columns([Vec<u8>; 4]);

impl Columns {
    /// Appends the entries of one run, each with its order. `min_ns` is the time of the oldest.
    pub(crate) fn push_run(&mut self, entries: &[(u64, Entry<'_>)], min_ns: i64) {
        let [times, orders, shapes, metadata] = &mut self.0;

        // Timestamps that were parsed from text are often whole milliseconds or seconds.
        let divides =
            |unit: &i64| entries.iter().all(|(_, entry)| entry.at_ns.wrapping_sub(min_ns) % unit == 0);
        let unit = [1_000_000_000, 1_000_000, 1_000].into_iter().find(divides).unwrap_or(1);
        put_signed(times, unit);

        let mut previous = (0, 0);
        for (order, entry) in entries {
            let time = entry.at_ns.wrapping_sub(min_ns) / unit;
            put_signed(times, time.wrapping_sub(previous.0));
            put(orders, order - previous.1);
            let breaks = memchr::memchr_iter(b'\n', entry.line.as_bytes()).count() as u64;
            put(shapes, breaks << LEVEL_BITS | entry.level as u64);
            put_bytes(metadata, entry.metadata.0.as_bytes());
            previous = (time, *order);
        }
    }

    pub(crate) fn write(&self, compressor: &mut Compressor<'_>, out: &mut Vec<u8>) -> io::Result<()> {
        self.0.iter().try_for_each(|column| put_compressed(out, column, compressor))
    }

    pub(crate) fn read(mut encoded: &[u8], decompressor: &mut Decompressor<'_>) -> Option<Columns> {
        let mut columns = Columns::default();
        for column in &mut columns.0 {
            *column = take_compressed(&mut encoded, decompressor)?;
        }
        Some(columns)
    }

    /// Whether the metadata in some encoded columns contains a text.
    pub(crate) fn metadata_contains(
        mut encoded: &[u8],
        entries: u64,
        text: &str,
        decompressor: &mut Decompressor<'_>,
    ) -> Option<bool> {
        let rest = &mut encoded;
        (0..3).try_for_each(|_| take::<u64>(rest).and(take_bytes(rest)).map(drop))?;
        let mut length = *rest;
        let has_metadata = take::<u64>(&mut length)? != entries;
        Some(
            has_metadata
                && memchr::memmem::find(&take_compressed(rest, decompressor)?, text.as_bytes()).is_some(),
        )
    }

    /// The positions, levels and metadata.
    pub(crate) fn rows(&self, runs: &[Run]) -> Option<Rows<'_>> {
        let mut rows = Rows::default();
        rows.positions = self.positions(runs)?;
        rows.levels = self.levels(rows.positions.len())?;
        rows.metadata = self.metadata(rows.positions.len())?;
        Some(rows)
    }

    /// Passes the lines of some ascending rows to `visit`, after the index of their run and their row. The text may end
    /// after the run of the last one.
    pub(crate) fn lines(
        &self,
        text: &[u8],
        runs: &[Run],
        mut wanted: &[usize],
        mut visit: impl FnMut(usize, usize, &str),
    ) -> Option<()> {
        let mut shapes = self.0[2].as_slice();
        let mut rest = text;
        let mut end_row = 0;
        for (index, run) in runs.iter().enumerate() {
            if wanted.is_empty() {
                break;
            }

            let text = rest.split_off(..run.text_bytes() as usize)?;
            let first_row = end_row;
            let mut breaks = memchr::memchr_iter(b'\n', text);
            let mut start = 0;
            end_row += run.lines as usize;

            for row in first_row..end_row {
                let shape: usize = take(&mut shapes)?;
                let Some(next) = wanted.first().filter(|next| **next < end_row) else { continue };
                let end = breaks.nth(shape >> LEVEL_BITS)?;
                if *next == row {
                    visit(index, row, str::from_utf8(&text[start..end]).ok()?);
                    wanted = &wanted[1..];
                }
                start = end + 1;
            }
        }
        Some(())
    }

    /// The time and order of each entry. Like the other readers, it returns `None` if the parts do not fit together.
    fn positions(&self, runs: &[Run]) -> Option<Vec<(i64, u64)>> {
        let mut times = self.0[0].as_slice();
        let mut orders = self.0[1].as_slice();
        let mut positions = Vec::with_capacity(self.0[2].len());
        for run in runs {
            let unit = take_signed(&mut times)?;
            let mut at_ns = run.min_ns;
            let mut order = 0_u64;
            for _ in 0..run.lines {
                at_ns = at_ns.wrapping_add(take_signed(&mut times)?.wrapping_mul(unit));
                order = order.wrapping_add(take_wide(&mut orders)?);
                positions.push((at_ns, order));
            }
        }
        Some(positions)
    }

    fn levels(&self, entries: usize) -> Option<Vec<Level>> {
        let mut shapes = self.0[2].as_slice();
        let level = |shape: u64| Level::ALL[(shape % (1 << LEVEL_BITS)) as usize];
        if shapes.len() == entries {
            return Some(shapes.iter().map(|shape| level((*shape).into())).collect());
        }
        (0..entries).map(|_| take(&mut shapes).map(level)).collect()
    }

    /// The metadata of each entry; empty if no entry has any.
    fn metadata(&self, entries: usize) -> Option<Vec<Metadata<'_>>> {
        let mut rest = self.0[3].as_slice();
        (0..if rest.len() == entries { 0 } else { entries })
            .map(|_| take_text(&mut rest).map(Metadata))
            .collect()
    }

    /// Passes entries to `visit`, with the index of their run and their order. `next_match` returns the first offset in
    /// the text, from a given one, that may be in a wanted line.
    pub(crate) fn entries(
        &self,
        text: &str,
        runs: &[Run],
        next_match: impl Fn(usize) -> usize,
        mut visit: impl FnMut(usize, u64, Entry<'_>),
    ) -> Option<()> {
        let mut shapes = self.0[2].as_slice();
        let mut metadata = self.0[3].as_slice();
        let mut breaks = memchr::memchr_iter(b'\n', text.as_bytes());
        let mut start = 0;
        let mut positions = self.positions(runs)?.into_iter();

        let mut found = next_match(0);
        for (index, run) in runs.iter().enumerate() {
            for (at_ns, order) in positions.by_ref().take(run.lines as usize) {
                let shape: usize = take(&mut shapes)?;
                let end = breaks.nth(shape >> LEVEL_BITS)?;
                let level = Level::ALL[shape % (1 << LEVEL_BITS)];
                let line = text.get(start..end)?;
                let metadata = Metadata(take_text(&mut metadata)?);
                if found <= end {
                    visit(index, order, Entry { at_ns, level, line, metadata });
                    found = next_match(end + 1);
                }
                start = end + 1;
            }
        }
        Some(())
    }
}
