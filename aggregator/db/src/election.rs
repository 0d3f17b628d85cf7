//! When a standby may take the lease, and when a leader may notify. Pure: the caller runs the statements.
//!
//! ```text
//!              no lease, a released one, or one that expired
//!              after a lease time of watching it
//!   Candidate ───────────────────────────────────────────────► Tenure ── renewal fails ──► not held:
//!       ▲                                                       │  ▲                       notifies from memory
//!       └──────────────── the lease has another term ◄──────────┘  └───── renewal succeeds ────┘
//! ```
//!
//! The database's fence, not this timing, keeps a former leader from committing.

use crate::Lease;
use quorate_common::model::time::BootTime;
use std::time::Duration;

/// The interval between a standby's reads, and between attempts to reach the database.
pub const POLL_EVERY: Duration = Duration::from_millis(200);
const RENEW_EVERY_MAX: Duration = Duration::from_secs(1);
const TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// The durations that follow from the lease time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// How long a renewal lasts.
    pub lease: Duration,
}

impl Timing {
    /// The interval between renewals.
    pub fn renew_every(self) -> Duration {
        (self.lease / 5).min(RENEW_EVERY_MAX)
    }

    /// The time limit of a statement, including a new connection. By default, a lease outlasts one timeout.
    pub fn timeout(self) -> Duration {
        (self.lease * 2 / 5).max(TIMEOUT_MIN)
    }
}

/// How the previous term ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Succession {
    /// Before this aggregator saw it.
    Unobserved,
    /// Its lease expired.
    Failover,
    /// Its leader released the lease.
    Handover {
        /// When it began to stop.
        since: BootTime,
    },
}

/// The decision to take the lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The term to replace; 0 if there was none.
    pub previous_term: u64,
    /// How that term ended.
    pub succession: Succession,
}

/// An aggregator that waits for the lease.
#[derive(Clone, Debug)]
pub struct Candidate {
    timing: Timing,
    lease: Option<Lease>,
    /// When the last read ended. `None` after a failure.
    read_at: Option<BootTime>,
    /// Since when the database has been reachable, and the lease not renewed.
    unchanged_since: BootTime,
    has_seen_leader: bool,
    succession: Succession,
}

impl Candidate {
    /// A candidate that has not read the lease yet.
    pub fn new(timing: Timing) -> Candidate {
        let unchanged_since = BootTime::default();
        let succession = Succession::Unobserved;
        Candidate { timing, lease: None, read_at: None, unchanged_since, has_seen_leader: false, succession }
    }

    /// Records a read that ended at `now`, and decides whether to take the lease.
    pub fn observe(&mut self, lease: Option<Lease>, now: BootTime) -> Option<Claim> {
        // A slow answer is an outage too: the leader's renewal may be waiting behind it.
        let read_before = self.read_at.replace(now).filter(|at| now.since(*at) <= self.timing.lease * 2 / 5);
        let before = std::mem::replace(&mut self.lease, lease).map(|lease| (lease.term, lease.renewals));

        let Some(lease) = &self.lease else {
            return Some(Claim { previous_term: 0, succession: Succession::Unobserved });
        };

        let is_renewed = before.is_some_and(|before| before != (lease.term, lease.renewals));
        self.has_seen_leader |= is_renewed;

        if is_renewed || read_before.is_none() {
            self.unchanged_since = read_before.unwrap_or(now);
        }

        self.succession = match (self.succession, lease) {
            (Succession::Unobserved, Lease { is_expired: true, .. }) => Succession::Unobserved,
            (_, Lease { is_stopping: false, is_released: false, .. }) => Succession::Failover,
            (Succession::Handover { since }, _) => Succession::Handover { since },
            _ => Succession::Handover { since: read_before.unwrap_or(now) },
        };

        let is_abandoned = lease.is_expired && now.since(self.unchanged_since) >= self.timing.lease;
        let succession = match self.succession {
            Succession::Handover { .. } if !lease.is_released => Succession::Failover,
            succession => succession,
        };
        (lease.is_released || is_abandoned).then_some(Claim { previous_term: lease.term, succession })
    }

    /// Records a failed statement. The leader may have been unable to renew too, so the wait begins again.
    pub fn fail(&mut self) {
        self.read_at = None;
    }

    /// Whether it has seen a running leader, and not only the lease that a dead one left.
    pub fn has_seen_leader(&self) -> bool {
        self.has_seen_leader
    }

    /// The lease, unless the last statement failed.
    pub fn lease(&self) -> Option<&Lease> {
        self.read_at.and(self.lease.as_ref())
    }
}

/// What a leader knows about its lease. Attempts count from when they began, so one that spans a pause of the process
/// proves nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tenure {
    timing: Timing,
    notifies_until: BootTime,
    is_held: bool,
}

impl Tenure {
    /// The lease was taken by a statement that began at `began`.
    pub fn new(timing: Timing, began: BootTime) -> Tenure {
        Tenure { timing, notifies_until: began + timing.lease, is_held: true }
    }

    /// Records a renewal.
    pub fn renew(&mut self, began: BootTime) {
        *self = Tenure::new(self.timing, began);
    }

    /// Records a renewal that failed on a new connection. Notifications continue until the next attempt has ended.
    pub fn fail(&mut self, began: BootTime) {
        self.is_held = false;
        self.notifies_until = self.notifies_until.max(began + self.timing.timeout() * 5 / 2);
    }

    /// Whether the last renewal succeeded.
    pub fn is_held(&self) -> bool {
        self.is_held
    }

    /// Whether no other aggregator can lead yet, or the database was just found unreachable.
    pub fn may_notify(&self, now: BootTime) -> bool {
        now < self.notifies_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMING: Timing = Timing { lease: Duration::from_secs(5) };

    fn at(ms: u64) -> BootTime {
        BootTime((60_000 + ms) * 1_000_000)
    }

    /// The lease of a leader that renewed it every second until `last_ms`.
    fn lease(last_ms: u64, ms: u64) -> Lease {
        Lease {
            term: 4,
            holder: "a".into(),
            renewals: ms.min(last_ms) / 1000,
            is_expired: ms >= last_ms + 5000,
            is_stopping: false,
            is_released: false,
        }
    }

    /// When the first claim is made. `read` gives `Err` for a failure, and `Ok(None)` while the answer is delayed.
    fn first_claim(read: impl Fn(u64) -> Result<Option<Lease>, ()>) -> Option<(u64, Succession)> {
        let mut candidate = Candidate::new(TIMING);
        (0..60_000).step_by(200).find_map(|ms| {
            let lease = read(ms).map_err(|()| candidate.fail()).ok()??;
            Some((ms, candidate.observe(Some(lease), at(ms))?.succession))
        })
    }

    #[test]
    fn takes_over_when_the_lease_expires() {
        assert_eq!(first_claim(|ms| Ok(Some(lease(99_000, ms)))), None);
        assert_eq!(first_claim(|ms| Ok(Some(lease(3000, ms)))), Some((8000, Succession::Failover)));
        let longer = |ms| Ok(Some(Lease { is_expired: ms >= 30_000, ..lease(0, ms) }));
        assert_eq!(first_claim(longer), Some((30_000, Succession::Failover)));
        let old = |ms| Ok(Some(Lease { is_expired: true, ..lease(0, ms) }));
        assert_eq!(first_claim(old), Some((5000, Succession::Unobserved)));
    }

    #[test]
    fn database_outage_gives_the_leader_a_lease_time_to_renew() {
        for outage in [Err(()), Ok(None)] {
            let read = |renews_at: u64, ms| match ms {
                3200..20_000 => outage.clone(),
                _ => Ok(Some(lease(if ms < renews_at { 3000 } else { 99_000 }, ms))),
            };
            assert_eq!(first_claim(|ms| read(24_800, ms)), None);
            assert_eq!(first_claim(|ms| read(99_000, ms)), Some((25_000, Succession::Failover)));
        }
    }

    #[test]
    fn step_of_the_database_clock_deposes_no_leader() {
        assert_eq!(first_claim(|ms| Ok(Some(Lease { is_expired: ms > 9000, ..lease(99_000, ms) }))), None);
    }

    #[test]
    fn takes_a_free_lease_at_once() {
        let stopping = |released_at: u64, ms: u64| {
            let (lease, is_released) = (lease(3000, ms), ms >= released_at);
            let is_expired = lease.is_expired || is_released;
            Ok(Some(Lease { is_stopping: ms >= 2000, is_released, is_expired, ..lease }))
        };
        let handover = Succession::Handover { since: at(1800) };
        assert_eq!(first_claim(|ms| stopping(3000, ms)), Some((3000, handover)));
        assert_eq!(first_claim(|ms| stopping(0, ms)), Some((0, Succession::Unobserved)));
        assert_eq!(first_claim(|ms| stopping(99_000, ms)), Some((8000, Succession::Failover)));
        assert_eq!(Candidate::new(TIMING).observe(None, at(0)).map(|claim| claim.previous_term), Some(0));
    }

    #[test]
    fn only_a_renewal_shows_a_running_leader() {
        let mut candidate = Candidate::new(TIMING);
        for (ms, expect) in [(0, false), (800, false), (1000, true)] {
            candidate.observe(Some(lease(99_000, ms)), at(ms));
            assert_eq!(candidate.has_seen_leader(), expect, "{ms}");
        }
    }

    #[test]
    fn leader_notifies_only_after_a_recent_attempt() {
        let mut tenure = Tenure::new(TIMING, at(0));
        assert!(tenure.may_notify(at(4999)) && !tenure.may_notify(at(5000)));
        // Both began before a pause that ends at 30 s.
        tenure.renew(at(1000));
        tenure.fail(at(2000));
        assert!(!tenure.may_notify(at(30_000)));
        tenure.fail(at(30_000));
        assert!(tenure.may_notify(at(34_200)) && !tenure.is_held(), "until a second timeout");
        tenure.renew(at(34_200));
        assert!(tenure.may_notify(at(39_000)) && tenure.is_held());
    }
}
