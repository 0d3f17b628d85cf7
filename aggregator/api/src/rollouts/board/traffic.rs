//! Keeps rollouts and guards out of each other's way. Pure.

use super::Board;
use crate::rollouts::rollout::{GUARD_S_MAX, Rollout};
use crate::rollouts::turn::{Phase, Turn};
use crate::rollouts::world::{Rank, World, later, why_unable};
use std::collections::HashMap;

/// A guard that has ended well this recently is the canary of its cluster.
const CANARY_S: u32 = 600;
/// A leader's guard waits this long for those of its followers, which one update starts at about the same time.
const GATHER_S: u32 = 10;
/// Guards take out at most one node in this many of a cluster.
const NODES_PER_GUARD: usize = 10;

/// What the rollouts must know of each other.
#[derive(Default)]
pub(super) struct Traffic {
    /// The rollout that has each node out.
    holders: HashMap<String, String>,
    clusters: HashMap<String, ClusterTraffic>,
    /// For how long each node's guards have had it reserved, and so muted, in the last day.
    guard_seconds: HashMap<String, f64>,
}

#[derive(Default)]
struct ClusterTraffic {
    /// A rollout with a failed node here.
    halted: Option<String>,
    is_busy: bool,
    active_guards: usize,
    has_guard_canary: bool,
    lowest_waiting_guard: Option<Rank>,
}

impl Traffic {
    pub(super) fn of(board: &Board, world: &World) -> Traffic {
        let mut traffic = Traffic::default();
        for rollout in &board.open {
            for (node, turn) in &rollout.turns {
                traffic.add(rollout, node, turn, world);
            }
        }

        for (node, turn) in board.ended.iter().filter(|it| it.head.is_guard).flat_map(|guard| &guard.turns) {
            let seconds = turn.entered.as_secs_f64() - turn.began.unwrap_or(turn.entered).as_secs_f64();
            *traffic.guard_seconds.entry(node.clone()).or_default() += seconds;
            if turn.phase == Phase::Done && world.now < later(turn.entered, CANARY_S) {
                traffic.cluster_mut(node, world).has_guard_canary = true;
            }
        }
        traffic
    }

    fn add(&mut self, rollout: &Rollout, node: &str, turn: &Turn, world: &World) {
        if turn.phase.is_active() {
            self.add_active(rollout, node, world);
        } else if turn.is_out() {
            self.holders.insert(node.to_owned(), rollout.id.clone());
        }

        if turn.phase == Phase::Failed {
            self.cluster_mut(node, world).halted = Some(rollout.id.clone());
        } else if turn.phase == Phase::Waiting && rollout.head.is_guard {
            let rank = world.rank(node);
            let lowest = &mut self.cluster_mut(node, world).lowest_waiting_guard;
            if !is_long_refused(rollout, turn, world) {
                *lowest = Some(lowest.map_or(rank, |other| other.min(rank)));
            }
        }
    }

    pub(super) fn add_active(&mut self, rollout: &Rollout, node: &str, world: &World) {
        self.holders.insert(node.to_owned(), rollout.id.clone());
        let cluster = self.cluster_mut(node, world);
        cluster.is_busy = true;
        cluster.active_guards += usize::from(rollout.head.is_guard);
    }

    fn cluster_mut(&mut self, node: &str, world: &World) -> &mut ClusterTraffic {
        self.clusters.entry(world.cluster(node).to_owned()).or_default()
    }

    pub(super) fn halted_by(&self, node: &str, world: &World) -> Option<&String> {
        self.clusters.get(world.cluster(node))?.halted.as_ref()
    }

    /// Whether a waiting node's cluster has a turn in progress, or a halt that has been notified already.
    pub(super) fn holds(&self, rollout: &Rollout, world: &World) -> bool {
        let mut clusters =
            rollout.nodes_in(Phase::Waiting).filter_map(|node| self.clusters.get(world.cluster(node)));
        clusters.any(|cluster| cluster.is_busy || cluster.halted.is_some())
    }

    /// Why a node can take no step, whatever its stop's verdict.
    pub(super) fn why_barred(&self, rollout: &Rollout, node: &str, world: &World) -> Option<String> {
        if let Some(id) = self.halted_by(node, world) {
            return Some(format!("rollout {id} has halted in its cluster"));
        }
        if let Some(id) = self.holders.get(node).filter(|id| **id != rollout.id) {
            return Some(format!("it has a turn in rollout {id}"));
        }
        why_unable(rollout.host(node, world), &rollout.head.spec.action)
    }

    pub(super) fn why_guard_waits(&self, rollout: &Rollout, node: &str, world: &World) -> Option<String> {
        if !rollout.head.is_guard {
            return None;
        }

        if self.guard_seconds.get(node).is_some_and(|seconds| *seconds >= f64::from(GUARD_S_MAX)) {
            return Some(
                "its guards have had it for 2 hours in the last day: wait, or use a rollout".to_owned(),
            );
        }

        let cluster = self.clusters.get(world.cluster(node))?;
        let limit =
            if cluster.has_guard_canary { world.nodes.get(node)?.cluster_size / NODES_PER_GUARD } else { 1 };
        if cluster.active_guards >= limit.max(1) {
            return Some("another node of its cluster has its turn".to_owned());
        }

        let rank = world.rank(node);
        let is_gathering = rank.leaderships > 0 && world.now < later(rollout.head.started, GATHER_S);
        let is_outranked = cluster.lowest_waiting_guard.is_some_and(|lowest| lowest < rank);
        (is_gathering || is_outranked).then(|| "it is a leader, and goes last".to_owned())
    }
}

fn is_long_refused(guard: &Rollout, turn: &Turn, world: &World) -> bool {
    turn.refused.is_some() && world.now > later(guard.head.started, guard.head.spec.timeout_s)
}
