//! Reload on SIGHUP: the configuration, the CA (changed by `ca roll`), the `hosts` file, the server certificate and
//! key, and the registry (changed by `init --recover`).
//!
//! ```text
//!   read configuration, rules ─┐
//!   read certificate ──────────┴─ all valid? ── yes ─→ applied, revision + 1; keys that need a restart are listed
//!                               └─ no ──→ nothing changes; the error is logged and shown in the status
//!   registry ─→ always re-read, because it holds revocations
//! ```
//!
//! The outcome is also written to the audit log, key by key.

use super::diff::changes;
use super::{ConfigSource, configure, file_problems, made, reload_events};
use crate::app::listeners::advertised::Advertised;
use crate::app::listeners::certificate::Certificate;
use crate::app::listeners::public_url::PublicUrlReloader;
use crate::app::listeners::web_pages::WebPages;
use crate::config::AggregatorConfig;
use quorate_api::grpc::diagnostic::{Configuration, ReloadOutcome};
use quorate_api::settings::{FileSettings, StoredSettings};
use quorate_common::clock::{Clock, monotonic_us};
use quorate_common::config::{ConfigError, Loaded};
use quorate_common::error::chain;
use quorate_common::program::Failure;
use quorate_common::service::Service;
use quorate_common::shutdown::Shutdown;
use quorate_common::systemd::{Notifier, State};
use quorate_common::telemetry::LogLevelHandle;
use quorate_identity::registry::Registry;
use quorate_limits::Limits;
use quorate_rules::RuleSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::Signal;
use tokio::sync::watch;

/// Interval between calls of [`Certificate::renew`]. It is short, so that a clock step is noticed at once.
pub(crate) const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Handles through which a reload updates the running components.
pub(crate) struct ReloadTargets {
    /// The log level.
    pub log_level: LogLevelHandle,
    /// The limits.
    pub limits: watch::Sender<Arc<Limits>>,
    /// Health evaluation settings.
    pub quorums: quorate_api::quorums::Quorums,
    /// Declarations about stops.
    pub stops: quorate_api::stops::Stops,
    /// The rules.
    pub rules: watch::Sender<Arc<RuleSet>>,
    /// The thresholds of built-in rules, which are read when the rules change.
    pub thresholds: watch::Sender<Vec<quorate_rules::LabelThreshold>>,
    /// Locations of rule files.
    pub rule_files: watch::Sender<quorate_rules::config::Config>,
    /// Routing, receivers and the status page.
    pub stored: StoredSettings,
    /// The advertised addresses.
    pub advertised: Advertised,
    /// The service checks.
    pub checks: quorate_checks::Checks,
    /// The scrape jobs.
    pub scrape: watch::Sender<quorate_scrape::Config>,
    /// The log store.
    pub logs: Arc<quorate_logstore::LogStore>,
    /// The public URL.
    pub public_url: PublicUrlReloader,
    /// Dashboards and logins.
    pub web_pages: WebPages,
    /// The change events.
    pub events: quorate_causes::Events,
}

/// The reload task.
pub(crate) struct Reload {
    /// The configuration's location and the flags that override it.
    pub loading: ConfigSource,
    /// The active configuration.
    pub config: AggregatorConfig,
    /// The components to update.
    pub live: ReloadTargets,
    /// The configuration status, for the APIs.
    pub shown: watch::Sender<Configuration>,
    /// The registry of nodes and users.
    pub registry: Registry,
    /// The CA and server certificates.
    pub certificate: Certificate,
    /// The service manager.
    pub notifier: Notifier,
    /// The wall clock.
    pub clock: Arc<dyn Clock>,
}

/// The part that failed to load, and the error.
type ReloadFailure = (&'static str, String);

impl Reload {
    /// Reloads on each signal and renews the server certificate when due, until shutdown.
    pub(crate) async fn run(mut self, mut signals: Signal, shutdown: Shutdown) {
        let mut look = tokio::time::interval(LOOK_EVERY);
        loop {
            tokio::select! {
                () = shutdown.asked() => return,
                _ = look.tick() => self.certificate.renew(self.clock.now().wall),
                Some(()) = signals.recv() => {
                    self.notifier.notify(&[State::Reloading { at_us: monotonic_us() }]);
                    self.reload_registry().await;
                    let (before, fingerprint) = (self.settings(), self.certificate.fingerprint());
                    // It reads files and compiles regular expressions, which must not delay heartbeats.
                    let taken = tokio::task::block_in_place(|| self.take());
                    if taken.is_ok() {
                        let events = before.events(&self.settings(), self.live.events.now());
                        events.into_iter().for_each(|event| self.live.events.record(event));
                    }
                    // Before any await, so that the status shows the new revision together with its outcome.
                    self.report(taken.clone());
                    let is_other = self.certificate.fingerprint() != fingerprint;
                    self.note(self.detail(&before, is_other, &taken)).await;
                    self.notifier.notify(&[State::Ready]);
                }
            }
        }
    }

    async fn reload_registry(&self) {
        match self.registry.reload().await {
            Ok(()) => tracing::info!(class = "success", what = "registry", "reloaded"),
            Err(error) => failed("registry", &chain(&error)),
        }
    }

    /// Applies everything or nothing. Returns the changed keys that need a restart.
    fn take(&mut self) -> Result<Vec<&'static str>, ReloadFailure> {
        // The default file may have been created since the start.
        let common = &mut self.loading.common;
        common.config = Service::AGGREGATOR.config(common.config.as_deref(), common.dir.as_deref());
        let mut loaded = configure(&self.loading).map_err(|failure| ("configuration", text(failure)))?;

        // As `check-config` does, whose verdict `systemctl reload` reports.
        let problems = file_problems(&loaded);
        if !problems.is_empty() {
            return Err(("configuration", ConfigError { problems }.to_string()));
        }

        let dashboard = self.live.public_url.url.complete(&mut loaded.value);
        let (rules, pages) =
            made(&loaded, dashboard.as_ref()).map_err(|error| ("configuration", error.to_string()))?;
        let Loaded { value: config, files, .. } = loaded;
        let now = self.clock.now().wall;
        let hosts = self.certificate.follow_hosts(now).map_err(|error| ("certificate", chain(&error)))?;
        let certificate = self.certificate.read(now).map_err(|error| ("certificate", chain(&error)))?;

        // From here on nothing fails.
        let needs_restart = self.config.needs_restart(&config);
        self.config = self.config.merged(config);
        self.live.thresholds.send_replace(self.config.rules.threshold.clone());
        self.live.rules.send_replace(rules);

        let file = FileSettings::new(pages, &self.config.notify, &self.config.status_page, dashboard);
        self.live.stored.configure(file);
        self.live.advertised.hosts = hosts;
        self.put(&files);
        self.certificate.show(certificate);
        Ok(needs_restart)
    }

    fn put(&self, files: &[PathBuf]) {
        let config = &self.config;
        let live = &self.live;
        let now = self.clock.now().wall;
        live.log_level.set_level(config.log.level);
        live.limits.send_if_modified(|limits| replace(limits, Arc::new(config.scaled_limits())));
        live.quorums.configure(crate::app::ha::shards::own_evaluate(config), &config.api_checks);
        live.stops.configure(&config.stops);
        live.rule_files.send_if_modified(|files| replace(files, config.rules.for_rule_set()));
        live.checks.set_config(config.check.clone(), config.api_checks.clone());
        live.advertised.set(&config.advertise);
        live.public_url.set(&config.http);
        live.web_pages.configure(config);
        live.scrape.send_replace(config.scrape.clone());
        live.logs.configure(config.logs);

        self.shown.send_modify(|shown| {
            shown.revision += 1;
            shown.since = now;
            shown.files = files.to_vec();
        });
    }

    fn settings(&self) -> reload_events::Settings {
        reload_events::Settings::new(&self.config, &self.live.rules.borrow())
    }

    /// What changed since `before`, in one line.
    fn detail(
        &self,
        before: &reload_events::Settings,
        is_other: bool,
        taken: &Result<Vec<&'static str>, ReloadFailure>,
    ) -> String {
        match taken {
            Err((what, text)) => format!("failed, keeping previous config: {what}: {text}"),
            Ok(needs_restart) => {
                let after = self.settings();
                let changed = changes(&before.leaves, &after.leaves);
                let rules = before.rule_changes(&after);
                let certificate = if is_other { "new certificate" } else { "" };
                let later = needs_restart.join(", ");
                let later = if later.is_empty() { later } else { format!("needs a restart: {later}") };
                let parts = [changed.as_str(), &rules, certificate, &later];
                let text = parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("; ");
                // Other parts of rules, dashboards and the files of secrets are not compared.
                if text.is_empty() { "no key or rule expression changed".to_owned() } else { text }
            }
        }
    }

    /// Audited as `local`, because the signal came from this host.
    async fn note(&self, detail: String) {
        let noted =
            self.registry.note_local("reload", ("configuration", detail), self.clock.now().wall).await;
        if let Err(error) = noted {
            tracing::error!(class = "failure", error = chain(&error), "failed to write the audit log");
        }
    }

    fn report(&self, taken: Result<Vec<&'static str>, ReloadFailure>) {
        let at = self.clock.now().wall;
        let last = match &taken {
            Ok(needs_restart) => {
                for what in ["configuration", "certificate"] {
                    tracing::info!(
                        class = "success",
                        what,
                        revision = self.shown.borrow().revision,
                        "reloaded"
                    );
                }

                if !needs_restart.is_empty() {
                    let changed = needs_restart.join(", ");
                    tracing::warn!(class = "action", changed, "needs a restart");
                }

                ReloadOutcome {
                    at,
                    ok: true,
                    text: "reloaded configuration, certificate and registry".to_owned(),
                }
            }
            Err((what, text)) => {
                failed(what, text);
                ReloadOutcome { at, ok: false, text: format!("{what}: {text}") }
            }
        };

        self.shown.send_modify(|shown| {
            shown.last_reload = Some(last);
            if let Ok(needs_restart) = taken {
                shown.needs_restart = needs_restart;
            }
        });
    }
}

fn failed(what: &'static str, error: &str) {
    tracing::error!(class = "failure", what, error, "reload failed, keeping previous config");
}

pub(crate) fn text(failure: Failure) -> String {
    match failure {
        Failure::Configuration(text) | Failure::Failed(text) => text,
        Failure::Verdict(code) => format!("exit code {code}"),
    }
}

/// Replaces a value and returns whether it changed.
fn replace<T: PartialEq>(old: &mut T, new: T) -> bool {
    let differs = *old != new;
    *old = new;
    differs
}
