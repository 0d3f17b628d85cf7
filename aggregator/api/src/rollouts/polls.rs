//! `TurnService`: takes a host's report, and gives it its next step.

use super::Rollouts;
use super::board::{Board, next_step};
use super::observe::line;
use super::rollout::GUARD_S_MAX;
use super::spec::Spec;
use super::storage::Cause;
use super::turn::Phase;
use super::world::{HostReport, World};
use crate::grpc::admin::{actor, refused};
use quorate_common::model::node::is_name;
use quorate_common::model::time::WallTime;
use quorate_proto::current::turn_service_server::TurnService;
use quorate_proto::current::{self, PollTurnRequest, PollTurnResponse, TurnStep};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError};
use tonic::{Request, Response, Status};

const BUSY_PAUSE_MS: u32 = 500;
const GUARD_PAUSE_MS: u32 = 2_000;
const IDLE_PAUSE_MS: u32 = 5_000;
/// It fits into one label.
const OUTPUT_CHARS_MAX: usize = 1_500;
const GUARD_ID_DIGITS: usize = 16;

#[tonic::async_trait]
impl TurnService for Rollouts {
    async fn poll_turn(
        &self,
        request: Request<PollTurnRequest>,
    ) -> Result<Response<PollTurnResponse>, Status> {
        let node = actor(&request)?;
        let request = request.into_inner();
        let guard = request.guard.as_ref().map(|it| read_guard(it, &node)).transpose();
        let guard = guard.map_err(Status::invalid_argument)?;

        let report = Arc::new(to_report(request, guard.as_ref().map(|(id, _)| id.clone()), self.now()));

        if let Some((id, spec)) = guard
            && report.step_id.is_empty()
            && self.board().get(&id).is_none()
        {
            let cause = Cause { actor: &node, action: "start_guard" };
            let started = self.edit(cause, |board| board.start_guard(&id, &node, spec, report.at)).await;
            started.map_err(|error| refused(&error))?.map_err(Status::resource_exhausted)?;
        }

        // Only known guards are remembered, which limits their number.
        let board = self.board();
        if report.guard.is_none() || board.turn_of(&node, report.guard.as_deref()).is_some() {
            self.record(&node, report.clone());
        }

        let mut response = respond(&board, &node, &report);
        if matches!(response.step(), TurnStep::Prepare | TurnStep::Reboot)
            && response.step_id != report.step_id
        {
            let world = self.shared.world.borrow().clone();
            response.successors = self.addresses_of(&successors(&board, &node, &world));
        }
        Ok(Response::new(response))
    }
}

impl Rollouts {
    fn addresses_of(&self, nodes: &[&str]) -> Vec<String> {
        self.maintenance.with_reports(self.roster().members(), None, |reports| {
            let addresses =
                nodes.iter().filter_map(|node| reports.get(node)).flat_map(|report| &report.addresses);
            addresses.map(ToString::to_string).collect()
        })
    }

    fn record(&self, node: &str, report: Arc<HostReport>) {
        let mut hosts = self.shared.hosts.lock().unwrap_or_else(PoisonError::into_inner);
        let last = hosts.insert((node.to_owned(), report.guard.clone()), report.clone());
        if last.is_some_and(|last| last.step_id != report.step_id || last.outcome != report.outcome) {
            self.shared.wake.notify_one();
        }
    }
}

/// The ID and the specification of a guard's rollout.
fn read_guard(guard: &current::GuardRequest, node: &str) -> Result<(String, Spec), String> {
    if guard.id.len() != GUARD_ID_DIGITS || !guard.id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(format!("field `guard.id`: expected {GUARD_ID_DIGITS} hexadecimal digits"));
    }

    let mut wanted = current::RolloutSpec::default();
    wanted.action = "guard".to_owned();
    wanted.nodes.push(node.to_owned());
    wanted.soak = guard.soak;
    wanted.timeout = guard.timeout;

    let spec = Spec::new(wanted)?;
    if spec.soak_s + spec.timeout_s > GUARD_S_MAX {
        return Err("a guard's `soak` and `timeout` may be 2 hours together: use a rollout".to_owned());
    }
    Ok((format!("guard-{}", guard.id), spec))
}

fn to_report(request: PollTurnRequest, guard: Option<String>, at: WallTime) -> HostReport {
    let output = request.output.lines().map(line).collect::<Vec<_>>().join("\n");
    let excess = output.chars().count().saturating_sub(OUTPUT_CHARS_MAX);
    HostReport {
        at,
        guard,
        outcome: request.outcome(),
        actions: request.actions.into_iter().filter(|(name, _)| is_name(name)).collect(),
        switchovers: request.switchovers,
        problem: line(&request.problem),
        step_id: request.step_id,
        output: output.chars().skip(excess).collect(),
        wants_reboot: request.wants_reboot,
        wants_finish: request.wants_finish,
    }
}

pub(super) fn respond(board: &Board, node: &str, report: &HostReport) -> PollTurnResponse {
    let is_guard = report.guard.is_some();
    let mut response = PollTurnResponse::default();
    response.pause_ms = if is_guard { GUARD_PAUSE_MS } else { IDLE_PAUSE_MS };

    let Some((rollout, turn)) = board.turn_of(node, report.guard.as_deref()) else {
        response.set_step(if is_guard { TurnStep::Dropped } else { TurnStep::Idle });
        response.detail = "the aggregator knows of no such turn".to_owned();
        return response;
    };

    response.set_step(next_step(rollout, turn, report.at));
    response.step_id = rollout.step_id(node, turn);
    response.action.clone_from(&rollout.head.spec.action);
    response.detail.clone_from(&turn.detail);
    if turn.phase.is_active() || turn.is_next && rollout.may_go_on(report.at) {
        response.pause_ms = BUSY_PAUSE_MS;
    }
    response
}

/// The other members of what a node leads, by how recently they have had a turn. Those that await one are left out.
fn successors<'a>(board: &Board, node: &str, world: &'a World) -> Vec<&'a str> {
    let mut found = BTreeSet::new();
    for peer in world.leads(node).iter().flat_map(|leadership| &leadership.members) {
        let turns = || board.all().filter_map(|rollout| rollout.turns.get(peer));
        if turns().all(|turn| turn.phase.is_over()) {
            let last_done = turns().filter(|turn| turn.phase == Phase::Done).map(|turn| turn.entered).max();
            found.insert((Reverse(last_done), peer.as_str()));
        }
    }
    found.into_iter().map(|(_, peer)| peer).collect()
}
