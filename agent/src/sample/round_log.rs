//! The log line of each collection.

use super::collect::Collection;
use super::round::Round;
use quorate_common::model::time::BootTime;
use std::time::Duration;
use tracing::Level;

/// Collections at shorter intervals are logged at `debug`, because they would flood the log.
const INFO_INTERVAL_MS_MIN: u32 = 30_000;
/// Limits those lines while the rate is raised. The burst is for collections on request.
const INFO_APART: Duration = Duration::from_secs(20);
const INFO_BURST: u32 = 4;

/// Logs collections.
#[derive(Default)]
pub(super) struct RoundLog {
    hostname: String,
    is_info: bool,
    /// When the burst is whole again.
    next_info: BootTime,
}

impl RoundLog {
    /// For an agent with this configured interval.
    pub(super) fn new(hostname: String, interval_ms: u32) -> RoundLog {
        RoundLog { hostname, is_info: interval_ms >= INFO_INTERVAL_MS_MIN, next_info: BootTime(0) }
    }

    /// Logs a round, for which the collectors ran for `took`.
    pub(super) fn write(&mut self, collection: &Collection, round: &Round, took: Duration) {
        let is_info = self.is_info && round.at.boot + INFO_APART * (INFO_BURST - 1) >= self.next_info;
        if !is_info && !tracing::enabled!(Level::DEBUG) {
            return;
        }

        let (system_metrics, process_metrics) = collection.sampled_series(round);
        let hostname = &*self.hostname;
        let duration_seconds = took.as_secs_f64();
        if is_info {
            self.next_info = self.next_info.max(round.at.boot) + INFO_APART;
            tracing::info!(hostname, system_metrics, process_metrics, duration_seconds, "metrics collected");
        } else {
            tracing::debug!(hostname, system_metrics, process_metrics, duration_seconds, "metrics collected");
        }
    }
}
