//! Two aggregators around the real election. In each episode the leader or the database fails, and a node dies at
//! about the same time.
//!
//! ```text
//!   agents ─┬─► aggregator 0 ─┬─► receiver ─► PairOracle
//!           └─► aggregator 1 ─┤
//!                database ◄───┘
//! ```

mod oracle;

use super::database::{Database, LEASE_MS, Write};
use super::monitor::{Monitor, Store, clock};
use super::scenario::{NodeState, State, TICK_MS};
use crate::app::{Fleet, reconnect_time};
use oracle::PairOracle;
use quorate_common::backoff::Backoff;
use quorate_common::model::time::BootTime;
use quorate_common::rng::{Rng, SeededRng};
use quorate_db::election::{Candidate, Claim, Succession, Tenure, Timing};
use quorate_rules::RuleSet;
use std::time::Duration;

const NODES: usize = 5;
const EPISODE_MS: u64 = 90_000;
const TIMING: Timing = Timing { lease: Duration::from_millis(LEASE_MS) };
/// An agent gives up a silent session, and a stalled handshake, after these times.
const SILENCE_MS: u64 = 10_000;
const HANDSHAKE: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Kill,
    Handover,
    Pause,
    /// Between the leader and the database.
    Partition,
    DatabaseRestart,
}

#[derive(Clone, Debug)]
struct Episode {
    fault: Fault,
    /// The aggregator that leads when it begins.
    victim: usize,
    during: std::ops::Range<u64>,
    node: usize,
    node_down: std::ops::Range<u64>,
}

/// An injected bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mutant {
    NotifiesWithoutChecking,
    SilentWithoutLease,
    TakesAnyExpiredLease,
    ShortGrace,
}

enum Role {
    Down,
    Standby(Candidate),
    Leader(Box<Leader>),
}

struct Leader {
    term: u64,
    tenure: Tenure,
    monitor: Monitor,
    is_stopping: bool,
}

/// The slowest kind of agent: it tries the addresses in turn, and backs off after each.
#[derive(Default)]
struct Agent {
    /// The aggregator and its term.
    session: Option<(usize, u64)>,
    silent_ms: u64,
    turn: usize,
    backoff: Backoff,
    next_attempt: BootTime,
}

struct Pair<'a> {
    rules: &'a RuleSet,
    mutant: Option<Mutant>,
    rng: SeededRng,
    roles: [Role; 2],
    agents: [Agent; NODES],
    database: Database,
    oracle: PairOracle,
}

impl Episode {
    fn has(&self, fault: Fault, host: usize, ms: u64) -> bool {
        self.fault == fault
            && self.during.contains(&ms)
            && (host == self.victim || fault == Fault::DatabaseRestart)
    }

    fn reaches_database(&self, host: usize, ms: u64) -> bool {
        !self.has(Fault::Partition, host, ms) && !self.has(Fault::DatabaseRestart, host, ms)
    }
}

impl Pair<'_> {
    fn episode(&mut self, number: usize, faults: &[Fault]) -> Episode {
        let mut ticks = |below_ms: u64| self.rng.below(below_ms / TICK_MS) * TICK_MS;
        let from = number as u64 * EPISODE_MS + 20_000 + ticks(1_000);
        let (to, dies) = (from + 3_000 + ticks(27_000), from - 6_000 + ticks(12_000));
        Episode {
            fault: faults[self.rng.below(faults.len() as u64) as usize],
            victim: usize::from(matches!(self.roles[1], Role::Leader(_))),
            during: from..to,
            node: number,
            node_down: dies..from + 50_000,
        }
    }

    fn tick(&mut self, episode: &Episode, ms: u64) -> Result<(), String> {
        (0..NODES).for_each(|node| self.move_agent(node, episode, ms));
        for host in (0..2).filter(|host| !episode.has(Fault::Pause, *host, ms)) {
            self.roles[host] = match std::mem::replace(&mut self.roles[host], Role::Down) {
                _ if episode.has(Fault::Kill, host, ms) => Role::Down,
                Role::Down if episode.has(Fault::Handover, host, ms) => Role::Down,
                Role::Down => Role::Standby(Candidate::new(TIMING)),
                Role::Standby(candidate) => self.stand_by(host, candidate, episode, ms)?,
                Role::Leader(leader) => self.lead(host, leader, episode, ms)?,
            };
        }
        self.oracle.check_reported(episode, ms)
    }

    fn stand_by(
        &mut self,
        host: usize,
        mut candidate: Candidate,
        episode: &Episode,
        ms: u64,
    ) -> Result<Role, String> {
        if !episode.reaches_database(host, ms) {
            candidate.fail();
            return Ok(Role::Standby(candidate));
        }
        let (lease, now) = (self.database.read(ms), clock(ms).boot);
        let hasty = lease
            .as_ref()
            .filter(|lease| lease.is_expired && self.mutant == Some(Mutant::TakesAnyExpiredLease));
        let hasty = hasty.map(|lease| Claim { previous_term: lease.term, succession: Succession::Failover });
        let claim = candidate.observe(lease.clone(), now).or(hasty);
        let Some(claim) = claim else { return Ok(Role::Standby(candidate)) };
        self.oracle.check_takeover(lease.as_ref(), episode, ms)?;
        self.database.acquire(claim.previous_term, ms);
        let reconnect = match self.mutant {
            Some(Mutant::ShortGrace) => Some(Duration::from_secs(2)),
            _ => reconnect_time(claim.succession, TIMING, Fleet::Slow, now),
        };
        let monitor = Monitor::take_over(NODES, self.rules, &self.database, reconnect, ms);
        let (term, tenure) = (claim.previous_term + 1, Tenure::new(TIMING, now));
        Ok(Role::Leader(Box::new(Leader { term, tenure, monitor, is_stopping: false })))
    }

    fn lead(
        &mut self,
        host: usize,
        mut leader: Box<Leader>,
        episode: &Episode,
        ms: u64,
    ) -> Result<Role, String> {
        let (term, now, is_reachable) = (leader.term, clock(ms).boot, episode.reaches_database(host, ms));
        if episode.has(Fault::Handover, host, ms) {
            leader.is_stopping = true;
            let is_released = ms >= episode.during.start + episode.during.end % 2_500;
            self.database.renew(term, true, is_released, ms);
            return Ok(if is_released { Role::Down } else { Role::Leader(leader) });
        }
        // Before the renewal, as when the lease's task is the last to run after a pause.
        let may_notify = match self.mutant {
            Some(Mutant::NotifiesWithoutChecking) => true,
            Some(Mutant::SilentWithoutLease) => leader.tenure.is_held() && leader.tenure.may_notify(now),
            _ => leader.tenure.may_notify(now),
        };
        let node = |agent: &Agent| NodeState {
            is_killed: agent.session != Some((host, term)),
            ..NodeState::default()
        };
        let nodes = self.agents.iter().map(node).collect();
        let state = State { nodes, is_cluster_silenced: false, is_aggregator_up: true };
        let mut has_committed = false;
        let mut commit = |write: Write<'_>| {
            let is_committed = is_reachable && self.database.commit(term, write);
            has_committed |= is_committed;
            is_committed
        };
        let pages = leader.monitor.tick_with(&state, &mut Store { commit: &mut commit, may_notify }, ms);
        if has_committed {
            self.oracle.check_commit(host, term, &self.database)?;
        }
        let is_superseded = term != self.database.term();
        // After a partition, it learns of a new term with its next renewal.
        let could_know = is_reachable && episode.reaches_database(host, ms.saturating_sub(1_000));
        pages
            .iter()
            .try_for_each(|page| self.oracle.receive(page, is_superseded, could_know, episode, ms))?;
        // Out of step with the standby's reads, so that either may reach a restarted database first.
        if (ms / TICK_MS + term).is_multiple_of(4) {
            match is_reachable.then(|| self.database.renew(term, false, false, ms)) {
                Some(true) => leader.tenure.renew(now),
                Some(false) => return Ok(Role::Down),
                None => leader.tenure.fail(now),
            }
        }
        Ok(Role::Leader(leader))
    }

    fn move_agent(&mut self, node: usize, episode: &Episode, ms: u64) {
        let serving = |host: usize| match &self.roles[host] {
            Role::Leader(leader) if !leader.is_stopping => Some((leader.term, leader.tenure.is_held())),
            _ => None,
        };
        let (agent, now) = (&mut self.agents[node], clock(ms).boot);
        let host = agent.turn % 2;
        let is_paused = episode.has(Fault::Pause, host, ms);
        if node == episode.node && episode.node_down.contains(&ms) {
            agent.session = None;
        } else if let Some((_, term)) = agent.session {
            agent.silent_ms = if is_paused { agent.silent_ms + TICK_MS } else { 0 };
            let has_successor = serving(1 - host).is_some_and(|(other, _)| other > term);
            let stays =
                serving(host).is_some_and(|(own, is_held)| own == term && (is_held || !has_successor));
            if !stays || agent.silent_ms >= SILENCE_MS {
                (agent.session, agent.turn) = (None, agent.turn + 1);
                agent.next_attempt = agent.backoff.lost(now, &mut self.rng);
            }
        } else if now >= agent.next_attempt {
            match (serving(host), &self.roles[host]) {
                (Some((term, _)), _) if !is_paused => {
                    agent.session = Some((host, term));
                    agent.backoff.accepted();
                }
                // It waits in the listen queue.
                (_, Role::Standby(standby)) if standby.lease().is_some_and(|lease| lease.is_stopping) => {}
                _ => {
                    let failed = if is_paused { now + HANDSHAKE } else { now };
                    (agent.next_attempt, agent.turn) =
                        (agent.backoff.refused(failed, &mut self.rng), agent.turn + 1);
                }
            }
        }
    }
}

fn rules() -> RuleSet {
    let mut set = super::rules("");
    set.groups
        .iter_mut()
        .for_each(|group| group.rules.retain(|rule| ["NodeDown", "MassLoss"].contains(&&*rule.name)));
    set
}

fn run(seed: u64, rules: &RuleSet, faults: &[Fault], mutant: Option<Mutant>) -> Result<PairOracle, String> {
    let mut pair = Pair {
        rules,
        mutant,
        rng: SeededRng::new(seed),
        roles: [Role::Down, Role::Down],
        agents: Default::default(),
        database: Database::default(),
        oracle: PairOracle::default(),
    };
    for number in 0..NODES {
        let (episode, from) = (pair.episode(number, faults), number as u64 * EPISODE_MS);
        let mut ticks = (from..from + EPISODE_MS).step_by(TICK_MS as usize);
        let outcome =
            ticks.try_for_each(|ms| pair.tick(&episode, ms).map_err(|error| format!("{ms} ms: {error}")));
        let outcome = outcome.and_then(|()| pair.oracle.check_resolved());
        outcome.map_err(|error| format!("seed {seed}, {error}: {episode:?}"))?;
    }
    Ok(pair.oracle)
}

#[test]
fn one_leader_commits_in_each_term_and_every_outage_is_reported() {
    let rules = rules();
    let faults = [Fault::Kill, Fault::Handover, Fault::Pause, Fault::Partition, Fault::DatabaseRestart];
    let oracles: Vec<PairOracle> = (0..quorate_common::seeds::count(5, 15))
        .map(|seed| run(seed, &rules, &faults, None).unwrap())
        .collect();
    for event in ["takeover", "not durable", "resolved by a later leader"] {
        assert!(oracles.iter().any(|oracle| oracle.events.contains(event)), "no scenario led to: {event}");
    }
}

#[test]
fn the_oracle_notices_mistakes_of_the_election() {
    let rules = rules();
    for (mutant, fault, expect) in [
        (Mutant::NotifiesWithoutChecking, Fault::Pause, "a former leader notified"),
        (Mutant::SilentWithoutLease, Fault::DatabaseRestart, "outage is not reported"),
        (Mutant::TakesAnyExpiredLease, Fault::DatabaseRestart, "a healthy leader was deposed"),
        (Mutant::ShortGrace, Fault::Kill, "false NodeDown"),
    ] {
        let mut errors = (0..70).filter_map(|seed| run(seed, &rules, &[fault], Some(mutant)).err());
        assert!(errors.any(|error| error.contains(expect)), "{mutant:?} does not cause `{expect}`");
    }
}
