//! Runs the jobs of the current configuration.
//!
//! Scrapes have a runtime of their own, which starts with the first job. Parsing a large body or reading a hung disk
//! therefore cannot delay heartbeats or use up the program's blocking threads.

use crate::config::Jobs;
use crate::config::job::Job;
use crate::packed::{PackableSeries, PackedAppender, PackedSink};
use crate::pool::Pool;
use crate::problems::{self, Errors};
use crate::report::TargetReport;
use crate::timestamps::TimestampedSink;
use quorate_common::appender::{AppendError, Appendable, SeriesList};
use quorate_common::catalog::SCRAPE_JOB_ERRORS;
use quorate_common::clock::Clock;
use quorate_common::records::Records;
use quorate_common::shutdown::Shutdown;
use quorate_probe::client::Refusals;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Where samples and target states go.
#[derive(Clone)]
pub struct Destination {
    /// Takes the samples.
    pub samples: Arc<dyn Appendable>,
    /// Returns the series quota of `samples` and the setting that raises it, so that a scrape can stop early.
    pub quota: Arc<dyn Fn() -> (usize, &'static str) + Send + Sync>,
    /// Takes the records of [`crate::report`].
    pub reported: Records,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// The program's shutdown.
    pub shutdown: Shutdown,
}

/// Scrapes all jobs.
pub struct Scraper {
    destination: Destination,
    sinks: Sinks,
    pools: BTreeMap<String, watch::Sender<Arc<Job>>>,
    tasks: JoinSet<()>,
    errors: watch::Sender<Errors>,
    started: u64,
    threads: usize,
    runtime: Option<Runtime>,
}

/// What the program accepts from scrapes besides [`Destination::samples`].
#[derive(Clone)]
pub(crate) struct Sinks {
    pub refusals: Refusals,
    pub timestamped: Option<Arc<dyn TimestampedSink>>,
    pub packed: Option<Arc<dyn PackedSink>>,
}

/// An appender that writes no stale markers at shutdown: a restart must not resolve alerts.
pub(crate) struct SourceAppender(Option<Box<dyn PackedAppender>>, Shutdown);

impl Scraper {
    /// A scraper that uses at most this many threads.
    pub fn new(destination: Destination, threads: usize) -> Scraper {
        Scraper {
            destination,
            sinks: Sinks { refusals: Refusals::of_process().clone(), timestamped: None, packed: None },
            pools: BTreeMap::new(),
            tasks: JoinSet::new(),
            errors: watch::Sender::default(),
            started: 0,
            threads,
            runtime: None,
        }
    }

    /// Stores samples that have a timestamp in `sink`. Without one, they get the time of their scrape.
    pub fn with_timestamps(mut self, sink: Arc<dyn TimestampedSink>) -> Scraper {
        self.sinks.timestamped = Some(sink);
        self
    }

    /// Packs the series of targets between scrapes, and stores their samples in `sink`. It must share the quota of the
    /// destination.
    pub fn with_packing(mut self, sink: Arc<dyn PackedSink>) -> Scraper {
        self.sinks.packed = Some(sink);
        self
    }

    /// Reports the servers that its collectors find to refuse clients to `refusals`, which fails their checks.
    pub fn with_refusals(mut self, refusals: Refusals) -> Scraper {
        self.sinks.refusals = refusals;
        self
    }

    /// Follows the jobs that `jobs_of` finds in each configuration, until shutdown.
    pub async fn run<T>(mut self, mut configs: watch::Receiver<T>, jobs_of: impl Fn(&T) -> Arc<Jobs>) {
        let mut export = std::pin::pin!(problems::export(self.destination.clone(), self.errors.subscribe()));
        loop {
            let jobs = jobs_of(&configs.borrow_and_update());
            self.apply(&jobs);
            tokio::select! {
                Ok(()) = configs.changed() => {}
                never = &mut export => match never {},
                () = propagate_panic(&mut self.tasks) => {}
                () = self.destination.shutdown.asked() => return,
            }
        }
    }

    fn apply(&mut self, jobs: &Jobs) {
        for note in jobs.notes() {
            tracing::info!(note, "scrape configuration");
        }

        for warning in &jobs.missing_files {
            tracing::warn!(warning, "a file of the scrape configuration is missing");
        }

        let mut invalid = Vec::new();
        for ((name, _), error) in jobs.invalid.iter().zip(jobs.warnings()) {
            tracing::error!(class = "failure", error, "invalid scrape job");
            invalid.push((invalid.len().to_string(), TargetReport::invalid(name, error)));
        }

        self.destination
            .reported
            .replace("invalid/", invalid.iter().map(|(id, report)| (id.as_str(), report)));
        let names = problems::jobs_of(&SCRAPE_JOB_ERRORS, invalid.iter().map(|(_, report)| report));
        self.errors.send_modify(|errors| drop(errors.insert(None, names)));

        // A job that became invalid keeps its previous settings.
        let names =
            || jobs.valid.iter().map(|job| &job.name).chain(jobs.invalid.iter().map(|(name, _)| name));
        self.pools.retain(|name, _| names().any(|kept| kept == name));

        for job in &jobs.valid {
            match self.pools.get(&job.name) {
                Some(pool) if *pool.borrow() == *job => {}
                Some(pool) => drop(pool.send_replace(job.clone())),
                None => {
                    if let Err(error) = self.start(job) {
                        tracing::error!(class = "failure", job = job.name, %error, "failed to start scraping");
                    }
                }
            }
        }
    }

    fn start(&mut self, job: &Arc<Job>) -> std::io::Result<()> {
        let runtime = match &mut self.runtime {
            Some(runtime) => runtime,
            none => none.insert(
                Builder::new_multi_thread()
                    .worker_threads(self.threads)
                    .thread_name("scrape")
                    .enable_all()
                    .build()?,
            ),
        };

        self.started += 1;
        let (sender, updates) = watch::channel(job.clone());
        let pool = Pool::new(self.started, self.destination.clone(), self.sinks.clone(), self.errors.clone());
        self.tasks.spawn_on(pool.run(updates), runtime.handle());
        self.pools.insert(job.name.clone(), sender);
        Ok(())
    }
}

impl Drop for Scraper {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl Destination {
    pub(crate) fn appender(&self, interval: Duration) -> SourceAppender {
        SourceAppender(Some(Box::new(self.samples.appender(interval))), self.shutdown.clone())
    }

    pub(crate) fn packed_appender(&self, sink: &dyn PackedSink, interval: Duration) -> SourceAppender {
        SourceAppender(Some(sink.packed_appender(interval)), self.shutdown.clone())
    }
}

impl SourceAppender {
    pub(crate) fn append(&mut self, series: &SeriesList, values: &[f64]) -> Result<(), AppendError> {
        self.append_packed(&series.clone().into(), values)
    }

    pub(crate) fn append_packed(
        &mut self,
        series: &PackableSeries,
        values: &[f64],
    ) -> Result<(), AppendError> {
        let open = if self.1.is_asked() { None } else { self.0.as_mut() };
        open.map_or(Ok(()), |appender| appender.append_packed(series, values))
    }
}

impl Drop for SourceAppender {
    fn drop(&mut self) {
        if self.1.is_asked() {
            std::mem::forget(self.0.take());
        }
    }
}

/// Collects finished tasks and never returns. A panic stops the program, because a dead loop would report nothing.
pub(crate) async fn propagate_panic(tasks: &mut JoinSet<()>) {
    while let Some(ended) = tasks.join_next().await {
        if let Err(Ok(panic)) = ended.map_err(tokio::task::JoinError::try_into_panic) {
            std::panic::resume_unwind(panic);
        }
    }
    std::future::pending().await
}
