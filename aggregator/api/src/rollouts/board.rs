//! All rollouts of an aggregator. Pure.

mod order;
#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;
mod traffic;

pub(super) use order::{Ask, waves};

use super::rollout::Rollout;
use super::spec::Spec;
use super::turn::{Phase, Turn, Work};
use super::world::{World, later};
use quorate_common::model::time::WallTime;
use quorate_proto::current::TurnStep;
use std::sync::Arc;
use traffic::Traffic;

const OPEN_MAX: usize = 100;
const ENDED_MAX: usize = 100;
const DAY_S: u32 = 24 * 3600;
/// For one node in a day.
const GUARDS_MAX: usize = 100;

#[derive(Clone, Default)]
pub(super) struct Board {
    /// Oldest first.
    pub open: Vec<Rollout>,
    /// In the order of their ends.
    pub ended: Vec<Arc<Rollout>>,
}

impl Board {
    /// The open ones and then the ended ones, newest first.
    pub(super) fn all(&self) -> impl Iterator<Item = &Rollout> {
        self.open.iter().rev().chain(self.ended.iter().rev().map(Arc::as_ref))
    }

    pub(super) fn get(&self, id: &str) -> Option<&Rollout> {
        self.all().find(|rollout| rollout.id == id)
    }

    pub(super) fn open_mut(&mut self, id: &str) -> Option<&mut Rollout> {
        self.open.iter_mut().find(|rollout| rollout.id == id)
    }

    /// Refuses a duplicate, because a repeated request must not reboot the fleet twice.
    pub(super) fn check_new(&self, spec: &Spec) -> Result<(), String> {
        if let Some(same) = self.open.iter().find(|it| it.head.spec == *spec) {
            return Err(format!("rollout {0} already does this: see `quorate rollout status {0}`", same.id));
        }
        if self.open.iter().filter(|it| !it.head.is_guard).count() >= OPEN_MAX {
            return Err(format!("{OPEN_MAX} rollouts are open: cancel some"));
        }
        Ok(())
    }

    /// Adds an operator's rollout.
    pub(super) fn start(&mut self, rollout: Rollout) -> Result<(), String> {
        self.check_new(&rollout.head.spec)?;
        self.open.push(rollout);
        Ok(())
    }

    /// Adds the turn for which a node asks.
    pub(super) fn start_guard(
        &mut self,
        id: &str,
        node: &str,
        spec: Spec,
        now: WallTime,
    ) -> Result<(), String> {
        if self.get(id).is_some() {
            return Ok(());
        }

        if self.all().filter(|it| it.head.is_guard && it.turns.contains_key(node)).count() >= GUARDS_MAX {
            return Err(format!("{node} has had {GUARDS_MAX} guards in a day: wait, or use a rollout"));
        }

        let mut rollout = Rollout::new(id.to_owned(), spec, node, now);
        rollout.head.is_guard = true;
        rollout.select([node.to_owned()]);
        self.open.push(rollout);
        Ok(())
    }

    /// Applies what has happened. `select` gives the nodes of a rollout whose window has opened.
    pub(super) fn advance(&mut self, world: &World, select: &dyn Fn(&Spec) -> Option<Vec<String>>) {
        let traffic = Traffic::of(self, world);
        for rollout in &mut self.open {
            if rollout.head.selects_after.is_some() && rollout.may_go_on(world.now) && world.is_settled() {
                match select(&rollout.head.spec) {
                    Some(nodes) => rollout.select(nodes),
                    None => rollout.halt("", "no node matches its selection".to_owned()),
                }
            }
            withdraw_after_halt(rollout, &traffic, world);
            rollout.advance(world);
        }

        let traffic = Traffic::of(self, world);
        for rollout in &mut self.open {
            withdraw_after_halt(rollout, &traffic, world);
            let is_held = traffic.holds(rollout, world);
            rollout.watch_for_stall(is_held, world);
        }
        self.close_complete(world.now);
    }

    /// Also cancels the guards that its halt holds, which may bring the same fault to their nodes.
    pub(super) fn cancel(&mut self, id: &str, user: &str, world: &World, now: WallTime) {
        let failed = self.get(id).into_iter().flat_map(|rollout| rollout.nodes_in(Phase::Failed));
        let clusters: Vec<&str> = failed.map(|node| world.cluster(node)).collect();

        for rollout in &mut self.open {
            let is_held =
                rollout.nodes_in(Phase::Waiting).any(|node| clusters.contains(&world.cluster(node)));
            if rollout.id == id || rollout.head.is_guard && is_held {
                rollout.cancel(user, now);
            }
        }
    }

    /// The nodes on which no stop may rely, also after their reservations have expired.
    pub(super) fn nodes_out(&self) -> Vec<String> {
        let turns = self.open.iter().flat_map(|rollout| &rollout.turns);
        turns.filter(|(_, turn)| turn.is_out()).map(|(node, _)| node.clone()).collect()
    }

    pub(super) fn close_complete(&mut self, now: WallTime) {
        let complete: Vec<Rollout> = self.open.extract_if(.., |rollout| rollout.is_complete()).collect();
        for mut rollout in complete {
            // A guard that has only lost contact can then ask again.
            let has_begun = rollout.turns.values().any(|turn| turn.began.is_some());
            if rollout.head.is_guard && !rollout.head.is_cancelled && !has_begun {
                continue;
            }

            rollout.head.ended = Some(now);
            self.open.extend(rollout.repetition(now));
            self.ended.push(Arc::new(rollout));
        }

        self.ended.retain(|it| !it.head.is_guard || it.head.ended.is_some_and(|at| now < later(at, DAY_S)));
        let reports = self.ended.iter().filter(|it| !it.head.is_guard).count();
        let oldest = self.ended.iter().position(|it| !it.head.is_guard);
        if let Some(oldest) = oldest
            && reports > ENDED_MAX
        {
            self.ended.remove(oldest);
        }
    }

    /// The turn that concerns a node's guard, or else its service.
    pub(super) fn turn_of(&self, node: &str, guard: Option<&str>) -> Option<(&Rollout, &Turn)> {
        if let Some(id) = guard {
            let rollout = self.get(id)?;
            return Some((rollout, rollout.turns.get(node)?));
        }

        let rollouts = self.open.iter().filter(|rollout| !rollout.head.is_guard);
        let turns = rollouts.filter_map(|rollout| Some((rollout, rollout.turns.get(node)?)));
        turns.filter(|(_, turn)| !turn.phase.is_over()).max_by_key(|(_, turn)| (turn.is_out(), turn.is_next))
    }
}

/// What a host should do now.
pub(super) fn next_step(rollout: &Rollout, turn: &Turn, now: WallTime) -> TurnStep {
    let is_guard = rollout.head.is_guard;
    match turn.phase {
        Phase::Prepare if turn.has_permit(now) => TurnStep::Prepare,
        Phase::Run if turn.has_permit(now) => TurnStep::Run,
        Phase::Reboot if turn.has_permit(now) => TurnStep::Reboot,
        Phase::Finish => TurnStep::Finish,
        Phase::Done if is_guard => TurnStep::Done,
        Phase::Failed if is_guard && turn.stays_prepared() => TurnStep::Failed,
        Phase::Failed | Phase::Skipped if is_guard => TurnStep::Dropped,
        _ if turn.stays_prepared() => TurnStep::Unspecified,
        _ => TurnStep::Idle,
    }
}

/// After a failure nothing else is stopped, and a node that is only prepared goes back to work.
fn withdraw_after_halt(rollout: &mut Rollout, traffic: &Traffic, world: &World) {
    for (node, turn) in rollout.turns.iter_mut().filter(|(_, turn)| turn.phase.needs_permit()) {
        if rollout.head.halt.is_none() && traffic.halted_by(node, world).is_none() {
            continue;
        }

        turn.permitted = None;
        if turn.work == Work::Untouched {
            turn.enter(Phase::Waiting, world.now);
        } else if !turn.is_taken {
            turn.held = world.now;
        }
    }
}
