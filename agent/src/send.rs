//! Runs sessions over mTLS gRPC and reconnects when one ends.
//!
//! One task owns the spool and consumes rounds whether or not it is connected; start-up never waits for a connection.
//! The first reconnect happens within 250 ms, later ones use full jitter.

mod records;
mod run_session;
mod status;
mod stream;
mod successor;

#[doc(hidden)]
pub use crate::compat::send_aliases::*;

pub use status::SendStatus;

use crate::encode::{Round, TickBuilder};
use crate::identity::ValidityPeriod;
use crate::requests::RequestHandler;
use crate::session::{AgentInfo, SessionError};
use crate::skew::SkewHint;
use crate::spool::{Spool, SpoolWorker};
use quorate_common::backoff::Backoff;
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::rng::Rng;
use quorate_common::shutdown::Shutdown;
use quorate_common::systemd::Pulse;
use quorate_proto::connect::ConnectError;
use quorate_proto::convert::ConvertError;
use quorate_proto::renew::is_expired;
use quorate_proto::status::{is_refusal, reason};
use rustls::ClientConfig;
use std::sync::Arc;
use std::time::Duration;
use stream::{Stream, open};
use tokio::sync::{Notify, mpsc, watch};
use tonic::Status;

/// Why a session ended.
#[derive(Debug, thiserror::Error)]
enum Ended {
    #[error("no aggregator could be reached")]
    Connect(#[source] ConnectError),
    #[error("aggregator ended the session: {}", reason(.0))]
    Status(Status),
    #[error("aggregator closed the stream")]
    Closed,
    #[error("aggregator sent an invalid message")]
    Unreadable(#[from] ConvertError),
    #[error(transparent)]
    Session(#[from] SessionError),
    #[error("asked to reconnect")]
    Drained,
}

/// What to do after a session.
enum Next {
    /// Stop sending.
    Stop,
    /// Start another session at once on the `new` stream. The `old` one stays open until then, because the aggregator
    /// takes the end of a node's only stream for its loss.
    TakeOver { old: Box<Stream>, new: Box<Stream> },
    /// Start another session after a delay.
    Again(Ended),
}

impl Ended {
    /// Whether the aggregator rejected the certificate as expired.
    fn says_expired(&self) -> bool {
        match self {
            Ended::Connect(error) => is_expired(error),
            Ended::Status(status) => is_expired(status),
            _ => false,
        }
    }

    /// Whether the process must exit, because only a new epoch has unused sequence numbers.
    fn is_last(&self) -> bool {
        matches!(self, Ended::Session(SessionError::SetBack { .. }))
    }

    /// Whether the aggregator ended the session for something this agent did.
    fn is_refusal(&self) -> bool {
        matches!(self, Ended::Status(status) if is_refusal(status))
    }
}

/// The task that streams ticks to the aggregator.
pub struct Sender {
    /// The agent's details for the Hello.
    pub me: AgentInfo,
    /// Aggregator addresses as `host:port`, tried in turn.
    pub aggregators: watch::Receiver<Arc<[String]>>,
    /// Client certificate and trusted roots. On a change, the session moves to a connection with the new certificate.
    pub tls: watch::Receiver<Arc<ClientConfig>>,
    /// The certificate's validity period.
    pub life: watch::Receiver<ValidityPeriod>,
    /// Signals the renewal task when the aggregator rejects the certificate as expired.
    pub expired: Arc<Notify>,
    /// Rounds as they are sampled.
    pub rounds: mpsc::Receiver<Round>,
    /// Handles the aggregator's requests.
    pub answerer: RequestHandler,
    /// Unacknowledged ticks in memory.
    pub spool: Spool,
    /// The disk spool, if enabled.
    pub keeper: Option<SpoolWorker>,
    /// Sequence number of the newest tick passed to the disk spool.
    pub kept: u64,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Randomness for jitter.
    pub rng: Box<dyn Rng + Sync>,
    /// Builds numbered ticks from rounds.
    pub cutter: TickBuilder,
    /// Reconnect schedule.
    pub backoff: Backoff,
    /// Whether the session that ended last had become live.
    pub was_live: bool,
    /// Reports progress to the watchdog, connected or not.
    pub pulse: Pulse,
    /// Publishes the sender's status.
    pub standing: watch::Sender<SendStatus>,
}

impl Sender {
    /// Sends until shutdown.
    pub async fn run(mut self, shutdown: Shutdown) {
        if self.meanwhile(looked(self.keeper.clone()), &shutdown).await.is_none() {
            return;
        }
        let (mut addresses, mut before, mut ready) = (Vec::new(), None, None);
        loop {
            let opened = match ready.take() {
                Some(stream) => Ok(stream),
                None => {
                    let opening = self.dial(&mut addresses);
                    let Some(opened) = self.meanwhile(opening, &shutdown).await else { return };
                    opened
                }
            };
            let used = opened
                .as_ref()
                .ok()
                .and_then(|stream| addresses.iter().position(|one| *one == stream.address));
            addresses.rotate_left(used.unwrap_or(0));
            let address = addresses.first().cloned().unwrap_or_default();
            let next = match opened {
                Ok(stream) => self.session((stream, before.take()), &mut addresses, &shutdown).await,
                Err(ended) => Next::Again(ended),
            };
            self.answerer.session_ended();
            let ended = match next {
                Next::Stop => return,
                Next::TakeOver { old, new } => {
                    (before, ready) = (Some(*old), Some(*new));
                    continue;
                }
                Next::Again(ended) => ended,
            };
            if ended.is_last() {
                tracing::error!(
                    class = "failure",
                    reason = chain(&ended),
                    "exiting so that the agent restarts with a new epoch"
                );
                return shutdown.fail("send");
            }
            // An address that worked stays first; one that connects but gives no session goes last.
            if !self.was_live && !matches!(ended, Ended::Connect(_)) && !addresses.is_empty() {
                addresses.rotate_left(1);
            }
            let wait = self.rest(&address, &ended);
            if self.meanwhile(tokio::time::sleep(wait), &shutdown).await.is_none() {
                return;
            }
        }
    }

    /// Opens a stream with the current certificate. The addresses keep their order unless they have changed.
    fn dial(&mut self, addresses: &mut Vec<String>) -> impl Future<Output = Result<Stream, Ended>> + use<> {
        let all = self.aggregators.borrow();
        if all.len() != addresses.len() || all.iter().any(|address| !addresses.contains(address)) {
            *addresses = all.to_vec();
        }
        open(addresses.clone(), self.tls.borrow_and_update().clone())
    }

    /// Awaits a future while spooling incoming rounds; `None` on shutdown.
    async fn meanwhile<T>(&mut self, what: impl Future<Output = T>, shutdown: &Shutdown) -> Option<T> {
        tokio::pin!(what);
        loop {
            self.turned();
            tokio::select! {
                done = &mut what => return Some(done),
                Some(round) = self.rounds.recv() => self.take(round),
                () = shutdown.asked() => return None,
            }
        }
    }

    /// Logs why a session ended and returns the reconnect delay.
    fn rest(&mut self, address: &str, ended: &Ended) -> Duration {
        self.standing.send_modify(|standing| standing.peer = None);
        if ended.says_expired() {
            self.expired.notify_one();
        }
        if matches!(ended, Ended::Status(status) if status.message().ends_with("is not enrolled")) {
            let advice = "run `quorate-agent enroll` with a valid token";
            tracing::warn!(class = "action", "this node was forgotten or has expired: {advice}");
        }
        if let Some(doubt) = SkewHint::of(ended, *self.life.borrow(), self.clock.now().wall) {
            tracing::warn!(class = "action", address, %doubt, "possible clock skew");
        }
        let now = self.clock.now().boot;
        let again = if std::mem::take(&mut self.was_live) && !ended.is_refusal() {
            self.backoff.lost(now, &mut *self.rng)
        } else {
            self.backoff.refused(now, &mut *self.rng)
        };
        let wait = again.since(now);
        let retry_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
        tracing::warn!(class = "failure", address, reason = chain(ended), retry_ms, "session ended");
        wait
    }

    /// Reports progress and publishes the status.
    fn turned(&self) {
        self.pulse.beat();
        let (series, waiting) = (self.cutter.series(), self.spool.waiting());
        self.standing.send_modify(|standing| (standing.series, standing.waiting) = (series, waiting));
    }

    fn take(&mut self, round: Round) {
        for tick in self.cutter.cut(round) {
            self.spool.push(tick);
        }
        self.keep();
    }

    /// Passes new ticks to the disk spool. If its queue is full the rest follow later; if they have left memory by
    /// then, the disk spool restarts after the hole.
    fn keep(&mut self) {
        let Some(keeper) = &self.keeper else { return };
        let gone = self.spool.bounds().is_some_and(|(first, _)| first > self.kept + 1);
        if gone && !keeper.rebase(self.spool.base().clone()) {
            return;
        }
        let is_live = self.standing.borrow().peer.is_some();
        for tick in self.spool.after(self.kept) {
            if !keeper.push(tick.clone(), is_live) {
                return;
            }
            self.kept = tick.seq;
        }
    }
}

/// Waits until the disk spool has loaded earlier epochs, which the first Hello must list.
async fn looked(keeper: Option<SpoolWorker>) {
    let Some(keeper) = keeper else { return };
    keeper.shown().wait_for(|shown| shown.is_open).await.ok();
}
