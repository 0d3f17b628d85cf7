//! One agent, one aggregator, their disks and the link between them, in virtual time.

use super::agent::{self, Agent, Room};
use super::aggregator::Aggregator;
use super::link::Link;
use super::met::Met;
use super::mutant::Mutant;
use super::shim::copy;
use super::time::Time;
use super::truth::Truth;
use quorate_common::disk::MemoryDisk;
use quorate_common::rng::{Rng, SeededRng};

/// Fault-free seconds within which everything must arrive.
const QUIET_MAX: u64 = 200;
/// Younger frames are not backfilled yet.
const QUIET_MIN: u64 = 12;
/// Seconds from a start to a snapshot, and from the snapshot to its restore.
const SNAPSHOT_S: u64 = 20;

/// One simulation: agent, aggregator, link and disks.
pub struct World {
    pub(super) rng: SeededRng,
    pub(super) mutant: Option<Mutant>,
    pub(super) time: Time,
    pub(super) room: Room,
    pub(super) agent: Agent,
    pub(super) agent_disk: MemoryDisk,
    pub(super) agent_copy: Option<MemoryDisk>,
    pub(super) aggregator: Option<Aggregator>,
    pub(super) aggregator_disk: MemoryDisk,
    pub(super) aggregator_copy: Option<MemoryDisk>,
    pub(super) down_until: u64,
    pub(super) has_set_back: bool,
    /// The disk was full at some point since the agent started.
    pub(super) is_agent_disk_full: bool,
    /// The agent's process was restored from a snapshot and has not noticed.
    pub(super) is_set_back_alive: bool,
    pub(super) link: Option<Link>,
    /// No backfill is sent while faults are injected.
    pub(super) is_mute: bool,
    /// The link breaks and comes back again and again, so that there are more holes than a ledger can have.
    pub(super) is_flapping: bool,
    rough: u64,
    /// Whether events are printed.
    pub is_verbose: bool,
    pub(super) truth: Truth,
    pub(super) problem: Option<String>,
    pub met: Met,
}

impl World {
    /// Creates a world from a seed, optionally with an injected bug.
    pub fn new(seed: u64, mutant: Option<Mutant>) -> World {
        let mut rng = SeededRng::new(seed);
        let is_flapping = seed % 50 == 7;
        // A third of the agents have almost no disk space, and a third almost no memory.
        let size_max = if seed.is_multiple_of(3) && !is_flapping { 2_000 } else { 1 << 20 };
        let ticks_max = if is_flapping {
            1
        } else if seed % 3 == 1 {
            2
        } else {
            30
        };
        let room = Room { size_max, ticks_max };
        let disk = MemoryDisk::default();
        let rough = if is_flapping { 500 } else { 25 + rng.below(45) };
        let mut world = World {
            mutant,
            time: Time::new(rng.below(7_200)),
            room,
            agent: Agent::start(&disk, 0, room, mutant, &mut rng),
            agent_disk: disk,
            agent_copy: None,
            aggregator: None,
            aggregator_disk: MemoryDisk::default(),
            aggregator_copy: None,
            down_until: 0,
            has_set_back: false,
            is_agent_disk_full: false,
            is_set_back_alive: false,
            link: None,
            is_mute: is_flapping || rng.below(6) == 0,
            is_flapping,
            rough,
            is_verbose: false,
            truth: Truth::default(),
            problem: None,
            met: Met::default(),
            rng,
        };
        world.open_aggregator(false);
        world
    }

    /// Runs the simulation and returns the first violation, if any.
    pub fn run(&mut self) -> Result<(), String> {
        (0..self.rough).try_for_each(|_| self.live(true))?;
        self.settle()
    }

    /// Like `run`, with one fault only: the agent's host is restored from a snapshot with memory.
    pub fn run_set_back(&mut self) -> Result<(), String> {
        (0..SNAPSHOT_S).try_for_each(|_| self.live(false))?;
        let disk = copy(&self.agent_disk, &agent::DIRECTORIES);
        let before = self.agent.snapshot(&disk, self.time.boot, self.room, &mut self.rng);
        (0..SNAPSHOT_S).try_for_each(|_| self.live(false))?;
        let epoch = before.epoch;
        self.set_back_alive(disk, before);
        self.settle()?;
        if self.agent.epoch == epoch { Err("it goes on with numbers that are known".into()) } else { Ok(()) }
    }

    /// Simulates one second and returns its first violation.
    fn live(&mut self, is_rough: bool) -> Result<(), String> {
        self.time.pass(1);
        if is_rough {
            self.inject_fault();
        }
        self.turn(is_rough);
        self.problem.take().map_or(Ok(()), Err)
    }

    /// Runs without faults until everything has arrived, then checks the result.
    fn settle(&mut self) -> Result<(), String> {
        self.calm();
        for second in 1..=QUIET_MAX {
            self.live(false)?;
            if second >= QUIET_MIN && self.is_settled() {
                return self.verdict();
            }
        }
        Err(format!("it never settles: {}", self.waits()))
    }

    fn calm(&mut self) {
        self.print_event(|_| "calm".into());
        self.relieve();
        self.agent.disk.calm();
        self.aggregator.iter().for_each(|aggregator| aggregator.disk.calm());
    }

    /// Prints an event, if enabled.
    #[allow(clippy::print_stdout, reason = "for whoever runs one seed")]
    pub(super) fn print_event(&self, what: impl FnOnce(&World) -> String) {
        if self.is_verbose {
            println!("{:>6} {:?} {}", self.time.second, self.agent.epoch.order, what(self));
        }
    }

    pub(super) fn fail(&mut self, problem: String) {
        self.problem.get_or_insert(problem);
    }

    fn turn(&mut self, is_rough: bool) {
        self.bury();
        self.open_aggregator(is_rough);
        self.tick(is_rough);
        self.bury();
        let patience = if self.is_flapping {
            4
        } else if self.is_mute {
            12
        } else {
            4
        };
        if self.link.is_none() && (!is_rough || self.rng.below(patience) == 0) {
            self.connect();
        }
        self.exchange(is_rough);
        if is_rough && self.is_flapping && self.rng.below(3) > 0 {
            self.cut();
        }
        if !is_rough || self.rng.below(3) > 0 {
            self.commit();
        }
        if self.rng.below(8) == 0 {
            self.keep_up();
        }
        self.bury();
    }

    /// The agent samples and writes the tick to its journal first.
    fn tick(&mut self, is_rough: bool) {
        let (at, second) = (self.time.agent(), self.time.second);
        let round = self.agent.sample(at, second, is_rough, &mut self.rng, &mut self.met);
        for tick in self.agent.cutter.cut(round) {
            self.truth.collect(self.agent.epoch, second, &tick, &self.agent.slots);
            if is_rough {
                self.cut_loss_apart();
            }
            self.agent.log.push(&tick);
            if self.agent.disk.is_dead() {
                return;
            }
            self.truth.pushed(self.agent.epoch, tick.seq);
            let before = self.agent.spool.counts().1;
            self.agent.spool.push(tick);
            self.met.overflowed += self.agent.spool.counts().1 - before;
        }
        if self.agent.session.is_none() || self.agent.log.is_late() {
            self.agent.log.sync();
            if !self.agent.disk.is_dead() {
                self.truth.synced();
            }
        }
    }

    /// Commits the aggregator's pending batch, which may fail.
    pub(super) fn commit(&mut self) {
        let failed = self.aggregator.as_mut().is_some_and(Aggregator::commit);
        self.met.failed_commits += u64::from(failed);
    }

    pub(super) fn keep_up(&mut self) {
        let now = self.time.aggregator();
        self.aggregator.iter_mut().for_each(|aggregator| aggregator.keep_up(now));
    }
}
