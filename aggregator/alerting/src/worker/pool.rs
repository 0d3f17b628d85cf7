//! The threads that evaluate rules, and the assignment of jobs to them.

use super::{Job, Outcome, StopOnPanic, WorkerContext, reads_logs, run};
use crate::health_series::DataSource;
use crate::log_eval::Logs;
use std::io;
use tokio::sync::mpsc;

/// The data source of each thread.
const THREADS: [DataSource; 5] =
    [DataSource::Verdicts, DataSource::History, DataSource::History, DataSource::Logs, DataSource::Logs];

/// The worker pool.
pub struct Workers {
    workers: Vec<Worker>,
}

/// One thread.
struct Worker {
    source: DataSource,
    jobs: mpsc::Sender<Job>,
    is_busy: bool,
    /// The group of its latest job.
    group: Option<usize>,
}

impl Workers {
    /// Starts the threads.
    ///
    /// # Errors
    /// A thread cannot be spawned.
    pub fn start(tools: &WorkerContext) -> io::Result<(Workers, mpsc::Receiver<Outcome>)> {
        Workers::start_with_logs(tools, &Logs::default())
    }

    /// Starts the threads, with the logs that log rules read.
    pub(crate) fn start_with_logs(
        tools: &WorkerContext,
        logs: &Logs,
    ) -> io::Result<(Workers, mpsc::Receiver<Outcome>)> {
        let (outcomes, inbox) = mpsc::channel(THREADS.len());
        let start = |(worker, source)| {
            let (jobs, queue) = mpsc::channel(1);
            let (tools, logs, outcomes) = (tools.clone(), logs.clone(), outcomes.clone());
            let work = move || work(worker, (&tools, &logs), queue, &outcomes);
            std::thread::Builder::new().name(format!("rules-{worker}")).spawn(work)?;
            Ok(Worker { source, jobs, is_busy: false, group: None })
        };
        let workers = THREADS.into_iter().enumerate().map(start).collect::<io::Result<_>>()?;
        Ok((Workers { workers }, inbox))
    }

    /// Assigns a job to an idle worker. Returns false if there is none.
    pub fn give(&mut self, job: Job) -> bool {
        let source = match job.group {
            None => DataSource::Verdicts,
            Some(_) if reads_logs(&job.rules) => DataSource::Logs,
            Some(_) => DataSource::History,
        };
        let mut fitting = self.workers.iter_mut().filter(|worker| worker.source == source);
        let Some(worker) = fitting.find(|worker| !worker.is_busy) else { return false };
        worker.group = job.group;
        worker.is_busy = worker.jobs.try_send(job).is_ok();
        worker.is_busy
    }

    /// Whether a worker is evaluating this group.
    pub fn has(&self, group: usize) -> bool {
        self.workers.iter().any(|worker| worker.is_busy && worker.group == Some(group))
    }

    /// Whether a worker for stored series is idle.
    pub fn has_reader(&self) -> bool {
        self.has_idle(DataSource::History)
    }

    /// Whether a worker for a data source is idle.
    pub(crate) fn has_idle(&self, source: DataSource) -> bool {
        self.workers.iter().any(|worker| worker.source == source && !worker.is_busy)
    }

    /// Marks a worker as idle.
    pub fn done(&mut self, worker: usize) {
        if let Some(worker) = self.workers.get_mut(worker) {
            worker.is_busy = false;
        }
    }
}

fn work(
    worker: usize,
    (tools, logs): (&WorkerContext, &Logs),
    mut jobs: mpsc::Receiver<Job>,
    outcomes: &mpsc::Sender<Outcome>,
) {
    let _stop = StopOnPanic(&tools.shutdown);
    while let Some(mut job) = jobs.blocking_recv() {
        let found = run(&mut job, tools, logs);
        if outcomes.blocking_send(Outcome { worker, job, found }).is_err() {
            return;
        }
    }
}
