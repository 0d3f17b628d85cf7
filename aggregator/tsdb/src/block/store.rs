//! The block store: all sealed blocks and their contents. See [`crate::block::meta`] for file names.
//!
//! ```text
//!   block   chunk │ chunk │ … │ end record: the WAL files it covers
//!   index   the WAL files covered, and the location of each chunk
//! ```
//!
//! Both are journals: every record has a checksum, so corruption loses only that record. Blocks are immutable; late
//! frames produce another block for the same window. A corrupt or missing index is rebuilt from the chunks. A block
//! without an end record is unfinished.

mod index;

use crate::block::boundaries::BoundaryState;
use crate::block::chunk::{Chunk, ChunkError};
use crate::block::chunk_index::Entry;
use crate::block::chunk_reader::ChunkReader;
use crate::block::chunk_table::FoundChunk;
use crate::block::file_cache::Recent;
use crate::block::index_cache::{CACHE_BYTES_MAX, Cache};
use crate::block::meta::{BlockMeta, Contents};
use crate::block::scan::chunk_in;
use crate::read::change_log::ChangeLog;
use crate::read::projection::Projection;
use crate::rollup::chunk;
use crate::{Bucket, Sample, SeriesId};
use quorate_common::disk::Disk;
use quorate_common::memory;
use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

/// The store never writes a larger file.
pub(crate) const FILE_BYTES_MAX: u64 = 16 << 30;

/// All sealed blocks.
pub struct BlockStore {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) directory: PathBuf,
    volumes: RwLock<Vec<Arc<BlockMeta>>>,
    /// Blocks that compaction replaced. Their files stay while a reader or a backup has them.
    replaced: Mutex<Vec<Arc<BlockMeta>>>,
    pub(super) boundaries: Mutex<BoundaryState>,
    /// The number of blocks ever added.
    generation: AtomicU64,
    /// The order of the next block.
    next: AtomicU64,
    /// Index cache for queries.
    cache: Cache,
    recent: Recent,
    /// Chunks and indices that could not be read.
    damaged: AtomicU64,
    /// Reads that skipped a chunk or an index.
    unread: AtomicU64,
    /// Corrupt ranges of each block: offset to length.
    corrupt: Mutex<BTreeMap<PathBuf, BTreeMap<u64, u64>>>,
    /// The samples lost to retention or corruption.
    pub(crate) changes: ChangeLog,
}

impl BlockStore {
    /// Creates an empty block store.
    pub fn new(disk: Arc<dyn Disk>, directory: &Path) -> BlockStore {
        let (replaced, boundaries, generation) = Default::default();
        let (volumes, next, recent, damaged, unread, corrupt) = Default::default();
        let directory = directory.to_owned();
        let cache = Cache::new(memory::share(64, CACHE_BYTES_MAX));
        BlockStore {
            disk,
            directory,
            volumes,
            replaced,
            boundaries,
            generation,
            next,
            cache,
            recent,
            damaged,
            unread,
            corrupt,
            changes: ChangeLog::default(),
        }
    }

    /// Allocates the order for new blocks.
    pub fn next_order(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    /// Ensures that new blocks get an order above this one.
    pub fn pass(&self, order: u64) {
        self.next.fetch_max(order.saturating_add(1), Ordering::Relaxed);
    }

    /// Adds a block that exists on disk.
    pub fn add(&self, volume: BlockMeta) {
        self.replace(Vec::new(), Some(volume));
    }

    /// Removes some blocks and adds another in one step, so that a reader sees either.
    pub fn replace(&self, old: Vec<Arc<BlockMeta>>, new: Option<BlockMeta>) {
        let mut volumes = self.volumes.write().unwrap_or_else(PoisonError::into_inner);
        for old in &old {
            volumes.retain(|other| !Arc::ptr_eq(other, old));
        }
        if let Some(new) = new {
            self.pass(new.order);
            let at = volumes.partition_point(|other| other.key() <= new.key());
            volumes.insert(at, Arc::new(new));
            self.generation.fetch_add(1, Ordering::SeqCst);
        }
        self.replaced.lock().unwrap_or_else(PoisonError::into_inner).extend(old);
    }

    /// Deletes the replaced blocks that are no longer read. The next process retries a failure.
    pub fn delete_replaced(&self) {
        let mut replaced = self.replaced.lock().unwrap_or_else(PoisonError::into_inner);
        let unused: Vec<_> = replaced.extract_if(.., |block| Arc::strong_count(block) == 1).collect();
        drop(replaced);
        for block in unused {
            if let Some(error) = self.delete(&block).err().filter(|it| it.kind() != io::ErrorKind::NotFound) {
                tracing::warn!(file = %block.path.display(), %error, "failed to delete a compacted block");
            }
        }
    }

    /// A number that changes whenever a block is added.
    pub fn generation(&self) -> u64 {
        self.generation.load(Ordering::SeqCst)
    }

    /// All blocks, oldest first.
    pub fn all(&self) -> Vec<Arc<BlockMeta>> {
        self.volumes.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Start of the oldest raw block. Every query calls this, so it avoids copying a list of thousands.
    pub fn oldest(&self) -> Option<WallTime> {
        let volumes = self.volumes.read().unwrap_or_else(PoisonError::into_inner);
        volumes.iter().map(|volume| volume.contents).filter(|one| one.is_raw()).map(Contents::start).min()
    }

    /// The blocks that overlap a time range and satisfy `is_wanted`.
    pub fn of(&self, from: WallTime, to: WallTime, is_wanted: fn(Contents) -> bool) -> Vec<Arc<BlockMeta>> {
        let volumes = self.volumes.read().unwrap_or_else(PoisonError::into_inner);
        let near = volumes.iter().filter(|volume| volume.contents.touches(from, to));
        near.filter(|volume| is_wanted(volume.contents)).cloned().collect()
    }

    /// Chunks and indices that could not be read since the start.
    pub fn damaged(&self) -> u64 {
        self.damaged.load(Ordering::Relaxed)
    }

    /// See [`crate::Select::unread`].
    pub fn unread(&self) -> u64 {
        self.unread.load(Ordering::Relaxed)
    }

    /// Visits the series of a node's chunks that overlap a time range, in the blocks that satisfy `is_wanted`.
    pub fn each_present(
        &self,
        node: NodeId,
        (from, to): (WallTime, WallTime),
        is_wanted: fn(Contents) -> bool,
        mut visit: impl FnMut(SeriesId),
    ) {
        for volume in self.of(from, to, is_wanted) {
            let Ok(entries) = self.table(&volume) else { continue };
            for chunk in entries.touching(node, (from, to)) {
                chunk.series().for_each(&mut visit);
            }
        }
    }

    /// Appends the wanted series' samples from `from` to `to` to their lists.
    pub fn read(
        &self,
        node: NodeId,
        wanted: &Projection,
        (from, to): (WallTime, WallTime),
        samples: &mut [Vec<Sample>],
    ) {
        for volume in self.of(from, to, Contents::is_raw) {
            self.each(&volume, node, wanted, (from, to), |chunk| {
                self.keep_open(&volume);
                chunk.samples(wanted, (from, to), samples)
            });
        }
    }

    /// Like `read`, but `None` unless all data is cached and intact. The blocking read reports any corruption.
    pub fn read_cached(
        &self,
        node: NodeId,
        wanted: &Projection,
        (from, to): (WallTime, WallTime),
        samples: &mut [Vec<Sample>],
    ) -> Option<()> {
        for volume in self.of(from, to, Contents::is_raw) {
            let index = self.cache.get(&volume).filter(|it| !it.is_partial)?;
            for FoundChunk { entry, .. } in index.with(node, wanted.ids(), (from, to)) {
                let bytes = usize::try_from(entry.bytes.min(volume.bytes)).ok()?;
                let content = self.recent.get(&volume)?.read_cached(entry.at, bytes)?;
                chunk_in(content, &volume, &entry)?.samples(wanted, (from, to), samples).ok()?;
            }
        }
        Some(())
    }

    /// Appends the wanted series' buckets that start from `from` to `to` to their lists, block by block.
    pub fn read_rolled<'a>(
        &self,
        volumes: impl Iterator<Item = &'a BlockMeta>,
        node: NodeId,
        wanted: &Projection,
        range: (WallTime, WallTime),
        lists: &mut [Vec<Bucket>],
    ) {
        for volume in volumes {
            self.each(volume, node, wanted, range, |chunk| chunk::buckets(&chunk, wanted, range, lists));
        }
    }

    fn keep_open(&self, volume: &BlockMeta) {
        if volume.contents.is_raw()
            && self.recent.get(volume).is_none()
            && let Ok(file) = self.disk.open(&volume.path)
        {
            self.recent.put(volume, file);
            // It may have been deleted meanwhile.
            if !self.has(volume) {
                self.recent.forget(volume);
            }
        }
    }

    fn has(&self, volume: &BlockMeta) -> bool {
        let volumes = self.volumes.read().unwrap_or_else(PoisonError::into_inner);
        volumes.binary_search_by_key(&volume.key(), |other| other.key()).is_ok()
    }

    /// Reads each chunk of a block that has any wanted series of a node in a time range.
    fn each(
        &self,
        volume: &BlockMeta,
        node: NodeId,
        wanted: &Projection,
        (from, to): (WallTime, WallTime),
        mut read: impl FnMut(Chunk) -> Result<(), ChunkError>,
    ) {
        let Ok(entries) = self.table(volume) else { return };
        for FoundChunk { entry, .. } in entries.with(node, wanted.ids(), (from, to)) {
            match self.chunk(volume, &entry).map(|chunk| chunk.map(&mut read)) {
                Ok(Some(Ok(()))) => {}
                Ok(_) => self.skip_corrupt(volume, &entry),
                Err(error) => self.report_unread(volume, &error),
            }
        }
    }

    /// Reads a chunk for a query; `None` if that fails, which is counted.
    pub fn reader(&self, volume: &BlockMeta, entry: &Entry) -> Option<ChunkReader> {
        let file = if entry.bytes <= volume.bytes { self.recent.get(volume) } else { None };
        let content = file.and_then(|file| file.read_part(entry.at, entry.bytes as usize).ok());
        let chunk = match content.and_then(|content| chunk_in(content, volume, entry)) {
            None => self.chunk(volume, entry).inspect_err(|error| self.report_unread(volume, error)).ok()?,
            intact => intact,
        };
        let reader = chunk.and_then(|chunk| ChunkReader::open(chunk).ok());
        if reader.is_none() {
            self.skip_corrupt(volume, entry);
        }
        reader
    }

    /// Records that a query skipped a corrupt chunk.
    pub fn skip_corrupt(&self, volume: &BlockMeta, entry: &Entry) {
        self.report_corrupt(volume, entry.at, entry.bytes);
        self.report_unread(volume, &io::ErrorKind::InvalidData.into());
    }

    /// Counts a skipped read, unless the block was just deleted. Logs with exponential backoff, since dashboards poll.
    fn report_unread(&self, volume: &BlockMeta, error: &io::Error) {
        let count = self.has(volume).then(|| self.unread.fetch_add(1, Ordering::Relaxed) + 1);
        if let Some(count) = count.filter(|count| count.is_power_of_two()) {
            tracing::warn!(file = %volume.path.display(), %error, count, "query skipped unreadable history");
        }
    }

    /// Reads a chunk; `None` if it is corrupt.
    ///
    /// # Errors
    /// Disk I/O failed.
    pub fn chunk(&self, volume: &BlockMeta, entry: &Entry) -> io::Result<Option<Chunk>> {
        let bytes = if entry.bytes <= volume.bytes { usize::try_from(entry.bytes).ok() } else { None };
        let Some(bytes) = bytes else {
            self.report_corrupt(volume, entry.at, entry.bytes);
            return Ok(None);
        };

        let content = match self.disk.read_part(&volume.path, entry.at, bytes) {
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => return Err(error),
            content => content.unwrap_or_default(),
        };
        let chunk = chunk_in(content, volume, entry);
        if chunk.is_none() {
            self.report_corrupt(volume, entry.at, entry.bytes);
        }
        Ok(chunk)
    }

    fn report_damage(&self, path: &Path, at: u64) {
        self.damaged.fetch_add(1, Ordering::Relaxed);
        tracing::warn!(file = %path.display(), at, "history file is corrupt");
    }

    /// Records a corrupt range of a block. Logged once, and ignored if the block was deleted.
    pub fn report_corrupt(&self, volume: &BlockMeta, at: u64, bytes: u64) {
        if !self.has(volume) {
            return;
        }
        let is_new = {
            let mut corrupt = self.corrupt.lock().unwrap_or_else(PoisonError::into_inner);
            corrupt.entry(volume.path.clone()).or_default().insert(at, bytes).is_none()
        };
        if is_new {
            self.changes.record(volume.contents.start(), volume.contents.end());
            self.report_damage(&volume.path, at);
        }
    }

    /// Names of the corrupt blocks, with the corrupt bytes in each.
    pub fn corrupt_files(&self) -> Vec<(String, u64)> {
        let corrupt = self.corrupt.lock().unwrap_or_else(PoisonError::into_inner);
        let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        corrupt.iter().map(|(path, places)| (name(path), places.values().sum())).collect()
    }

    /// Deletes a block and its index.
    ///
    /// # Errors
    /// Disk I/O failed. The block is hidden from readers regardless.
    pub fn delete(&self, volume: &BlockMeta) -> io::Result<()> {
        self.volumes
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .retain(|other| other.path != volume.path);
        self.cache.forget(volume);
        self.recent.forget(volume);
        self.corrupt.lock().unwrap_or_else(PoisonError::into_inner).remove(&volume.path);
        // Delete the block first, since an orphaned index is harmless.
        self.disk.remove(&volume.path)?;
        volume.index.as_ref().map_or(Ok(()), |index| self.disk.remove(index))
    }
}

#[cfg(test)]
pub(crate) mod tests;
