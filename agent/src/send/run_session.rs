//! Runs one session on an open stream, until it ends or the stream that replaces it is open.

use super::records::Replication;
use super::stream::{Inbound, Stream};
use super::successor::Successor;
use super::{Ended, Next, Sender};
use crate::session::{Effect, HeldFrames, Session};
use quorate_common::error::chain;
use quorate_common::model::backfill::Known;
use quorate_common::model::session::{
    Ack, AgentMessage, AggregatorMessage, ByeReason, Request, RequestKind, Welcome,
};
use quorate_common::shutdown::Shutdown;
use std::time::Duration;

/// The session is checked after every round, which needs no wake-up. This timer covers long sampling intervals.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// How a session ended without an error.
enum SessionExit {
    /// Close it with this reason.
    Farewell(ByeReason),
    /// The stream that replaces it is open.
    Replaced(Box<Stream>),
}

impl Sender {
    /// Runs one session. `before` is the stream that it replaces.
    pub(super) async fn session(
        &mut self,
        (mut stream, before): (Stream, Option<Stream>),
        addresses: &mut Vec<String>,
        shutdown: &Shutdown,
    ) -> Next {
        let mut successor = Successor::default();
        match self.carry((&mut stream, before), (&mut successor, addresses), shutdown).await {
            Ok(SessionExit::Replaced(new)) => Next::TakeOver { old: Box::new(stream), new },
            Ok(SessionExit::Farewell(reason)) => match stream.close(AgentMessage::Bye(reason)).await {
                Ok(()) if reason == ByeReason::Stop => Next::Stop,
                Ok(()) => Next::Again(Ended::Drained),
                Err(ended) => Next::Again(ended),
            },
            // The aggregator may end this stream just before it answers the call that supersedes it.
            Err(ended @ Ended::Status(_)) => match self.meanwhile(successor.finish(), shutdown).await {
                None => Next::Stop,
                Some(Some(Ok(new))) => Next::TakeOver { old: Box::new(stream), new: Box::new(new) },
                Some(_) => Next::Again(ended),
            },
            Err(ended) => Next::Again(ended),
        }
    }

    async fn carry(
        &mut self,
        (stream, mut before): (&mut Stream, Option<Stream>),
        (successor, addresses): (&mut Successor, &mut Vec<String>),
        shutdown: &Shutdown,
    ) -> Result<SessionExit, Ended> {
        let (mut session, hello) = Session::begin(&self.me, self.holding(), self.clock.now());
        stream.send(hello).await?;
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
                        self.settle(&reply);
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
                opened = successor.next() => match opened {
                    Some(Ok(new)) => return Ok(SessionExit::Replaced(Box::new(new))),
                    Some(Err(ended)) => successor.pause(self.retry_delay(&ended)),
                    None => {}
                },
                () = shutdown.asked() => return Ok(SessionExit::Farewell(ByeReason::Stop)),
            }
            match effect {
                Effect::None => {}
                Effect::Live => {
                    drop(before.take());
                    self.went_live(&stream.address);
                }
                Effect::Answer(Request { kind: RequestKind::Drain, .. }) => {
                    return Ok(SessionExit::Farewell(ByeReason::Drain));
                }
                Effect::Answer(request) => self.answerer.answer(request, stream.address.clone()),
            }
            for message in session.due(&self.spool, self.clock.now())? {
                stream.send(message).await?;
            }
            if session.is_live() && successor.is_idle() && (is_renewed || session.is_fragmented()) {
                successor.start(self.dial(addresses));
            }
        }
    }

    /// Logs why the next stream did not open, and returns the delay before another attempt.
    fn retry_delay(&mut self, ended: &Ended) -> Duration {
        if ended.says_expired() {
            self.expired.notify_one();
        }
        let reason = chain(ended);
        tracing::warn!(class = "failure", reason, "failed to open a new session, keeping the current one");
        let now = self.clock.now().boot;
        self.backoff.refused(now, &mut *self.rng).since(now)
    }

    /// The frame ranges to announce in the Hello.
    fn holding(&self) -> HeldFrames {
        let shown = self.keeper.as_ref().map(|keeper| keeper.shown().borrow().clone());
        match shown.filter(|shown| shown.is_there) {
            Some(shown) => HeldFrames::backed(self.me.epoch, &self.spool, shown.held, self.clock.now().boot),
            None => HeldFrames::of(self.me.epoch, &self.spool),
        }
    }

    /// Forwards the quota to sampling, and an acknowledgement to the disk spool.
    fn settle(&self, message: &AggregatorMessage) {
        if let AggregatorMessage::Welcome(welcome) = message {
            self.answerer.set_quota(welcome.series_max);
        }
        let (durable, above) = match message {
            AggregatorMessage::Welcome(Welcome { durable, above, .. })
            | AggregatorMessage::Ack(Ack { durable, above, .. }) => (*durable, above.clone()),
            AggregatorMessage::Request(_) => return,
        };
        if let Some(keeper) = &self.keeper {
            keeper.known(Known { epoch: self.me.epoch, durable, above, refused: None });
        }
    }

    fn went_live(&mut self, address: &str) {
        self.backoff.accepted();
        self.was_live = true;
        self.standing.send_modify(|standing| standing.peer = Some(address.to_owned()));
        tracing::info!(class = "success", address, "session is live");
    }
}
