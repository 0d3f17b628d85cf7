//! A block's index in memory, for finding chunks by node, series and time.
//!
//! A writer may have tens of thousands of chunks in a block, and a query reads dozens of blocks. A chunk with
//! consecutive series therefore takes one small slot and no allocation.

use crate::SeriesId;
use crate::block::chunk_index::{Entry, EntrySink};
use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use std::ops::Range;

/// In place of a list, for a chunk that has every ID from its least to its greatest, in order.
const CONSECUTIVE: u32 = u32::MAX;

type TimeRange = (WallTime, WallTime);

/// A block's chunks, sorted by node and by their least series ID.
#[derive(Debug, Default)]
pub(crate) struct ChunkTable {
    slots: Vec<Slot>,
    /// The series of the chunks whose IDs are not consecutive.
    lists: Vec<Box<[SeriesId]>>,
    /// Per-node summaries, which rule out most blocks without touching `slots`.
    extents: Vec<Extent>,
    /// Whether it was rebuilt from a corrupt block, so that chunks of any node may be missing.
    pub(super) is_partial: bool,
}

/// The compact form of an [`Entry`].
#[derive(Clone, Copy, Debug)]
struct Slot {
    at: u64,
    first: WallTime,
    last: WallTime,
    bytes: u32,
    rows: u32,
    least: SeriesId,
    greatest: SeriesId,
    /// The greatest ID in this chunk and the node's earlier chunks.
    reach: SeriesId,
    /// A position in [`ChunkTable::lists`], or [`CONSECUTIVE`].
    list: u32,
}

/// Summary of one node's chunks.
#[derive(Debug)]
struct Extent {
    node: NodeId,
    place: Range<usize>,
    series: (SeriesId, SeriesId),
    times: TimeRange,
}

/// A chunk that was found. Its series are either a run or a list, and the other is empty.
pub(crate) struct FoundChunk<'a> {
    /// Its entry, without the series.
    pub entry: Entry,
    /// Its series, if their IDs are consecutive.
    pub run: Range<u32>,
    /// Its series otherwise.
    pub list: &'a [SeriesId],
}

impl FoundChunk<'_> {
    /// Its series, in the order of their columns.
    pub(crate) fn series(&self) -> impl Iterator<Item = SeriesId> {
        self.run.clone().map(SeriesId).chain(self.list.iter().copied())
    }

    /// Whether it has one of the sorted IDs, none of which is below its least.
    fn has_any(&self, ids: &[SeriesId]) -> bool {
        let Some(next) = ids.first() else { return false };
        self.run.contains(&next.0)
            || self.list.contains(next)
            || self.list.iter().any(|id| ids.binary_search(id).is_ok())
    }
}

/// Collects entries in any order.
#[derive(Default)]
pub(crate) struct TableBuilder {
    slots: Vec<(NodeId, Slot)>,
    lists: Vec<Box<[SeriesId]>>,
}

impl EntrySink for TableBuilder {
    fn reserve(&mut self, count: usize) {
        self.slots.reserve_exact(count);
    }

    fn push(&mut self, entry: &Entry) {
        let Entry { node, at, bytes, first, last, rows, ref series } = *entry;
        let (least, greatest) = bounds(series);
        let mut list = CONSECUTIVE;
        if !is_consecutive(series) {
            list = saturated(self.lists.len() as u64);
            self.lists.push(series.as_slice().into());
        }

        let bytes = saturated(bytes);
        let rows = saturated(rows);
        self.slots
            .push((node, Slot { at, first, last, bytes, rows, least, greatest, reach: greatest, list }));
    }

    fn set_rows(&mut self, position: usize, rows: u64) {
        let (_, slot) = &mut self.slots[position];
        slot.rows = saturated(rows);
    }
}

impl TableBuilder {
    /// Sorts the entries. Those of a node with the same least ID keep their order.
    pub(crate) fn finish(mut self) -> ChunkTable {
        self.slots.sort_by_key(|(node, _)| *node);

        let mut slots = Vec::with_capacity(self.slots.len());
        let mut extents = Vec::new();
        for own in self.slots.chunk_by(|one, next| one.0 == next.0) {
            let (node, _) = own[0];

            // A key has the least ID in its high half and the position in its low half. It sorts faster than a pair.
            let keys =
                own.iter().zip(0..).map(|((_, slot), position)| u64::from(slot.least.0) << 32 | position);
            let mut keys: Vec<u64> = keys.collect();
            keys.sort_unstable();

            let begin = slots.len();
            let mut reach = SeriesId(0);
            let mut times = (WallTime(i64::MAX), WallTime(i64::MIN));
            for key in keys {
                let (_, slot) = own[key as u32 as usize];
                reach = reach.max(slot.greatest);
                times = (times.0.min(slot.first), times.1.max(slot.last));
                slots.push(Slot { reach, ..slot });
            }

            let series = (slots[begin].least, reach);
            extents.push(Extent { node, place: begin..slots.len(), series, times });
        }

        self.lists.shrink_to_fit();
        ChunkTable { slots, lists: self.lists, extents, is_partial: false }
    }
}

impl ChunkTable {
    /// Builds the table from entries in any order.
    pub(crate) fn new(entries: &[Entry]) -> ChunkTable {
        let mut builder = TableBuilder::default();
        for entry in entries {
            builder.push(entry);
        }
        builder.finish()
    }

    /// Memory usage in bytes.
    pub(crate) fn bytes(&self) -> usize {
        let series: usize = self.lists.iter().map(|list| size_of_val(&**list)).sum();
        let tables = size_of_val(&*self.slots) + size_of_val(&*self.lists) + size_of_val(&*self.extents);
        size_of::<ChunkTable>() + tables + series
    }

    /// The nodes that have chunks, ascending.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.extents.iter().map(|extent| extent.node)
    }

    /// The chunks of a node.
    pub(crate) fn of(&self, node: NodeId) -> impl Iterator<Item = FoundChunk<'_>> {
        self.slots_of(self.extent(node)).iter().map(move |slot| self.found(node, slot))
    }

    /// The chunks of a node that overlap a time range.
    pub(crate) fn touching(
        &self,
        node: NodeId,
        (from, to): TimeRange,
    ) -> impl Iterator<Item = FoundChunk<'_>> {
        self.of(node).filter(move |chunk| chunk.entry.touches(from, to))
    }

    /// The chunks of a node that overlap a time range and contain any of the sorted `wanted` series.
    pub(crate) fn with<'a>(
        &'a self,
        node: NodeId,
        wanted: &'a [SeriesId],
        (from, to): TimeRange,
    ) -> impl Iterator<Item = FoundChunk<'a>> {
        let is_near = |own: &&Extent| own.times.0 <= to && own.times.1 >= from && has_any(wanted, own.series);
        let slots = self.slots_of(self.extent(node).filter(is_near));
        let first = wanted.first().copied().unwrap_or_default();
        let last = wanted.last().copied().unwrap_or_default();

        // Earlier chunks end before the first wanted ID; later ones start after the last.
        let begin = slots.partition_point(|slot| slot.reach < first);
        let end = slots.partition_point(|slot| slot.least <= last);
        let near = slots.get(begin..end).unwrap_or_default();

        // The wanted IDs from the current chunk's least on.
        let mut later = wanted;
        near.iter().filter_map(move |slot| {
            if later.first().is_some_and(|next| *next < slot.least) {
                later = &later[later.partition_point(|id| *id < slot.least)..];
            }
            let is_between = later.first().is_none_or(|next| *next > slot.greatest);
            if is_between || slot.first > to || slot.last < from {
                return None;
            }
            Some(self.found(node, slot)).filter(|chunk| chunk.has_any(later))
        })
    }

    fn extent(&self, node: NodeId) -> Option<&Extent> {
        self.extents.get(self.extents.binary_search_by_key(&node, |extent| extent.node).ok()?)
    }

    fn slots_of(&self, extent: Option<&Extent>) -> &[Slot] {
        extent.and_then(|extent| self.slots.get(extent.place.clone())).unwrap_or_default()
    }

    fn found(&self, node: NodeId, slot: &Slot) -> FoundChunk<'_> {
        let Slot { at, first, last, bytes, rows, .. } = *slot;
        let entry =
            Entry { node, at, bytes: bytes.into(), first, last, rows: rows.into(), series: Vec::new() };
        if slot.list == CONSECUTIVE {
            FoundChunk { entry, run: slot.least.0..slot.greatest.0 + 1, list: &[] }
        } else {
            FoundChunk { entry, run: 0..0, list: &self.lists[slot.list as usize] }
        }
    }
}

/// The least and the greatest ID.
fn bounds(ids: &[SeriesId]) -> (SeriesId, SeriesId) {
    let numbers = ids.iter().map(|id| id.0);
    let least = numbers.clone().reduce(u32::min).unwrap_or_default();
    let greatest = numbers.reduce(u32::max).unwrap_or_default();
    (SeriesId(least), SeriesId(greatest))
}

/// Whether the IDs are those of a `Range<u32>` that is not empty.
fn is_consecutive(ids: &[SeriesId]) -> bool {
    let Some((first, last)) = ids.first().zip(ids.last()) else { return false };
    if *last == SeriesId(u32::MAX) || last.0 as usize + 1 != first.0 as usize + ids.len() {
        return false;
    }

    // Without an early exit, the compiler vectorises it.
    ids.iter().zip(first.0..last.0).fold(0, |bits, (id, expected)| bits | (id.0 ^ expected)) == 0
}

/// Whether any of the sorted IDs is in an inclusive range.
fn has_any(ids: &[SeriesId], (least, greatest): (SeriesId, SeriesId)) -> bool {
    ids.get(ids.partition_point(|id| *id < least)).is_some_and(|id| *id <= greatest)
}

/// Records are far smaller than 4 GiB, so only the numbers of a corrupt index are cut.
fn saturated(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::block::chunk_index::{Cover, read_index_into, write_index};
    use quorate_common::rng::{Rng, SeededRng};

    fn random_entry(rng: &mut SeededRng, at: u64) -> Entry {
        let mut id = [0, 40, u32::MAX - 8][rng.below(3) as usize] + rng.below(9) as u32;
        let mut series = Vec::new();
        for _ in 0..rng.below(6) {
            series.push(SeriesId(id));
            id = id.wrapping_add([1, 1, 1, 1, 1, 7, u32::MAX - 20][rng.below(7) as usize]);
        }
        let first = WallTime(rng.below(10).cast_signed());
        let node = NodeId(rng.below(3).cast_signed() - 1);
        Entry {
            node,
            at,
            bytes: rng.below(900),
            first,
            last: WallTime(first.0 + 2),
            rows: rng.below(4),
            series,
        }
    }

    #[test]
    fn a_parsed_table_finds_what_a_plain_search_does() {
        let mut rng = SeededRng::new(1);
        let mut hits = 0;
        for _ in 0..500 {
            let entries: Vec<Entry> = (0..rng.below(30)).map(|at| random_entry(&mut rng, at)).collect();
            let mut builder = TableBuilder::default();
            read_index_into(&write_index(&Cover::default(), &entries), &mut builder).unwrap();
            let chunks = builder.finish();

            let Entry { node, first, last, series: mut wanted, .. } = random_entry(&mut rng, 0);
            wanted.extend(random_entry(&mut rng, 0).series);
            wanted.sort_unstable();
            let mut expect = entries;
            expect.retain(|entry| entry.node == node && entry.touches(first, last));
            expect.sort_by_key(|entry| entry.series.iter().min().copied().unwrap_or_default());

            let whole =
                |chunk: FoundChunk<'_>| Entry { series: chunk.series().collect(), ..chunk.entry.clone() };
            assert_eq!(chunks.touching(node, (first, last)).map(whole).collect::<Vec<_>>(), expect);
            expect.retain(|entry| entry.series.iter().any(|id| wanted.contains(id)));
            assert_eq!(chunks.with(node, &wanted, (first, last)).map(whole).collect::<Vec<_>>(), expect);
            hits += expect.len();
        }
        assert!(hits > 100, "{hits}");
    }

    #[test]
    fn consecutive_series_take_no_memory() {
        let bytes = |count| {
            let series = (0..count).map(SeriesId).collect();
            ChunkTable::new(&[Entry { series, ..random_entry(&mut SeededRng::new(1), 0) }]).bytes()
        };
        assert_eq!(bytes(64), bytes(1));
    }
}
