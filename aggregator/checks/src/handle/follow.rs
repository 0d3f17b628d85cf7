//! Applies the changes that other shards make to checks, windows and heartbeat tokens.

use super::{Checks, lock};
use crate::api_checks::ChangedChecks;
use crate::{storage, window};
use quorate_common::shutdown::Shutdown;
use quorate_identity::registry::RegistryError;
use std::time::Duration;

/// A refresh reads every row. Pausing this many times as long bounds its share of the time during a run of changes.
const PAUSE_FACTOR: u32 = 20;
const PAUSE_MAX: Duration = Duration::from_secs(1);

impl Checks {
    /// Applies the changes that other shards make to checks, windows and heartbeat tokens, until shutdown.
    pub async fn follow(self, shutdown: Shutdown) {
        let mut revisions = self.0.registry.revisions();
        let mut applied = None;
        loop {
            tokio::select! { Ok(()) = revisions.changed() => {}, () = shutdown.asked() => return }
            let revision = Some(revisions.borrow_and_update().checks);
            if revision == applied {
                continue;
            }

            let began = self.0.clock.now().boot;
            // After a failure, the next poll tries again.
            if self.refresh().await.is_ok() {
                applied = revision;
            }
            let pause = (self.0.clock.now().boot.since(began) * PAUSE_FACTOR).min(PAUSE_MAX);
            tokio::time::timeout(pause, shutdown.asked()).await.ok();
        }
    }

    /// Reads one stored check if other shards can change it. The caller holds `changing`.
    pub(super) async fn refresh_check(&self, name: &str) -> Result<(), RegistryError> {
        if self.0.registry.postgres().is_some() {
            self.define_checks(self.0.api_checks.load(&self.0.registry, name).await?);
        }
        Ok(())
    }

    async fn refresh(&self) -> Result<(), RegistryError> {
        let registry = &self.0.registry;
        if registry.postgres().is_none() {
            return Ok(());
        }

        let _turn = self.0.changing.lock().await;
        self.0.windows.send_replace(window::load(registry).await?);
        let tokens = storage::list_heartbeat_tokens(registry).await?;
        *lock(&self.0.tokens) = tokens.into_iter().collect();
        self.define_checks(self.0.api_checks.load_all(registry).await?);
        Ok(())
    }

    fn define_checks(&self, changed: ChangedChecks) {
        for (name, check) in changed {
            self.define_check(name, check);
        }
    }
}
