//! The `ca roll` and `ca retire` commands. They change the CA on disk; a running aggregator must then be reloaded.

use super::{configure, runtime};
use crate::cli::Ca;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::config::Environment;
use quorate_common::model::time::WallTime;
use quorate_common::program::Failure;
use quorate_common::service::Service;
use quorate_common::telemetry;
use quorate_identity::ca::rotation::{retire, roll, rolled_at};
use quorate_identity::init::StatePaths;
use quorate_identity::registry::Registry;

/// Maximum number of names listed in an error.
const NAMED_MAX: usize = 10;

/// Runs a `ca` subcommand.
pub fn change(change: &Ca) -> Result<(), Failure> {
    let (Ca::Roll { common } | Ca::Retire { common, .. }) = change;
    let config = configure(&common.into())?.value;
    telemetry::start(config.log, &Environment::capture()).map_err(|error| Failure::failed(&error))?;
    Service::AGGREGATOR.with_state(&config.state_dir, || apply(change, &StatePaths::below(&config.state_dir)))
}

fn apply(change: &Ca, paths: &StatePaths) -> Result<(), Failure> {
    let now = SystemClock.now().wall;
    match change {
        Ca::Roll { .. } => {
            roll(paths, now).map_err(|error| Failure::failed(&error))?;
            note(paths, "roll_ca", now)?;
            tracing::info!(
                class = "success",
                "created a new root CA, both are trusted: reload the aggregator"
            );
        }
        Ca::Retire { force, .. } => {
            if !force {
                refuse_if_needed(paths)?;
            }
            retire(paths).map_err(|error| Failure::failed(&error))?;
            note(paths, "retire_ca", now)?;
            tracing::info!(class = "success", "the old root is no longer trusted: reload the aggregator");
        }
    }
    Ok(())
}

/// Fails if any node or user still depends on the old root.
fn refuse_if_needed(paths: &StatePaths) -> Result<(), Failure> {
    let Some(at) = rolled_at(paths).map_err(|error| Failure::failed(&error))? else { return Ok(()) };
    let left = with_registry(paths, async |registry| registry.certified_before(at).await)?;
    if left.is_empty() {
        return Ok(());
    }
    let named = left.iter().take(NAMED_MAX).cloned().collect::<Vec<_>>().join(", ");
    let more = if left.len() > NAMED_MAX { ", ..." } else { "" };
    Err(Failure::Failed(format!(
        "certificates under the old root are held by {named}{more} (use --force to retire it anyway)"
    )))
}

fn note(paths: &StatePaths, action: &'static str, now: WallTime) -> Result<(), Failure> {
    with_registry(paths, async |registry| {
        registry.note_local(action, ("authority", String::new()), now).await
    })
}

/// Runs `act` on the registry, whether or not the aggregator is running.
pub(super) fn with_registry<T>(
    paths: &StatePaths,
    act: impl AsyncFnOnce(&Registry) -> Result<T, quorate_identity::registry::RegistryError>,
) -> Result<T, Failure> {
    runtime()?.block_on(async {
        // The trust domain is irrelevant here, because no caller is authenticated.
        let registry =
            Registry::open(&paths.registry, "local").await.map_err(|error| Failure::failed(&error))?;
        let done = act(&registry).await.map_err(|error| Failure::failed(&error));
        registry.close().await;
        done
    })
}
