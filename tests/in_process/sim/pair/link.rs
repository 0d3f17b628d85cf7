//! The agent's session and backfill with one of the two aggregators.

use super::leader::{Host, Leader};
use super::{Bug, Pair};
use crate::sim::aggregator::NODE;
use crate::sim::time::Time;
use quorate_agent::session::{AgentInfo, HeldFrames, Session};
use quorate_agent::spool::Checkpoint;
use quorate_common::model::backfill::{Backfill, Known};
use quorate_common::model::node::HostFacts;
use quorate_common::model::session::{Ack, AgentMessage, AggregatorMessage, Epoch, Welcome};
use quorate_common::rng::Rng;
use quorate_ingest::receive::session::Step;

/// A session. Its messages arrive at once, unless the aggregator is paused.
pub struct Link {
    pub host: usize,
    session: Session,
}

impl Leader {
    fn marks(&self, epoch: Epoch, bug: Option<Bug>) -> Checkpoint {
        let leadership = self.checkpointer.leadership();
        let replicated = leadership.replicated(NODE, epoch).filter(|_| bug != Some(Bug::NoHoldBack));
        Checkpoint { term: leadership.term, replicated }
    }
}

impl Pair {
    pub(super) fn cut(&mut self) {
        let leader = self.link.take().and_then(|link| self.hosts[link.host].leader.as_mut());
        leader.into_iter().for_each(|leader| leader.aggregator.disconnect());
    }

    fn leader(&mut self, host: usize) -> Option<&mut Leader> {
        let Host { leader, is_paused, .. } = &mut self.hosts[host];
        leader.as_mut().filter(|_| !*is_paused)
    }

    /// Connects to any aggregator, or sooner or later moves to the newest leader.
    pub(super) fn connect(&mut self) {
        let host = match self.link.as_ref().map(|link| link.host) {
            None => self.rng.below(2) as usize,
            Some(host) if host != self.database.holder && self.rng.below(6) == 0 => self.database.holder,
            Some(_) => return,
        };
        let (theirs, now) = (self.clock(host), self.time.agent());
        let Some(leader) = self.leader(host) else { return };
        leader.aggregator.connect(theirs);
        self.cut();
        self.met.sessions_with_a_former_leader += u64::from(host != self.database.holder);
        let (epoch, facts) = (self.agent.epoch, HostFacts::default());
        let me = AgentInfo { epoch, boot_id: Time::boot_id(0), interval_ms: 1000, facts };
        let holding = HeldFrames::backed(epoch, &self.agent.spool, self.agent.log.held(), now.boot);
        let (session, hello) = Session::begin(&me, holding, now);
        self.link = Some(Link { host, session });
        if self.rng.below(2) == 0 {
            self.deliver_stray();
        }
        self.send(host, hello);
        self.deliver_stray();
    }

    fn deliver_stray(&mut self) {
        if let Some((known, marks)) = self.stray.take() {
            self.met.stray_responses += 1;
            self.agent.log.backfilled(known, marks);
        }
    }

    fn send(&mut self, host: usize, message: AgentMessage) {
        let (now, epoch, bug) = (self.clock(host), self.agent.epoch, self.bug);
        let Some(leader) = self.leader(host) else { return };
        let session = leader.aggregator.session.as_mut().expect("it is connected");
        let step = session.receive(message, now).expect("an honest agent is never refused");
        let (Step::Reply(reply) | Step::Opened { welcome: reply, .. }) = step else { return };
        let marks = leader.marks(epoch, bug);
        if let AggregatorMessage::Welcome(Welcome { durable, above, .. })
        | AggregatorMessage::Ack(Ack { durable, above, .. }) = &reply
        {
            let known = Known { epoch, durable: *durable, above: above.clone(), refused: None };
            self.agent.log.acknowledged(known, marks);
        }
        let session = &mut self.link.as_mut().expect("it is connected").session;
        session.receive(reply, &mut self.agent.spool, self.time.agent()).expect("the aggregator is honest");
    }

    pub(super) fn exchange(&mut self, is_rough: bool) {
        let now = self.time.agent();
        let Some(Link { host, session }) = &mut self.link else { return };
        let host = *host;
        if self.hosts[host].is_paused {
            return if self.rng.below(8) == 0 {
                self.cut()
            };
        }
        let Ok(messages) = session.due(&self.agent.spool, now) else { return self.cut() };
        messages.into_iter().for_each(|message| self.send(host, message));
        if !is_rough || self.rng.below(3) == 0 {
            self.backfill(host, is_rough);
        }
    }

    fn backfill(&mut self, host: usize, is_rough: bool) {
        let Some(message) = self.agent.log.due() else { return };
        match &message {
            Backfill::Piece(piece) => {
                self.met.earlier_epochs_resent += u64::from(piece.epoch != self.agent.epoch)
            }
            Backfill::Loss(_) => self.met.losses += 1,
        }
        let (now, bug) = (self.clock(host), self.bug);
        let leader = self.leader(host).expect("it runs");
        leader.aggregator.take(message, now.wall);
        leader.aggregator.commit();
        let known = leader.aggregator.answer().expect("it is committed");
        assert_eq!(known.refused, None);
        let marks = leader.marks(known.epoch, bug);
        match is_rough && self.rng.below(4) == 0 {
            true => self.stray = Some((known, marks)),
            false => self.agent.log.backfilled(known, marks),
        }
    }
}
