//! Holds batches on disk until the aggregator no longer needs them, and the positions of all sources.
//!
//! ```text
//!   checkpoint.json      spool ID │ last sequence │ acknowledged │ all positions as of that sequence
//!   <ID>-<first>-*.qj1   records:   sequence u64 │ length u32 │ changed positions as JSON │ encoded batch
//! ```
//!
//! A record is synced before it is sent, so a sequence number always means the same batch. A segment is deleted only
//! after a checkpoint has taken over its positions. While the disk fails, batches are sent from memory under a spool ID
//! of their own.

mod hold_back;
mod memory;
mod rollback;
mod state;
#[cfg(test)]
mod tests;

pub use rollback::SentBatch;

use hold_back::Held;
use memory::Memory;
use quorate_common::disk::Disk;
use quorate_common::journal::{self, Journal, Piece};
use quorate_common::rng::{Rng, SystemRng};
use quorate_logs::{Batch, Gap};
use serde_json::Value;
use state::State;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const KIND: u8 = 1;
const SEGMENT_BYTES: u64 = 4 << 20;
const FILE_BYTES_MAX: u64 = 256 << 20;
/// A backlog leaves this much of the disk for checkpoints and for the spool of samples.
const FREE_BYTES_MIN: u64 = 32 << 20;
/// The header and checksums of a journal record.
const FRAMING_BYTES: usize = 13;

/// Source positions by key. In a record, null deletes a key.
pub(crate) type Positions = BTreeMap<String, Value>;

/// An encoded batch, unless only positions changed, and the positions after it.
pub(crate) struct Record {
    pub batch: Option<Vec<u8>>,
    pub positions: Positions,
    /// The times of the batch's oldest and newest line.
    pub times: Option<(i64, i64)>,
}

/// A batch to send.
#[derive(Debug, PartialEq, Eq)]
pub struct Shipment {
    /// Identifies the spool.
    pub spool_id: u64,
    /// The batch's number, from 1 and without holes.
    pub sequence: u64,
    /// The highest number that was acknowledged and is not held back.
    pub acknowledged: u64,
    /// The encoded batch.
    pub batch: Vec<u8>,
}

struct Segment {
    path: PathBuf,
    salt: u64,
    bytes: u64,
    /// The sequence number, offset and length of each record.
    records: Vec<(u64, u64, usize)>,
}

impl Segment {
    fn is_acknowledged(&self, acknowledged: u64) -> bool {
        self.records.last().is_none_or(|(sequence, ..)| *sequence <= acknowledged)
    }
}

/// The log spool.
pub struct Spool {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    state: State,
    segments: Vec<Segment>,
    /// Appends to the last segment.
    writer: Option<Journal>,
    /// `acknowledged` in the checkpoint.
    saved: u64,
    /// Present while the disk fails.
    memory: Option<Memory>,
    held: Held,
}

impl Spool {
    /// Opens or creates the spool in an existing directory.
    pub fn open(disk: Arc<dyn Disk>, directory: &Path, now_ns: i64) -> io::Result<Spool> {
        let checkpoint = State::load(&*disk, directory)?;
        let is_new = checkpoint.is_none();

        let state = checkpoint.unwrap_or_else(|| State {
            id: SystemRng.u64(),
            drained_ns: now_ns,
            ..State::default()
        });
        let saved = state.acknowledged;
        let directory = directory.to_owned();
        let held = Held::after(saved);
        let mut spool =
            Spool { disk, directory, state, segments: Vec::new(), writer: None, saved, memory: None, held };
        let names = spool.disk.list(&spool.directory)?;
        let files = names.iter().filter_map(|name| {
            let (stem, salt) = journal::parse_name(name)?;
            parse_stem(stem).map(|(id, first)| (first, id, name, salt))
        });
        let mut files: Vec<_> = files.collect();
        files.sort();

        for (first, id, name, salt) in files {
            if is_new && spool.segments.is_empty() {
                let before = first.saturating_sub(1);
                spool.state.id = id;
                spool.state.sequence = before;
                spool.state.acknowledged = before;
            }
            spool.replay(spool.directory.join(name), salt)?;
        }

        spool.state.end_ranges_at_sequence();

        // Any batch on disk may have been sent: a failing disk could not have recorded that.
        spool.state.sent_max = spool.state.sequence;
        if is_new {
            spool.create_checkpoint(now_ns)?;
        } else if let Err(error) = spool.checkpoint() {
            // Numbers must not be written to a segment before a checkpoint has their ID.
            spool.enter_memory(error);
        }
        Ok(spool)
    }

    fn replay(&mut self, path: PathBuf, salt: u64) -> io::Result<()> {
        // The previous process may have died between writing and syncing.
        self.disk.sync(&path)?;
        let content = self.disk.read(&path, FILE_BYTES_MAX)?;
        let mut records = Vec::new();
        for piece in journal::pieces(&content, salt) {
            let Piece::Record { kind: KIND, payload, at } = piece else { continue };
            let Some((sequence, positions, _)) = split(payload) else { continue };
            records.push((sequence, at as u64, payload.len() + FRAMING_BYTES));
            if sequence > self.state.sequence {
                self.state.sequence = sequence;
                self.state.apply(&serde_json::from_slice(positions).unwrap_or_default());
            }
        }

        self.segments.push(Segment { path, salt, bytes: content.len() as u64, records });
        Ok(())
    }

    pub(crate) fn positions(&self) -> &Positions {
        &self.state.positions
    }

    /// Why batches are kept in memory, if they are.
    pub(crate) fn failure(&self) -> Option<&io::Error> {
        self.memory.as_ref().map(|memory| &memory.error)
    }

    /// Takes all records, to disk if possible.
    pub(crate) fn commit(&mut self, records: &mut Vec<Record>) {
        self.held.record_times(self.last_sequence(), records);
        if self.memory.is_none()
            && let Err(error) = self.write(records)
        {
            self.enter_memory(error);
        }
        self.keep_in_memory(records);
    }

    fn enter_memory(&mut self, error: io::Error) {
        self.release(self.stored());
        self.state.begin_memory_range();
        self.memory = Some(Memory { records: Vec::new(), error });
    }

    fn last_sequence(&self) -> u64 {
        self.state.sequence + self.memory.as_ref().map_or(0, |memory| memory.records.len() as u64)
    }

    /// Makes records durable and removes them from the list. After an error, the rest must keep their sequence numbers,
    /// because some may have reached the disk under them.
    fn write(&mut self, records: &mut Vec<Record>) -> io::Result<()> {
        while let Some(first) = records.first() {
            let batches = records.iter().take_while(|record| record.batch.is_some()).count();
            if batches == 0 {
                self.state.apply(&first.positions);
                self.checkpoint()?;
            } else {
                self.append(&records[..batches])?;
            }
            records.drain(..batches.max(1));
        }
        Ok(())
    }

    fn append(&mut self, records: &[Record]) -> io::Result<()> {
        let current = self.writer.take().filter(|writer| writer.bytes() < SEGMENT_BYTES);
        let is_new = current.is_none();

        let mut writer = current.unwrap_or_else(|| {
            let stem = format!("{:016x}-{:020}", self.state.id, self.state.sequence + 1);
            Journal::begin(self.disk.clone(), &self.directory, &stem, &mut SystemRng)
        });
        let mut index = Vec::new();
        for (sequence, record) in (self.state.sequence + 1..).zip(records) {
            let positions = serde_json::to_vec(&record.positions)?;
            let length = u32::try_from(positions.len()).map_err(io::Error::other)?.to_le_bytes();
            let batch = record.batch.as_deref().unwrap_or_default();
            let payload = [&sequence.to_le_bytes()[..], &length, &positions, batch].concat();
            index.push((sequence, writer.bytes(), payload.len() + FRAMING_BYTES));
            writer.push(KIND, &payload).map_err(io::Error::other)?;
        }

        if let Err(error) = writer.sync_data() {
            if is_new {
                self.disk.remove(writer.path()).ok();
            }
            return Err(io::Error::other(error));
        }

        if is_new {
            let salt = writer.path().file_name().and_then(journal::parse_name).map_or(0, |(_, salt)| salt);
            self.segments.push(Segment {
                path: writer.path().to_owned(),
                salt,
                bytes: 0,
                records: Vec::new(),
            });
        }

        if let Some(segment) = self.segments.last_mut() {
            segment.bytes = writer.bytes();
            segment.records.append(&mut index);
        }

        self.state.sequence += records.len() as u64;
        for record in records {
            self.state.apply(&record.positions);
        }

        self.writer = Some(writer);
        Ok(())
    }

    /// The first unacknowledged batch after `sent`. A corrupt one is replaced by a batch that declares its loss.
    pub fn next(&self, sent: u64, now_ns: i64) -> io::Result<Option<Shipment>> {
        let sequence = sent.max(self.stored()) + 1;
        if sequence > self.last_sequence() {
            return Ok(None);
        }

        let spool_id = self.state.id_of(sequence);

        // The aggregator would miss the batches of another ID under this one.
        let acknowledged = Some(self.state.acknowledged).filter(|last| self.state.id_of(*last) == spool_id);
        let acknowledged = acknowledged.unwrap_or(0);

        let batch = match self.read(sequence)? {
            Some(batch) => batch,
            None => {
                let detail = format!("a batch in `{}` is corrupt: check the disk", self.directory.display());
                tracing::error!(class = "failure", sequence, "{detail}");
                let cause = "spool_corrupt".to_owned();
                let from_ns = self.state.drained_ns.min(now_ns);
                let mut batch = Batch::default();
                Gap { cause, detail, from_ns, to_ns: now_ns, ..Gap::default() }.push_to(&mut batch, "");
                batch.encode()?
            }
        };

        Ok(Some(Shipment { spool_id, sequence, acknowledged, batch }))
    }

    /// An empty batch under the last acknowledged number, if no other of its spool ID is waiting. An aggregator that has that number
    /// ignores it. Any other declares a gap for the batches that it lacks, even if the node logs nothing more.
    pub fn marker(&self) -> io::Result<Option<Shipment>> {
        let acknowledged = self.state.acknowledged;
        let is_continued = acknowledged < self.last_sequence()
            && self.state.id_of(acknowledged + 1) == self.state.id_of(acknowledged);
        if acknowledged == 0 || is_continued {
            return Ok(None);
        }
        Ok(Some(Shipment {
            spool_id: self.state.id_of(acknowledged),
            sequence: acknowledged,
            acknowledged,
            batch: Batch::default().encode()?,
        }))
    }

    fn read(&self, sequence: u64) -> io::Result<Option<Vec<u8>>> {
        if let Some(memory) = &self.memory
            && let Some(index) = sequence.checked_sub(self.state.sequence + 1)
        {
            return Ok(memory.records.get(index as usize).and_then(|record| record.batch.clone()));
        }

        for segment in self.segments.iter().rev() {
            let Ok(found) = segment.records.binary_search_by_key(&sequence, |record| record.0) else {
                continue;
            };

            let (_, at, bytes) = segment.records[found];
            let content = match self.disk.read_part(&segment.path, at, bytes) {
                Err(error)
                    if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof) =>
                {
                    continue;
                }
                content => content?,
            };

            if let Some((.., batch)) =
                journal::record_at(&content, segment.salt, at).and_then(|(_, payload)| split(payload))
            {
                return Ok(Some(batch.to_vec()));
            }
        }
        Ok(None)
    }

    /// Records that the aggregator has stored all batches up to `sequence`, and that none is to be held back.
    pub fn acknowledge(&mut self, sequence: u64, now_ns: i64) {
        self.release(sequence.min(self.last_sequence()).max(self.stored()));
        if self.state.acknowledged == self.last_sequence() {
            self.state.drained_ns = now_ns;
        }
    }

    /// Saves new acknowledgements and deletes the segments that they cover. Unless `is_due`, only if that frees one.
    /// If `is_due`, also tries a failing disk again.
    pub(crate) fn trim(&mut self, is_due: bool) -> io::Result<()> {
        if is_due {
            self.leave_memory();
        }

        let acknowledged = self.state.acknowledged;
        if self.memory.is_some() {
            // If this fails too, a restart sends the lines since the last checkpoint again.
            if acknowledged > self.saved && self.state.save_in_reserve(&*self.disk, &self.directory).is_ok() {
                self.saved = acknowledged;
                // Segments that were held back may be what fills the disk.
                self.remove_segments().ok();
            }
            return Ok(());
        }

        let frees_one = self.segments.len() > 1 && self.segments[0].is_acknowledged(acknowledged);
        let is_stale =
            acknowledged > self.saved || self.segments.iter().any(|one| one.is_acknowledged(acknowledged));
        if !(frees_one || is_due && is_stale) {
            return Ok(());
        }

        self.checkpoint()?;
        self.remove_segments()
    }

    /// Deletes the segments that the saved state covers.
    fn remove_segments(&mut self) -> io::Result<()> {
        let acknowledged = self.saved;
        while let Some(segment) = self.segments.first().filter(|first| first.is_acknowledged(acknowledged)) {
            self.writer.take_if(|writer| writer.path() == segment.path);
            match self.disk.remove(&segment.path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => self.segments.remove(0),
            };
        }
        Ok(())
    }

    fn checkpoint(&mut self) -> io::Result<()> {
        self.state.save(&*self.disk, &self.directory)?;
        self.saved = self.state.acknowledged;
        Ok(())
    }

    /// The size of the unacknowledged records.
    pub(crate) fn backlog_bytes(&self) -> u64 {
        self.bytes_after(self.stored())
    }

    fn bytes_after(&self, last: u64) -> u64 {
        let waiting = |segment: &Segment| {
            let first = segment.records.partition_point(|(sequence, ..)| *sequence <= last);
            segment.records.get(first).map_or(0, |(_, at, _)| segment.bytes - at)
        };
        let in_memory = self.memory.as_ref().map_or(0, Memory::bytes) as u64;
        self.segments.iter().map(waiting).sum::<u64>() + in_memory
    }

    /// Whether reading should pause.
    pub(crate) fn is_full(&self, bytes_max: u64) -> bool {
        let backlog = self.backlog_bytes();
        if let Some(memory) = &self.memory {
            return memory.is_full(bytes_max);
        }
        backlog >= bytes_max
            || backlog >= SEGMENT_BYTES
                && self.disk.free(&self.directory).is_ok_and(|free| free < FREE_BYTES_MIN)
    }
}

fn parse_stem(stem: &str) -> Option<(u64, u64)> {
    let (id, first) = stem.split_once('-')?;
    Some((u64::from_str_radix(id, 16).ok()?, first.parse().ok()?))
}

/// A record's sequence number, positions and batch.
fn split(payload: &[u8]) -> Option<(u64, &[u8], &[u8])> {
    let (sequence, rest) = payload.split_first_chunk()?;
    let (length, rest) = rest.split_first_chunk()?;
    let (positions, batch) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    Some((u64::from_le_bytes(*sequence), positions, batch))
}
