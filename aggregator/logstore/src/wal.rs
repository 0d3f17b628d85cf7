//! The write-ahead log: journal files with one record for each batch.
//!
//! ```text
//!   record: arrival time │ node, spool, sequence or a digest │ losses │ encoded batches │ optional digest
//! ```
//!
//! An agent's batch is stored as it arrived, so replay sets its `node` label again.

use crate::delivery::BatchId;
use crate::encoding::{put, put_bytes, put_signed, take, take_bytes, take_list, take_signed, take_text};
use crate::gaps::Loss;
use crate::layout::wal_stem;
use crate::request::AppendError;
use crate::shared::{Shared, WalFile};
use quorate_common::error::chain;
use quorate_common::journal::{self, Journal, JournalError};
use quorate_common::rng::SystemRng;
use quorate_logs::{Batch, Gap};
use std::io;

const AGENT_RECORD: u8 = 1;
const PUSH_RECORD: u8 = 2;
/// Marks the self-check's record. It is a push without batches, so earlier releases replay it as nothing.
const CANARY: BatchId = BatchId::Push { digest: 0 };

pub(crate) struct Record {
    pub id: BatchId,
    pub arrival_ns: i64,
    pub losses: Vec<Loss>,
    pub batches: Vec<Vec<u8>>,
    /// Of an agent's batch as it arrived; 0 if unknown.
    pub digest: u64,
}

impl Record {
    pub(crate) fn is_canary(&self) -> bool {
        self.id == CANARY && self.batches.is_empty() && self.losses.is_empty()
    }

    /// The record's kind and payload.
    pub(crate) fn encode(&self) -> io::Result<(u8, Vec<u8>)> {
        let mut out = Vec::new();
        put_signed(&mut out, self.arrival_ns);

        let kind = match &self.id {
            BatchId::Agent { node, spool_id, sequence } => {
                put_bytes(&mut out, node.as_bytes());
                put(&mut out, *spool_id);
                put(&mut out, *sequence);
                AGENT_RECORD
            }
            BatchId::Push { digest } => {
                put(&mut out, *digest);
                PUSH_RECORD
            }
        };

        let mut losses = Batch::default();
        for loss in &self.losses {
            loss.gap.push_to(&mut losses, &loss.node);
        }

        put_bytes(&mut out, &if losses.is_empty() { Vec::new() } else { losses.encode()? });
        put(&mut out, self.batches.len() as u64);

        for batch in &self.batches {
            put_bytes(&mut out, batch);
        }

        if self.digest != 0 {
            put(&mut out, self.digest);
        }
        Ok((kind, out))
    }

    pub(crate) fn decode(kind: u8, mut payload: &[u8]) -> Option<Record> {
        let rest = &mut payload;
        let arrival_ns = take_signed(rest)?;

        let id = match kind {
            AGENT_RECORD => {
                BatchId::Agent { node: take_text(rest)?.into(), spool_id: take(rest)?, sequence: take(rest)? }
            }
            PUSH_RECORD => BatchId::Push { digest: take(rest)? },
            _ => return None,
        };

        let gaps = match take_bytes(rest)? {
            [] => Batch::default(),
            encoded => Batch::decode(encoded).ok()?,
        };
        let losses = gaps.entries().map(|(stream, entry)| {
            let node = gaps.streams()[stream].get("node").unwrap_or_default().into();
            Some(Loss { node, gap: Gap::parse(entry.line)? })
        });
        let losses = losses.collect::<Option<_>>()?;
        Some(Record {
            id,
            arrival_ns,
            losses,
            batches: take_list(rest, |rest| Some(take_bytes(rest)?.to_vec()))?,
            digest: take(rest).unwrap_or(0),
        })
    }
}

/// The writing end of the WAL.
pub(crate) struct Wal {
    /// The highest file number in use.
    number: u64,
    journal: Option<Journal>,
    /// The size of the records since the last rotation.
    pub unsealed_bytes: usize,
}

impl Wal {
    pub(crate) fn after(number: u64) -> Wal {
        Wal { number, journal: None, unsealed_bytes: 0 }
    }

    /// Makes encoded records durable. After a failure, the next call starts a new file.
    pub(crate) fn write(&mut self, shared: &Shared, records: &[(u8, Vec<u8>)]) -> Result<(), AppendError> {
        let journal = self.append(shared, records).map_err(|error| AppendError::Storage(chain(&error)))?;
        self.keep(shared, journal, records);
        Ok(())
    }

    /// Makes `content` durable where the next lines would go, and reads it back. A file that was begun for it is deleted,
    /// so that an idle store stays empty.
    pub(crate) fn round_trip(&mut self, shared: &Shared, content: &[u8]) -> io::Result<Vec<u8>> {
        let arrival_ns = shared.clock.now().wall.0;

        // Decoding ignores what follows a digest.
        let record = Record { id: CANARY, arrival_ns, losses: Vec::new(), batches: Vec::new(), digest: 1 };
        let (kind, header) = record.encode()?;
        let records = [(kind, [header.as_slice(), content].concat())];
        let at = self.journal.as_ref().map_or(0, Journal::bytes);
        let journal = self.append(shared, &records).map_err(|error| match error {
            JournalError::Disk { source, .. } => source,
            error => io::Error::other(error),
        })?;
        let read =
            shared.disk.read_part(journal.path(), at, (journal.bytes() - at) as usize).and_then(|bytes| {
                let name = journal.path().file_name().and_then(journal::parse_name);
                let record = name.and_then(|(_, salt)| journal::record_at(&bytes, salt, at));
                let content = record.and_then(|(_, payload)| payload.strip_prefix(header.as_slice()));
                content.map(<[u8]>::to_vec).ok_or_else(|| io::Error::other("the record is corrupt"))
            });

        let is_removed = if at == 0 { shared.disk.remove(journal.path()).is_ok() } else { false };

        // Lines must not follow a record that cannot be read.
        if !is_removed && read.is_ok() {
            self.keep(shared, journal, &records);
        }
        read
    }

    /// Counts the records of [`Wal::append`], and continues with its file.
    fn keep(&mut self, shared: &Shared, journal: Journal, records: &[(u8, Vec<u8>)]) {
        let file = WalFile { path: journal.path().to_owned(), bytes: journal.bytes() };
        shared.state().wal.insert(self.number, file);
        self.journal = Some(journal);
        self.unsealed_bytes += records.iter().map(|(_, payload)| payload.len()).sum::<usize>();
    }

    /// Takes the current file or begins one, and syncs the records to it.
    fn append(&mut self, shared: &Shared, records: &[(u8, Vec<u8>)]) -> Result<Journal, JournalError> {
        let mut journal = self.journal.take().unwrap_or_else(|| {
            self.number += 1;
            Journal::begin(shared.disk.clone(), &shared.directory, &wal_stem(self.number), &mut SystemRng)
        });

        let path = journal.path().to_owned();
        let durable = journal.bytes();
        let pushed = records.iter().try_for_each(|(kind, payload)| journal.push(*kind, payload));
        let Err(error) = pushed.and_then(|()| journal.sync_data()) else {
            return Ok(journal);
        };

        // If this fails too, replay finds the records and ignores their retries.
        let undone =
            if durable == 0 { shared.disk.remove(&path) } else { shared.disk.shorten(&path, durable) };
        if undone.is_err_and(|error| error.kind() != io::ErrorKind::NotFound) && durable == 0 {
            shared.state().wal.insert(self.number, WalFile { path, bytes: 0 });
        }
        Err(error)
    }

    /// Ends the current file, and returns a new number above all files so far.
    pub(crate) fn rotate(&mut self) -> u64 {
        *self = Wal::after(self.number + 1);
        self.number
    }
}
