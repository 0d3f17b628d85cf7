//! The fleet under test: virtual agents whose data can be recomputed, and real agents with journals.
//!
//! Virtual agents buffer non-durable data in memory and outlive every aggregator kill. Real agents are killed too.
//! Their values cannot be recomputed, so the check covers each second they ran, and every value in the journal at the
//! kill.

use crate::torture::journal::{self, Journaled};
use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1;
use quorate_proto::v1::{Liveness, MemberRole};
use quorate_tests::cluster::Cluster;
use quorate_tests::delivery::settled;
use quorate_tests::process::Process;
use quorate_tests::swarm::mix::Mix;
use quorate_tests::swarm::oracle::Oracle;
use quorate_tests::swarm::{Callers, Plan, Profile, Swarm};
use quorate_tests::wait::{WAIT_MAX, eventually, require};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Real agents sample each second, so a longer interval means a missing sample.
const APART_S_MAX: f64 = 1.9;
/// Maximum difference between an aligned timestamp and the agent's.
const ALIGNED_S_MAX: f64 = 0.5;
/// A killed agent must be sampling again within this time.
const AGAIN_S_MAX: f64 = 8.0;

/// Virtual and real agents connected to one aggregator.
pub struct Fleet {
    /// The virtual ones.
    pub swarm: Swarm,
    profile: Profile,
    /// The real ones.
    pub agents: Vec<Process>,
    /// The real ones that were killed.
    killed: BTreeMap<String, Killed>,
    /// Those that were paused.
    still: BTreeSet<String>,
}

/// What is known of a real agent that was killed.
#[derive(Default)]
struct Killed {
    /// When, in seconds of the wall clock.
    at: Vec<f64>,
    /// What its journal held then.
    journal: Journaled,
}

/// Differences from what was collected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Wrong {
    /// Ticks neither stored nor declared lost.
    pub missing: u64,
    /// Samples that count more than once.
    pub duplicate: u64,
    /// Samples that were declared lost.
    pub declared: u64,
}

impl Fleet {
    /// Starts virtual and real agents and waits until all are up.
    pub async fn start(cluster: &Cluster, nodes: usize, series: usize, real: usize) -> Fleet {
        let identities = cluster.enrol_observers((0..nodes).map(|at| format!("swarm-{at:02}"))).await;
        let mut agents = Vec::new();
        for name in (0..real).map(|at| format!("real-{at}")) {
            cluster.enrol(&name, MemberRole::Voter, "").await;
            agents.push(cluster.start_agent(&name));
        }
        let profile = Profile::new(5, Mix::Hard, series);
        let plan = Plan {
            address: cluster.ports.grpc.clone(),
            profile: profile.clone(),
            callers: Callers::Together,
            ramp: Duration::from_secs(1),
        };
        let fleet = Fleet {
            swarm: Swarm::start(&plan, identities),
            profile,
            agents,
            killed: BTreeMap::new(),
            still: BTreeSet::new(),
        };
        fleet.until_up(cluster).await;
        fleet
    }

    /// Waits until all are connected.
    pub async fn until_up(&self, cluster: &Cluster) {
        let Fleet { swarm, agents, .. } = self;
        assert!(swarm.until_all_live(WAIT_MAX).await, "{} are live: {}", swarm.live(), swarm.counts());
        let names: Vec<&str> = agents.iter().map(|agent| agent.name.as_str()).collect();
        cluster.until_all("are up", &names, Liveness::Up, WAIT_MAX).await;
    }

    /// Kills a real agent and starts it again.
    pub async fn kill_agent(&mut self, cluster: &Cluster, at: usize) {
        let agent = &mut self.agents[at];
        agent.kill();
        agent.ended().await;
        let killed = self.killed.entry(agent.name.clone()).or_default();
        killed.at.push(wall_s());
        killed.journal.append(&mut journal::sampled(&cluster.agent_dir(&agent.name)));
        *agent = cluster.start_agent(&agent.name.clone());
    }

    /// Notes that a real agent was paused until now and took no samples meanwhile.
    pub fn stood_still(&mut self, name: &str) {
        self.still.insert(name.to_owned());
    }

    /// Ticks that the aggregator acknowledged as durable and later lacked.
    pub fn forgotten(&self) -> u64 {
        self.swarm.members().iter().map(|member| member.forgotten()).sum()
    }

    /// The total of ticks acknowledged as durable, over all virtual agents.
    pub fn durable(&self) -> u64 {
        self.swarm.members().iter().map(|member| member.durable()).sum()
    }

    /// Waits until everything sent so far is durable, and returns how long that took.
    pub async fn until_durable(&self) -> Duration {
        let begin = SystemClock.now().boot;
        let members = self.swarm.members();
        let sent: Vec<u64> = members.iter().map(|member| member.sent()).collect();
        let pending = || members.iter().zip(&sent).filter(|(member, sent)| member.durable() < **sent).count();
        eventually("no agent to wait for the disk", async || require(pending(), |agents| *agents == 0)).await;
        SystemClock.now().boot.since(begin)
    }

    /// Stops all agents and compares stored with collected data, for the series in `slots`.
    pub async fn verify(self, cluster: &Cluster, slots: &[usize]) -> Wrong {
        let Fleet { swarm, profile, agents, killed, still } = self;
        let forgotten = swarm.members().iter().map(|member| member.forgotten()).sum();
        let mut wrong = Wrong { missing: forgotten, ..Wrong::default() };
        let (members, counts) = swarm.stop().await;
        let (series, oracle) =
            (profile.layout.series() as u64, Oracle::new(profile, cluster.channel.clone()));
        for member in &members {
            let found = oracle.check(member, slots).await;
            let found = found.unwrap_or_else(|error| panic!("{error:#}; {counts}"));
            let (delivery, kept) = (&found.delivery, found.ticks.clone().count() as u64);
            wrong.missing += member.sent() - kept;
            wrong.duplicate += delivery.stored.saturating_sub(member.sent() * series);
            wrong.declared += delivery.dropped_by_cause.values().sum::<u64>();
        }
        for agent in &agents {
            let unhurt = Killed::default();
            let mut found = real(cluster, &agent.name, killed.get(&agent.name).unwrap_or(&unhurt)).await;
            // The pause accounts for one gap.
            found.missing -= u64::from(still.contains(&agent.name)).min(found.missing);
            wrong.add(found);
        }
        wrong
    }
}

impl Wrong {
    fn add(&mut self, other: Wrong) {
        self.missing += other.missing;
        self.duplicate += other.duplicate;
        self.declared += other.declared;
    }
}

/// Checks a real agent: each second that it ran is stored once, as is everything its journal ever held.
async fn real(cluster: &Cluster, name: &str, Killed { at: kills, journal }: &Killed) -> Wrong {
    let delivery = settled(cluster, name).await;
    let stored = arrived(cluster, name, journal).await;
    let times: Vec<f64> = stored.iter().map(|(at, _)| *at).collect();
    assert!(times.len() > 3, "{name}: {times:?}");
    let gaps = times.windows(2).filter(|pair| pair[1] - pair[0] > APART_S_MAX);
    let is_killed = |from: f64, to: f64| {
        kills.iter().any(|at| (from - 0.1..=to).contains(at))
            && to - from <= AGAIN_S_MAX + kills_in(kills, from, to)
    };
    Wrong {
        missing: gaps.filter(|pair| !is_killed(pair[0], pair[1])).count() as u64,
        duplicate: times.windows(2).filter(|pair| pair[1] <= pair[0]).count() as u64,
        declared: delivery.dropped_by_cause.values().sum(),
    }
}

/// The downtime allowed for the kills in a period. An agent may be killed again before it has sampled.
fn kills_in(kills: &[f64], from: f64, to: f64) -> f64 {
    kills.iter().filter(|at| (from..=to).contains(*at)).count() as f64 * AGAIN_S_MAX
}

/// A node's stored samples, once they include all that its journal held.
async fn arrived(cluster: &Cluster, name: &str, journal: &Journaled) -> Vec<(f64, f64)> {
    eventually(&format!("the journal of {name}"), async || {
        let stored = stored(cluster, name).await;
        match lacking(journal, &stored) {
            0 => Ok(stored),
            count => Err(format!("{count} samples are missing")),
        }
    })
    .await
}

/// How many journal samples are not stored. Each stored sample matches at most one.
fn lacking(journal: &Journaled, stored: &[(f64, f64)]) -> u64 {
    let mut stored = stored.iter().peekable();
    let is_there = |(ns, value): &(&i64, &f64)| {
        let at = **ns as f64 / 1e9;
        while stored.next_if(|(time, own)| *time < at - ALIGNED_S_MAX || own < *value).is_some() {}
        stored.next_if(|(time, own)| *time <= at + ALIGNED_S_MAX && own == *value).is_some()
    };
    journal.len() as u64 - journal.iter().filter(is_there).count() as u64
}

/// Times and values of one series of a node, oldest first.
async fn stored(cluster: &Cluster, name: &str) -> Vec<(f64, f64)> {
    let selector = format!("{}{{node=\"{name}\"}}", journal::SERIES);
    let request = v1::QueryRecentRequest { selector, seconds: 900, limit: 1 };
    let answer = cluster.query_service().query_recent(request).await.unwrap().into_inner();
    let samples = answer.series.iter().flat_map(|series| &series.samples);
    samples
        .filter_map(|one| one.timestamp.map(|at| (at.seconds as f64 + f64::from(at.nanos) / 1e9, one.value)))
        .collect()
}

/// Now, in seconds of the wall clock.
pub fn wall_s() -> f64 {
    SystemClock.now().wall.0 as f64 / 1e9
}
