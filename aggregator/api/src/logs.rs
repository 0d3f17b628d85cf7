//! Runs log queries for Loki's HTTP API and for `LogService`.
//!
//! ```text
//!   request ─► scheduler ─► worker thread: LogQL over a snapshot of the store ─► response
//!   tail    ─► the newest stored lines, as above ─► each committed batch ─► filter ─► update
//! ```
//!
//! Log queries have their own scheduler, so a long search never holds a permit that a metrics query is waiting for. The
//! limits and the memory budget are those of metrics queries.

mod cached;
mod pager;
mod patterns;
mod stream_set;
mod tail;

pub(crate) use pager::{Extent, MESSAGE_BYTES, Pager, line_bytes, split};
pub(crate) use patterns::Counting;
pub(crate) use stream_set::StreamSet;
pub(crate) use tail::{TailEnd, TailRequest, TailUpdate};

use crate::http::envelope::{Failure, FailureKind};
use crate::prometheus::Prometheus;
use crate::response_memory::Reservation;
use crate::scheduler::{Scheduler, Weight};
use cached::CachingEvaluator;
use quorate_common::clock::Clock;
use quorate_common::shutdown::Shutdown;
use quorate_limits::{Current, Reason, Refusals, Slots};
use quorate_logql::{MetricQuery, Query, Warning, gap_warning_details};
use quorate_logs::{LogSource, ScanStats};
use quorate_logstore::LogStore;
use quorate_promql::{Answer, Budget, Error, Options, Overrun, Stop};
use std::sync::Arc;
use tokio::sync::Semaphore;

pub(crate) const MILLI_NS: i64 = 1_000_000;
pub(crate) const SECOND_NS: i64 = 1000 * MILLI_NS;
pub(crate) const HOUR_NS: i64 = 3600 * SECOND_NS;
/// The number of lines returned when a request sets no limit.
pub(crate) const LIMIT_DEFAULT: usize = 100;

/// The log API. Clones share the limits.
#[derive(Clone)]
pub struct Logs {
    pub(crate) store: Arc<LogStore>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) limits: Current,
    pub(crate) refusals: Refusals,
    pub(crate) shutdown: Shutdown,
    /// One permit for each open `QueryLogs` stream.
    pub(crate) query_streams: Slots,
    metrics: Prometheus,
    scheduler: Scheduler,
    tails: Slots,
    /// Limits the blocking threads that filter lines for tails.
    tail_filters: Arc<Semaphore>,
}

impl Logs {
    /// Creates the API over a store. Queries share the memory budget of `metrics`.
    pub fn new(
        (store, metrics): (Arc<LogStore>, Prometheus),
        clock: Arc<dyn Clock>,
        (limits, refusals): (Current, Refusals),
        shutdown: Shutdown,
    ) -> Logs {
        Logs {
            scheduler: Scheduler::new(limits.clone(), refusals.clone()),
            store,
            clock,
            limits,
            refusals,
            shutdown,
            metrics,
            query_streams: Slots::default(),
            tails: Slots::default(),
            tail_filters: Arc::new(Semaphore::new(tail::FILTER_THREADS)),
        }
    }

    pub(crate) fn now_ns(&self) -> i64 {
        self.clock.now().wall.0
    }

    /// Runs blocking work within the query limits. Dropping the future cancels it.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        weight: Weight,
        work: impl FnOnce(&mut Budget<'_>) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Failure> {
        let limits = self.metrics.limits();
        let share = self.metrics.share();
        let refusals = self.refusals.clone();
        let job = move |stop: &dyn Fn() -> Option<Stop>| {
            work(&mut Budget::new(limits, stop).sharing(&share)).map_err(|error| {
                let is_large = matches!(&error, Error::Overrun(cause) if !matches!(cause, Overrun::Stop(_)));
                refusals.count(Reason::QuerySize, is_large.into());
                failure(&error)
            })
        };
        self.scheduler.run(weight, None, job).await
    }

    /// Counts a result that waits for its client towards the memory limit.
    pub(crate) fn reserve(&self, bytes: usize) -> Result<Reservation, Failure> {
        self.metrics.response_memory().reserve(bytes)
    }

    /// Parses a query on a worker thread.
    pub(crate) async fn parse(&self, text: String) -> Result<Query, Failure> {
        self.run(Weight::Light, move |_| parse(&text)).await
    }

    /// Like `run`, over a snapshot of the store.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        weight: Weight,
        work: impl FnOnce(&dyn LogSource, &mut Budget<'_>) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Failure> {
        let snapshot = self.store.snapshot();
        self.run(weight, move |budget| work(&snapshot, budget)).await
    }

    /// Evaluates a metric query. `encode` runs on the query's thread, and gets all warnings apart from the stats.
    pub(crate) async fn evaluate<T: Send + 'static>(
        &self,
        query: MetricQuery,
        options: Options,
        encode: impl FnOnce(Answer, ScanStats, Vec<Warning>, &mut Budget<'_>) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Failure> {
        let [start_ns, end_ns] =
            [options.grid.start_ms, options.grid.end_ms()].map(|ms| ms.saturating_mul(MILLI_NS));

        let range = start_ns.saturating_sub(query.lookback_ns())..end_ns.saturating_add(1);
        let weight = Weight::of(range.end.saturating_sub(range.start) / MILLI_NS);
        let query = query.with_helper();
        let evaluator =
            CachingEvaluator { cache: self.metrics.results.clone(), limits: self.metrics.limits() };

        let snapshot = self.store.snapshot();
        self.run(weight, move |budget| {
            let (answer, mut stats) = evaluator.evaluate(&query, &snapshot, options, budget)?;
            let mut warnings: Vec<Warning> = stats.warnings.drain(..).map(Warning::from).collect();
            warnings.extend(gap_warning_details(&query.selectors(), &snapshot, range));
            encode(answer, stats, warnings, budget)
        })
        .await
    }
}

/// Parses a query. Compiling its regular expressions can take too long for an async thread.
pub(crate) fn parse(text: &str) -> Result<Query, Error> {
    if text.trim().is_empty() {
        let text = r#"the query is missing: send LogQL, such as {node="n1"} |= "timeout""#;
        return Err(Error::Parse(text.to_owned()));
    }
    Query::parse(text)
}

fn failure(error: &Error) -> Failure {
    let (kind, text) = match error {
        Error::Parse(_) | Error::Unsupported(_) => (FailureKind::BadData, error.to_string()),
        Error::Evaluate(_) => (FailureKind::Execution, error.to_string()),
        Error::Overrun(Overrun::Stop(Stop::Deadline)) => (FailureKind::Timeout, error.to_string()),
        Error::Overrun(Overrun::Stop(Stop::Cancelled)) => (FailureKind::Canceled, error.to_string()),
        Error::Overrun(Overrun::Memory(_)) => (FailureKind::Unavailable, error.to_string()),
        Error::Overrun(_) => (FailureKind::Execution, format!("{error}: narrow the query or its time range")),
        Error::Source(cause) => (FailureKind::Internal, format!("failed to read logs: {cause}")),
    };
    Failure::new(kind, text)
}
