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
    put, put_bytes, put_compressed, put_signed, take, take_compressed, take_signed, take_text, take_wide,
};
use quorate_logs::{Entry, Level, Metadata};
use std::io;
use zstd::bulk::{Compressor, Decompressor};

const LEVEL_BITS: u32 = 3;

/// An entry without its line.
#[derive(Clone, Copy)]
pub(crate) struct Row<'a> {
    /// The index of its run in the chunk.
    pub run: usize,
    pub order: u64,
    pub at_ns: i64,
    pub level: Level,
    pub metadata: Metadata<'a>,
    breaks: usize,
}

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

    /// Each entry takes a byte of the shapes at least.
    pub(crate) fn entries_max(&self) -> usize {
        self.0[2].len()
    }

    /// Passes each entry to `visit`, with the index of its run and its order. `None` if the parts do not fit together.
    pub(crate) fn entries(
        &self,
        text: &str,
        runs: &[Run],
        mut visit: impl FnMut(usize, u64, Entry<'_>),
    ) -> Option<()> {
        let (mut ends, mut start) = (memchr::memchr_iter(b'\n', text.as_bytes()), 0);
        self.rows(runs, |Row { run, order, at_ns, level, metadata, breaks }| {
            let end = ends.nth(breaks)?;
            visit(run, order, Entry { at_ns, level, line: text.get(start..end)?, metadata });
            start = end + 1;
            Some(())
        })
    }

    /// Like `entries`, without the lines.
    pub(crate) fn rows<'a>(
        &'a self,
        runs: &[Run],
        mut visit: impl FnMut(Row<'a>) -> Option<()>,
    ) -> Option<()> {
        let [times, orders, shapes, metadata] = &mut self.0.each_ref().map(Vec::as_slice);
        for (index, run) in runs.iter().enumerate() {
            let (unit, mut time, mut order) = (take_signed(times)?, 0_i64, 0_u64);
            for _ in 0..run.lines {
                time = time.wrapping_add(take_wide(times)?);
                order = order.wrapping_add(take(orders)?);
                let shape: usize = take(shapes)?;
                visit(Row {
                    run: index,
                    order,
                    at_ns: run.min_ns.wrapping_add(time.wrapping_mul(unit)),
                    level: Level::ALL[shape % (1 << LEVEL_BITS)],
                    metadata: Metadata(take_text(metadata)?),
                    breaks: shape >> LEVEL_BITS,
                })?;
            }
        }
        Some(())
    }
}
