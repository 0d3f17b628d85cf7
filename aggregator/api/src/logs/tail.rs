//! Live tail: the newest stored lines of a log query, then each new line as it is committed.
//!
//! ```text
//!   subscribe ─┬─ snapshot ─► newest lines, oldest first ───────────────────┐
//!              └─ batches ──► filter on a blocking thread ──────────────────┴─► updates
//!                    └─ the client fell behind ─► the next update is marked as skipped
//! ```
//!
//! A tail does no work until its client reads, so a slow client costs no memory and never delays the store.

use super::{Extent, Logs, MESSAGE_BYTES, Pager, line_bytes, split};
use crate::http::envelope::{Failure, FailureKind};
use crate::response_memory::Reservation;
use futures_util::stream::{self, BoxStream, StreamExt};
use quorate_identity::close_reason::Ending;
use quorate_limits::{Reason, Slot};
use quorate_logql::{Line, LogQuery, Query, Warning};
use quorate_logs::{Batch, Direction};
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

/// Blocking threads for all tails together.
pub(super) const FILTER_THREADS: usize = 2;
/// Maximum number of tails, unless `limits.call.watchers_max` is lower. Each filters every batch.
const TAILS_MAX: u32 = 128;
/// Maximum size of the stored lines that a tail begins with.
const HISTORY_BYTES_MAX: usize = 16 << 20;

pub(crate) struct TailRequest {
    pub query: Query,
    /// The stored lines to begin with are no older than this.
    pub start_ns: i64,
    /// Maximum number of stored lines to begin with.
    pub limit: usize,
    /// How long new lines are held back, so that they can be sorted by time.
    pub delay: Duration,
}

/// One message for the client.
#[derive(Default)]
pub(crate) struct TailUpdate {
    pub lines: Vec<Line>,
    pub warnings: Vec<Warning>,
    /// Whether batches were skipped before these lines.
    pub is_skipped: bool,
}

/// Why the server ends a tail.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TailEnd {
    #[error("{0}")]
    Credential(Arc<str>),
    #[error("the aggregator is shutting down")]
    Shutdown,
    #[error("failed to filter log lines, see the aggregator's log")]
    Failed,
}

struct Tail {
    logs: Logs,
    query: Arc<LogQuery>,
    delay: Duration,
    batches: Receiver<Arc<Batch>>,
    is_skipped: bool,
    ready: VecDeque<TailUpdate>,
    /// For the lines in `ready`.
    reservation: Reservation,
    _slot: Slot,
}

impl Logs {
    /// Starts a tail. Its first update is ready at once, and may have no lines.
    pub(crate) async fn tail(
        &self,
        request: TailRequest,
        ending: Ending,
    ) -> Result<BoxStream<'static, Result<TailUpdate, TailEnd>>, Failure> {
        let Query::Logs(query) = request.query else {
            return Err(Failure::bad("only a log query can be tailed, not a metric query"));
        };

        let max = self.limits.borrow().call.watchers_max.min(TAILS_MAX);
        let slot = self.tails.take(max).ok_or_else(|| {
            self.refusals.count(Reason::Watchers, 1);
            Failure::new(FailureKind::TooMuch, format!("too many live tails, the limit is {max}"))
        })?;
        let query = Arc::new(query);
        let (snapshot, batches) = self.store.subscribe();

        // The range has no end, because a stored line with a time in the future is not in any later batch.
        let extent = Extent {
            range: request.start_ns..i64::MAX,
            direction: Direction::Backward,
            limit: request.limit,
        };
        let ready = history(Pager::new(self, query.clone(), snapshot, extent)).await?;

        let logs = self.clone();
        let delay = request.delay;
        let reservation =
            self.reserve(ready.iter().flat_map(|update| &update.lines).map(line_bytes).sum())?;
        let tail = Tail { logs, query, delay, batches, is_skipped: false, ready, reservation, _slot: slot };
        let updates = stream::unfold(Some((tail, ending)), |state| async move {
            let (mut tail, ending) = state?;
            let shutdown = tail.logs.shutdown.clone();
            let update = tokio::select! {
                biased;
                () = shutdown.asked() => Err(TailEnd::Shutdown),
                reason = ending.reason() => Err(TailEnd::Credential(reason)),
                update = tail.next() => update,
            };
            let state = update.is_ok().then_some((tail, ending));
            Some((update, state))
        });
        Ok(updates.boxed())
    }
}

/// Reads the newest stored lines, and returns them oldest first.
async fn history(mut pager: Pager) -> Result<VecDeque<TailUpdate>, Failure> {
    let mut lines = Vec::new();
    let mut bytes = 0;
    while let Some(page) = pager.next().await? {
        lines.extend(page.into_iter().take_while(|line| {
            bytes += line_bytes(line);
            bytes <= HISTORY_BYTES_MAX
        }));
        if bytes > HISTORY_BYTES_MAX {
            let count = lines.len();
            let mib = HISTORY_BYTES_MAX >> 20;
            let text = format!("the tail begins with {count} lines ({mib} MiB); use a query for older ones");
            pager.warnings.push(text.into());
            break;
        }
    }

    lines.reverse();
    Ok(updates(TailUpdate { lines, warnings: pager.warnings, is_skipped: false }))
}

/// Splits an update into at least one message.
fn updates(mut first: TailUpdate) -> VecDeque<TailUpdate> {
    let mut messages = split(std::mem::take(&mut first.lines), line_bytes);
    first.lines = messages.next().unwrap_or_default();
    let rest = messages.map(|lines| TailUpdate { lines, ..TailUpdate::default() });
    std::iter::once(first).chain(rest).collect()
}

impl Tail {
    async fn next(&mut self) -> Result<TailUpdate, TailEnd> {
        if self.ready.is_empty() {
            self.reservation = Reservation::default();
            let mut update = self.collect().await?;
            match self.logs.reserve(update.lines.iter().map(line_bytes).sum()) {
                Ok(reservation) => self.reservation = reservation,
                Err(_) => update = TailUpdate { is_skipped: true, ..TailUpdate::default() },
            }
            self.ready = updates(update);
        }
        Ok(self.ready.pop_front().unwrap_or_default())
    }

    /// Waits for new lines, and collects further ones until the delay has passed or a message is full.
    async fn collect(&mut self) -> Result<TailUpdate, TailEnd> {
        let mut lines = Vec::new();
        while lines.is_empty() && !self.is_skipped {
            let received = self.batches.recv().await;
            lines = self.filter(received).await?;
        }

        let is_skipped = std::mem::take(&mut self.is_skipped);
        let mut bytes: usize = lines.iter().map(line_bytes).sum();
        let mut delay = pin!(tokio::time::sleep(self.delay));
        while bytes < MESSAGE_BYTES && !self.is_skipped {
            let received = tokio::select! {
                biased;
                () = &mut delay => break,
                received = self.batches.recv() => received,
            };
            let more = self.filter(received).await?;
            bytes += more.iter().map(line_bytes).sum::<usize>();
            lines.extend(more);
        }

        if !self.delay.is_zero() {
            lines.sort_by_key(|line| line.at_ns);
        }

        Ok(TailUpdate { lines, warnings: Vec::new(), is_skipped })
    }

    /// Returns the matching lines of a batch, or records that batches were skipped.
    async fn filter(&mut self, received: Result<Arc<Batch>, RecvError>) -> Result<Vec<Line>, TailEnd> {
        let batch = match received {
            Ok(batch) if batch.streams().iter().any(|labels| self.query.selector().matches(labels)) => batch,
            Ok(_) => return Ok(Vec::new()),
            Err(RecvError::Lagged(batches)) => {
                self.logs.refusals.count(Reason::UpdatesMissed, batches);
                self.is_skipped = true;
                return Ok(Vec::new());
            }
            Err(RecvError::Closed) => return Err(TailEnd::Shutdown),
        };

        let permit = self.logs.tail_filters.clone().acquire_owned().await.map_err(|_| TailEnd::Failed)?;
        let query = self.query.clone();
        let filtered = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            query.filter(&batch)
        });
        filtered.await.map_err(|_| TailEnd::Failed)
    }
}
