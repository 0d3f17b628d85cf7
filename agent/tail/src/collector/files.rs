//! Keeps a file source that hangs from delaying the others.
//!
//! One worker serves all sources. If it blocks, it stays with that source, and a new one serves the rest. A source has
//! no further turn until its call returns, so it holds at most one thread.

use super::worker::{Change, Round, Task, Worker};
use crate::file::settings::FileSettings;
use crate::file::{FileSource, Glob};
use crate::problems::{Problem, Problems};
use crate::sink::{Counts, Sink};
use crate::spool::Positions;
use quorate_common::model::label::Labels;
use quorate_common::model::time::BootTime;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How long the others wait for a turn. Unit tests expect a step to be complete, even on a busy machine.
const TURN_WAIT: Duration = Duration::from_millis(if cfg!(test) { 5000 } else { 500 });
/// A source fails once a turn has lasted this long.
const HUNG: Duration = Duration::from_secs(10);

/// A source, and what is known about it while it is busy.
pub(super) struct Slot {
    pub name: String,
    pub counts: Counts,
    pub is_failing: bool,
    pub unread_bytes: u64,
    /// Its labels and the problem to report if it hangs. `None` if it is no longer configured.
    report: Option<(Labels, Problem)>,
    task: Arc<Mutex<Task>>,
    change: Option<Change>,
    busy_since: Option<BootTime>,
    problems: Problems,
}

impl Slot {
    fn new(settings: FileSettings, positions: &Positions) -> Slot {
        let name = settings.name.clone();
        let report = Some(report(&settings));
        let source = FileSource::new(settings, positions);
        Slot {
            name,
            counts: Counts::default(),
            is_failing: false,
            unread_bytes: 0,
            report,
            task: Arc::new(Mutex::new(Task { source, change: None, outputs: Vec::new(), has_more: false })),
            change: None,
            busy_since: None,
            problems: Problems::default(),
        }
    }

    /// The task, unless it is busy or has nothing to do.
    fn prepare(&mut self, open_max: usize) -> Option<Arc<Mutex<Task>>> {
        let mut task = self.task.try_lock().ok()?;
        self.busy_since = None;
        task.source.open_max = open_max;
        if self.change.is_some() {
            task.change = self.change.take();
        }
        // A late output is taken first, in case the next turn is slow too.
        let is_due = task.outputs.is_empty() && (task.change.is_some() || task.source.is_enabled());
        is_due.then(|| self.task.clone())
    }

    /// Takes the results of a finished turn, and returns whether more may be waiting.
    fn collect(&mut self, sink: &mut Sink) -> bool {
        assert!(!self.task.is_poisoned(), "the log source {:?} panicked", self.name);
        let mut has_more = false;
        if let Ok(mut task) = self.task.try_lock() {
            let is_outdated = self.change.is_some() || task.change.is_some();
            for output in task.outputs.drain(..) {
                let output = if is_outdated { sink.redact(output) } else { output };
                sink.merge(output);
            }
            has_more = std::mem::take(&mut task.has_more);
            self.counts = task.source.counts;
            self.unread_bytes = task.source.unread_bytes();
            self.is_failing = task.source.problems.is_failing();
            self.busy_since = None;
        } else {
            self.busy_since = self.busy_since.or(Some(sink.now.boot));
        }

        if let Some((labels, problem)) = &self.report {
            let is_hung = self.busy_since.is_some_and(|since| sink.now.boot.since(since) >= HUNG);
            self.problems.update(is_hung.then(|| problem.clone()), labels, sink);
            self.is_failing |= self.problems.is_failing();
        }
        has_more
    }
}

fn report(settings: &FileSettings) -> (Labels, Problem) {
    let globs: Vec<&str> = settings.globs.iter().map(Glob::as_str).collect();
    (settings.labels.clone(), Problem::hung(&globs.join("` or `"), HUNG))
}

/// All file sources.
#[derive(Default)]
pub(super) struct Files {
    slots: Vec<Slot>,
    worker: Option<Worker>,
    open_max: usize,
    cpu_ns: Arc<AtomicU64>,
}

impl Files {
    pub(super) fn configure(&mut self, sources: Vec<FileSettings>, positions: &Positions) {
        // Half of the descriptors are left for sampling and connections.
        let descriptors = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
        let descriptors = descriptors.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
        self.open_max = descriptors / 2 / sources.len().max(1);

        // It has the former redaction.
        self.worker = None;
        for slot in &mut self.slots {
            slot.report = None;
            slot.change = Some(Change::Disable);
        }

        for new in sources {
            match self.slots.iter_mut().find(|slot| slot.name == new.name) {
                Some(slot) => {
                    slot.report = Some(report(&new));
                    slot.change = Some(Change::Configure(Box::new(new)));
                }
                None => self.slots.push(Slot::new(new, positions)),
            }
        }
    }

    /// Gives a turn to each source that is not busy. Returns whether more may be waiting.
    pub(super) fn read(&mut self, sink: &mut Sink) -> bool {
        let tasks: Vec<_> = self.slots.iter_mut().filter_map(|slot| slot.prepare(self.open_max)).collect();
        let count = tasks.len();
        let mut wait = TURN_WAIT;
        let round = Arc::new(Round::new(tasks, sink));
        for _ in 0..count {
            let worker = self.worker.take().or_else(|| Worker::start(sink.fork(), self.cpu_ns.clone()).ok());
            let Some(worker) = worker else {
                // At the limit of threads, a possible hang is better than reading nothing.
                round.run(&mut Vec::new(), &mut sink.fork());
                break;
            };
            if worker.finish(&round, wait) {
                self.worker = Some(worker);
                break;
            }
            // Many sources may share the mount.
            wait = (wait / 2).max(TURN_WAIT / 16);
        }

        round.close();
        let mut has_more = false;
        for slot in &mut self.slots {
            has_more |= slot.collect(sink);
        }
        has_more
    }

    pub(super) fn enabled(&self) -> impl Iterator<Item = &Slot> {
        self.slots.iter().filter(|slot| slot.report.is_some())
    }

    pub(super) fn cpu_time(&self) -> Duration {
        Duration::from_nanos(self.cpu_ns.load(Ordering::Relaxed))
    }

    #[cfg(test)]
    pub(super) fn warnings(&self) -> Vec<&'static str> {
        self.slots.iter().flat_map(|slot| slot.task.lock().unwrap().source.warned.clone()).collect()
    }
}
