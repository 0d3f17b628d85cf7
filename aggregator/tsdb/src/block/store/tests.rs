//! Tests of the block store, and helpers that fill one.

use super::*;
use crate::block::meta::{name_of, parse_chunks, parse_index};
use crate::block::scan::scan;
use crate::window::Span;
use quorate_common::block::{self, Column};
use quorate_common::cell::Form;
use quorate_common::disk::{Fault, MemoryDisk, Operation};
use quorate_common::journal::JournalError;
use quorate_common::model::series::{CellForm, SeriesClass, Window};
use quorate_common::rng::SeededRng;

const SECOND: i64 = 1_000_000_000;
const ALL: (WallTime, WallTime) = (WallTime(0), WallTime(299 * SECOND));

fn chunk(node: i64, id: u32) -> Chunk {
    let column = Column { form: Form::Integer, cells: vec![1, 5, 2], present: Vec::new() };
    let times = [1_000, 2_000, 4_000];
    let block = block::encode(&times, &[column]).unwrap();
    Chunk { node: NodeId(node), series: vec![(SeriesId(id), CellForm::COUNT)], block }
}

/// An empty block store and its disk.
pub(crate) fn block_store() -> (MemoryDisk, BlockStore) {
    let disk = MemoryDisk::default();
    (disk.clone(), BlockStore::new(Arc::new(disk), Path::new("d")))
}

/// Seals one chunk per node into the given window.
pub(crate) fn write_window(blocks: &BlockStore, window: i64, nodes: i64) {
    write_to(blocks, Span::of(Window::Short, WallTime(window * 300 * SECOND)), nodes).unwrap();
}

fn write(blocks: &BlockStore, nodes: i64) -> Result<(), JournalError> {
    write_to(blocks, Span::FIRST, nodes)
}

fn write_to(blocks: &BlockStore, span: Span, nodes: i64) -> Result<(), JournalError> {
    let mut rng = SeededRng::new(3 + span.start().0.cast_unsigned());
    let contents = Contents::Raw(span, SeriesClass::Other);
    let mut writing = blocks.begin(contents, blocks.next_order(), &mut rng);
    (1..=nodes).try_for_each(|node| writing.push(&chunk(node, 7)))?;
    blocks.finish(vec![writing], vec!["log-a".to_owned()], &mut rng)
}

fn read(blocks: &BlockStore, node: i64) -> usize {
    let mut lists = vec![Vec::new()];
    blocks.read(NodeId(node), &Projection::from_iter([SeriesId(7)]), ALL, &mut lists);
    lists[0].len()
}

#[test]
fn late_frames_create_another_block() {
    let (_, blocks) = block_store();
    write(&blocks, 2).unwrap();
    write(&blocks, 1).unwrap();
    let orders: Vec<u64> = blocks.all().iter().map(|volume| volume.order).collect();
    assert_eq!(orders, [0, 1]);
    assert_eq!((read(&blocks, 1), read(&blocks, 2), read(&blocks, 3)), (6, 3, 0));
    let first = &blocks.all()[0];
    assert_eq!(blocks.index(first).unwrap().0.logs, ["log-a"]);
    blocks.delete(first).unwrap();
    assert_eq!((read(&blocks, 1), read(&blocks, 2)), (3, 0));
}

#[test]
fn block_stays_open_until_deleted() {
    let (_, blocks) = block_store();
    write(&blocks, 1).unwrap();
    read(&blocks, 1);
    let volume = &blocks.all()[0];
    let file = Arc::downgrade(&blocks.recent.get(volume).unwrap());
    blocks.delete(volume).unwrap();
    assert!(file.upgrade().is_none());
}

#[test]
fn counts_read_errors() {
    let (disk, blocks) = block_store();
    write(&blocks, 1).unwrap();
    // The index read fails first, then the chunk read once the index is cached.
    for count in [1, 2] {
        disk.fail(Fault { operation: Operation::Read, after: 0, error: io::ErrorKind::Other });
        assert_eq!((read(&blocks, 1), blocks.unread()), (0, count));
        assert_eq!((read(&blocks, 1), blocks.unread()), (3, count));
    }
}

#[test]
fn the_released_view_of_an_index_has_whole_entries() {
    let (_, blocks) = block_store();
    write(&blocks, 3).unwrap();
    let volume = blocks.all()[0].clone();
    let released = blocks.entries(&volume).unwrap();
    let (_, entries) = blocks.index(&volume).unwrap();
    assert!(!entries.is_empty());
    for entry in &entries {
        let mut found = released.with(entry.node, &entry.series[..1], (entry.first, entry.last));
        assert!(found.any(|found| found == entry), "{entry:?}");
    }
}

#[test]
fn corrupt_byte_loses_at_most_one_chunk() {
    let (disk, blocks) = block_store();
    write(&blocks, 3).unwrap();
    let volume = blocks.all()[0].clone();
    let entries = blocks.index(&volume).unwrap().1;
    let index = volume.index.clone().unwrap();
    for path in [&index, &volume.path] {
        let whole = disk.read(path, u64::MAX).unwrap();
        for at in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 0x10;
            disk.write_atomic(path, &damaged).unwrap();
            blocks.cache.forget(&volume);
            for node in 1..=3 {
                let entry = &entries[node as usize - 1];
                let hit = *path != index && (entry.at..entry.at + entry.bytes).contains(&(at as u64));
                assert_eq!(read(&blocks, node), if hit { 0 } else { 3 }, "byte {at}, node {node}");
            }
        }
        disk.write_atomic(path, &whole).unwrap();
    }
    assert!(blocks.damaged() > 0 && blocks.unread() > 0);
}

#[test]
fn every_read_of_a_corrupt_block_with_a_corrupt_index_is_counted() {
    for (damage, is_lost) in [("none", false), ("flip", true), ("truncate", true)] {
        let (disk, blocks) = block_store();
        write(&blocks, 2).unwrap();
        let volume = blocks.all()[0].clone();
        let second = blocks.index(&volume).unwrap().1[1].at as usize;
        let mut content = disk.read(&volume.path, u64::MAX).unwrap();
        match damage {
            "flip" => content[second + 14] ^= 0x10,
            "truncate" => content.truncate(second),
            _ => {}
        }
        disk.write_atomic(&volume.path, &content).unwrap();
        disk.write_atomic(volume.index.as_ref().unwrap(), b"corrupt").unwrap();
        // The second read finds the rebuilt index in the cache.
        for count in [1, 2] {
            let expected = if is_lost { (0, count) } else { (3, 0) };
            assert_eq!((read(&blocks, 2), blocks.unread()), expected, "{damage}");
        }
        assert_eq!((read(&blocks, 1), blocks.corrupt_files().len()), (3, usize::from(is_lost)), "{damage}");
        let cached =
            blocks.read_cached(NodeId(2), &Projection::from_iter([SeriesId(7)]), ALL, &mut [Vec::new()]);
        assert!(!is_lost || cached.is_none(), "{damage}");
    }
}

#[test]
fn truncated_block_is_unfinished() {
    let (disk, blocks) = block_store();
    write(&blocks, 2).unwrap();
    let volume = blocks.all()[0].clone();
    let whole = disk.read(&volume.path, u64::MAX).unwrap();
    let cover = scan(&whole, volume.salt).cover.unwrap();
    assert_eq!((cover.logs, cover.files), (vec!["log-a".to_owned()], vec![name_of(&volume.path).unwrap()]));
    assert_eq!(scan(&whole, volume.salt).entries, blocks.index(&volume).unwrap().1);
    for length in 0..whole.len() {
        assert_eq!(scan(&whole[..length], volume.salt).cover, None, "{length}");
    }
    let name = volume.path.file_name().unwrap();
    assert_eq!(parse_chunks(name), Some((volume.contents, 0, volume.salt)));
    let index = volume.index.as_ref().unwrap();
    assert_eq!(parse_index(index.file_name().unwrap()), Some((volume.contents, 0, whole.len() as u64)));
}

#[test]
fn failed_write_adds_no_block() {
    for (operation, calls) in [(Operation::Write, 4), (Operation::Sync, 2)] {
        for after in 0..=calls {
            let (disk, blocks) = block_store();
            disk.fail(Fault { operation, after, error: io::ErrorKind::StorageFull });
            let done = write(&blocks, 2);
            assert_eq!(done.is_ok(), after == calls, "{operation:?} {after}");
            assert_eq!(blocks.all().len(), usize::from(after == calls));
            assert_eq!(read(&blocks, 1), if after == calls { 3 } else { 0 });
        }
    }
}
