//! Counts responses towards the memory limit of queries, from their encoding until the client has received them.
//! Otherwise clients that read slowly could each hold a large result.

use crate::http::envelope::{Failure, FailureKind};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use http_body::Body as _;
use http_body_util::BodyExt;
use quorate_common::memory;
use quorate_limits::{Current, Reason, Refusals};
use quorate_promql::{Budget, Error, Memory, Overrun, Share};
use serde::Serialize;
use std::io;
use std::sync::{Arc, Mutex};

/// Smaller bodies are bounded by the limit on concurrent requests, and are never refused.
pub(crate) const COUNTED_BYTES_MIN: usize = 256 << 10;
/// Beyond the limit, for the routes that must work while queries use all of it.
pub(crate) const HEADROOM_BYTES: usize = 128 << 20;

/// The memory that queries and unsent responses share.
#[derive(Clone)]
pub struct ResponseMemory {
    pub(crate) memory: Memory,
    pub(crate) limits: Current,
    pub(crate) refusals: Refusals,
}

/// Reserved memory, released when the last clone is dropped.
#[derive(Clone, Default)]
pub(crate) struct Reservation {
    _share: Option<Arc<Mutex<Share>>>,
}

/// A part of a body. The HTTP library keeps it after it has dropped the body, until it is written.
struct Chunk {
    data: Bytes,
    _reservation: Reservation,
}

impl ResponseMemory {
    /// Counts the responses of all routes, and refuses one that does not fit.
    pub fn count_responses(self, router: Router) -> Router {
        router.layer(from_fn_with_state(self, count_response))
    }

    pub(crate) fn reserve(&self, bytes: usize) -> Result<Reservation, Failure> {
        self.reserve_with(bytes, 0)
    }

    fn reserve_with(&self, bytes: usize, headroom: usize) -> Result<Reservation, Failure> {
        if bytes < COUNTED_BYTES_MIN {
            return Ok(Reservation::default());
        }
        Reservation::new(self.share(headroom), bytes).map_err(|overrun| {
            self.refusals.count(Reason::QuerySize, 1);
            Failure::new(FailureKind::Unavailable, overrun.to_string())
        })
    }

    /// An empty share, which may exceed the limit by `headroom`, or by less on a small host.
    pub(crate) fn share(&self, headroom: usize) -> Share {
        self.memory
            .share(self.limits.borrow().query.together_bytes_max as usize + memory::share(16, headroom))
    }
}

impl Reservation {
    pub(crate) fn new(share: Share, bytes: usize) -> Result<Reservation, Overrun> {
        share.hold(bytes)?;
        Ok(Reservation { _share: Some(Arc::new(Mutex::new(share))) })
    }

    /// Keeps the reservation until all of `data` has been written.
    pub(crate) fn attach(&self, data: Bytes) -> Bytes {
        Bytes::from_owner(Chunk { data, _reservation: self.clone() })
    }
}

impl AsRef<[u8]> for Chunk {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

async fn count_response(State(memory): State<ResponseMemory>, request: Request, next: Next) -> Response {
    let path = request.uri().path();
    let is_vital = matches!(path, "/metrics" | "/prometheus/metrics")
        || ["/alerts", "/alerts/groups", "/silences"].iter().any(|end| path.ends_with(end));

    let mut response = next.run(request).await;
    let bytes = usize::try_from(response.body().size_hint().lower()).unwrap_or(usize::MAX);
    if bytes < COUNTED_BYTES_MIN {
        return response;
    }

    // The wrapped body no longer tells its length.
    if let Some(length) = response.body().size_hint().exact() {
        response.headers_mut().insert(http::header::CONTENT_LENGTH, length.into());
    }

    match memory.reserve_with(bytes, if is_vital { HEADROOM_BYTES } else { 0 }) {
        Ok(reservation) => response.map(|body| {
            Body::new(body.map_frame(move |frame| frame.map_data(|data| reservation.attach(data))))
        }),
        Err(failure) => failure.into_response(),
    }
}

/// Charges a growing buffer to a query's budget.
pub(crate) struct BufferCharge<'a, 'b> {
    budget: &'a mut Budget<'b>,
    charged: usize,
}

impl<'a, 'b> BufferCharge<'a, 'b> {
    pub(crate) fn new(budget: &'a mut Budget<'b>) -> BufferCharge<'a, 'b> {
        BufferCharge { budget, charged: 0 }
    }

    /// Charges the growth up to `bytes`, in steps that are large enough to cost nothing.
    pub(crate) fn grow(&mut self, bytes: usize) -> Result<(), Overrun> {
        if bytes < self.charged + COUNTED_BYTES_MIN {
            return Ok(());
        }
        self.budget.take(bytes - std::mem::replace(&mut self.charged, bytes))
    }
}

/// Serializes a response within a query's budget. Escapes can make JSON six times as large as its text.
pub(crate) fn to_json(value: &impl Serialize, budget: &mut Budget<'_>) -> Result<Vec<u8>, Error> {
    let mut writer = ChargedWriter { out: Vec::new(), charge: BufferCharge::new(budget), overrun: None };
    match serde_json::to_writer(&mut writer, value) {
        Ok(()) => Ok(writer.out),
        Err(error) => Err(writer.overrun.map_or_else(|| unserializable(error), Error::Overrun)),
    }
}

pub(crate) fn unserializable(error: serde_json::Error) -> Error {
    Error::Evaluate(format!("failed to serialize the response: {error}"))
}

struct ChargedWriter<'a, 'b> {
    out: Vec<u8>,
    charge: BufferCharge<'a, 'b>,
    overrun: Option<Overrun>,
}

impl io::Write for ChargedWriter<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Err(overrun) = self.charge.grow(self.out.len() + bytes.len()) {
            self.overrun = Some(overrun);
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        self.out.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
