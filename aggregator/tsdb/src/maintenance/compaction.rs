//! Compaction: merges the five-minute blocks of an hour into one, in which each series is one long column.
//!
//! ```text
//!   5 min │ 5 min │ … ──► write, sync ──► index, sync ──► swap in the block list ──► delete once no reader has them
//! ```
//!
//! The new block names the blocks that it replaces, so a crash before their deletion leaves only duplicates, which the
//! next run deletes. It takes the highest order among them, so a rollup that included them all includes it too.
//! Compaction runs on the rollup thread, and so never removes the input of a rollup.

use crate::SeriesId;
use crate::block::chunk::Chunk;
use crate::block::chunk_index::Entry;
use crate::block::chunk_reader::{ChunkReader, is_ascending, present, sort_samples};
use crate::block::chunk_writer::ChunkWriter;
use crate::block::meta::{BlockMeta, Contents, Key, name_of, parse_chunks, parse_index};
use crate::block::writer::Writing;
use crate::engine::{Engine, SealError};
use crate::rollup::{BlockSet, rolled_into};
use crate::window::Span;
use quorate_common::block::BlockError;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::Window;
use quorate_common::model::time::{BootTime, Now};
use std::collections::{BTreeMap, HashSet};
use std::ffi::OsStr;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// A new block for an hour that has ended delays its compaction by this much, since more may follow.
const QUIET: Duration = Duration::from_secs(45);
const RETRY_AFTER: Duration = Duration::from_secs(3_600);
/// The pause after a check that finds nothing to do.
const CHECK_EVERY: Duration = Duration::from_secs(10);
/// The size limit deletes whole blocks, so a block may be only this share of it.
const SIZE_SHARE: u64 = 8;
const BYTES_MAX: u64 = 8 << 30;

type Blocks = Vec<Arc<BlockMeta>>;
/// An hour, and whether the blocks still need a rollup. Merging the two kinds would roll up all their nodes again.
type Output = (Contents, bool);
/// A series, the number of a chunk that has it, and its column there.
type Place = (SeriesId, u32, u32);

/// When each hour may be compacted.
#[derive(Default)]
pub(crate) struct Schedule {
    /// By the block to be written: how many it would replace, and the earliest time to do so.
    waiting: BTreeMap<Output, (usize, BootTime)>,
    next_check: BootTime,
}

impl Schedule {
    /// The newest hour that is due, and its blocks. `busy` has the hours that are still being written.
    fn next(&mut self, all: &BlockSet, busy: &HashSet<Span>, now: Now) -> Option<(Contents, Blocks)> {
        let mut hours: BTreeMap<Output, Blocks> = BTreeMap::new();
        for block in &all.volumes {
            if let Some(hour) = block.contents.compacted().filter(|hour| hour.end() <= now.wall) {
                let is_fresh = rolled_into(hour).is_some_and(|period| all.is_fresh(block, period));
                hours.entry((hour, is_fresh)).or_default().push(block.clone());
            }
        }

        self.waiting.retain(|hour, _| hours.contains_key(hour));
        let mut due = None;
        for (hour, blocks) in hours {
            let waiting = self.waiting.entry(hour).or_insert((blocks.len(), now.boot));
            if waiting.0 != blocks.len() {
                *waiting = (blocks.len(), now.boot + QUIET);
            }
            if waiting.1 <= now.boot && hour.0.span().is_some_and(|span| !busy.contains(&span)) {
                due = Some((hour, blocks));
            }
        }

        match &due {
            // Success removes the blocks, and with them this entry.
            Some((hour, blocks)) => drop(self.waiting.insert(*hour, (blocks.len(), now.boot + RETRY_AFTER))),
            None => self.next_check = now.boot + CHECK_EVERY,
        }

        due.map(|((hour, _), blocks)| (hour, blocks))
    }
}

impl Engine {
    /// Compacts one hour of one class, if any is due. Call from the thread that rolls up.
    ///
    /// # Errors
    /// Disk I/O failed or a chunk is corrupt. The blocks stay as they are.
    pub(crate) fn compact(&self, now: Now) -> Result<(), SealError> {
        let done = self.next_compaction(now).map_or(Ok(()), |(hour, blocks)| self.compact_hour(hour, blocks));
        self.blocks.delete_replaced();
        done
    }

    fn compact_hour(&self, hour: Contents, blocks: Blocks) -> Result<(), SealError> {
        let blocks = self.without_replaced(hour, blocks)?;
        let Some(order) = blocks.iter().map(|block| block.order).max() else { return Ok(()) };
        if blocks.len() == 1 || self.blocks.all().iter().any(|block| block.key() == (hour, order)) {
            return Ok(());
        }

        let free = self.blocks.disk.free(&self.blocks.directory).unwrap_or(u64::MAX);
        let bytes_max = (self.config.size_max.bytes() / SIZE_SHARE).min(free / 4).min(BYTES_MAX);
        if blocks.iter().map(|block| block.size()).sum::<u64>() > bytes_max {
            return Ok(());
        }

        self.delete_attempts((hour, order)).map_err(SealError::Read)?;
        let mut writing = self.blocks.begin(hour, order, self.upkeep().rng());

        // The sync may take long, so it is done before the lock stops seals and backups.
        let written = self.merge(&blocks, &mut writing).and_then(|()| Ok(writing.sync()?));
        written.inspect_err(|_| self.blocks.discard(std::slice::from_ref(&writing)))?;
        Ok(self.blocks.finish_replacing(writing, blocks, self.upkeep().rng())?)
    }

    fn next_compaction(&self, now: Now) -> Option<(Contents, Blocks)> {
        let mut upkeep = self.upkeep();
        if now.boot < upkeep.compactions.next_check || !self.reserve.lets_write() {
            return None;
        }
        // Until a window's WAL is deleted, its blocks must stay to show that it is sealed.
        let logged = self.writer().spans().into_keys().filter(|span| span.window == Window::Short);
        let busy = logged.map(|span| Span::compacted(span.start())).collect();
        upkeep.compactions.next(&BlockSet::new(self.blocks.all()), &busy, now)
    }

    /// Removes the blocks that an earlier compaction replaced but did not get to delete.
    fn without_replaced(&self, hour: Contents, blocks: Blocks) -> Result<Blocks, SealError> {
        let mut replaced = HashSet::new();
        for earlier in self.blocks.all().iter().filter(|block| block.contents == hour) {
            let files = self.blocks.index(earlier).map_err(SealError::Read)?.0.files;
            // The index of a failed attempt says nothing about this block.
            if files.first() == name_of(&earlier.path).as_ref() {
                replaced.extend(files);
            }
        }

        let is_replaced =
            |block: &Arc<BlockMeta>| name_of(&block.path).is_some_and(|it| replaced.contains(&it));
        let (gone, left) = blocks.into_iter().partition(is_replaced);
        self.blocks.replace(gone, None);
        Ok(left)
    }

    /// Deletes what failed attempts left, because a block and its index are matched by this key.
    fn delete_attempts(&self, key: Key) -> io::Result<()> {
        let disk = &self.blocks.disk;
        let directory = &self.blocks.directory;
        let key_of = |name: &OsStr| parse_chunks(name).or_else(|| parse_index(name)).map(|it| (it.0, it.1));
        let mut left = disk.list(directory)?.into_iter().filter(|name| key_of(name) == Some(key));
        left.try_for_each(|name| disk.remove(&directory.join(name)))
    }

    fn merge(&self, blocks: &[Arc<BlockMeta>], writing: &mut Writing) -> Result<(), SealError> {
        let mut nodes: BTreeMap<NodeId, Vec<(&BlockMeta, Entry)>> = BTreeMap::new();
        let corrupt = |block: &BlockMeta| io::Error::other(format!("`{}` is corrupt", block.path.display()));
        for block in blocks {
            let index = self.blocks.load_index(block).map_err(SealError::Read)?;
            // The new block would hide the loss from queries.
            if index.damaged > 0 {
                return Err(SealError::Read(corrupt(block)));
            }
            for entry in index.entries {
                // Save memory: the chunk itself also lists its series.
                nodes.entry(entry.node).or_default().push((block, Entry { series: Vec::new(), ..entry }));
            }
        }

        for (node, entries) in nodes {
            self.go_on()?;
            let read = |(block, entry): &(&BlockMeta, Entry)| {
                let chunk =
                    self.blocks.chunk(block, entry).and_then(|chunk| chunk.ok_or_else(|| corrupt(block)));
                chunk.map_err(SealError::Read)
            };
            let by_block = entries.chunk_by(|a, b| std::ptr::eq(a.0, b.0));
            let chunks: Vec<Vec<Chunk>> =
                by_block.map(|own| own.iter().map(read).collect()).collect::<Result<_, SealError>>()?;
            merged(node, &chunks)?.iter().try_for_each(|chunk| writing.push(chunk))?;
        }
        Ok(())
    }
}

/// Joins the columns of each series. Series stay in the order of their first chunk, which keeps a metric together.
///
/// A chunk is decompressed only while it is needed, so short-lived series take memory for about two blocks at a time.
fn merged(node: NodeId, blocks: &[Vec<Chunk>]) -> Result<Vec<Chunk>, BlockError> {
    let chunks: Vec<&Chunk> = blocks.iter().flatten().collect();
    let mut places: Vec<Place> = Vec::with_capacity(chunks.iter().map(|it| it.series.len()).sum());
    for (number, chunk) in (0..).zip(&chunks) {
        places.extend((0..).zip(&chunk.series).map(|(column, (id, _))| (*id, number, column)));
    }

    places.sort_unstable();
    let mut readers: Vec<Option<(ChunkReader, Vec<i64>)>> = chunks.iter().map(|_| None).collect();
    let mut writer = ChunkWriter::new(node);
    let mut times = Vec::new();
    let mut cells = Vec::new();
    let mut numbers = 0..;
    for block in blocks {
        for (chunk, number) in block.iter().zip(&mut numbers) {
            for (column, own) in chunk.series.iter().enumerate() {
                let mut columns = places[places.partition_point(|it| it.0 < own.0)..]
                    .iter()
                    .take_while(|it| it.0 == own.0)
                    .map(|it| (it.1 as usize, it.2 as usize))
                    .filter(|(number, column)| chunks[*number].series[*column] == *own)
                    .peekable();
                if columns.peek() != Some(&(number, column)) {
                    continue;
                }

                times.clear();
                cells.clear();

                for (number, column) in columns {
                    let (reader, rows) = match &mut readers[number] {
                        Some(open) => open,
                        closed => closed.insert(open(chunks[number])?),
                    };
                    match &*reader.cells(column, &mut cells)? {
                        [] => times.extend_from_slice(rows),
                        is_present => times.extend(present(rows, is_present)),
                    }
                }

                if !is_ascending(&times) {
                    sort_samples(&mut times, &mut cells);
                }

                writer.push(*own, &times, &cells)?;
            }
            readers[number] = None;
        }
        // Series that begin in a later block have other times, so they would not share these chunks.
        writer.flush()?;
    }
    writer.finish()
}

/// A chunk's reader, and the time of each row.
fn open(chunk: &Chunk) -> Result<(ChunkReader, Vec<i64>), BlockError> {
    let reader = ChunkReader::open(chunk.clone())?;
    let mut rows = Vec::new();
    reader.times(&mut rows)?;
    Ok((reader, rows))
}
