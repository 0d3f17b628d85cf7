//! Makes a MongoDB primary step down. It refuses unless an electable secondary catches up.

use super::bson::Argument::Number;
use super::connection::Connection;
use super::read::log_in;
use crate::adapter::access::Access;
use crate::adapter::switchover::{
    Handover, NOT_LEADER, REQUEST_TIME, Switchover, failure, not_moved, poll, within,
};
use crate::reason;
use quorate_fetch::{FetchError, Trace};
use serde_json::Value;

pub(super) const SWITCHOVER: Switchover =
    Switchover { chooses_successor: false, run: |handover| Box::pin(run(handover)) };

/// The shell's default. Afterwards, a member with the highest priority takes the lead back.
const UNELECTABLE_SECONDS: i32 = 60;

async fn run(handover: &Handover<'_>) -> Result<String, FetchError> {
    let Some(view) = handover.leadership().await? else { return Ok(NOT_LEADER.into()) };
    let access = handover.access;

    command(access, "replSetStepDown", UNELECTABLE_SECONDS).await.map_err(|error| match error.reason {
        reason::AUTH => failure("replSetStepDown is denied: a switchover needs the role clusterManager"),
        _ => failure(format!("{}: see `rs.status()`", error.message)),
    })?;

    let commit = poll(REQUEST_TIME * 2, || async {
        let status = command(access, "replSetGetStatus", 1).await?;
        let committed_term = status["optimes"]["lastCommittedOpTime"]["t"].as_u64();
        if committed_term > Some(view.term) { Ok(()) } else { Err(not_moved()) }
    });
    if let Err(error) = commit.await {
        // Lets the old primary be elected again.
        command(access, "replSetFreeze", 0).await?;
        return Err(error);
    }
    handover.confirm(&view).await
}

async fn command(access: &Access, name: &str, value: i32) -> Result<Value, FetchError> {
    let request = async {
        let mut connection = Connection(access.connect(None, &mut Trace::default()).await?);
        log_in(&mut connection, access).await?;
        connection.run_with(name, Number(value), &[]).await
    };
    within(REQUEST_TIME, request).await
}
