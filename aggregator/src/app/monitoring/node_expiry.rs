//! Removes ephemeral nodes that have been absent for their expiry time, and later their history. Also drops what is
//! left here of a node that was forgotten through another shard.

use crate::app::listeners::Services;
use quorate_api::grpc::cluster::Clusters;
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_health::Expiry;
use quorate_identity::auth_cache::AuthCache;
use quorate_identity::registry::RegistryError;
use quorate_tsdb::Append;
use std::sync::Arc;
use std::time::Duration;

/// Interval between checks for expired nodes.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// Interval between deletions of old history, and the pause after a failure.
const TRIM_EVERY: Duration = Duration::from_secs(60);

/// The task's inputs.
pub(crate) struct NodeExpiry {
    /// The registry, health snapshots and per-node state.
    clusters: Clusters,
    /// The sample store.
    store: Arc<dyn Append>,
    /// How long an expired node's history is kept.
    retention: Duration,
}

impl NodeExpiry {
    /// History is kept as long as the raw host samples of other nodes.
    pub(crate) fn new(services: &Services, history: &quorate_tsdb::db::Config) -> NodeExpiry {
        let clusters = services.clusters.clone();
        let store = services.admin.store.clone();
        NodeExpiry { clusters, store, retention: history.system.duration() }
    }

    /// Runs until shutdown.
    pub(crate) async fn run(self, shutdown: Shutdown) {
        let mut expiry = Expiry::default();
        let mut check = tokio::time::interval(CHECK_EVERY);
        let mut trim = tokio::time::interval(TRIM_EVERY);
        let mut auth_cache = self.clusters.registry.auth_cache();
        let mut known = auth_cache.borrow_and_update().clone();

        let is_shared = self.clusters.registry.postgres().is_some();
        loop {
            let done = tokio::select! {
                biased;
                () = shutdown.asked() => return,
                _ = trim.tick() => self.trim().await,
                _ = check.tick() => self.expire(&mut expiry).await,
                Ok(()) = auth_cache.changed(), if is_shared => {
                    let current = auth_cache.borrow_and_update().clone();
                    self.drop_forgotten(&mut known, current).await
                }
            };
            if let Err(error) = done {
                tracing::error!(class = "failure", error = chain(&error), "failed to remove expired nodes");
                check.reset_after(TRIM_EVERY);
            }
        }
    }

    async fn expire(&self, expiry: &mut Expiry) -> Result<(), RegistryError> {
        let Clusters { snapshots, registry, live, agents, clock, .. } = &self.clusters;
        let expired = expiry.expired(&snapshots.borrow(), clock.now().boot);
        for member in expired {
            if registry.expire_node(&member, clock.now().wall).await? {
                tracing::info!(class = "health", node = %member.name, "ephemeral node expired");
                agents.end(member.id, true).await;
                live.forget(member.id);
            }
        }
        Ok(())
    }

    /// Drops the state of the nodes that are in `known` and no longer in the registry, and then updates `known`.
    async fn drop_forgotten(
        &self,
        known: &mut Arc<AuthCache>,
        current: Arc<AuthCache>,
    ) -> Result<(), RegistryError> {
        let Clusters { registry, live, agents, .. } = &self.clusters;
        for member in known.members() {
            if current.node(member.name.as_str()).is_some_and(|entry| entry.node == Some(member.id)) {
                continue;
            }
            agents.end(member.id, true).await;
            live.forget(member.id);
            if !registry.is_expired(member.id).await? {
                self.store.forget(member.id);
            }
        }

        *known = current;
        Ok(())
    }

    async fn trim(&self) -> Result<(), RegistryError> {
        let Clusters { registry, clock, .. } = &self.clusters;
        let kept_ns = i64::try_from(clock.retention(self.retention).as_nanos()).unwrap_or(i64::MAX);
        let deleted =
            registry.trim_expired_nodes(WallTime(clock.now().wall.0.saturating_sub(kept_ns))).await?;
        for node in deleted {
            self.store.forget(node);
        }
        Ok(())
    }
}
