//! Takes and renews the shard's lease. With PostgreSQL, an aggregator opens its state only as the leader.

use crate::config::Config;
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_db::{LeaseClient, Postgres};
use std::time::Duration;
use tokio::sync::watch;

/// This aggregator's lease.
#[derive(Clone)]
#[allow(dead_code)]
pub(super) struct Leader {
    /// The database, with writes fenced by the term.
    pub(super) postgres: Postgres,
    /// The lease's term.
    pub(super) term: u64,
    /// Whether another aggregator may have led since this one last did, so that the local history has a hole.
    pub(super) is_takeover: bool,
    /// Whether renewals succeed.
    pub(super) held: watch::Receiver<bool>,
}

/// Waits for the lease. `None` without PostgreSQL.
pub(super) async fn elect(config: &Config, shutdown: &Shutdown) -> Result<Option<Leader>, Failure> {
    let Some(postgres) = config.postgres()? else { return Ok(None) };
    super::database::check(&postgres).await?;
    LeaseClient::prepare(&postgres).await.map_err(|error| Failure::failed(&error))?;
    let mut client = LeaseClient::connect(&postgres).await.map_err(|error| Failure::failed(&error))?;
    let duration = config.ha.lease.duration();
    let term = loop {
        let seen =
            client.read().await.map_err(|error| Failure::failed(&error))?.map_or(0, |lease| lease.term);
        match client.acquire(seen, "aggregator", duration).await.map_err(|error| Failure::failed(&error))? {
            Some(term) => break term,
            None => tokio::time::sleep(Duration::from_millis(250)).await,
        }
    };
    let (publish, held) = watch::channel(true);
    shutdown.watch("lease", async move {
        loop {
            tokio::time::sleep(duration / 5).await;
            publish.send_replace(client.renew(term, duration).await.unwrap_or(false));
        }
    });
    Ok(Some(Leader { postgres: postgres.with_term(term), term, is_takeover: term > 1, held }))
}
