//! The `ca roll` and `ca retire` commands. They change the CA on disk; a running aggregator must then be reloaded.

use crate::app::storage::database;
use crate::app::storage::database::with_registry;
use crate::app::{configure, runtime};
use crate::cli::Ca;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::config::Environment;
use quorate_common::model::time::WallTime;
use quorate_common::program::Failure;
use quorate_common::service::Service;
use quorate_common::telemetry;
use quorate_db::Postgres;
use quorate_identity::ca::rotation::{retire, roll, rolled_at};
use quorate_identity::init::StatePaths;

/// Maximum number of names listed in an error.
const NAMED_MAX: usize = 10;

/// Runs a `ca` subcommand.
pub(crate) fn change(change: &Ca) -> Result<(), Failure> {
    let (Ca::Roll { common } | Ca::Retire { common, .. }) = change;
    let config = configure(&common.into())?.value;
    telemetry::start(config.log, &Environment::capture()).map_err(|error| Failure::failed(&error))?;
    let postgres = config.postgres()?;
    let paths = StatePaths::below(&config.state_dir);
    Service::AGGREGATOR.with_state(&config.state_dir, || apply(change, (postgres.as_ref(), &paths)))
}

fn apply(change: &Ca, state: (Option<&Postgres>, &StatePaths)) -> Result<(), Failure> {
    let now = SystemClock.now().wall;
    let paths = state.1;
    if paths.authority.is_dir() {
        // First, so that the CA does not change unless the registry can record it.
        with_registry(state, async |_| Ok(()))?;
    }

    match change {
        Ca::Roll { .. } => {
            roll(paths, now).map_err(|error| Failure::failed(&error))?;
            note(state, "roll_ca", now)?;
            tracing::info!(
                class = "success",
                "created a new root CA, both are trusted: reload the aggregator"
            );
        }
        Ca::Retire { force, .. } => {
            if !force {
                refuse_if_needed(state)?;
            }
            retire(paths).map_err(|error| Failure::failed(&error))?;
            note(state, "retire_ca", now)?;
            tracing::info!(class = "success", "the old root is no longer trusted: reload the aggregator");
        }
    }
    Ok(())
}

/// Fails if any node or user still depends on the old root.
fn refuse_if_needed(state: (Option<&Postgres>, &StatePaths)) -> Result<(), Failure> {
    let Some(at) = rolled_at(state.1).map_err(|error| Failure::failed(&error))? else { return Ok(()) };
    let left = with_registry(state, async |registry| registry.certified_before(at).await)?;
    if left.is_empty() {
        return Ok(());
    }
    let named = left.iter().take(NAMED_MAX).cloned().collect::<Vec<_>>().join(", ");
    let more = if left.len() > NAMED_MAX { ", ..." } else { "" };
    Err(Failure::Failed(format!(
        "certificates under the old root are held by {named}{more} (use --force to retire it anyway)"
    )))
}

/// Records the change in the audit log, and the new roots in PostgreSQL.
fn note(state: (Option<&Postgres>, &StatePaths), action: &'static str, now: WallTime) -> Result<(), Failure> {
    with_registry(state, async |registry| {
        registry.note_local(action, ("authority", String::new()), now).await
    })?;
    let (Some(postgres), paths) = state else { return Ok(()) };
    runtime()?
        .block_on(postgres.set_roots(&database::roots(paths)?))
        .map_err(|error| Failure::failed(&error))?;
    tracing::info!(
        class = "action",
        "run `ca export` here, and `ca import` on every other aggregator that uses this database"
    );
    Ok(())
}
