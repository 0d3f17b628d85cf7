//! Makes the active Vault server step down, if a healthy voter can take over.

use super::Details;
use crate::adapter::http_api::HttpApi;
use crate::adapter::switchover::{Handover, NOT_LEADER, REQUEST_TIME, Switchover, within};
use quorate_common::model::service_quorum::Peer;
use quorate_fetch::FetchError;

pub(super) const SWITCHOVER: Switchover =
    Switchover { chooses_successor: false, run: |handover| Box::pin(run(handover)) };

async fn run(handover: &Handover<'_>) -> Result<String, FetchError> {
    let Some(view) = handover.leadership().await? else { return Ok(NOT_LEADER.into()) };

    let autopilot = view.details::<Details>().ok().and_then(|details| details.autopilot);
    let healthy = autopilot.map(|autopilot| autopilot.healthy).unwrap_or_default();
    let is_eligible = |peer: &Peer| peer.id != view.id && peer.votes > 0 && healthy.contains(&peer.id);
    handover.successors(&view.members, is_eligible).await?;

    let answer =
        within(REQUEST_TIME, HttpApi::post(handover.access, "/v1/sys/step-down", String::new())).await?;
    answer.verify("a switchover needs a token with update and sudo on sys/step-down")?;
    handover.confirm(&view).await
}
