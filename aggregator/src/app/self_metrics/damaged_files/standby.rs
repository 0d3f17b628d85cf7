//! Passes a standby's damaged files through PostgreSQL to the leader, whose rules alert on them.
//!
//! Each file is a row of `standbys`, with the shard `SHARD/damaged` and its labels as the name. Earlier releases ignore
//! those rows. A new table would keep an earlier leader from restarting as soon as its standby is upgraded.
//! Rows never expire, because a standby that stops or hangs is still damaged.

use super::{Damage, find, value};
use crate::app::listeners::Services;
use crate::app::storage::blocking;
use crate::app::storage::manifest::Manifest;
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_common::tls::Validity;
use quorate_db::{self as db, OpenError, Postgres, Schema};
use quorate_ingest::samples::InternalBatch;
use sqlx::Connection;
use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const SOURCE: &str = "damaged files of standbys";
const EVERY: Duration = Duration::from_secs(5);
const DEADLINE: Duration = Duration::from_secs(10);
/// About a minute.
const ROUNDS_PER_INSPECTION: u32 = 12;
/// About an hour.
const ROUNDS_PER_BLOCK_READ: u32 = 720;
/// Renewal is due months earlier.
const EXPIRES_WITHIN_MS: i64 = 30 * 86_400_000;
const READ: &str = "SELECT name FROM quorate_ha.standbys WHERE shard = $1";
const LEADER: &str = "SELECT holder FROM quorate_ha.leases WHERE shard = $1";
const WRITE: &str = "INSERT INTO standbys SELECT $1, unnest($2::text[]), clock_timestamp() \
                     ON CONFLICT (shard, name) DO UPDATE SET seen = excluded.seen";
const TRIM: &str = "DELETE FROM standbys WHERE shard = $1 AND name <> ALL($2::text[]) \
                    AND strpos(name, to_json($3::text)::text) > 0";

/// Checks the files of the standby `name`, and reports the damaged ones while another aggregator leads.
pub(crate) async fn report(
    state_dir: &Path,
    postgres: Postgres,
    name: String,
    has_leader: impl Fn() -> bool,
    unrenewed: impl Fn() -> Option<Damage>,
) -> Infallible {
    let mut was_failing = false;
    let mut round = 0;
    let mut stored = None::<Vec<String>>;
    loop {
        sleep(EVERY).await;
        if !has_leader() {
            continue;
        }

        let dir = state_dir.to_owned();
        let reads_blocks = round == 0;
        let inspects = u32::is_multiple_of(round, ROUNDS_PER_INSPECTION);
        round = (round + 1) % ROUNDS_PER_BLOCK_READ;

        let inspect = move || {
            if inspects {
                Manifest::inspect(&dir, reads_blocks);
            }
            find(&dir)
        };

        let encode = |mut damage: Damage| {
            damage.insert("standby".to_owned(), name.clone());
            serde_json::to_string(&damage).ok()
        };
        let Ok(found) = blocking(inspect).await else { continue };
        let rows: Vec<String> = found.into_iter().chain(unrenewed()).filter_map(encode).collect();

        // An operator or a failover of the database may have removed the rows.
        let has_fresh_rows = inspects && !rows.is_empty();
        let is_due = reads_blocks || has_fresh_rows;
        if !is_due && stored.as_ref() == Some(&rows) {
            continue;
        }

        let error = match timeout(DEADLINE, write(&postgres, &name, &rows)).await {
            Ok(written) => written.err().map(|error| chain(&error)),
            Err(_) => Some(format!("no answer within {DEADLINE:?}")),
        };
        stored = error.is_none().then_some(rows);

        if !std::mem::replace(&mut was_failing, error.is_some()) && error.is_some() {
            tracing::warn!(class = "failure", error, "failed to report damaged files, retrying");
        }
    }
}

/// The certificate that will soon prevent a takeover. It gets no marker, so a renewal resolves the alert.
pub(crate) fn unrenewed(chain: &[Validity], now: WallTime) -> Option<Damage> {
    let mut files = ["server.crt", "ca/intermediate.crt"].into_iter().zip(chain);
    let (file, dates) =
        files.rfind(|(_, dates)| dates.not_after.as_millis() - now.as_millis() < EXPIRES_WITHIN_MS)?;
    Some(Damage::from([
        ("file".to_owned(), file.to_owned()),
        ("expires".to_owned(), dates.not_after.to_string()),
    ]))
}

/// Replaces the rows of the standby `name`.
async fn write(postgres: &Postgres, name: &str, rows: &[String]) -> Result<(), OpenError> {
    let mut connection = postgres.connect(Schema::Leases).await?;
    sqlx::query(WRITE).bind(key(postgres)).bind(rows).execute(&mut connection).await?;
    sqlx::query(TRIM).bind(key(postgres)).bind(rows).bind(name).execute(&mut connection).await?;
    Ok(connection.close().await?)
}

/// With PostgreSQL, spawns the leader's task, which writes the reports as series.
pub(super) fn follow(services: &Services, shutdown: &Shutdown) {
    let Some(postgres) = services.registry.postgres().cloned() else { return };
    let pool = services.alerts.board.alerts.transitions().database().read_pool().clone();
    let writer = services.internal_writer.clone();
    let clock = services.clusters.clock.clone();
    let stop = shutdown.clone();
    shutdown.spawn(SOURCE, async move {
        let mut reports = Vec::<Damage>::new();
        let key = key(&postgres);
        while !stop.is_asked() {
            let read = async {
                let rows = db::query_scalar::<String>(READ).bind(key.as_str()).fetch_all(&pool).await.ok()?;
                if rows.is_empty() {
                    return Some(Vec::new());
                }

                let leader =
                    db::query_scalar::<String>(LEADER).bind(postgres.shard()).fetch_one(&pool).await.ok()?;
                let (own, others): (Vec<Damage>, Vec<Damage>) = rows
                    .iter()
                    .filter_map(|row| serde_json::from_str::<Damage>(row).ok())
                    .partition(|damage| damage.get("standby") == Some(&leader));

                // A leader reports its files directly. Its old rows would alert again after the next takeover.
                if !own.is_empty() {
                    write(&postgres, &leader, &[]).await.ok();
                }
                Some(others)
            };

            let read = tokio::select! {
                () = stop.asked() => return,
                read = timeout(DEADLINE, read) => read,
            };
            if let Ok(Some(read)) = read {
                reports = read;
            }

            let values = reports.iter().filter_map(value).collect();
            writer.keep(InternalBatch { source: SOURCE.into(), at: clock.now().wall, values });
            timeout(EVERY, stop.asked()).await.ok();
        }
    });
}

fn key(postgres: &Postgres) -> String {
    format!("{}/damaged", postgres.shard())
}
