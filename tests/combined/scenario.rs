//! The configuration and the planned events of one seed. Times are seconds from the start.

use quorate_common::rng::{Rng, SeededRng};
use std::ops::Range;

/// The length of one round of events, including its quiet end.
pub const ROUND_S: u32 = 1_200;
/// Nothing fails in the last part of a run, so that flap damping ends and every alert can resolve.
pub const QUIET_S: u32 = 420;

/// The nodes of the cluster `db` are voters, and those of `web` are observers.
pub const NODES: [Name; 5] = ["db-1", "db-2", "db-3", "web-1", "web-2"];
pub const SERVICES: [Name; 2] = ["shop", "cart"];
/// The push check.
pub const JOB: Name = "backup";
pub const CHECK_INTERVAL_S: u32 = 2;
/// The time between the single failed runs of a service.
pub const BLIP_EVERY_S: u32 = 70;
/// The time in which a restarted agent connects and its node is `up`, at any sampling interval.
pub const NODE_RECOVERY_S: u32 = 15;
/// The values of the label `team`, before and after an edit.
pub const TEAMS: [Name; 2] = ["blue", "green"];

pub type Name = &'static str;

#[derive(Clone, Copy, Debug)]
pub struct Setup {
    /// Two aggregators on PostgreSQL, instead of one on SQLite.
    pub is_pair: bool,
    pub sampling_s: u32,
    /// The routes come from an `alertmanager.yml`.
    pub is_imported: bool,
}

/// How a cron job reports its failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobReport {
    ExitCode,
    LongOutput,
    FormBody,
    JsonBody,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    NodeDead(Name),
    CpuHigh(Name),
    LogErrors(Name),
    /// The node's Redis is out of memory.
    Finding(Name),
    /// The collector cannot ask that Redis, so it reports no finding.
    ServerSilent(Name),
    AgentDiskFull(Name),
    AggregatorDiskFull,
    ServiceDown(Name),
    /// Every second run fails.
    ServiceFlaky(Name),
    JobFails(JobReport),
    /// A restart or, in a pair, a failover.
    AggregatorDown {
        is_crash: bool,
    },
    /// The leader of a pair loses its path to the database, and the standby takes over.
    LeaderCutOff,
    /// The database stops and the leader crashes. The standby takes over once the database is back.
    NoLeader,
    /// The database stops under a running leader. It restarts, or its synchronous replica is promoted.
    DatabaseDown {
        is_promotion: bool,
    },
    /// A label and its value.
    Silence(Name, Name),
    Maintenance(Name),
    /// A reload of an invalid file, and at the end one of the repaired file.
    BadReload,
    /// Of the alerts about this node or service, as soon as the receiver has one.
    Acknowledge(Name),
    EditCheck(Name),
    EditNode(Name),
    /// A CPU threshold for one node, which its load still exceeds. Its firing alert must not page again.
    SetThreshold(Name),
    /// The host of a dead node is rebuilt, and enrols with `--replace` and no other flag.
    Replace(Name),
    /// A stored receiver that refuses every notification. It is removed at the end.
    DeadReceiver,
}

#[derive(Clone, Debug)]
pub struct Event {
    pub kind: Kind,
    pub during: Range<u32>,
}

pub struct Scenario {
    pub seed: u64,
    pub setup: Setup,
    pub length_s: u32,
    pub events: Vec<Event>,
}

struct Generator {
    seed: u64,
    rng: SeededRng,
    setup: Setup,
    round_start_s: u32,
    events: Vec<Event>,
}

pub fn cluster_of(node: Name) -> Name {
    node.split_once('-').unwrap().0
}

pub fn is_voter(node: Name) -> bool {
    cluster_of(node) == "db"
}

impl Setup {
    /// Twelve consecutive seeds have every combination, and three have every value.
    pub fn new(seed: u64) -> Setup {
        let sampling_s = [1, 15, 60][(seed % 3) as usize];
        Setup { is_pair: seed % 2 == 1, sampling_s, is_imported: matches!(seed % 4, 1 | 2) }
    }

    pub fn group_wait_s(self) -> u32 {
        if self.is_imported { 30 } else { 10 }
    }
}

impl Kind {
    /// Whether a leader's run ends, and there is none for a while.
    pub fn is_downtime(self) -> bool {
        matches!(self, Kind::AggregatorDown { .. }) || self.is_crash()
    }

    /// Whether a leader's run ends without its last writes.
    pub fn is_crash(self) -> bool {
        matches!(self, Kind::AggregatorDown { is_crash: true } | Kind::LeaderCutOff | Kind::NoLeader)
    }

    /// Whether it is a fault of PostgreSQL, or of the path to it.
    pub fn needs_postgres(self) -> bool {
        matches!(self, Kind::LeaderCutOff | Kind::NoLeader | Kind::DatabaseDown { .. })
    }

    /// Whether it happens once, rather than beginning and ending.
    pub fn is_instant(self) -> bool {
        matches!(
            self,
            Kind::Acknowledge(_)
                | Kind::EditCheck(_)
                | Kind::EditNode(_)
                | Kind::SetThreshold(_)
                | Kind::Replace(_)
        )
    }
}

impl Scenario {
    pub fn new(seed: u64, length_s: u32) -> Scenario {
        let setup = Setup::new(seed);
        let mut generator =
            Generator { seed, rng: SeededRng::new(seed), setup, round_start_s: 0, events: Vec::new() };
        let mut events = Vec::new();
        for round_start_s in (0..length_s).step_by(ROUND_S as usize) {
            generator.round_start_s = round_start_s;
            generator.round();
            let last_s = length_s.min(round_start_s + ROUND_S).saturating_sub(QUIET_S);
            let fitting = generator.events.drain(..).filter(|event| event.during.start < last_s);
            events
                .extend(fitting.map(|it| Event { during: it.during.start..it.during.end.min(last_s), ..it }));
        }
        events.sort_by_key(|event| event.during.start);
        Scenario { seed, setup, length_s, events }
    }
}

impl Generator {
    /// The parts are timed independently, so each seed overlaps them in another way.
    fn round(&mut self) {
        let mut nodes = NODES;
        for at in 1..nodes.len() {
            nodes.swap(at, self.within(0..at as u32 + 1) as usize);
        }
        // Some runs must lose the quorum.
        if self.seed % 5 < 2 {
            nodes[1..].sort_by_key(|node| !is_voter(node));
        }
        let [flapping, first, second, busy, idle] = nodes;
        self.flap(flapping);
        self.deaths(first, second);
        self.add(Kind::CpuHigh(busy), 5..20, 740..760);
        self.push(Kind::SetThreshold(busy), 560..561);
        self.push(Kind::Finding(idle), 20..620);
        self.push(Kind::ServerSilent(idle), 360..520);
        let logging = self.pick(&[flapping, second, busy, idle, idle]);
        self.logs_and_disks(logging);
        self.services();
        self.mutes(nodes);
        self.operations(nodes);
        if self.setup.is_pair {
            self.database();
        }
        self.add(Kind::DeadReceiver, 60..500, 90..200);
    }

    fn database(&mut self) {
        self.add(Kind::LeaderCutOff, 20..120, 6..8);
        // There is one replica to promote.
        self.add(Kind::DatabaseDown { is_promotion: self.round_start_s == 0 }, 130..220, 90..110);
        self.add(Kind::NoLeader, 340..420, 35..50);
        self.add(Kind::DatabaseDown { is_promotion: false }, 480..600, 5..40);
    }

    /// Two short failures, and then one that lasts. In four of five runs, the short ones are acknowledged.
    fn flap(&mut self, node: Name) {
        let (mut at, wait_s) = (self.within(10..40), self.setup.group_wait_s());
        for _ in 0..2 {
            let dead = self.add(Kind::NodeDead(node), at..at + 1, wait_s + 15..wait_s + 25);
            if !self.seed.is_multiple_of(5) {
                self.push(Kind::Acknowledge(node), dead.start + 5..dead.end);
            }
            at = dead.end + NODE_RECOVERY_S + self.within(2..10);
        }
        self.add(Kind::NodeDead(node), at..at + 1, 240..360);
    }

    /// One node dies soon after another. The first comes back as a rebuilt host.
    fn deaths(&mut self, first: Name, second: Name) {
        let dead = self.add(Kind::NodeDead(first), 30..400, 120..260);
        self.push(Kind::Replace(first), dead.end - 10..dead.end);
        let dead = self.add(Kind::NodeDead(second), dead.start + 40..dead.start + 70, 90..240);
        let mute = self.pick(&[Kind::Silence("instance", second), Kind::Silence("node", second)]);
        self.add(mute, dead.end + 30..dead.end + 31, 130..131);
        self.add(Kind::NodeDead(second), dead.end + 50..dead.end + 70, 60..200);
    }

    fn logs_and_disks(&mut self, node: Name) {
        self.add(Kind::LogErrors(node), 20..150, 80..120);
        let disk = self.pick(&[Kind::AgentDiskFull(node), Kind::AggregatorDiskFull]);
        let full = match self.seed % 5 {
            // Long enough for its page, even with a restart in between.
            0 => self.add(Kind::AggregatorDiskFull, 340..480, 230..260),
            _ => self.add(disk, 340..480, 130..160),
        };
        self.add(Kind::LogErrors(node), full.start + 15..full.start + 30, 90..140);
    }

    fn services(&mut self) {
        let [shop, cart] = SERVICES;
        let down = self.add(Kind::ServiceDown(shop), 20..250, 60..180);
        self.push(Kind::Acknowledge(shop), down.start + 30..down.end);
        // A short failure must not weigh more in the uptime than it lasted.
        for at in (down.end + 40..700).step_by(BLIP_EVERY_S as usize) {
            self.add(Kind::ServiceDown(shop), at..at + 10, CHECK_INTERVAL_S..CHECK_INTERVAL_S + 1);
        }
        self.add(Kind::ServiceFlaky(cart), 20..350, 280..360);
        for start in [20..150, 400..550] {
            use JobReport::{ExitCode, FormBody, JsonBody, LongOutput};
            let report = self.pick(&[ExitCode, LongOutput, FormBody, JsonBody]);
            self.add(Kind::JobFails(report), start, 110..180);
        }
    }

    fn mutes(&mut self, nodes: [Name; 5]) {
        let (node, cluster) = (self.pick(&nodes[..4]), cluster_of(self.pick(&nodes)));
        self.add(Kind::Maintenance(node), 10..600, 40..150);
        self.add(Kind::Silence("cluster", cluster), 10..600, 40..120);
    }

    fn operations(&mut self, nodes: [Name; 5]) {
        let (node, service) = (self.pick(&nodes), self.pick(&SERVICES));
        self.add(Kind::EditNode(node), 10..700, 1..2);
        self.add(Kind::EditCheck(service), 10..700, 1..2);
        self.add(Kind::BadReload, 10..480, 90..120);
        // A new leader needs minutes of history before the last alerts can resolve.
        for start in [60..330, 400..600].into_iter().skip(self.within(0..2) as usize) {
            let is_crash = self.pick(&[false, true]);
            let length = match (self.setup.is_pair, is_crash) {
                (false, _) => 2..40,
                // The lease has to expire.
                (true, true) => 5..7,
                (true, false) => 1..2,
            };
            self.add(Kind::AggregatorDown { is_crash }, start, length);
        }
    }

    /// Adds an event with a random start and length, and returns its time within the round.
    fn add(&mut self, kind: Kind, start: Range<u32>, length: Range<u32>) -> Range<u32> {
        let start = self.within(start);
        let during = start..start + self.within(length);
        self.push(kind, during.clone());
        during
    }

    fn push(&mut self, kind: Kind, during: Range<u32>) {
        let during = self.round_start_s + during.start..self.round_start_s + during.end;
        self.events.push(Event { kind, during });
    }

    fn within(&mut self, range: Range<u32>) -> u32 {
        range.start + self.rng.below(range.len() as u64) as u32
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.below(choices.len() as u64) as usize]
    }
}
