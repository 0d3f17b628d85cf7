//! Counts gRPC replies towards the memory limit of queries until they are sent, whichever service or shard made them.
//!
//! ```text
//!   encoded messages ─► the shared limit ─ full ─► the caller's own headroom ─ full ─► UNAVAILABLE
//!                                            └─ a large query result ────────────────►
//! ```
//!
//! A call releases its permit when the reply starts, so nothing else bounds the replies that a client leaves unread.
//! The headroom is per caller, so that one caller cannot keep health, alerts and silences from another.

use crate::response_memory::{COUNTED_BYTES_MIN, HEADROOM_BYTES, Reservation, ResponseMemory};
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use http::HeaderMap;
use http_body::Frame;
use http_body_util::BodyExt;
use quorate_common::model::identity::Role;
use quorate_identity::auth_cache::Principal;
use quorate_limits::Reason;
use quorate_promql::{Memory, Overrun};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use tonic::Status;
use tonic::service::Routes;

/// A smaller frame costs about as much as its stream, and is never refused.
const FRAME_BYTES_MIN: usize = 4 << 10;
/// The memory for each encoded byte. With shards, two more buffers hold a copy of the message.
const MEMORY_PER_BYTE: usize = 3;

/// The replies that wait for their clients. Clones share the counts.
#[derive(Clone)]
pub struct UnsentReplies {
    shared: ResponseMemory,
    /// By the name of the user or aggregator.
    headrooms: Arc<Mutex<HashMap<Arc<str>, Memory>>>,
}

impl UnsentReplies {
    /// Counts replies towards `shared`.
    pub fn new(shared: ResponseMemory) -> UnsentReplies {
        UnsentReplies { shared, headrooms: Arc::default() }
    }

    /// Counts the replies of all services, except those to agents, whose services limit their own queues.
    pub fn count(&self, routes: Routes) -> Routes {
        routes.into_axum_router().layer(from_fn_with_state(self.clone(), count_reply)).into()
    }

    fn headroom(&self, caller: &Principal) -> Memory {
        let mut headrooms = self.headrooms.lock().unwrap_or_else(PoisonError::into_inner);
        headrooms.entry(caller.name.clone()).or_default().clone()
    }

    /// Reserves memory for a frame, or replaces it with trailers that end the call.
    fn admit(&self, data: Bytes, headroom: &Memory, is_query: bool) -> Frame<Bytes> {
        if data.len() < FRAME_BYTES_MIN {
            return Frame::data(data);
        }

        let bytes = data.len() * MEMORY_PER_BYTE;
        let reserved = Reservation::new(self.shared.share(0), bytes).or_else(|overrun| {
            if is_query && data.len() >= COUNTED_BYTES_MIN {
                return Err(overrun);
            }
            Reservation::new(headroom.share(HEADROOM_BYTES), bytes).map_err(|_| overrun)
        });
        match reserved {
            Ok(reservation) => Frame::data(reservation.attach(data)),
            Err(overrun) => self.refuse(&overrun),
        }
    }

    fn refuse(&self, overrun: &Overrun) -> Frame<Bytes> {
        self.shared.refusals.count(Reason::QuerySize, 1);
        let mut trailers = HeaderMap::new();
        // It cannot fail, because the message is percent-encoded.
        Status::unavailable(overrun.to_string()).add_header(&mut trailers).ok();
        Frame::trailers(trailers)
    }
}

async fn count_reply(State(replies): State<UnsentReplies>, request: Request, next: Next) -> Response {
    let caller = request.extensions().get::<Principal>().filter(|caller| caller.role != Role::Agent);
    let Some(headroom) = caller.map(|caller| replies.headroom(caller)) else {
        return next.run(request).await;
    };
    let is_query = is_query(request.uri().path());
    let admit = move |frame: Frame<Bytes>| match frame.into_data() {
        Ok(data) => replies.admit(data, &headroom, is_query),
        Err(trailers) => trailers,
    };
    next.run(request).await.map(|body| Body::new(body.map_frame(admit)))
}

/// A tail is not a query here: it skips lines when memory is short, and stays open. A list of patterns is bounded.
fn is_query(path: &str) -> bool {
    path.starts_with("/quorate.v1.QueryService/")
        || (path.starts_with("/quorate.v1.LogService/")
            && !path.ends_with("/TailLogs")
            && !path.ends_with("/ListLogPatterns"))
}
