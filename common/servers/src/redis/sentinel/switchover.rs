//! Finds the masters on this host, and makes Sentinel prefer a successor for each.

use super::failover::{Failover, instances};
use super::read::{peer, select};
use crate::adapter::access::Access;
use crate::adapter::switchover::{Handover, Place, REQUEST_TIME, Switchover, failure, not_moved, poll};
use crate::reason;
use crate::redis::server::Fields;
use crate::redis::session::Session;
use futures_util::future::join_all;
use quorate_common::model::service_quorum::Peer;
use quorate_fetch::FetchError;

pub(super) const SWITCHOVER: Switchover =
    Switchover { chooses_successor: true, run: |handover| Box::pin(run(handover)) };

const LOGIN: &str = "`?redis_password_file=FILE` in the URL gives the servers their own password";
const PRIORITY: &str = "replica-priority";

async fn run(handover: &Handover<'_>) -> Result<String, FetchError> {
    let servers = server_access(handover.access)?;
    let mut masters = instances(handover.access, &["SENTINEL", "MASTERS"]).await?;
    let name = handover.access.endpoint.path();
    if !name.is_empty() {
        masters = vec![select(masters, &name)?];
    }

    let mut moves = Vec::new();
    for master in &masters {
        if handover.place(master.text("ip")).await? == Place::Here {
            moves.push(move_master(handover, &servers, master));
        }
    }
    if moves.is_empty() {
        return Ok("no master is on this host".into());
    }

    let lines: Result<Vec<String>, FetchError> = join_all(moves).await.into_iter().collect();
    lines.map(|lines| lines.join("; ")).map_err(|error| match error.reason {
        reason::AUTH => failure(format!("{}; {LOGIN}", error.message)),
        _ => error,
    })
}

/// The servers have the Sentinel's login, unless the URL's query gives them their own.
fn server_access(sentinel: &Access) -> Result<Access, FetchError> {
    let mut access = sentinel.clone();
    if sentinel.endpoint.url.query().is_some() {
        access.options.username = Some(String::new());
    }

    for (key, value) in sentinel.endpoint.url.query_pairs() {
        match &*key {
            "redis_username" => access.options.username = Some(value.into_owned()),
            "redis_password_file" => {
                access.options.password = None;
                access.options.password_file = Some(value.into_owned().into());
            }
            _ => {
                return Err(failure("the URL's query takes only `redis_username` and `redis_password_file`"));
            }
        }
    }
    Ok(access)
}

async fn move_master(
    handover: &Handover<'_>,
    servers: &Access,
    master: &Fields,
) -> Result<String, FetchError> {
    let name = master.text("name");
    let failover = Failover { sentinel: handover.access, servers, name };
    let candidates = failover.candidates().await?;
    let best = handover.successors(&candidates, |_| true).await?[0];

    let best_place = handover.place(&best.host).await?;
    let mut has_worse = false;
    for candidate in &candidates {
        let place = handover.place(&candidate.host).await?;
        has_worse |= place > best_place && place >= Place::Elsewhere;
    }

    let old = peer(master);
    let change = async {
        let new = failover.run(&old).await?;
        if handover.place(&new.host).await? == Place::Here {
            return Err(failure(format!(
                "Sentinel promoted {} on this host: raise its {PRIORITY}",
                new.name
            )));
        }
        Ok(format!("the master {name} moved from {} to {}", old.name, new.name))
    };
    if has_worse { run_preferring(&failover, best, change).await } else { change.await }
}

/// Sentinel takes no successor as an argument, so this one has the best priority during the change.
async fn run_preferring(
    failover: &Failover<'_>,
    successor: &Peer,
    change: impl Future<Output = Result<String, FetchError>>,
) -> Result<String, FetchError> {
    let session = || Session::new(failover.servers.at(successor));
    let priority = session().replication().await?.number::<u32>("slave_priority")?.to_string();
    session().run(&["CONFIG", "SET", PRIORITY, "1"]).await?;

    // Sentinel reads it every 10 s. If it has not, it chooses by itself.
    let noticed = poll(REQUEST_TIME, || async {
        let is_updated =
            |replica: &Fields| replica.address() == successor.name && replica.text("slave-priority") == "1";
        if failover.replicas().await?.iter().any(is_updated) { Ok(()) } else { Err(not_moved()) }
    });
    noticed.await.ok();
    let outcome = change.await;

    if session().run(&["CONFIG", "SET", PRIORITY, &priority]).await.is_err() {
        let note = format!("; failed to restore the {PRIORITY} of {}: set it to {priority}", successor.name);
        return match outcome {
            Ok(line) => Ok(line + &note),
            Err(error) => Err(FetchError { reason: error.reason, message: error.message + &note }),
        };
    }

    // Sentinel has saved the temporary priority, unless the server has no file that it can write.
    session().run(&["CONFIG", "REWRITE"]).await.ok();
    outcome
}
