//! Gives the sources their turns and commits what they read to the spool.

mod files;
mod metrics;
#[cfg(test)]
mod tests;
mod worker;

use crate::journal::JournalSource;
use crate::senders::{Sender, Senders};
use crate::settings::{OTLP, Settings};
use crate::sink::Sink;
use crate::spool::Spool;
use crate::syslog::SyslogSource;
use files::Files;
use quorate_common::appender::SeriesList;
use quorate_common::error::chain;
use quorate_common::model::label::Labels;
use quorate_common::model::time::{BootTime, Now};
use quorate_logs::Batch;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const POLL: Duration = Duration::from_millis(200);
const CHECKPOINT: Duration = Duration::from_secs(10);
/// During a backlog, this many batches share an fsync.
const BATCHES_PER_COMMIT: usize = 4;

/// Reads all log sources.
pub struct Collector {
    spool: Arc<Mutex<Spool>>,
    spool_bytes_max: u64,
    files: Files,
    journal: JournalSource,
    syslog: SyslogSource,
    /// The labels of OTLP logs, if they are accepted.
    otlp_labels: Option<Labels>,
    otlp: Senders,
    sink: Sink,
    /// The shortest time between commits of lines that can wait. Each commit rewrites a page on both disks.
    linger: Duration,
    /// When records were last committed; `None` if the next ones must not wait.
    committed_at: Option<BootTime>,
    checkpoint_at: BootTime,
    is_spool_failing: bool,
    /// When the pause because of a full spool was last logged.
    warned: Option<BootTime>,
    series: Option<SeriesList>,
}

impl Collector {
    /// A collector that resumes at the spool's positions.
    pub fn new(settings: Settings, spool: Arc<Mutex<Spool>>, now: Now) -> Collector {
        let journal = JournalSource::new(lock(&spool).positions());
        let syslog = SyslogSource::new(lock(&spool).positions());
        let mut collector = Collector {
            spool,
            spool_bytes_max: 0,
            files: Files::default(),
            journal,
            syslog,
            otlp_labels: None,
            otlp: Senders::default(),
            sink: Sink::new(now),
            linger: Duration::ZERO,
            committed_at: None,
            checkpoint_at: now.boot,
            is_spool_failing: false,
            warned: None,
            series: None,
        };

        collector.configure(settings);
        collector
    }

    /// Applies new settings. A source keeps its positions as long as it keeps its name.
    pub fn configure(&mut self, settings: Settings) {
        self.files.configure(settings.files, lock(&self.spool).positions());
        self.journal.configure(settings.journal);
        self.syslog.configure(settings.syslog, &mut self.sink);
        self.otlp_labels = settings.otlp;
        self.spool_bytes_max = settings.spool_bytes_max;
        self.sink.redactor = settings.redactor;
        self.series = None;
        self.committed_at = None;
    }

    /// Lets lines gather for this long before they are committed, if a restart of the agent would read them again.
    pub fn set_linger(&mut self, linger: Duration) {
        self.linger = linger;
    }

    /// Does a bounded amount of work, and returns how long to wait before the next step.
    ///
    /// `skew_ns` is added to the host's times. While it is `None`, files are found but not read.
    pub fn step(&mut self, now: Now, skew_ns: Option<i64>) -> Duration {
        self.sink.set_clock(now, skew_ns);
        let is_due = now.boot >= self.checkpoint_at;
        if is_due {
            self.checkpoint_at = now.boot + CHECKPOINT;
        }

        lock(&self.spool).make_room(self.spool_bytes_max);
        let trimmed = lock(&self.spool).trim(is_due);
        let may_read = skew_ns.is_some() && !self.is_paused(now.boot);
        if !may_read {
            self.journal.pause();
        }

        self.sink.is_paused = !may_read;
        let has_more = self.collect(may_read);
        if has_more || !self.may_wait(now.boot) {
            self.sink.seal();
        }
        if !self.sink.sealed.is_empty() {
            self.committed_at = Some(now.boot);
        }

        let mut spool = lock(&self.spool);
        spool.commit(&mut self.sink.sealed);

        let failure = spool.failure().or(self.sink.failure.as_ref()).or(trimmed.as_ref().err());
        match (failure, std::mem::replace(&mut self.is_spool_failing, failure.is_some())) {
            (Some(error), false) => tracing::error!(
                class = "failure",
                error = chain(error),
                advice = "free space in the state directory, or check its disk",
                "failed to write the log spool, sending lines from memory"
            ),
            (None, true) => tracing::info!(class = "success", "the log spool is writable again"),
            _ => {}
        }

        if has_more && self.sink.failure.is_none() { Duration::ZERO } else { POLL }
    }

    /// Takes OTLP logs, which the next step commits. Returns `false` if they are disabled or the spool is full.
    ///
    /// The streams have a `service_name`, and an entry without a time has 0.
    pub fn receive(&mut self, batch: &Batch, now: Now, skew_ns: i64) -> bool {
        self.sink.set_clock(now, Some(skew_ns));
        let is_paused = self.is_paused(now.boot);
        if is_paused {
            return false;
        }
        let Some(configured) = self.otlp_labels.as_ref() else { return false };

        // The sender gets its answer after the next step.
        self.committed_at = None;
        for (stream, entry) in batch.entries() {
            let own = &batch.streams()[stream];
            let labels: Vec<_> = own.iter().filter(|(name, _)| *name != "service_name").collect();
            let sender = Sender { service: own.get("service_name").unwrap_or(OTLP), labels: &labels };
            self.otlp.push(configured, &sender, entry, &mut self.sink);
            self.sink.seal_if_full();
        }
        true
    }

    /// The CPU time of the threads that the collector has started.
    pub fn listener_cpu_time(&self) -> Duration {
        self.syslog.cpu_time() + self.files.cpu_time()
    }

    /// Whether the open batch can wait for more lines. After a quiet time, the first line does not.
    fn may_wait(&self, now: BootTime) -> bool {
        let is_busy = self.committed_at.is_some_and(|at| now.since(at) < self.linger);
        is_busy && self.sink.sealed.is_empty() && !self.sink.is_urgent(self.linger)
    }

    fn is_paused(&mut self, now: BootTime) -> bool {
        let is_full = lock(&self.spool).is_full(self.spool_bytes_max);
        if is_full && self.warned.is_none_or(|at| now.since(at) >= Duration::from_secs(600)) {
            let advice = "check the aggregator and the disk's free space, or raise `logs.spool_size_max`";
            tracing::warn!(class = "action", advice, "the log spool is full, pausing until it drains");
            self.warned = Some(now);
        }
        is_full
    }

    /// Scans go on while reading is paused, so that rotated files are opened before they are deleted.
    fn collect(&mut self, may_read: bool) -> bool {
        let Collector { files, journal, syslog, sink, .. } = self;
        syslog.maintain(sink);
        let syslog_lines = syslog.senders.counts.lines;

        let mut has_more = false;
        for _ in 0..4 * BATCHES_PER_COMMIT {
            has_more = files.read(sink);
            has_more |= may_read && journal.read(sink);
            sink.seal_if_full();
            has_more |= may_read && syslog.read(sink);
            sink.seal_if_full();
            if !has_more || sink.sealed.len() >= BATCHES_PER_COMMIT {
                break;
            }
        }

        // A syslog message cannot be read again.
        if syslog.senders.counts.lines > syslog_lines {
            self.committed_at = None;
        }
        has_more
    }

    #[cfg(test)]
    pub(crate) fn warnings(&self) -> Vec<&'static str> {
        self.files.warnings()
    }

    #[cfg(test)]
    pub(crate) fn syslog_lines(&self) -> u64 {
        self.syslog.senders.counts.lines
    }

    /// Spools the syslog messages in memory, and saves the acknowledgements, so that the next start sends nothing again.
    pub fn stop(mut self) {
        self.syslog.stop(&mut self.sink);
        self.sink.seal();
        let mut spool = lock(&self.spool);
        spool.commit(&mut self.sink.sealed);
        spool.trim(true).ok();
    }
}

fn lock(spool: &Mutex<Spool>) -> MutexGuard<'_, Spool> {
    spool.lock().unwrap_or_else(PoisonError::into_inner)
}
