//! Live updates: the current state followed by changes, over WebSocket (`/ws`), server-sent events (`/api/v1/events`)
//! or gRPC.
//!
//! ```text
//!   reporter ─→ feed ─→ subscriber ─→ WebSocket │ SSE │ gRPC ─→ close reason: revoked, expired, shutdown
//!                          └ reads nothing for the stall timeout ─→ disconnected; can resume from its last number
//! ```
//!
//! Publishers never wait for a slow subscriber. It reads from the feed at its own pace and learns how much it missed.

mod alert;
mod component;
mod database;
mod escalation;
mod feed;
mod health_check;
mod performance;
pub mod record;
mod reporter;
mod service;
mod subscriber;
mod subscriptions;
mod topic;
mod update;

pub use alert::AlertReporter;
pub use component::ComponentReporter;
pub(crate) use database::DATABASE_LOST;
pub use database::publish_database;
pub use escalation::EscalationReporter;
pub use feed::{Feed, FeedBacklog, Message, Subject};
pub use health_check::publish_services;
pub use performance::Performance;
pub use reporter::Reporter;
pub use topic::Topic;

use crate::http::envelope::{Failure, FailureKind};
use axum::extract::ws::{CloseFrame, Message as Frame, WebSocket, WebSocketUpgrade, close_code};
use axum::extract::{Query, State};
use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use quorate_common::clock::Clock;
use quorate_common::shutdown::Shutdown;
use quorate_identity::close_reason::Ending;
use quorate_limits::{Current, Reason, Refusals, Slot, Slots, millis};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use subscriber::{Subscriber, Subscription};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use update::Update;

/// Keep-alive interval.
const HEARTBEAT_EVERY: Duration = Duration::from_secs(15);
/// How long a disconnected subscriber has to receive the close reason.
const FAREWELL: Duration = Duration::from_secs(2);
/// Maximum size of an incoming WebSocket message. Their content is ignored.
const INCOMING_BYTES_MAX: usize = 4096;

/// Serves live update streams.
#[derive(Clone)]
pub struct Updates {
    /// The published messages.
    pub feed: Feed,
    /// Limits on the number of subscribers and on stalls.
    pub limits: Current,
    /// Permits for subscribers.
    pub listeners: Slots,
    /// Counts rejections.
    pub refusals: Refusals,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// The shutdown signal.
    pub shutdown: Shutdown,
}

/// Why the server ends a stream.
#[derive(Debug, thiserror::Error)]
enum StreamEndReason {
    #[error("{0}")]
    Credential(Arc<str>),
    #[error("the aggregator is shutting down")]
    Stop,
    #[error("slow consumer: nothing read for {0:?}")]
    Slow(Duration),
}

impl Updates {
    /// `/ws` and `/api/v1/events`.
    pub fn router(self) -> Router {
        Router::new()
            .route("/ws", get(Updates::socket))
            .route("/api/v1/events", get(Updates::events))
            .with_state(self)
    }

    async fn socket(
        State(updates): State<Updates>,
        Query(wish): Query<Subscription>,
        Extension(ending): Extension<Ending>,
        upgrade: WebSocketUpgrade,
    ) -> Result<Response, Failure> {
        let slot = updates.slot()?;
        let listener = Subscriber::new(&updates.feed, wish)?;
        let upgrade = upgrade.max_message_size(INCOMING_BYTES_MAX);
        Ok(upgrade.on_upgrade(move |socket| updates.talk(socket, listener, ending, slot)))
    }

    async fn events(
        State(updates): State<Updates>,
        Query(mut wish): Query<Subscription>,
        Extension(ending): Extension<Ending>,
        headers: HeaderMap,
    ) -> Result<Response, Failure> {
        let slot = updates.slot()?;

        // The header that a browser sends on reconnect is newer than the query parameter.
        if let Some(last) = headers.get("last-event-id") {
            // An invalid id becomes 0, which yields the full state.
            wish.after = Some(last.to_str().ok().and_then(|last| last.parse().ok()).unwrap_or(0));
        }

        let listener = Subscriber::new(&updates.feed, wish)?;
        let (sender, events) = mpsc::channel(1);
        let shutdown = updates.shutdown.clone();
        shutdown.spawn("events", async move {
            let event = |update: Update| Event::default().id(update.number.to_string()).data(update.text());
            if let Some(cut) = updates.pour(&sender, event, listener, &ending).await {
                timeout(FAREWELL, sender.send(Event::default().event("end").data(cut.to_string())))
                    .await
                    .ok();
            }
            drop(slot);
        });

        let events = ReceiverStream::new(events).map(Ok::<Event, Infallible>);
        let alive = KeepAlive::new().interval(HEARTBEAT_EVERY).text("heartbeat");
        Ok(Sse::new(events).keep_alive(alive).into_response())
    }

    fn slot(&self) -> Result<Slot, Failure> {
        let max = self.limits.borrow().call.watchers_max;
        self.listeners.take(max).ok_or_else(|| {
            self.refusals.count(Reason::Watchers, 1);
            Failure::new(FailureKind::Unavailable, format!("too many subscribers (limit {max})"))
        })
    }

    /// The stall timeout. It is shorter than the server's write deadline, which closes the connection without a reason.
    fn stall(&self) -> Duration {
        let limits = self.limits.borrow();
        millis(limits.call.watch_stall_ms.min(limits.http2.write_deadline_ms / 2))
    }

    async fn ended(&self, ending: &Ending) -> StreamEndReason {
        tokio::select! {
            biased;
            reason = ending.reason() => StreamEndReason::Credential(reason),
            () = self.shutdown.asked() => StreamEndReason::Stop,
        }
    }

    /// Forwards updates to a queue. Returns the reason for ending the stream, or `None` if the client disconnected.
    async fn pour<T>(
        &self,
        queue: &mpsc::Sender<T>,
        describe: impl Fn(Update) -> T,
        mut listener: Subscriber,
        ending: &Ending,
    ) -> Option<StreamEndReason> {
        loop {
            let updates = tokio::select! {
                cut = self.ended(ending) => return Some(cut),
                () = queue.closed() => return None,
                updates = listener.next(|| self.clock.now().wall) => updates,
            };
            for update in updates {
                let Ok(sent) = timeout(self.stall(), queue.send(describe(update))).await else {
                    return Some(self.slow());
                };
                sent.ok()?;
            }
        }
    }

    /// Counts a slow consumer and returns its close reason.
    fn slow(&self) -> StreamEndReason {
        self.refusals.count(Reason::SlowConsumer, 1);
        StreamEndReason::Slow(self.stall())
    }

    /// Sends frames until the client disconnects or stalls, its credential ends, or the server shuts down.
    async fn talk(self, mut socket: WebSocket, mut listener: Subscriber, ending: Ending, _slot: Slot) {
        let mut heartbeat = tokio::time::interval(HEARTBEAT_EVERY);
        loop {
            let frames: Vec<Frame> = tokio::select! {
                cut = self.ended(&ending) => return close(&mut socket, cut).await,
                received = socket.recv() => match received {
                    // Incoming messages are ignored; the WebSocket library answers pings.
                    Some(Ok(Frame::Close(_)) | Err(_)) | None => return,
                    Some(Ok(_)) => continue,
                },
                _ = heartbeat.tick() => vec![Frame::Ping(Vec::new().into())],
                reported = listener.next(|| self.clock.now().wall) => reported.into_iter().map(frame).collect(),
            };
            for frame in frames {
                match timeout(self.stall(), socket.send(frame)).await {
                    Ok(Ok(())) => {}
                    Ok(Err(_)) => return,
                    Err(_) => return close(&mut socket, self.slow()).await,
                }
            }
        }
    }
}

fn frame(update: Update) -> Frame {
    Frame::Text(update.text().into())
}

/// Sends a close frame with the reason, on a best-effort basis.
async fn close(socket: &mut WebSocket, cut: StreamEndReason) {
    let code = if matches!(cut, StreamEndReason::Stop) { close_code::AWAY } else { close_code::POLICY };
    let frame = Frame::Close(Some(CloseFrame { code, reason: cut.to_string().into() }));
    timeout(FAREWELL, socket.send(frame)).await.ok();
}

#[cfg(test)]
mod tests;
