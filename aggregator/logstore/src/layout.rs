//! The names of the store's files. Each extension ends in a format version.
//!
//! ```text
//!   wal-<number>-<salt>.qj1                       a journal; numbers only grow
//!   block-<number>-<oldest ns>-<newest ns>.qlb1   replaces the WAL files up to that number
//!   checkpoint.qlc1
//! ```
//!
//! A block's name holds its time range, so opening the store reads no block and a damaged one still expires.

use quorate_common::journal;
use quorate_common::model::time::WallTime;
use std::ffi::OsStr;

pub(crate) const CHECKPOINT: &str = "checkpoint.qlc1";

/// What a file in the directory is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileKind {
    Wal {
        number: u64,
        salt: u64,
    },
    Block(BlockName),
    Checkpoint,
    /// Written by a later release.
    Newer,
    Unrelated,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BlockName {
    pub number: u64,
    pub min_ns: i64,
    pub max_ns: i64,
}

impl BlockName {
    pub(crate) fn file_name(self) -> String {
        let min = self.min_ns.cast_unsigned();
        let max = self.max_ns.cast_unsigned();
        format!("block-{:010}-{min}-{max}.qlb1", self.number)
    }

    fn parse(name: &str) -> Option<BlockName> {
        let fields = name.strip_prefix("block-")?.strip_suffix(".qlb1")?;
        let mut fields = fields.split('-').map(str::parse::<u64>);
        let mut next = || fields.next()?.ok();
        let block =
            BlockName { number: next()?, min_ns: next()?.cast_signed(), max_ns: next()?.cast_signed() };
        (block.file_name() == name).then_some(block)
    }
}

/// The times of the oldest and newest line in a file of the store, if its name has them.
pub fn file_time_range(name: &str) -> Option<(WallTime, WallTime)> {
    BlockName::parse(name).map(|block| (WallTime(block.min_ns), WallTime(block.max_ns)))
}

pub(crate) fn wal_stem(number: u64) -> String {
    format!("wal-{number:010}")
}

pub(crate) fn classify(name: &OsStr) -> FileKind {
    let text = name.to_str().unwrap_or_default();
    let wal = journal::parse_name(name).and_then(|(stem, salt)| {
        Some(FileKind::Wal { number: stem.strip_prefix("wal-")?.parse().ok()?, salt })
    });
    let version =
        |extension| text.rsplit_once(extension).and_then(|(_, version)| version.parse::<u32>().ok());
    if let Some(kind) = wal.or_else(|| BlockName::parse(text).map(FileKind::Block)) {
        kind
    } else if text == CHECKPOINT {
        FileKind::Checkpoint
    } else if journal::later_format(name).is_some() || version(".qlb").max(version(".qlc")) > Some(1) {
        FileKind::Newer
    } else {
        FileKind::Unrelated
    }
}
