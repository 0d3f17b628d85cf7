//! Decides whose turn it is: one canary, then followers, and leaders last, within a limit and a zone. Pure.
//!
//! Whether a node may stop is not decided here. Each [`Ask`] still needs the verdict of a stop.

use super::Board;
use super::traffic::Traffic;
use crate::rollouts::proof::Baseline;
use crate::rollouts::rollout::Rollout;
use crate::rollouts::turn::{Phase, Turn};
use crate::rollouts::world::{World, later};
use quorate_common::model::time::WallTime;
use std::collections::{HashSet, VecDeque};

/// No further turn begins in a round with this many. A verdict reads hosts, and runs gates.
const ASKS_MAX: usize = 8;
/// The waiting nodes whose hosts poll often.
const NEXT_MAX: usize = 32;
/// A refused node is asked about each second at first, and a second later after each of these many refusals.
const REFUSALS_PER_SECOND: u32 = 10;
const RETRY_S_MAX: u32 = 30;
/// A forecast ends a wave after this many refusals in a row, so that its cost is linear.
const REFUSALS_MAX: usize = 16;

/// A step that needs a permit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::rollouts) struct Ask {
    pub rollout: String,
    pub node: String,
    step: u32,
}

impl Board {
    /// The steps that may be taken now, if their stops are safe.
    pub(in crate::rollouts) fn asks(&mut self, world: &World) -> Vec<Ask> {
        let mut traffic = Traffic::of(self, world);
        let mut rollouts: Vec<&mut Rollout> = self.open.iter_mut().collect();
        // A guard that keeps being refused must not take the only place each time.
        rollouts.sort_by_key(|rollout| rollout.turns.values().next().and_then(|turn| turn.refused));

        let mut asks = Vec::new();
        for rollout in rollouts {
            let mut nodes = continuing(rollout, &traffic, world);
            let room = ASKS_MAX.saturating_sub(asks.len());
            for node in beginning(rollout, &traffic, world).into_iter().take(room) {
                traffic.add_active(rollout, &node, world);
                nodes.push(node);
            }

            for node in nodes {
                let step = rollout.turns.get(&node).map_or(0, |turn| turn.step);
                asks.push(Ask { rollout: rollout.id.clone(), node, step });
            }
        }
        asks
    }

    /// Applies the verdict of a stop, unless an operator has intervened meanwhile.
    pub(in crate::rollouts) fn answer(
        &mut self,
        ask: &Ask,
        verdict: Result<Baseline, String>,
        now: WallTime,
    ) {
        let Some(rollout) = self.open_mut(&ask.rollout) else { return };
        let may_begin = rollout.may_go_on(now);
        let Some(turn) = rollout.turns.get_mut(&ask.node).filter(|turn| turn.step == ask.step) else {
            return;
        };

        match verdict {
            Ok(baseline) if may_begin || turn.phase != Phase::Waiting => turn.permit(baseline, now),
            Ok(_) => {}
            Err(why) => {
                turn.detail = why;
                turn.refused = Some(now);
                turn.refusals += 1;
            }
        }
    }
}

fn may_ask_again(turn: &Turn, world: &World) -> bool {
    let pause_s = RETRY_S_MAX.min(1 + turn.refusals / REFUSALS_PER_SECOND);
    turn.refused.is_none_or(|at| !(at..later(at, pause_s)).contains(&world.now))
}

/// The active nodes whose hosts wait for a permit.
fn continuing(rollout: &mut Rollout, traffic: &Traffic, world: &World) -> Vec<String> {
    let mut waiting = Vec::new();
    for (node, turn) in rollout.active() {
        let Some(host) = rollout.host(node, world) else { continue };
        let is_taken = host.step_id == rollout.step_id(node, turn);
        if !turn.phase.needs_permit() || is_taken || turn.has_permit(world.now) || !may_ask_again(turn, world)
        {
            continue;
        }

        let kept = world.leads(node).iter().find(|it| host.switchovers.contains(&it.kind));
        let why = match kept {
            _ if rollout.head.halt.is_some() => Some("the rollout has halted".to_owned()),
            Some(kept) if turn.phase == Phase::Run => Some(format!("it still leads {}", kept.quorum)),
            _ => traffic.why_barred(rollout, node, world),
        };
        waiting.push((node.clone(), why));
    }
    without_barred(rollout, waiting)
}

/// The waiting nodes that come next.
fn beginning(rollout: &mut Rollout, traffic: &Traffic, world: &World) -> Vec<String> {
    if !rollout.may_go_on(world.now) || rollout.is_stalled(world.now) {
        return Vec::new();
    }

    let tier = |node: &String| rollout.tier(node, world);
    let first = rollout.nodes_in(Phase::Waiting).map(tier).min();
    let why_not = |node: &str| {
        if rollout.host(node, world).is_some_and(|host| host.is_busy()) {
            return Some("its host is still in an earlier step".to_owned());
        }
        traffic.why_barred(rollout, node, world).or_else(|| traffic.why_guard_waits(rollout, node, world))
    };
    let in_tier = rollout.nodes_in(Phase::Waiting).filter(|node| Some(tier(node)) == first);
    let candidates = in_tier.map(|node| (node.clone(), why_not(node))).collect();

    let mut nodes = without_barred(rollout, candidates);
    nodes
        .sort_by_cached_key(|node| (rollout.turns.get(node).and_then(|turn| turn.refused), world.zone(node)));
    mark_next(rollout, &nodes);

    let out = rollout.active().next().map(|(node, _)| node);
    let zone = out.or(nodes.first()).and_then(|node| world.zone(node));
    nodes.retain(|node| world.zone(node) == zone);
    nodes.retain(|node| rollout.turns.get(node).is_some_and(|turn| may_ask_again(turn, world)));
    nodes.truncate(free_places(rollout));
    nodes
}

fn mark_next(rollout: &mut Rollout, candidates: &[String]) {
    let next: HashSet<&String> = candidates.iter().take(NEXT_MAX).collect();
    for (node, turn) in &mut rollout.turns {
        turn.is_next = next.contains(node);
    }
}

/// Gives each barred node its reason, and returns the others.
fn without_barred(rollout: &mut Rollout, nodes: Vec<(String, Option<String>)>) -> Vec<String> {
    let mut free = Vec::new();
    for (node, why) in nodes {
        let Some(turn) = rollout.turns.get_mut(&node) else { continue };
        if let Some(why) = why {
            turn.detail = why;
            continue;
        }

        if turn.refused.is_none() {
            turn.detail.clear();
        }
        free.push(node);
    }
    free
}

fn free_places(rollout: &Rollout) -> usize {
    // A doubt about one node's return may be the first sign of a bad update.
    if rollout.active().any(|(_, turn)| turn.phase == Phase::Soak && !turn.detail.is_empty()) {
        return 0;
    }

    let has_canary_passed = rollout.nodes_in(Phase::Done).next().is_some();
    let limit = if has_canary_passed { rollout.head.spec.limit as usize } else { 1 };
    limit.saturating_sub(rollout.active().count())
}

/// Forecasts the waves of nodes that are in their order. `may_join` says whether a node may stop while others are out.
pub(in crate::rollouts) fn waves(
    nodes: Vec<String>,
    limit: u32,
    world: &World,
    may_join: &mut dyn FnMut(&str, &[String]) -> bool,
) -> Vec<Vec<String>> {
    let group = |node: &str| (world.rank(node), world.zone(node));
    let mut queue = VecDeque::from(nodes);
    let mut waves: Vec<Vec<String>> = Vec::new();

    while let Some(first) = queue.pop_front() {
        let size = if waves.is_empty() { 1 } else { limit as usize };
        let own_group = group(&first);
        let mut wave = vec![first];
        let mut position = 0;
        let mut refusals = 0;

        while wave.len() < size && refusals < REFUSALS_MAX {
            let Some(node) = queue.get(position).filter(|node| group(node) == own_group) else { break };
            if may_join(node, &wave) {
                wave.extend(queue.remove(position));
                refusals = 0;
            } else {
                position += 1;
                refusals += 1;
            }
        }
        waves.push(wave);
    }
    waves
}
