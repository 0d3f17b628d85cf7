//! Body wrappers: request bodies are limited in size and time; response bodies abort when the credential becomes
//! invalid.

use super::in_flight::InFlightGuard;
use crate::response_memory::COUNTED_BYTES_MIN;
use axum::body::{Body, Bytes};
use http_body::{Frame, SizeHint};
use quorate_common::memory;
use quorate_promql::{Memory, Share};
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::Sleep;
use tokio_util::sync::WaitForCancellationFutureOwned;

/// The highest limit of a pool of request bodies. It exceeds what pushes and remote writes reserve for themselves.
const BODIES_BYTES_MAX: usize = 256 << 20;

/// Why a body was not transferred completely.
#[derive(Debug, thiserror::Error)]
pub(super) enum BodyError {
    /// The body exceeded a limit.
    #[error(transparent)]
    Breach(#[from] BodyLimitError),
    /// The credential became invalid.
    #[error("the caller's token is no longer valid")]
    Cut,
    /// The connection or its producer failed.
    #[error(transparent)]
    Inner(axum::Error),
}

/// The limit that a request body exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum BodyLimitError {
    /// The size limit.
    #[error("the body is larger than {0} bytes")]
    Large(u64),
    /// The deadline.
    #[error("the body was not sent within {0:?}")]
    Slow(Duration),
    /// The memory for all bodies.
    #[error("too many large requests are in progress: retry later")]
    Crowded,
}

/// Reports an exceeded limit to the server. The handler sees only a read error and would report a malformed body.
#[derive(Clone)]
pub(super) struct BodyLimitFlag {
    breach: Arc<OnceLock<BodyLimitError>>,
    /// The body's memory. The server keeps the flag for as long as the handler may keep the body.
    share: Option<Arc<Mutex<Share>>>,
}

impl BodyLimitFlag {
    pub(super) fn breach(&self) -> Option<BodyLimitError> {
        self.breach.get().copied()
    }

    /// Counts the bytes that have arrived. An announced length would let a client reserve memory by sending nothing.
    fn fits(&self, bytes: usize) -> bool {
        let share = if bytes >= COUNTED_BYTES_MIN { self.share.as_ref() } else { None };
        share.is_none_or(|share| share.lock().is_ok_and(|share| share.hold(bytes).is_ok()))
    }

    fn broken(&self, breach: BodyLimitError) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        Poll::Ready(Some(Err(self.breach.get_or_init(|| breach).to_owned().into())))
    }
}

/// A request body with a size limit and a deadline.
pub(super) struct LimitedBody {
    body: Body,
    max: u64,
    left: u64,
    deadline: Duration,
    timer: Pin<Box<Sleep>>,
    watched: BodyLimitFlag,
}

impl LimitedBody {
    pub(super) fn new(
        body: Body,
        max: u64,
        deadline: Duration,
        memory: Option<&Memory>,
    ) -> (LimitedBody, BodyLimitFlag) {
        let timer = Box::pin(tokio::time::sleep(deadline));
        // On a small host, the pool must still hold one body.
        let pool_bytes = memory::share(8, BODIES_BYTES_MAX).max(BODIES_BYTES_MAX.min(max as usize));
        let share = memory.map(|memory| Arc::new(Mutex::new(memory.share(pool_bytes))));
        let watched = BodyLimitFlag { breach: Arc::default(), share };
        (LimitedBody { body, max, left: max, deadline, timer, watched: watched.clone() }, watched)
    }
}

impl http_body::Body for LimitedBody {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        let Poll::Ready(frame) = polled else {
            ready!(self.timer.as_mut().poll(cx));
            return self.watched.broken(BodyLimitError::Slow(self.deadline));
        };

        let bytes = frame.as_ref().and_then(|frame| frame.as_ref().ok()?.data_ref().map(Bytes::len));
        match self.left.checked_sub(bytes.unwrap_or_default() as u64) {
            Some(left) => self.left = left,
            None => return self.watched.broken(BodyLimitError::Large(self.max)),
        }

        if !self.watched.fits((self.max - self.left) as usize) {
            return self.watched.broken(BodyLimitError::Crowded);
        }

        Poll::Ready(frame.map(|frame| frame.map_err(BodyError::Inner)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A response body that keeps its request in flight until dropped.
pub(super) struct GuardedBody {
    body: Body,
    cut: Pin<Box<WaitForCancellationFutureOwned>>,
    _call: InFlightGuard,
}

impl GuardedBody {
    pub(super) fn new(body: Body, call: InFlightGuard) -> GuardedBody {
        GuardedBody { body, cut: Box::pin(call.cut.clone().cancelled_owned()), _call: call }
    }
}

impl http_body::Body for GuardedBody {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        if self.cut.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Some(Err(BodyError::Cut)));
        }
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        polled.map(|frame| frame.map(|frame| frame.map_err(BodyError::Inner)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
