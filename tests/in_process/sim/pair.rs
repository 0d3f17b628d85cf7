//! Simulates one agent and two aggregators with a shared checkpoint and a remote store.
//!
//! ```text
//!   agent ── session, backfill ──► leader ── export, delayed ──► remote store
//!                                    └─ checkpoint, fenced ──► database ──► the next leader
//! ```
//!
//! Leaders pause, lose the database, die and lose their disks. The agent connects to any aggregator that answers, also
//! to a former leader. In the end every sample must be in the remote store with its timestamp, or be declared lost.

mod leader;
mod link;
mod verdict;

use super::agent::{Agent, Room};
use super::met::PairMet;
use super::time::Time;
use super::truth::Truth;
use leader::{Database, Host, Remote};
use link::Link;
use quorate_agent::spool::Checkpoint;
use quorate_common::disk::MemoryDisk;
use quorate_common::model::backfill::Known;
use quorate_common::rng::{Rng, SeededRng};

const SEEDS: u64 = 40;
/// Seconds without faults at the start.
const CALM_S: u64 = 8;
/// Seconds with faults: several spool segments.
const ROUGH_S: u64 = 280;
/// Seconds without faults within which everything must be replicated.
const SETTLE_S: u64 = 120;

/// A planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    /// Ledgers are checkpointed before their samples are exported.
    CheckpointBeforeExport,
    /// The agent deletes what is durable.
    NoHoldBack,
    /// A new leader ignores the checkpoint.
    NoImport,
}

struct Pair {
    rng: SeededRng,
    bug: Option<Bug>,
    time: Time,
    exports: bool,
    /// The spool has room for everything.
    is_roomy: bool,
    agent: Agent,
    agent_disk: MemoryDisk,
    link: Option<Link>,
    /// A backfill response that outlives its session.
    stray: Option<(Known, Checkpoint)>,
    hosts: [Host; 2],
    database: Database,
    remote: Remote,
    truth: Truth,
    met: PairMet,
}

fn room(is_roomy: bool) -> Room {
    Room { size_max: if is_roomy { 1 << 20 } else { 6_000 }, ticks_max: 30 }
}

impl Pair {
    fn new(seed: u64, bug: Option<Bug>) -> Pair {
        let (mut rng, agent_disk, is_roomy) = (SeededRng::new(seed), MemoryDisk::default(), seed % 4 != 3);
        let mut pair = Pair {
            bug,
            time: Time::new(rng.below(7_200)),
            exports: seed % 5 != 4,
            is_roomy,
            agent: Agent::start(&agent_disk, 0, room(is_roomy), None, &mut rng),
            agent_disk,
            link: None,
            stray: None,
            hosts: Default::default(),
            database: Database::default(),
            remote: Remote::default(),
            truth: Truth::default(),
            met: PairMet::default(),
            rng,
        };
        pair.promote(0);
        pair
    }

    fn run(&mut self) -> Result<(), String> {
        (0..CALM_S).for_each(|_| self.second(false));
        // Without the clock offset in the database, a successor would measure its own.
        while self.database.row.is_none() {
            self.second(false);
        }
        for _ in 0..ROUGH_S {
            self.fault();
            self.second(true);
        }
        self.hosts.iter_mut().for_each(Host::recover);
        self.remote.is_down = false;
        for second in 0..SETTLE_S {
            self.second(false);
            // Until then, a Hello also lists deleted segments of earlier epochs.
            self.agent.log.sync();
            if second > 20 && self.is_settled() {
                return self.verdict();
            }
        }
        let leader = self.hosts[self.database.holder].leader.as_ref();
        let (held, ledgers) =
            (self.agent.log.held(), leader.map(|leader| leader.aggregator.store.export_ledgers()));
        Err(format!("it never settles: held {held:?}, due {:?}, ledgers {ledgers:?}", self.agent.log.due()))
    }

    fn fault(&mut self) {
        let (leader, is_backfilling) = (self.database.holder, self.agent.log.has_due());
        let any = self.rng.below(2) as usize;
        match self.rng.below(if is_backfilling { 80 } else { 200 }) {
            0..2 => {
                self.met.failovers_during_backfill += u64::from(is_backfilling && self.link.is_some());
                self.met.disks_lost += 1;
                self.kill(leader);
                self.hosts[leader].disk = MemoryDisk::default();
            }
            2 => self.kill(leader),
            3 => self.hosts[leader].is_paused = true,
            4..6 => self.hosts[leader].is_partitioned = true,
            6..12 => self.hosts[any].recover(),
            12..14 => self.remote.is_down = !self.remote.is_down,
            14..16 => self.cut(),
            16 => {
                self.cut();
                self.stray = None;
                self.met.agent_restarts += 1;
                self.agent = Agent::start(&self.agent_disk, 0, room(self.is_roomy), None, &mut self.rng);
            }
            _ => {}
        }
    }

    fn second(&mut self, is_rough: bool) {
        self.time.pass(1);
        let (at, second) = (self.time.agent(), self.time.second);
        let round = self.agent.sample(at, second, is_rough, &mut self.rng, &mut Default::default());
        for tick in self.agent.cutter.cut(round) {
            self.truth.collect(self.agent.epoch, second, &tick, &self.agent.slots);
            self.agent.log.push(&tick);
            self.agent.spool.push(tick);
        }
        self.elect();
        self.connect();
        self.exchange(is_rough);
        (0..2).for_each(|host| self.checkpoint(host, is_rough));
    }
}

#[test]
fn every_sample_is_replicated_or_declared_lost() {
    let mut met = PairMet::default();
    for seed in 0..quorate_common::seeds::count(SEEDS, 5 * SEEDS) {
        let mut pair = Pair::new(seed, None);
        pair.run().unwrap_or_else(|problem| panic!("seed {seed}: {problem}\n{:?}", pair.met));
        met.add(&pair.met);
    }
    println!("{met:?}");
    assert!(met.missing().is_empty(), "{:?} never happened", met.missing());
}

#[test]
fn detects_planted_bugs() {
    for bug in [Bug::CheckpointBeforeExport, Bug::NoHoldBack, Bug::NoImport] {
        let problem = (0..SEEDS).find_map(|seed| Pair::new(seed, Some(bug)).run().err());
        println!("{bug:?}: {}", problem.unwrap_or_else(|| panic!("{bug:?} was not found")));
    }
}
