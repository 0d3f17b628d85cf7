//! Renews the node's certificate well before it expires.
//!
//! ```text
//!   valid ──a third of its lifetime──→ renew ───→ saved, in use ──┬─→ valid
//!                                        ↺ on failure             │
//!   expired, or rejected as expired ─→ rejoin ──→ saved, in use ──┘
//! ```
//!
//! Runs as a separate task, so sampling and sending continue if it fails. [`Plan`] decides when to act and reads no
//! clock.

use crate::addresses;
use crate::enrol::read_addresses;
use crate::identity::{Identity, LoadError, ValidityPeriod};
use quorate_common::backoff::Backoff;
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_common::records::Records;
use quorate_common::rng::Rng;
use quorate_common::shutdown::Shutdown;
use quorate_common::tls::{client_config, load_certificates};
use quorate_proto::identity::AssignedAddresses;
use quorate_proto::probe::clock_of;
use quorate_proto::renew::{RenewError, rejoin, renew};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// Maximum time between checks, because the wall clock may jump.
const LOOK_EVERY: Duration = Duration::from_secs(30);
/// Minimum delay after a rejection that retrying will not fix.
const REFUSED_WAIT: Duration = Duration::from_secs(60);

/// The next action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Nothing for so long.
    Wait(Duration),
    /// Request the next certificate.
    Renew,
    /// Rejoin with an expired certificate.
    Rejoin,
}

/// When a certificate is to be renewed.
#[derive(Clone, Copy, Debug)]
struct Plan {
    life: ValidityPeriod,
    /// Jitter, 0 to 1, as a fraction of a tenth of the lifetime, so that nodes enrolled together do not renew together.
    late: f64,
}

impl Plan {
    fn step(&self, now: WallTime) -> Step {
        let ValidityPeriod { begins, ends } = self.life;
        let life = ends.0.saturating_sub(begins.0);
        let due = WallTime(begins.0.saturating_add(life / 3 + (life as f64 * 0.1 * self.late) as i64));
        if now >= ends {
            Step::Rejoin
        } else if now >= due {
            Step::Renew
        } else {
            Step::Wait(Duration::from_nanos(u64::try_from(due.0 - now.0).unwrap_or(0)).min(LOOK_EVERY))
        }
    }
}

/// Why a certificate was not renewed.
#[derive(Debug, thiserror::Error)]
enum NotRenewed {
    #[error("failed to renew")]
    Asked(#[from] RenewError),
    #[error("failed to save the certificate")]
    Kept(#[from] LoadError),
}

impl NotRenewed {
    /// Whether retrying is useless until an operator acts.
    fn is_final(&self) -> bool {
        matches!(self, NotRenewed::Asked(error) if error.is_final())
    }
}

/// The certificate renewal task.
pub struct Renewer {
    /// The node's identity.
    pub identity: Identity,
    /// Aggregator addresses as `host:port`, tried in turn. Updated by each renewal.
    pub aggregators: watch::Sender<Arc<[String]>>,
    /// Whether the configuration lists aggregators. If so, addresses from a renewal are ignored.
    pub is_configured: bool,
    /// Signalled when an aggregator rejects the certificate as expired.
    pub expired: Arc<Notify>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Randomness for jitter.
    pub rng: Box<dyn Rng + Sync>,
}

impl Renewer {
    /// Renews the certificate until shutdown.
    pub async fn run(self, shutdown: Shutdown) {
        self.run_following(|| None, Records::default(), shutdown).await;
    }

    /// Like `run`, asking the session's aggregator first. `peer` returns its address. It also stores the addresses
    /// among the `assigned` records, so that one task writes the identity files.
    pub(crate) async fn run_following(
        mut self,
        peer: impl Fn() -> Option<String>,
        assigned: Records,
        shutdown: Shutdown,
    ) {
        let mut assigned = assigned.view::<AssignedAddresses>();
        let mut backoff = Backoff::default();
        let mut late = self.late();
        loop {
            self.identity.paths.reserve();
            let step = Plan { life: self.identity.life(), late }.step(self.clock.now().wall);
            let step = match step {
                Step::Wait(wait) => tokio::select! {
                    () = shutdown.asked() => return,
                    () = tokio::time::sleep(wait) => continue,
                    () = assigned.changed() => {
                        let in_use = (!self.is_configured).then_some(&self.aggregators);
                        assigned.get("").inspect(|it| addresses::learn(it, &self.identity.paths, in_use));
                        continue;
                    }
                    () = self.expired.notified() => {
                        self.compare_clocks().await;
                        Step::Rejoin
                    }
                },
                step => step,
            };

            let failed = tokio::select! {
                () = shutdown.asked() => return,
                done = self.take(step, peer()) => done.err(),
            };
            match failed {
                None => {
                    // A rejection during the attempt was about the old certificate.
                    std::pin::pin!(self.expired.notified()).enable();
                    backoff.accepted();
                    late = self.late();
                }
                Some(wait) => {
                    let again = backoff.refused(self.clock.now().boot, &mut *self.rng);
                    let wait = wait.max(again.since(self.clock.now().boot));
                    tokio::select! {
                        () = shutdown.asked() => return,
                        () = tokio::time::sleep(wait) => {}
                        () = self.expired.notified() => {}
                    }
                }
            }
        }
    }

    /// Logs the clock skew when the aggregator considers the certificate expired and the local clock does not.
    async fn compare_clocks(&self) {
        if self.clock.now().wall >= self.identity.life().ends {
            return;
        }

        let roots = load_certificates(&self.identity.paths.roots);
        let Ok(tls) = roots.and_then(|roots| client_config(&roots, None)).map(Arc::new) else { return };
        for address in self.addresses(true) {
            let Some(skew) = clock_of(&address, tls.clone(), &*self.clock).await else { continue };
            if skew.is_sure() {
                let local = self.clock.now().wall;
                tracing::warn!(class = "action", address, %skew, %local, "clock skew: this machine's clock differs");
            }
            return;
        }
    }

    fn late(&mut self) -> f64 {
        (self.rng.u64() >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// Tries each address once. The error is the minimum delay before a retry.
    async fn take(&mut self, step: Step, peer: Option<String>) -> Result<(), Duration> {
        let rejoining = step == Step::Rejoin;
        let mut addresses = self.addresses(rejoining);
        if let Some(peer) = peer
            && !rejoining
        {
            addresses.retain(|address| *address != peer);
            addresses.push(peer);
        }

        let mut least = Duration::ZERO;
        while let Some(address) = addresses.pop() {
            match self.ask(&address, rejoining).await {
                Ok(()) => return Ok(()),
                // The aggregator's clock decides whether the certificate has expired.
                Err(NotRenewed::Asked(error)) if !rejoining && error.is_certificate_expired() => {
                    return Box::pin(self.take(Step::Rejoin, None)).await;
                }
                Err(error) => {
                    least = if error.is_final() { REFUSED_WAIT } else { Duration::ZERO };
                    let reason = chain(&error);
                    tracing::warn!(class = "failure", address, rejoining, reason, "certificate not renewed");
                }
            }
        }
        Err(least)
    }

    /// The last is tried first.
    fn addresses(&self, rejoining: bool) -> Vec<String> {
        let mut all = if rejoining {
            read_addresses(&self.identity.paths.enrolment).unwrap_or_else(|error| {
                tracing::warn!(
                    class = "failure",
                    reason = chain(&error),
                    "no enrolment address to rejoin at"
                );
                Vec::new()
            })
        } else {
            self.aggregators.borrow().to_vec()
        };

        all.reverse();
        all
    }

    async fn ask(&mut self, address: &str, rejoining: bool) -> Result<(), NotRenewed> {
        self.identity.refresh()?;
        let paths = &self.identity.paths;
        let now = self.clock.now().wall;
        let issued = if rejoining {
            rejoin(address, paths, now).await?
        } else {
            let tls = self.identity.shown().borrow().clone();
            renew(address, tls, (paths, &self.identity.name), now).await?
        };
        self.identity.replace(&issued)?;

        if !self.is_configured {
            self.aggregators.send_if_modified(|known| {
                let is_new = **known != *issued.aggregators;
                *known = issued.aggregators.clone().into();
                is_new
            });
        }

        tracing::info!(class = "success", until = %issued.not_after, rejoining, "certificate renewed");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renews_at_a_third_of_lifetime_and_rejoins_after_expiry() {
        let hour = |hours: i64| WallTime(hours * 3_600_000_000_000);
        let life = ValidityPeriod { begins: hour(0), ends: hour(30) };
        for (late, now, expect) in [
            (0.0, 0, Step::Wait(LOOK_EVERY)),
            (0.0, 10, Step::Renew),
            (0.0, -5, Step::Wait(LOOK_EVERY)),
            (1.0, 12, Step::Wait(LOOK_EVERY)),
            (1.0, 13, Step::Renew),
            (0.5, 29, Step::Renew),
            (0.5, 30, Step::Rejoin),
            (0.5, 900, Step::Rejoin),
        ] {
            assert_eq!(Plan { life, late }.step(hour(now)), expect, "{late} {now}");
        }
        let almost = Plan { life, late: 0.0 }.step(WallTime(hour(10).0 - 1_000_000));
        assert_eq!(almost, Step::Wait(Duration::from_millis(1)));
    }
}
