//! The agent's session state machine. It does no I/O and reads no clock.
//!
//! ```text
//!              begin                  Welcome                     bye
//!   (closed) ────────→ greeting ────────────────→ live ──────────────────→ (over)
//!                      sends Hello     sends Register, key frame,
//!                                      then every tick as it comes
//! ```
//!
//! Any error ends the session. The next one registers every series again and sends a key frame, which is the only way
//! that the two ends resynchronize.

#[doc(hidden)]
pub use crate::compat::session_aliases::*;

use crate::encode::{PackedCatalogue, TickSequence};
use crate::spool::Spool;
use quorate_common::cell::CellError;
use quorate_common::model::node::HostFacts;
use quorate_common::model::session::{
    ACK_EVERY, Ack, AgentMessage, AggregatorMessage, ByeReason, Epoch, Held, Hello, PROTOCOL, Request,
    SeqRange, Welcome,
};
use quorate_common::model::time::{BootTime, Now};
use std::time::Duration;

/// A session is abandoned after this long without an acknowledgement.
pub const ACK_DEADLINE: Duration = Duration::from_secs(10);

/// The agent's details for the Hello.
#[derive(Clone, Debug)]
pub struct AgentInfo {
    /// This run of the agent.
    pub epoch: Epoch,
    /// This boot of the host.
    pub boot_id: [u8; 16],
    /// Sampling interval.
    pub interval_ms: u32,
    /// Static host information.
    pub facts: HostFacts,
}

/// The unacknowledged frames that the node holds when a session begins.
#[derive(Clone, Debug, Default)]
pub struct HeldFrames {
    /// One range of frames for each epoch.
    pub held: Vec<Held>,
    /// Whether a disk spool exists, so that old ticks can be left to backfill.
    pub is_backed: bool,
}

impl HeldFrames {
    /// Only the in-memory ticks of the current epoch.
    pub fn of(epoch: Epoch, spool: &Spool) -> HeldFrames {
        let held = spool.bounds().map(|(first, last)| Held { epoch, first, last });
        HeldFrames { held: held.into_iter().collect(), is_backed: false }
    }

    /// Like `of`, and keeps the ticks until the Welcome. Without backfill, the aggregator would wait forever for a
    /// frame that was announced and then evicted.
    pub(crate) fn pinned(epoch: Epoch, spool: &mut Spool, now: BootTime) -> HeldFrames {
        spool.pin(now + ACK_DEADLINE);
        HeldFrames::of(epoch, spool)
    }

    /// The disk spool's ranges, plus in-memory ticks that may not have reached it. Old ticks are on disk or already
    /// acknowledged, so no session sends them.
    pub fn backed(epoch: Epoch, spool: &Spool, mut held: Vec<Held>, now: BootTime) -> HeldFrames {
        let young = |(first, last): (u64, u64)| Held { epoch, first: first.max(spool.old(now) + 1), last };
        held.extend(spool.bounds().map(young).filter(|held| held.first <= held.last));
        HeldFrames { held: Held::joined(held), is_backed: true }
    }
}

/// Why a session failed.
#[derive(Debug, thiserror::Error)]
pub enum SessionError {
    /// The aggregator sent a message out of order.
    #[error("aggregator sent {0} {1}")]
    OutOfTurn(&'static str, &'static str),
    /// Nothing was acknowledged in time.
    #[error("no acknowledgement for {} s", ACK_DEADLINE.as_secs())]
    Silent,
    /// Ticks were evicted from memory before they were sent, along with their series changes.
    #[error("frames {first} to {last} were not sent in time")]
    Behind {
        /// The first frame.
        first: u64,
        /// The last frame.
        last: u64,
    },
    /// The aggregator has frames of this epoch that this process never sampled: the host was restored from a snapshot
    /// that includes memory. New frames would reuse sequence numbers and be discarded as duplicates.
    #[error(
        "the aggregator has frames of this epoch after {newest}, the last one sampled: the host was restored from a snapshot, \
         or another host uses this node's state"
    )]
    SetBack {
        /// The newest frame that this process has sampled.
        newest: u64,
    },
    /// A tick could not be encoded.
    #[error("failed to encode frame {seq}")]
    Encode {
        /// The frame's sequence number.
        seq: u64,
        /// The underlying error.
        #[source]
        source: CellError,
    },
}

/// The action that a message from the aggregator requires.
#[derive(Debug, PartialEq, Eq)]
pub enum Effect {
    /// Nothing.
    None,
    /// The session has become live: send what is due.
    Live,
    /// Respond to a request on a separate connection.
    Answer(Request),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Greeting,
    Live,
}

/// One session.
#[derive(Debug)]
pub struct Session {
    phase: Phase,
    is_backed: bool,
    stretch: TickSequence,
    /// The rest of the initial registration; `None` until there is a tick to send.
    unregistered: Option<PackedCatalogue>,
    /// Number of the last tick that was sent or that the aggregator had already.
    sent: u64,
    echo: u64,
    /// When the oldest unanswered message was sent; `None` when all is acknowledged.
    waiting_since: Option<BootTime>,
    acknowledged: u64,
    /// The newest tick at the Welcome.
    resent_until: u64,
    /// The first of the resent ticks that fragmented the sequence.
    fragmented_by: Option<u64>,
}

impl Session {
    /// Begins a session and returns the Hello to send.
    pub fn begin(me: &AgentInfo, holding: HeldFrames, now: Now) -> (Session, AgentMessage) {
        let hello = Hello {
            protocol: PROTOCOL,
            epoch: me.epoch,
            boot_id: me.boot_id,
            boot_ns: now.boot.0,
            wall_ns: now.wall.0,
            interval_ms: me.interval_ms,
            held: holding.held,
            facts: me.facts.clone(),
        };

        let session = Session {
            phase: Phase::Greeting,
            is_backed: holding.is_backed,
            stretch: TickSequence::default(),
            unregistered: None,
            sent: 0,
            echo: 0,
            waiting_since: Some(now.boot),
            acknowledged: 0,
            resent_until: 0,
            fragmented_by: None,
        };

        (session, AgentMessage::Hello(hello))
    }

    /// Handles a message from the aggregator.
    pub fn receive(
        &mut self,
        message: AggregatorMessage,
        spool: &mut Spool,
        now: Now,
    ) -> Result<Effect, SessionError> {
        match (self.phase, message) {
            (Phase::Greeting, AggregatorMessage::Welcome(welcome)) => self.welcome(&welcome, spool, now),
            (Phase::Live, AggregatorMessage::Ack(ack)) => {
                self.ack(&ack, spool, now)?;
                Ok(Effect::None)
            }
            (Phase::Live, AggregatorMessage::Request(request)) => Ok(Effect::Answer(request)),
            (Phase::Greeting, _) => Err(SessionError::OutOfTurn("a message", "before its welcome")),
            (Phase::Live, AggregatorMessage::Welcome(_)) => {
                Err(SessionError::OutOfTurn("a welcome", "twice"))
            }
        }
    }

    fn welcome(&mut self, welcome: &Welcome, spool: &mut Spool, now: Now) -> Result<Effect, SessionError> {
        check_known(spool, welcome.durable, &welcome.above)?;
        spool.acknowledge(welcome.durable, &welcome.above);
        spool.unpin();
        self.phase = Phase::Live;
        self.sent = self.last_skipped(spool, now);
        self.resent_until = spool.newest();
        self.waiting_since = None;
        Ok(Effect::Live)
    }

    /// The tick before the first that a new session would send; 0 if the spool is empty.
    fn last_skipped(&self, spool: &Spool, now: Now) -> u64 {
        let first = spool.bounds().map_or(0, |(first, _)| first - 1);
        if self.is_backed { first.max(spool.old(now.boot)) } else { first }
    }

    fn ack(&mut self, ack: &Ack, spool: &mut Spool, now: Now) -> Result<(), SessionError> {
        check_known(spool, ack.durable, &ack.above)?;
        self.echo = ack.echo;
        self.acknowledged = self.acknowledged.max(ack.received);
        self.waiting_since = if self.acknowledged >= self.sent { None } else { Some(now.boot) };
        spool.acknowledged(ack);
        Ok(())
    }

    /// Encodes all unsent ticks in order, preceded by the initial registration.
    pub fn due(&mut self, spool: &Spool, now: Now) -> Result<Vec<AgentMessage>, SessionError> {
        let mut messages = Vec::new();
        if self.phase != Phase::Live {
            return Ok(messages);
        }

        while let Some(part) = self.register_part(spool) {
            messages.extend(part);
        }

        for tick in spool.after(self.sent) {
            let next = self.sent + 1;
            if tick.seq > next {
                return Err(SessionError::Behind { first: next, last: tick.seq - 1 });
            }
            let encoded = self.stretch.tick(&spool.unpack(tick), self.echo, &mut messages);
            encoded.map_err(|source| SessionError::Encode { seq: tick.seq, source })?;
            self.sent = tick.seq;
            if tick.seq <= self.resent_until && self.stretch.is_fragmented() {
                self.fragmented_by.get_or_insert(tick.seq);
            }
            self.waiting_since.get_or_insert(now.boot);
        }
        Ok(messages)
    }

    /// Registers the next part of the series that exist before the first tick; `None` if nothing is due. Earlier ticks
    /// are acknowledged or left to backfill.
    pub(crate) fn register_part(&mut self, spool: &Spool) -> Option<Vec<AgentMessage>> {
        if self.unregistered.is_none() && self.is_live() {
            self.sent = spool.after(self.sent).next()?.seq - 1;
            self.unregistered = Some(spool.registered_packed(self.sent));
        }
        let mut messages = Vec::new();
        self.stretch.change(&self.unregistered.as_mut()?.take_part()?, &mut messages);
        Some(messages)
    }

    /// Whether the aggregator has sent its Welcome.
    pub(crate) fn is_live(&self) -> bool {
        self.phase == Phase::Live
    }

    /// Whether series churn calls for a new session, before the aggregator's limit on indices ends this one.
    ///
    /// A new session would resend the same churn and be replaced in turn, before it delivers any heartbeat. So resent
    /// churn counts only once it is durable or left to backfill.
    pub(crate) fn is_fragmented(&self, spool: &Spool, now: Now) -> bool {
        let would_repeat = |seq| spool.waiting() > 0 && seq > self.last_skipped(spool, now);
        self.stretch.is_fragmented() && !self.fragmented_by.is_some_and(would_repeat)
    }

    /// Whether an acknowledgement should have arrived, although the deadline may not have passed.
    pub(crate) fn is_overdue(&self, now: Now) -> bool {
        self.waiting_since.is_some_and(|since| now.boot.since(since) >= ACK_EVERY)
    }

    /// Fails if no acknowledgement has arrived by the deadline.
    pub fn check(&self, now: Now) -> Result<(), SessionError> {
        match self.waiting_since {
            Some(since) if now.boot.since(since) >= ACK_DEADLINE => Err(SessionError::Silent),
            _ => Ok(()),
        }
    }

    /// The Bye message for a clean shutdown.
    pub fn bye(&self, reason: ByeReason) -> AgentMessage {
        AgentMessage::Bye(reason)
    }
}

/// Fails if the aggregator has frames that this process has not sampled.
fn check_known(spool: &Spool, durable: u64, above: &[SeqRange]) -> Result<(), SessionError> {
    let known = above.iter().map(|range| range.last).fold(durable, u64::max);
    let newest = spool.newest();
    if known > newest { Err(SessionError::SetBack { newest }) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spool::Config;
    use crate::testing::{at, series, tick};
    use quorate_common::cell::{Decoder, Form, FrameHead};
    use quorate_common::model::series::Window;

    fn me() -> AgentInfo {
        AgentInfo {
            epoch: Epoch { order: 1, nonce: 2 },
            boot_id: [1; 16],
            interval_ms: 1000,
            facts: HostFacts::default(),
        }
    }

    fn spool(count: u64) -> Spool {
        let mut spool = Spool::new(Config::default());
        (1..=count).for_each(|seq| spool.push(tick(seq)));
        spool
    }

    fn welcome(durable: u64) -> AggregatorMessage {
        AggregatorMessage::Welcome(Welcome {
            aggregator: "a".into(),
            wall_ns: 0,
            durable,
            above: Vec::new(),
            series_max: 100,
        })
    }

    fn live(spool: &mut Spool, durable: u64) -> Session {
        let (mut session, hello) = Session::begin(&me(), HeldFrames::of(me().epoch, spool), at(0));
        assert!(matches!(hello, AgentMessage::Hello(_)));
        assert!(session.due(spool, at(0)).unwrap().is_empty(), "nothing before the welcome");
        assert_eq!(session.receive(welcome(durable), spool, at(0)).unwrap(), Effect::Live);
        session
    }

    /// What a receiver makes of the messages: the cell of the one series after each frame.
    fn decode(messages: &[AgentMessage]) -> Vec<(u64, i64)> {
        let mut decoder = Decoder::new(4_000, 10);
        let mut seen = Vec::new();
        for message in messages {
            match message {
                AgentMessage::Register(register) => {
                    for group in &register.groups {
                        let forms: Vec<Form> = group.series.iter().map(|s| s.metric.form.into()).collect();
                        decoder.register(group.group, Window::Short, group.first_index, &forms).unwrap();
                    }
                }
                AgentMessage::Frame(frame) => {
                    let head = FrameHead {
                        seq: frame.seq,
                        predecessor: frame.predecessor,
                        window: frame.window.unwrap(),
                    };
                    decoder.decode(head, &frame.groups, &frame.cells).unwrap();
                    seen.push((frame.seq, decoder.row()[0]));
                }
                other => panic!("{other:?}"),
            }
        }
        seen
    }

    #[test]
    fn resent_churn_replaces_a_session_only_once_it_is_durable() {
        use crate::encode::{Changes, Tick};
        let mut spool = spool(1);
        let mut first = live(&mut spool, 0);
        let registered = (1..=20_000).map(|slot| series(1, slot)).collect();
        let added = Changes { groups: vec![crate::testing::group(1, 1000)], registered, retired: Vec::new() };
        let ended = Changes { retired: (1..=20_000).collect(), ..Changes::default() };
        for (seq, changes) in [(2, added), (3, ended), (4, Changes::default())] {
            spool.push(Tick { changes: changes.into(), ..tick(seq) });
        }
        first.due(&spool, at(4)).unwrap();
        assert!(first.is_fragmented(&spool, at(4)));

        let mut second = live(&mut spool, 2);
        second.due(&spool, at(4)).unwrap();
        for (durable, expect) in [(2, false), (3, true), (4, true)] {
            spool.acknowledge(durable, &[]);
            assert_eq!(second.is_fragmented(&spool, at(4)), expect, "{durable}");
        }
    }

    #[test]
    fn packed_series_are_registered_before_and_after_their_acknowledgement() {
        let added: Vec<_> = (1..=3_000).map(|slot| series(slot % 3, slot)).collect();
        let groups = [1, 2].map(|number| crate::testing::group(number, 1000)).into();
        let changes = crate::encode::Changes { groups, registered: added.clone(), retired: Vec::new() };
        let mut spool = spool(1);
        spool.push(crate::encode::Tick { changes: changes.into(), ..tick(2) });
        spool.push(tick(3));
        spool.pack();
        assert!(spool.after(1).all(|tick| tick.changes.registered.is_empty()), "no tick holds labels");
        let expected: Vec<_> = [series(0, 0)].into_iter().chain(added).collect();
        assert!(spool.registered(2).series == expected);
        for durable in 0..=2 {
            let messages = live(&mut spool, durable).due(&spool, at(3)).unwrap();
            let registered = messages.iter().flat_map(|message| match message {
                AgentMessage::Register(register) => &register.groups[..],
                _ => &[],
            });
            let mut found: Vec<_> = registered
                .flat_map(|group| group.series.iter().map(move |spec| (group.group, spec)))
                .collect();
            let mut wanted: Vec<_> = expected.iter().map(|one| (one.group, &one.spec)).collect();
            found.sort_by_key(|(group, _)| *group);
            wanted.sort_by_key(|(group, _)| *group);
            assert!(found == wanted, "after {durable} durable ticks");
            assert_eq!(decode(&messages).last(), Some(&(3, 3)));
        }
        assert!(spool.base().series == expected);
    }

    #[test]
    fn a_full_spool_sends_every_frame_that_the_hello_announced() {
        let mut spool = Spool::new(Config { ticks_max: 2, ..Config::default() });
        let greet = |spool: &mut Spool, seq: u64| {
            let holding = HeldFrames::pinned(me().epoch, spool, at(seq).boot);
            assert_eq!((holding.held[0].first, holding.held[0].last), (seq - 1, seq));
            spool.push(tick(seq + 1));
            Session::begin(&me(), holding, at(seq)).0
        };
        (1..=3).for_each(|seq| spool.push(tick(seq)));
        greet(&mut spool, 3);
        let mut session = greet(&mut spool, 4);
        session.receive(welcome(0), &mut spool, at(5)).unwrap();
        assert_eq!(decode(&session.due(&spool, at(5)).unwrap()), [(3, 3), (4, 4), (5, 5)]);
        spool.push(tick(6));
        assert_eq!(spool.bounds(), Some((5, 6)));

        greet(&mut spool, 6);
        (8..=16).for_each(|seq| spool.push(tick(seq)));
        assert_eq!(spool.bounds(), Some((15, 16)), "no welcome came");
    }

    #[test]
    fn begins_with_registration_and_key_frame() {
        let mut spool = spool(3);
        let mut session = live(&mut spool, 0);
        let messages = session.due(&spool, at(1)).unwrap();
        assert_eq!(decode(&messages), [(1, 1), (2, 2), (3, 3)]);
        assert!(session.due(&spool, at(1)).unwrap().is_empty(), "nothing twice");
    }

    #[test]
    fn later_session_registers_existing_series() {
        let mut spool = spool(5);
        let mut session = live(&mut spool, 3);
        assert_eq!(decode(&session.due(&spool, at(1)).unwrap()), [(4, 4), (5, 5)]);
    }

    #[test]
    fn leaves_old_ticks_to_backfill() {
        let mut spool = spool(15);
        let held = |first, last| Held { epoch: me().epoch, first, last };
        let young = HeldFrames::backed(me().epoch, &spool, Vec::new(), at(15).boot);
        assert_eq!(young.held, [held(6, 15)], "what the journal has no more is not sent");
        let holding = HeldFrames::backed(me().epoch, &spool, vec![held(1, 14)], at(15).boot);
        let (mut session, hello) = Session::begin(&me(), holding, at(15));
        let AgentMessage::Hello(hello) = hello else { panic!("{hello:?}") };
        assert_eq!(hello.held, [held(1, 15)]);
        session.receive(welcome(2), &mut spool, at(15)).unwrap();
        let sent = decode(&session.due(&spool, at(15)).unwrap());
        assert_eq!(sent.first(), Some(&(6, 6)), "the ticks of the last ten seconds");
        assert_eq!(sent.len(), 10);
    }

    #[test]
    fn reused_slot_gets_new_index() {
        let mut spool = Spool::new(crate::spool::Config::default());
        let changed = |seq, registered, retired| {
            let changes = crate::encode::Changes { groups: Vec::new(), registered, retired };
            crate::encode::Tick { changes: changes.into(), ..tick(seq) }
        };
        for one in [tick(1), changed(2, vec![], vec![0]), changed(3, vec![series(0, 0)], vec![]), tick(4)] {
            spool.push(crate::encode::Tick { window: Some(Window::Short), ..one });
        }
        let mut session = live(&mut spool, 0);
        let messages = session.due(&spool, at(1)).unwrap();
        let describe = |message: &AgentMessage| match message {
            AgentMessage::Register(register) => {
                let begun = register.groups.iter().map(|group| (group.first_index, group.series.len()));
                format!("{:?} {:?}", begun.collect::<Vec<_>>(), register.retire)
            }
            AgentMessage::Frame(frame) => format!("{:?}", &frame.cells[..]),
            other => panic!("{other:?}"),
        };
        let lines: Vec<String> = messages.iter().map(describe).collect();
        let expect = ["[(0, 1)] []", "[0, 2]", "[] [0]", "[]", "[(1, 1)] []", "[1, 6]", "[1, 2]"];
        assert_eq!(lines, expect);
    }

    #[test]
    fn ticks_acknowledged_before_session_are_not_missing() {
        let mut spool = spool(4);
        let mut session = live(&mut spool, 4);
        assert_eq!(spool.bounds(), None);
        session.due(&spool, at(4)).unwrap();
        spool.push(tick(5));
        assert!(session.due(&spool, at(5)).is_ok());
    }

    #[test]
    fn registers_series_of_evicted_ticks() {
        let mut spool = spool(0);
        let mut session = live(&mut spool, 0);
        assert_eq!(session.due(&spool, at(0)).unwrap(), [], "nothing is registered before there is a tick");
        spool.push(tick(1));
        spool.acknowledge(1, &[]);
        spool.push(tick(2));
        let messages = session.due(&spool, at(2)).unwrap();
        assert!(matches!(messages[0], AgentMessage::Register(_)), "{messages:?}");
    }

    #[test]
    fn fails_when_unsent_ticks_are_evicted() {
        let mut spool = Spool::new(Config { ticks_max: 2, ..Config::default() });
        spool.push(tick(1));
        let mut session = live(&mut spool, 0);
        assert_eq!(session.due(&spool, at(1)).unwrap().len(), 2);
        (2..=4).for_each(|seq| spool.push(tick(seq)));
        let behind = session.due(&spool, at(4)).unwrap_err();
        assert!(matches!(behind, SessionError::Behind { first: 2, last: 2 }), "{behind}");
    }

    #[test]
    fn releases_durable_ticks_and_echoes_ack() {
        let mut spool = spool(2);
        let mut session = live(&mut spool, 0);
        session.due(&spool, at(1)).unwrap();
        let ack = Ack { echo: 7, received: 2, durable: 2, above: Vec::new() };
        session.receive(AggregatorMessage::Ack(ack), &mut spool, at(2)).unwrap();
        assert_eq!(spool.bounds(), None);
        spool.push(tick(3));
        let messages = session.due(&spool, at(3)).unwrap();
        assert!(matches!(&messages[0], AgentMessage::Frame(frame) if frame.echo == 7), "{messages:?}");
    }

    #[test]
    fn times_out_without_acknowledgement() {
        let mut spool = spool(1);
        let mut session = live(&mut spool, 0);
        session.due(&spool, at(1)).unwrap();
        assert!(session.check(at(10)).is_ok());
        assert!(matches!(session.check(at(11)), Err(SessionError::Silent)));
        let ack = Ack { echo: 1, received: 1, durable: 0, above: Vec::new() };
        session.receive(AggregatorMessage::Ack(ack), &mut spool, at(11)).unwrap();
        assert!(session.check(at(60)).is_ok(), "nothing is on its way");
    }

    #[test]
    fn fails_after_snapshot_restore() {
        let is_set_back =
            |result: Result<Effect, SessionError>| matches!(result, Err(SessionError::SetBack { newest: 5 }));
        let mut spool = spool(5);
        let (mut session, _) = Session::begin(&me(), HeldFrames::of(me().epoch, &spool), at(0));
        assert!(is_set_back(session.receive(welcome(6), &mut spool, at(0))));
        assert_eq!(spool.bounds(), Some((1, 5)), "nothing was acknowledged");
        let mut session = live(&mut spool, 5);
        let mut received = |durable, above| {
            let ack = Ack { echo: 1, received: 5, durable, above };
            session.receive(AggregatorMessage::Ack(ack), &mut spool, at(1))
        };
        assert!(received(5, Vec::new()).is_ok(), "all that there is, and of it nothing waits any more");
        assert!(is_set_back(received(6, Vec::new())));
        assert!(is_set_back(received(2, vec![SeqRange { first: 4, last: 9 }])));
    }

    #[test]
    fn fails_on_out_of_order_message() {
        let mut spool = spool(1);
        let (mut session, _) = Session::begin(&me(), HeldFrames::of(me().epoch, &spool), at(0));
        assert!(session.receive(AggregatorMessage::Ack(Ack::default()), &mut spool, at(0)).is_err());
        let mut session = live(&mut spool, 0);
        assert!(session.receive(welcome(0), &mut spool, at(0)).is_err());
    }
}
