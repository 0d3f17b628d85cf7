//! The log line of each collection.

use super::collect::Collection;
use super::round::Round;
use std::time::Duration;
use tracing::Level;

/// Collections at shorter intervals are logged at `debug`, because they would flood the log.
const INFO_INTERVAL_MS_MIN: u32 = 30_000;

/// Logs collections.
#[derive(Default)]
pub(super) struct RoundLog {
    hostname: String,
    is_info: bool,
}

impl RoundLog {
    /// For an agent with this configured interval.
    pub(super) fn new(hostname: String, interval_ms: u32) -> RoundLog {
        RoundLog { hostname, is_info: interval_ms >= INFO_INTERVAL_MS_MIN }
    }

    /// Logs a round, for which the collectors ran for `took`.
    pub(super) fn write(&self, collection: &Collection, round: &Round, took: Duration) {
        if !self.is_info && !tracing::enabled!(Level::DEBUG) {
            return;
        }
        let (system_metrics, process_metrics) = collection.sampled_series(round);
        let (hostname, duration_seconds) = (&*self.hostname, took.as_secs_f64());
        if self.is_info {
            tracing::info!(hostname, system_metrics, process_metrics, duration_seconds, "metrics collected");
        } else {
            tracing::debug!(hostname, system_metrics, process_metrics, duration_seconds, "metrics collected");
        }
    }
}
