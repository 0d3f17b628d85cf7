//! Live updates: what holds first, then what changes, by WebSocket (`/ws`), as events (`/api/v1/events`) or over gRPC.
//!
//! ```text
//!   reporter ─→ feed ─→ listener ─→ WebSocket │ events │ gRPC ─→ says why it ends: revoked, expired, stopping
//!                          └ takes nothing for the stall time ─→ cut; with the last number it can come back
//! ```
//!
//! Nothing waits here for a slow reader: it looks into the feed when it can take more, and is told what it missed.

mod alert;
mod demand;
mod escalation;
mod feed;
mod listener;
mod performance;
pub mod record;
mod reporter;
mod service;
mod topic;
mod update;

pub use alert::AlertReporter;
pub use escalation::EscalationReporter;
pub use feed::{Feed, Message, News, Subject};
pub use performance::Performance;
pub use reporter::Reporter;
pub use topic::Topic;

use super::http::envelope::{Failure, FailureKind};
use crate::identity::ending::Ending;
use crate::limit::{Current, Reason, Refusals, Slot, Slots, millis};
use axum::extract::ws::{CloseFrame, Message as Frame, WebSocket, WebSocketUpgrade, close_code};
use axum::extract::{Query, State};
use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use listener::{Listener, Wish};
use quorate_common::clock::Clock;
use quorate_common::shutdown::Shutdown;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use update::Update;

/// A sign of life in a silent stream.
const HEARTBEAT_EVERY: Duration = Duration::from_secs(15);
/// How long a reader that is sent away has to take the reason.
const FAREWELL: Duration = Duration::from_secs(2);
/// Largest message of a listener, who has nothing to say.
const HEARD_BYTES_MAX: usize = 4096;

/// What is listened to.
#[derive(Clone)]
pub struct Updates {
    /// What is said.
    pub feed: Feed,
    /// How many may listen, and how slowly.
    pub limits: Current,
    /// Who listens.
    pub listeners: Slots,
    /// Who is told whom we send away.
    pub refusals: Refusals,
    /// The time.
    pub clock: Arc<dyn Clock>,
    /// When to stop.
    pub shutdown: Shutdown,
}

/// Why a stream ends that its reader would have gone on with.
#[derive(Debug, thiserror::Error)]
enum Cut {
    #[error("{0}")]
    Credential(Arc<str>),
    #[error("the aggregator stops")]
    Stop,
    #[error("slow consumer: nothing taken for {0:?}")]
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
        Query(wish): Query<Wish>,
        Extension(ending): Extension<Ending>,
        upgrade: WebSocketUpgrade,
    ) -> Result<Response, Failure> {
        let slot = updates.slot()?;
        let listener = Listener::new(&updates.feed, wish)?;
        let upgrade = upgrade.max_message_size(HEARD_BYTES_MAX);
        Ok(upgrade.on_upgrade(move |socket| updates.talk(socket, listener, (ending, slot))))
    }

    async fn events(
        State(updates): State<Updates>,
        Query(mut wish): Query<Wish>,
        Extension(ending): Extension<Ending>,
        headers: HeaderMap,
    ) -> Result<Response, Failure> {
        let slot = updates.slot()?;
        // What a browser sends by itself is newer than what stands in its address.
        if let Some(last) = headers.get("last-event-id") {
            // One that is none of ours was given by nobody: all is missed.
            wish.after = Some(last.to_str().ok().and_then(|last| last.parse().ok()).unwrap_or(0));
        }
        let listener = Listener::new(&updates.feed, wish)?;
        let (sender, events) = mpsc::channel(1);
        let shutdown = updates.shutdown.clone();
        shutdown.spawn("events", async move {
            let event = |update: Update| Event::default().id(update.number.to_string()).data(update.text());
            if let Some(cut) = updates.pour((&sender, event), listener, &ending).await {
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
            Failure::new(FailureKind::Unavailable, format!("too many listen, the limit is {max}"))
        })
    }

    /// How long a reader may take nothing. The door closes a connection that takes no bytes, and says no word: whoever is
    /// to be told why has to be told before.
    fn stall(&self) -> Duration {
        let limits = self.limits.borrow();
        millis(limits.call.watch_stall_ms.min(limits.http2.write_deadline_ms / 2))
    }

    async fn ended(&self, ending: &Ending) -> Cut {
        tokio::select! {
            biased;
            reason = ending.told() => Cut::Credential(reason),
            () = self.shutdown.asked() => Cut::Stop,
        }
    }

    /// Updates into a queue until the reader stalls or may not go on; nothing if it went.
    async fn pour<T>(
        &self,
        (queue, said): (&mpsc::Sender<T>, impl Fn(Update) -> T),
        mut listener: Listener,
        ending: &Ending,
    ) -> Option<Cut> {
        loop {
            let updates = tokio::select! {
                cut = self.ended(ending) => return Some(cut),
                () = queue.closed() => return None,
                updates = listener.next(|| self.clock.now().wall) => updates,
            };
            for update in updates {
                let Ok(sent) = timeout(self.stall(), queue.send(said(update))).await else {
                    return Some(self.slow());
                };
                sent.ok()?;
            }
        }
    }

    /// Counts a reader who stalls.
    fn slow(&self) -> Cut {
        self.refusals.count(Reason::SlowConsumer, 1);
        Cut::Slow(self.stall())
    }

    /// Frames until the reader goes, stalls, or may not go on.
    async fn talk(self, mut socket: WebSocket, mut listener: Listener, (ending, _slot): (Ending, Slot)) {
        let mut heartbeat = tokio::time::interval(HEARTBEAT_EVERY);
        loop {
            let frames: Vec<Frame> = tokio::select! {
                cut = self.ended(&ending) => return close(&mut socket, cut).await,
                heard = socket.recv() => match heard {
                    // What it says means nothing; pings are answered below us.
                    Some(Ok(Frame::Close(_)) | Err(_)) | None => return,
                    Some(Ok(_)) => continue,
                },
                _ = heartbeat.tick() => vec![Frame::Ping(Vec::new().into())],
                told = listener.next(|| self.clock.now().wall) => told.into_iter().map(frame).collect(),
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

/// Says why, if it is taken at last.
async fn close(socket: &mut WebSocket, cut: Cut) {
    let code = if matches!(cut, Cut::Stop) { close_code::AWAY } else { close_code::POLICY };
    let frame = Frame::Close(Some(CloseFrame { code, reason: cut.to_string().into() }));
    timeout(FAREWELL, socket.send(frame)).await.ok();
}

#[cfg(test)]
mod tests;
