//! The query scheduler. Light queries and heavy queries have separate permits (fewer for heavy ones), so heavy queries
//! never block light ones. A query stops at its deadline or when the client disconnects.
//!
//! ```text
//!   query ─ wait ─► permit ─► worker thread ─► response
//!            │                 │ ▲
//!            └ timeout: 503    │ └ polled regularly: past deadline? client gone? running long? then lower priority
//!                              └ holds its permit until it notices the cancellation
//! ```

mod cpu_budget;
mod slow_lane;
mod worker;

use crate::http::envelope::{Failure, FailureKind};
use cpu_budget::CpuBudget;
use quorate_limits::{Current, Reason, Refusals, millis};
use quorate_promql::Stop;
use slow_lane::SlowLane;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::timeout;
use worker::Workers;

/// How much a query reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Weight {
    /// A short time range.
    Light,
    /// A short range, but it scans all series or was slow last time, so it starts at low priority.
    Doubtful,
    /// Many hours.
    Heavy,
}

/// A query that spans more than this is heavy.
const LIGHT_MS_MAX: i64 = 6 * 3_600_000;

impl Weight {
    /// Classifies a query by the time span it reads from each series.
    pub(crate) fn of(span_ms: i64) -> Weight {
        if span_ms > LIGHT_MS_MAX { Weight::Heavy } else { Weight::Light }
    }
}

/// Schedules waiting and running queries.
#[derive(Clone)]
pub(crate) struct Scheduler {
    limits: Current,
    refusals: Refusals,
    light: ResizableSemaphore,
    heavy: ResizableSemaphore,
    long: Arc<SlowLane>,
    workers: Workers,
}

impl Scheduler {
    /// Creates an idle scheduler.
    pub(crate) fn new(limits: Current, refusals: Refusals) -> Scheduler {
        let (light, heavy, long, workers) = Default::default();
        Scheduler { limits, refusals, light, heavy, long, workers }
    }

    /// Waits for a permit and runs `work` on a worker thread. `limit` can shorten the deadline.
    ///
    /// # Errors
    /// The wait or the query timed out, or `work` failed.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        weight: Weight,
        limit: Option<Duration>,
        work: impl FnOnce(&dyn Fn() -> Option<Stop>) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let limits = self.limits.borrow().query;
        let most = millis(limits.deadline_ms_max);
        let limit = limit.map_or(most, |limit| limit.min(most));
        let turn = match weight {
            Weight::Light | Weight::Doubtful => self.light.take(limits.light_at_once_max),
            Weight::Heavy => self.heavy.take(limits.heavy_at_once_max),
        };
        let turn = timeout(limit.min(millis(limits.wait_ms_max)), turn).await.ok().flatten();
        let turn = turn.ok_or_else(|| self.late(Reason::Queries, "query timed out in query queue"))?;
        let outcome = timeout(limit, self.on_thread(weight, turn, work)).await;
        outcome.unwrap_or_else(|_| Err(self.late(Reason::Deadline, &Stop::Deadline.to_string())))
    }

    async fn on_thread<T: Send + 'static>(
        &self,
        weight: Weight,
        turn: OwnedSemaphorePermit,
        work: impl FnOnce(&dyn Fn() -> Option<Stop>) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let (answer, answered) = oneshot::channel();
        let is_left = Arc::new(AtomicBool::default());
        let long = self.long.clone();
        let _watched = CancelOnDrop(is_left.clone());

        let job = move || {
            let pace = CpuBudget::begin(weight, turn, &long, &is_left);
            let outcome = work(&|| pace.look());
            // Sending fails only if the client is gone.
            answer.send(outcome).ok();
            pace.is_untouched()
        };

        let failed = |error: &dyn std::fmt::Display| {
            Err(Failure::new(FailureKind::Internal, format!("query failed: {error}")))
        };
        match self.workers.run(Box::new(job)) {
            Ok(()) => answered.await.unwrap_or_else(|error| failed(&error)),
            Err(error) => failed(&error),
        }
    }

    fn late(&self, reason: Reason, text: &str) -> Failure {
        self.refusals.count(reason, 1);
        Failure::new(FailureKind::Timeout, text)
    }

    /// The rejection counters.
    pub(crate) fn refusals(&self) -> Refusals {
        self.refusals.clone()
    }
}

/// A resizable semaphore.
#[derive(Clone)]
struct ResizableSemaphore {
    turns: Arc<Semaphore>,
    /// Total number of permits, including those in use.
    count: Arc<Mutex<usize>>,
}

impl Default for ResizableSemaphore {
    fn default() -> ResizableSemaphore {
        ResizableSemaphore { turns: Arc::new(Semaphore::new(0)), count: Arc::default() }
    }
}

impl ResizableSemaphore {
    /// Waits for a permit. The semaphore is never closed.
    async fn take(&self, max: u32) -> Option<OwnedSemaphorePermit> {
        self.resize(max as usize);
        self.turns.clone().acquire_owned().await.ok()
    }

    /// Shrinking takes effect as permits are returned.
    fn resize(&self, max: usize) {
        let mut count = self.count.lock().unwrap_or_else(PoisonError::into_inner);
        if *count < max {
            self.turns.add_permits(max - *count);
            *count = max;
        } else {
            *count -= self.turns.forget_permits(*count - max);
        }
    }
}

/// On drop, signals the worker that the client has stopped waiting.
struct CancelOnDrop(Arc<AtomicBool>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
