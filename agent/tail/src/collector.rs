//! Gives the sources their turns and commits what they read to the spool.

use crate::file::FileSource;
use crate::journal::JournalSource;
use crate::settings::{JOURNAL, Settings};
use crate::sink::Sink;
use crate::spool::{Record, Spool};
use quorate_common::appender::{Appender, SeriesList, series};
use quorate_common::catalog::{
    AGENT_LOG_BYTES, AGENT_LOG_FAILING, AGENT_LOG_LAG, AGENT_LOG_LINES, AGENT_LOG_SPOOL,
};
use quorate_common::clock::worked;
use quorate_common::error::chain;
use quorate_common::model::label::Labels;
use quorate_common::model::time::{BootTime, Now};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const POLL: Duration = Duration::from_millis(200);
/// The time between scans grows with their cost, so that they take about 1% of a core.
const SCAN_MIN: Duration = Duration::from_millis(400);
const SCAN_MAX: Duration = Duration::from_secs(5);
const SCAN_COST_FACTOR: u32 = 100;
const CHECKPOINT: Duration = Duration::from_secs(10);
/// During a backlog, this many batches share an fsync.
const BATCHES_PER_COMMIT: usize = 4;
/// The most records of one step.
const PENDING_MAX: usize = 64;

/// Reads all log sources.
pub struct Collector {
    spool: Arc<Mutex<Spool>>,
    spool_bytes_max: u64,
    files: Vec<FileSource>,
    journal: JournalSource,
    sink: Sink,
    pending: Vec<Record>,
    buffer: Vec<u8>,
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
        let mut collector = Collector {
            spool,
            spool_bytes_max: 0,
            files: Vec::new(),
            journal,
            sink: Sink::new(now),
            pending: Vec::new(),
            buffer: Vec::new(),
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
        let is_kept = |source: &FileSource| settings.files.iter().any(|new| new.name == source.name());
        self.files.iter_mut().filter(|source| !is_kept(source)).for_each(FileSource::disable);
        // Half of the descriptors are left for sampling and connections.
        let descriptors = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
        let descriptors = descriptors.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
        let open_max = descriptors / 2 / settings.files.len().max(1);
        for new in settings.files {
            match self.files.iter_mut().find(|source| source.name() == new.name) {
                Some(source) => source.configure(new),
                None => self.files.push(FileSource::new(new, lock(&self.spool).positions())),
            }
        }
        self.files.iter_mut().for_each(|source| source.open_max = open_max);
        self.journal.configure(settings.journal);
        (self.spool_bytes_max, self.sink.redactor, self.series) =
            (settings.spool_bytes_max, settings.redactor, None);
    }

    /// Does a bounded amount of work, and returns how long to wait before the next step.
    ///
    /// `skew_ns` is added to the host's times. While it is `None`, files are found but not read.
    pub fn step(&mut self, now: Now, skew_ns: Option<i64>) -> Duration {
        (self.sink.now, self.sink.skew_ns) = (now, skew_ns.unwrap_or(0));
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
        let result = self.collect(may_read).and_then(|has_more| {
            self.pending.extend(self.sink.seal()?);
            Ok(has_more)
        });
        let mut spool = lock(&self.spool);
        spool.commit(&mut self.pending);
        let failure = spool.failure().or(result.as_ref().err()).or(trimmed.as_ref().err());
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
        if result.unwrap_or(false) { Duration::ZERO } else { POLL }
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
    fn collect(&mut self, may_read: bool) -> io::Result<bool> {
        let Collector { files, journal, sink, pending, buffer, .. } = self;
        let seal_if_full = |sink: &mut Sink, pending: &mut Vec<Record>| {
            if sink.is_full() { sink.seal().map(|record| pending.extend(record)) } else { Ok(()) }
        };
        let mut has_more = false;
        for _ in 0..4 * BATCHES_PER_COMMIT {
            has_more = false;
            for source in files.iter_mut().filter(|source| source.is_enabled()) {
                if sink.now.boot >= source.scan_at && pending.len() < PENDING_MAX {
                    let before = worked();
                    source.scan(sink);
                    let cost = worked().saturating_sub(before);
                    source.scan_at = sink.now.boot + (cost * SCAN_COST_FACTOR).clamp(SCAN_MIN, SCAN_MAX);
                    seal_if_full(sink, pending)?;
                }
                has_more |= may_read && source.read(buffer, sink);
                seal_if_full(sink, pending)?;
            }
            has_more |= may_read && journal.read(sink);
            seal_if_full(sink, pending)?;
            if !has_more || pending.len() >= BATCHES_PER_COMMIT {
                break;
            }
        }
        Ok(has_more)
    }

    #[cfg(test)]
    pub(crate) fn warnings(&self) -> Vec<&'static str> {
        self.files.iter().flat_map(|source| source.warned.clone()).collect()
    }

    /// Saves the acknowledgements, so that the next start sends nothing again.
    pub fn stop(self) {
        lock(&self.spool).trim(true).ok();
    }

    /// Appends the collector's metrics.
    pub fn report(&mut self, appender: &mut dyn Appender) {
        let files = self.files.iter().filter(|source| source.is_enabled());
        let files =
            files.map(|source| (source.name(), source.counts, &source.problems, source.unread_bytes()));
        let journal =
            self.journal.is_enabled().then_some((JOURNAL, self.journal.counts, &self.journal.problems, 0));
        let sources: Vec<_> = files.chain(journal).collect();
        let list = self.series.get_or_insert_with(|| {
            let of_source = |name: &str| {
                let labels = Labels::new([("source", name)]).unwrap_or_default();
                [AGENT_LOG_LINES, AGENT_LOG_BYTES, AGENT_LOG_FAILING, AGENT_LOG_LAG]
                    .map(|metric| series(metric.name.into(), labels.clone()))
            };
            let spool = series(AGENT_LOG_SPOOL.name.into(), Labels::default());
            sources.iter().flat_map(|source| of_source(source.0)).chain([spool]).collect()
        });
        let values = sources.iter().flat_map(|(_, counts, problems, unread)| {
            [counts.lines, counts.bytes, u64::from(problems.is_failing() || self.is_spool_failing), *unread]
        });
        let values: Vec<f64> =
            values.chain([lock(&self.spool).backlog_bytes()]).map(|value| value as f64).collect();
        // The aggregator's series quota has its own message and metric.
        appender.append(list, &values).ok();
    }
}

fn lock(spool: &Mutex<Spool>) -> MutexGuard<'_, Spool> {
    spool.lock().unwrap_or_else(PoisonError::into_inner)
}
