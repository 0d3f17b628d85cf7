//! Shares the intermediate CA's certificate through PostgreSQL, because only one host has the root key to renew it.
//!
//! Leaders and standbys both take part. The next renewal of the server certificate, or a promotion, installs it.

use crate::app::storage::blocking;
use quorate_common::atomic_file;
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_db::{OpenError, Postgres, Schema};
use quorate_identity::ca::Paths;
use quorate_identity::ca::renewal::adopt_intermediate;
use quorate_identity::init::StatePaths;
use sqlx::Connection;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// In wall time, so that a clock step starts an exchange.
const EVERY_MS: u64 = 60_000;
const LOOK_EVERY: Duration = Duration::from_secs(1);
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// Exchanges certificates for the life of the process.
pub(super) async fn run(postgres: Postgres, paths: StatePaths, clock: Arc<dyn Clock>) {
    loop {
        let now = clock.now().wall;
        exchange(&postgres, &paths, now).await;
        while clock.now().wall.as_millis().abs_diff(now.as_millis()) < EVERY_MS {
            sleep(LOOK_EVERY).await;
        }
    }
}

/// Publishes this host's certificate, and adopts a later one.
pub(super) async fn exchange(postgres: &Postgres, paths: &StatePaths, now: WallTime) {
    let file = Paths::below(&paths.authority).intermediate_certificate;
    let read = move || {
        // For adopting a renewal on a full disk.
        atomic_file::reserve(&file).ok();
        std::fs::read_to_string(file)
    };

    // Loading the CA reports an unreadable file.
    let Ok(Ok(own)) = blocking(read).await else { return };
    let others = match timeout(ANSWER_WITHIN, publish(postgres, &own)).await {
        Ok(Ok(others)) => others,
        // The election reports an outage. After an upgrade, the table is missing until a leader has started.
        failure => {
            tracing::debug!(?failure, "failed to share the intermediate certificate");
            return;
        }
    };

    let paths = paths.clone();
    let adopt_all = move || {
        for pem in &others {
            adopt(&paths, pem, now);
        }
    };
    blocking(adopt_all).await.ok();
}

/// Returns the other certificates.
async fn publish(postgres: &Postgres, own: &str) -> Result<Vec<String>, OpenError> {
    let mut connection = postgres.connect(Schema::Registry).await?;
    let mut all: Vec<String> =
        sqlx::query_scalar("SELECT pem FROM intermediates").fetch_all(&mut connection).await?;
    // A file that also holds a key must stay on its host.
    if !all.iter().any(|pem| pem == own) && !own.contains("PRIVATE KEY") {
        let insert = sqlx::query("INSERT INTO intermediates VALUES ($1) ON CONFLICT DO NOTHING");
        insert.bind(own).execute(&mut connection).await?;
    }
    connection.close().await?;
    all.retain(|pem| pem != own);
    Ok(all)
}

fn adopt(paths: &StatePaths, pem: &str, now: WallTime) {
    match adopt_intermediate(paths, pem, now) {
        Ok(false) => {}
        Ok(true) => tracing::info!(class = "success", "adopted a renewed intermediate certificate"),
        Err(error) => {
            tracing::error!(
                class = "failure",
                error = chain(&error),
                "failed to adopt an intermediate certificate"
            );
        }
    }
}
