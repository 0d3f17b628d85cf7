//! An append-only file of checksummed records that stays readable after corruption or truncation.
//!
//! ```text
//!   file name   <stem>-<salt>.qj1                       format and salt are safe from corrupt contents
//!   record      kind u8 │ length u32 │ check u32 │ payload … │ check u32          integers little-endian
//!                  └────────── of the header ─┘       └─ of header and payload
//! ```
//!
//! A corrupt byte loses only its record: the reader scans for the next offset where both checksums match. They are
//! CRC-32C and include the file's random salt and the record's offset, so no payload can be mistaken for a record. A
//! truncated file ends at its last complete record.
//!
//! Records are opaque to this module. Only the process that created a file appends to it; a later process reads it and
//! starts a new one. A file is also abandoned after a failed write or sync, because its contents are then unknown.

use crate::disk::Disk;
use crate::rng::Rng;
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Maximum payload size of a record.
pub const PAYLOAD_BYTES_MAX: usize = 16 * 1024 * 1024;
const EXTENSION: &str = ".qj1";
/// The format version in the file extension.
const FORMAT: u32 = 1;
const SALT_DIGITS: usize = 16;
/// Buffer capacity retained between writes, so that one large batch does not pin memory for the life of the file.
const KEPT_BYTES: usize = 256 << 10;
const HEAD_BYTES: usize = 9;
const CHECK_BYTES: usize = 4;

/// A journal open for writing.
pub struct Journal {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    salt: u64,
    /// Bytes written to the file.
    written: u64,
    /// Records not yet written.
    pending: Vec<u8>,
    /// The file's directory entry is durable.
    is_synced: bool,
    is_over: bool,
}

/// Why a record could not be appended.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    /// The record exceeds the size limit.
    #[error("a record of {0} bytes, limit {PAYLOAD_BYTES_MAX}")]
    Long(usize),
    /// This or an earlier disk operation failed. The file accepts no more records.
    #[error("failed to {what} `{}`", path.display())]
    Disk {
        /// `write`, `sync`, or `use` when it had failed before.
        what: &'static str,
        /// The file's path.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: io::Error,
    },
}

impl Journal {
    /// Starts a file in `directory`. It is created by the first [`Journal::write`].
    pub fn begin(disk: Arc<dyn Disk>, directory: &Path, stem: &str, rng: &mut dyn Rng) -> Journal {
        let salt = rng.u64();
        let path = directory.join(format!("{stem}-{salt:0SALT_DIGITS$x}{EXTENSION}"));
        Journal { disk, path, salt, written: 0, pending: Vec::new(), is_synced: false, is_over: false }
    }

    /// The file's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Its length, including buffered records.
    pub fn bytes(&self) -> u64 {
        self.written + self.pending.len() as u64
    }

    /// Buffers a record. It reaches the kernel with [`Journal::write`] and becomes durable with [`Journal::sync`].
    pub fn push(&mut self, kind: u8, payload: &[u8]) -> Result<(), JournalError> {
        let length = match u32::try_from(payload.len()) {
            Ok(length) if payload.len() <= PAYLOAD_BYTES_MAX => length,
            _ => return Err(JournalError::Long(payload.len())),
        };
        let (head, end) = checks((self.salt, self.bytes()), (kind, length), payload);
        self.pending.push(kind);
        self.pending.extend_from_slice(&length.to_le_bytes());
        self.pending.extend_from_slice(&head.to_le_bytes());
        self.pending.extend_from_slice(payload);
        self.pending.extend_from_slice(&end.to_le_bytes());
        Ok(())
    }

    /// Writes buffered records to the kernel, so that they survive a process crash.
    pub fn write(&mut self) -> Result<(), JournalError> {
        self.check()?;
        if self.pending.is_empty() {
            return Ok(());
        }
        let done = self.disk.append(&self.path, &self.pending);
        self.settle("write", done)?;
        self.written += self.pending.len() as u64;
        self.pending.clear();
        self.pending.shrink_to(KEPT_BYTES);
        Ok(())
    }

    /// Writes and syncs all records, so that they survive a power cut.
    pub fn sync(&mut self) -> Result<(), JournalError> {
        self.write()?;
        if self.written == 0 {
            return Ok(());
        }
        let done = self.disk.sync(&self.path);
        self.is_synced = done.is_ok();
        self.settle("sync", done)
    }

    /// Like [`Journal::sync`], but syncs the directory only if the file is new. See [`Disk::sync_data`].
    pub fn sync_data(&mut self) -> Result<(), JournalError> {
        if !self.is_synced {
            return self.sync();
        }
        self.write()?;
        let done = self.disk.sync_data(&self.path);
        self.settle("sync", done)
    }

    fn check(&self) -> Result<(), JournalError> {
        if !self.is_over {
            return Ok(());
        }
        let source = io::Error::other("an earlier write or sync failed");
        Err(JournalError::Disk { what: "use", path: self.path.clone(), source })
    }

    fn settle(&mut self, what: &'static str, done: io::Result<()>) -> Result<(), JournalError> {
        done.map_err(|source| {
            self.is_over = true;
            JournalError::Disk { what, path: self.path.clone(), source }
        })
    }
}

/// Parses a file name into its stem and checksum salt.
pub fn parse_name(name: &OsStr) -> Option<(&str, u64)> {
    let (stem, salt) = name.to_str()?.strip_suffix(EXTENSION)?.rsplit_once('-')?;
    let is_ours =
        salt.len() == SALT_DIGITS && salt.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    if !is_ours {
        return None;
    }
    Some((stem, u64::from_str_radix(salt, 16).ok()?))
}

/// The format version of a journal written by a later release, which this one cannot read.
pub fn later_format(name: &OsStr) -> Option<u32> {
    let (_, format) = name.to_str()?.rsplit_once(".qj")?;
    format.parse().ok().filter(|format| *format > FORMAT)
}

/// A record or a corrupt range in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Piece<'a> {
    /// An intact record.
    Record {
        /// The record's kind.
        kind: u8,
        /// The record's payload.
        payload: &'a [u8],
        /// Its offset in the file.
        at: usize,
    },
    /// Bytes that are not a valid record.
    Damage {
        /// Their offset in the file.
        at: usize,
        /// Their length.
        bytes: usize,
    },
}

/// Iterates over a file's records and corrupt ranges. `salt` comes from its name.
pub fn pieces(content: &[u8], salt: u64) -> Pieces<'_> {
    Pieces { content, salt, at: 0 }
}

/// Parses the record at the start of `bytes`, whose file offset is `at`; `None` if it is corrupt.
pub fn record_at(bytes: &[u8], salt: u64, at: u64) -> Option<(u8, &[u8])> {
    record((salt, at), bytes)
}

/// See [`pieces`].
#[derive(Clone, Debug)]
pub struct Pieces<'a> {
    content: &'a [u8],
    salt: u64,
    at: usize,
}

impl<'a> Iterator for Pieces<'a> {
    type Item = Piece<'a>;

    fn next(&mut self) -> Option<Piece<'a>> {
        let begin = self.at;
        while self.at < self.content.len() {
            let Some((kind, payload)) = self.record(self.at) else {
                self.at += 1;
                continue;
            };
            if self.at > begin {
                break;
            }
            self.at += HEAD_BYTES + payload.len() + CHECK_BYTES;
            return Some(Piece::Record { kind, payload, at: begin });
        }

        (self.at > begin).then(|| Piece::Damage { at: begin, bytes: self.at - begin })
    }
}

impl<'a> Pieces<'a> {
    /// The record that begins here, if one does.
    fn record(&self, at: usize) -> Option<(u8, &'a [u8])> {
        record((self.salt, at as u64), self.content.get(at..)?)
    }
}

fn record(place: Place, bytes: &[u8]) -> Option<(u8, &[u8])> {
    let (head, rest) = bytes.split_first_chunk::<HEAD_BYTES>()?;
    let &[kind, a, b, c, d, ref reported @ ..] = head;
    let length = u32::from_le_bytes([a, b, c, d]);
    if u32::from_le_bytes(*reported) != check_head(place, (kind, length)) {
        return None;
    }
    let (payload, rest) = rest.split_at_checked(length as usize)?;
    let reported = rest.first_chunk::<CHECK_BYTES>()?;
    let (_, end) = checks(place, (kind, length), payload);
    (u32::from_le_bytes(*reported) == end).then_some((kind, payload))
}

type Place = (u64, u64);

fn check_head((salt, at): Place, (kind, length): (u8, u32)) -> u32 {
    let mut bytes = [0; 21];
    bytes[..8].copy_from_slice(&salt.to_le_bytes());
    bytes[8..16].copy_from_slice(&at.to_le_bytes());
    bytes[16] = kind;
    bytes[17..].copy_from_slice(&length.to_le_bytes());
    crc32c::crc32c(&bytes)
}

/// The checksums of the header and of the whole record.
fn checks(place: Place, head: (u8, u32), payload: &[u8]) -> (u32, u32) {
    let check = check_head(place, head);
    (check, crc32c::crc32c_append(check, payload))
}

#[cfg(test)]
mod tests;
