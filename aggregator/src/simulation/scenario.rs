//! The faults of one seed, and the true state of the cluster that follows from them.

use quorate_common::rng::{Rng, SeededRng};
use std::fmt;

pub(crate) const TICK_MS: u64 = 250;
/// Faults begin in the first 18 minutes and are over after 25; the rest is for flap damping to end.
const FAULTS_MS: u64 = 18 * 60_000;
pub(crate) const REPAIRED_MS: u64 = 25 * 60_000;
pub(crate) const END_MS: u64 = 31 * 60_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Stop,
    Kill,
    Cut,
    Maintenance,
    Silence,
    AggregatorDown,
}

#[derive(Clone, Copy, Debug)]
struct Fault {
    kind: Kind,
    /// `None` for the whole cluster.
    node: Option<usize>,
    from_ms: u64,
    to_ms: u64,
}

/// A cluster of 1 to 7 voters, sometimes with an observer, and sometimes with a voter that is started very late.
pub(crate) struct Scenario {
    pub nodes: usize,
    pub observer: Option<usize>,
    pub late: Option<usize>,
    faults: Vec<Fault>,
}

/// The true state of one node at one instant.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct NodeState {
    pub is_unstarted: bool,
    pub is_stopped: bool,
    pub is_killed: bool,
    pub is_cut: bool,
    pub in_maintenance: bool,
    pub is_silenced: bool,
}

/// The true state of the cluster at one instant.
pub(crate) struct State {
    pub nodes: Vec<NodeState>,
    pub is_cluster_silenced: bool,
    pub is_aggregator_up: bool,
}

impl NodeState {
    pub(crate) fn is_running(&self) -> bool {
        !(self.is_unstarted || self.is_stopped || self.is_killed)
    }

    pub(crate) fn is_out(&self) -> bool {
        !self.is_unstarted && (self.is_stopped || self.is_killed || self.is_cut)
    }
}

impl Scenario {
    pub(crate) fn without_faults(nodes: usize) -> Scenario {
        Scenario { nodes, observer: None, late: None, faults: Vec::new() }
    }

    pub(crate) fn new(seed: u64) -> Scenario {
        let mut rng = SeededRng::new(seed);
        let mut below = |bound: u64| rng.below(bound);
        let voters = (seed % 7 + 1) as usize;
        let extra = below(5);
        let (observer, late) = ((extra == 0).then_some(voters), (extra == 1).then_some(voters));
        let nodes = voters + usize::from(extra < 2);
        let mut faults = Vec::new();
        let mut from_ms = 10_000;
        for _ in 0..below(14) {
            // Half of the faults follow the one before within seconds.
            let pause_ms = [3_000, 30_000, 200_000, 300_000][below(4) as usize];
            from_ms += below(pause_ms);
            let longest_ms = [4_000, 20_000, 120_000, 400_000][below(4) as usize];
            let to_ms = from_ms + 500 + below(longest_ms);
            let node = Some(below((voters + usize::from(observer.is_some())) as u64) as usize);
            let mut add = |kind, node, from_ms, to_ms| faults.push(Fault { kind, node, from_ms, to_ms });
            match below(16) {
                _ if from_ms > FAULTS_MS => break,
                0..3 => add(Kind::Stop, node, from_ms, to_ms),
                3..6 => add(Kind::Kill, node, from_ms, to_ms),
                6..8 => add(Kind::Cut, node, from_ms, to_ms),
                8 => add(Kind::Cut, None, from_ms, to_ms),
                9 => add([Kind::Kill, Kind::Stop][below(2) as usize], None, from_ms, to_ms),
                10 => add(Kind::Maintenance, node, from_ms, to_ms),
                11 => add(Kind::Silence, node.filter(|_| below(2) == 0), from_ms, to_ms),
                12..15 => add(Kind::AggregatorDown, None, from_ms, to_ms),
                _ => {
                    let reboot = [Kind::Stop, Kind::Kill, Kind::Cut][below(3) as usize];
                    for (node, at_ms) in (0..voters).zip((from_ms..).step_by(48_000)) {
                        add(Kind::Maintenance, Some(node), at_ms, at_ms + 47_000);
                        add(reboot, Some(node), at_ms + 1_000, at_ms + 36_000);
                    }
                }
            }
        }
        Scenario { nodes, observer, late, faults }
    }

    pub(crate) fn at(&self, ms: u64) -> State {
        let mut state = State {
            nodes: vec![NodeState::default(); self.nodes],
            is_cluster_silenced: false,
            is_aggregator_up: true,
        };
        for fault in self.faults.iter().filter(|fault| (fault.from_ms..fault.to_ms).contains(&ms)) {
            state.is_aggregator_up &= fault.kind != Kind::AggregatorDown;
            state.is_cluster_silenced |= fault.kind == Kind::Silence && fault.node.is_none();
            for (_, node) in
                state.nodes.iter_mut().enumerate().filter(|(at, _)| fault.node.is_none_or(|node| node == *at))
            {
                node.is_stopped |= fault.kind == Kind::Stop;
                node.is_killed |= fault.kind == Kind::Kill;
                node.is_cut |= fault.kind == Kind::Cut;
                node.in_maintenance |= fault.kind == Kind::Maintenance;
                node.is_silenced |= fault.kind == Kind::Silence;
            }
        }
        self.late.iter().for_each(|late| state.nodes[*late].is_unstarted = ms < REPAIRED_MS);
        state
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "  {} nodes, observer {:?}, started late {:?}", self.nodes, self.observer, self.late)?;
        self.faults.iter().try_for_each(|Fault { kind, node, from_ms, to_ms }| {
            writeln!(f, "  {from_ms}..{to_ms} {kind:?} {node:?}")
        })
    }
}
