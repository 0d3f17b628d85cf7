//! The worker thread that owns the disk spool, because disk I/O can block.
//!
//! Ticks arrive on a bounded queue without blocking the sender. The spool's contents are published for the Hello and
//! for backfill.

use super::hold_back::Checkpoint;
use super::log::Log;
use super::unwritten::UnwrittenMarker;
use crate::encode::{Catalogue, PackedCatalogue, Tick};
use quorate_common::model::backfill::{Backfill, Known};
use quorate_common::model::session::Held;
use quorate_common::shutdown::Shutdown;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};

/// Capacity of the worker's command queue.
const QUEUE_MAX: usize = 256;

enum Command {
    Tick { tick: Tick, is_live: bool },
    Rebase(PackedCatalogue),
    Acknowledged(Known, Checkpoint),
    Backfilled(Known, Checkpoint),
    Delivered,
    Next(oneshot::Sender<Option<Backfill>>),
}

/// A summary of the disk spool's contents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SpoolSummary {
    /// Whether opening has finished. Until then, data from earlier runs is unknown.
    pub is_open: bool,
    /// Whether the disk spool is available.
    pub is_there: bool,
    /// One range for each epoch.
    pub held: Vec<Held>,
    /// Whether any data needs backfill.
    pub is_due: bool,
    /// Segments on disk.
    pub pieces: usize,
    /// Their total size.
    pub bytes: u64,
}

/// A handle to the spool worker.
#[derive(Clone)]
pub struct SpoolWorker {
    inbox: mpsc::Sender<Command>,
    shown: watch::Receiver<SpoolSummary>,
    /// The term of the session's leader.
    term: Arc<AtomicU64>,
    offered: Arc<AtomicU64>,
}

impl SpoolWorker {
    /// Opens the disk spool on its own thread. The thread syncs and exits when the last handle is dropped.
    pub fn start(
        open: impl FnOnce() -> std::io::Result<Log> + Send + 'static,
        shutdown: &Shutdown,
    ) -> SpoolWorker {
        SpoolWorker::start_in(None, open, shutdown)
    }

    /// Like `start`. With the spool's directory, frames that are lost with the process raise `StateDamaged`.
    pub(crate) fn start_in(
        directory: Option<PathBuf>,
        open: impl FnOnce() -> std::io::Result<Log> + Send + 'static,
        shutdown: &Shutdown,
    ) -> SpoolWorker {
        let (inbox, commands) = mpsc::channel(QUEUE_MAX);
        let (show, shown) = watch::channel(SpoolSummary::default());
        let offered = Arc::new(AtomicU64::new(0));
        let for_thread = offered.clone();
        let marker = move || directory.as_deref().map(UnwrittenMarker::open).unwrap_or_default();
        shutdown.spawn("journal", async move {
            tokio::task::spawn_blocking(move || match open() {
                Ok(log) => keep(log, commands, &show, &for_thread, marker()),
                Err(error) => {
                    tracing::warn!(class = "failure", %error, "disk spool unavailable: samples that cannot be sent immediately will be lost");
                    show.send_modify(|shown| shown.is_open = true);
                    drop(show);
                    discard(commands, marker());
                }
            })
            .await
            .ok();
        });

        SpoolWorker { inbox, shown, term: Arc::default(), offered }
    }

    /// Queues a tick; `false` if the queue is full.
    pub fn push(&self, tick: Tick, is_live: bool) -> bool {
        self.send(Command::Tick { tick, is_live })
    }

    /// Whether the queue would refuse a command.
    pub(crate) fn is_full(&self) -> bool {
        self.inbox.capacity() == 0 && !self.inbox.is_closed()
    }

    /// Sets the series registered before the next tick; `false` if the queue is full.
    pub fn rebase(&self, base: Catalogue) -> bool {
        self.rebase_packed(base.into())
    }

    pub(crate) fn rebase_packed(&self, base: PackedCatalogue) -> bool {
        self.send(Command::Rebase(base))
    }

    /// Reports which frames the aggregator has. Dropped if the queue is full, since the next report repeats it.
    pub fn known(&self, known: Known) {
        self.acknowledged(known, Checkpoint::default());
    }

    /// Like `known`, with the checkpoint of the session's leader.
    pub(crate) fn acknowledged(&self, known: Known, checkpoint: Checkpoint) {
        self.term.store(checkpoint.term, Ordering::Relaxed);
        self.send(Command::Acknowledged(known, checkpoint));
    }

    /// Reports a backfill response; `false` if it comes from another leader than the session's.
    pub(crate) fn backfilled(&self, known: Known, checkpoint: Checkpoint) -> bool {
        self.send(Command::Backfilled(known, checkpoint));
        checkpoint.term == self.term.load(Ordering::Relaxed)
    }

    /// Reports that the aggregator has read the run's last tick.
    pub(crate) fn delivered(&self) {
        self.send(Command::Delivered);
    }

    /// If the worker has exited, the command is discarded and counts as sent.
    fn send(&self, command: Command) -> bool {
        !matches!(self.inbox.try_send(command), Err(TrySendError::Full(_)))
    }

    /// The next message to backfill.
    pub async fn next(&self) -> Option<Backfill> {
        let (reply, answer) = oneshot::channel();
        self.inbox.send(Command::Next(reply)).await.ok()?;
        answer.await.ok()?
    }

    /// The highest frame of this epoch that backfill may have sent. Backfill can outlast its session.
    pub(crate) fn offered(&self) -> u64 {
        self.offered.load(Ordering::SeqCst)
    }

    /// Subscribes to the summary of the spool's contents.
    pub fn shown(&self) -> watch::Receiver<SpoolSummary> {
        self.shown.clone()
    }
}

/// Stands in for a spool that did not open.
fn discard(mut commands: mpsc::Receiver<Command>, mut marker: UnwrittenMarker) {
    while let Some(command) = commands.blocking_recv() {
        match command {
            Command::Tick { .. } => marker.set(true),
            Command::Delivered => marker.set(false),
            Command::Acknowledged(..) | Command::Rebase(_) | Command::Backfilled(..) | Command::Next(_) => {}
        }
    }
}

fn keep(
    mut log: Log,
    mut commands: mpsc::Receiver<Command>,
    show: &watch::Sender<SpoolSummary>,
    offered: &AtomicU64,
    mut marker: UnwrittenMarker,
) {
    publish(&log, show);
    let mut newest = 0;
    while let Some(command) = commands.blocking_recv() {
        match command {
            Command::Tick { tick, is_live } => {
                newest = tick.seq;
                log.push(&tick);
                // A session counts as live for seconds after its link has failed.
                marker.set(log.has_unwritten());
                if !is_live || log.is_late() {
                    log.sync();
                }
            }
            Command::Rebase(base) => log.rebase_packed(base),
            Command::Acknowledged(known, checkpoint) => {
                log.acknowledged(known, checkpoint);
                marker.set(log.has_unwritten());
            }
            Command::Delivered => marker.set(false),
            Command::Backfilled(known, checkpoint) => log.backfilled(known, checkpoint),
            Command::Next(reply) => {
                offered.store(newest, Ordering::SeqCst);
                reply.send(log.due()).ok();
            }
        }
        publish(&log, show);
    }
    log.sync();
}

fn publish(log: &Log, show: &watch::Sender<SpoolSummary>) {
    let (pieces, bytes) = log.size();
    let shown = SpoolSummary {
        is_open: true,
        is_there: true,
        held: log.held(),
        is_due: log.has_due(),
        pieces,
        bytes,
    };

    show.send_if_modified(|before| {
        let is_other = *before != shown;
        *before = shown;
        is_other
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::tick;
    use quorate_common::disk::MemoryDisk;
    use quorate_common::model::session::Epoch;
    use quorate_common::rng::SeededRng;
    use std::path::Path;

    #[tokio::test]
    async fn a_run_that_ends_with_unwritten_frames_raises_the_alert() {
        for state in ["healthy", "full", "unopened"] {
            for link in ["live", "offline", "reconnected", "acknowledged", "stopped"] {
                let (dir, disk) = (tempfile::tempdir().unwrap(), MemoryDisk::default());
                let (spool, epoch) = (dir.path().join("spool"), Epoch { order: 1, nonce: 7 });
                disk.limit((state == "full").then_some(0));
                let open = move || {
                    if state == "unopened" {
                        return Err(std::io::Error::other("no directory"));
                    }
                    let rng = Box::new(SeededRng::new(1));
                    Log::open(Arc::new(disk), Path::new("/spool"), 1 << 20, (epoch, [1; 16]), rng)
                };
                let worker = SpoolWorker::start_in(Some(spool.clone()), open, &Shutdown::new());
                assert!(worker.push(tick(1), link == "live"));
                match link {
                    "reconnected" => worker.known(Known { epoch, ..Known::default() }),
                    "acknowledged" => worker.known(Known { epoch, durable: 1, ..Known::default() }),
                    "stopped" => worker.delivered(),
                    _ => {}
                }
                // Its answer follows the earlier commands.
                worker.next().await;
                UnwrittenMarker::open(&spool);
                let is_raised = quorate_common::damaged::list(dir.path()) == ["spool"];
                let is_safe =
                    matches!((state, link), ("healthy", _) | (_, "stopped") | ("full", "acknowledged"));
                assert_eq!(is_raised, !is_safe, "{state}, {link}");
                assert!(!spool.with_extension("unwritten").is_file());
            }
        }
    }

    #[tokio::test]
    async fn overdue_ticks_survive_power_cut() {
        let disk = MemoryDisk::default();
        let open = |order: u64| {
            let (disk, me) = (Arc::new(disk.clone()), (Epoch { order, nonce: 7 }, [1; 16]));
            move || Log::open(disk, Path::new("/spool"), 1 << 20, me, Box::new(SeededRng::new(order)))
        };
        let spool_worker = SpoolWorker::start(open(1), &Shutdown::new());
        (1..=20).for_each(|seq| assert!(spool_worker.push(tick(seq), true)));
        let has_all = |shown: &SpoolSummary| shown.held.iter().any(|held| held.last == 20);
        drop(spool_worker.shown().wait_for(has_all).await.unwrap());
        disk.cut_power(&mut SeededRng::new(1));
        let epoch = Epoch { order: 1, nonce: 7 };
        assert_eq!(open(2)().unwrap().held(), [Held { epoch, first: 1, last: 20 }]);
    }
}
