//! The thread that makes all calls to log files, because any of them can block forever, even `close`.

use crate::file::FileSource;
use crate::file::settings::FileSettings;
use crate::host_clock::HostClock;
use crate::sink::{Output, Sink};
use quorate_common::clock::worked;
use quorate_common::model::time::{BootTime, Now};
use std::io;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The time between scans grows with their cost, so that they take about 1% of a core.
const SCAN_MIN: Duration = Duration::from_millis(400);
const SCAN_MAX: Duration = Duration::from_secs(5);
const SCAN_COST_FACTOR: u32 = 100;
/// The most records of one step.
const PENDING_MAX: usize = 64;

/// What a reload asks of a source.
pub(super) enum Change {
    Configure(Box<FileSettings>),
    Disable,
}

/// A source with the input and output of its turns. A worker locks it for a turn; the collector uses `try_lock`.
pub(super) struct Task {
    pub source: FileSource,
    pub change: Option<Change>,
    pub outputs: Vec<Output>,
    pub has_more: bool,
}

impl Task {
    fn turn(&mut self, may_scan: bool, buffer: &mut Vec<u8>, sink: &mut Sink) {
        let source = &mut self.source;
        match self.change.take() {
            Some(Change::Configure(settings)) => source.configure(*settings),
            Some(Change::Disable) => source.disable(),
            None => {}
        }

        if !source.is_enabled() {
            return;
        }

        if may_scan && sink.now.boot >= source.scan_at {
            let before = worked();
            source.scan(sink);
            let cost = worked().saturating_sub(before);
            source.scan_at = sink.now.boot + (cost * SCAN_COST_FACTOR).clamp(SCAN_MIN, SCAN_MAX);
            self.outputs.extend(sink.take());
        }

        self.has_more = !sink.is_paused && source.read(buffer, sink);
        self.outputs.extend(sink.take());
    }
}

/// One turn for each source. If a worker blocks, another continues with the next source.
pub(super) struct Round {
    tasks: Vec<Arc<Mutex<Task>>>,
    next: AtomicUsize,
    time: (Now, BootTime, HostClock),
    is_paused: bool,
    may_scan: bool,
}

impl Round {
    pub(super) fn new(tasks: Vec<Arc<Mutex<Task>>>, sink: &Sink) -> Round {
        Round {
            tasks,
            next: AtomicUsize::new(0),
            time: (sink.now, sink.set_at, sink.clock.clone()),
            is_paused: sink.is_paused,
            may_scan: sink.sealed.len() < PENDING_MAX,
        }
    }

    /// Keeps an abandoned worker from starting turns with this round's time and redaction.
    pub(super) fn close(&self) {
        self.next.fetch_max(self.tasks.len(), Ordering::Relaxed);
    }

    pub(super) fn run(&self, buffer: &mut Vec<u8>, sink: &mut Sink) {
        (sink.now, sink.set_at, sink.clock) = self.time.clone();
        sink.is_paused = self.is_paused;
        while let Some(task) = self.tasks.get(self.next.fetch_add(1, Ordering::Relaxed)) {
            if let Ok(mut task) = task.try_lock() {
                // Time spent waiting for another source must not count as silence of these files.
                sink.catch_up();
                task.turn(self.may_scan, buffer, sink);
            }
        }
    }
}

/// Once this is dropped, its thread ends after the current round.
pub(super) struct Worker {
    rounds: SyncSender<Arc<Round>>,
    done: Receiver<()>,
}

impl Worker {
    pub(super) fn start(mut sink: Sink, cpu_ns: Arc<AtomicU64>) -> io::Result<Worker> {
        let (rounds, received) = sync_channel::<Arc<Round>>(1);
        let (finished, done) = sync_channel(1);
        std::thread::Builder::new().name("logs-files".to_owned()).spawn(move || {
            let mut buffer = Vec::new();
            let mut counted = Duration::ZERO;
            for round in received {
                round.run(&mut buffer, &mut sink);
                drop(round);
                let before = std::mem::replace(&mut counted, worked());
                cpu_ns.fetch_add(counted.saturating_sub(before).as_nanos() as u64, Ordering::Relaxed);
                finished.send(()).ok();
            }
        })?;

        Ok(Worker { rounds, done })
    }

    /// Runs the rest of a round. Returns `false` once one turn has outlasted `wait`.
    pub(super) fn finish(&self, round: &Arc<Round>, wait: Duration) -> bool {
        let mut seen = round.next.load(Ordering::Relaxed);
        self.rounds.send(round.clone()).ok();
        while self.done.recv_timeout(wait).is_err() {
            let next = round.next.load(Ordering::Relaxed);
            if next == seen {
                return false;
            }
            seen = next;
        }
        true
    }
}
