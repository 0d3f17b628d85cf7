//! Writes blocks and their indexes, and adds them to the block store completely or not at all.

use crate::block::chunk::Chunk;
use crate::block::chunk_index::{Cover, Entry, write_cover, write_index};
use crate::block::meta::{BlockMeta, Contents, name_of};
use crate::block::scan::{END, entry, kind_of};
use crate::block::store::BlockStore;
use quorate_common::journal::{Journal, JournalError, parse_name};
use quorate_common::rng::Rng;
use std::sync::Arc;

const LIST: u8 = 3;
/// Chunks are written whenever the block passes a multiple of this power of two.
const WRITE_BYTES: u64 = if cfg!(test) { 1 } else { 128 << 10 };
/// An index that exceeds the size of a record continues in further records.
const INDEX_PART_BYTES: usize = if cfg!(test) { 256 } else { quorate_common::journal::PAYLOAD_BYTES_MAX };

/// A block being written.
pub struct Writing {
    chunks: Journal,
    /// What it holds.
    pub contents: Contents,
    order: u64,
    entries: Vec<Entry>,
}

impl BlockStore {
    /// Starts a block.
    pub fn begin(&self, contents: Contents, order: u64, rng: &mut dyn Rng) -> Writing {
        let stem = contents.chunks_stem(order);
        let chunks = Journal::begin(self.disk.clone(), &self.directory, &stem, rng);
        Writing { chunks, contents, order, entries: Vec::new() }
    }

    /// Makes the blocks that together cover `logs` durable and visible to readers. On failure, they are removed.
    ///
    /// # Errors
    /// Disk I/O failed.
    pub fn finish(
        &self,
        writings: Vec<Writing>,
        logs: Vec<String>,
        rng: &mut dyn Rng,
    ) -> Result<(), JournalError> {
        let files = writings.iter().filter_map(|writing| name_of(writing.chunks.path())).collect();
        self.publish(writings, &Cover { logs, files }, Vec::new(), rng)
    }

    /// Like `finish`, for a block that takes the place of others.
    ///
    /// # Errors
    /// Disk I/O failed.
    pub fn finish_replacing(
        &self,
        writing: Writing,
        old: Vec<Arc<BlockMeta>>,
        rng: &mut dyn Rng,
    ) -> Result<(), JournalError> {
        let paths = std::iter::once(writing.chunks.path()).chain(old.iter().map(|block| &*block.path));
        let files = paths.filter_map(name_of).collect();
        self.publish(vec![writing], &Cover { logs: Vec::new(), files }, old, rng)
    }

    fn publish(
        &self,
        mut writings: Vec<Writing>,
        cover: &Cover,
        mut old: Vec<Arc<BlockMeta>>,
        rng: &mut dyn Rng,
    ) -> Result<(), JournalError> {
        let mut indices = Vec::new();
        match self.seal(&mut writings, cover, &mut indices, rng) {
            Ok(()) => {
                for (writing, index) in writings.iter().zip(&indices) {
                    self.replace(std::mem::take(&mut old), Some(volume(writing, index)));
                }
                Ok(())
            }
            Err(error) => {
                self.discard(&writings);
                for index in &indices {
                    drop(self.disk.remove(index.path()));
                }
                Err(error)
            }
        }
    }

    fn seal(
        &self,
        writings: &mut [Writing],
        cover: &Cover,
        indices: &mut Vec<Journal>,
        rng: &mut dyn Rng,
    ) -> Result<(), JournalError> {
        for writing in &mut *writings {
            writing.chunks.push(END, &write_cover(cover))?;
            writing.chunks.sync()?;
        }

        for Writing { chunks, contents, order, entries } in writings {
            let stem = contents.index_stem(*order, chunks.bytes());
            let mut index = Journal::begin(self.disk.clone(), &self.directory, &stem, rng);
            write_index(cover, entries)
                .chunks(INDEX_PART_BYTES)
                .try_for_each(|part| index.push(LIST, part))?;
            let done = index.sync();
            indices.push(index);
            done?;
        }
        Ok(())
    }

    /// Deletes blocks that were not published.
    pub fn discard(&self, writings: &[Writing]) {
        // The next startup removes any leftovers as unfinished or as part of an interrupted seal.
        for writing in writings {
            drop(self.disk.remove(writing.chunks.path()));
        }
    }
}

impl Writing {
    /// Appends a chunk.
    ///
    /// # Errors
    /// Disk I/O failed, or the chunk is too large.
    pub fn push(&mut self, chunk: &Chunk) -> Result<(), JournalError> {
        let at = self.chunks.bytes();
        self.chunks.push(kind_of(self.contents), &chunk.write())?;
        // An unreadable chunk is left out of the index.
        self.entries.extend(entry(chunk, at, self.chunks.bytes() - at).ok());
        // Each write opens the file.
        if (at ^ self.chunks.bytes()) >= WRITE_BYTES { self.chunks.write() } else { Ok(()) }
    }

    /// Makes the chunks so far durable.
    ///
    /// # Errors
    /// Disk I/O failed.
    pub fn sync(&mut self) -> Result<(), JournalError> {
        self.chunks.sync()
    }
}

fn volume(writing: &Writing, index: &Journal) -> BlockMeta {
    let Writing { chunks, contents, order, .. } = writing;
    let path = chunks.path().to_owned();
    let salt = path.file_name().and_then(parse_name).map_or(0, |(_, salt)| salt);
    BlockMeta {
        contents: *contents,
        order: *order,
        bytes: chunks.bytes(),
        index_bytes: index.bytes(),
        salt,
        index: Some(index.path().to_owned()),
        path,
    }
}
