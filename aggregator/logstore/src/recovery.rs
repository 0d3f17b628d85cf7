//! Opens the directory: lists the blocks, reads the checkpoint and replays the WAL into a new head.

use crate::admission::{is_exempt, with_node};
use crate::block::Block;
use crate::checkpoint::Checkpoint;
use crate::clock_reset::ClockReset;
use crate::cursor::Cursor;
use crate::delivery::BatchId;
use crate::gaps::{GapCoalescer, Loss};
use crate::head::{Head, copy_entries};
use crate::layout::{CHECKPOINT, FileKind, classify};
use crate::sealer::Sealer;
use crate::shared::{Shared, WalFile};
use crate::streams::ActiveStreams;
use crate::wal::{Record, Wal};
use crate::writer::{Writer, oldest_ns};
use quorate_common::atomic_file;
use quorate_common::journal::{self, Piece};
use quorate_logs::{Batch, Gap};
use std::collections::{BTreeMap, HashSet};
use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// Far above what the store writes.
const FILE_BYTES_MAX: u64 = 1 << 30;
/// An eviction that reaches further ahead dates from before a reset of the clock.
const EVICTED_AHEAD_NS_MAX: i64 = 3_600_000_000_000;

/// Returns the writer and the sealer, or a message that names the file that cannot be used.
pub(crate) fn recover(shared: &Arc<Shared>) -> Result<(Writer, Sealer), String> {
    let mut blocks = Vec::new();
    let mut journals = BTreeMap::new();
    let mut checkpoint = Checkpoint::default();
    let mut resets = Vec::<ClockReset>::new();
    for name in list(shared).map_err(|error| failed("open", &shared.directory, &error))? {
        let path = shared.directory.join(&name);
        match classify(&name) {
            FileKind::Wal { number, salt } => drop(journals.insert(number, (path, salt))),
            // If the length cannot be read, neither can the block, and queries say so.
            FileKind::Block(name) => blocks.push(Block::new(name, shared.disk.length(&path).unwrap_or(0))),
            FileKind::Checkpoint => checkpoint = read_checkpoint(shared)?,
            FileKind::Newer => {
                return Err(format!(
                    "`{}` was written by a later release: upgrade the aggregator",
                    path.display()
                ));
            }
            FileKind::Unrelated => resets.extend(ClockReset::parse(&name)),
        }
    }

    let sealed = blocks.iter().map(|block| block.name.number).max().unwrap_or_default();
    let reset = resets.iter().map(|reset| reset.number).max().unwrap_or_default();
    resets.sort_by_key(|reset| reset.number);
    let last_before =
        |reset: u64| journals.keys().copied().rfind(|number| (sealed + 1..reset).contains(number));
    let cuts: Vec<_> = resets.iter().map(|reset| (last_before(reset.number), reset.number)).collect();

    // A failed attempt may have left some.
    shared.state().frozen.clear();
    let oldest = blocks.iter().map(|block| block.name.number).chain(journals.keys().copied()).min();
    for unused in resets.extract_if(.., |reset| oldest.is_none_or(|oldest| oldest > reset.number)) {
        shared.disk.remove(&shared.directory.join(unused.file_name())).ok();
    }

    let writer = Writer {
        shared: shared.clone(),
        wal: Wal::after(journals.keys().copied().fold(sealed.max(reset), u64::max)),
        head: Head::after(sealed),
        deliveries: checkpoint.deliveries.clone(),
        streams: ActiveStreams::default(),
        gaps: GapCoalescer::default(),
        streams_expired_ns: i64::MIN,
        opened: shared.clock.now().boot,
    };

    let limits = shared.limits();
    if checkpoint.evicted_ns > limits.now_ns.saturating_add(EVICTED_AHEAD_NS_MAX) {
        checkpoint.evicted_ns = limits.now_ns;
    }

    let mut replay =
        Replay { writer, seen: HashSet::new(), now_ns: limits.now_ns, last_ns: limits.cutoff_ns };
    let mut wal = BTreeMap::new();
    for (number, (path, salt)) in journals {
        // A file that is in a block only waits for its deletion.
        let bytes = if number > sealed { replay.file(&path, salt)? } else { 0 };
        wal.insert(number, WalFile { path, bytes });
        if let Some(&(_, reset)) = cuts.iter().find(|(last, _)| *last == Some(number)) {
            replay.writer.freeze_as(reset);
        }
    }

    let writer = replay.finish();

    // If it cannot be read, the export reports that.
    let cursor = Cursor::load(shared).ok().flatten();
    shared.update(|state| {
        state.cursor = cursor;
        state.blocks = Arc::new(blocks.into_iter().map(Arc::new).collect());
        state.head.clone_from(&writer.head.segments);
        state.wal = wal;
        state.resets = resets;
        state.evicted_ns = Some(checkpoint.evicted_ns).filter(|at_ns| *at_ns > i64::MIN);
        state.open_failure = None;
    });

    Ok((writer, Sealer::new(shared.clone(), checkpoint, sealed)))
}

fn failed(action: &str, path: &Path, error: &io::Error) -> String {
    format!("failed to {action} `{}`: {error}", path.display())
}

/// Lists the directory. Creates it if needed, and deletes blocks that a crash left unfinished.
fn list(shared: &Shared) -> io::Result<Vec<OsString>> {
    for entry in std::fs::read_dir(&shared.directory).into_iter().flatten().flatten() {
        if entry.file_name().to_str().is_some_and(|name| name.ends_with(".qlb1.tmp")) {
            shared.disk.remove(&entry.path()).ok();
        }
    }
    match shared.disk.list(&shared.directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            atomic_file::create_directory(&shared.directory).map(|()| Vec::new())
        }
        listed => listed,
    }
}

fn read_checkpoint(shared: &Shared) -> Result<Checkpoint, String> {
    let path = shared.directory.join(CHECKPOINT);
    let content = shared.disk.read(&path, FILE_BYTES_MAX).map_err(|error| failed("read", &path, &error))?;
    Ok(Checkpoint::decode(&content).unwrap_or_else(|| {
        let file = path.display();
        tracing::error!(class = "failure", %file, "log checkpoint is corrupt: resent batches may be stored twice");
        shared.disk.write_atomic(&quorate_common::damaged::kept_path(&path), &content).ok();
        Checkpoint::default()
    }))
}

struct Replay {
    writer: Writer,
    /// A batch whose commit failed may be in the WAL together with its retry.
    seen: HashSet<BatchId>,
    now_ns: i64,
    /// The time of the oldest line of the latest record.
    last_ns: i64,
}

impl Replay {
    /// Replays a file, and returns its length.
    fn file(&mut self, path: &Path, salt: u64) -> Result<u64, String> {
        let disk = &self.writer.shared.disk;
        let content = disk.read(path, FILE_BYTES_MAX).map_err(|error| failed("read", path, &error))?;

        // Records that a killed process never synced are about to be acknowledged as duplicates.
        disk.sync(path).map_err(|error| failed("sync", path, &error))?;

        // Damage at the end of a file is a write that was never acknowledged.
        let mut damaged_bytes = 0;
        for piece in journal::pieces(&content, salt) {
            let (record, bytes) = match piece {
                Piece::Record { kind, payload, .. } => (Record::decode(kind, payload), payload.len()),
                Piece::Damage { bytes, .. } => (None, bytes),
            };
            match record {
                None => damaged_bytes += bytes,
                Some(record) => {
                    if damaged_bytes > 0 {
                        self.declare_damage(std::mem::take(&mut damaged_bytes), record.arrival_ns);
                    }
                    if !record.is_canary() {
                        self.record(record);
                    }
                }
            }
        }

        self.writer.wal.unsealed_bytes += content.len();
        Ok(content.len() as u64)
    }

    fn record(&mut self, Record { id, arrival_ns, losses, batches, digest }: Record) {
        if !self.seen.insert(id.clone()) {
            return;
        }

        let sender = match &id {
            BatchId::Agent { node, .. } => Some(node.clone()),
            BatchId::Push { .. } => None,
        };

        let arrival_ns = arrival_ns.min(self.now_ns);
        let config = self.writer.shared.state().config;
        let mut parts = Vec::new();
        for encoded in batches {
            let Ok(batch) = Batch::decode(&encoded) else {
                self.declare_damage(encoded.len(), arrival_ns);
                continue;
            };

            let mut streams = batch.streams().to_vec();
            for labels in &mut streams {
                if let Some(Ok(relabelled)) = sender.as_ref().map(|node| with_node(labels, node)) {
                    *labels = relabelled;
                }
                *labels = self.writer.streams.intern(&sender, labels);
                if !is_exempt(&sender, labels) {
                    // Stored lines stay, even if the limits have been lowered.
                    self.writer.streams.admit(&sender, labels, &config, arrival_ns).ok();
                }
            }

            copy_entries(&mut parts, &batch, &streams, |_, _| true);
        }

        self.last_ns = oldest_ns(&parts, arrival_ns);
        self.writer.deliveries.insert(&id, self.last_ns);
        self.writer.deliveries.note_digest(&id, digest);
        self.writer.head.since_ns.get_or_insert(arrival_ns);
        self.writer.head.add(parts);
        self.declare(losses, arrival_ns);
    }

    fn declare_damage(&mut self, bytes: usize, to_ns: i64) {
        tracing::error!(class = "failure", bytes, "log WAL is corrupt");
        let detail = format!("{bytes} bytes of the aggregator's write-ahead log are corrupt: check its disk");
        let from_ns = self.last_ns.min(to_ns);
        let gap = Gap { cause: "wal_corrupt".to_owned(), detail, from_ns, to_ns, ..Gap::default() };
        self.declare(vec![Loss { node: Arc::default(), gap }], to_ns);
    }

    /// Declares losses, and the held ones that are due.
    fn declare(&mut self, losses: Vec<Loss>, at_ns: i64) {
        let mut declared = Batch::default();
        let mut parts = Vec::new();
        self.writer.gaps.flush(at_ns, &mut declared);
        for loss in losses {
            self.writer.gaps.add(loss, at_ns, &mut declared);
        }
        copy_entries(&mut parts, &declared, declared.streams(), |_, _| true);
        self.writer.head.add(parts);
    }

    fn finish(mut self) -> Writer {
        self.declare(Vec::new(), i64::MAX);
        self.writer
    }
}
