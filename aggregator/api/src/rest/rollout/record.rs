//! The JSON forms of rollouts.

use crate::http::envelope::Failure;
use crate::rest::bridge::{duration, non_empty, rfc3339};
use quorate_proto::current;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What a rollout does, where and when. A node must match each selector that is set.
#[derive(Default, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RolloutSpecRecord {
    /// `reboot`, `upgrade`, or the name of an action in the hosts' own files.
    action: String,
    clusters: Vec<String>,
    labels: BTreeMap<String, String>,
    nodes: Vec<String>,
    /// Must be set to select all nodes.
    all: bool,
    /// The most nodes that are out at once; 0 means 1.
    limit: u32,
    /// How long a returned node must work without a new alert. Default: `30s`.
    soak: Option<String>,
    /// The limit on each step, and on a wait without progress. Default: `20m`.
    timeout: Option<String>,
    /// Leaves out the nodes on which nothing is due.
    only_due: bool,
    /// When turns may begin, such as `sat,sun 02:00-05:00 Europe/Berlin`. Empty for always.
    window: String,
    /// Runs again in each window, for whatever is due.
    repeat: bool,
}

/// A forecast. The rollout decides again before each turn.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct RolloutPlanRecord {
    /// Whether no node is blocked.
    ready: bool,
    /// In the rollout's order.
    nodes: Vec<PlannedNodeRecord>,
}

/// One node of a plan.
#[derive(Serialize, utoipa::ToSchema)]
struct PlannedNodeRecord {
    node: String,
    /// From 1. It is 0 if the node is blocked.
    wave: u32,
    /// The quorums that it leads.
    leads: Vec<String>,
    blockers: Vec<String>,
    notes: Vec<String>,
}

/// The result of a start.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct RolloutStart {
    pub plan: RolloutPlanRecord,
    /// Null if the plan has kept it from starting.
    pub rollout: Option<RolloutRecord>,
}

/// The rollouts of this aggregator.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct RolloutList {
    pub rollouts: Vec<RolloutRecord>,
}

/// A rollout's progress or report.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct RolloutRecord {
    id: String,
    spec: RolloutSpecRecord,
    /// `scheduled`, `running`, `paused`, `halted`, `finished`, `cancelling` or `cancelled`.
    state: String,
    /// Why it has halted.
    halt: Option<String>,
    /// A user, or the node of a guard.
    started_by: String,
    start_time: Option<String>,
    end_time: Option<String>,
    /// When its window opens next.
    next_time: Option<String>,
    nodes_total: u32,
    nodes_done: u32,
    turns: Vec<RolloutTurnRecord>,
}

/// One node's part in a rollout.
#[derive(Serialize, utoipa::ToSchema)]
struct RolloutTurnRecord {
    node: String,
    /// `waiting`, `prepare`, `run`, `reboot`, `return`, `finish`, `soak`, `done`, `skipped` or `failed`.
    state: String,
    /// What it waits for, or how it has ended.
    detail: String,
    /// The end of what its steps have printed.
    output: String,
    start_time: Option<String>,
    end_time: Option<String>,
}

impl RolloutSpecRecord {
    pub(super) fn into_wire(self) -> Result<current::RolloutSpec, Failure> {
        let mut spec = current::RolloutSpec::default();
        spec.action = self.action;
        spec.clusters = self.clusters;
        spec.labels.extend(self.labels);
        spec.nodes = self.nodes;
        spec.all = self.all;

        spec.limit = self.limit;
        spec.soak = duration("soak", self.soak)?;
        spec.timeout = duration("timeout", self.timeout)?;
        spec.only_due = self.only_due;
        spec.window = self.window;
        spec.repeat = self.repeat;
        Ok(spec)
    }
}

impl From<current::RolloutSpec> for RolloutSpecRecord {
    fn from(spec: current::RolloutSpec) -> RolloutSpecRecord {
        let current::RolloutSpec { action, clusters, nodes, all, limit, only_due, window, repeat, .. } = spec;
        let labels = spec.labels.into_iter().collect();
        let soak = spec.soak.map(|it| format!("{}s", it.seconds));
        let timeout = spec.timeout.map(|it| format!("{}s", it.seconds));
        RolloutSpecRecord {
            action,
            clusters,
            labels,
            nodes,
            all,
            limit,
            soak,
            timeout,
            only_due,
            window,
            repeat,
        }
    }
}

impl From<current::RolloutPlan> for RolloutPlanRecord {
    fn from(plan: current::RolloutPlan) -> RolloutPlanRecord {
        let record = |planned: current::PlannedNode| {
            let current::PlannedNode { node, wave, leads, blockers, notes, .. } = planned;
            PlannedNodeRecord { node, wave, leads, blockers, notes }
        };
        RolloutPlanRecord { ready: plan.ready, nodes: plan.nodes.into_iter().map(record).collect() }
    }
}

impl From<current::Rollout> for RolloutRecord {
    fn from(rollout: current::Rollout) -> RolloutRecord {
        let record = |turn: current::RolloutTurn| RolloutTurnRecord {
            node: turn.node,
            state: turn.state,
            detail: turn.detail,
            output: turn.output,
            start_time: rfc3339(turn.start_time),
            end_time: rfc3339(turn.end_time),
        };

        RolloutRecord {
            id: rollout.id,
            spec: rollout.spec.unwrap_or_default().into(),
            state: rollout.state,
            halt: non_empty(rollout.halt),
            started_by: rollout.started_by,
            start_time: rfc3339(rollout.start_time),
            end_time: rfc3339(rollout.end_time),
            next_time: rfc3339(rollout.next_time),
            nodes_total: rollout.nodes_total,
            nodes_done: rollout.nodes_done,
            turns: rollout.turns.into_iter().map(record).collect(),
        }
    }
}
