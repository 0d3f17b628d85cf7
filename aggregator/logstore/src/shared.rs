//! The state that the writer, the sealer and readers share. Its lock is never held during I/O.

use crate::admission::Limits;
use crate::block::Block;
use crate::clock_reset::ClockReset;
use crate::config::Config;
use crate::cursor::Cursor;
use crate::delivery::Deliveries;
use crate::head::Segment;
use crate::pair::Pair;
use crate::unstored::Unstored;
use quorate_common::clock::Clock;
use quorate_common::disk::Disk;
use quorate_common::memory;
use quorate_logs::Batch;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use tokio::sync::{Semaphore, broadcast};

/// Batches that a subscriber may lag behind. Each is at most about half a megabyte.
const SUBSCRIBER_BATCHES_MAX: usize = 256;

/// Counters since the start, and the current state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Lines stored.
    pub lines: u64,
    /// Lines rejected, by reason.
    pub rejected: BTreeMap<&'static str, u64>,
    /// Gaps declared by agents and by the store, by cause.
    pub gaps: BTreeMap<String, u64>,
    /// Active streams.
    pub streams: u64,
    /// Disk usage.
    pub bytes: u64,
    /// Why the store cannot be opened, or why the last write failed.
    pub failure: Option<String>,
}

/// The sizes at which data moves on. Tests use small ones.
#[derive(Clone, Copy)]
pub(crate) struct Sizes {
    /// The head is sealed at this size. Memory holds at most two heads, and as much as one in unstored lines.
    pub head_bytes: usize,
    /// The uncompressed size of a chunk. Larger ones compress better, and smaller ones make searches read less.
    pub chunk_bytes: usize,
}

impl Sizes {
    pub(crate) const DEFAULT: Sizes = Sizes { head_bytes: 32 << 20, chunk_bytes: 512 << 10 };

    /// The default, with a smaller head on a small host.
    pub(crate) fn scaled() -> Sizes {
        Sizes { head_bytes: memory::share(32, Sizes::DEFAULT.head_bytes), ..Sizes::DEFAULT }
    }
}

#[derive(Clone)]
pub(crate) struct WalFile {
    pub path: PathBuf,
    /// Its durable length.
    pub bytes: u64,
}

/// A head that is being sealed.
pub(crate) struct FrozenHead {
    /// The number of its block.
    pub number: u64,
    pub segments: Vec<Arc<Segment>>,
    pub deliveries: Deliveries,
}

#[derive(Default)]
pub(crate) struct State {
    pub config: Config,
    /// Why the directory could not be opened.
    pub open_failure: Option<String>,
    pub seal_failure: Option<String>,
    /// Set while the writer hangs.
    pub stall: Option<String>,
    pub blocks: Arc<Vec<Arc<Block>>>,
    /// Oldest first. Only recovery adds to a list that is not empty: one head for each reset of the clock.
    pub frozen: Vec<Arc<FrozenHead>>,
    pub head: Vec<Arc<Segment>>,
    pub unstored: Unstored,
    pub resets: Vec<ClockReset>,
    pub wal: BTreeMap<u64, WalFile>,
    /// The newest line that was deleted for lack of space.
    pub evicted_ns: Option<i64>,
    /// The newest line that was deleted since the start, for any reason.
    pub deleted_ns: Option<i64>,
    /// The position of the export, and the lines after it that retention has deleted.
    pub cursor: Option<Cursor>,
    pub deleted_unread: u64,
    pub stats: Stats,
    /// Whether the sealer should run before its next interval.
    pub sealer_due: bool,
    pub is_closed: bool,
}

impl State {
    /// The time of the newest stored line.
    pub(crate) fn newest_ns(&self) -> Option<i64> {
        let blocks = self.blocks.iter().map(|block| block.name.max_ns);
        let frozen = self.frozen.iter().flat_map(|frozen| &frozen.segments);
        blocks.chain(frozen.chain(&self.head).map(|segment| segment.max_ns)).max()
    }

    pub(crate) fn disk_bytes(&self) -> u64 {
        let blocks = self.blocks.iter().map(|block| block.bytes);
        blocks.chain(self.wal.values().map(|file| file.bytes)).sum()
    }
}

type Observer = Box<dyn Fn(&[&Batch], bool) + Send>;

pub(crate) struct Shared {
    pub disk: Arc<dyn Disk>,
    pub directory: PathBuf,
    pub clock: Arc<dyn Clock>,
    pub sizes: Sizes,
    /// Signals changes of `frozen`, `seal_failure`, `sealer_due` and `is_closed`.
    pub changed: Condvar,
    /// Sent to under the state's lock, so that a snapshot and a subscription fit together.
    pub subscribers: broadcast::Sender<Arc<Batch>>,
    /// Set for a leader with a lease.
    pub pair: OnceLock<Pair>,
    /// One permit for each thread that may help a scan.
    pub helpers: Semaphore,
    state: Mutex<State>,
    files: Mutex<()>,
    observers: Mutex<Vec<Observer>>,
}

impl Shared {
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        directory: PathBuf,
        config: Config,
        clock: Arc<dyn Clock>,
        sizes: Sizes,
    ) -> Shared {
        Shared {
            disk,
            directory,
            clock,
            sizes,
            changed: Condvar::new(),
            subscribers: broadcast::Sender::new(SUBSCRIBER_BATCHES_MAX),
            pair: OnceLock::new(),
            helpers: Semaphore::new(std::thread::available_parallelism().map_or(0, |cpus| cpus.get() - 1)),
            state: Mutex::new(State { config, ..State::default() }),
            files: Mutex::default(),
            observers: Mutex::default(),
        }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn observers(&self) -> MutexGuard<'_, Vec<Observer>> {
        self.observers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the state and wakes the threads that wait for it.
    pub(crate) fn update(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state());
        self.changed.notify_all();
    }

    /// Held while a head is sealed, and while a backup opens the checkpoint and the WAL files.
    pub(crate) fn lock_files(&self) -> MutexGuard<'_, ()> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn limits(&self) -> Limits {
        let config = self.state().config;
        let now_ns = self.clock.now().wall.0;
        let ahead_ns = self.clock.difference_ms().max(0).saturating_mul(1_000_000);
        let retention = self.clock.retention(config.retention.duration());
        let cutoff_ns = now_ns.saturating_sub(i64::try_from(retention.as_nanos()).unwrap_or(i64::MAX));
        Limits { config, now_ns, latest_now_ns: now_ns.saturating_add(ahead_ns), cutoff_ns }
    }
}
