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

/// How [`put_id`] writes an ID that follows the previous one.
const STEP_OF_ONE: u8 = 2;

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

impl Entry {
    /// Whether it overlaps a time range.
    pub fn touches(&self, from: WallTime, to: WallTime) -> bool {
        self.first <= to && self.last >= from
    }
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
    let mut entries = Vec::new();
    let cover = read_index_into(payload, &mut entries)?;
    Ok((cover, entries))
}

/// Receives the entries of an index as they are parsed.
pub(crate) trait EntrySink {
    /// Prepares for this many entries.
    fn reserve(&mut self, count: usize);

    /// Adds an entry whose rows are not known yet.
    fn push(&mut self, entry: &Entry);

    /// Sets the rows of the entry that was added at this position.
    fn set_rows(&mut self, position: usize, rows: u64);
}

impl EntrySink for Vec<Entry> {
    fn reserve(&mut self, count: usize) {
        self.reserve_exact(count);
    }

    fn push(&mut self, entry: &Entry) {
        Vec::push(self, entry.clone());
    }

    fn set_rows(&mut self, position: usize, rows: u64) {
        self[position].rows = rows;
    }
}

/// Like [`read_index`], into an empty sink.
pub(crate) fn read_index_into(payload: &[u8], sink: &mut impl EntrySink) -> Result<Cover, RecordError> {
    let mut reader = Reader(payload);
    let cover = take_cover(&mut reader)?;
    let count = reader.count()?;
    sink.reserve(count);

    // All entries share this buffer.
    let mut series = Vec::new();
    for _ in 0..count {
        let node = reader.node()?;
        let at = reader.number()?;
        let bytes = reader.number()?;
        let first = reader.time()?;
        let last = reader.time()?;
        take_ids(&mut reader, &mut series)?;

        let entry = Entry { node, at, bytes, first, last, rows: 0, series };
        sink.push(&entry);
        series = entry.series;
    }

    if !reader.0.is_empty() {
        for position in 0..count {
            sink.set_rows(position, reader.number()?);
        }
    }

    if reader.0.is_empty() { Ok(cover) } else { Err(RecordError::Long) }
}

/// Replaces `series` with the IDs of an entry.
fn take_ids(reader: &mut Reader<'_>, series: &mut Vec<SeriesId>) -> Result<(), RecordError> {
    let count = reader.count()?;
    series.clear();

    let mut before = 0;
    while series.len() < count {
        let id = take_id(reader, &mut before)?;
        series.push(id);

        // Series that began together have consecutive IDs.
        let following = reader.0.iter().take(count - series.len());
        let steps = following.take_while(|byte| **byte == STEP_OF_ONE).count();
        if steps == 0 {
            continue;
        }

        let last = u32::try_from(id.0 as usize + steps).map_err(|_| RecordError::Range("a series"))?;
        series.extend((id.0..last).map(|previous| SeriesId(previous + 1)));
        reader.0 = &reader.0[steps..];
        before = last.into();
    }
    Ok(())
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
    use crate::block::chunk_table::TableBuilder;
    use quorate_common::rng::{Rng, SeededRng};

    #[test]
    fn index_round_trips_and_corruption_never_panics() {
        let series = [9, 10, 11, 0, 1, u32::MAX - 1, u32::MAX].map(SeriesId).to_vec();
        let (first, last) = (WallTime(1), WallTime(i64::MAX));
        let entry = Entry { node: NodeId(-5), at: 7, bytes: u64::MAX, first, last, rows: 2, series };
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

            let mut builder = TableBuilder::default();
            if read_index_into(&damaged, &mut builder).is_ok() {
                let found: usize = builder.finish().of(NodeId(-5)).map(|chunk| chunk.series().count()).sum();
                assert!(found <= damaged.len());
            }
        }
        assert!(refused > 500, "{refused}");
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
