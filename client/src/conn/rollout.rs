//! Requests about rollouts.

use super::{CallError, Connection, MESSAGE_BYTES_MAX};
use crate::view::{Rollout, RolloutList, RolloutPlan};
use quorate_proto::current::{self, rollout_service_client::RolloutServiceClient};
use tonic::transport::Channel;

pub(crate) use quorate_proto::current::RolloutSpec;

impl Connection {
    pub(crate) async fn plan_rollout(&self, spec: RolloutSpec) -> Result<RolloutPlan, CallError> {
        let mut request = current::PlanRolloutRequest::default();
        request.spec = Some(spec);

        let patient = self.with_time_for_gates();
        let answer = patient
            .call("plan the rollout", self.rollout_service().plan_rollout(patient.request(request)))
            .await;
        Ok(answer.map_err(advise)?.plan.unwrap_or_default().into())
    }

    /// The rollout is `None` if the plan has kept it from starting.
    pub(crate) async fn start_rollout(
        &self,
        spec: RolloutSpec,
        allow_blocked: bool,
    ) -> Result<(RolloutPlan, Option<Rollout>), CallError> {
        let mut request = current::StartRolloutRequest::default();
        request.spec = Some(spec);
        request.allow_blocked = allow_blocked;

        let patient = self.with_time_for_gates();
        let answer = patient
            .call("start the rollout", self.rollout_service().start_rollout(patient.request(request)))
            .await;
        let answer = answer.map_err(advise)?;
        Ok((answer.plan.unwrap_or_default().into(), answer.rollout.map(Into::into)))
    }

    pub(crate) async fn rollouts(&self) -> Result<RolloutList, CallError> {
        let request = self.request(current::ListRolloutsRequest::default());
        let answer = self.call("list the rollouts", self.rollout_service().list_rollouts(request)).await;
        Ok(answer.map_err(advise)?.into())
    }

    pub(crate) async fn get_rollout(&self, id: String) -> Result<Rollout, CallError> {
        let mut request = current::GetRolloutRequest::default();
        request.id = id;
        let request = self.request(request);
        let answer = self.call("get the rollout", self.rollout_service().get_rollout(request)).await;
        Ok(answer.map_err(advise)?.rollout.unwrap_or_default().into())
    }

    pub(crate) async fn pause_rollout(&self, id: String) -> Result<Rollout, CallError> {
        let mut request = current::PauseRolloutRequest::default();
        request.id = id;
        let request = self.request(request);
        let answer = self.call("pause the rollout", self.rollout_service().pause_rollout(request)).await;
        Ok(answer.map_err(advise)?.rollout.unwrap_or_default().into())
    }

    pub(crate) async fn resume_rollout(&self, id: String, skip: bool) -> Result<Rollout, CallError> {
        let mut request = current::ResumeRolloutRequest::default();
        request.id = id;
        request.skip = skip;
        let request = self.request(request);
        let answer = self.call("resume the rollout", self.rollout_service().resume_rollout(request)).await;
        Ok(answer.map_err(advise)?.rollout.unwrap_or_default().into())
    }

    pub(crate) async fn cancel_rollout(&self, id: String) -> Result<Rollout, CallError> {
        let mut request = current::CancelRolloutRequest::default();
        request.id = id;
        let request = self.request(request);
        let answer = self.call("cancel the rollout", self.rollout_service().cancel_rollout(request)).await;
        Ok(answer.map_err(advise)?.rollout.unwrap_or_default().into())
    }

    fn rollout_service(&self) -> RolloutServiceClient<Channel> {
        RolloutServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}

fn advise(error: CallError) -> CallError {
    error.advise_upgrade("`quorate rollout`")
}
