//! One agent's session, as a state machine without I/O or a clock.
//!
//! ```text
//!            Hello                Register, Frame …            Bye
//!   waiting ───────→ live ──────────────────────────→ live ─────────→ over
//!             Welcome        Ack, every few seconds or every 64 frames
//! ```
//!
//! An undecodable or out-of-order message ends the session with a [`Refusal`]. The agent then starts a new one with a
//! key frame.

use super::admission::{FrameAdmissionError, FrameDestination, Intake};
use super::cadence::Cadence;
use crate::connections::delivery::Delivery;
use quorate_common::catalog;
use quorate_common::error::Kind;
use quorate_common::model::node::{HostFacts, NodeId};
use quorate_common::model::session::{
    ACK_EVERY, Ack, AgentMessage, AggregatorMessage, ByeReason, Epoch, Frame, Hello, PROTOCOL, Register,
    RegisterGroup, Request, RequestKind, Welcome,
};
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_limits::{AgentLimits as Limits, Bucket, Reason, millis};
use quorate_tsdb::latest::NodeRow;
use quorate_tsdb::{Append, Lane};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// An Ack is sent after at most this many frames.
const ACK_FRAMES: u64 = 64;
/// How many over-quota metrics are named in the log.
const NAMED_MAX: usize = 5;
/// A message that takes this long has waited for the aggregator.
const SLOW_MESSAGE_MS: u32 = 100;

/// Why a session was ended.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// An unsupported protocol version.
    #[error("agent protocol {found} is not supported, need {PROTOCOL}, upgrade the {}", if *found < PROTOCOL { "agent" } else { "aggregator" })]
    Protocol {
        /// The agent's version.
        found: u32,
    },
    /// A message arrived out of order.
    #[error("{0} {1}")]
    OutOfTurn(&'static str, &'static str),
    /// Too many messages.
    #[error("more than {0} messages a second")]
    Rate(u32),
    /// A frame or registration was rejected.
    #[error(transparent)]
    Intake(#[from] FrameAdmissionError),
}

impl Refusal {
    /// What kind of failure this is.
    pub fn kind(&self) -> Kind {
        match self {
            Refusal::Protocol { .. } | Refusal::Intake(FrameAdmissionError::Seq(_)) => Kind::Conflict,
            Refusal::OutOfTurn(..) | Refusal::Intake(_) => Kind::Invalid,
            Refusal::Rate(_) => Kind::Exhausted,
        }
    }

    /// The reason that it is counted under.
    pub fn reason(&self) -> Reason {
        match self {
            Refusal::Protocol { .. } => Reason::Protocol,
            Refusal::OutOfTurn(..)
            | Refusal::Intake(FrameAdmissionError::Count { .. } | FrameAdmissionError::Seq(_)) => {
                Reason::OutOfTurn
            }
            Refusal::Rate(_) => Reason::MessageRate,
            Refusal::Intake(FrameAdmissionError::Long { .. }) => Reason::FrameBytes,
            Refusal::Intake(FrameAdmissionError::Decode { .. }) => Reason::Decode,
        }
    }
}

/// The result of processing a message.
#[derive(Debug)]
pub enum Step {
    /// No reply is needed.
    Quiet,
    /// The session is live. The caller must reply and notify the health task.
    Opened {
        /// The reply.
        welcome: AggregatorMessage,
        /// The host's boot id.
        boot_id: [u8; 16],
        /// The host's facts.
        facts: Arc<HostFacts>,
    },
    /// Send this reply.
    Reply(AggregatorMessage),
    /// The agent shut down cleanly.
    Farewell(ByeReason),
}

/// The per-node state that a session updates.
#[derive(Clone)]
pub struct NodeHandle {
    /// The node's id.
    pub id: NodeId,
    /// Its latest values.
    pub row: Arc<NodeRow>,
    /// Its ledgers.
    pub delivery: Arc<Delivery>,
}

/// One session.
pub struct Session {
    node: NodeHandle,
    /// Its place in the order of the node's sessions.
    number: u64,
    store: Arc<dyn Append>,
    aggregator: Arc<str>,
    limits: Limits,
    bucket: Bucket,
    live: Option<LiveSession>,
    limit_hits: LimitHits,
    has_named: bool,
}

/// Hits of limits that do not end a session.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LimitHits {
    /// Series beyond the quota.
    pub series: u64,
    /// The metric names of the first such series, reported once per session.
    pub metrics: Vec<Arc<str>>,
    /// Frames that announced too long an interval.
    pub intervals: u64,
}

struct LiveSession {
    epoch: Epoch,
    intake: Intake,
    cadence: Cadence,
    /// Whether registrations count as a sign of life. Not for an agent whose sessions all fail before their first frame.
    is_streaming: bool,
    boot_id: [u8; 16],
    received: u64,
    unacknowledged: u64,
    echo: u64,
    acknowledged_at: BootTime,
}

impl Session {
    /// A session that waits for its Hello.
    pub fn new(
        node: NodeHandle,
        store: Arc<dyn Append>,
        aggregator: Arc<str>,
        limits: Limits,
        now: Now,
    ) -> Session {
        let bucket = Bucket::new(limits.messages_per_s_max, limits.messages_burst_max, now.boot);
        let (live, hits, has_named) = Default::default();
        Session { node, number: 0, store, aggregator, limits, bucket, live, limit_hits: hits, has_named }
    }

    /// Sets the number that it was attached with.
    pub(super) fn numbered(self, number: u64) -> Session {
        Session { number, ..self }
    }

    /// Runs `write`, unless a newer session has attached. That session's messages wait for it.
    pub(super) fn unless_superseded<T>(&mut self, write: impl FnOnce(&mut Session) -> T) -> Option<T> {
        let delivery = self.node.delivery.clone();
        delivery.fence.live(self.number).map(|_lane| write(self))
    }

    /// Whether the agent has sent its Hello.
    pub fn is_live(&self) -> bool {
        self.live.is_some()
    }

    /// The agent's epoch, once it has sent its Hello.
    pub(super) fn epoch(&self) -> Option<Epoch> {
        self.live.as_ref().map(|live| live.epoch)
    }

    /// Records which host has opened the session.
    pub(super) fn note_host(&self, hostname: &str, address: IpAddr, now: BootTime) {
        if let Some(epoch) = self.epoch() {
            self.node.delivery.note_host(epoch, hostname, address, now);
        }
    }

    /// Takes the limit hits since the last call.
    pub fn take_limit_hits(&mut self) -> LimitHits {
        std::mem::take(&mut self.limit_hits)
    }

    #[doc(hidden)]
    pub fn take_bites(&mut self) -> LimitHits {
        self.take_limit_hits()
    }

    /// Processes a message from the agent. A superseded session ignores it: the agent resends what is unacknowledged.
    pub fn receive(&mut self, message: AgentMessage, now: Now) -> Result<Step, Refusal> {
        self.unless_superseded(|session| session.process(message, now)).unwrap_or(Ok(Step::Quiet))
    }

    /// Keeps the time spent on a message from counting as the node's silence.
    pub(super) fn discount_processing(&self, start: Now, end: Now) {
        let is_streaming = self.live.as_ref().is_some_and(|live| live.is_streaming);
        if is_streaming && end.boot.since(start.boot) >= millis(SLOW_MESSAGE_MS) {
            self.node.row.note_activity(end);
        }
    }

    fn process(&mut self, message: AgentMessage, now: Now) -> Result<Step, Refusal> {
        if !self.bucket.take(now.boot) {
            return Err(Refusal::Rate(self.limits.messages_per_s_max));
        }

        self.node.delivery.churn(Lane::Live).advance(now.boot);
        match (message, self.live.is_some()) {
            (AgentMessage::Hello(hello), false) => self.hello(hello, now),
            (AgentMessage::Hello(_), true) => Err(Refusal::OutOfTurn("hello", "came twice")),
            (_, false) => Err(Refusal::OutOfTurn("hello", "must come first")),
            (AgentMessage::Register(register), true) => self.register(register, now),
            (AgentMessage::Frame(frame), true) => self.frame(&frame, now),
            (AgentMessage::Bye(reason), true) => {
                self.node.delivery.gaps.farewell(reason);
                // The node may never return to send its last frames again.
                self.store.hurry();
                Ok(Step::Farewell(reason))
            }
        }
    }

    fn hello(&mut self, hello: Hello, now: Now) -> Result<Step, Refusal> {
        if hello.protocol != PROTOCOL {
            return Err(Refusal::Protocol { found: hello.protocol });
        }

        let is_same_run = self.node.delivery.knows(hello.epoch);
        self.node.delivery.begin(hello.epoch, &hello.held);
        let (durable, above) = self.node.delivery.durable(hello.epoch);
        self.node.delivery.greet(hello.boot_id, hello.boot_ns, now);

        let NodeHandle { id, delivery, .. } = &self.node;
        let delivery = delivery.clone();
        let store = self.store.clone();
        let place = FrameDestination { node: *id, lane: Lane::Live, delivery, store };

        match is_same_run {
            true => self.node.row.resume(),
            false => self.node.row.begin(),
        }

        let interval_ms = hello.interval_ms.min(self.limits.interval_ms_max);
        self.node.delivery.gaps.opened(hello.epoch, hello.boot_id, interval_ms);

        let is_streaming = self.node.delivery.has_new_frames.swap(false, Ordering::Relaxed) && is_same_run;
        if is_streaming {
            self.node.row.note_activity(now);
        }

        let activity = self.node.row.facts();
        let previous_ms = (is_same_run && activity.frames > 0).then_some(activity.next_due_ms);
        self.node.row.expect_interval(interval_ms);

        self.live = Some(LiveSession {
            cadence: Cadence::new(interval_ms, previous_ms),
            is_streaming,
            epoch: hello.epoch,
            intake: Intake::begin(place, self.limits),
            boot_id: hello.boot_id,
            received: 0,
            unacknowledged: 0,
            echo: 0,
            acknowledged_at: now.boot,
        });

        let welcome = AggregatorMessage::Welcome(Welcome {
            aggregator: self.aggregator.to_string(),
            wall_ns: now.wall.0,
            durable,
            above,
            series_max: self.limits.series_per_node_max,
        });
        Ok(Step::Opened { welcome, boot_id: hello.boot_id, facts: Arc::new(hello.facts) })
    }

    fn register(&mut self, register: Register, now: Now) -> Result<Step, Refusal> {
        let Some(live) = &mut self.live else { return Ok(Step::Quiet) };

        // The next frame waits behind the registration of a large target, which can outlast the heartbeat deadline.
        if live.is_streaming {
            self.node.row.note_activity(now);
        }

        live.intake.retire(&register.retire)?;
        if !register.retire.is_empty() {
            self.node.row.retire(&register.retire);
        }

        for group in &register.groups {
            let new = live.intake.register(group)?;
            live.cadence.register(group.interval_ms);
            let over = || (0..new.columns.len()).filter(|at| new.columns[*at].id.is_none());
            self.limit_hits.series += over().count() as u64;

            let mut metrics: Vec<Arc<str>> = over()
                .filter(|at| !self.node.delivery.churn(Lane::Live).is_refused(group.first_index + *at as u32))
                .map(|at| group.series[at].metric.name.clone())
                .collect();
            if !metrics.is_empty() && !self.has_named {
                self.has_named = true;
                metrics.dedup();
                metrics.truncate(NAMED_MAX);
                self.limit_hits.metrics = metrics;
            }

            self.node.row.register(&new, &|at| collector_of(group, at));
        }
        Ok(Step::Quiet)
    }

    fn frame(&mut self, frame: &Frame, now: Now) -> Result<Step, Refusal> {
        let Some(live) = &mut self.live else { return Ok(Step::Quiet) };
        if frame.seq <= live.received {
            return Err(Refusal::OutOfTurn("frame", "is older than the one before it"));
        }

        let offset_ns = self.node.delivery.offset(live.boot_id, frame.boot_ns, now);
        let aligned = WallTime(offset_ns.saturating_add_unsigned(frame.boot_ns));
        self.node.delivery.note_frame(live.epoch, frame);

        let reported = live.intake.frame(live.epoch, frame, (aligned, now.wall))?;
        if frame.window.is_some() {
            self.node.row.apply(aligned, reported.groups, reported.changed);
        }

        live.intake.release_frame();
        self.limit_hits.intervals += u64::from(frame.next_due_ms > self.limits.interval_ms_max);
        let next_due_ms = frame.next_due_ms.clamp(1, self.limits.interval_ms_max);
        self.node.delivery.gaps.frame(aligned, next_due_ms);

        let interval_ms = live.cadence.observe(frame.boot_ns, next_due_ms);
        self.node.row.record_frame(now, interval_ms, (frame.wall_ns.saturating_sub(aligned.0)) / 1_000_000);
        self.node.delivery.has_new_frames.store(true, Ordering::Relaxed);
        live.is_streaming = true;
        live.received = frame.seq;
        live.unacknowledged += 1;

        if self.node.delivery.churn(Lane::Live).take_reconnect() {
            let drain = Request { id: 0, kind: RequestKind::Drain, deadline_ms: 0, rate: None, range: None };
            return Ok(Step::Reply(AggregatorMessage::Request(drain)));
        }

        Ok(self.acknowledge(now, next_due_ms))
    }

    /// Acknowledges what has arrived unless the next frame comes soon enough to do so then.
    fn acknowledge(&mut self, now: Now, next_due_ms: u32) -> Step {
        let Some(live) = &mut self.live else { return Step::Quiet };
        if live.unacknowledged < ACK_FRAMES
            && live.echo > 0
            && now.boot.since(live.acknowledged_at) + millis(next_due_ms) < ACK_EVERY
        {
            return Step::Quiet;
        }
        self.acknowledge_now(now)
    }

    /// Acknowledges what has arrived.
    pub(super) fn acknowledge_now(&mut self, now: Now) -> Step {
        let Some(live) = &mut self.live else { return Step::Quiet };
        live.echo += 1;
        live.unacknowledged = 0;
        live.acknowledged_at = now.boot;
        self.node.row.lags(self.node.delivery.lag(now.wall));
        let (durable, above) = self.node.delivery.durable(live.epoch);
        Step::Reply(AggregatorMessage::Ack(Ack { echo: live.echo, received: live.received, durable, above }))
    }
}

/// The collector's name, if this series is a collector's success metric.
fn collector_of(group: &RegisterGroup, at: usize) -> Option<String> {
    let spec = group.series.get(at)?;
    let reports = &*spec.metric.name == catalog::COLLECTOR_SUCCESS.name;
    if reports { spec.labels.get("collector").map(str::to_owned) } else { None }
}

#[cfg(test)]
mod tests;
