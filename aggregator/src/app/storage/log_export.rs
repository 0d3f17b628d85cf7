//! Starts the export of logs.

use super::export::write_series;
use super::log_takeover;
use crate::app::Settings;
use crate::app::listeners::Services;
use quorate_common::program::Failure;
use quorate_common::shutdown::Shutdown;
use quorate_export::logs::LogExporter;
use quorate_export::{Signal, Stats};
use std::sync::Arc;
use std::time::Duration;

/// How long a clean stop waits for the remote store. The rest is sent after the next start.
const DRAIN_DEADLINE: Duration = Duration::from_secs(2);

/// Starts the export if it is configured. Call it before the listeners serve.
pub(in crate::app) async fn start(
    settings: &Settings,
    services: &Services,
    shutdown: &Shutdown,
) -> Result<(), Failure> {
    let mut config = log_takeover::destination(&settings.config);
    config.external_labels.retain(|_, value| !value.is_empty());

    let destination = config.destination();
    if !destination.is_enabled() {
        return Ok(());
    }

    tracing::info!(url = destination.redacted_url(), "exporting logs");
    let clock = services.clusters.clock.clone();
    let stats = Arc::new(Stats::new(Signal::Logs));
    let exporter = LogExporter::from_config(&config, services.logs.follower(), clock, stats.clone()).await;
    let mut exporter = exporter.map_err(Failure::Configuration)?;
    let stop = shutdown.clone();

    if services.lease.is_some() && log_takeover::read_url(settings).is_some() {
        exporter.enable_read_back();
    }

    shutdown.spawn("log export", async move {
        tokio::select! { () = exporter.run() => {}, () = stop.asked() => {} }
        if tokio::time::timeout(DRAIN_DEADLINE, exporter.flush()).await.is_err() {
            tracing::warn!("some log lines are not exported yet; they are sent after the next start");
        }
    });

    write_series("log export counters", stats, services, shutdown);
    Ok(())
}
