//! The aggregator's clock across restarts, and setting it back: by `reset-clock`, or by [`heal`].

pub(crate) mod diagnosis;
pub(crate) mod heal;
mod pending;
mod rewind;
mod verdict;

use super::OwnClock;
use super::manifest::Manifest;
use super::{blocking, database};
use crate::app::ha::leader::Leader;
use crate::app::{State, configure, runtime};
use crate::cli::Common;
use crate::config::AggregatorConfig;
use quorate_alerting::database::Database;
use quorate_common::clock::{Clock, SlewedClock};
use quorate_common::config::Environment;
use quorate_common::model::time::WallTime;
use quorate_common::program::Failure;
use quorate_common::service::Service;
use quorate_common::{damaged, telemetry};
use quorate_db::{Pool, Postgres, transfer};
use quorate_identity::ca::Authority;
use quorate_identity::ca::rotation::renew_server_if;
use quorate_identity::init::StatePaths;
use quorate_identity::registry::{AuditFilter, AuditLine, Registry};
use quorate_tsdb::db::{set_aside_future, trim_future};
use rewind::Rewind;
use std::sync::Arc;

const RESET_ACTION: &str = "reset_clock";
/// A takeover this soon after a reset also trims the current windows, which means reading them twice.
const RECENT_RESET_MS: u64 = 86_400_000;

/// The clock, continuing where the previous run ended, and when that was.
pub(crate) async fn resume(
    registry: &Registry,
    wall: Arc<dyn Clock>,
    paths: &StatePaths,
    leader: Option<&Leader>,
) -> Result<(OwnClock, Option<WallTime>), Failure> {
    if let Err(error) = finish_interrupted(paths, registry).await {
        // Paging with a wrong clock is better than none.
        tracing::error!(class = "failure", ?error, "failed to finish the reset of the clock");
        damaged::mark(&paths.registry.with_file_name("clock-reset"));
    }

    let last = registry.last_time().await.map_err(failed)?;
    let clock = SlewedClock::new(wall, last.unwrap_or_default());
    clock.skip(registry.clock_jumps().await.map_err(failed)?);

    // Downtime is indistinguishable from a clock change while stopped.
    clock.skip(last.map(|last| last..clock.now().wall));
    if last.is_some() && leader.is_some_and(|leader| leader.is_takeover) {
        // Another leader may have reset the clock. The limit is not the system time, which may be behind.
        let now = clock.now().wall;
        let reset = newest_entry(registry, RESET_ACTION).await?;
        let is_recent =
            reset.is_some_and(|reset| reset.at.as_millis().abs_diff(now.as_millis()) < RECENT_RESET_MS);
        let margin_ms = if is_recent { 0 } else { verdict::AHEAD_MS_MIN };
        match set_aside(paths, WallTime(now.0.saturating_add(margin_ms * 1_000_000)), is_recent).await {
            Ok(0) => {}
            Ok(files) => tracing::warn!(class = "action", files, "moved files to history/future"),
            Err(error) => {
                tracing::error!(class = "failure", ?error, "failed to set future history aside");
                damaged::mark(&paths.history);
            }
        }
    }

    Ok((Arc::new(clock), last))
}

/// Runs `reset-clock`.
pub(crate) fn reset(common: &Common, force: bool, wall: &dyn Clock) -> Result<(), Failure> {
    let config = configure(&common.into())?.value;
    telemetry::start(config.log, &Environment::capture()).map_err(failed)?;
    let now = wall.now().wall;
    let postgres = config.postgres()?;
    Service::AGGREGATOR.with_state(&config.state_dir, || reset_state(&config, postgres.as_ref(), force, now))
}

fn reset_state(
    config: &AggregatorConfig,
    postgres: Option<&Postgres>,
    force: bool,
    now: WallTime,
) -> Result<(), Failure> {
    runtime()?.block_on(async {
        let lock = State::lock(config)?;
        if let Some(postgres) = postgres {
            database::check(postgres, &StatePaths::below(&config.state_dir)).await?;
            transfer::ensure_unused(postgres, Some(postgres.shard())).await.map_err(failed)?;
        }
        let state = State::open(config, postgres, Some(lock)).await?;
        finish_interrupted(&state.paths, &state.registry).await?;
        match state.registry.last_time().await.map_err(failed)?.filter(|last| *last > now) {
            Some(last) => reset_stopped(&state, last, now, force).await?,
            None => tracing::info!(%now, "the aggregator's clock is not ahead of the system time"),
        }
        replace_future_certificate(&state.paths, now)
    })
}

async fn reset_stopped(state: &State, last: WallTime, now: WallTime, force: bool) -> Result<(), Failure> {
    let State { paths, registry, .. } = state;
    let jumps = registry.clock_jumps().await.map_err(failed)?;
    let is_explained = verdict::explain(&jumps, last, now)
        .is_some_and(|(jump, ran)| jump.contains(&now) || ran <= verdict::Support::Majority.run_time_max());
    if !is_explained && !force {
        return Err(Failure::Failed(format!(
            "the aggregator ran until {last}, and no recorded clock jump passed over the system time {now}: \
             correct the system time, or use --force if it is right"
        )));
    }

    let alerts = match registry.postgres() {
        Some(_) => None,
        None => Some(Database::open(&paths.alerts).await.map_err(failed)?),
    };
    set_back(paths, registry, alerts.as_ref().map(Database::write_pool), last, now).await?;
    tracing::info!(class = "success", %now, "the clock is reset: start the aggregator");
    Ok(())
}

/// Must precede all other writes, which would add future times to alerts that are already converted.
async fn finish_interrupted(paths: &StatePaths, registry: &Registry) -> Result<(), Failure> {
    let Some((last, now)) = pending::read(registry).await? else { return Ok(()) };
    let alerts = Database::open(&paths.alerts).await.map_err(failed)?;
    set_back(paths, registry, Some(alerts.write_pool()), last, now).await?;
    tracing::info!(class = "success", %now, "finished an interrupted reset of the clock");
    replace_future_certificate(paths, now)
}

/// With PostgreSQL, `alerts` is `None`: the registry's connection sees the alerts too.
async fn set_back(
    paths: &StatePaths,
    registry: &Registry,
    alerts: Option<&Pool>,
    last: WallTime,
    now: WallTime,
) -> Result<(), Failure> {
    let jumps = registry.clock_jumps().await.map_err(failed)?;
    let explained = verdict::explain(&jumps, last, now).map(|(jump, _)| jump);
    let jump = explained.or_else(|| jumps.into_iter().find(|jump| jump.contains(&now))).unwrap_or(now..now);
    let mut rewind = Rewind::new(jump, last, now);
    rewind.is_sharded = registry.auth_cache().borrow().placement().is_some();
    rewind.read_earlier_silences(registry.write_pool()).await.map_err(failed)?;

    if alerts.is_some() {
        pending::record(registry, last, now).await?;
    }

    let files = set_aside(paths, rewind.history_end(), true).await?;
    if let Some(alerts) = alerts {
        rewind.alerts(alerts).await.map_err(failed)?;
    }

    // Last, so that an interrupted reset can be run again.
    rewind.registry(registry.write_pool()).await.map_err(failed)?;
    let detail = format!("from {last}, {files} files moved to history/future");
    registry.note_local(RESET_ACTION, ("aggregator", detail), now).await.map_err(failed)
}

async fn set_aside(paths: &StatePaths, after: WallTime, trims: bool) -> Result<usize, Failure> {
    let history = paths.history.clone();
    let move_files = move || -> Result<usize, Failure> {
        let mut files = set_aside_future(&history, after).map_err(failed)?;
        let Some(state_dir) = history.parent() else { return Ok(files) };
        if !(trims || files > 0) {
            return Ok(files);
        }

        // Drops the entries of the moved files now, because `future` may be deleted before the next start.
        let manifest = Manifest::load(state_dir);
        if trims {
            let lower = |name: &str| manifest.lower(name, 0);
            let report = |name: &str| manifest.report(name, &[name]);
            files += trim_future(&history, after, &lower, &report).map_err(failed)?;
        }

        let logs = state_dir.join(quorate_logstore::DIRECTORY);

        // Unusable logs must not keep the clock wrong.
        if let Err(error) = quorate_logstore::record_clock_reset(&manifest, &logs, after) {
            tracing::error!(class = "failure", %error, "failed to hide future log lines from rules");
            damaged::mark(&logs);
        }
        Ok(files)
    };

    blocking(move_files).await?
}

async fn newest_entry(registry: &Registry, action: &str) -> Result<Option<AuditLine>, Failure> {
    let filter = AuditFilter { action: Some(action.to_owned()), ..AuditFilter::default() };
    Ok(registry.list_audit(&filter, 1).await.map_err(failed)?.pop())
}

fn replace_future_certificate(paths: &StatePaths, now: WallTime) -> Result<(), Failure> {
    let authority = Authority::load(&paths.authority).map_err(failed)?;
    if renew_server_if(&authority, paths, now, |dates| dates.not_before > now).map_err(failed)? {
        tracing::info!(class = "success", "replaced the server certificate, which was not yet valid");
    }
    Ok(())
}

fn failed(error: impl std::error::Error + 'static) -> Failure {
    Failure::failed(&error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::atomic_file::{PRIVATE, replace};
    use quorate_common::clock::SystemClock;
    use quorate_common::disk::SystemDisk;
    use quorate_common::journal::Journal;
    use quorate_common::rng::SystemRng;
    use quorate_common::tls::{load_certificates, validity};
    use quorate_db::{self as db, Location};

    #[tokio::test]
    async fn finishing_a_reset_replaces_a_server_certificate_from_the_future() {
        let dir = tempfile::tempdir().unwrap();
        let day = |days: i64| WallTime((20_000 + days) * 86_400 * 1_000_000_000);
        let paths = StatePaths::below(dir.path());
        let authority = Authority::create(&paths.authority, "q", day(0)).unwrap();
        let issued = authority.issue_server("agg", &["localhost".to_owned()], day(500)).unwrap();
        replace(&paths.server_chain, issued.chain_pem.as_bytes(), PRIVATE).unwrap();
        replace(&paths.server_key, issued.key_pem.as_bytes(), PRIVATE).unwrap();
        std::fs::write(&paths.hosts, "localhost").unwrap();
        let registry = Registry::open_at(&Location::new(None, &paths.registry), "q").await.unwrap();
        let ran = db::query("INSERT INTO ran (id, at_ms) VALUES (1, $1)").bind(day(500).as_millis());
        ran.execute(registry.write_pool()).await.unwrap();
        pending::record(&registry, day(500), day(1)).await.unwrap();
        finish_interrupted(&paths, &registry).await.unwrap();
        let chain = load_certificates(&paths.server_chain).unwrap();
        assert!(validity(&chain[0]).unwrap().not_before <= day(1));
    }

    #[tokio::test]
    async fn a_start_finishes_an_interrupted_reset_and_moves_alerts_once() {
        let hour = |hour: i64| WallTime((480_000 + hour) * 3_600_000_000_000);
        for is_converted in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            let paths = StatePaths::below(dir.path());
            let registry = Registry::open_at(&Location::new(None, &paths.registry), "q").await.unwrap();
            let database = Database::open(&paths.alerts).await.unwrap();
            let (own, alerts) = (registry.write_pool(), database.write_pool());
            for (pool, sql, at) in [
                (own, "INSERT INTO clock_jumps (from_ms, to_ms) VALUES ($1 - 7200000, $1)", 2),
                (own, "INSERT INTO ran (id, at_ms) VALUES (1, $1)", 8),
                (alerts, "INSERT INTO escalations VALUES ('a', $1, 1, '{}')", 7),
            ] {
                db::query(sql).bind(hour(at).as_millis()).execute(pool).await.unwrap();
            }
            pending::record(&registry, hour(8), hour(6)).await.unwrap();
            let rewind = Rewind::new(hour(0)..hour(2), hour(8), hour(6));
            if is_converted {
                rewind.alerts(alerts).await.unwrap();
            }
            let (_, last) = resume(&registry, Arc::new(SystemClock), &paths, None).await.unwrap();
            assert_eq!(last, Some(rewind.history_end()));
            let stored = db::query_scalar::<i64>("SELECT at_ms FROM escalations").fetch_one(alerts);
            assert_eq!(stored.await.unwrap(), hour(5).as_millis());
            assert_eq!(pending::read(&registry).await.unwrap(), None);
        }
    }

    #[tokio::test]
    async fn a_reset_that_a_start_cannot_finish_raises_the_alert() {
        let dir = tempfile::tempdir().unwrap();
        let paths = StatePaths::below(dir.path());
        let registry = Registry::open_at(&Location::new(None, &paths.registry), "q").await.unwrap();
        db::query("INSERT INTO ran (id, at_ms) VALUES (1, 9)").execute(registry.write_pool()).await.unwrap();
        pending::record(&registry, WallTime(9_000_000), WallTime(1)).await.unwrap();
        std::fs::create_dir(&paths.alerts).unwrap();
        resume(&registry, Arc::new(SystemClock), &paths, None).await.unwrap();
        assert_eq!(damaged::list(dir.path()), ["clock-reset"]);
    }

    #[tokio::test]
    async fn a_file_that_cannot_be_trimmed_raises_the_alert() {
        let dir = tempfile::tempdir().unwrap();
        let paths = StatePaths::below(dir.path());
        std::fs::create_dir(&paths.history).unwrap();
        let mut wal = Journal::begin(Arc::new(SystemDisk), &paths.history, "log-short-300", &mut SystemRng);
        wal.push(u8::MAX, b"").unwrap();
        wal.sync().unwrap();
        assert_eq!(set_aside(&paths, WallTime(400_000_000_000), true).await.unwrap(), 1);
        assert_eq!(damaged::list(dir.path()), [wal.path().file_name().unwrap().to_str().unwrap()]);
        assert!(!wal.path().is_file());
    }
}
