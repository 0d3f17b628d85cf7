//! The aggregator's clock across restarts, and `reset-clock`, the only way to set it back.

mod rewind;

use super::OwnClock;
use super::database;
use crate::app::{State, configure, runtime};
use crate::cli::Common;
use crate::config::AggregatorConfig;
use quorate_alerting::database::Database;
use quorate_common::clock::{Clock, SlewedClock};
use quorate_common::config::Environment;
use quorate_common::model::time::WallTime;
use quorate_common::program::Failure;
use quorate_common::service::Service;
use quorate_common::telemetry;
use quorate_db::{Postgres, transfer};
use quorate_identity::ca::Authority;
use quorate_identity::ca::rotation::renew_server_if;
use quorate_identity::init::StatePaths;
use quorate_identity::registry::Registry;
use quorate_tsdb::db::set_aside_future;
use rewind::Rewind;
use std::sync::Arc;

/// The clock, continuing where the previous run ended, and when that was.
pub(crate) async fn resume(
    registry: &Registry,
    wall: Arc<dyn Clock>,
) -> Result<(OwnClock, Option<WallTime>), Failure> {
    let last = registry.last_time().await.map_err(failed)?;
    let clock = SlewedClock::new(wall, last.unwrap_or_default());
    clock.skip(registry.clock_jumps().await.map_err(failed)?);
    // Downtime is indistinguishable from a clock change while stopped.
    clock.skip(last.map(|last| last..clock.now().wall));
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
        match state.registry.last_time().await.map_err(failed)?.filter(|last| *last > now) {
            Some(last) => set_back(&state, last, now, force).await?,
            None => tracing::info!(%now, "the aggregator's clock is not ahead of the system time"),
        }
        let authority = Authority::load(&state.paths.authority).map_err(failed)?;
        if renew_server_if(&authority, &state.paths, now, |dates| dates.not_before > now).map_err(failed)? {
            tracing::info!(class = "success", "replaced the server certificate, which was not yet valid");
        }
        Ok(())
    })
}

async fn set_back(state: &State, last: WallTime, now: WallTime, force: bool) -> Result<(), Failure> {
    let State { paths, registry, .. } = state;
    let jumps = registry.clock_jumps().await.map_err(failed)?;
    let jump = jumps.into_iter().find(|jump| jump.contains(&now)).or(force.then_some(now..now));
    let jump = jump.ok_or_else(|| {
        Failure::Failed(format!(
            "the aggregator ran until {last}, and no recorded clock jump passed over the system time {now}: \
             correct the system time, or use --force if it is right"
        ))
    })?;
    let rewind = Rewind::new(jump, last, now);
    let files = set_aside_future(&paths.history, now).map_err(failed)?;
    // With PostgreSQL, the registry's connection sees the alerts too.
    if registry.postgres().is_none() {
        let alerts = Database::open(&paths.alerts).await.map_err(failed)?;
        rewind.alerts(alerts.write_pool()).await.map_err(failed)?;
    }
    // Last, so that an interrupted reset can be run again.
    rewind.registry(registry.write_pool()).await.map_err(failed)?;
    let detail = format!("from {last}, {files} files moved to history/future");
    registry.note_local("reset_clock", ("aggregator", detail), now).await.map_err(failed)?;
    tracing::info!(class = "success", %now, "the clock is reset: start the aggregator");
    Ok(())
}

fn failed(error: impl std::error::Error + 'static) -> Failure {
    Failure::failed(&error)
}
