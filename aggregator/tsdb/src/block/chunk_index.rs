//! A block's index: its chunks, and the WAL files that it covers.
//!
//! ```text
//!   cover    covered WAL files │ blocks that cover them together
//!   index    cover │ (node, offset, length, first, last, series IDs) … │ rows of each chunk …
//! ```
//!
//! The index can be rebuilt from the chunks. Release 0.1.0 wrote no row counts.

use crate::SeriesId;
use crate::block::chunk::{put_id, take_id};
use crate::wal::record::write::{put_bytes, put_numbers};
use crate::wal::record::{Reader, RecordError};
use quorate_common::cell::varint::{put, zigzag};
use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use std::collections::HashSet;
use std::ops::Range;

/// The files of one seal. The WAL files count as covered once all the blocks exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cover {
    /// Names of the WAL files.
    pub logs: Vec<String>,
    /// Names of the blocks that hold their frames, one per class. For a compacted block: itself, then those that it replaces.
    pub files: Vec<String>,
}

impl Cover {
    /// Whether a crash interrupted the seal between its blocks. WAL files are deleted only after all blocks exist, so
    /// while all WAL files remain, the seal can be redone.
    pub fn is_half(&self, files: &HashSet<String>, logs: &HashSet<String>) -> bool {
        let has_all = |names: &[String], all: &HashSet<String>| names.iter().all(|name| all.contains(name));
        !self.logs.is_empty() && has_all(&self.logs, logs) && !has_all(&self.files, files)
    }
}

/// A chunk's index entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The node.
    pub node: NodeId,
    /// Offset of its record.
    pub at: u64,
    /// Length of its record.
    pub bytes: u64,
    /// Its oldest row.
    pub first: WallTime,
    /// Its newest row.
    pub last: WallTime,
    /// The number of rows; 0 if unknown.
    pub rows: u64,
    /// Its series.
    pub series: Vec<SeriesId>,
}

/// A block's index entries, sorted by node for lookup.
#[derive(Debug, Default)]
pub struct Chunks {
    entries: Vec<Entry>,
    /// Series ID ranges, to skip entries quickly: a writer may have thousands of chunks in a block.
    bounds: Vec<Bounds>,
    /// Per-node summaries, which rule out most blocks without touching `entries` or `bounds`.
    extents: Vec<Extent>,
    /// Whether it was rebuilt from a corrupt block, so that chunks of any node may be missing.
    pub(super) is_partial: bool,
}

/// Summary of one node's chunks.
#[derive(Debug)]
struct Extent {
    node: NodeId,
    place: Range<usize>,
    series: (SeriesId, SeriesId),
    times: (WallTime, WallTime),
}

/// The range of series IDs in a chunk.
#[derive(Clone, Copy, Debug)]
struct Bounds {
    least: SeriesId,
    greatest: SeriesId,
    /// The greatest ID in this chunk and the node's earlier chunks.
    reach: SeriesId,
}

impl Entry {
    /// Whether it overlaps a time range.
    pub fn touches(&self, from: WallTime, to: WallTime) -> bool {
        self.first <= to && self.last >= from
    }
}

impl Chunks {
    /// Builds the lookup structure from entries in any order.
    pub fn new(mut entries: Vec<Entry>) -> Chunks {
        let least = |entry: &Entry| entry.series.iter().min().copied().unwrap_or_default();
        entries.sort_by_cached_key(|entry| (entry.node, least(entry)));

        let mut bounds = Vec::with_capacity(entries.len());
        let mut extents = Vec::new();
        for own in entries.chunk_by(|one, next| one.node == next.node) {
            let Some(head) = own.first() else { continue };
            let begin = bounds.len();
            let mut reach = least(head);
            let mut times = (head.first, head.last);
            for entry in own {
                let greatest = entry.series.iter().max().copied().unwrap_or_default();
                reach = reach.max(greatest);
                times = (times.0.min(entry.first), times.1.max(entry.last));
                bounds.push(Bounds { least: least(entry), greatest, reach });
            }

            extents.push(Extent {
                node: head.node,
                place: begin..bounds.len(),
                series: (least(head), reach),
                times,
            });
        }

        Chunks { entries, bounds, extents, is_partial: false }
    }

    /// Memory usage in bytes.
    pub fn bytes(&self) -> usize {
        let series: usize = self.entries.iter().map(|entry| entry.series.capacity()).sum();
        let lists = size_of_val(&*self.entries) + size_of_val(&*self.bounds) + size_of_val(&*self.extents);
        size_of::<Chunks>() + lists + series * size_of::<SeriesId>()
    }

    /// The entries of a node.
    pub fn of(&self, node: NodeId) -> &[Entry] {
        self.extent(node).and_then(|extent| self.entries.get(extent.place.clone())).unwrap_or_default()
    }

    /// The entries of a node that overlap a time range and contain any of the sorted `wanted` series.
    pub fn with<'a>(
        &'a self,
        node: NodeId,
        wanted: &'a [SeriesId],
        (from, to): (WallTime, WallTime),
    ) -> impl Iterator<Item = &'a Entry> {
        let is_near = |own: &&Extent| own.times.0 <= to && own.times.1 >= from && has_any(wanted, own.series);
        let place = self.extent(node).filter(is_near).map_or(0..0, |extent| extent.place.clone());
        let bounds = self.bounds.get(place.clone()).unwrap_or_default();
        let [first, last] = [wanted.first(), wanted.last()].map(|id| id.copied().unwrap_or_default());

        // Earlier chunks end before the first wanted ID; later ones start after the last.
        let begin = bounds.partition_point(|own| own.reach < first);
        let near = bounds.iter().zip(place).skip(begin).take_while(move |(own, _)| own.least <= last);
        near.filter_map(move |(own, at)| {
            let later = &wanted[wanted.partition_point(|id| *id < own.least)..];
            let next = later.first().filter(|id| **id <= own.greatest)?;
            let entry = self.entries.get(at).filter(|entry| entry.touches(from, to))?;
            let series = &entry.series;
            (series.contains(next) || series.iter().any(|id| later.binary_search(id).is_ok()))
                .then_some(entry)
        })
    }

    fn extent(&self, node: NodeId) -> Option<&Extent> {
        self.extents.get(self.extents.binary_search_by_key(&node, |extent| extent.node).ok()?)
    }
}

/// Whether any of the sorted IDs is in an inclusive range.
fn has_any(ids: &[SeriesId], (least, greatest): (SeriesId, SeriesId)) -> bool {
    ids.get(ids.partition_point(|id| *id < least)).is_some_and(|id| *id <= greatest)
}

/// Serializes an index.
pub(crate) fn write_index(cover: &Cover, entries: &[Entry]) -> Vec<u8> {
    let mut out = write_cover(cover);
    put(&mut out, entries.len() as u64);

    for Entry { node, at, bytes, first, last, series, .. } in entries {
        let numbers = [zigzag(node.0), *at, *bytes, zigzag(first.0), zigzag(last.0), series.len() as u64];
        put_numbers(&mut out, numbers);
        let mut before = 0;
        for id in series {
            put_id(&mut out, &mut before, *id);
        }
    }

    for entry in entries {
        put(&mut out, entry.rows);
    }
    out
}

/// Parses what [`write_index`] wrote.
///
/// # Errors
/// [`RecordError`].
pub(crate) fn read_index(payload: &[u8]) -> Result<(Cover, Vec<Entry>), RecordError> {
    let mut reader = Reader(payload);
    let cover = take_cover(&mut reader)?;
    let count = reader.count()?;
    let mut entries = Vec::with_capacity(count);
    for _ in 0..count {
        let node = reader.node()?;
        let at = reader.number()?;
        let bytes = reader.number()?;
        let first = reader.time()?;
        let last = reader.time()?;
        let length = reader.count()?;
        let mut before = 0;
        let mut series = Vec::with_capacity(length);
        (0..length).try_for_each(|_| take_id(&mut reader, &mut before).map(|id| series.push(id)))?;
        entries.push(Entry { node, at, bytes, first, last, rows: 0, series });
    }

    if !reader.0.is_empty() {
        entries.iter_mut().try_for_each(|entry| reader.number().map(|rows| entry.rows = rows))?;
    }

    if reader.0.is_empty() { Ok((cover, entries)) } else { Err(RecordError::Long) }
}

/// Serializes a cover.
pub(crate) fn write_cover(cover: &Cover) -> Vec<u8> {
    let mut out = Vec::new();
    for names in [&cover.logs, &cover.files] {
        put(&mut out, names.len() as u64);
        for name in names {
            put_bytes(&mut out, name.as_bytes());
        }
    }
    out
}

/// Parses what [`write_cover`] wrote.
///
/// # Errors
/// [`RecordError`].
pub(crate) fn read_cover(payload: &[u8]) -> Result<Cover, RecordError> {
    take_cover(&mut Reader(payload))
}

fn take_cover(reader: &mut Reader<'_>) -> Result<Cover, RecordError> {
    let mut names = || {
        let count = reader.count()?;
        (0..count).map(|_| reader.text().map(str::to_owned)).collect::<Result<Vec<_>, RecordError>>()
    };
    Ok(Cover { logs: names()?, files: names()? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::rng::{Rng, SeededRng};

    #[test]
    fn index_round_trips_and_corruption_never_panics() {
        let series = vec![SeriesId(9), SeriesId(0), SeriesId(u32::MAX)];
        let (first, last) = (WallTime(1), WallTime(i64::MAX));
        let entry = Entry { node: NodeId(-5), at: 7, bytes: u64::MAX, first, last, rows: 3, series };
        let cover = Cover { logs: vec!["log-1".to_owned()], files: vec!["a".to_owned(), "b".to_owned()] };
        let reported = (cover, vec![entry.clone(), entry]);
        let bytes = write_index(&reported.0, &reported.1);
        assert_eq!(read_index(&bytes).unwrap(), reported);
        assert_eq!(read_cover(&write_cover(&reported.0)).unwrap(), reported.0);
        let readable: Vec<usize> =
            (0..bytes.len()).filter(|end| read_index(&bytes[..*end]).is_ok()).collect();
        assert_eq!(readable, [bytes.len() - 2], "as release 0.1.0 wrote it, without the rows");
        assert_eq!(
            read_index(&bytes[..readable[0]]).unwrap().1[0],
            Entry { rows: 0, ..reported.1[0].clone() }
        );
        let mut rng = SeededRng::new(1);
        let mut refused = 0;
        for _ in 0..5_000 {
            let mut damaged = bytes.clone();
            damaged[rng.below(bytes.len() as u64) as usize] ^= 1 << rng.below(8);
            refused += usize::from(read_index(&damaged).is_err());
        }
        assert!(refused > 500, "{refused}");
    }

    #[test]
    fn finds_chunks_by_series_and_time() {
        let entry = |node: i64, at: u64, series: &[u32]| {
            let series = series.iter().copied().map(SeriesId).collect();
            let time = WallTime(at.cast_signed());
            Entry { node: NodeId(node), at, bytes: 0, first: time, last: time, rows: 1, series }
        };
        let all =
            [(1, vec![9]), (2, vec![5, 6]), (2, vec![1, 90]), (2, vec![20, 3]), (2, vec![7]), (3, vec![6])];
        let entries = all.iter().zip(0..).map(|((node, series), at)| entry(*node, at, series));
        let chunks = Chunks::new(entries.collect());
        let found = |wanted: &[u32], from, to| {
            let wanted: Vec<SeriesId> = wanted.iter().copied().map(SeriesId).collect();
            let with = chunks.with(NodeId(2), &wanted, (WallTime(from), WallTime(to)));
            let mut found: Vec<u64> = with.map(|entry| entry.at).collect();
            found.sort_unstable();
            found
        };
        for (wanted, expect) in [
            (&[6][..], &[1][..]),
            (&[90], &[2]),
            (&[3, 7], &[3, 4]),
            (&[0], &[]),
            (&[91], &[]),
            (&[], &[]),
            (&[1, 5, 6, 7, 20], &[1, 2, 3, 4]),
        ] {
            assert_eq!(found(wanted, 0, 9), expect, "{wanted:?}");
        }
        for (from, to, expect) in [(0, 0, &[][..]), (0, 1, &[1]), (2, 3, &[2, 3]), (4, 9, &[4]), (5, 9, &[])]
        {
            assert_eq!(found(&[1, 5, 7, 20], from, to), expect, "{from} to {to}");
        }
    }

    #[test]
    fn partial_seal_is_discarded_only_while_its_wal_files_exist() {
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let cover = Cover { logs: names(&["l", "m"]), files: names(&["a", "b"]) };
        for (files, logs, expect) in [
            (&["a"][..], &["l", "m"][..], true),
            (&["a", "b"], &["l", "m"], false),
            (&["a"], &["m"], false),
            (&["a"], &[], false),
        ] {
            let [files, logs] = [files, logs].map(|all| names(all).into_iter().collect());
            assert_eq!(cover.is_half(&files, &logs), expect, "{files:?} {logs:?}");
        }
        let unlogged = Cover { logs: Vec::new(), ..cover };
        assert!(!unlogged.is_half(&HashSet::new(), &HashSet::new()), "nothing else has it");
    }
}
