//! `push`: receives lines from Promtail, Alloy and other shippers.
//!
//! ```text
//!   reserve memory ─► body ─► permit ─► decompress, decode ─► batches ─► store ─► durable ─► 204
//!        503                   503         400 413 415                    503     400 429: lines were rejected
//! ```
//!
//! Valid lines are stored even if others are rejected. Shippers retry after 429, 5xx and timeouts with the same body, so
//! the progress of recent bodies is remembered, and a retry stores only what is missing.

mod collector;
mod decompress;
mod json;
mod label_text;
mod protobuf;

use super::error::LokiError;
use crate::logs::Logs;
use axum::body::{Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderName, StatusCode};
use collector::{Collector, DECODED_BYTES_MAX, Rejections};
use hashlink::LruCache;
use quorate_common::error::chain;
use quorate_common::tls::sha256;
use quorate_limits::Reason;
use quorate_logs::Batch;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Memory for bodies that wait to be decoded, in KiB: the largest allowed `limits.http.body_bytes_max`.
const BODIES_KIB: usize = 64 << 10;
/// Memory for batches that wait for the store, in KiB.
const BATCHES_KIB: usize = DECODED_BYTES_MAX >> 10;
/// Maximum number of requests decoded concurrently. Each takes a blocking thread.
const DECODERS: usize = 2;
/// Timeout for each wait for memory or a decoder.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// The number of bodies whose progress is remembered.
const RECENT_MAX: usize = 16_384;

/// The state of the push route. Clones share the limits.
#[derive(Clone)]
pub(super) struct Receiver {
    logs: Logs,
    bodies: Arc<Semaphore>,
    decoders: Arc<Semaphore>,
    batches: Arc<Semaphore>,
    /// By the hash of the body. The inner lock makes a retry wait for an attempt that is still running.
    recent: Arc<Mutex<LruCache<[u8; 32], SharedProgress>>>,
}

type SharedProgress = Arc<tokio::sync::Mutex<Progress>>;

/// What the store has done with the batches of one body.
#[derive(Default)]
struct Progress {
    batches: usize,
    stored: u64,
    rejected: Rejections,
    /// Whether a line was rejected for another reason than the limit on streams.
    is_invalid: bool,
}

pub(super) async fn receive(
    State(receiver): State<Receiver>,
    request: Request,
) -> Result<StatusCode, LokiError> {
    let (head, body) = request.into_parts();
    let max = u64::from(receiver.logs.limits.borrow().http.body_bytes_max);
    let length = http_body::Body::size_hint(&body).upper().unwrap_or(max).min(max) as usize;
    let reserved = acquire(&receiver.bodies, length.div_ceil(1024).min(BODIES_KIB)).await?;
    // The HTTP server enforces the body limits and reports violations itself.
    let body = to_bytes(body, usize::MAX).await.map_err(|_| LokiError::bad("the body is incomplete"))?;
    // The task outlives a client that disconnects, so that its progress is recorded.
    let task = tokio::spawn(async move { receiver.process(head.headers, body, reserved).await });
    task.await.map_err(internal)?.map(|()| StatusCode::NO_CONTENT)
}

impl Receiver {
    pub(crate) fn new(logs: Logs) -> Receiver {
        let [bodies, decoders, batches] =
            [BODIES_KIB, DECODERS, BATCHES_KIB].map(Semaphore::new).map(Arc::new);
        Receiver { logs, bodies, decoders, batches, recent: Arc::new(Mutex::new(LruCache::new(RECENT_MAX))) }
    }

    async fn process(
        &self,
        headers: HeaderMap,
        body: Bytes,
        reserved: OwnedSemaphorePermit,
    ) -> Result<(), LokiError> {
        let decoder = acquire(&self.decoders, 1).await?;
        let decoded = tokio::task::spawn_blocking(move || (sha256(&body), decode(&headers, &body)));
        let (hash, decoded) = decoded.await.map_err(internal)?;
        let collector = decoded.inspect_err(|_| self.logs.refusals.count(Reason::Decode, 1))?;
        let _reserved = acquire(&self.batches, collector.bytes().div_ceil(1024).min(BATCHES_KIB)).await?;
        drop((decoder, reserved));

        let (batches, invalid) = collector.finish();
        self.logs.refusals.count(Reason::Invalid, invalid.lines);
        let progress = self.progress(hash);
        let mut progress = progress.lock().await;
        self.store(batches, &mut progress).await?;
        let result = progress.result(invalid);

        if progress.stored == 0 {
            *progress = Progress::default();
        }
        result
    }

    fn progress(&self, hash: [u8; 32]) -> SharedProgress {
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        let progress = recent.get(&hash).cloned().unwrap_or_default();
        recent.insert(hash, progress.clone());
        progress
    }

    async fn store(&self, batches: Vec<Batch>, progress: &mut Progress) -> Result<(), LokiError> {
        for batch in batches.into_iter().skip(progress.batches) {
            let appended = self.logs.store.append(batch, None).await;
            let appended = appended.map_err(|error| unavailable(&chain(&error)))?;
            progress.batches += 1;
            progress.stored += appended.stored;
            for rejection in appended.rejected {
                progress.is_invalid |= rejection.reason != "too_many_streams";
                progress.rejected.add(rejection.lines, || rejection.message);
            }
        }
        Ok(())
    }
}

impl Progress {
    /// The response to a body that is done, and of which the decoder rejected `invalid`.
    fn result(&self, invalid: Rejections) -> Result<(), LokiError> {
        let rejected = invalid.lines + self.rejected.lines;
        if rejected == 0 {
            return Ok(());
        }
        let may_retry = self.stored == 0 && invalid.lines == 0 && !self.is_invalid;
        let status = if may_retry { StatusCode::TOO_MANY_REQUESTS } else { StatusCode::BAD_REQUEST };
        let causes = [invalid.causes.as_slice(), self.rejected.causes.as_slice()].concat().join("; ");
        Err(LokiError::new(
            status,
            format!("{rejected} of {} lines rejected: {causes}", rejected + self.stored),
        ))
    }
}

/// As in Loki, any body that is not declared as JSON is Snappy-compressed protobuf.
fn decode(headers: &HeaderMap, body: &[u8]) -> Result<Collector, LokiError> {
    let header = |name: HeaderName| {
        headers
            .get(name)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
            .trim()
            .to_ascii_lowercase()
    };
    let body = decompress::content(&header(CONTENT_ENCODING), body)?;

    let mut collector = Collector::default();
    match header(CONTENT_TYPE).starts_with("application/json") {
        true => json::decode(&body, &mut collector)?,
        false => protobuf::decode(&body, &mut collector)?,
    }

    if let Some(text) = collector.excess() {
        return Err(LokiError::bad(text));
    }

    if collector.bytes() > DECODED_BYTES_MAX {
        let text = format!("the lines take more than {DECODED_BYTES_MAX} bytes: send smaller batches");
        return Err(LokiError::new(StatusCode::PAYLOAD_TOO_LARGE, text));
    }
    Ok(collector)
}

async fn acquire(semaphore: &Arc<Semaphore>, permits: usize) -> Result<OwnedSemaphorePermit, LokiError> {
    let acquired = semaphore.clone().acquire_many_owned(u32::try_from(permits).unwrap_or(u32::MAX));
    let acquired = tokio::time::timeout(WAIT_MAX, acquired).await.ok().and_then(Result::ok);
    acquired.ok_or_else(|| unavailable("too many pushes are waiting"))
}

fn unavailable(cause: &str) -> LokiError {
    LokiError::new(
        StatusCode::SERVICE_UNAVAILABLE,
        format!("failed to store the lines, retry later: {cause}"),
    )
}

fn internal(error: tokio::task::JoinError) -> LokiError {
    LokiError::new(StatusCode::INTERNAL_SERVER_ERROR, format!("the push failed: {error}"))
}
