//! The position of the export, and its file.
//!
//! Every entry has an *order*: the number of the preceding seal in the upper 32 bits, and its place in its head in the
//! lower ones. Replay may number the head differently, so a cursor also identifies the entry before it.

use crate::encoding::{append_checksum, put, take, verified};
use crate::shared::Shared;
use quorate_common::model::label::Labels;
use quorate_logs::Entry;
use std::io;

const FILE: &str = "export.cursor";
const FILE_BYTES_MAX: u64 = 1 << 10;

/// A position in the order in which lines were stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    /// The order of the next entry.
    pub(crate) order: u64,
    /// The checksum of the entry before it; 0 at the start of a head.
    checksum: u32,
}

impl Cursor {
    /// The position after the block with this number.
    pub(crate) fn after_block(number: u64) -> Cursor {
        Cursor { order: number << 32, checksum: 0 }
    }

    /// The position after an entry.
    pub(crate) fn after_entry(order: u64, labels: &Labels, entry: Entry<'_>) -> Cursor {
        let texts = labels.iter().flat_map(|(name, value)| [name, value]).chain([entry.line]);
        let time = crc32c::crc32c(&entry.at_ns.to_le_bytes());
        let checksum = texts.fold(time, |checksum, text| crc32c::crc32c_append(checksum, text.as_bytes()));
        Cursor { order: order + 1, checksum }
    }

    /// The blocks up to this number are before it.
    pub(crate) fn block(self) -> u64 {
        self.order >> 32
    }

    /// How many entries of its head are before it.
    pub(crate) fn place(self) -> u64 {
        self.order & u64::from(u32::MAX)
    }

    /// Reads the file. A corrupt one gives the start of the store, so that no line is skipped.
    pub(crate) fn load(shared: &Shared) -> io::Result<Option<Cursor>> {
        let content = match shared.disk.read(&shared.directory.join(FILE), FILE_BYTES_MAX) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            content => content?,
        };
        let decode = |mut rest: &[u8]| Some(Cursor { order: take(&mut rest)?, checksum: take(&mut rest)? });
        Ok(Some(verified(&content).and_then(decode).unwrap_or_else(|| {
            tracing::error!(
                class = "failure",
                file = FILE,
                "log export cursor is corrupt: exporting all logs again"
            );
            Cursor::default()
        })))
    }

    pub(crate) fn store(self, shared: &Shared) -> io::Result<()> {
        let mut content = Vec::new();
        put(&mut content, self.order);
        put(&mut content, self.checksum.into());
        append_checksum(&mut content, 0);
        shared.disk.write_atomic(&shared.directory.join(FILE), &content)
    }
}
