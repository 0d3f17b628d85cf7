//! The sample buffers of one window, by series.
//!
//! ```text
//!   ID ─► page ─► slot ─┬─► open: a buffer that grows
//!                       └─► closed: the series ended, and only its encoded samples remain
//! ```
//!
//! An open buffer has about 130 bytes of overhead and a closed one about 10, which matters when series are short-lived.

use crate::SeriesId;
use crate::head::sample_buffer::{Point, SampleBuffer, points};
use crate::wal::record::Reader;
use crate::wal::record::write::{put_bytes, put_numbers};
use hashlink::DefaultHashBuilder;
use quorate_common::appender::STALE_BITS;
use std::borrow::Cow;
use std::collections::HashMap;

/// Consecutive IDs that share a page. IDs are dense, so most pages are full.
const PAGE: u32 = 64;
/// A slot is 0 if unused, this bit plus an offset in `closed`, or else one more than a position in `open`.
const CLOSED: u32 = 1 << 31;

/// A map from series to their samples.
#[derive(Clone, Debug, Default)]
pub(crate) struct SeriesBuffers {
    pages: HashMap<u32, Box<[u32; PAGE as usize]>, DefaultHashBuilder>,
    open: Vec<Open>,
    /// For each closed buffer: its marker's time, its sample count and its samples.
    closed: Vec<u8>,
}

#[derive(Clone, Debug)]
struct Open {
    id: SeriesId,
    /// It stays open, or a series that keeps returning would leave a copy in `closed` each time.
    is_reopened: bool,
    buffer: SampleBuffer,
}

/// The time of a series' newest sample, and whether that is a staleness marker.
pub(crate) type Newest = (u32, bool);

impl SeriesBuffers {
    /// A series' samples.
    pub(crate) fn get(&self, id: SeriesId) -> Option<Cow<'_, SampleBuffer>> {
        let slot = self.slot(id);
        match self.open_at(slot) {
            Some(open) => Some(Cow::Borrowed(&open.buffer)),
            None => self
                .closed_at(slot)
                .map(|(_, count, bytes)| Cow::Owned(SampleBuffer::of(points(bytes, count)))),
        }
    }

    /// The number and the encoding of a series' samples. Unlike `get`, it does not encode a closed buffer again.
    pub(crate) fn encoded(&self, id: SeriesId) -> Option<(usize, &[u8])> {
        let slot = self.slot(id);
        match self.open_at(slot) {
            Some(open) => Some((open.buffer.len(), open.buffer.encoded())),
            None => self.closed_at(slot).map(|(_, count, bytes)| (count, bytes)),
        }
    }

    /// A series' newest sample.
    pub(crate) fn newest(&self, id: SeriesId) -> Option<Newest> {
        self.newest_at(self.slot(id))
    }

    /// Every series with its newest sample, in no particular order.
    pub(crate) fn all_newest(&self) -> impl Iterator<Item = (SeriesId, Newest)> {
        self.slots().filter_map(|(id, slot)| Some((id, self.newest_at(slot)?)))
    }

    /// All series, in no particular order.
    pub(crate) fn ids(&self) -> impl Iterator<Item = SeriesId> {
        self.slots().map(|(id, _)| id)
    }

    /// All buffers in ID order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (SeriesId, Cow<'_, SampleBuffer>)> {
        let mut ids: Vec<SeriesId> = self.ids().collect();
        ids.sort_unstable();
        ids.into_iter().filter_map(|id| Some((id, self.get(id)?)))
    }

    /// Inserts time-ordered points, and returns how many were new.
    pub(crate) fn merge(&mut self, id: SeriesId, new: &[Point]) -> usize {
        let Some(open) = self.open_mut(id) else { return 0 };
        let before = open.buffer.len();
        open.buffer.merge(new);
        let added = open.buffer.len() - before;
        if !open.is_reopened && open.buffer.last().is_some_and(is_marker) {
            self.close(id);
        }
        added
    }

    /// Removes the samples at the times of `unwanted`, which is time-ordered.
    pub(crate) fn remove(&mut self, id: SeriesId, unwanted: &[Point]) -> usize {
        let Some(Open { buffer, .. }) = self.open_mut(id) else { return 0 };
        let before = buffer.len();
        let stays = |(time, _): &Point| unwanted.binary_search_by_key(time, |(time, _)| *time).is_err();
        *buffer = SampleBuffer::of(buffer.points().filter(stays));
        let removed = before - buffer.len();
        if buffer.is_empty() {
            self.take_open(id);
        }
        removed
    }

    fn open_mut(&mut self, id: SeriesId) -> Option<&mut Open> {
        let mut slot = self.slot(id);
        if slot == 0 || slot & CLOSED != 0 {
            let buffer = self.get(id).unwrap_or_default().into_owned();
            self.open.push(Open { id, is_reopened: slot != 0, buffer });
            slot = self.open.len() as u32;
            self.set_slot(id, slot);
        }
        self.open.get_mut(slot as usize - 1)
    }

    fn close(&mut self, id: SeriesId) {
        let Some(offset) = u32::try_from(self.closed.len()).ok().filter(|offset| *offset < CLOSED) else {
            return;
        };
        let Some(buffer) = self.take_open(id) else { return };
        let time = buffer.last().map_or(0, |(time, _)| time);
        put_numbers(&mut self.closed, [time.into(), buffer.len() as u64]);
        put_bytes(&mut self.closed, buffer.encoded());
        self.set_slot(id, CLOSED | offset);
    }

    fn take_open(&mut self, id: SeriesId) -> Option<SampleBuffer> {
        let slot = self.slot(id);
        self.open_at(slot)?;
        self.set_slot(self.open.last()?.id, slot);
        self.set_slot(id, 0);
        let taken = self.open.swap_remove(slot as usize - 1);
        if self.open.len() < self.open.capacity() / 4 {
            self.open.shrink_to(self.open.len() * 2);
        }
        Some(taken.buffer)
    }

    fn slot(&self, id: SeriesId) -> u32 {
        self.pages.get(&(id.0 / PAGE)).map_or(0, |page| page[(id.0 % PAGE) as usize])
    }

    fn set_slot(&mut self, id: SeriesId, slot: u32) {
        let page = self.pages.entry(id.0 / PAGE).or_insert_with(|| Box::new([0; PAGE as usize]));
        page[(id.0 % PAGE) as usize] = slot;
    }

    fn slots(&self) -> impl Iterator<Item = (SeriesId, u32)> {
        self.pages.iter().flat_map(|(number, page)| {
            let used = page.iter().zip(0..).filter(|(slot, _)| **slot != 0);
            used.map(move |(slot, at)| (SeriesId(number * PAGE + at), *slot))
        })
    }

    fn newest_at(&self, slot: u32) -> Option<Newest> {
        match self.open_at(slot) {
            Some(open) => open.buffer.last().map(|last| (last.0, is_marker(last))),
            None => self.closed_at(slot).map(|(time, ..)| (time, true)),
        }
    }

    fn open_at(&self, slot: u32) -> Option<&Open> {
        if slot & CLOSED != 0 {
            return None;
        }
        self.open.get(slot.checked_sub(1)? as usize)
    }

    fn closed_at(&self, slot: u32) -> Option<(u32, usize, &[u8])> {
        let mut reader = Reader(self.closed.get(slot.checked_sub(CLOSED)? as usize..)?);
        Some((reader.number().ok()? as u32, reader.number().ok()? as usize, reader.bytes().ok()?))
    }
}

/// Whether a sample is a staleness marker.
pub(crate) fn is_marker((_, value): Point) -> bool {
    value.to_bits() == STALE_BITS
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::rng::{Rng, SeededRng};
    use std::collections::BTreeMap;

    #[test]
    fn closing_and_reopening_keeps_every_sample() {
        let (mut rng, mut buffers) = (SeededRng::new(1), SeriesBuffers::default());
        let mut expect: BTreeMap<(SeriesId, u32), u64> = BTreeMap::new();
        for turn in 0..2_000 {
            let (id, time) = (SeriesId(rng.below(300) as u32 * 7), turn / 100 + rng.below(3) as u32);
            let bits = if rng.below(3) == 0 { STALE_BITS } else { f64::from(turn).to_bits() };
            if rng.below(5) == 0 {
                let removed = usize::from(expect.remove(&(id, time)).is_some());
                assert_eq!(buffers.remove(id, &[(time, 0.0)]), removed);
            } else {
                let added = usize::from(!expect.contains_key(&(id, time)));
                assert_eq!(buffers.merge(id, &[(time, f64::from_bits(bits))]), added);
                expect.entry((id, time)).or_insert(bits);
            }
            let newest = expect.range((id, 0)..=(id, u32::MAX)).next_back();
            assert_eq!(buffers.newest(id), newest.map(|((_, time), bits)| (*time, *bits == STALE_BITS)));
        }
        assert!(buffers.open.len() < buffers.ids().count(), "some are closed");
        let found = buffers
            .iter()
            .flat_map(|(id, buffer)| buffer.points().map(move |(time, value)| ((id, time), value.to_bits())));
        assert_eq!(found.collect::<Vec<_>>(), expect.into_iter().collect::<Vec<_>>());
    }
}
