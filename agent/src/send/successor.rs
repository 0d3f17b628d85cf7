//! Opens the stream that replaces a session's, while the session keeps sending.
//!
//! ```text
//!   idle ──→ opening ──→ open: the new session takes over
//!              ↑  ↓ failed
//!             paused
//! ```

use super::Ended;
use super::stream::Stream;
use std::pin::Pin;
use std::time::Duration;
use tokio::time::Sleep;

type Opening = Pin<Box<dyn Future<Output = Result<Stream, Ended>> + Send>>;

/// The progress of opening the next stream.
#[derive(Default)]
pub(super) enum Successor {
    #[default]
    Idle,
    Paused(Pin<Box<Sleep>>),
    Opening(Opening),
}

impl Successor {
    pub(super) fn is_idle(&self) -> bool {
        matches!(self, Successor::Idle)
    }

    pub(super) fn start(&mut self, opening: impl Future<Output = Result<Stream, Ended>> + Send + 'static) {
        *self = Successor::Opening(Box::pin(opening));
    }

    pub(super) fn pause(&mut self, delay: Duration) {
        *self = Successor::Paused(Box::pin(tokio::time::sleep(delay)));
    }

    /// Waits for the outcome of an attempt, or for the end of a pause, which is `None`. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<Result<Stream, Ended>> {
        let opened = match self {
            Successor::Idle => std::future::pending().await,
            Successor::Paused(sleep) => {
                sleep.await;
                None
            }
            Successor::Opening(opening) => Some(opening.await),
        };
        *self = Successor::Idle;
        opened
    }

    /// The outcome of the attempt in progress, if there is one.
    pub(super) async fn finish(self) -> Option<Result<Stream, Ended>> {
        let Successor::Opening(opening) = self else { return None };
        Some(opening.await)
    }
}
