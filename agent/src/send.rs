//! Runs sessions over mTLS gRPC and reconnects when one ends.
//!
//! One task owns the spool and consumes rounds whether or not it is connected; start-up never waits for a connection.
//! [`Route`] decides where and when to reconnect.

mod dial;
mod records;
mod route;
mod run_session;
mod status;
mod stream;
mod successor;

#[doc(hidden)]
pub use crate::compat::send_aliases::*;

pub use dial::{Call, DialError, Dialled, dial};
pub use route::{Attempt, Failure, Route};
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
use quorate_proto::status::ErrorReason;
use quorate_proto::status::reason;
use rustls::ClientConfig;
use std::sync::Arc;
use std::time::Duration;
use stream::{OUTBOX_MAX, Stream};
use tokio::sync::{Notify, mpsc, watch};
use tonic::Status;

/// How long a stop waits for the last rounds, and then for the stream to take them.
const FLUSH_DEADLINE: Duration = Duration::from_secs(1);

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
    fn is_certificate_expired(&self) -> bool {
        match self {
            Ended::Connect(error) => is_expired(error),
            Ended::Status(status) => is_expired(status) || ErrorReason::CertificateExpired.matches(status),
            _ => false,
        }
    }

    /// Whether the process must exit, because only a new epoch has unused sequence numbers.
    fn is_last(&self) -> bool {
        matches!(self, Ended::Session(SessionError::SetBack { .. }))
    }
}

impl From<DialError> for Ended {
    fn from(error: DialError) -> Ended {
        match error {
            DialError::Connect(error) => Ended::Connect(error),
            DialError::Status(status) => Ended::Status(status),
            DialError::Silent => Ended::Session(SessionError::Silent),
        }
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

        let mut route = Route::default();
        let mut before = None;
        let mut ready = None::<Stream>;

        // Once per outage: if new certificates are rejected too, the delay must limit the rejoins.
        let mut may_skip_delay = true;
        loop {
            let (address, opened) = match ready.take() {
                Some(stream) => (Some(stream.address.clone()), Ok(stream)),
                None => {
                    route.configure(&self.aggregators.borrow());
                    self.tls.mark_unchanged();
                    let opening = self.dial(route.reconnect());
                    let Some(dialled) = self.meanwhile(opening, &shutdown).await else { return };
                    (dialled.address.clone(), Stream::new(dialled))
                }
            };

            let next = match opened {
                Ok(stream) => self.session(stream, before.take(), &mut route, &shutdown).await,
                Err(ended) => Next::Again(ended),
            };
            self.answerer.session_ended();

            let ended = match next {
                Next::Stop => return,
                Next::TakeOver { old, new } => {
                    before = Some(*old);
                    ready = Some(*new);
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

            may_skip_delay |= self.was_live;
            let wait = self.rest(&mut route, address.as_deref(), &ended);
            let paused = pause(wait, self.tls.clone(), &mut may_skip_delay);
            if self.meanwhile(paused, &shutdown).await.is_none() {
                return;
            }
        }
    }

    /// Makes an attempt with the current certificate.
    fn dial(&self, attempt: Attempt) -> impl Future<Output = dial::DialOutcome> + use<> {
        dial::dial_current(attempt, self.tls.borrow().clone(), OUTBOX_MAX)
    }

    /// Awaits a future while spooling incoming rounds; `None` on shutdown.
    async fn meanwhile<T>(&mut self, what: impl Future<Output = T>, shutdown: &Shutdown) -> Option<T> {
        tokio::pin!(what);
        loop {
            self.turned();
            tokio::select! {
                done = &mut what => return Some(done),
                Some(round) = self.rounds.recv() => {
                    self.take(round);
                    self.spool.pack();
                }
                () = shutdown.asked() => {
                    self.take_last_rounds().await;
                    return None;
                }
            }
        }
    }

    /// Spools the rounds that sampling produces until it has stopped.
    async fn take_last_rounds(&mut self) {
        let all = async {
            while let Some(round) = self.rounds.recv().await {
                self.take(round);
            }
        };
        tokio::time::timeout(FLUSH_DEADLINE, all).await.ok();
    }

    /// Logs why a session ended and returns the reconnect delay.
    fn rest(&mut self, route: &mut Route, answered: Option<&str>, ended: &Ended) -> Duration {
        let address = answered.map_or_else(|| route.first(), str::to_owned);
        self.standing.send_modify(|standing| standing.peer = None);

        // A renewal during the attempt has replaced the certificate that was rejected.
        let is_current = !self.tls.has_changed().unwrap_or(false);
        if is_current && ended.is_certificate_expired() {
            self.expired.notify_one();
        }

        if matches!(ended, Ended::Status(status) if ErrorReason::NotEnrolled.matches(status)) {
            let advice = "run `quorate-agent enroll` with a valid token";
            tracing::warn!(class = "action", "this node was forgotten or has expired: {advice}");
        }

        if is_current && let Some(doubt) = SkewHint::of(ended, *self.life.borrow(), self.clock.now().wall) {
            tracing::warn!(class = "action", address, %doubt, "possible clock skew");
        }

        let status = if let Ended::Status(status) = ended { Some(status) } else { None };
        let failure = Failure { address: answered, status, was_live: std::mem::take(&mut self.was_live) };
        let wait = route.failed(failure, &mut self.backoff, (self.clock.now().boot, &mut *self.rng));
        let retry_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
        tracing::warn!(class = "failure", address, reason = chain(ended), retry_ms, "session ended");
        wait
    }

    /// Reports progress and publishes the status.
    fn turned(&self) {
        self.pulse.beat();
        let series = self.cutter.series();
        let waiting = self.spool.waiting();
        self.standing.send_modify(|standing| {
            standing.series = series;
            standing.waiting = waiting;
        });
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
        let Some(spool_worker) = &self.keeper else { return };
        let gone = self.spool.bounds().is_some_and(|(first, _)| first > self.kept + 1);
        if gone && !spool_worker.rebase_packed(self.spool.registered_packed(0)) {
            return;
        }

        let is_live = self.standing.borrow().peer.is_some();
        for tick in self.spool.after(self.kept) {
            // A stalled disk must not make every round unpack the same tick.
            if spool_worker.is_full() || !spool_worker.push(self.spool.unpack(tick).into_owned(), is_live) {
                return;
            }
            self.kept = tick.seq;
        }
    }
}

/// Waits for the reconnect delay. A new certificate ends it if `may_skip` is set, and clears that.
async fn pause(delay: Duration, mut tls: watch::Receiver<Arc<ClientConfig>>, may_skip: &mut bool) {
    tokio::select! {
        () = tokio::time::sleep(delay) => {}
        Ok(()) = tls.changed(), if *may_skip => *may_skip = false,
    }
}

/// Waits until the disk spool has loaded earlier epochs, which the first Hello must list.
async fn looked(spool_worker: Option<SpoolWorker>) {
    let Some(spool_worker) = spool_worker else { return };
    spool_worker.shown().wait_for(|shown| shown.is_open).await.ok();
}
