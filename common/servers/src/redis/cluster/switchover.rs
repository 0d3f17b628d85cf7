//! Lets a replica replace its master. `CLUSTER FAILOVER` itself pauses writes until the replica has them all.

use super::Details;
use crate::adapter::switchover::{Handover, NOT_LEADER, REQUEST_TIME, Switchover, moved, not_moved, poll};
use crate::redis::session::Session;
use quorate_common::model::service_quorum::Peer;
use quorate_fetch::FetchError;

pub(super) const SWITCHOVER: Switchover =
    Switchover { chooses_successor: true, run: |handover| Box::pin(run(handover)) };

async fn run(handover: &Handover<'_>) -> Result<String, FetchError> {
    handover.verify_local().await?;
    let view = handover.view().await?;
    if !view.members.iter().any(|peer| peer.id == view.id && peer.votes > 0) {
        return Ok(NOT_LEADER.into());
    }

    let replicas =
        Session::new(handover.access.clone()).run(&["CLUSTER", "REPLICAS", &view.id]).await?.concat();
    let is_eligible = |peer: &Peer| {
        let is_candidate =
            replicas.iter().any(|line| line.starts_with(&peer.id) && !line.contains("nofailover"));
        is_candidate && !view.unreachable.contains(&peer.id)
    };
    let successor = handover.successors(&view.members, is_eligible).await?[0];
    Session::new(handover.access.at(successor)).run(&["CLUSTER", "FAILOVER"]).await?;

    let master = poll(REQUEST_TIME, || async {
        let after = handover.view().await?;
        match after.details() {
            Ok(Details { master: Some(master), .. }) if after.side.is_some() => Ok(master),
            _ => Err(not_moved()),
        }
    });
    Ok(moved(&view, &master.await?))
}
