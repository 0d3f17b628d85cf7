//! What hosts and time do to a rollout. Pure.

use super::{GUARD_S_MAX, Rollout};
use crate::rollouts::turn::{Evidence, Phase};
use crate::rollouts::world::{HostReport, PRESENCE_S, World, later};
use quorate_common::model::time::WallTime;

/// A window that closes after this long without progress is a stall too. A short one never reaches the timeout.
const WINDOW_IDLE_S: u32 = 120;
const END_ADVICE: &str = "run `sudo quorate-agent guard --end` there";

impl Rollout {
    /// Follows the hosts, and halts on the first failure.
    pub(in crate::rollouts) fn advance(&mut self, world: &World) {
        let open = self.turns.iter().filter(|(_, turn)| !turn.phase.is_over() || turn.is_out());
        for node in open.map(|(node, _)| node.clone()).collect::<Vec<_>>() {
            let host = self.host(&node, world);
            self.advance_turn(&node, host, world);
            self.watch_undo(&node, host, world);
            if self.head.is_guard {
                self.watch_guard(&node, host.is_some(), world);
            }
        }

        let failed = self.turns.iter().find(|(_, turn)| turn.phase == Phase::Failed);
        if let Some((node, reason)) = failed.map(|(node, turn)| (node.clone(), turn.detail.clone())) {
            self.halt(&node, reason);
        }
    }

    fn advance_turn(&mut self, node: &str, host: Option<&HostReport>, world: &World) {
        let active = self.turns.get(node).filter(|turn| turn.phase.is_active());
        let step_id = active.map(|turn| self.step_id(node, turn));
        let Some(turn) = self.turns.get_mut(node) else { return };

        if let Some(step_id) = step_id {
            if turn.phase == Phase::Run {
                turn.run_id = Some(step_id.clone());
            }
            let report = host.filter(|host| host.step_id == step_id);
            turn.is_taken &= host.is_none() || report.is_some();
            turn.advance(&self.head.spec, Evidence { report, proof: world.proofs.get(&step_id) }, world);
        } else if let Some(host) = host {
            turn.follow_late_run(host, world.now);
        }

        if turn.phase == Phase::Waiting && !world.nodes.contains_key(node) {
            turn.end(Phase::Skipped, "it is no longer a node of this aggregator".to_owned(), world.now);
        }
    }

    fn watch_undo(&mut self, node: &str, host: Option<&HostReport>, world: &World) {
        let Some(turn) = self.turns.get_mut(node).filter(|it| it.is_prepared && !it.stays_prepared()) else {
            return;
        };

        // The service undoes its hooks when its host boots. A guard does not run again.
        let may_stay_drained = self.head.is_guard || world.nodes.get(node).is_some_and(|facts| facts.is_up);
        turn.follow_undo(host, may_stay_drained, world);

        let deadline = later(turn.entered.max(self.head.resumed), self.head.spec.timeout_s);
        if turn.is_prepared && world.is_past(deadline) {
            let advice =
                if self.head.is_guard { END_ADVICE } else { "see `journalctl -u quorate-rollout` there" };
            self.halt(node, format!("its step has not ended, or its `after` hooks have not run: {advice}, or use `resume --skip`"));
        }
    }

    fn watch_guard(&mut self, node: &str, is_present: bool, world: &World) {
        let Some(turn) = self.turns.get_mut(node) else { return };
        let began = turn.began.unwrap_or_default().max(self.head.resumed);
        let has_left = !is_present && world.is_settled() && world.now > later(self.head.started, PRESENCE_S);

        if turn.phase.is_active() && world.is_past(later(began, GUARD_S_MAX)) {
            turn.end(Phase::Failed, "its guard has held it for 2 hours".to_owned(), world.now);
        } else if has_left && turn.is_unclaimed() {
            turn.end(Phase::Skipped, "its guard has stopped waiting".to_owned(), world.now);
        } else if turn.phase == Phase::Finish && !is_present {
            turn.detail = format!("its `after` hooks have not run: {END_ADVICE}");
        }
    }

    /// That includes the time for which the aggregator was down, after which it must not carry on unasked.
    pub(in crate::rollouts) fn is_stalled(&self, now: WallTime) -> bool {
        let patience_s = if self.is_in_window(now) { self.head.spec.timeout_s } else { WINDOW_IDLE_S };
        self.head.idle_since.is_some_and(|since| now > later(since, patience_s))
    }

    /// Halts if no turn could begin for too long. `is_held` means that it waits for another rollout.
    pub(in crate::rollouts) fn watch_for_stall(&mut self, is_held: bool, world: &World) {
        let is_idle =
            !is_held && !self.head.is_guard && !self.head.is_paused && self.active().next().is_none();
        let next = self.nodes_in(Phase::Waiting).min_by_key(|node| self.tier(node, world)).cloned();

        if let Some(node) = &next
            && is_idle
            && self.is_stalled(world.now)
        {
            let detail = self.turns.get(node).map_or("", |turn| &turn.detail);
            let why = if detail.is_empty() { "the aggregator was not running" } else { detail };
            self.halt(node, format!("its turn could not begin in time: {why}"));
        }

        if is_idle && next.is_some() && self.may_go_on(world.now) {
            self.head.idle_since.get_or_insert(world.now);
        } else {
            self.head.idle_since = None;
        }
    }
}
