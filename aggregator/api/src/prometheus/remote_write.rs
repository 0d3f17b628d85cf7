//! Receives Prometheus remote write, versions 1.0 and 2.0.
//!
//! ```text
//!   reserve memory ─→ body ─ protocol? ─→ permit ─→ decompress, decode ─→ admission ─→ durable? ─→ 204
//!        503                    415         503          413 400           400 503       └ 503, sender retries
//! ```
//!
//! 204 means that every sample is on disk. Other responses report the number of written samples in their headers, and
//! the error names the first rejected sample. After a 503 the sender retries; samples that were already stored are
//! recognized and remain stored.

mod histogram;
pub(crate) mod message;
mod protocol;
mod series;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use histogram::convert_alone;

use crate::http::envelope::{Failure, FailureKind};
use axum::Extension;
use axum::Router;
use axum::body::{Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use message::{Content, ReadError, Written};
use protocol::Protocol;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::error::chain;
use quorate_identity::auth_cache::Principal;
use quorate_ingest::samples::{Intake, Outcome, Refusal, WriteSettings};
use quorate_limits::{Current, Reason, Refusals};
use quorate_tsdb::owner::Writer;
use quorate_tsdb::{CommitId, Commits};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::timeout;

/// The remote-write endpoints.
pub const PATHS: [&str; 2] = ["/api/v1/write", "/prometheus/api/v1/write"];
/// Memory budget for buffered bodies, in KiB: the largest allowed `limits.http.body_bytes_max`. Further bodies stay
/// unread. The budget counts bytes rather than requests, so that a slow sender does not block small requests.
const ROOM_KIB: u32 = 64 * 1024;
/// Maximum number of requests decoded concurrently. Each takes a thread and up to a few hundred megabytes.
const TURNS: usize = 2;
/// Timeout for each of the three waits: memory, permit and commit. Senders time out after 30 seconds.
const PATIENCE: Duration = Duration::from_secs(10);
/// The `Retry-After` value, in seconds.
const AGAIN_S: &str = "5";
const NOTHING: Written = Written { samples: 0, histograms: 0 };

/// The remote-write receiver.
#[derive(Clone)]
pub struct Writes {
    intake: Arc<Intake>,
    commits: watch::Receiver<Commits>,
    clock: Arc<dyn Clock>,
    limits: Current,
    refusals: Refusals,
    room: Arc<Semaphore>,
    turns: Arc<Semaphore>,
    commit_timeout: Duration,
}

impl Writes {
    /// Creates the receiver. `commits` reports the store's commit progress.
    pub fn new(
        (intake, commits): (Arc<Intake>, watch::Receiver<Commits>),
        clock: Arc<dyn Clock>,
        (limits, refusals): (Current, Refusals),
    ) -> Writes {
        let room = Arc::new(Semaphore::new(ROOM_KIB as usize));
        let turns = Arc::new(Semaphore::new(TURNS));
        Writes { intake, commits, clock, limits, refusals, room, turns, commit_timeout: PATIENCE }
    }

    /// Builds the router. It relies on the HTTP server for authorization.
    pub fn router(self) -> Router {
        let route = |router: Router<Writes>, path| router.route(path, post(Writes::take));
        PATHS.into_iter().fold(Router::new(), route).with_state(self)
    }

    async fn take(
        State(writes): State<Writes>,
        Extension(principal): Extension<Principal>,
        request: Request,
    ) -> Response {
        let (head, body) = request.into_parts();
        let length = http_body::Body::size_hint(&body).upper();
        let Some(room) = writes.room(length).await else {
            return answer(
                StatusCode::SERVICE_UNAVAILABLE,
                "remote-write buffer is full".to_owned(),
                NOTHING,
            );
        };

        // The HTTP server enforces the body limits and reports violations itself.
        let Ok(body) = to_bytes(body, usize::MAX).await else {
            return answer(StatusCode::BAD_REQUEST, "the body is incomplete".to_owned(), NOTHING);
        };

        let protocol = match Protocol::of(&head.headers, &body) {
            Ok(protocol) => protocol,
            Err(foreign) => return answer(StatusCode::UNSUPPORTED_MEDIA_TYPE, foreign.to_string(), NOTHING),
        };
        let answer = match writes.store(Writer::caller(&principal.name), protocol, body, room).await {
            Ok(Some((outcome, written, error))) => writes.log_outcome(&outcome, written, error.as_ref()),
            Ok(None) => not_stored(),
            Err(text) => return answer(StatusCode::SERVICE_UNAVAILABLE, text, NOTHING),
        };
        if answer.status().is_server_error() {
            let again = move || writes.intake.expect_again(&Writer::caller(&principal.name));
            tokio::task::spawn_blocking(again).await.ok();
        }
        answer
    }

    /// Reserves memory for a body. One of unknown length reserves the maximum body size.
    async fn room(&self, length: Option<u64>) -> Option<OwnedSemaphorePermit> {
        let max = self.limits.borrow().http.body_bytes_max;
        let length = length.and_then(|length| u32::try_from(length).ok()).unwrap_or(max);
        let room = self.room.clone().acquire_many_owned(length.div_ceil(1024).min(ROOM_KIB));
        timeout(PATIENCE, room).await.ok().and_then(Result::ok)
    }

    /// Waits for a permit, then decodes and commits the request on the blocking pool. Returns `None` if its samples
    /// may not be durable.
    async fn store(
        &self,
        writer: Writer,
        protocol: Protocol,
        body: Bytes,
        room: OwnedSemaphorePermit,
    ) -> Result<Option<(Outcome, Written, Option<ReadError>)>, String> {
        let turn = timeout(PATIENCE, self.turns.clone().acquire_owned()).await.ok().and_then(Result::ok);
        let turn = turn.ok_or_else(|| "too many concurrent remote-write requests".to_owned())?;
        let series_max = self.limits.borrow().http.series_per_token_max as usize;
        let intake = self.intake.clone();
        let terms = WriteSettings { series_max, now: self.clock.now().wall };

        // Read this before appending: any commit that fails from here on may contain this request's samples.
        let failed = self.commits.borrow().failed;

        // Not awaited, because waking this task in between would cost about as much as the decoding.
        let decoded_at = Arc::new(OnceLock::new());
        let decoded = decoded_at.clone();
        let work = move || {
            let (outcome, written, error) = message::read(
                protocol,
                &body,
                &mut |content, batch, decode| match content {
                    Content::Floats => intake.take_batch(&writer, batch, terms, decode),
                    Content::Histogram => intake.take_histogram(&writer, batch, terms, decode),
                },
                |outcome| {
                    intake.refuse(&writer, outcome);
                },
            );
            intake.log_refused(&writer, &outcome, terms.now);
            drop((body, room, turn));
            decoded.get_or_init(|| SystemClock.now().boot);
            ((outcome.kept > 0).then(|| intake.commit_now()), (outcome, written, error))
        };

        let mut task = tokio::task::spawn_blocking(work);

        // Decoding has no timeout, because a retry must not run beside it.
        let waited = || decoded_at.get().map(|at| SystemClock.now().boot.since(*at)).unwrap_or_default();
        let left = || self.commit_timeout.saturating_sub(waited());
        let (ticket, result) = loop {
            match timeout(left(), &mut task).await {
                Ok(done) => break done.map_err(|error| format!("a request failed: {error}"))?,
                Err(_) if left().is_zero() => return Ok(None),
                Err(_) => {}
            }
        };
        let Some(ticket) = ticket else { return Ok(Some(result)) };
        Ok(self.is_durable(ticket, failed, left()).await.then_some(result))
    }

    /// Waits for a commit. Returns false if any commit failed meanwhile, because it may have been this one.
    async fn is_durable(&self, ticket: CommitId, failed: u64, patience: Duration) -> bool {
        let mut commits = self.commits.clone();
        let decided = timeout(patience, commits.wait_for(|commits| commits.has(ticket))).await;
        decided.is_ok_and(|decided| decided.is_ok_and(|commits| commits.failed == failed))
    }

    fn log_outcome(&self, outcome: &Outcome, written: Written, error: Option<&ReadError>) -> Response {
        if outcome.refused.contains_key(&Refusal::Room) {
            return not_stored();
        }

        if let Some(error) = error {
            self.refusals.count(Reason::Decode, 1);
            return answer(error.status(), chain(error), written);
        }

        let refused: u64 = outcome.refused.values().sum();
        if refused > 0 {
            let first = outcome.first.as_deref().unwrap_or_default();
            let over_quota = outcome.refused.get(&Refusal::Series).copied().unwrap_or_default();
            self.refusals.count(Reason::Series, over_quota);
            let advice = if over_quota > 0 {
                "; send fewer series, or raise limits.http.series_per_token_max"
            } else {
                ""
            };
            let all = refused + outcome.kept;
            let text = format!("{refused} of {all} samples rejected, first error: {first}{advice}");
            return answer(StatusCode::BAD_REQUEST, text, written);
        }

        answer(StatusCode::NO_CONTENT, String::new(), written)
    }
}

fn not_stored() -> Response {
    let text = "failed to write samples to disk, retry the request".to_owned();
    answer(StatusCode::SERVICE_UNAVAILABLE, text, NOTHING)
}

/// Builds a response with the written-samples headers.
fn answer(status: StatusCode, text: String, written: Written) -> Response {
    let mut response = match status {
        StatusCode::NO_CONTENT => status.into_response(),
        StatusCode::SERVICE_UNAVAILABLE => {
            let again = (header::RETRY_AFTER, HeaderValue::from_static(AGAIN_S));
            ([again], Failure::new(FailureKind::Unavailable, text)).into_response()
        }
        _ => (status, axum::Json(Failure::bad(text))).into_response(),
    };
    let headers = response.headers_mut();
    headers.insert("x-prometheus-remote-write-samples-written", written.samples.into());
    headers.insert("x-prometheus-remote-write-histograms-written", written.histograms.into());

    // Exemplars are not stored.
    headers.insert("x-prometheus-remote-write-exemplars-written", HeaderValue::from_static("0"));
    response
}
