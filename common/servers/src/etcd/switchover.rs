//! Moves etcd's leader to a voter that it is connected to.

use super::api::Client;
use crate::adapter::access::unreadable;
use crate::adapter::switchover::{Handover, NOT_LEADER, REQUEST_TIME, Switchover, within};
use quorate_common::model::service_quorum::Peer;
use quorate_fetch::{FetchError, Trace};

pub(super) const SWITCHOVER: Switchover =
    Switchover { chooses_successor: true, run: |handover| Box::pin(run(handover)) };

async fn run(handover: &Handover<'_>) -> Result<String, FetchError> {
    let Some(view) = handover.leadership().await? else { return Ok(NOT_LEADER.into()) };

    let is_eligible =
        |peer: &Peer| peer.id != view.id && peer.votes > 0 && !view.unreachable.contains(&peer.id);
    let successor = handover.successors(&view.members, is_eligible).await?[0];
    let id = u64::from_str_radix(&successor.id, 16).map_err(|error| unreadable("MemberList", error))?;

    let request = async {
        let mut client = Client::connect(handover.access, &mut Trace::default()).await?;
        client.log_in(handover.access).await?;
        client.move_leader(id).await
    };
    within(REQUEST_TIME, request).await?;
    handover.confirm(&view).await
}
