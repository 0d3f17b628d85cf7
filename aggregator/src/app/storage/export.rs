//! Starts the export of samples, and writes an exporter's counters as series.

use super::blocking;
use crate::app::Settings;
use crate::app::listeners::Services;
use crate::app::self_metrics::periodic_series;
use quorate_common::clock::Clock;
use quorate_common::model::label::Labels;
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_export::samples::{Exporter, Members, SampleExport, Source};
use quorate_export::{Signal, Stats};
use quorate_identity::registry::Registry;
use quorate_ingest::samples::Value;
use quorate_tsdb::db::Db;
use std::sync::Arc;
use std::time::Duration;

/// How long a clean stop waits for the remote store. The rest is sent after the next start.
const DRAIN_DEADLINE: Duration = Duration::from_secs(3);

/// A running export of samples.
pub(crate) struct Export {
    /// Waits for its progress.
    pub handle: SampleExport,
    stats: Arc<Stats>,
}

/// Starts the export if it is configured. Call it before anything writes to the store.
pub(in crate::app) async fn start(
    Settings { config, .. }: &Settings,
    store: &Arc<Db>,
    registry: &Registry,
    clock: &Arc<dyn Clock>,
    shutdown: &Shutdown,
) -> Result<Option<Export>, Failure> {
    let mut destination = config.export.samples.clone();
    destination.external_labels = crate::app::ha::shards::external_labels(config);
    destination.external_labels.retain(|_, value| !value.is_empty());

    if !destination.is_enabled() {
        return Ok(None);
    }

    tracing::info!(url = destination.redacted_url(), "exporting samples");
    let auth_cache = registry.auth_cache();
    let expired = registry.expired_nodes();
    let members: Members = Arc::new(move |wanted| {
        let auth_cache = auth_cache.borrow().clone();
        let expired = expired.borrow().clone();
        // A node that has moved to another shard may have left unsent samples here.
        let all = expired.iter().chain(auth_cache.foreign_members()).chain(auth_cache.members());
        all.filter(|member| wanted.contains(&member.id)).cloned().collect()
    });

    let stats = Arc::new(Stats::new(Signal::Samples));
    let source = Source::new(store.clone(), members);
    let clock = clock.clone();
    let counters = stats.clone();
    let exporter = blocking(move || Exporter::from_config(&destination, source, clock, counters)).await?;
    let exporter = exporter.map_err(Failure::Failed)?;
    let handle = exporter.handle();

    // It outlives the other tasks, so that it can send their last samples.
    shutdown.watch("sample export", exporter.run());
    Ok(Some(Export { handle, stats }))
}

impl Export {
    /// Starts writing its series.
    pub(crate) fn report(&self, services: &Services, shutdown: &Shutdown) {
        write_series("sample export", self.stats.clone(), services, shutdown);
    }
}

/// Sends the last samples at a clean stop.
pub(crate) async fn drain(export: Option<&Export>) {
    if let Some(export) = export
        && tokio::time::timeout(DRAIN_DEADLINE, export.handle.drain()).await.is_err()
    {
        tracing::warn!("some samples are not exported yet; they are sent after the next start");
    }
}

/// Spawns a task that regularly writes one signal's counters as the series of `source`.
pub(crate) fn write_series(
    source: &'static str,
    stats: Arc<Stats>,
    services: &Services,
    shutdown: &Shutdown,
) {
    let clock = services.clusters.clock.clone();
    periodic_series::spawn(source, services, shutdown, move || {
        let values = stats.values(clock.now().wall).into_iter().filter_map(|(def, labels, value)| {
            Some(Value { metric: def.name.into(), labels: Labels::new(labels).ok()?, value })
        });
        values.collect()
    });
}
