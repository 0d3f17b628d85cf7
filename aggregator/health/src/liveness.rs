//! A node's liveness, derived from its heartbeats and stream ends.
//!
//! There are two steps. [`measure`] is stateless and derives the liveness at this instant; [`settle`] holds a bad state
//! until the recovery is stable. I is the interval at which the node's frames are expected.
//!
//! ```text
//!             first frame                    no frame for 1.5 I + 0.5 s,
//!   unknown ───────────────→ up ←──────────  or the stream ended
//!      │                     ↑ └───────────────→ suspect
//!      │ start grace over    │   next frame ────────┘ │ no frame for 3 I + 0.5 s,
//!      ▼                     │ 5 s of timely frames   ▼ or 2 s after the end of the stream
//!    down ───────────────────┴───────────────────── down        … which was a Bye: left ── a frame → up
//! ```
//!
//! After a long aggregator stall, a node without a new frame is `unknown`, as after a start. During the grace period,
//! so is a node whose stream predates it and ends without a Bye. `down` and `left` from before the stall or restart
//! hold until a frame arrives. A node that has never connected stays `unknown`. An agent sends nothing between rounds,
//! so one that has connected again is down only once its next frame is late. Probes refine `down` to `isolated` or
//! `agent_dead` afterwards, without changing these states or their timing.

use crate::reason::Cause;
use crate::stall::StallDetector;
use crate::stream::{End, StreamEndKind};
use quorate_common::model::node::Liveness;
use quorate_common::model::session::ByeReason;
use quorate_common::model::time::BootTime;
use std::time::Duration;

/// Time for a node to reconnect after its stream ends.
const RECONNECT: Duration = Duration::from_secs(2);
/// Time for a drained node that has reconnected to register its series and send a frame.
const REGISTRATION: Duration = Duration::from_secs(30);
/// Allowance for network transit, added to each timeout.
const TRANSIT: Duration = Duration::from_millis(500);
/// An agent over its CPU budget samples up to this many times slower than its Hello says.
const SLOWDOWN_MAX: u32 = 4;
/// Announced intervals are capped at this.
const INTERVAL_MAX: Duration = Duration::from_secs(60);
/// Interval of a node that announced none.
const INTERVAL_DEFAULT: Duration = Duration::from_secs(1);

/// The inputs for a node's liveness.
#[derive(Clone, Copy, Debug)]
pub(super) struct LivenessInputs {
    /// When the last frame was accepted.
    pub(super) last_frame: Option<BootTime>,
    /// The expected frame interval, I.
    pub(super) interval: Duration,
    /// The newest end that left no stream open.
    pub(super) end: Option<End>,
    /// When the newest stream opened, if one is open.
    pub(super) open_since: Option<BootTime>,
}

/// The grace period, in which missing heartbeats do not make a node `down`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Grace {
    /// Frames before this are ignored.
    pub(super) frames_from: BootTime,
    /// When it began.
    pub(super) began: BootTime,
    /// How long it lasts.
    pub(super) allowed: Duration,
}

/// The loss of a node without a clean shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Loss {
    /// When the node was last known to be alive.
    pub(super) at: BootTime,
    /// The node's kernel did not respond, so the network may be at fault.
    pub(super) silent: bool,
    /// The node's kernel closed the stream with FIN or RST, so the network path to it worked.
    pub(super) closed: bool,
}

/// The measured liveness, before hysteresis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MeasuredLiveness {
    pub(super) liveness: Liveness,
    pub(super) cause: Cause,
    /// Set if the node is suspect or down without a clean shutdown.
    pub(super) loss: Option<Loss>,
}

/// The expected interval, with the default and the cap applied.
pub(super) fn interval(next_due_ms: u32) -> Duration {
    match next_due_ms {
        0 => INTERVAL_DEFAULT,
        ms => Duration::from_millis(ms.into()).min(INTERVAL_MAX),
    }
}

/// The frame age at which a node is down. Also the window for correlating losses.
pub(super) fn down_window(interval: Duration) -> Duration {
    interval * 3 + TRANSIT
}

/// Derives a node's liveness at `now`.
pub(super) fn measure(
    signs: &LivenessInputs,
    grace: &Grace,
    lateness: &StallDetector,
    now: BootTime,
) -> MeasuredLiveness {
    let end = signs.end.filter(|end| signs.last_frame.is_none_or(|last_frame| last_frame <= end.at));
    let mut last_frame = signs.last_frame.filter(|last_frame| *last_frame >= grace.frames_from);
    if end.is_some_and(|end| is_stale(&end, grace, lateness)) {
        last_frame = None;
    }
    match (end, last_frame) {
        (Some(End { how: StreamEndKind::Bye(reason), at, .. }), _) => {
            let is_back = reason == ByeReason::Drain && signs.open_since.is_some();
            let gone = now >= lateness.deadline(at, if is_back { REGISTRATION } else { RECONNECT });
            let liveness = match (gone, last_frame) {
                (true, _) => Liveness::Left,
                (false, Some(_)) => Liveness::Suspect,
                (false, None) => Liveness::Unknown,
            };
            MeasuredLiveness { liveness, cause: Cause::Bye { reason, age: now.since(at) }, loss: None }
        }
        (end, None) => without_frame(&LivenessInputs { end, ..*signs }, grace, lateness, now),
        (Some(end), Some(last_frame)) => match overdue(signs, last_frame, lateness, now) {
            aged if aged.liveness == Liveness::Up && signs.open_since.is_some() => aged,
            aged => ended(end, last_frame, aged, lateness, now),
        },
        (None, Some(last_frame)) => overdue(signs, last_frame, lateness, now),
    }
}

/// Applies hysteresis to a measured liveness. `lasted` is whether the recovery is stable.
pub(super) fn settle(current: Liveness, found: Liveness, lasted: bool) -> Liveness {
    use Liveness::{AgentDead, Down, Left, Suspect, Unknown, Up};
    match (current, found) {
        (Down | AgentDead, Up) if !lasted => current,
        (Down | AgentDead | Left, Suspect | Unknown) => current,
        _ => found,
    }
}

/// Whether a stream end was caused by an aggregator stall: the agent timed out, and the aggregator then read the
/// buffered frames and the end. Neither reflects the node's current state.
fn is_stale(end: &End, grace: &Grace, lateness: &StallDetector) -> bool {
    end.opened < grace.began && end.at < lateness.deadline(grace.began, grace.allowed)
}

fn without_frame(
    signs: &LivenessInputs,
    grace: &Grace,
    lateness: &StallDetector,
    now: BootTime,
) -> MeasuredLiveness {
    let over = lateness.deadline(grace.began, grace.allowed);

    // A node with a long interval may not be due yet after a stall, so its own timeout applies.
    let due_later = |last_frame| overdue(signs, last_frame, lateness, now).liveness == Liveness::Up;
    let reconnecting = signs.end.filter(|end| now < lateness.deadline(end.at, RECONNECT));

    // Streams that open after the grace do not extend the wait, or an agent that only reconnects would never be down.
    let connected = signs.open_since.or(reconnecting.map(|end| end.opened)).map(|opened| opened.min(over));
    let is_awaited = connected
        .is_some_and(|since| now < lateness.deadline(since, signs.interval * SLOWDOWN_MAX + TRANSIT));
    if now < over || is_awaited || (signs.end.is_none() && signs.last_frame.is_some_and(due_later)) {
        return MeasuredLiveness { liveness: Liveness::Unknown, cause: Cause::Awaited, loss: None };
    }

    let cause = Cause::NeverCame { age: signs.last_frame.map(|last_frame| now.since(last_frame)) };

    // Not marked silent: the grace period has already given it time as `unknown`.
    MeasuredLiveness {
        liveness: Liveness::Down,
        cause,
        loss: Some(Loss { at: over, silent: false, closed: false }),
    }
}

fn overdue(
    signs: &LivenessInputs,
    last_frame: BootTime,
    lateness: &StallDetector,
    now: BootTime,
) -> MeasuredLiveness {
    let interval = signs.interval;
    let age = now.since(last_frame);

    let liveness = if now >= lateness.deadline(last_frame, down_window(interval)) {
        Liveness::Down
    } else if now >= lateness.deadline(last_frame, interval * 3 / 2 + TRANSIT) {
        Liveness::Suspect
    } else {
        return MeasuredLiveness { liveness: Liveness::Up, cause: Cause::Beating, loss: None };
    };

    MeasuredLiveness {
        liveness,
        cause: Cause::Late { age, interval },
        loss: Some(Loss { at: last_frame, silent: true, closed: false }),
    }
}

/// A stream ended without a Bye: the node is suspect at once, and down when the first of the two timers expires.
fn ended(
    end: End,
    last_frame: BootTime,
    aged: MeasuredLiveness,
    lateness: &StallDetector,
    now: BootTime,
) -> MeasuredLiveness {
    let gone = aged.liveness == Liveness::Down || now >= lateness.deadline(end.at, RECONNECT);
    let age = now.since(end.at);
    let silent = end.how == StreamEndKind::Silent;
    MeasuredLiveness {
        liveness: if gone { Liveness::Down } else { Liveness::Suspect },
        cause: if silent { Cause::Silent { age } } else { Cause::Lost { age } },
        // A keepalive timeout fires long after the loss, so use the last frame's time.
        loss: Some(Loss { at: if silent { last_frame } else { end.at }, silent, closed: !silent }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Liveness::{AgentDead, Down, Isolated, Left, Suspect, Unknown, Up};

    fn at(ms: u64) -> BootTime {
        BootTime(ms * 1_000_000)
    }

    fn at_age(next_due_ms: u32, age_ms: u64) -> Liveness {
        let interval = interval(next_due_ms);
        let signs = LivenessInputs { last_frame: Some(at(1000)), interval, end: None, open_since: None };
        let grace = Grace { frames_from: at(0), began: at(0), allowed: Duration::ZERO };
        measure(&signs, &grace, &StallDetector::new(at(0)), at(1000 + age_ms)).liveness
    }

    #[test]
    fn frame_age_determines_liveness() {
        for (next_due_ms, suspect_ms, down_ms) in [
            (1000, 2000, 3500),
            (0, 2000, 3500),
            (250, 875, 1250),
            (10_000, 15_500, 30_500),
            (60_000, 90_500, 180_500),
            (u32::MAX, 90_500, 180_500),
        ] {
            for (age_ms, expect) in [
                (0, Up),
                (suspect_ms - 1, Up),
                (suspect_ms, Suspect),
                (down_ms - 1, Suspect),
                (down_ms, Down),
            ] {
                assert_eq!(at_age(next_due_ms, age_ms), expect, "I {next_due_ms} ms, age {age_ms} ms");
            }
        }
    }

    #[test]
    fn a_drained_node_has_time_to_register() {
        let grace = Grace { frames_from: at(0), began: at(0), allowed: Duration::ZERO };
        for (reason, open_since, now_ms, expect) in [
            (ByeReason::Drain, Some(at(1500)), 30_999, Suspect),
            (ByeReason::Drain, Some(at(1500)), 31_000, Left),
            (ByeReason::Drain, None, 3000, Left),
            (ByeReason::HostShutdown, Some(at(1500)), 3000, Left),
        ] {
            let end = Some(End { how: StreamEndKind::Bye(reason), at: at(1000), opened: at(0) });
            let signs = LivenessInputs { last_frame: Some(at(900)), interval: interval(0), end, open_since };
            assert_eq!(measure(&signs, &grace, &StallDetector::new(at(0)), at(now_ms)).liveness, expect);
        }
    }

    #[test]
    fn holds_bad_state_until_recovery_is_stable() {
        for (current, found, lasted, expect) in [
            (Down, Up, false, Down),
            (Down, Up, true, Up),
            (AgentDead, Up, false, AgentDead),
            (Down, Suspect, true, Down),
            (Down, Unknown, true, Down),
            (Down, Left, false, Left),
            (Left, Up, false, Up),
            (Left, Unknown, false, Left),
            (Left, Suspect, false, Left),
            (Left, Down, false, Down),
            (Suspect, Up, false, Up),
            (Unknown, Up, false, Up),
            (Isolated, Up, false, Up),
            (Up, Down, false, Down),
            (Up, Unknown, false, Unknown),
        ] {
            assert_eq!(settle(current, found, lasted), expect, "{current} {found} {lasted}");
        }
    }
}
