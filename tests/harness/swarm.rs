//! The swarm: any number of virtual agents in one process, over real TLS and gRPC, each with its own certificate and
//! seeded data.
//!
//! ```text
//!   enrol ──→ identities ─┐
//!   Profile (seed, mix) ──┴→ Swarm ── N × agent ( machine: what and when; link: the wire ) ──→ aggregator
//!                               └── members, counts ──→ oracle: recomputes all data and asks the public API for it
//! ```
//!
//! A virtual agent behaves like a real one: Hello, Register, key frame, one frame per second at its own phase,
//! acknowledgement echo and deadline, the shipped reconnect policy, and a clean shutdown. It has no host or on-disk spool and
//! does not answer requests.

mod agent;
mod count;
mod enrol;
mod host;
pub mod link;
mod machine;
pub mod mix;
pub mod oracle;
pub mod script;

pub use count::Counts;
pub use enrol::{Identity, enrol};
pub use script::Profile;

use agent::Agent;
use count::Counters;
use machine::Machine;
use quorate_agent::send::Route;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::Now;
use quorate_common::rng::{Rng, SeededRng};
use quorate_common::shutdown::Shutdown;
use quorate_proto::connect::Options;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Timeout for a clean shutdown, after which virtual agents are aborted.
const STOP_MAX: Duration = Duration::from_secs(10);
/// Virtual hosts of one network.
const HOSTS: u32 = 250;

/// The source addresses of virtual agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Callers {
    /// Each has its own loopback address, from 127.1.0.1 up, like separate hosts.
    Apart,
    /// Chosen by the kernel, usually one address for all.
    Together,
}

/// A swarm's settings.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The aggregator, `host:port`, or several separated by commas.
    pub address: String,
    /// The data that each node sends.
    pub profile: Profile,
    /// Source addresses.
    pub callers: Callers,
    /// The period over which the first connection attempts are spread.
    pub ramp: Duration,
}

/// The observable state of one virtual agent.
#[derive(Clone, Debug)]
pub struct Member {
    /// The name in its certificate.
    pub name: String,
    /// Its number, which determines its data.
    pub node: u64,
    /// The time of its tick 1.
    pub first: Now,
    standing: Arc<Standing>,
}

impl Member {
    /// The newest tick that was sent.
    pub fn sent(&self) -> u64 {
        self.standing.sent.load(Relaxed)
    }

    /// The newest tick that was acknowledged as received in the newest session.
    pub fn acknowledged(&self) -> u64 {
        self.standing.acknowledged.load(Relaxed)
    }

    /// All ticks up to this one were acknowledged as durable.
    pub fn durable(&self) -> u64 {
        self.standing.durable.load(Relaxed)
    }

    /// Ticks acknowledged as durable but missing at the start of a later session.
    pub fn forgotten(&self) -> u64 {
        self.standing.forgotten.load(Relaxed)
    }

    /// Ticks evicted from the full buffer before they were durable.
    pub fn overflowed(&self) -> u64 {
        self.standing.overflowed.load(Relaxed)
    }

    /// Why its last session, or its last attempt, ended; empty if none has.
    pub fn last_word(&self) -> String {
        self.standing.last_word.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

#[derive(Debug, Default)]
struct Standing {
    sent: AtomicU64,
    acknowledged: AtomicU64,
    durable: AtomicU64,
    forgotten: AtomicU64,
    overflowed: AtomicU64,
    last_word: Mutex<String>,
}

impl Standing {
    fn set_status(&self, word: String) {
        *self.last_word.lock().unwrap_or_else(PoisonError::into_inner) = word;
    }
}

/// Running virtual agents. Dropping it aborts them without a clean shutdown.
#[derive(Debug)]
pub struct Swarm {
    members: Vec<Member>,
    counters: Arc<Counters>,
    live: watch::Receiver<usize>,
    stop: Shutdown,
    tasks: JoinSet<()>,
}

impl Swarm {
    /// Starts one virtual agent for each identity.
    pub fn start(plan: &Plan, identities: Vec<Identity>) -> Swarm {
        let (counters, stop) = (Arc::<Counters>::default(), Shutdown::new());
        let (live, seen) = watch::channel(0);
        let (mut members, mut tasks) = (Vec::with_capacity(identities.len()), JoinSet::new());
        let begin = SystemClock.now();
        let addresses: Vec<String> = plan.address.split(',').map(str::to_owned).collect();
        let share = |part: usize| plan.ramp * part as u32 / identities.len().max(1) as u32;
        for (at, delay) in (0..identities.len()).map(share).enumerate() {
            let Identity { name, node, tls } = identities[at].clone();
            let mut rng = SeededRng::new(plan.profile.seed ^ node.rotate_left(32));
            let phase = rng.jitter(Duration::ZERO, Duration::from_millis(plan.profile.interval_ms.into()));
            let first = later(begin, delay + phase);
            // A later start of the same swarm has a greater number.
            let order = begin.wall.0.unsigned_abs() / 1_000_000_000;
            let standing = Arc::<Standing>::default();
            let mut route = Route::default();
            route.configure(&addresses);
            let agent = Agent {
                machine: Machine::new(&plan.profile, node, order, first),
                route,
                options: Options { source: plan.callers.address(at), ..Options::AGENT },
                tls,
                rng,
                counters: counters.clone(),
                live: live.clone(),
                standing: standing.clone(),
            };
            members.push(Member { name, node, first, standing });
            tasks.spawn(agent.run(delay, stop.clone()));
        }
        Swarm { members, counters, live: seen, stop, tasks }
    }

    /// The virtual agents.
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// A snapshot of the counters.
    pub fn counts(&self) -> Counts {
        self.counters.counts()
    }

    /// How many sessions are live.
    pub fn live(&self) -> usize {
        *self.live.borrow()
    }

    /// Waits until all sessions are live; `false` if they are not by `limit`.
    pub async fn until_all_live(&self, limit: Duration) -> bool {
        self.until_live(limit, |live| live == self.members.len()).await
    }

    /// Waits until the number of live sessions satisfies `enough`; `false` on timeout.
    pub async fn until_live(&self, limit: Duration, enough: impl Fn(usize) -> bool) -> bool {
        let mut live = self.live.clone();
        tokio::time::timeout(limit, live.wait_for(|live| enough(*live))).await.is_ok_and(|seen| seen.is_ok())
    }

    /// Shuts all agents down cleanly and returns them with the final counts.
    pub async fn stop(mut self) -> (Vec<Member>, Counts) {
        self.stop.ask();
        let ended = async { while self.tasks.join_next().await.is_some() {} };
        tokio::time::timeout(STOP_MAX, ended).await.ok();
        (std::mem::take(&mut self.members), self.counters.counts())
    }
}

impl Callers {
    fn address(self, at: usize) -> Option<IpAddr> {
        let at = at as u32;
        let network = at / HOSTS;
        let host = Ipv4Addr::new(127, 1 + (network >> 8) as u8, network as u8, 1 + (at % HOSTS) as u8);
        (self == Callers::Apart).then_some(host.into())
    }
}

fn later(now: Now, by: Duration) -> Now {
    let wall = now.wall.0.saturating_add(i64::try_from(by.as_nanos()).unwrap_or(i64::MAX));
    Now { boot: now.boot + by, wall: quorate_common::model::time::WallTime(wall) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn each_caller_has_a_distinct_address() {
        let addresses: BTreeSet<IpAddr> = (0..20_000).filter_map(|at| Callers::Apart.address(at)).collect();
        assert_eq!(addresses.len(), 20_000);
        assert!(addresses.iter().all(IpAddr::is_loopback));
        assert_eq!(Callers::Together.address(7), None);
    }
}
