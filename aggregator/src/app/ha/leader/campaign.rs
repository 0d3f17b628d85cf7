//! Polls the lease until this aggregator has taken it.

use super::connection::LeaseConnection;
use super::now;
use quorate_common::model::time::BootTime;
use quorate_common::systemd::Pulse;
use quorate_db::election::{Candidate, Claim, POLL_EVERY};
use std::time::Duration;
use tokio::sync::watch;

const ANNOUNCE_EVERY: Duration = Duration::from_secs(1);

/// What a waiting aggregator shows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct StandbyStatus {
    /// For systemd and HTTP.
    pub(super) text: String,
    /// It has seen a running leader. Until then, it may be waiting for the lease of its own crashed process.
    pub(super) is_standby: bool,
    /// The leader is about to release the lease.
    pub(super) is_handover: bool,
}

/// A lease that was just taken.
pub(super) struct Elected {
    pub(super) connection: LeaseConnection,
    pub(super) claim: Claim,
    /// When the statement that took it began.
    pub(super) began: BootTime,
}

/// Waits for the lease. A standby beats `pulse` with every attempt.
pub(super) async fn run(
    mut connection: LeaseConnection,
    name: String,
    status: watch::Sender<StandbyStatus>,
    pulse: Pulse,
) -> Elected {
    let (mut candidate, mut announced) = (Candidate::new(connection.timing), BootTime::default());
    loop {
        let polled = poll(&mut connection, &mut candidate, &name, &mut announced).await;
        let error = match polled {
            Ok(Some((claim, began))) => return Elected { connection, claim, began },
            Ok(None) => None,
            Err(error) => {
                candidate.fail();
                Some(error)
            }
        };
        let new = describe(&candidate);
        if status.borrow().text != new.text {
            match error {
                Some(error) => tracing::warn!(class = "failure", error, "{}", new.text),
                None => tracing::info!(class = "action", "{}", new.text),
            }
        }
        status.send_if_modified(|old| std::mem::replace(old, new.clone()) != new);
        if new.is_standby {
            pulse.beat();
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

async fn poll(
    connection: &mut LeaseConnection,
    candidate: &mut Candidate,
    name: &str,
    announced: &mut BootTime,
) -> Result<Option<(Claim, BootTime)>, String> {
    let lease = connection.run(|client| Box::pin(client.read())).await?;
    let (name, duration) = (name.to_owned(), connection.timing.lease);
    if let Some(claim) = candidate.observe(lease, now()) {
        let began = now();
        let term = connection.run(move |client| {
            Box::pin(async move { client.acquire(claim.previous_term, &name, duration).await })
        });
        return Ok(term.await?.map(|_| (claim, began)));
    }
    // As a write, this also fails when the database only serves reads, and the leader cannot renew.
    if candidate.has_seen_leader() && now().since(*announced) >= ANNOUNCE_EVERY {
        connection.run(move |client| Box::pin(async move { client.announce_standby(&name).await })).await?;
        *announced = now();
    }
    Ok(None)
}

fn describe(candidate: &Candidate) -> StandbyStatus {
    let (lease, is_standby) = (candidate.lease(), candidate.has_seen_leader());
    let text = match lease {
        None => "standby: PostgreSQL is unavailable, so the leader is unknown".to_owned(),
        Some(lease) if lease.is_stopping => format!("standby: the leader {} is stopping", lease.holder),
        Some(lease) if lease.is_expired || !is_standby => {
            format!("standby: waiting for the lease of {}", lease.holder)
        }
        Some(lease) => format!("standby: the leader is {}", lease.holder),
    };
    StandbyStatus { text, is_standby, is_handover: lease.is_some_and(|lease| lease.is_stopping) }
}
