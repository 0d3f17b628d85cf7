//! A spool segment: one file of consecutive ticks that can be sent on its own.
//!
//! ```text
//!   name      <epoch order>-<epoch nonce>-<first frame>-<salt>.qj1
//!   records   begin (boot id) │ message │ frame (number, collected total, message) …
//!             messages as on the wire, each prefixed by its length
//! ```
//!
//! Each segment starts with a full registration, so corruption loses only the rest of that file.

use crate::encode::{PackedCatalogue, Tick, TickSequence};
use bytes::Bytes;
use quorate_common::cell::CellError;
use quorate_common::compress::pack;
use quorate_common::disk::Disk;
use quorate_common::journal::{self, Journal, JournalError, parse_name};
use quorate_common::model::backfill;
use quorate_common::model::series::SeriesClass;
use quorate_common::model::session::{AgentMessage, Epoch};
use quorate_common::rng::Rng;
use quorate_proto::convert::SessionWriter;
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Maximum ticks per segment, which bounds the loss from one corrupt byte.
const FRAMES_MAX: u64 = 64;
/// Each segment registers all series again. With many, it gets one more tick for this many application series, up to
/// the limit below, or registrations would fill the spool and cost more CPU time than the samples.
const SERIES_PER_FRAME: usize = 8;
const EXTRA_FRAMES_MAX: usize = 960;
/// A segment is full at this size, not counting its first registration.
const BYTES_MAX: u64 = 2 * 1024 * 1024;
/// Upper bound on a segment including its last tick. Larger files are not read.
const FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;
const BEGIN: u8 = 1;
const MESSAGE: u8 = 2;
const FRAME: u8 = 3;

/// Why a tick could not be spooled.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PieceError {
    /// It cannot be encoded.
    #[error("failed to encode frame {0}")]
    Encode(u64, #[source] CellError),
    /// It cannot be written.
    #[error(transparent)]
    Journal(#[from] JournalError),
}

/// A segment's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    /// The file's path.
    pub path: PathBuf,
    /// The epoch of its frames.
    pub epoch: Epoch,
    /// Number of its first frame.
    pub first: u64,
    /// Number of its last frame.
    pub last: u64,
    /// Samples collected in the epoch up to its last frame.
    pub collected_total: u64,
    /// Length of the file.
    pub bytes: u64,
    /// Whether it has been synced, or the attempt failed.
    pub is_synced: bool,
}

/// The segment being written.
pub(crate) struct Open {
    journal: Journal,
    stretch: TickSequence,
    writer: SessionWriter,
    epoch: Epoch,
    first: u64,
    last: u64,
    collected_total: u64,
    frames_max: u64,
    bytes_max: u64,
}

/// Where segments are stored.
pub(crate) struct Location<'a> {
    pub disk: Arc<dyn Disk>,
    pub directory: &'a Path,
}

/// One run of the agent.
#[derive(Clone, Copy)]
pub(crate) struct Run {
    pub epoch: Epoch,
    pub boot_id: [u8; 16],
}

impl Open {
    /// Starts a segment with the series registered before frame `first`. The file is created with the first tick.
    pub(crate) fn begin(
        Location { disk, directory }: Location<'_>,
        Run { epoch, boot_id }: Run,
        base: &PackedCatalogue,
        first: u64,
        rng: &mut dyn Rng,
    ) -> Result<Open, PieceError> {
        let stem = format!("{:016x}-{:016x}-{first:016x}", epoch.order, epoch.nonce);
        let journal = Journal::begin(disk, directory, &stem, rng);
        let (stretch, writer) = Default::default();
        let last = first - 1;
        let frames_max = frames_max(base);
        let mut open = Open {
            journal,
            stretch,
            writer,
            epoch,
            first,
            last,
            collected_total: 0,
            frames_max,
            bytes_max: u64::MAX,
        };
        open.journal.push(BEGIN, &boot_id)?;

        let mut unregistered = base.clone();
        while let Some(part) = unregistered.take_part() {
            let mut messages = Vec::new();
            open.stretch.change(&part, &mut messages);
            open.push(messages)?;
        }
        Ok(open)
    }

    /// Appends a tick and writes it to the kernel, so that it survives a process crash.
    pub(crate) fn tick(&mut self, tick: &Tick) -> Result<(), PieceError> {
        let mut messages = Vec::new();
        let encoded = self.stretch.tick(tick, 0, &mut messages);
        encoded.map_err(|source| PieceError::Encode(tick.seq, source))?;
        self.push(messages)?;
        self.journal.write()?;
        if tick.seq == self.first {
            self.bytes_max = self.journal.bytes() + BYTES_MAX;
        }
        self.last = tick.seq;
        self.collected_total = tick.collected_total;
        Ok(())
    }

    fn push(&mut self, messages: Vec<AgentMessage>) -> Result<(), JournalError> {
        for message in messages {
            let frame = match &message {
                AgentMessage::Frame(frame) => Some((frame.seq, frame.collected_total)),
                _ => None,
            };
            let bytes = self.writer.bytes(message);
            match frame {
                Some((seq, total)) => {
                    let head = [seq.to_le_bytes(), total.to_le_bytes()].concat();
                    self.journal.push(FRAME, &[head, bytes].concat())?;
                }
                None => self.journal.push(MESSAGE, &bytes)?,
            }
        }
        Ok(())
    }

    /// Makes the segment durable.
    pub(crate) fn sync(&mut self) -> Result<(), PieceError> {
        Ok(self.journal.sync()?)
    }

    /// The file's path. The file exists only after the first write.
    pub(crate) fn path(&self) -> &Path {
        self.journal.path()
    }

    /// Whether the next tick needs a new segment.
    pub(crate) fn is_full(&self) -> bool {
        self.last + 1 >= self.first + self.frames_max || self.journal.bytes() >= self.bytes_max
    }

    /// The segment's metadata; `None` before its first tick.
    pub(crate) fn entry(&self) -> Option<Entry> {
        let path = self.journal.path().to_owned();
        let bytes = self.journal.bytes();
        let epoch = self.epoch;
        let first = self.first;
        let last = self.last;
        let collected_total = self.collected_total;
        let entry = Entry { path, epoch, first, last, collected_total, bytes, is_synced: false };
        (self.last >= self.first).then_some(entry)
    }
}

fn frames_max(base: &PackedCatalogue) -> u64 {
    let series = base.count(SeriesClass::Other);
    FRAMES_MAX + (series / SERIES_PER_FRAME).min(EXTRA_FRAMES_MAX) as u64
}

/// A segment read from disk.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Read {
    boot_id: [u8; 16],
    messages: Vec<u8>,
    /// The last frame that can be sent; `None` if none can.
    pub last: Option<u64>,
    /// The last frame found, including any after corruption.
    pub seen: u64,
    /// Samples collected in the epoch up to that frame.
    pub collected_total: u64,
}

impl Read {
    /// Compresses the segment for backfill.
    pub(crate) fn pack(&self, epoch: Epoch) -> io::Result<backfill::Piece> {
        let packed = Bytes::from(pack(&self.messages)?);
        Ok(backfill::Piece { epoch, boot_id: self.boot_id, packed })
    }
}

/// Parses the epoch and first frame from a file name; `None` if it is not a segment.
pub(crate) fn named(name: &OsStr) -> Option<(Epoch, u64)> {
    let (stem, _) = parse_name(name)?;
    let mut numbers = stem.split('-').map(|digits| u64::from_str_radix(digits, 16).ok());
    let order = numbers.next()??;
    let nonce = numbers.next()??;
    let first = numbers.next()??;
    (numbers.next().is_none() && first > 0).then_some((Epoch { order, nonce }, first))
}

/// Reads a segment up to the first corruption.
pub(crate) fn read(disk: &dyn Disk, path: &Path) -> io::Result<(Read, u64)> {
    let salt = path.file_name().and_then(parse_name).map(|(_, salt)| salt);
    let salt = salt.ok_or_else(|| io::Error::other("not a spool segment file name"))?;
    let content = disk.read(path, FILE_BYTES_MAX)?;
    Ok((records(&content, salt), content.len() as u64))
}

fn records(content: &[u8], salt: u64) -> Read {
    let mut read = Read::default();
    let mut is_whole = false;
    for (at, piece) in journal::pieces(content, salt).enumerate() {
        match piece {
            journal::Piece::Record { kind: BEGIN, payload, .. } if at == 0 => {
                is_whole = payload.try_into().map(|boot_id| read.boot_id = boot_id).is_ok();
            }
            journal::Piece::Record { kind: MESSAGE, payload, .. } if is_whole => {
                read.messages.extend_from_slice(payload);
            }
            journal::Piece::Record { kind: FRAME, payload, .. } => {
                let Some((seq, rest)) = payload.split_first_chunk::<8>() else { continue };
                let Some((total, message)) = rest.split_first_chunk::<8>() else { continue };
                read.seen = u64::from_le_bytes(*seq);
                read.collected_total = u64::from_le_bytes(*total);
                if is_whole {
                    read.messages.extend_from_slice(message);
                    read.last = Some(read.seen);
                }
            }
            _ => is_whole = false,
        }
    }
    read
}
