//! Reads a plain or compressed log file at any offset, and recognises it after a copy or a truncation.

use flate2::read::MultiGzDecoder;
use rustix::fs::{Mode, OFlags};
use serde::{Deserialize, Serialize};
use std::fs::{File, Metadata};
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

const HEAD_BYTES: usize = 1024;
/// A shorter beginning does not identify a file.
const COMMON_BYTES: usize = 32;
/// How much one call decompresses to reach its offset, so that other files get their turn.
const SEEK_BYTES_MAX: u64 = 4 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Compression {
    None,
    Gzip,
    Zstd,
    Unsupported,
}

impl Compression {
    pub(crate) fn of(path: &Path) -> Compression {
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("gz") => Compression::Gzip,
            Some("zst") => Compression::Zstd,
            Some("xz" | "bz2" | "lz4" | "zip" | "Z") => Compression::Unsupported,
            _ => Compression::None,
        }
    }

    /// By the first bytes of a file. The kubelet, for one, compresses into a file that ends in `.tmp`.
    pub(crate) fn of_content(bytes: &[u8]) -> Compression {
        match bytes {
            [0x1f, 0x8b, ..] => Compression::Gzip,
            [0x28, 0xb5, 0x2f, 0xfd, ..] => Compression::Zstd,
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..]
            | [b'B', b'Z', b'h', _, b'1', b'A', b'Y', b'&', ..]
            | [0x04, 0x22, 0x4d, 0x18, ..]
            | [b'P', b'K', 3, 4, ..] => Compression::Unsupported,
            _ => Compression::None,
        }
    }
}

/// Identifies a file. Filesystems reuse inode numbers at once, so the time of birth counts where there is one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Deserialize, Serialize)]
pub(super) struct FileId {
    device: u64,
    inode: u64,
    pub born_ns: i64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Stat {
    pub id: FileId,
    pub size: u64,
    pub modified_ns: i64,
    /// The last change of content, name or owner.
    pub changed_ns: i64,
    pub is_deleted: bool,
}

impl Stat {
    /// When the file was created, or a later time if the filesystem does not record that.
    pub(crate) fn created_ns(&self) -> i64 {
        if self.id.born_ns > 0 { self.id.born_ns } else { self.changed_ns }
    }

    /// When the file was last written. `touch` can put the modification time in the future.
    pub(crate) fn written_ns(&self) -> i64 {
        self.modified_ns.min(self.changed_ns)
    }

    pub(crate) fn of(metadata: &Metadata) -> Stat {
        let nanoseconds = |time: io::Result<SystemTime>| {
            let since_epoch = time.ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
            since_epoch.and_then(|span| i64::try_from(span.as_nanos()).ok()).unwrap_or(0)
        };
        Stat {
            id: FileId {
                device: metadata.dev(),
                inode: metadata.ino(),
                born_ns: nanoseconds(metadata.created()),
            },
            size: metadata.len(),
            modified_ns: nanoseconds(metadata.modified()),
            changed_ns: metadata.ctime().saturating_mul(1_000_000_000).saturating_add(metadata.ctime_nsec()),
            is_deleted: metadata.nlink() == 0,
        }
    }
}

/// The length and CRC of some bytes. Positions hold no text, which could be secret.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(super) struct Checksum(pub usize, u32);

impl Checksum {
    pub(crate) fn of(bytes: &[u8]) -> Checksum {
        Checksum(bytes.len(), crc32c::crc32c(bytes))
    }

    pub(crate) fn is_prefix_of(self, bytes: &[u8]) -> bool {
        bytes.get(..self.0).is_some_and(|prefix| Checksum::of(prefix) == self)
    }
}

/// The first bytes of a file that are not NUL. A writer without `O_APPEND` leaves a hole after a truncation.
pub(super) struct Head {
    pub start: u64,
    pub bytes: Vec<u8>,
}

/// The checksums of a [`Head`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(super) struct Fingerprint {
    pub start: u64,
    head: Checksum,
    first_line: Checksum,
}

impl Fingerprint {
    pub(crate) fn of(Head { start, bytes }: &Head) -> Fingerprint {
        let first_line = bytes.split_inclusive(|byte| *byte == b'\n').next().unwrap_or_default();
        Fingerprint { start: *start, head: Checksum::of(bytes), first_line: Checksum::of(first_line) }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.head.0 == 0
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.head.0 == HEAD_BYTES
    }

    /// Whether unrelated files may well start like this, as with a header, a brace or an empty line.
    pub(crate) fn is_common(&self) -> bool {
        !self.is_complete() && (self.head == self.first_line || self.head.0 < COMMON_BYTES)
    }

    /// Whether two files certainly start differently. Unlike the comparisons below, it computes no checksum.
    pub(crate) fn differs_from(&self, other: &Fingerprint) -> bool {
        self.first_line.0 < self.head.0 && self.first_line != other.first_line
            || self.is_complete() && other.is_complete() && self.head != other.head
    }

    /// Whether a file still starts as it did.
    pub(crate) fn is_kept_in(&self, head: &Head) -> bool {
        self.is_empty() || self.start == head.start && self.head.is_prefix_of(&head.bytes)
    }

    /// Whether a file starts like a copy, which may have been made when the original was shorter.
    pub(crate) fn is_copied_in(&self, head: &Head) -> bool {
        let checksum = if head.bytes.len() < self.head.0 { self.first_line } else { self.head };
        !self.is_empty() && self.start == head.start && checksum.is_prefix_of(&head.bytes)
    }
}

/// An open file.
pub(super) struct Content {
    file: Arc<File>,
    compression: Compression,
    decoder: Option<Decoder>,
}

struct Decoder {
    reader: Box<dyn Read + Send>,
    /// Decoded bytes that may be read again, and their offset.
    window: Vec<u8>,
    at: u64,
}

/// Reads from an offset of its own.
struct ReadAt(Arc<File>, u64);

impl Read for ReadAt {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read_at(buffer, self.1).inspect(|bytes| self.1 += *bytes as u64)
    }
}

impl Content {
    /// Opens a file. If the path no longer leads to `id`, it counts as missing.
    pub(crate) fn open(path: &Path, id: FileId) -> io::Result<Content> {
        let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK | OFlags::NOCTTY;
        let file = Arc::new(File::from(rustix::fs::open(path, flags, Mode::empty())?));
        if Stat::of(&file.metadata()?).id != id {
            return Err(io::ErrorKind::NotFound.into());
        }
        let mut magic = [0; 8];
        let length = file.read_at(&mut magic, 0)?;
        let compression = match Compression::of_content(&magic[..length]) {
            Compression::None => Compression::of(path),
            compression => compression,
        };
        Ok(Content { file, compression, decoder: None })
    }

    pub(crate) fn is_supported(&self) -> bool {
        self.compression != Compression::Unsupported
    }

    pub(crate) fn is_compressed(&self) -> bool {
        self.compression != Compression::None
    }

    pub(crate) fn stat(&self) -> io::Result<Stat> {
        Ok(Stat::of(&self.file.metadata()?))
    }

    pub(crate) fn head(&self) -> io::Result<Head> {
        self.head_of(HEAD_BYTES)
    }

    pub(crate) fn head_of(&self, bytes_max: usize) -> io::Result<Head> {
        let mut start = match self.is_compressed() {
            true => 0,
            false => match rustix::fs::seek(&*self.file, rustix::fs::SeekFrom::Data(0)) {
                Err(rustix::io::Errno::NXIO) => return Ok(Head { start: 0, bytes: Vec::new() }),
                data => data.unwrap_or(0),
            },
        };
        let mut reader = BufReader::with_capacity(4096, self.reader(start)?);
        loop {
            let nuls = reader.fill_buf()?.iter().take_while(|byte| **byte == 0).count();
            if nuls == 0 {
                break;
            }
            reader.consume(nuls);
            start += nuls as u64;
        }

        let mut bytes = Vec::with_capacity(bytes_max);
        reader.take(bytes_max as u64).read_to_end(&mut bytes)?;

        // A truncation during the read must not become part of the fingerprint.
        bytes.truncate(if bytes.first() == Some(&0) { 0 } else { bytes_max });
        Ok(Head { start, bytes })
    }

    /// Replaces `buffer` with up to `bytes` from `offset`. `false` means that the call has to be repeated.
    pub(crate) fn read(&mut self, offset: u64, bytes: usize, buffer: &mut Vec<u8>) -> io::Result<bool> {
        buffer.clear();
        if !self.is_compressed() {
            return self.reader(offset)?.take(bytes as u64).read_to_end(buffer).map(|_| true);
        }

        let mut decoder = match self.decoder.take().filter(|decoder| decoder.at <= offset) {
            Some(decoder) => decoder,
            None => Decoder { reader: self.reader(0)?, window: Vec::new(), at: 0 },
        };
        let Decoder { reader, window, at } = &mut decoder;
        *at += window.drain(..usize::try_from(offset - *at).unwrap_or(usize::MAX).min(window.len())).len()
            as u64;

        let wanted = (offset - *at).min(SEEK_BYTES_MAX);
        let skipped = io::copy(&mut reader.take(wanted), &mut io::sink())?;
        *at += skipped;

        if *at == offset {
            reader.take(bytes.saturating_sub(window.len()) as u64).read_to_end(window)?;
            buffer.extend_from_slice(window);
        }

        let is_done = *at == offset || skipped < wanted;
        self.decoder = Some(decoder);
        Ok(is_done)
    }

    fn reader(&self, file_offset: u64) -> io::Result<Box<dyn Read + Send>> {
        let file = ReadAt(self.file.clone(), file_offset);
        Ok(match self.compression {
            Compression::Gzip => Box::new(MultiGzDecoder::new(file)),
            Compression::Zstd => Box::new(zstd::Decoder::new(file)?),
            Compression::None | Compression::Unsupported => Box::new(file),
        })
    }
}
