//! Reads and verifies the parts of a block.

use super::columns::Columns;
use super::fields::{LabelKeys, StoredFields};
use super::filter::Shape;
use super::index::{Chunk, Index};
use crate::encoding::verified;
use crate::needles::Needles;
use quorate_common::compress::unpack;
use quorate_common::disk::{Disk, Opened};
use quorate_logs::{Entry, FieldColumn, GAP_JOB, NumberRange, Projection};
use std::io;
use std::path::Path;
use zstd::bulk::Decompressor;
use zstd::stream::raw::{Decoder, Operation};

const FOOTER_BYTES: usize = 12;
/// Far above the index or the text of any chunk.
const PLAIN_BYTES_MAX: usize = 256 << 20;

pub(crate) fn corrupt(part: &str) -> io::Error {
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

    /// Whether it may have a stream of gaps.
    pub(crate) fn has_gaps(&self) -> bool {
        memchr::memmem::find(&self.index, GAP_JOB.as_bytes()).is_some()
    }

    /// Checks the parts whose damage loses lines. Queries can do without filters and fields.
    pub(crate) fn verify(&self) -> io::Result<()> {
        let index = self.index()?;
        for chunk in &index.chunks {
            self.read_text(chunk)?;
            verified(&self.read_columns(&index, chunk.columns)?).ok_or_else(|| corrupt("a chunk"))?;
        }
        Ok(())
    }

    /// A chunk's compressed text.
    fn read_text(&self, chunk: &Chunk) -> io::Result<Vec<u8>> {
        let frame = self.read(chunk.text.0, chunk.text.1)?;
        if crc32c::crc32c(&frame) == chunk.text_checksum { Ok(frame) } else { Err(corrupt("a chunk")) }
    }

    fn read(&self, at: u64, bytes: usize) -> io::Result<Vec<u8>> {
        let fits = at.saturating_add(bytes as u64) <= self.bytes;
        if fits { self.file.read_part(at, bytes) } else { Err(corrupt("the index")) }
    }

    /// Whether the filter of a chunk's text may have a key.
    pub(crate) fn may_contain(&self, index: &Index<'_>, chunk: &Chunk, key: u32) -> bool {
        self.filter_has(index, chunk.columns, chunk.filter, key)
    }

    /// Whether a field or the metadata of one of a chunk's entries may be this label.
    pub(crate) fn may_have_label(&self, index: &Index<'_>, chunk: &Chunk, label: &LabelKeys) -> bool {
        let is_in_text = |keys: &Vec<u32>| keys.iter().all(|key| self.may_contain(index, chunk, *key));
        chunk.fields.is_none_or(|fields| self.filter_has(index, fields.columns, fields.filter, label.field))
            || label.text.as_ref().is_some_and(is_in_text)
    }

    /// Tests the filter that follows some columns. A damaged filter rules nothing out.
    fn filter_has(&self, index: &Index<'_>, columns: (u64, usize), filter: Shape, key: u32) -> bool {
        let range = filter.page_range(key);
        let offsets = [columns.0, columns.1 as u64, range.start as u64];
        let stored = self.read(offsets.into_iter().fold(index.trailer_at, u64::saturating_add), range.len());
        stored.as_deref().ok().and_then(verified).is_none_or(|page| filter.may_contain(page, key))
    }

    /// A part of the skippable frame, with its checksum.
    fn read_columns(&self, index: &Index<'_>, (at, bytes): (u64, usize)) -> io::Result<Vec<u8>> {
        self.read(index.trailer_at.saturating_add(at), bytes)
    }
}

/// Decompresses chunks into one buffer.
pub(crate) struct ChunkReader {
    decompressor: Decompressor<'static>,
    /// Unlike the decompressor, it can stop within a frame.
    decoder: Option<Decoder<'static>>,
    text: Vec<u8>,
}

impl ChunkReader {
    pub(crate) fn new() -> io::Result<ChunkReader> {
        Ok(ChunkReader { decompressor: Decompressor::new()?, decoder: None, text: Vec::new() })
    }

    /// Passes each entry to `visit` with the index of its run and its order, but may omit those without the needles.
    pub(crate) fn read(
        &mut self,
        block: &BlockFile,
        index: &Index<'_>,
        chunk: &Chunk,
        needles: &mut Needles,
        visit: impl FnMut(usize, u64, Entry<'_>),
    ) -> io::Result<()> {
        let frame = block.read_text(chunk)?;
        self.text.clear();
        self.text.reserve(chunk.text_bytes().min(PLAIN_BYTES_MAX as u64) as usize);
        self.decompressor.decompress_to_buffer(&frame, &mut self.text)?;

        if !needles.matches(&self.text) {
            return Ok(());
        }

        let columns = self.read_columns(block, index, chunk)?;
        let parts = columns.zip(str::from_utf8(&self.text).ok());
        parts
            .and_then(|(columns, text)| {
                columns.entries(text, &chunk.runs, |start| needles.next_match(start), visit)
            })
            .ok_or_else(|| corrupt("a chunk"))
    }

    /// The first bytes of a chunk's text.
    pub(crate) fn text(&mut self, block: &BlockFile, chunk: &Chunk, bytes: u64) -> io::Result<&[u8]> {
        let frame = block.read_text(chunk)?;
        let bytes = bytes.min(PLAIN_BYTES_MAX as u64) as usize;
        let decoder = self.decoder.take().map_or_else(Decoder::new, Ok)?;
        let decoder = self.decoder.insert(decoder);
        decoder.reinit()?;
        self.text.resize(bytes.max(self.text.len()), 0);
        let status = decoder.run_on_buffers(&frame, &mut self.text[..bytes])?;
        Ok(&self.text[..status.bytes_written])
    }

    /// Whether neither the fields nor the metadata of a chunk can satisfy a hint. `None` if a part is missing or damaged.
    pub(crate) fn rules_out(
        &mut self,
        block: &BlockFile,
        index: &Index<'_>,
        chunk: &Chunk,
        range: &NumberRange,
    ) -> Option<bool> {
        let stored = block.read_columns(index, chunk.fields?.columns).ok()?;
        if !StoredFields::decode(verified(&stored)?)?.rules_out(range) {
            return Some(false);
        }
        let stored = block.read_columns(index, chunk.columns).ok()?;
        Some(!Columns::metadata_contains(
            verified(&stored)?,
            chunk.lines(),
            &range.name,
            &mut self.decompressor,
        )?)
    }

    /// The columns of a projection's fields; `None` for a field that no entry has. If one has no column, or is damaged,
    /// the result is `None` and the caller reads the text.
    pub(crate) fn fields(
        &mut self,
        block: &BlockFile,
        index: &Index<'_>,
        chunk: &Chunk,
        projection: &Projection,
    ) -> Option<Vec<Option<FieldColumn>>> {
        if projection.fields.is_empty() {
            return Some(Vec::new());
        }
        let stored = block.read_columns(index, chunk.fields?.columns).ok()?;
        let entries = usize::try_from(chunk.lines()).ok()?;
        StoredFields::decode(verified(&stored)?)?.read(&projection.fields, entries, &mut self.decompressor)
    }

    /// Everything about a chunk's entries except their text; `None` if it is damaged.
    pub(crate) fn columns(&mut self, block: &BlockFile, index: &Index<'_>, chunk: &Chunk) -> Option<Columns> {
        self.read_columns(block, index, chunk).ok()?
    }

    fn read_columns(
        &mut self,
        block: &BlockFile,
        index: &Index<'_>,
        chunk: &Chunk,
    ) -> io::Result<Option<Columns>> {
        let stored = block.read_columns(index, chunk.columns)?;
        Ok(verified(&stored).and_then(|encoded| Columns::read(encoded, &mut self.decompressor)))
    }
}
