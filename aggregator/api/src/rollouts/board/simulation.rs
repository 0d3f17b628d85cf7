//! A fleet of simulated hosts, in quorums of three. Its verdicts rest only on the reservations.

use super::*;
use crate::rollouts::polls::respond;
use crate::rollouts::proof::{Baseline, Proof};
use crate::rollouts::world::{HostReport, Leadership, NodeFacts};
use quorate_common::rng::{Rng, SeededRng};
use quorate_proto::current::StepOutcome;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[derive(Default)]
pub(super) struct Host {
    pub report: HostReport,
    pub fails: Option<TurnStep>,
    pub stays_down: bool,
    pub has_alert: bool,
    pub is_refused: bool,
    pub runs: u32,
    pub boots: u32,
    /// Out of service, from its preparation until its hooks are undone.
    pub is_drained: bool,
    down_s: u64,
}

pub(super) struct Fleet {
    pub board: Board,
    pub world: World,
    pub hosts: BTreeMap<String, Host>,
    pub reserved: BTreeSet<String>,
    /// The nodes, in the order of their runs.
    pub order: Vec<String>,
    pub most_out: usize,
    loss_percent: u64,
    rng: SeededRng,
}

pub(super) fn spec(limit: u32) -> Spec {
    Spec { action: "reboot".into(), limit, soak_s: 3, timeout_s: 100, ..Spec::default() }
}

/// The name `7b` is the second member of quorum 7, whose leader is `7a`.
fn quorum_of(node: &str) -> &str {
    &node[..node.len() - 1]
}

impl Fleet {
    pub(super) fn new(count: usize, seed: u64) -> Fleet {
        let mut world = World { now: later(WallTime(0), 100), ..World::default() };
        let mut hosts = BTreeMap::new();
        for number in 0..count {
            let name = format!("{}{}", number / 3, ["a", "b", "c"][number % 3]);
            let mut facts = NodeFacts { is_up: true, cluster_size: count, ..NodeFacts::default() };
            if name.ends_with('a') {
                let quorum = quorum_of(&name).to_owned();
                facts.leads.push(Leadership {
                    quorum,
                    kind: "raft".into(),
                    chooses_successor: true,
                    members: vec![],
                });
            }

            let actions = [("reboot".to_owned(), true)].into();
            let report = HostReport { actions, wants_reboot: true, ..HostReport::default() };
            hosts.insert(name.clone(), Host { report, ..Host::default() });
            world.nodes.insert(name, facts);
        }

        let rng = SeededRng::new(seed);
        Fleet {
            board: Board::default(),
            world,
            hosts,
            reserved: [].into(),
            order: vec![],
            most_out: 0,
            loss_percent: 0,
            rng,
        }
    }

    pub(super) fn start(&mut self, spec: Spec) -> &mut Fleet {
        self.board.start(Rollout::new("r".into(), spec, "ann", self.world.now)).unwrap();
        self
    }

    pub(super) fn host(&mut self, name: &str) -> &mut Host {
        self.hosts.get_mut(name).unwrap()
    }

    pub(super) fn pass(&mut self, seconds: u32) -> &mut Fleet {
        for _ in 0..seconds {
            self.world.now = later(self.world.now, 1);
            for name in self.hosts.keys().cloned().collect::<Vec<_>>() {
                self.poll(&name);
            }
            self.check_safety();
            self.round();
        }
        self
    }

    /// The aggregator loses all that it has not stored.
    pub(super) fn crash(&mut self, seconds: u32) {
        for turn in self.board.open.iter_mut().flat_map(|rollout| rollout.turns.values_mut()) {
            *turn = serde_json::from_value(serde_json::json!(turn)).unwrap();
        }
        self.world.now = later(self.world.now, seconds);
        self.world.started = self.world.now;
        self.world.hosts.clear();
    }

    fn below(&mut self, max: u64) -> u64 {
        self.rng.jitter(Duration::ZERO, Duration::from_secs(max)).as_secs()
    }

    fn is_lost(&mut self) -> bool {
        self.below(100) < self.loss_percent
    }

    fn poll(&mut self, name: &str) {
        let (is_request_lost, is_response_lost, boot_s) =
            (self.is_lost(), self.is_lost(), 2 + self.below(10));
        let host = self.hosts.get_mut(name).unwrap();
        if host.down_s > 0 && !host.stays_down {
            host.down_s -= 1;
            host.boots += u32::from(host.down_s == 0);
        }
        if host.down_s > 0 || is_request_lost {
            return;
        }

        host.report.wants_finish = host.is_drained;
        host.report.at = self.world.now;
        self.world.hosts.insert((name.to_owned(), host.report.guard.clone()), Arc::new(host.report.clone()));
        let response = respond(&self.board, name, &host.report);
        if is_response_lost || response.step_id == host.report.step_id {
            return;
        }

        let step = response.step();
        let fails = host.fails == Some(step);
        match step {
            TurnStep::Idle => return host.is_drained &= host.fails == Some(TurnStep::Finish),
            TurnStep::Prepare => host.is_drained = true,
            TurnStep::Run => {
                host.runs += 1;
                self.order.push(name.to_owned());
            }
            TurnStep::Reboot if !fails => host.down_s = boot_s,
            TurnStep::Reboot => {}
            TurnStep::Finish => host.is_drained = fails,
            _ => return,
        }
        host.report.step_id = response.step_id;
        host.report.outcome = if fails { StepOutcome::Failed } else { StepOutcome::Succeeded };
        host.report.output = "its output".into();
    }

    fn round(&mut self) {
        self.world.proofs.clear();
        for rollout in &self.board.open {
            for (name, turn) in rollout.active() {
                let host = &self.hosts[name];
                let why_not_back = (host.down_s > 0).then(|| "it is down".to_owned());
                let new_alert = host.has_alert.then(|| "an alert is new".to_owned());
                let proof = Proof { has_rebooted: host.boots > 0, why_not_back, new_alert };
                self.world.proofs.insert(rollout.step_id(name, turn), proof);
            }
        }

        self.board.advance(&self.world, &|_| Some(self.hosts.keys().cloned().collect()));
        let asks = self.board.asks(&self.world);
        self.reserved
            .retain(|name| self.board.open.iter().any(|it| it.turns.get(name).is_some_and(Turn::is_out)));

        for ask in asks {
            let is_rival = |other: &String| *other != ask.node && quorum_of(other) == quorum_of(&ask.node);
            if self.hosts[&ask.node].is_refused || self.reserved.iter().any(is_rival) {
                self.board.answer(&ask, Err("it is needed".into()), self.world.now);
                continue;
            }

            self.reserved.insert(ask.node.clone());
            if !self.is_lost() {
                self.board.answer(&ask, Ok(Baseline::default()), self.world.now);
            }
        }
    }

    fn check_safety(&mut self) {
        let out: Vec<&String> =
            self.hosts.iter().filter(|(_, it)| it.is_drained || it.down_s > 0).map(|it| it.0).collect();
        let quorums: BTreeSet<&str> = out.iter().map(|name| quorum_of(name)).collect();
        let zones: BTreeSet<_> = out.iter().map(|name| self.world.zone(name)).collect();
        assert!(quorums.len() == out.len() && zones.len() <= 1, "an unsafe set is out: {out:?}");
        assert!(
            out.iter().all(|name| self.reserved.contains(*name)),
            "{out:?} are out, {:?} reserved",
            self.reserved
        );
        self.most_out = self.most_out.max(out.len());
    }
}

#[test]
fn a_thousand_nodes_roll_safely_through_crashes_and_lost_messages() {
    for seed in 0..quorate_common::seeds::count(1, 20) {
        let mut fleet = Fleet::new(1000, seed);
        fleet.loss_percent = 10;
        for (name, facts) in &mut fleet.world.nodes {
            facts.zone = Some(quorum_of(name).len().to_string().into());
        }

        fleet.start(spec(100));
        for _ in 0..100 {
            let (up_s, down_s) = (20 + fleet.below(60), fleet.below(20));
            fleet.pass(up_s as u32).crash(down_s as u32);
            if fleet.board.open.is_empty() {
                break;
            }
        }

        let rollout = fleet.board.get("r").unwrap();
        assert_eq!(rollout.state(fleet.world.now), "finished", "seed {seed}: {:?}", rollout.head.halt);
        assert!(
            fleet.hosts.values().all(|it| (it.runs, it.boots, it.is_drained) == (1, 1, false)),
            "seed {seed}"
        );
        assert!((20..=100).contains(&fleet.most_out), "seed {seed}: {} were out at once", fleet.most_out);
        assert!(fleet.reserved.is_empty());

        let mut led = BTreeSet::new();
        for name in &fleet.order {
            assert!(!led.contains(quorum_of(name)), "seed {seed}: {name} went after its leader");
            led.extend(name.strip_suffix('a'));
        }
    }
}
