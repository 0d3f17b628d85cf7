//! The one-line reason for a node's state, and the limit on lists of reasons.
//!
//! Ages get coarser as they grow (`3.6 s`, `20 s`, `4 min`, `2 h`), so that an old failure does not produce a new
//! snapshot four times a second.

use quorate_common::model::session::ByeReason;
use std::fmt;
use std::time::Duration;

/// Maximum lines of one sort among the reasons for a verdict.
pub(crate) const NAMED_MAX: usize = 20;

/// The cause of a liveness state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// Frames arrive on time.
    Beating,
    /// No frame yet, and the grace period is running.
    Awaited,
    /// Enrolled, and no frame has ever arrived.
    NeverConnected,
    /// Down or stopped since `age` ago, before the aggregator started.
    Restored { has_left: bool, age: Duration },
    /// No frame in the whole grace period; the last one, if any, was `age` ago.
    NeverCame { age: Option<Duration> },
    /// The next frame is overdue.
    Late { age: Duration, interval: Duration },
    /// The stream ended with FIN or RST.
    Lost { age: Duration },
    /// The stream ended without any sign of the node.
    Silent { age: Duration },
    /// The agent shut down cleanly.
    Bye { reason: ByeReason, age: Duration },
    /// The aggregator ended the session for an expired certificate.
    Rejoining,
    /// Went silent in a mass loss.
    MassLoss,
    /// Frames arrive again, but not yet for long enough.
    Recovering { lasted: Duration, beats: u64, needed: u64 },
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::Beating => f.write_str("heartbeats arrive on time"),
            Cause::Awaited => f.write_str("waiting for a heartbeat since the aggregator started or resumed"),
            Cause::NeverConnected => f.write_str("enrolled, but its agent has never connected"),
            Cause::Restored { has_left: true, age } => write!(f, "agent stopped {} ago", Age(*age)),
            Cause::Restored { has_left: false, age } => write!(f, "no heartbeat for {}", Age(*age)),
            Cause::NeverCame { age: None } => f.write_str("no heartbeat within the startup grace period"),
            Cause::NeverCame { age: Some(age) } => write!(f, "no heartbeat for {}", Age(*age)),
            Cause::Late { age, interval } => {
                write!(f, "no heartbeat for {} (expected every {})", Age(*age), Age(*interval))
            }
            Cause::Lost { age } => write!(f, "connection closed {} ago", Age(*age)),
            Cause::Silent { age } => write!(f, "connection timed out {} ago", Age(*age)),
            Cause::Bye { reason, age } => write!(f, "agent stopped {} ago ({reason})", Age(*age)),
            Cause::Rejoining => f.write_str("certificate expired: waiting for the agent to rejoin"),
            Cause::MassLoss => f.write_str("heartbeats stopped along with other nodes: down or unreachable"),
            Cause::Recovering { lasted, beats, needed } => {
                write!(f, "recovering ({beats} heartbeats in {}; needs {needed} over 5 s)", Age(*lasted))
            }
        }
    }
}

/// The first lines, and a count of the `others` if there are more than [`NAMED_MAX`].
pub(crate) fn name_first(lines: impl IntoIterator<Item = String>, others: &str) -> Vec<String> {
    let mut lines = lines.into_iter();
    let mut named: Vec<String> = lines.by_ref().take(NAMED_MAX).collect();

    let more = lines.count();
    if more > 0 {
        named.push(format!("and {more} more {others}"));
    }
    named
}

/// Formats a duration for display, rounded down.
pub(super) struct Age(pub(super) Duration);

impl fmt::Display for Age {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.as_secs() {
            0..10 => write!(f, "{}.{} s", self.0.as_secs(), self.0.subsec_millis() / 100),
            seconds @ 10..60 => write!(f, "{} s", seconds / 10 * 10),
            seconds @ 60..3600 => write!(f, "{} min", seconds / 60),
            seconds @ 3600..86_400 => write!(f, "{} h", seconds / 3600),
            seconds => write!(f, "{} d", seconds / 86_400),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_ages() {
        for (ms, expect) in [
            (0, "0.0 s"),
            (3649, "3.6 s"),
            (9999, "9.9 s"),
            (10_000, "10 s"),
            (59_999, "50 s"),
            (60_000, "1 min"),
            (3_599_000, "59 min"),
            (7_200_000, "2 h"),
            (172_800_000, "2 d"),
        ] {
            assert_eq!(Age(Duration::from_millis(ms)).to_string(), expect);
        }
    }

    #[test]
    fn formats_causes() {
        let age = Duration::from_millis(1234);
        let late = Cause::Late { age: Duration::from_millis(3600), interval: Duration::from_secs(1) };
        for (cause, expect) in [
            (late, "no heartbeat for 3.6 s (expected every 1.0 s)"),
            (Cause::Lost { age }, "connection closed 1.2 s ago"),
            (Cause::Bye { reason: ByeReason::HostShutdown, age }, "agent stopped 1.2 s ago (host_shutdown)"),
            (
                Cause::Recovering { lasted: age, beats: 2, needed: 3 },
                "recovering (2 heartbeats in 1.2 s; needs 3 over 5 s)",
            ),
        ] {
            assert_eq!(cause.to_string(), expect);
        }
    }
}
