//! Transfers Nomad's leadership to a healthy voter.

use super::Details;
use crate::adapter::http_api::HttpApi;
use crate::adapter::switchover::{Handover, NOT_LEADER, REQUEST_TIME, Switchover, within};
use quorate_common::model::service_quorum::Peer;
use quorate_fetch::FetchError;

pub(super) const SWITCHOVER: Switchover =
    Switchover { chooses_successor: true, run: |handover| Box::pin(run(handover)) };

async fn run(handover: &Handover<'_>) -> Result<String, FetchError> {
    let Some(view) = handover.leadership().await? else { return Ok(NOT_LEADER.into()) };

    let autopilot = view.details::<Details>().ok().and_then(|details| details.autopilot);
    let healthy = autopilot.map(|autopilot| autopilot.healthy).unwrap_or_default();
    let is_eligible = |peer: &Peer| peer.id != view.id && peer.votes > 0 && healthy.contains(&peer.id);
    let successor = handover.successors(&view.members, is_eligible).await?[0];

    let path = format!("/v1/operator/raft/transfer-leadership?id={}", successor.id);
    let answer = within(REQUEST_TIME, HttpApi::post(handover.access, &path, String::new())).await?;
    answer.verify("a switchover needs a management token")?;
    handover.confirm(&view).await
}
