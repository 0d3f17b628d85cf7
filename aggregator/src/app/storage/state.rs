//! Locks the state directory and opens the registry.

use super::{database, recover, reserve};
use crate::app::ha::shards;
use crate::config::AggregatorConfig;
use quorate_common::error::chain;
use quorate_common::lock::StateLock;
use quorate_common::program::Failure;
use quorate_db::Postgres;
use quorate_identity::ca::Authority;
use quorate_identity::generation::grace;
use quorate_identity::init::StatePaths;
use quorate_identity::registry::Registry;
use std::time::Duration;

/// The fix for a damaged or lost CA.
pub(crate) const RESTORE_CA: &str = "restore `ca/` from a backup, or import it from another aggregator";

/// The fix for a state directory without a CA. A new one would lock out every node.
pub(crate) fn missing_ca_fix(paths: &StatePaths) -> &'static str {
    let was_initialised = paths.registry.is_file() || database::moved_to(paths).is_some();
    if was_initialised { RESTORE_CA } else { "run `quorate-aggregator init`" }
}

/// The opened and locked state directory.
pub(crate) struct State {
    pub(crate) paths: StatePaths,
    pub(crate) registry: Registry,
    pub(crate) lock: StateLock,
}

impl State {
    /// Locks a state directory that has a CA.
    pub(crate) fn lock(config: &AggregatorConfig) -> Result<StateLock, Failure> {
        let paths = StatePaths::below(&config.state_dir);
        if paths.authority.try_exists().is_ok_and(|found| !found) {
            let dir = config.state_dir.display();
            return Err(Failure::Failed(format!("`{dir}` contains no CA: {} first", missing_ca_fix(&paths))));
        }

        let lock = StateLock::take(&config.state_dir).map_err(|error| Failure::failed(&error))?;
        recover::remove_leftovers(&config.state_dir);

        match Authority::load(&paths.authority) {
            Ok(_) => Ok(lock),
            Err(error) => Err(Failure::Failed(format!(
                "{}\nif the file is damaged or lost, {RESTORE_CA}",
                chain(&error)
            ))),
        }
    }

    /// `lock` is the standby's. `postgres` has passed [`database::check`].
    pub(crate) async fn open(
        config: &AggregatorConfig,
        postgres: Option<&Postgres>,
        lock: Option<StateLock>,
    ) -> Result<State, Failure> {
        let paths = StatePaths::below(&config.state_dir);
        let lock = lock.map_or_else(|| State::lock(config), Ok)?;
        let authority = Authority::load(&paths.authority).map_err(|error| Failure::failed(&error))?;
        let grace = grace(Duration::from_secs(config.identity.node_leaf_s.into()));

        if postgres.is_none() {
            if database::moved_to(&paths).is_none() {
                recover::registry(&paths.registry).await?;
            }
            database::diagnose(None, &paths).await?;
            recover::alerts(&paths.alerts).await?;
            reserve::pin(&paths).await?;
        }

        let registry = database::open_registry(postgres, &paths, authority.trust_domain()).await?;
        let registry = registry.with_grace(grace).await.map_err(|error| Failure::failed(&error))?;
        let registry = registry.with_placement(shards::placement(config)).await;
        let registry = registry.map_err(|error| Failure::failed(&error))?;
        Ok(State { paths, registry, lock })
    }
}
