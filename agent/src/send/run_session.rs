//! Runs one session on an open stream, until it ends or the stream that replaces it is open.

use super::dial::{DialOutcome, announce_departure};
use super::records::Replication;
use super::stream::{Inbound, Stream};
use super::successor::{Purpose, Successor};
use super::{Ended, FLUSH_DEADLINE, Next, Route, Sender};
use crate::session::{Effect, HeldFrames, Session};
use crate::spool::SpoolWorker;
use quorate_common::error::chain;
use quorate_common::model::backfill::Known;
use quorate_common::model::session::{
    Ack, AgentMessage, AggregatorMessage, ByeReason, Request, RequestKind, Welcome,
};
use quorate_common::model::time::BootTime;
use quorate_common::shutdown::Shutdown;
use std::time::Duration;

/// The session is checked after every round, which needs no wake-up. This timer covers long sampling intervals.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// How a session ended without an error.
enum SessionExit {
    /// The agent stops. `is_flushed` if the stream took its last tick.
    Stop { is_flushed: bool },
    /// The aggregator asked for a new session.
    Drain,
    /// The stream that replaces it is open.
    Replaced(Box<Stream>),
}

impl Sender {
    /// Runs one session. `before` is the stream that it replaces.
    pub(super) async fn session(
        &mut self,
        mut stream: Stream,
        before: Option<Stream>,
        route: &mut Route,
        shutdown: &Shutdown,
    ) -> Next {
        let mut successor = Successor::default();
        match self.carry(&mut stream, before, &mut successor, route, shutdown).await {
            Ok(SessionExit::Replaced(new)) => Next::TakeOver { old: Box::new(stream), new },
            Ok(SessionExit::Stop { is_flushed }) => {
                match stream.close(AgentMessage::Bye(ByeReason::Stop)).await {
                    Ok(is_read) => {
                        if is_flushed
                            && is_read
                            && let Some(spool_worker) = &self.keeper
                        {
                            spool_worker.delivered();
                        }
                        Next::Stop
                    }
                    Err(ended) => Next::Again(ended),
                }
            }
            Ok(SessionExit::Drain) => Next::Again(
                stream.close(AgentMessage::Bye(ByeReason::Drain)).await.err().unwrap_or(Ended::Drained),
            ),
            // The aggregator may end this stream just before it answers the call that supersedes it.
            Err(ended @ Ended::Status(_)) => {
                let Some(dialled) = self.meanwhile(successor.finish(), shutdown).await else {
                    return Next::Stop;
                };
                match dialled.map(Stream::new) {
                    Some(Ok(new)) => Next::TakeOver { old: Box::new(stream), new: Box::new(new) },
                    _ => Next::Again(ended),
                }
            }
            Err(ended) => Next::Again(ended),
        }
    }

    async fn carry(
        &mut self,
        stream: &mut Stream,
        mut before: Option<Stream>,
        successor: &mut Successor,
        route: &mut Route,
        shutdown: &Shutdown,
    ) -> Result<SessionExit, Ended> {
        let now = self.clock.now();
        let holding = self.holding(now.boot);
        let (mut session, hello) = Session::begin(&self.me, holding, now);
        stream.greet(hello).await?;
        let mut check = tokio::time::interval(CHECK_INTERVAL);
        check.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);

        let mut records = Replication::new(&self.answerer.records);
        let mut is_renewed = false;
        loop {
            self.turned();
            let mut effect = Effect::None;
            tokio::select! {
                reply = stream.next() => match reply? {
                    Inbound::Message(reply) => {
                        self.settle(&reply, stream, shutdown);
                        effect = session.receive(reply, &mut self.spool, self.clock.now())?;
                    }
                    Inbound::Records(batch) => records.receive(batch),
                },
                batch = records.next() => stream.send_records(batch).await?,
                Some(round) = self.rounds.recv() => {
                    self.take(round);
                    session.check(self.clock.now())?;
                }
                _ = check.tick() => session.check(self.clock.now())?,
                // A later renewal is left to the next session.
                Ok(()) = self.tls.changed(), if !is_renewed && successor.is_idle() => {
                    tracing::info!(class = "action", "switching the session to the new certificate");
                    is_renewed = true;
                }
                opened = successor.next() => {
                    if let Some(new) = opened.and_then(|opened| self.opened(opened, successor, route)) {
                        return Ok(SessionExit::Replaced(Box::new(new)));
                    }
                }
                () = shutdown.asked() => return Ok(self.stop(&mut session, stream).await),
            }

            match effect {
                Effect::None => {}
                Effect::Live => self.went_live(stream, before.take(), route, shutdown),
                Effect::Answer(Request { kind: RequestKind::Drain, .. }) => {
                    return Ok(SessionExit::Drain);
                }
                Effect::Answer(request) => self.answerer.answer(request, stream.address.clone()),
            }

            self.send_due(&mut session, stream).await?;
            if !session.is_live() {
                continue;
            }

            let is_in_doubt = stream.is_lease_lost || session.is_overdue(self.clock.now());
            if !is_in_doubt {
                route.stop_searching();
            }

            route.configure(&self.aggregators.borrow());
            if successor.is_idle() && (is_renewed || session.is_fragmented(&self.spool, self.clock.now())) {
                self.tls.mark_unchanged();
                successor.start(Purpose::Replace, self.dial(route.replace()));
            } else if successor.is_idle()
                && is_in_doubt
                && let Some(attempt) = route.search(&stream.address)
            {
                successor.start(Purpose::Search, self.dial(attempt));
            }
        }
    }

    /// Sends the last rounds. If that fails, the next run backfills them.
    async fn stop(&mut self, session: &mut Session, stream: &mut Stream) -> SessionExit {
        self.take_last_rounds().await;
        let sent = tokio::time::timeout(FLUSH_DEADLINE, self.send_due(session, stream)).await;
        // Before the Welcome, no tick is sent.
        SessionExit::Stop { is_flushed: session.is_live() && matches!(sent, Ok(Ok(()))) }
    }

    async fn send_due(&mut self, session: &mut Session, stream: &mut Stream) -> Result<(), Ended> {
        if session.is_live() {
            let newest = self.spool.newest();
            self.spool.revert.offer(newest);
        }

        // The initial registration is unpacked in parts. A tick is unpacked whole.
        while let Some(messages) = session.register_part(&self.spool) {
            for message in messages {
                stream.send(message).await?;
            }
        }

        for message in session.due(&self.spool, self.clock.now())? {
            if let AgentMessage::Frame(frame) = &message {
                self.spool.revert.note_sent(frame.seq, frame.boot_ns);
            }
            stream.send(message).await?;
        }

        self.spool.pack();
        Ok(())
    }

    /// Returns the stream that an attempt beside the session opened, or else schedules another attempt.
    fn opened(
        &mut self,
        (purpose, mut dialled): (Purpose, DialOutcome),
        successor: &mut Successor,
        route: &mut Route,
    ) -> Option<Stream> {
        let address = dialled.address.clone();
        let outdated = std::mem::take(&mut dialled.outdated);
        let ended = match Stream::new(dialled) {
            Ok(stream) => return Some(stream),
            Err(ended) => ended,
        };
        route.missed(address.as_deref(), outdated);

        if ended.is_certificate_expired() {
            self.expired.notify_one();
        }

        let reason = chain(&ended);
        let now = self.clock.now().boot;
        successor.pause(match purpose {
            Purpose::Replace => {
                tracing::warn!(
                    class = "failure",
                    reason,
                    "failed to open a new session, keeping the current one"
                );
                self.backoff.refused(now, &mut *self.rng).since(now)
            }
            Purpose::Search => {
                tracing::debug!(reason, "found no leader with a higher term");
                Route::search_delay(&mut *self.rng)
            }
        });
        None
    }

    /// The frame ranges to announce in the Hello.
    fn holding(&mut self, now: BootTime) -> HeldFrames {
        let shown = self.keeper.as_ref().map(|spool_worker| spool_worker.shown().borrow().clone());
        let holding = match shown.filter(|shown| shown.is_there) {
            Some(shown) => HeldFrames::backed(self.me.epoch, &self.spool, shown.held, now),
            None => HeldFrames::pinned(self.me.epoch, &mut self.spool, now),
        };
        self.spool.revert.announce(self.me.epoch, &holding.held);
        holding
    }

    /// Forwards the quota to sampling, and an acknowledgement to the disk spool. Checks a Welcome for a revert.
    fn settle(&mut self, message: &AggregatorMessage, stream: &Stream, shutdown: &Shutdown) {
        if let AggregatorMessage::Welcome(welcome) = message {
            self.answerer.set_quota(welcome.series_max);
            self.answerer.changes().set_aggregator_time(welcome.wall_ns, self.clock.now());
            self.spool.revert.offer(self.keeper.as_ref().map_or(0, SpoolWorker::offered));
            self.spool.revert.check(self.me.epoch, welcome, &stream.last_frames, shutdown);
        }

        let (durable, above) = match message {
            AggregatorMessage::Welcome(Welcome { durable, above, .. })
            | AggregatorMessage::Ack(Ack { durable, above, .. }) => (*durable, above.clone()),
            AggregatorMessage::Request(_) => return,
        };

        if let Some(spool_worker) = &self.keeper {
            spool_worker.acknowledged(
                Known { epoch: self.me.epoch, durable, above, refused: None },
                stream.checkpoint,
            );
        }
    }

    fn went_live(&mut self, stream: &Stream, before: Option<Stream>, route: &mut Route, shutdown: &Shutdown) {
        let address = &stream.address;
        let term = stream.checkpoint.term;

        // A former leader must not take the move for the loss of this node.
        if let Some(former) = before.filter(|before| before.checkpoint.term != term) {
            let tls = self.tls.borrow().clone();
            shutdown.spawn("farewell", async move {
                if former.is_lease_lost {
                    announce_departure(&former.address, tls, term).await;
                }
                former.close(AgentMessage::Bye(ByeReason::Drain)).await.ok();
            });
        }

        route.welcomed(address, term, stream.is_lease_lost);
        self.backoff.accepted();
        self.was_live = true;
        self.standing.send_modify(|standing| standing.peer = Some(address.clone()));
        tracing::info!(class = "success", address, term = (term > 0).then_some(term), "session is live");
    }
}
