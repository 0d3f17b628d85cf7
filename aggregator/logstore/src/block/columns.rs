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

    /// The time and order of each entry. Like the other readers, it returns `None` if the parts do not fit together.
    pub(crate) fn positions(&self, runs: &[Run]) -> Option<Vec<(i64, u64)>> {
        let (mut times, mut orders) = (self.0[0].as_slice(), self.0[1].as_slice());
        let mut positions = Vec::with_capacity(self.0[2].len());
        for run in runs {
            let (unit, mut at_ns, mut order) = (take_signed(&mut times)?, run.min_ns, 0_u64);
            for _ in 0..run.lines {
                at_ns = at_ns.wrapping_add(take_wide(&mut times)?.wrapping_mul(unit));
                order = order.wrapping_add(take(&mut orders)?);
                positions.push((at_ns, order));
            }
        }
        Some(positions)
    }

    /// The number of each entry's level.
    pub(crate) fn levels(&self, entries: usize) -> Option<Vec<u8>> {
        let (mut shapes, level) = (self.0[2].as_slice(), |shape: u64| (shape % (1 << LEVEL_BITS)) as u8);
        if shapes.len() == entries {
            return Some(shapes.iter().map(|shape| level((*shape).into())).collect());
        }
        (0..entries).map(|_| take(&mut shapes).map(level)).collect()
    }

    /// The metadata of each entry; empty if no entry has any.
    pub(crate) fn metadata(&self, entries: usize) -> Option<Vec<Metadata<'_>>> {
        let mut rest = self.0[3].as_slice();
        (0..if rest.len() == entries { 0 } else { entries })
            .map(|_| take_text(&mut rest).map(Metadata))
            .collect()
    }

    /// Passes each entry to `visit`, with the index of its run and its order.
    pub(crate) fn entries(
        &self,
        text: &str,
        runs: &[Run],
        mut visit: impl FnMut(usize, u64, Entry<'_>),
    ) -> Option<()> {
        let (mut shapes, mut metadata) = (self.0[2].as_slice(), self.0[3].as_slice());
        let (mut breaks, mut start) = (memchr::memchr_iter(b'\n', text.as_bytes()), 0);
        let mut positions = self.positions(runs)?.into_iter();
        for (index, run) in runs.iter().enumerate() {
            for (at_ns, order) in positions.by_ref().take(run.lines as usize) {
                let shape: usize = take(&mut shapes)?;
                let (end, level) = (breaks.nth(shape >> LEVEL_BITS)?, Level::ALL[shape % (1 << LEVEL_BITS)]);
                let (line, metadata) = (text.get(start..end)?, Metadata(take_text(&mut metadata)?));
                visit(index, order, Entry { at_ns, level, line, metadata });
                start = end + 1;
            }
        }
        Some(())
    }
}
