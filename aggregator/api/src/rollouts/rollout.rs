//! One rollout, and what operators do to it. A guard's turn is a rollout of one node. Pure.

mod progress;

use super::spec::Spec;
use super::turn::{Phase, Turn, Work};
use super::world::{HostReport, Rank, World, later};
use quorate_common::model::time::WallTime;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The longest turn that a node can take by itself, and the time in a day after which it gets no other.
pub(super) const GUARD_S_MAX: u32 = 2 * 3600;
/// A halt marks the turns that it holds in each round, and no round takes this long.
const HELD_S: u32 = 60;

#[derive(Clone, Debug, Default)]
pub(super) struct Rollout {
    pub id: String,
    pub head: Head,
    /// By node.
    pub turns: BTreeMap<String, Turn>,
}

/// What is stored of a rollout besides its turns.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Head {
    pub spec: Spec,
    pub is_guard: bool,
    pub started_by: String,
    pub started: WallTime,
    pub ended: Option<WallTime>,
    /// Its nodes are selected when its first window after this time opens; `None` once they are.
    pub selects_after: Option<WallTime>,
    /// Since when it has been free to begin a turn, and has begun or ended none.
    pub idle_since: Option<WallTime>,
    /// Older alerts do not count as new.
    pub resumed: WallTime,
    pub is_paused: bool,
    pub is_cancelled: bool,
    pub halt: Option<Halt>,
}

/// Why a rollout waits for a person. It does not change until then, so that it is one alert.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Halt {
    /// Empty if no node is the cause.
    pub node: String,
    pub reason: String,
    pub output: String,
}

impl std::fmt::Display for Halt {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.node.is_empty() {
            f.write_str(&self.reason)
        } else {
            write!(f, "{}: {}", self.node, self.reason)
        }
    }
}

impl Rollout {
    pub(super) fn new(id: String, spec: Spec, started_by: &str, now: WallTime) -> Rollout {
        let started_by = started_by.to_owned();
        let head = Head { spec, started_by, started: now, selects_after: Some(now), ..Head::default() };
        Rollout { id, head, turns: BTreeMap::new() }
    }

    pub(super) fn select(&mut self, nodes: impl IntoIterator<Item = String>) {
        self.turns = nodes.into_iter().map(|node| (node, Turn::default())).collect();
        self.head.selects_after = None;
    }

    pub(super) fn state(&self, now: WallTime) -> &'static str {
        let head = &self.head;
        if head.ended.is_some() {
            if head.is_cancelled { "cancelled" } else { "finished" }
        } else if head.halt.is_some() {
            "halted"
        } else if head.is_cancelled {
            "cancelling"
        } else if head.is_paused {
            "paused"
        } else if self.is_in_window(now) || self.active().next().is_some() {
            "running"
        } else {
            "scheduled"
        }
    }

    pub(super) fn is_in_window(&self, now: WallTime) -> bool {
        let is_open = self.head.spec.schedule().is_ok_and(|window| window.is_none_or(|it| it.is_open(now)));
        is_open && self.head.selects_after.is_none_or(|after| now >= after)
    }

    /// Whether nothing about the rollout itself keeps a turn from beginning.
    pub(super) fn may_go_on(&self, now: WallTime) -> bool {
        let head = &self.head;
        head.halt.is_none() && !head.is_paused && !head.is_cancelled && self.is_in_window(now)
    }

    pub(super) fn active(&self) -> impl Iterator<Item = (&String, &Turn)> {
        self.turns.iter().filter(|(_, turn)| turn.phase.is_active())
    }

    pub(super) fn nodes_in(&self, phase: Phase) -> impl Iterator<Item = &String> {
        self.turns.iter().filter(move |(_, turn)| turn.phase == phase).map(|(node, _)| node)
    }

    /// The time keeps a step of a restored backup from being taken for one that the host has had.
    pub(super) fn step_id(&self, node: &str, turn: &Turn) -> String {
        format!("{}/{node}/{}/{}", self.id, turn.step, turn.entered.as_millis())
    }

    /// The last poll of the service or guard that takes this rollout's steps on a node.
    pub(super) fn host<'a>(&self, node: &str, world: &'a World) -> Option<&'a HostReport> {
        let guard = self.head.is_guard.then(|| self.id.clone());
        world.hosts.get(&(node.to_owned(), guard)).map(AsRef::as_ref)
    }

    /// The waiting nodes of the lowest tier go next. One that is tried again comes before all others.
    pub(super) fn tier(&self, node: &str, world: &World) -> Option<Rank> {
        let is_retried = self.turns.get(node).is_some_and(Turn::stays_prepared);
        if is_retried { None } else { Some(world.rank(node)) }
    }

    /// Keeps an earlier halt.
    pub(super) fn halt(&mut self, node: &str, reason: String) {
        let output = self.turns.get(node).map(|turn| turn.output.clone()).unwrap_or_default();
        self.head.halt.get_or_insert(Halt { node: node.to_owned(), reason, output });
    }

    /// Tries the failed nodes again from the step that is missing, or skips the nodes that have halted it.
    pub(super) fn resume(&mut self, skips: bool, user: &str, now: WallTime) {
        self.head.is_paused = false;
        let Some(halt) = self.head.halt.take() else { return };
        self.head.resumed = now;
        self.head.idle_since = None;

        // A guard has ended with its failure, so only the proof can be repeated.
        let is_guard = self.head.is_guard;
        for (node, turn) in &mut self.turns {
            let is_failed = turn.phase == Phase::Failed;
            if !is_failed && (*node != halt.node || !skips) {
                continue;
            }

            let phase = match turn.work {
                _ if skips => Phase::Skipped,
                Work::Untouched if is_guard || self.head.is_cancelled => Phase::Skipped,
                Work::Ended => Phase::Return,
                _ if is_guard || self.head.is_cancelled => Phase::Return,
                Work::Rebooting => Phase::Reboot,
                Work::Untouched | Work::Begun => Phase::Waiting,
            };

            // A second skip gives up on its hooks.
            turn.is_prepared &= turn.phase != Phase::Skipped;
            turn.is_abandoned |= phase == Phase::Return && turn.work != Work::Ended;
            let detail =
                if phase == Phase::Skipped { format!("by {user}: {}", turn.detail) } else { String::new() };
            turn.end(phase, detail, now);
        }
    }

    pub(super) fn cancel(&mut self, user: &str, now: WallTime) {
        self.head.is_cancelled = true;
        self.head.is_paused = false;
        self.head.selects_after = None;
        self.head.halt = None;
        self.head.resumed = now;

        for turn in self.turns.values_mut().filter(|turn| !turn.phase.is_over()) {
            let is_held = turn.phase.needs_permit() && !turn.is_taken && now < later(turn.held, HELD_S);
            if is_held && turn.work != Work::Untouched {
                turn.is_abandoned = true;
                turn.enter(Phase::Return, now);
            } else if turn.phase == Phase::Failed {
                turn.end(Phase::Skipped, format!("cancelled by {user}: {}", turn.detail), now);
            } else if turn.work == Work::Untouched || matches!(turn.phase, Phase::Waiting | Phase::Prepare) {
                turn.end(Phase::Skipped, format!("cancelled by {user}"), now);
            }
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        let are_all_over = self.turns.values().all(|turn| turn.phase.is_over() && !turn.is_out());
        are_all_over && self.head.selects_after.is_none() && self.head.halt.is_none()
    }

    /// The run in the next window. That of `ID` is `ID.2`.
    pub(super) fn repetition(&self, now: WallTime) -> Option<Rollout> {
        let head = &self.head;
        if !head.spec.repeat || head.is_cancelled {
            return None;
        }

        let (series, number) = self.id.split_once('.').unwrap_or((&self.id, "1"));
        let id = format!("{series}.{}", number.parse::<u64>().ok()? + 1);
        let mut next = Rollout::new(id, head.spec.clone(), &head.started_by, now);
        next.head.is_paused = head.is_paused;

        let window = head.spec.schedule().ok()??.next(now, 1).pop()?;
        next.head.selects_after = Some(if window.from <= now { window.until } else { now });
        Some(next)
    }
}
