//! Hides from rules the lines that a reset of the clock left in the future, where they would fire again.
//!
//! Each reset is the empty file `reset-<number>-<ns>`, which can be created on a full disk. The WAL files before it are
//! sealed into the block of that number, so no block has lines from both sides.

use crate::layout::{FileKind, classify};
use quorate_common::disk::Disk;
use quorate_common::model::time::WallTime;
use std::ffi::OsStr;
use std::io;
use std::path::Path;

/// Records that the stored lines after `now` have wrong times. The store must be closed.
pub fn record_clock_reset(disk: &dyn Disk, directory: &Path, now: WallTime) -> io::Result<()> {
    let names = match disk.list(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        listed => listed?,
    };
    let numbers = names.iter().filter_map(|name| match classify(name) {
        FileKind::Wal { number, .. } => Some(number + 1),
        FileKind::Block(block) => Some(block.number),
        _ => None,
    });
    let Some(number) = numbers.max() else { return Ok(()) };
    disk.write_atomic(&directory.join(ClockReset { number, at_ns: now.0 }.file_name()), &[])
}

#[derive(Clone, Copy)]
pub(crate) struct ClockReset {
    /// The last block with lines from before the reset.
    pub number: u64,
    pub at_ns: i64,
}

impl ClockReset {
    pub(crate) fn file_name(self) -> String {
        format!("reset-{:010}-{}", self.number, self.at_ns)
    }

    pub(crate) fn parse(name: &OsStr) -> Option<ClockReset> {
        let (number, at_ns) = name.to_str()?.strip_prefix("reset-")?.split_once('-')?;
        Some(ClockReset { number: number.parse().ok()?, at_ns: at_ns.parse().ok()? })
    }
}
