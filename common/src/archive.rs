//! The backup archive format. Truncation or corruption is detected and attributed to a file.
//!
//! ```text
//!   backup.json      metadata: format, aggregator, time, whether keys are included
//!   …                the files
//!   manifest.sha256  SHA-256 and name of each preceding file, in `sha256sum -c` format
//! ```
//!
//! It is a POSIX ustar archive, so `tar` can list and unpack it. The reader accepts only the exact bytes that the
//! writer produces: names are short and plain, and cannot escape the target directory. Both sides stream, so no file is
//! held in memory.

mod read;
mod write;

#[doc(hidden)]
pub use crate::compat::archive_aliases::*;

pub use read::{ArchiveSink, read};
pub use write::Writer;

use std::fmt;

/// The format version that is written, and the newest that can be read.
pub const FORMAT: u32 = 1;
/// Maximum length of a file name.
pub const NAME_BYTES_MAX: usize = 100;
const ABOUT: &str = "backup.json";
const MANIFEST: &str = "manifest.sha256";
const BLOCK: usize = 512;
/// Size limit for the archive's metadata files.
const ABOUT_BYTES_MAX: u64 = 64 << 20;

/// An archive's metadata.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct About {
    /// The archive's format version: [`FORMAT`].
    pub format: u32,
    /// The aggregator that was backed up.
    pub aggregator: String,
    /// The version of that aggregator.
    pub version: String,
    /// When the backup started, in seconds since the Unix epoch.
    pub created_s: i64,
    /// Whether private keys are in it.
    pub has_keys: bool,
}

/// A summary of an archive that was written or read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The archive's metadata.
    pub about: About,
    /// Number of files, excluding the metadata and the manifest.
    pub files: u64,
    /// Bytes of those files.
    pub bytes: u64,
}

/// Why an archive could not be written or read.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// An I/O error on the archive.
    #[error("failed to {0} the archive")]
    Archive(&'static str, #[source] std::io::Error),
    /// A file could not be extracted.
    #[error("failed to unpack `{0}`")]
    Unpack(String, #[source] std::io::Error),
    /// The archive is truncated.
    #[error("the archive is truncated in `{0}`")]
    Cut(String),
    /// The archive is corrupt.
    #[error("the archive is damaged in `{0}`")]
    Damaged(String),
    /// The input is not a backup.
    #[error("not an aggregator backup")]
    Foreign,
    /// The format is from a later version.
    #[error("backup format {0} is newer than {FORMAT}, the newest that this version supports")]
    Newer(u32),
    /// A file's length differs from its declared length.
    #[error("`{name}` has {bytes} bytes, not {announced}")]
    Length {
        /// The file's path.
        name: String,
        /// The declared length.
        announced: u64,
        /// The actual length.
        bytes: u64,
    },
    /// A file name that backups never contain.
    #[error("`{}` is not a valid file name in a backup", .0.escape_debug())]
    Name(String),
}

/// Whether a name has one or two plain components, none of them hidden.
fn is_name(name: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_');
    let part = |part: &str| !part.is_empty() && !part.starts_with('.') && part.bytes().all(plain);
    name.len() <= NAME_BYTES_MAX && name.split('/').count() <= 2 && name.split('/').all(part)
}

/// A file's tar header.
fn header(name: &str, bytes: u64, modified_s: i64) -> [u8; BLOCK] {
    let mut block = [0; BLOCK];
    let modified = u64::try_from(modified_s).unwrap_or_default();
    put(&mut block, 0, name.as_bytes());
    put(&mut block, 100, b"0000600\0");
    put(&mut block, 108, b"0000000\0");
    put(&mut block, 116, b"0000000\0");
    put(&mut block, 124, &number(bytes));
    put(&mut block, 136, &number(modified));
    put(&mut block, 156, b"0");
    put(&mut block, 257, b"ustar\x0000");

    // The checksum is computed with its own field filled with spaces.
    put(&mut block, 148, b"        ");
    let sum: u32 = block.iter().map(|byte| u32::from(*byte)).sum();
    put(&mut block, 148, format!("{sum:06o}\0 ").as_bytes());
    block
}

fn put(block: &mut [u8; BLOCK], at: usize, bytes: &[u8]) {
    for (to, from) in block.iter_mut().skip(at).zip(bytes) {
        *to = *from;
    }
}

/// Eleven octal digits or, for larger values, a marker followed by the binary number.
fn number(value: u64) -> [u8; 12] {
    let mut field = [0; 12];
    if value < 1 << 33 {
        let digits = format!("{value:011o}\0");
        for (to, from) in field.iter_mut().zip(digits.bytes()) {
            *to = from;
        }
    } else {
        field[0] = 0x80;
        field[4..].copy_from_slice(&value.to_be_bytes());
    }
    field
}

fn parse_number(field: &[u8]) -> Option<u64> {
    match field.split_first()? {
        (0x80, rest) => Some(u64::from_be_bytes(*rest.last_chunk()?)),
        _ => u64::from_str_radix(std::str::from_utf8(field).ok()?.trim_end_matches('\0'), 8).ok(),
    }
}

/// Bytes that fill the last block of a file.
fn padding(bytes: u64) -> usize {
    ((BLOCK as u64 - bytes % BLOCK as u64) % BLOCK as u64) as usize
}

/// A line of the manifest.
struct Line<'a>(&'a [u8], &'a str);

impl fmt::Display for Line<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))?;
        writeln!(f, "  {}", self.1)
    }
}

#[cfg(test)]
mod tests;
