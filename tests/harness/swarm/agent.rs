//! The task of one virtual agent: connects, runs its session, and reconnects like a real agent.

use super::Standing;
use super::count::Counters;
use super::link::{FAREWELL, Link, LinkError, OUTBOX_MAX};
use super::machine::{Machine, MachineError, Reply};
use quorate_agent::send::{Dialled, Failure, Route, dial};
use quorate_common::backoff::Backoff;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::session::{AgentMessage, ByeReason};
use quorate_common::model::time::{BootTime, Now};
use quorate_common::rng::SeededRng;
use quorate_common::shutdown::Shutdown;
use quorate_proto::connect::Options;
use rustls::ClientConfig;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::watch;

/// The state of one virtual agent.
pub(super) struct Agent {
    pub machine: Machine,
    pub route: Route,
    pub options: Options,
    pub tls: Arc<ClientConfig>,
    pub rng: SeededRng,
    pub counters: Arc<Counters>,
    /// How many sessions of the swarm are live.
    pub live: watch::Sender<usize>,
    pub standing: Arc<Standing>,
}

/// An attempt to find a leader with a higher term.
type Search = Pin<Box<dyn Future<Output = Dialled> + Send>>;

/// Why a session ended.
#[derive(Debug, thiserror::Error)]
enum Ended {
    #[error(transparent)]
    Link(#[from] LinkError),
    #[error(transparent)]
    Machine(#[from] MachineError),
    #[error("asked to reconnect")]
    Drained,
}

/// Counts a session as live until dropped, even if the task is aborted.
struct Alive {
    live: watch::Sender<usize>,
}

impl Drop for Alive {
    fn drop(&mut self) {
        self.live.send_modify(|live| *live -= 1);
    }
}

impl Agent {
    /// Runs until asked to stop; begins after `delay`.
    pub(super) async fn run(mut self, delay: Duration, stop: Shutdown) {
        let mut backoff = Backoff::default();
        let mut lost_at = None;
        let (mut wait, mut found) = (delay, None);
        loop {
            let attempt = async || {
                tokio::time::sleep(wait).await;
                self.counters.attempt();
                dial(self.route.reconnect(), self.tls.clone(), self.options, OUTBOX_MAX).await
            };
            let dialled = match found.take() {
                Some(dialled) => dialled,
                None => tokio::select! {
                    dialled = attempt() => dialled,
                    () = stop.asked() => return,
                },
            };
            let (address, mut was_live) = (dialled.address.clone(), false);
            let ended = match Link::new(dialled) {
                Ok(link) => self.session(link, &mut was_live, lost_at, &stop).await,
                Err(error) => {
                    self.counters.unreachable();
                    Err(error.into())
                }
            };
            self.machine.end();
            match ended {
                Ok(None) => return,
                Ok(successor) => found = successor,
                Err(ended) => wait = self.rest(&ended, address.as_deref(), was_live, &mut backoff),
            }
            if was_live {
                lost_at = Some(now().boot);
            }
        }
    }

    /// Counts the end of a session and returns the delay before the next attempt.
    fn rest(
        &mut self,
        ended: &Ended,
        address: Option<&str>,
        was_live: bool,
        backoff: &mut Backoff,
    ) -> Duration {
        self.standing.set_status(ended.to_string());
        if matches!(ended, Ended::Link(error) if error.is_refusal()) {
            self.counters.refused();
        }
        if was_live {
            self.counters.lost();
            backoff.accepted();
        }
        let status = if let Ended::Link(LinkError::Status(status)) = ended { Some(&**status) } else { None };
        self.route.failed(Failure { address, status, was_live }, backoff, (now().boot, &mut self.rng))
    }

    /// One session. Returns the call that replaces it, or `None` when the swarm was asked to stop.
    async fn session(
        &mut self,
        mut link: Link,
        was_live: &mut bool,
        lost_at: Option<BootTime>,
        stop: &Shutdown,
    ) -> Result<Option<Dialled>, Ended> {
        let (mut alive, mut search, mut pause) = (None, None::<Search>, Duration::ZERO);
        let mut acked_at: Option<BootTime> = None;
        let mut stopping = pin!(stop.asked());
        link.send(self.machine.begin(now())).await?;
        loop {
            self.send_due(&mut link).await?;
            let before = now().boot;
            if *was_live && search.is_none() {
                search = self.search(&link, std::mem::take(&mut pause));
            }
            let request = tokio::select! {
                message = link.next() => Some(self.machine.receive(&message?, now().boot)?),
                () = tokio::time::sleep(self.machine.next(before).since(before)) => None,
                Some(dialled) = async { Some(search.as_mut()?.await) } => {
                    if dialled.call.is_ok() {
                        drop(tokio::spawn(link.close(AgentMessage::Bye(ByeReason::Drain), FAREWELL)));
                        return Ok(Some(dialled));
                    }
                    self.route.missed(dialled.address.as_deref(), dialled.outdated);
                    (search, pause) = (None, Route::search_delay(&mut self.rng));
                    None
                }
                () = &mut stopping => {
                    link.close(AgentMessage::Bye(ByeReason::Stop), FAREWELL).await;
                    return Ok(None);
                }
            };
            self.standing.durable.store(self.machine.durable(), Relaxed);
            self.standing.forgotten.store(self.machine.forgotten(), Relaxed);
            let now = now().boot;
            match request {
                None => match self.machine.check(now) {
                    Err(MachineError::Stuck) => return Ok(Some(self.replace(link).await)),
                    checked => checked?,
                },
                Some(Reply::Question) => {}
                Some(Reply::Welcome) => {
                    *was_live = true;
                    self.route.welcomed(&link.address, link.lease.term, link.lease.lease_lost);
                    self.counters.live(lost_at.map(|at| now.since(at)));
                    self.live.send_modify(|live| *live += 1);
                    alive = Some(Alive { live: self.live.clone() });
                }
                Some(Reply::Ack) => {
                    self.counters.ack(acked_at.replace(now).map(|at| now.since(at)));
                    self.standing.acknowledged.store(self.machine.received(), Relaxed);
                }
                Some(Reply::Drain) => {
                    drop(alive.take());
                    link.close(AgentMessage::Bye(ByeReason::Drain), FAREWELL).await;
                    return Err(Ended::Drained);
                }
            }
        }
    }

    /// Opens a new session beside the old one. Closing that first would make the node suspect, unlike a real agent.
    async fn replace(&mut self, mut old: Link) -> Dialled {
        self.counters.lost();
        let dialled = dial(self.route.reconnect(), self.tls.clone(), self.options, OUTBOX_MAX).await;
        let superseded = async move { while old.next().await.is_ok() {} };
        drop(tokio::spawn(tokio::time::timeout(Duration::from_secs(30), superseded)));
        dialled
    }

    /// The next attempt to find a newer leader, if this one has lost its lease or is silent.
    fn search(&mut self, link: &Link, pause: Duration) -> Option<Search> {
        if !link.lease.lease_lost && !self.machine.is_overdue(now().boot) {
            self.route.stop_searching();
            return None;
        }
        let attempt = dial(self.route.search(&link.address)?, self.tls.clone(), self.options, OUTBOX_MAX);
        Some(Box::pin(async move {
            tokio::time::sleep(pause).await;
            attempt.await
        }))
    }

    async fn send_due(&mut self, link: &mut Link) -> Result<(), Ended> {
        while let Some(message) = self.machine.due(now().boot)? {
            let is_frame = matches!(message, AgentMessage::Frame(_));
            link.send(message).await?;
            if is_frame {
                self.counters.frame(self.machine.series());
                self.standing.sent.store(self.machine.newest_sent(), Relaxed);
                self.standing.overflowed.store(self.machine.overflowed(), Relaxed);
            }
        }
        Ok(())
    }
}

fn now() -> Now {
    SystemClock.now()
}
