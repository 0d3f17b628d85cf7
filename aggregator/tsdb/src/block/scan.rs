//! Parses a block's records, by index entry or sequentially. Does no I/O.

use crate::block::chunk::{Chunk, ChunkError};
use crate::block::chunk_index::{Cover, Entry, read_cover};
use crate::block::meta::{BlockMeta, Contents};
use quorate_common::journal::{Piece, pieces, record_at};

const CHUNK: u8 = 1;
pub(crate) const END: u8 = 2;
const ROLLED: u8 = 4;

/// Parses the chunk that an index entry points to; `None` if it is corrupt.
pub(crate) fn chunk_in(mut content: Vec<u8>, volume: &BlockMeta, entry: &Entry) -> Option<Chunk> {
    let (kind, payload) = record_at(&content, volume.salt, entry.at)?;
    let (chunk, block) = Chunk::read_header(payload).ok()?;
    // The samples stay in this buffer, which is in the processor's cache.
    let start = block.as_ptr().addr() - content.as_ptr().addr();
    let length = block.len();
    content.truncate(start + length);
    content.drain(..start);
    (kind == kind_of(volume.contents) && chunk.node == entry.node)
        .then_some(Chunk { block: content, ..chunk })
}

/// Builds a chunk's index entry.
pub(crate) fn entry(chunk: &Chunk, at: u64, bytes: u64) -> Result<Entry, ChunkError> {
    let series = chunk.series.iter().map(|(id, _)| *id).collect();
    let (first, last, rows) = chunk.bounds()?;
    Ok(Entry { node: chunk.node, at, bytes, first, last, rows, series })
}

/// The record kind of a block's chunks.
pub(crate) fn kind_of(contents: Contents) -> u8 {
    match contents {
        Contents::Raw(..) => CHUNK,
        Contents::Rolled(_) => ROLLED,
    }
}

/// The result of scanning a block.
#[derive(Debug, Default)]
pub(crate) struct Scan {
    /// What it covers; `None` if it is unfinished.
    pub cover: Option<Cover>,
    /// Its chunks.
    pub entries: Vec<Entry>,
    /// Corrupt bytes.
    pub damaged: u64,
}

/// Scans a whole block.
pub(crate) fn scan(content: &[u8], salt: u64) -> Scan {
    let mut scan = Scan::default();
    for piece in pieces(content, salt) {
        match piece {
            Piece::Record { kind: CHUNK | ROLLED, payload, at } => {
                let bytes = payload.len() as u64;
                match Chunk::read(payload).and_then(|chunk| entry(&chunk, at as u64, bytes + 13)) {
                    Ok(entry) => scan.entries.push(entry),
                    Err(_) => scan.damaged += bytes,
                }
            }
            Piece::Record { kind: END, payload, .. } => scan.cover = read_cover(payload).ok(),
            Piece::Record { payload, .. } => scan.damaged += payload.len() as u64,
            Piece::Damage { bytes, .. } => scan.damaged += bytes as u64,
        }
    }
    scan
}
