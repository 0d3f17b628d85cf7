//! The embedded TSDB. It stores history in append-only files or, without a directory, the last minutes in memory.
//!
//! Each node's head has its own lock, held for one call and never across an await. Sessions never wait for the disk:
//! background threads commit, seal and roll up. See [`crate::engine`].

#[cfg(test)]
mod tests;

pub use crate::config::Config;
pub use crate::engine::SealError;
pub use crate::maintenance::background::Running;
pub use crate::maintenance::disk_reserve::NAME as RESERVE_FILE;
pub use crate::maintenance::disk_reserve::ReserveState;
pub use crate::maintenance::future_samples::set_aside_future;
pub use crate::maintenance::retention::{Deletions, Tally};
pub use crate::maintenance::trim::trim_future;
pub use crate::recovery::open::{FileNameRngs, StoreError, file_time_range};
pub use crate::recovery::replay::Report;
pub use crate::snapshot::{Snapshot, SnapshotFile};
pub use crate::wal::writer::CommitError;

use crate::engine::Engine;
use crate::head::Head;
use crate::series::dictionary::files;
use crate::series::dictionary::interner::Pool;
use crate::wal::buffer::{LedgerUpdate, Log};
use crate::wal::ledgers::Ledgers;
use crate::wal::record::Record;
use crate::window::Span;
use crate::{
    Append, AppendOutcome, Boot, CommitId, Commits, FrameRecord, Lane, Lost, NewColumns, Origin,
    ReceivedFrame, SeriesId, UnframedSample,
};
use quorate_common::cell::{Decoder, Index};
use quorate_common::ledger::Ledger;
use quorate_common::lock::StateLock;
use quorate_common::model::node::NodeId;
use quorate_common::model::series::{SeriesClass, SeriesSpec, Window};
use quorate_common::model::session::{Epoch, SeqRange};
use quorate_common::model::time::{Now, WallTime};
use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use tokio::sync::watch;

/// All heads, by node.
pub(crate) type Nodes = RwLock<HashMap<NodeId, Arc<Mutex<Head>>>>;

/// The status of on-disk storage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskStatus {
    /// Number of blocks.
    pub files: u64,
    /// Total disk usage in bytes.
    pub bytes: u64,
    /// Blocks verified since startup.
    pub verified: u64,
    /// Corrupt files, with the corrupt bytes in each.
    pub damaged: Vec<(String, u64)>,
    /// Quarantined files and their sizes.
    pub quarantined: Vec<(String, u64)>,
    /// The last commit failed, or hangs.
    pub is_failing: bool,
}

/// The embedded store. [`Db::default`] is in-memory only; [`Db::open`] is persistent.
#[derive(Default)]
pub struct Db {
    pub(crate) nodes: Nodes,
    pub(crate) pool: Arc<Pool>,
    pub(crate) engine: Option<Engine>,
    /// The ledgers of an in-memory store.
    pub(crate) ledgers: Mutex<Ledgers>,
    /// The commit channel of an in-memory store, which never changes.
    pub(crate) quiet: watch::Sender<Commits>,
    /// The directory lock, held for the store's lifetime.
    pub(crate) lock: Option<StateLock>,
    pub(crate) attachment: std::sync::OnceLock<Box<dyn std::any::Any + Send + Sync>>,
    pub(crate) has_lost_series: bool,
    /// See [`Report::damaged`].
    pub(crate) corrupt_at_start: Vec<(String, u64)>,
}

impl Db {
    /// Whether the dictionary was older than the samples at the start. Queries cannot find the series that it lacks.
    pub fn has_lost_series(&self) -> bool {
        self.has_lost_series
    }

    /// Sets [`crate::Select::attachment`]. Only the first call has an effect.
    pub fn attach(&self, attachment: impl std::any::Any + Send + Sync) {
        self.attachment.get_or_init(|| Box::new(attachment));
    }

    /// The number of ended series, for each node and writer that has any.
    pub fn ended_series(&self) -> Vec<(NodeId, usize)> {
        let counts = crate::engine::all(&self.nodes).into_iter().map(|head| {
            let head = head.lock().unwrap_or_else(PoisonError::into_inner);
            (head.node(), head.dictionary.view().archived())
        });
        counts.filter(|(_, count)| *count > 0).collect()
    }

    /// The memory that ended series take, in bytes. The cache of their files has its own budget.
    pub fn ended_series_bytes(&self) -> usize {
        let heads = crate::engine::all(&self.nodes).into_iter();
        heads.map(|head| head.lock().unwrap_or_else(PoisonError::into_inner).dictionary.archive_bytes()).sum()
    }

    /// The highest ID of a node that has series.
    pub fn last_node(&self) -> Option<NodeId> {
        let nodes = self.nodes.read().unwrap_or_else(PoisonError::into_inner);
        nodes.keys().map(|node| node.0).filter(|id| *id > 0).max().map(NodeId)
    }

    /// Chunks and pages of ended series that could not be read since the start.
    pub fn damaged(&self) -> u64 {
        self.engine.as_ref().map_or(0, |engine| engine.blocks.damaged() + engine.spill.failed_reads())
    }

    /// What retention has deleted since the start, and up to when it has ever deleted.
    pub fn deletions(&self) -> Deletions {
        let Some(engine) = &self.engine else { return Deletions::default() };
        let boundaries = engine.blocks.boundaries();
        let [samples_until, minutes_until] =
            [boundaries.samples(), boundaries.minutes()].map(|until| until.max(WallTime(0)));
        Deletions { samples_until, minutes_until, ..*engine.deletions() }
    }

    /// Total disk usage in bytes.
    pub fn disk_bytes(&self) -> u64 {
        self.engine.as_ref().map_or(0, Engine::bytes)
    }

    /// The state of the disk reserve; `None` for an in-memory store.
    pub fn reserve(&self) -> Option<ReserveState> {
        self.engine.as_ref().map(|engine| engine.reserve.state())
    }

    /// The status of on-disk storage; `None` for an in-memory store.
    pub fn condition(&self) -> Option<DiskStatus> {
        let engine = self.engine.as_ref()?;
        let usage = engine.usage();
        let blocks = engine.blocks.all();
        let beside = usage.wal_bytes + usage.scratch_bytes + engine.spill.bytes() + engine.reserve.bytes();
        let mut damaged = self.corrupt_at_start.clone();
        damaged.retain(|(name, _)| usage.damaged.contains(&engine.blocks.directory.join(name)));
        damaged.extend(engine.blocks.corrupt_files());

        Some(DiskStatus {
            files: blocks.len() as u64,
            bytes: blocks.iter().fold(beside, |bytes, block| bytes + block.size()),
            verified: usage.verified,
            damaged,
            quarantined: usage.quarantined,
            is_failing: engine.commits.borrow().is_failing || self.is_stalled(),
        })
    }

    /// Records whether a commit hangs, which the blocked thread cannot report. It affects only the status.
    pub fn set_stalled(&self, is_stalled: bool) {
        if let Some(engine) = &self.engine {
            engine.is_stalled.store(is_stalled, Ordering::Relaxed);
        }
    }

    /// The value of [`Db::set_stalled`].
    pub fn is_stalled(&self) -> bool {
        self.engine.as_ref().is_some_and(|engine| engine.is_stalled.load(Ordering::Relaxed))
    }

    /// Snapshots all files for a backup; empty for an in-memory store. Blocks while a window is being sealed.
    pub fn snapshot(&self) -> Snapshot {
        self.engine.as_ref().map_or_else(Snapshot::default, |engine| engine.snapshot(&self.nodes))
    }

    /// Commits buffered records, for callers without [`Running`]. Call from one thread at a time.
    ///
    /// # Errors
    /// The listed files were abandoned, and their uncommitted records must be resent.
    pub fn commit(&self) -> Result<(), CommitError> {
        self.engine.as_ref().map_or(Ok(()), |engine| engine.commit(&self.nodes))
    }

    /// Runs sealing, compaction, rollups and retention, for callers without [`Running`]. Call from one thread at a time. Returns
    /// the failures, which later calls retry.
    pub fn keep_up(&self, now: Now) -> Vec<SealError> {
        let Some(engine) = &self.engine else { return Vec::new() };
        let mut errors = engine.seal_due(&self.nodes, now);
        errors.extend(engine.compact(now).err());
        errors.extend(engine.roll_up(&self.nodes, now).err());
        engine.tidy(&self.nodes, now, errors)
    }

    fn log(&self) -> Option<&Log> {
        self.engine.as_ref().map(|engine| &engine.log)
    }

    fn note(&self, record: &Record<'_>, learned: LedgerUpdate) -> bool {
        match &self.engine {
            Some(engine) => {
                let span = Span::of(Window::Short, engine.clock.now().wall);
                engine.log.note(span, record, learned)
            }
            None => {
                self.ledgers().learn(learned);
                true
            }
        }
    }

    /// The durable ledgers, or those of an in-memory store.
    pub(crate) fn ledgers(&self) -> MutexGuard<'_, Ledgers> {
        match &self.engine {
            Some(engine) => engine.ledgers(),
            None => self.ledgers.lock().unwrap_or_else(PoisonError::into_inner),
        }
    }

    pub(crate) fn with<T>(&self, node: NodeId, call: impl FnOnce(&mut Head) -> T) -> T {
        let history = self.get_or_create(node);
        call(&mut history.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn get_or_create(&self, node: NodeId) -> Arc<Mutex<Head>> {
        self.get(node).unwrap_or_else(|| {
            let mut nodes = self.nodes.write().unwrap_or_else(PoisonError::into_inner);
            let new = || Arc::new(Mutex::new(Head::new(node, self.pool.clone())));
            nodes.entry(node).or_insert_with(new).clone()
        })
    }

    pub(crate) fn get(&self, node: NodeId) -> Option<Arc<Mutex<Head>>> {
        self.nodes.read().unwrap_or_else(PoisonError::into_inner).get(&node).cloned()
    }
}

impl Append for Db {
    fn intern(&self, node: NodeId, spec: &SeriesSpec) -> SeriesId {
        let seen = self.engine.as_ref().map_or(WallTime(0), |engine| engine.clock.now().wall);
        files::intern(&self.get_or_create(node), spec, seen, &self.pool, |id| {
            if let Some(log) = self.log() {
                log.name(&Record::Series { node, id, seen, spec: spec.clone() });
            }
        })
    }

    fn series_id(&self, node: NodeId, spec: &SeriesSpec) -> Option<SeriesId> {
        let head = self.get(node)?;
        files::id_of(&head, spec)
    }

    fn begin(&self, node: NodeId, lane: Lane) {
        self.with(node, |history| history.begin(lane));
    }

    fn register(&self, node: NodeId, lane: Lane, columns: &NewColumns) {
        self.with(node, |history| history.register(lane, columns, self.log()));
    }

    fn retire(&self, node: NodeId, lane: Lane, indices: &[Index]) {
        self.with(node, |history| history.retire(lane, indices, self.log()));
    }

    fn keep(
        &self,
        (node, lane): (NodeId, Lane),
        origin: Option<Origin>,
        record: FrameRecord<'_>,
        decoder: &Decoder,
    ) -> bool {
        let taken = self.with(node, |history| {
            let taken = history.frame(lane, origin, record, decoder, self.log());
            history.notify_observers(lane, record, decoder);
            taken
        });
        if self.engine.is_none()
            && !record.again
            && let Some(origin) = origin
        {
            self.ledgers().learn(LedgerUpdate::Frame(node, record.head.seq, origin));
        }
        taken
    }

    fn put(&self, writer: NodeId, class: SeriesClass, samples: &[UnframedSample]) -> Vec<AppendOutcome> {
        let now = self.engine.as_ref().map_or(WallTime(0), |engine| engine.clock.now().wall);
        self.with(writer, |history| {
            history.piles.now = now;
            let outcomes = history.put(class, samples, self.log());
            history.archive_marked(now);
            outcomes
        })
    }

    fn unended(&self, writer: NodeId, from: WallTime, to: WallTime) -> Vec<SeriesSpec> {
        crate::series::staleness::unended(self, writer, from, to)
    }

    fn beat(&self, node: NodeId, seq: u64, origin: Origin) -> bool {
        self.note(&Record::Beat { node, seq, origin }, LedgerUpdate::Frame(node, seq, origin))
    }

    fn close(&self, node: NodeId, lost: Lost) -> bool {
        self.note(&Record::Closed { node, lost }, LedgerUpdate::Closed(node, lost))
    }

    fn boot(&self, node: NodeId, boot: Boot) {
        self.note(&Record::Boot { node, boot }, LedgerUpdate::Boot(node, boot));
    }

    fn boots(&self, node: NodeId) -> Vec<Boot> {
        self.ledgers().boots(node).to_vec()
    }

    fn note_frame(&self, node: NodeId, window: Window, frame: ReceivedFrame) {
        let Some(engine) = &self.engine else { return };
        let now = engine.clock.now().wall;
        if let Some(boot) = frame.encode(now) {
            // In the frame's file, it needs no further sync.
            engine.log.note(
                Span::of(window, now),
                &Record::Boot { node, boot },
                LedgerUpdate::Boot(node, boot),
            );
        }
    }

    fn last_frames(&self, node: NodeId) -> Vec<ReceivedFrame> {
        self.ledgers().last_frames.of(node)
    }

    fn end(&self, node: NodeId, epoch: Epoch) {
        self.note(&Record::Ended { node, epoch }, LedgerUpdate::Ended(node, epoch));
    }

    fn durable(&self, node: NodeId, epoch: Epoch) -> Ledger {
        self.ledgers().get(node, epoch).cloned().unwrap_or_default()
    }

    fn spoilt(&self, node: NodeId) -> Vec<(Epoch, SeqRange)> {
        self.ledgers().unreadable(node)
    }

    fn known(&self, node: NodeId) -> Vec<(Epoch, Ledger)> {
        // Read pending updates first, so that a concurrent commit is applied twice rather than missed.
        let pending = self.log().map(|log| log.pending(node)).unwrap_or_default();
        let mut known = self.ledgers().only(node);
        for learned in pending {
            known.learn(learned);
        }
        known.of(node).map(|(epoch, ledger)| (epoch, ledger.clone())).collect()
    }

    fn ticket(&self) -> CommitId {
        self.log().map_or(CommitId::default(), Log::ticket)
    }

    fn hurry(&self) {
        self.log().into_iter().for_each(Log::request_commit);
    }

    fn commit_now(&self) {
        if let Some(engine) = &self.engine {
            engine.commit_now(&self.nodes);
        }
    }

    fn commits(&self) -> watch::Receiver<Commits> {
        self.engine.as_ref().map_or(&self.quiet, |engine| &engine.commits).subscribe()
    }

    fn expire(&self, before: WallTime) {
        // A persistent store drops head data only when it is sealed.
        if self.engine.is_some() {
            return;
        }
        let nodes: Vec<_> =
            self.nodes.read().unwrap_or_else(PoisonError::into_inner).values().cloned().collect();
        for history in nodes {
            history.lock().unwrap_or_else(PoisonError::into_inner).expire(before);
        }
    }

    fn forget(&self, node: NodeId) {
        let Some(engine) = &self.engine else {
            self.nodes.write().unwrap_or_else(PoisonError::into_inner).remove(&node);
            self.pool.changes.record_all();
            self.ledgers().learn(LedgerUpdate::Forgotten(node));
            return;
        };

        let _forgetting = engine.log.feed.get().map(|feed| feed.count_forgotten(self, node));
        let next = self.with(node, Head::forget);
        let record = Record::Forgotten { node, next };
        engine.log.name(&record);

        for (epoch, _) in self.known(node) {
            self.end(node, epoch);
        }

        self.note(&record, LedgerUpdate::Forgotten(node));
    }
}
