//! Reads and verifies the parts of a block.

use super::columns::Columns;
use super::index::{Chunk, Index};
use crate::encoding::verified;
use crate::needles::Needles;
use quorate_common::compress::unpack;
use quorate_common::disk::{Disk, Opened};
use quorate_logs::Entry;
use std::io;
use std::path::Path;
use zstd::bulk::Decompressor;

const FOOTER_BYTES: usize = 12;
/// Far above the index or the text of any chunk.
const PLAIN_BYTES_MAX: usize = 256 << 20;

fn corrupt(part: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("{part} is corrupt"))
}

pub(crate) struct BlockFile {
    file: Box<dyn Opened>,
    bytes: u64,
    index: Vec<u8>,
}

impl BlockFile {
    /// Opens a block and reads its index.
    pub(crate) fn open(disk: &dyn Disk, path: &Path) -> io::Result<BlockFile> {
        let file = disk.open(path)?;
        let mut block = BlockFile { bytes: file.bytes()?, file, index: Vec::new() };
        let tail = |bytes: usize| block.read(block.bytes.saturating_sub(bytes as u64), bytes);
        let footer = tail(FOOTER_BYTES)?;
        let [compressed, plain] = [0, 1].map(|at| u32::from_le_bytes(footer.as_chunks().0[at]) as usize);
        let stored = tail(compressed.saturating_add(FOOTER_BYTES))?;
        let index = verified(&stored)
            .and_then(|stored| unpack(stored.get(..compressed)?, plain.min(PLAIN_BYTES_MAX)).ok());
        block.index = index.ok_or_else(|| corrupt("the index"))?;
        Ok(block)
    }

    pub(crate) fn index(&self) -> io::Result<Index<'_>> {
        Index::decode(&self.index).ok_or_else(|| corrupt("the index"))
    }

    fn read(&self, at: u64, bytes: usize) -> io::Result<Vec<u8>> {
        let fits = at.saturating_add(bytes as u64) <= self.bytes;
        if fits { self.file.read_part(at, bytes) } else { Err(corrupt("the index")) }
    }

    /// Whether a chunk's filter may have a key. A damaged filter rules nothing out.
    pub(crate) fn may_contain(&self, index: &Index<'_>, chunk: &Chunk, key: u32) -> bool {
        let range = chunk.filter.page_range(key);
        let offsets = [chunk.columns.0, chunk.columns.1 as u64, range.start as u64];
        let stored = self.read(offsets.into_iter().fold(index.trailer_at, u64::saturating_add), range.len());
        stored.as_deref().ok().and_then(verified).is_none_or(|page| chunk.filter.may_contain(page, key))
    }
}

/// Decompresses chunks into one buffer.
pub(crate) struct ChunkReader {
    decompressor: Decompressor<'static>,
    text: Vec<u8>,
}

impl ChunkReader {
    pub(crate) fn new() -> io::Result<ChunkReader> {
        Ok(ChunkReader { decompressor: Decompressor::new()?, text: Vec::new() })
    }

    /// Passes each entry to `visit` with the index of its run and its order, unless the text lacks the needles.
    pub(crate) fn read(
        &mut self,
        block: &BlockFile,
        index: &Index<'_>,
        chunk: &Chunk,
        needles: &mut Needles,
        visit: impl FnMut(usize, u64, Entry<'_>),
    ) -> io::Result<()> {
        let frame = block.read(chunk.text.0, chunk.text.1)?;
        if crc32c::crc32c(&frame) != chunk.text_checksum {
            return Err(corrupt("a chunk"));
        }
        self.text.clear();
        self.text.reserve(chunk.text_bytes().min(PLAIN_BYTES_MAX as u64) as usize);
        self.decompressor.decompress_to_buffer(&frame, &mut self.text)?;
        if !needles.matches(&self.text) {
            return Ok(());
        }
        let stored = block.read(index.trailer_at.saturating_add(chunk.columns.0), chunk.columns.1)?;
        let columns = verified(&stored).and_then(|encoded| Columns::read(encoded, &mut self.decompressor));
        let parts = columns.zip(str::from_utf8(&self.text).ok());
        parts
            .and_then(|(columns, text)| columns.entries(text, &chunk.runs, visit))
            .ok_or_else(|| corrupt("a chunk"))
    }
}
