//! Reloads the configuration on SIGHUP.
//!
//! The log level, log collection and the application sources take effect. Other changes are logged and need a restart,
//! which loses no acknowledged sample. An invalid configuration is logged and reported in a metric, and the previous one
//! stays in force.

use super::configure;
use crate::cli::Common;
use crate::config::AgentConfig;
use crate::sample::{Inbox, Sampling};
use quorate_common::appender::{Appendable, SeriesList, series};
use quorate_common::catalog::{RELOAD_SUCCESS, RELOAD_TIME};
use quorate_common::clock::{Clock, SystemClock, monotonic_us};
use quorate_common::model::label::Labels;
use quorate_common::program::Failure;
use quorate_common::service::Service;
use quorate_common::shutdown::Shutdown;
use quorate_common::systemd::{Notifier, State};
use quorate_common::telemetry::LogLevelHandle;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::Signal;
use tokio::sync::watch;

/// How often the outcome of the last reload is reported.
const REPORT_INTERVAL: Duration = Duration::from_secs(15);

/// The configuration reload task.
pub(crate) struct Reload {
    /// Flags that locate and override the configuration.
    pub common: Common,
    /// The active configuration.
    pub config: AgentConfig,
    /// Passes each new configuration to the application sources.
    pub publish: watch::Sender<Arc<AgentConfig>>,
    /// Changes the log level.
    pub log_level: LogLevelHandle,
    /// Notifies systemd when a reload starts and ends.
    pub notifier: Notifier,
    /// Takes the outcome of the last reload, and the time of the last successful one.
    pub samples: Inbox,
}

impl Reload {
    /// Reloads on each signal until shutdown.
    pub(crate) async fn run(mut self, mut signals: Signal, shutdown: Shutdown) {
        let specs =
            [RELOAD_SUCCESS.name, RELOAD_TIME.name].map(|name| series(name.into(), Labels::default()));

        let without_time = SeriesList::from(&specs[..1]);
        let with_time = SeriesList::from(&specs[..]);
        let mut appender = None;
        let mut succeeded = None;
        let mut reloaded_s = None;
        loop {
            tokio::select! {
                () = shutdown.asked() => return,
                Some(()) = signals.recv() => {
                    self.notifier.notify(&[State::Reloading { at_us: monotonic_us() }]);
                    succeeded = Some(self.once());
                    if succeeded == Some(true) {
                        reloaded_s = Some(SystemClock.now().wall.as_millis() as f64 / 1e3);
                    }
                    self.notifier.notify(&[State::Ready]);
                }
                () = tokio::time::sleep(REPORT_INTERVAL), if succeeded.is_some() => {}
            }

            let appender = appender.get_or_insert_with(|| self.samples.appender(REPORT_INTERVAL));
            let list = if reloaded_s.is_some() { &with_time } else { &without_time };
            let values = [f64::from(u8::from(succeeded == Some(true))), reloaded_s.unwrap_or(0.0)];

            // The series quota has its own message and metric.
            appender.append(list, &values[..list.len()]).ok();
        }
    }

    /// Returns whether the configuration is valid.
    fn once(&mut self) -> bool {
        // The default file may have been created since the start.
        self.common.config = Service::AGENT.config(self.common.config.as_deref(), self.common.dir.as_deref());

        // As `check-config` does, whose verdict `systemctl reload` reports.
        let verify = |new: AgentConfig| new.verify_files().map(|()| new);
        match configure(&self.common)
            .and_then(|new| verify(new).map_err(|error| Failure::configuration(&error)))
        {
            Ok(new) => {
                self.apply(&new);
                return true;
            }
            Err(Failure::Configuration(error) | Failure::Failed(error)) => {
                tracing::error!(class = "failure", error, "reload failed, keeping previous config");
            }
            // Only `doctor` returns this, after printing its findings.
            Err(Failure::Verdict(_)) => {}
        }
        false
    }

    fn apply(&mut self, new: &AgentConfig) {
        self.log_level.set_level(new.log.level);
        self.config.log.level = new.log.level;
        self.publish.send_replace(Arc::new(new.clone()));
        tracing::info!(class = "success", log_level = %new.log.level, "reloaded");
        let waiting = changed(&self.config, new).join(", ");
        if !waiting.is_empty() {
            tracing::warn!(
                class = "action",
                changed = waiting,
                "restart required to apply the other changes"
            );
        }
    }
}

/// Passes each new configuration to the collectors, which apply its selection of devices, cgroups and units.
pub(crate) async fn follow_selection(
    sampling: Sampling,
    mut current: watch::Receiver<Arc<AgentConfig>>,
    shutdown: Shutdown,
) {
    loop {
        tokio::select! {
            () = shutdown.asked() => return,
            Ok(()) = current.changed() => sampling.reload(&current.borrow().sample),
        }
    }
}

/// The keys and sections that differ.
fn changed(old: &AgentConfig, new: &AgentConfig) -> Vec<&'static str> {
    let parts = [
        ("state_dir", old.state_dir != new.state_dir),
        ("aggregators", old.aggregators != new.aggregators),
        ("sample", old.sample.needs_restart(&new.sample)),
        ("path", old.path != new.path),
        ("recorder", old.recorder != new.recorder),
        ("budget", old.budget != new.budget),
        ("spool", old.spool != new.spool),
        ("evidence", old.evidence != new.evidence),
        ("log", old.log != new.log),
    ];
    parts.into_iter().filter(|(_, differs)| *differs).map(|(name, _)| name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_changed_keys() {
        let old = AgentConfig::default();
        assert!(changed(&old, &old).is_empty());
        let mut new = AgentConfig { aggregators: vec!["a:1".into()], ..AgentConfig::default() };
        new.sample.interval_ms = 2000;
        assert_eq!(changed(&old, &new), ["aggregators", "sample"]);
        // The key count catches a new key that is missing from `changed`.
        let keys = serde_json::to_value(&old).unwrap().as_object().unwrap().len();
        assert_eq!(keys, 21, "every key of the configuration is compared or reloaded");
    }
}
