//! The engine commits the WAL and seals windows into blocks. See [`crate::maintenance`] for scheduling and retention.
//!
//! ```text
//!   frames ─→ WAL + head ──── window ended, 30 s ───→ blocks ──── age or size limit ───→ deleted
//!                  └─ group commit                       └─ then the WAL file and head data are dropped
//! ```
//!
//! The commit thread, the maintenance threads and remote writes call it concurrently. Sessions and readers wait for none
//! of them.

mod usage;

use crate::block::meta::Contents;
use crate::block::store::BlockStore;
use crate::block::writer::Writing;
use crate::config::Config;
use crate::db::Nodes;
use crate::feed::CURSOR_FILE;
use crate::head::Head;
use crate::head::scratch::Scratch;
use crate::head::segment::Segment;
use crate::maintenance::Upkeep;
use crate::maintenance::disk_reserve::{Reserve, is_full};
use crate::maintenance::retention::Deletions;
use crate::maintenance::seal;
use crate::maintenance::verify::Verify;
use crate::series::dictionary::files;
use crate::series::dictionary::spill::Spill;
use crate::snapshot::Snapshot;
use crate::wal::buffer::{FileNumber, Log};
use crate::wal::ledgers::Ledgers;
use crate::wal::writer::{CommitError, Durable, Writer};
use crate::window::Span;
use crate::{CommitId, Commits, SeriesId};
use quorate_common::block::BlockError;
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::journal::JournalError;
use quorate_common::model::node::NodeId;
use quorate_common::model::time::BootTime;
use quorate_common::rng::Rng;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::watch;

/// How many nodes are sealed between two rounds of packing.
const PACK_EVERY_NODES: usize = 64;
/// The operation named in the error for an unreadable scratch file.
const READ_SCRATCH: &str = "read a scratch file in";

/// Why sealing or a rollup failed. The source data is retained and the operation is retried.
#[derive(Debug, thiserror::Error)]
pub enum SealError {
    /// The disk failed.
    #[error("failed to seal a window")]
    Disk(#[from] JournalError),
    /// Buffered records could not be committed.
    #[error("failed to seal a window")]
    Commit(#[from] CommitError),
    /// The input of a rollup or a compaction is unreadable.
    #[error("failed to read sealed samples")]
    Read(#[source] io::Error),
    /// A rollup can take minutes, so shutdown abandons it and the next process redoes it.
    #[error("rollup cancelled by shutdown")]
    Stopped,
    /// Chunks could not be encoded.
    #[error("failed to encode chunks")]
    Block(#[from] BlockError),
}

/// The on-disk part of the store: WAL, block store and ledgers.
pub(crate) struct Engine {
    pub(super) log: Log,
    pub(super) blocks: BlockStore,
    pub(super) durable: Durable,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) commits: watch::Sender<Commits>,
    pub(super) config: Config,
    writer: Mutex<Writer>,
    pub(super) upkeep: Mutex<Upkeep>,
    verify: Mutex<Verify>,
    deletions: Mutex<Deletions>,
    pub(super) reserve: Reserve,
    pub(super) scratch: Mutex<Scratch>,
    pub(super) spill: Arc<Spill>,
    /// Failed reads of scratch files.
    pub(super) unread_scratch: Arc<AtomicU64>,
    pub(super) is_stalled: AtomicBool,
    last_usage: Mutex<usage::Usage>,
}

/// The components of an engine.
pub(crate) struct Parts {
    pub log: Log,
    pub blocks: BlockStore,
    pub durable: Durable,
    pub writer: Writer,
    pub clock: Arc<dyn Clock>,
    pub rng: Box<dyn Rng>,
    pub reserve: Reserve,
    pub spill: Arc<Spill>,
}

impl Engine {
    /// Assembles an engine.
    pub(crate) fn new(config: Config, parts: Parts) -> Engine {
        let Parts { log, blocks, durable, writer, clock, rng, reserve, spill } = parts;
        let upkeep = Mutex::new(Upkeep::new(rng));
        let commits = watch::Sender::new(Commits::default());
        let deletions = Mutex::default();
        let writer = Mutex::new(writer);
        let verify = Mutex::default();

        let unread_scratch = Arc::<AtomicU64>::default();
        let scratch =
            Mutex::new(Scratch::new(blocks.disk.clone(), &blocks.directory, unread_scratch.clone()));
        Engine {
            log,
            blocks,
            durable,
            clock,
            commits,
            config,
            writer,
            upkeep,
            verify,
            deletions,
            reserve,
            scratch,
            spill,
            unread_scratch,
            is_stalled: AtomicBool::default(),
            last_usage: Mutex::default(),
        }
    }

    /// Caps the size limit to fit the disk. If free space is unknown, the limit is unchanged.
    pub(crate) fn fitted(self) -> Engine {
        let free = self.blocks.disk.free(&self.blocks.directory);
        let room = free.map_or(u64::MAX, |free| free.saturating_add(self.bytes()));
        let config = self.config.within(room);
        if config.size_max < self.config.size_max {
            let allowed = self.config.size_max.bytes();
            let size_max = config.size_max.bytes();
            tracing::warn!(allowed, size_max, "history.size_max exceeds the disk; using a lower limit");
        }
        // The first status request may already find the locks held.
        self.usage();
        Engine { config, ..self }
    }

    /// Commits the buffered records and notifies subscribers.
    ///
    /// # Errors
    /// The listed files were abandoned. Subscribers are notified, and writing continues in new files.
    pub(crate) fn commit(&self, nodes: &Nodes) -> Result<(), CommitError> {
        // On a full disk, the remaining space is reserved for operations that free space.
        self.commit_with(nodes, &mut self.writer(), self.reserve.lets_write())
    }

    /// Commits on the calling thread, which saves waking two others. If a commit is in progress or the last one failed,
    /// it leaves the work to the commit thread, so a hung disk blocks at most one caller.
    pub(crate) fn commit_now(&self, nodes: &Nodes) {
        // Tested under the lock, so that no commit begins after a stop has waited for that lock.
        let mut writer = self.writer.try_lock().ok();
        if writer.is_some() && (self.commits.borrow().is_failing || self.log.is_over()) {
            writer = None;
        }

        match writer {
            // Subscribers are notified of a failure.
            Some(mut writer) => drop(self.commit_with(nodes, &mut writer, self.reserve.lets_write())),
            None => self.log.request_commit(),
        }
    }

    pub(super) fn commit_with(
        &self,
        nodes: &Nodes,
        writer: &mut Writer,
        may_write: bool,
    ) -> Result<(), CommitError> {
        let Some(batch) = self.log.take() else { return Ok(()) };
        let ticket = batch.ticket;

        // Counting this batch would acknowledge the one that a panic lost.
        assert!(self.commits.borrow().has(CommitId(ticket.0 - 1)), "an earlier commit panicked");
        if may_write && let Some(feed) = self.log.feed.get() {
            feed.sync();
        }

        let done = if may_write { writer.commit(batch) } else { Err(writer.refuse(batch)) };
        match &done {
            Ok(()) => self.log.land(),
            Err(error) => {
                self.log.fail(&error.files);
                // Must happen before senders are notified and resend.
                Engine::fail(nodes, &error.files, ticket);
                if is_full(error) {
                    self.reserve.give_back();
                }
            }
        }

        self.log_commit(&done);
        self.commits.send_modify(|commits| {
            commits.is_failing = done.is_err();
            let count = if done.is_ok() { &mut commits.done } else { &mut commits.failed };
            *count += 1;
        });
        done
    }

    /// Logs when commits start failing and when they recover.
    fn log_commit(&self, done: &Result<(), CommitError>) {
        match (done, self.commits.borrow().is_failing) {
            (Err(error), false) => {
                tracing::error!(class = "failure", error = chain(error), "failed to write samples to disk");
            }
            (Ok(()), true) => tracing::info!("writing samples to disk again"),
            _ => {}
        }
    }

    /// Excludes uncommitted data from sealing. It will be resent, possibly to a process that assigns it other
    /// timestamps.
    fn fail(nodes: &Nodes, files: &[FileNumber], batch: CommitId) {
        for history in all(nodes) {
            history.lock().unwrap_or_else(PoisonError::into_inner).fail(files, batch);
        }
    }

    /// Commits, then snapshots all files. Sealing, deletion and WAL writes are paused meanwhile.
    pub(crate) fn snapshot(&self, nodes: &Nodes) -> Snapshot {
        let _still = self.upkeep.lock().unwrap_or_else(PoisonError::into_inner);
        let mut writer = self.writer();
        // Data that fails to commit is not acknowledged, so the snapshot still has everything that is.
        if let Err(error) = self.commit_with(nodes, &mut writer, self.reserve.lets_write()) {
            tracing::warn!(error = chain(&error), "the snapshot omits uncommitted samples");
        }
        let mut files = writer.files();
        let optional =
            [crate::block::format_marker::NAME, CURSOR_FILE].map(|name| self.blocks.directory.join(name));
        files.extend(optional.into_iter().filter(|path| self.blocks.disk.length(path).is_ok()));
        Snapshot::take(&self.blocks, &files)
    }

    /// Runs one step of background verification.
    pub(crate) fn verify(&self, now: BootTime) {
        let mut verify = self.verify.lock().unwrap_or_else(PoisonError::into_inner);
        verify.step(&self.blocks, now);
        verify.rest(now, self.clock.now().boot);
    }

    /// Writes a window's blocks, then drops its WAL files and head data.
    pub(super) fn seal(&self, nodes: &Nodes, span: Span, rng: &mut dyn Rng) -> Result<(), SealError> {
        let below = self.log.close(span);

        // Commit first: buffered records are also in the head, and must not reach these files after sealing.
        let covered = {
            let mut writer = self.writer();
            self.commit_with(nodes, &mut writer, true)?;
            writer.covered(span, below)?
        };
        let names: Vec<String> = covered.iter().map(|(_, name)| name.clone()).collect();

        let mut writings = Vec::new();
        let sealed = self.write(nodes, span, below, &mut writings, rng);
        if let Err(SealError::Disk(JournalError::Disk { what: READ_SCRATCH, .. })) = sealed {
            self.reload(nodes, span, &covered);
        }

        let sealed = sealed.inspect_err(|_| self.blocks.discard(&writings))?;
        self.blocks.finish(writings, names, rng)?;

        // Readers check the head before the block store, so they may see a frame twice but never miss it.
        for (history, segments) in sealed {
            let mut history = history.lock().unwrap_or_else(PoisonError::into_inner);
            history.release(&segments);
            history.piles.release(span, below);
        }

        self.scratch().release(span);
        let numbers: Vec<FileNumber> = covered.into_iter().map(|(number, _)| number).collect();
        Ok(self.writer().release(&numbers)?)
    }

    fn write(
        &self,
        nodes: &Nodes,
        span: Span,
        below: FileNumber,
        writings: &mut Vec<Writing>,
        rng: &mut dyn Rng,
    ) -> Result<Vec<Sealed>, SealError> {
        let order = self.blocks.next_order();
        let mut sealed = Vec::new();
        for history in all(nodes) {
            let (node, segments, piles) = {
                let mut history = history.lock().unwrap_or_else(PoisonError::into_inner);
                let segments = history.ripe(span, below);
                let piles = history.piles.ripe(span, below);
                if segments.is_empty() && piles.is_empty() {
                    continue;
                }
                (history.node(), segments, piles)
            };
            let ids = series_ids(&segments);
            let loose = piles.iter().flat_map(|pile| pile.series());
            files::seen(&history, &loose.chain(ids.iter().copied()).collect::<Vec<_>>(), span.end());
            let view = history.lock().unwrap_or_else(PoisonError::into_inner).dictionary.view();

            // Decoding many ended series under the lock would delay the node's heartbeats.
            let specs = view.into_sort_keys(ids);
            let loaded =
                segments.iter().map(Segment::load).collect::<io::Result<Vec<_>>>().map_err(|source| {
                    JournalError::Disk { what: READ_SCRATCH, path: self.blocks.directory.clone(), source }
                })?;
            let mut chunks = seal::chunks(node, &loaded, &specs)?;
            for pile in &piles {
                chunks.extend(pile.chunks(node)?);
            }

            for (class, chunk) in chunks {
                let contents = Contents::Raw(span, class);
                let at =
                    writings.iter().position(|writing| writing.contents == contents).unwrap_or_else(|| {
                        writings.push(self.blocks.begin(contents, order, rng));
                        writings.len() - 1
                    });
                writings.get_mut(at).map_or(Ok(()), |writing| writing.push(&chunk))?;
            }

            sealed.push((history, segments));

            // A large seal takes seconds, in which the next window's frames would pile up.
            if sealed.len() % PACK_EVERY_NODES == 0 {
                self.pack(nodes, Some(span), rng);
            }
        }
        Ok(sealed)
    }

    /// What retention has deleted since the start.
    pub(crate) fn deletions(&self) -> MutexGuard<'_, Deletions> {
        self.deletions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Disk usage excluding blocks.
    pub(super) fn beside(&self) -> u64 {
        let scratch = self.scratch().bytes() + self.spill.bytes();
        self.writer().bytes().saturating_add(self.reserve.bytes()).saturating_add(scratch)
    }

    /// Total disk usage.
    pub(crate) fn bytes(&self) -> u64 {
        let beside = self.beside();
        self.blocks.all().iter().fold(beside, |bytes, volume| bytes + volume.size())
    }

    /// Locks the WAL writer.
    pub(crate) fn writer(&self) -> MutexGuard<'_, Writer> {
        self.writer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the durable ledgers.
    pub(crate) fn ledgers(&self) -> MutexGuard<'_, Ledgers> {
        self.durable.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

type Sealed = (Arc<Mutex<Head>>, Vec<Arc<Segment>>);

/// All heads, sorted by node ID.
pub(super) fn all(nodes: &Nodes) -> Vec<Arc<Mutex<Head>>> {
    let nodes = nodes.read().unwrap_or_else(PoisonError::into_inner);
    let mut all: Vec<(NodeId, _)> = nodes.iter().map(|(node, history)| (*node, history.clone())).collect();
    all.sort_by_key(|(node, _)| *node);
    all.into_iter().map(|(_, history)| history).collect()
}

fn series_ids(segments: &[Arc<Segment>]) -> Vec<SeriesId> {
    let distinct = segments.chunk_by(|one, next| one.has_columns_of(next)).filter_map(<[_]>::first);
    let ids = distinct.flat_map(|segment| segment.columns()).filter_map(|column| column.id);
    let mut ids: Vec<SeriesId> = ids.collect();
    // The stable sort merges the segments' ascending runs.
    ids.sort();
    ids.dedup();
    ids
}

#[cfg(test)]
mod tests {
    use crate::db::Db;
    use crate::{Append, owner};
    use quorate_common::clock::SystemClock;
    use quorate_common::disk::{Fault, MemoryDisk, Operation};
    use quorate_common::model::node::NodeId;
    use quorate_common::rng::{Rng, SeededRng};
    use std::sync::Arc;

    #[test]
    fn callers_commit_only_while_the_writer_is_free_and_working() {
        let disk = MemoryDisk::default();
        let rngs = [1, 2].map(|seed| Box::new(SeededRng::new(seed)) as Box<dyn Rng>);
        let clock = Arc::new(SystemClock);
        let (store, _) =
            Db::open_on(Arc::new(disk.clone()), "d".as_ref(), Default::default(), clock, rngs).unwrap();
        let is_decided = |name: &str| {
            store.intern(NodeId(-1), &owner::series(name.into(), Default::default()));
            let ticket = store.ticket();
            store.commit_now();
            store.commits().borrow().has(ticket)
        };
        let busy = store.engine.as_ref().unwrap().writer();
        assert!(!is_decided("a"));
        drop(busy);
        assert!(is_decided("b"));
        disk.fail(Fault { operation: Operation::Sync, after: 0, error: std::io::ErrorKind::Other });
        assert!(is_decided("c") && store.commits().borrow().is_failing);
        assert!(!is_decided("d"), "only the commit thread retries");
        store.commit().unwrap();
        assert!(is_decided("e"));
    }

    #[test]
    fn status_does_not_wait_for_a_hung_writer() {
        let (disk, clock) = (Arc::new(MemoryDisk::default()), Arc::new(SystemClock));
        let rngs = [1, 2].map(|seed| Box::new(SeededRng::new(seed)) as Box<dyn Rng>);
        let (store, _) = Db::open_on(disk, "d".as_ref(), Default::default(), clock, rngs).unwrap();
        store.intern(NodeId(-1), &owner::series("a".into(), Default::default()));
        store.commit().unwrap();
        let before = store.condition().unwrap();
        assert_eq!((before.bytes, before.is_failing), (store.disk_bytes(), false));
        let engine = store.engine.as_ref().unwrap();
        let _hung = (engine.writer(), engine.scratch.lock().unwrap(), engine.verify.lock().unwrap());
        assert_eq!(store.condition(), Some(before));
        store.set_stalled(true);
        assert!(store.condition().unwrap().is_failing);
        assert!(!store.commits().borrow().is_failing, "nothing has to be resent");
    }
}
