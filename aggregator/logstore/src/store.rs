//! The store's handle, its queue and its two threads.

use crate::admission::admit;
use crate::backup::{self, BackupFile};
use crate::config::Config;
use crate::delivery::BatchId;
use crate::pair::{Pair, Term};
use crate::recovery::recover;
use crate::request::{AppendError, Appended, Origin, Payload, Request, SpoolState};
use crate::sealer::Sealer;
use crate::shared::{Shared, Sizes, Stats};
use crate::snapshot::{Follower, Snapshot};
use crate::streams::ActiveStreams;
use crate::writer::{Group, Writer};
use quorate_common::clock::Clock;
use quorate_common::disk::Disk;
use quorate_logs::{Batch, HoldBack, LeaderRun};
use std::io;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, broadcast, oneshot};

/// The queue holds this many slots, and a request takes one for each `SLOT_BYTES`.
const QUEUE_SLOTS: u32 = 1_024;
const SLOT_BYTES: usize = 32 << 10;
/// A group is committed at this size, even if more requests are queued.
const GROUP_BYTES: usize = 4 << 20;
/// The interval of the writer's periodic work, and of retries after a failure.
const TICK: Duration = Duration::from_secs(1);
const RETENTION_EVERY: Duration = Duration::from_secs(10);
/// Log rules are evaluated 3 s in the past (`OFFSET_MS_MIN`), so a line that waits this long delays no alert.
const LINGER_MS: u32 = 1_500;

struct Queued {
    request: Request,
    /// Gets the outcome, and the spool's known sequence number before it.
    reply: oneshot::Sender<Result<(Appended, u64), AppendError>>,
    slots: OwnedSemaphorePermit,
}

struct Probe {
    batch: Batch,
    reply: oneshot::Sender<Result<Batch, AppendError>>,
    _slot: OwnedSemaphorePermit,
}

enum Work {
    Append(Queued),
    Probe(Probe),
}

/// Stored logs.
pub struct LogStore {
    shared: Arc<Shared>,
    /// `None` only wakes the writer.
    queue: SyncSender<Option<Work>>,
    slots: Arc<Semaphore>,
    writer: Mutex<Option<JoinHandle<()>>>,
}

impl LogStore {
    /// Opens the store and starts its threads. Blocks while the WAL is replayed.
    ///
    /// A directory that cannot be used is not an error here. It fails appends and queries until it is repaired.
    pub fn open(
        disk: Arc<dyn Disk>,
        directory: &Path,
        config: Config,
        clock: Arc<dyn Clock>,
    ) -> io::Result<LogStore> {
        LogStore::start(Shared::new(disk, directory.to_owned(), config, clock, Sizes::scaled()))
    }

    pub(crate) fn start(shared: Shared) -> io::Result<LogStore> {
        let shared = Arc::new(shared);
        let (queue, requests) = sync_channel(QUEUE_SLOTS as usize + 1);
        let running = try_open(&shared);
        let for_thread = shared.clone();
        let writer = thread::Builder::new().name("log writer".into());
        let writer = writer.spawn(move || {
            quorate_common::telemetry::exit_on_panic();
            run_writer(&for_thread, running, &requests);
        })?;
        let slots = Arc::new(Semaphore::new(QUEUE_SLOTS as usize));
        Ok(LogStore { shared, queue, slots, writer: Mutex::new(Some(writer)) })
    }

    /// Stores a batch, and resolves once it is durable. Concurrent appends share an fsync.
    ///
    /// With an origin, the `node` label is set and a sequence number is stored once; a spool's batches must be
    /// appended one at a time. Without one, a batch that is identical to a recent one is ignored.
    pub async fn append(&self, batch: Batch, origin: Option<Origin>) -> Result<Appended, AppendError> {
        if let Some(pair) = self.shared.pair.get()
            && origin.is_none()
            && let Some(gaps) = pair.missing_pushes(&self.shared)
            // After a failure the push must still be submitted, so that rules see it.
            && self.submit(gaps.bytes(), Request::new(Payload::Decoded(gaps), None)).await.is_ok()
        {
            pair.forget_missing_pushes();
        }
        Ok(self.submit(batch.bytes(), Request::new(Payload::Decoded(batch), origin)).await?.0)
    }

    /// Like [`LogStore::append`], for a batch as an agent encoded it. A corrupt one is declared as a gap.
    pub async fn append_encoded(&self, batch: Vec<u8>, origin: Origin) -> Result<Appended, AppendError> {
        self.append_held(batch, origin, SpoolState::default()).await
    }

    /// Like [`LogStore::append_encoded`], for an agent that holds batches back.
    pub async fn append_held(
        &self,
        batch: Vec<u8>,
        origin: Origin,
        spool: SpoolState,
    ) -> Result<Appended, AppendError> {
        Ok(self.append_spooled(batch, origin, spool).await?.0)
    }

    /// Like [`LogStore::append_held`]. Also returns the highest number of the spool that was stored before, or 0.
    /// It is `u64::MAX` if this batch has that number, but other content.
    pub async fn append_spooled(
        &self,
        batch: Vec<u8>,
        origin: Origin,
        SpoolState { deleted, is_backlog, detects_rollback }: SpoolState,
    ) -> Result<(Appended, u64), AppendError> {
        self.shared.pair.get().inspect(|pair| pair.note_batch(&self.shared, &origin.node, is_backlog));
        let bytes = batch.len();
        let request =
            Request { payload: Payload::Encoded(batch), origin: Some(origin), deleted, detects_rollback };
        self.submit(bytes, request).await
    }

    /// Makes this the store of a leader with a lease, and returns whether missing lines count as a takeover's. Call it
    /// once, before any append. Blocks.
    pub fn begin_term(&self, term: Term) -> bool {
        self.shared.pair.get_or_init(|| Pair::begin(&self.shared, term)).term.is_takeover
    }

    /// Identifies this leader to agents; `None` without a lease.
    pub fn leader_run(&self) -> Option<&LeaderRun> {
        self.shared.pair.get().map(|pair| &pair.run)
    }

    /// Which batches agents have to keep for the next leader; `None` without a lease.
    pub fn hold_back(&self) -> Option<HoldBack> {
        self.shared.pair.get().map(|pair| pair.hold_back(&self.shared))
    }

    /// How long agents may gather lines into one batch. Each batch costs a sync on both sides, but a subscriber wants
    /// lines at once.
    pub fn linger_ms(&self) -> u32 {
        if self.shared.subscribers.receiver_count() == 0 { LINGER_MS } else { 0 }
    }

    /// Sets how far back rules read. Until the first call, agents keep all batches.
    pub fn set_rule_range(&self, range: Duration) {
        self.shared.pair.get().inspect(|pair| pair.set_rule_range(range));
    }

    /// Records that this aggregator still led at a time, which is where its next absence begins. Blocks.
    pub fn record_leading(&self, at_ns: i64) {
        self.shared.pair.get().inspect(|pair| pair.record_leading(&self.shared, at_ns));
    }

    /// Whether agents may still be sending the batches that the former leader had.
    pub fn is_awaiting_resends(&self) -> bool {
        self.shared.pair.get().is_some_and(|pair| pair.is_awaiting_resends(&self.shared))
    }

    /// Declares the lines that unreachable nodes may have sent to other leaders. Each node comes with the time at which
    /// any leader last received from it.
    pub async fn declare_unreachable(&self, nodes: &[(String, i64)]) -> Result<(), AppendError> {
        let Some(gaps) = self.shared.pair.get().map(|pair| pair.unreachable(&self.shared, nodes)) else {
            return Ok(());
        };
        self.submit(gaps.bytes(), Request::new(Payload::Decoded(gaps), None)).await.map(drop)
    }

    async fn submit(&self, bytes: usize, request: Request) -> Result<(Appended, u64), AppendError> {
        let count = u32::try_from(bytes.div_ceil(SLOT_BYTES)).unwrap_or(u32::MAX).clamp(1, QUEUE_SLOTS);
        let slots = self.slots.clone().acquire_many_owned(count).await.map_err(|_| AppendError::Closed)?;
        let (reply, outcome) = oneshot::channel();
        self.queue
            .try_send(Some(Work::Append(Queued { request, reply, slots })))
            .map_err(|_| AppendError::Closed)?;
        outcome.await.unwrap_or(Err(AppendError::Closed))
    }

    /// Takes a small batch through the queue, the writer and the WAL, and returns what was read back. No query sees it.
    pub async fn probe(&self, batch: Batch) -> Result<Batch, AppendError> {
        let slot = self.slots.clone().acquire_owned().await.map_err(|_| AppendError::Closed)?;
        let (reply, outcome) = oneshot::channel();
        let probe = Probe { batch, reply, _slot: slot };
        self.queue.try_send(Some(Work::Probe(probe))).map_err(|_| AppendError::Closed)?;
        outcome.await.unwrap_or(Err(AppendError::Closed))
    }

    /// Records whether a write hangs, which the blocked thread cannot report. It affects only [`LogStore::stats`].
    pub fn set_stalled(&self, is_stalled: bool) {
        self.shared.state().stall =
            is_stalled.then(|| format!("a write to `{}` hangs", self.shared.directory.display()));
    }

    /// Shows an agent's batch to queries and rules until it is appended. It is for a batch that cannot be appended
    /// now, and never waits for the disk. A spool's batches must be held in order. Blocks while it decodes the batch.
    pub fn hold(&self, batch: &[u8], Origin { node, spool_id, sequence, acknowledged, .. }: Origin) {
        let id = BatchId::Agent { node: node.clone(), spool_id, sequence };
        // A batch that was acknowledged only marks the end of an earlier spool, and must not supersede the held ones.
        if sequence <= acknowledged || self.shared.state().unstored.has_seen(&id) {
            return;
        }
        // The append declares a corrupt batch, and the lines that are rejected.
        let Ok(batch) = Batch::decode(batch) else { return };
        let limits = self.shared.limits();
        let parts = admit(&batch, &Some(node), &limits, &mut ActiveStreams::default()).parts;
        self.shared.state().unstored.hold(id, parts, limits.now_ns, self.shared.sizes.head_bytes);
    }

    /// Whether the directory could be opened. Until then, queries fail.
    pub fn is_open(&self) -> bool {
        self.shared.state().open_failure.is_none()
    }

    /// The lines received so far. While it exists, the disk space of its blocks is not freed.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot::with_unstored(&self.shared)
    }

    /// A snapshot and every batch committed after it: no entry is in both, and none in neither.
    pub fn subscribe(&self) -> (Snapshot, broadcast::Receiver<Arc<Batch>>) {
        Snapshot::take(&self.shared, |_| self.shared.subscribers.subscribe())
    }

    /// Calls `observer` with all later batches: with `false` before they are written, and with `true` once queries can
    /// read them. Unlike a subscriber, it misses none. It runs on the writer's thread, so appends wait for it.
    pub fn observe(&self, observer: impl Fn(&[&Batch], bool) + Send + 'static) {
        self.shared.observers().push(Box::new(observer));
    }

    /// The disk and the directory of the store. It ignores files that are not its own.
    pub fn location(&self) -> (Arc<dyn Disk>, std::path::PathBuf) {
        (self.shared.disk.clone(), self.shared.directory.clone())
    }

    /// The reader for the export.
    pub fn follower(&self) -> Follower {
        Follower(self.shared.clone())
    }

    /// A consistent set of the store's files, with every acknowledged line. Blocks.
    pub fn backup(&self) -> io::Result<Vec<BackupFile>> {
        backup::files(&self.shared)
    }

    /// Applies new settings.
    pub fn configure(&self, config: Config) {
        self.shared.update(|state| {
            state.config = config;
            state.sealer_due = true;
        });
    }

    /// The counters and the current state.
    pub fn stats(&self) -> Stats {
        let state = self.shared.state();
        let failures = [&state.open_failure, &state.stats.failure, &state.seal_failure, &state.stall];
        let failure = failures.into_iter().find_map(Clone::clone);
        Stats { bytes: state.disk_bytes(), failure, ..state.stats.clone() }
    }

    /// Stops the threads and waits for them. The head stays in the WAL, so restarts do not leave small blocks.
    pub fn close(&self) {
        self.signal_close();
        let writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner).take();
        // A panic has already been logged by its thread.
        writer.map(JoinHandle::join);
    }

    fn signal_close(&self) {
        self.slots.close();
        self.shared.update(|state| state.is_closed = true);
        // A full queue wakes the writer as well.
        self.queue.try_send(None).ok();
    }
}

impl Drop for LogStore {
    fn drop(&mut self) {
        self.signal_close();
    }
}

/// Recovers the directory and starts the sealer, or records why that failed.
fn try_open(shared: &Arc<Shared>) -> Option<(Writer, JoinHandle<()>)> {
    let opened = recover(shared).and_then(|(writer, sealer)| {
        let shared = shared.clone();
        let thread = thread::Builder::new().name("log sealer".into());
        let thread = thread.spawn(move || {
            quorate_common::telemetry::exit_on_panic();
            run_sealer(&shared, sealer);
        });
        Ok((writer, thread.map_err(|error| format!("failed to start a thread: {error}"))?))
    });
    let failure = opened.as_ref().err().map(|error| format!("log storage is unavailable: {error}"));
    let previous = std::mem::replace(&mut shared.state().open_failure, failure.clone());
    match &opened {
        Ok(_) => tracing::info!(bytes = shared.state().disk_bytes(), "log storage opened"),
        Err(error) if previous != failure => {
            tracing::error!(class = "failure", error, "log storage is unavailable")
        }
        Err(_) => {}
    }
    opened.ok()
}

fn run_writer(
    shared: &Arc<Shared>,
    mut running: Option<(Writer, JoinHandle<()>)>,
    requests: &Receiver<Option<Work>>,
) {
    let mut tried = shared.clock.now().boot;
    while !shared.state().is_closed {
        let first = match requests.recv_timeout(TICK) {
            Err(RecvTimeoutError::Disconnected) => break,
            received => received.ok().flatten(),
        };

        if running.is_none() && shared.clock.now().boot.since(tried) >= TICK {
            running = try_open(shared);
            tried = shared.clock.now().boot;
        }

        if let Some((writer, _)) = &mut running {
            commit_group(writer, first.into_iter().chain(requests.try_iter().flatten()));
            writer.tick();
        } else if let Some(work) = first {
            let failure = shared.state().open_failure.clone().unwrap_or_default();
            match work {
                Work::Append(queued) => queued.reply.send(Err(AppendError::Storage(failure))).ok(),
                Work::Probe(probe) => probe.reply.send(Err(AppendError::Storage(failure))).ok(),
            };
        }
    }

    running.map(|(_, sealer)| sealer.join());
}

fn commit_group(writer: &mut Writer, queued: impl Iterator<Item = Work>) {
    let mut group = Group::default();
    let mut waiting = Vec::new();
    let mut probes = Vec::new();
    for work in queued {
        match work {
            Work::Append(Queued { request, reply, slots }) => {
                let known = writer.known_sequence(&request, &group);
                waiting.push((
                    writer.stage(request, &mut group).map(|appended| (appended, known)),
                    reply,
                    slots,
                ));
            }
            Work::Probe(probe) => probes.push(probe),
        }
        if group.bytes >= GROUP_BYTES {
            break;
        }
    }

    let committed = writer.commit(group);
    for (outcome, reply, _slots) in waiting {
        // The caller may have given up.
        reply.send(committed.clone().and(outcome)).ok();
    }

    for Probe { batch, reply, .. } in probes {
        reply.send(writer.probe(&batch)).ok();
    }
}

fn run_sealer(shared: &Shared, mut sealer: Sealer) {
    loop {
        let pause = if sealer.run_once() { RETENTION_EVERY } else { TICK };
        let waited = shared
            .changed
            .wait_timeout_while(shared.state(), pause, |state| !state.sealer_due && !state.is_closed);
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        if state.is_closed {
            return;
        }
        state.sealer_due = false;
    }
}
