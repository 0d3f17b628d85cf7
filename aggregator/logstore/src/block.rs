//! Blocks: immutable files of compressed chunks.
//!
//! ```text
//!   text of chunk 0 │ text of chunk 1 │ … │ skippable frame: columns, filter and fields of each chunk │ index │ footer
//! ```
//!
//! Entries are grouped by stream and cut into chunks, so a chunk holds a *run* of each of one or more streams. A
//! chunk's text is one zstd frame of lines, and zstd ignores the skippable frame, so `zstd -dc` prints a block's lines.
//! Every part has its own checksum.

mod build;
mod columns;
mod fields;
mod filter;
mod index;
pub(crate) mod keys;
mod reader;

pub(crate) use build::build;
pub(crate) use fields::LabelKeys;
pub(crate) use index::{Chunk, Index, Run};
pub(crate) use reader::{BlockFile, ChunkReader, corrupt};

use crate::layout::BlockName;
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;

/// All that memory holds of a block.
pub(crate) struct Block {
    pub name: BlockName,
    pub bytes: u64,
    /// Whether damage has been logged, so that repeated queries log it once.
    pub is_damage_logged: AtomicBool,
    /// Whether it may have a stream of gaps, once that is known. Every query looks for those.
    pub has_gaps: OnceLock<bool>,
}

impl Block {
    pub(crate) fn new(name: BlockName, bytes: u64) -> Block {
        Block { name, bytes, is_damage_logged: AtomicBool::new(false), has_gaps: OnceLock::new() }
    }
}
