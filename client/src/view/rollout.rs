//! Rollouts and their plans.

use super::Stamp;
use super::wire::views;
use quorate_proto::current;

views! {
    /// A forecast of a rollout.
    struct RolloutPlan from current::RolloutPlan {
        ready: bool,
        nodes: Vec<PlannedNode>,
    }

    /// One node of a plan. Its wave is 0 if it is blocked.
    struct PlannedNode from current::PlannedNode {
        node: String,
        wave: u32,
        leads: Vec<String>,
        blockers: Vec<String>,
        notes: Vec<String>,
    }

    /// The open rollouts and then the ended ones, newest first.
    struct RolloutList from current::ListRolloutsResponse {
        rollouts: Vec<Rollout>,
    }

    /// A rollout's progress or report.
    struct Rollout from current::Rollout {
        id: String,
        action: String => |it| it.spec.clone().unwrap_or_default().action,
        window: String => |it| it.spec.clone().unwrap_or_default().window,
        repeat: bool => |it| it.spec.as_ref().is_some_and(|spec| spec.repeat),
        state: String,
        halt: String,
        started_by: String,
        start_time: Option<Stamp>,
        end_time: Option<Stamp>,
        next_time: Option<Stamp>,
        nodes_total: u32,
        nodes_done: u32,
        turns: Vec<RolloutTurn>,
    }

    /// One node's part in a rollout.
    struct RolloutTurn from current::RolloutTurn {
        node: String,
        state: String,
        detail: String,
        output: String,
        start_time: Option<Stamp>,
        end_time: Option<Stamp>,
    }
}
