//! `RolloutService`: what operators do to rollouts.

use super::Rollouts;
use super::board::Board;
use super::rollout::Rollout;
use super::spec::Spec;
use super::storage::Cause;
use super::turn::{Phase, Turn};
use crate::grpc::admin::{actor, refused};
use quorate_common::model::time::WallTime;
use quorate_proto::convert::timestamp;
use quorate_proto::current;
use quorate_proto::current::rollout_service_server::RolloutService;
use std::hash::{BuildHasher, RandomState};
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl RolloutService for Rollouts {
    async fn plan_rollout(
        &self,
        request: Request<current::PlanRolloutRequest>,
    ) -> Result<Response<current::PlanRolloutResponse>, Status> {
        let spec =
            Spec::new(request.into_inner().spec.unwrap_or_default()).map_err(Status::invalid_argument)?;
        let mut response = current::PlanRolloutResponse::default();
        response.plan = Some(self.plan(&spec).await?);
        Ok(Response::new(response))
    }

    async fn start_rollout(
        &self,
        request: Request<current::StartRolloutRequest>,
    ) -> Result<Response<current::StartRolloutResponse>, Status> {
        let user = actor(&request)?;
        let request = request.into_inner();
        let spec = Spec::new(request.spec.unwrap_or_default()).map_err(Status::invalid_argument)?;
        self.board().check_new(&spec).map_err(Status::failed_precondition)?;

        let mut response = current::StartRolloutResponse::default();
        let plan = response.plan.insert(self.plan(&spec).await?);
        if !plan.ready && !request.allow_blocked {
            return Ok(Response::new(response));
        }

        let now = self.now();
        let id = format!("{:08x}", RandomState::new().hash_one(now.0) >> 32);
        let mut rollout = Rollout::new(id.clone(), spec, &user, now);
        if rollout.head.spec.window.is_empty() {
            rollout.select(plan.nodes.iter().map(|node| node.node.clone()));
        }

        let start = |board: &mut Board| board.start(rollout).map_err(Status::failed_precondition);
        response.rollout =
            Some(self.command(Cause { actor: &user, action: "start_rollout" }, &id, start).await?);
        Ok(Response::new(response))
    }

    async fn list_rollouts(
        &self,
        _: Request<current::ListRolloutsRequest>,
    ) -> Result<Response<current::ListRolloutsResponse>, Status> {
        let mut response = current::ListRolloutsResponse::default();
        response.rollouts = self.board().all().map(|rollout| summary(rollout, self.now())).collect();
        Ok(Response::new(response))
    }

    async fn get_rollout(
        &self,
        request: Request<current::GetRolloutRequest>,
    ) -> Result<Response<current::GetRolloutResponse>, Status> {
        let mut response = current::GetRolloutResponse::default();
        response.rollout = Some(self.report(&request.get_ref().id)?);
        Ok(Response::new(response))
    }

    async fn pause_rollout(
        &self,
        request: Request<current::PauseRolloutRequest>,
    ) -> Result<Response<current::PauseRolloutResponse>, Status> {
        let user = actor(&request)?;
        let id = &request.get_ref().id;
        let pause = |board: &mut Board| open(board, id).map(|rollout| rollout.head.is_paused = true);

        let mut response = current::PauseRolloutResponse::default();
        response.rollout =
            Some(self.command(Cause { actor: &user, action: "pause_rollout" }, id, pause).await?);
        Ok(Response::new(response))
    }

    async fn resume_rollout(
        &self,
        request: Request<current::ResumeRolloutRequest>,
    ) -> Result<Response<current::ResumeRolloutResponse>, Status> {
        let user = actor(&request)?;
        let current::ResumeRolloutRequest { id, skip, .. } = request.get_ref();
        let resume =
            |board: &mut Board| open(board, id).map(|rollout| rollout.resume(*skip, &user, self.now()));

        let mut response = current::ResumeRolloutResponse::default();
        response.rollout =
            Some(self.command(Cause { actor: &user, action: "resume_rollout" }, id, resume).await?);
        Ok(Response::new(response))
    }

    async fn cancel_rollout(
        &self,
        request: Request<current::CancelRolloutRequest>,
    ) -> Result<Response<current::CancelRolloutResponse>, Status> {
        let user = actor(&request)?;
        let id = &request.get_ref().id;
        let world = self.shared.world.borrow().clone();
        let cancel = |board: &mut Board| {
            open(board, id)?;
            board.cancel(id, &user, &world, self.now());
            Ok(())
        };

        let mut response = current::CancelRolloutResponse::default();
        response.rollout =
            Some(self.command(Cause { actor: &user, action: "cancel_rollout" }, id, cancel).await?);
        Ok(Response::new(response))
    }
}

impl Rollouts {
    /// Applies an operator's change, and returns the rollout as it is then.
    async fn command(
        &self,
        cause: Cause<'_>,
        id: &str,
        change: impl FnOnce(&mut Board) -> Result<(), Status>,
    ) -> Result<current::Rollout, Status> {
        let edited = self.edit(cause, |board| change(board).map(|()| board.close_complete(self.now()))).await;
        edited.map_err(|error| refused(&error))??;

        self.shared.wake.notify_one();
        self.report(id)
    }

    fn report(&self, id: &str) -> Result<current::Rollout, Status> {
        let board = self.board();
        let rollout = board.get(id).ok_or_else(|| unknown(id))?;
        let world = self.shared.world.borrow().clone();

        let mut turns: Vec<(&String, &Turn)> = rollout.turns.iter().collect();
        turns.sort_by_cached_key(|(node, turn)| {
            (turn.began.is_none(), turn.began, world.rank(node), world.zone(node))
        });

        let mut message = summary(rollout, self.now());
        message.turns = turns.into_iter().map(|(node, turn)| turn_message(node, turn)).collect();
        Ok(message)
    }
}

fn open<'a>(board: &'a mut Board, id: &str) -> Result<&'a mut Rollout, Status> {
    board.get(id).ok_or_else(|| unknown(id))?;
    let ended = || Status::failed_precondition(format!("rollout {id} has ended: see `quorate rollout list`"));
    board.open_mut(id).ok_or_else(ended)
}

fn unknown(id: &str) -> Status {
    Status::not_found(format!("rollout `{id:.80}` is not known: see `quorate rollout list`"))
}

fn summary(rollout: &Rollout, now: WallTime) -> current::Rollout {
    let head = &rollout.head;
    let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    let mut message = current::Rollout::default();
    message.id.clone_from(&rollout.id);
    message.spec = Some(head.spec.to_wire());
    message.state = rollout.state(now).to_owned();
    message.halt = head.halt.as_ref().map(ToString::to_string).unwrap_or_default();

    message.started_by.clone_from(&head.started_by);
    message.start_time = Some(timestamp(head.started));
    message.end_time = head.ended.map(timestamp);
    message.nodes_total = count(rollout.turns.len());
    message.nodes_done = count(rollout.nodes_in(Phase::Done).count());

    if let Ok(Some(window)) = head.spec.schedule()
        && head.ended.is_none()
        && !rollout.is_in_window(now)
    {
        let after = head.selects_after.unwrap_or(now).max(now);
        message.next_time = window.next(after, 1).first().map(|next| timestamp(next.from));
    }
    message
}

fn turn_message(node: &str, turn: &Turn) -> current::RolloutTurn {
    let mut message = current::RolloutTurn::default();
    message.node = node.to_owned();
    message.state = turn.phase.as_str().to_owned();
    message.detail.clone_from(&turn.detail);
    if turn.phase == Phase::Skipped && turn.wants_finish {
        message.detail.push_str("; its `after` hooks have not run (for a guard, run `guard --end` there)");
    }
    message.output.clone_from(&turn.output);
    message.start_time = turn.began.map(timestamp);
    message.end_time = turn.phase.is_over().then(|| timestamp(turn.entered));
    message
}
