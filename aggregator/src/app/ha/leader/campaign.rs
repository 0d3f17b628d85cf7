//! Polls the lease until this aggregator has taken it.

use super::connection::LeaseConnection;
use super::{has_held, now};
use crate::app::storage::database;
use quorate_common::error::chain;
use quorate_common::model::time::BootTime;
use quorate_common::program::Failure;
use quorate_common::systemd::Pulse;
use quorate_db::election::{Candidate, Claim, POLL_EVERY, Succession};
use quorate_db::{LeaseClient, OpenError, Postgres};
use quorate_identity::init::StatePaths;
use std::path::Path;
use std::time::Duration;
use tokio::sync::watch;

const ANNOUNCE_EVERY: Duration = Duration::from_secs(1);
const PREPARE_EVERY: Duration = Duration::from_secs(1);
/// The first attempt delays the ports and the pages, so it is shorter.
pub(super) const FIRST_PREPARE_LIMIT: Duration = Duration::from_secs(3);
const PREPARE_LIMIT: Duration = Duration::from_secs(10);
/// After failing for this long, a starting aggregator reports itself as a standby, so that systemd keeps it running.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(5);

/// What a waiting aggregator shows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct StandbyStatus {
    /// For systemd and HTTP.
    pub(super) text: String,
    /// It has seen a running leader, or cannot reach the database. Until then, it may be waiting for the lease of its own
    /// crashed process.
    pub(super) is_standby: bool,
    /// The database shows a running leader.
    pub(super) has_leader: bool,
    /// The last leader that the database showed.
    pub(super) holder: Option<String>,
    /// The last failure since the database showed a running leader.
    pub(super) error: Option<String>,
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

/// Publishes the outcome of each attempt.
pub(super) struct Reporter {
    status: watch::Sender<StandbyStatus>,
    /// Beats with every attempt of a standby.
    pulse: Pulse,
    answered_at: BootTime,
}

impl Reporter {
    pub(super) fn new(status: watch::Sender<StandbyStatus>, pulse: Pulse) -> Reporter {
        Reporter { status, pulse, answered_at: now() }
    }

    fn report(&mut self, candidate: &Candidate, error: Option<String>) {
        if error.is_none() {
            self.answered_at = now();
        }

        let old = self.status.borrow().clone();
        let lease = candidate.lease();
        let text = describe(candidate);
        match &error {
            _ if old.text == text => {}
            Some(error) => tracing::warn!(class = "failure", error, "{text}"),
            None => tracing::info!(class = "action", "{text}"),
        }

        let has_leader = candidate.has_seen_leader() && lease.is_some_and(|lease| !lease.is_expired);
        let is_cut_off = now().since(self.answered_at) >= UNREACHABLE_AFTER;
        let new = StandbyStatus {
            text,
            is_standby: old.is_standby || candidate.has_seen_leader() || is_cut_off,
            has_leader,
            holder: lease.map(|lease| lease.holder.clone()).or(old.holder),
            error: if has_leader { None } else { error.or(old.error) },
            is_handover: lease.is_some_and(|lease| lease.is_stopping),
        };
        if new.is_standby {
            self.pulse.beat();
        }

        self.status.send_if_modified(|old| std::mem::replace(old, new) != *old);
    }
}

/// Checks the database and creates the lease tables. An aggregator that has used PostgreSQL before outlasts its outage,
/// and gets the cause as the inner error. For any other, the URL is more likely to be wrong.
pub(super) async fn prepare(
    postgres: &Postgres,
    paths: &StatePaths,
    limit: Duration,
) -> Result<Result<(), String>, Failure> {
    let attempt = async || {
        database::check(postgres, paths).await?;
        LeaseClient::prepare(postgres).await.map_err(|error| Failure::failed(&error))
    };
    if database::moved_to(paths).is_none() {
        return attempt().await.map(Ok);
    }

    let outlast = async {
        if attempt().await.is_ok() {
            return Ok(Ok(()));
        }
        match postgres.inspect().await {
            Err(error @ OpenError::Connect { .. }) => Ok(Err(chain(&error))),
            // The database may just have come back.
            _ => attempt().await.map(Ok),
        }
    };

    let silence = || Ok(Err(postgres.explain(format!("no answer from PostgreSQL within {limit:?}"))));
    tokio::time::timeout(limit, outlast).await.unwrap_or_else(|_| silence())
}

/// Waits for the lease. `prepared` is the outcome of the first [`prepare`].
pub(super) async fn run(
    mut connection: LeaseConnection,
    mut prepared: Result<(), String>,
    dir: &Path,
    name: String,
    mut reporter: Reporter,
) -> Result<Elected, Failure> {
    let mut candidate = Candidate::new(connection.timing);
    let mut announced = BootTime::default();

    while let Err(error) = prepared {
        reporter.report(&candidate, Some(error));
        tokio::time::sleep(PREPARE_EVERY).await;
        prepared = prepare(&connection.postgres, &StatePaths::below(dir), PREPARE_LIMIT).await?;
    }

    loop {
        match poll(&mut connection, &mut candidate, &name, dir, &mut announced).await {
            Ok(Some((claim, began))) => return Ok(Elected { connection, claim, began }),
            Ok(None) => reporter.report(&candidate, None),
            Err(error) => {
                candidate.fail();
                reporter.report(&candidate, Some(error));
            }
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

async fn poll(
    connection: &mut LeaseConnection,
    candidate: &mut Candidate,
    name: &str,
    dir: &Path,
    announced: &mut BootTime,
) -> Result<Option<(Claim, BootTime)>, String> {
    let lease = connection.run(|client| Box::pin(client.read())).await?;
    let name = name.to_owned();
    let duration = connection.timing.lease;

    // This process has locked the state directory, so the one that was stopping has ended.
    if let Some(own) =
        lease.as_ref().filter(|lease| lease.is_stopping && !lease.is_expired && lease.holder == name)
        && has_held(dir, &connection.postgres, own.term)
    {
        let previous_term = own.term;
        let began = now();
        let is_resumed =
            connection.run(move |client| Box::pin(client.resume(previous_term, duration))).await?;
        return Ok(is_resumed.then_some((Claim { previous_term, succession: Succession::Unobserved }, began)));
    }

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

fn describe(candidate: &Candidate) -> String {
    match candidate.lease() {
        None => "standby: PostgreSQL is unavailable, so the leader is unknown".to_owned(),
        Some(lease) if lease.is_stopping => format!("standby: the leader {} is stopping", lease.holder),
        Some(lease) if lease.is_expired || !candidate.has_seen_leader() => {
            format!("standby: waiting for the lease of {}", lease.holder)
        }
        Some(lease) => format!("standby: the leader is {}", lease.holder),
    }
}
