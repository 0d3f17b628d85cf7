//! Opens the log store, adds it to backups, and exports its counters as series.

use super::blocking;
use crate::app::listeners::Services;
use crate::app::self_metrics::periodic_series;
use crate::config::AggregatorConfig;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::clock::Clock;
use quorate_common::disk::Disk;
use quorate_common::model::label::Labels;
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_ingest::samples::Value;
use quorate_logstore::{DIRECTORY, LogStore, REJECTION_REASONS, Stats};
use std::sync::Arc;
use tonic::service::Routes;

/// Opens the store. A broken directory does not fail this, so that monitoring goes on without logs.
pub(crate) async fn open(
    disk: Arc<dyn Disk>,
    config: &AggregatorConfig,
    clock: Arc<dyn Clock>,
) -> Result<Arc<LogStore>, Failure> {
    let directory = config.state_dir.join(DIRECTORY);
    let config = config.logs;
    let opened = blocking(move || LogStore::open(disk, &directory, config, clock)).await?;
    opened.map(Arc::new).map_err(|error| Failure::failed(&error))
}

/// Attaches the store to every request, where the backup handler finds it.
pub(crate) fn include_in_backups(routes: Routes, store: &Arc<LogStore>) -> Routes {
    routes.into_axum_router().layer(axum::Extension(store.clone())).into()
}

/// Spawns a task that writes the series regularly.
pub(crate) fn export_metrics(services: &Services, shutdown: &Shutdown) {
    let store = services.logs.clone();
    periodic_series::spawn("logs", services, shutdown, move || values(&store.stats()));
}

fn values(stats: &Stats) -> Vec<Value> {
    let value = |def: &MetricDef, label: Option<(&str, &str)>, value: u64| {
        Some(Value { metric: def.name.into(), labels: Labels::new(label).ok()?, value: value as f64 })
    };
    let totals = [
        value(&catalog::LOG_LINES, None, stats.lines),
        value(&catalog::LOG_STREAMS, None, stats.streams),
        value(&catalog::LOG_STORE_BYTES, None, stats.bytes),
        value(&catalog::LOG_STORE_FAILING, None, stats.failure.is_some().into()),
    ];

    // Counters start at 0, so that `increase` sees the first rejection.
    let rejected = REJECTION_REASONS.map(|reason| {
        let lines = stats.rejected.get(reason).copied().unwrap_or_default();
        value(&catalog::LOG_REJECTED, Some(("reason", reason)), lines)
    });
    let gaps =
        stats.gaps.iter().map(|(cause, gaps)| value(&catalog::LOG_GAPS, Some(("cause", cause)), *gaps));
    totals.into_iter().chain(rejected).chain(gaps).flatten().collect()
}
