//! Counts the runs that ended without a clean stop, for `AggregatorCrashLooping`.
//!
//! Each run creates `runs/START_MS`, and removes it when it is asked to stop. The files are empty, so they fit on a
//! full disk. The databases cannot hold this record, because opening them may be what fails.

use crate::app::alerting::{pages, settings_copy};
use crate::app::storage::blocking;
use crate::config::AggregatorConfig;
use quorate_common::atomic_file;
use quorate_common::config::{Environment, Loaded};
use quorate_common::lock::StateLock;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_identity::init::StatePaths;
use quorate_notify::receiver::DashboardUrl;
use quorate_notify::standby::CrashLoopNotifier;
use quorate_promql::LabelSet;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// Runs that began earlier do not count.
const WINDOW_MS: u64 = 3_600_000;
/// A run of this length ends a loop.
const STABLE: Duration = Duration::from_secs(600);
/// The warning's head start, in case the run is killed while the stores open.
const START_WAIT: Duration = Duration::from_secs(1);
/// How long a failed run waits for a slow receiver.
const EXIT_WAIT: Duration = Duration::from_secs(5);
/// A hung disk must not delay the stop.
const REMOVE_WAIT: Duration = Duration::from_secs(1);
/// Names the run that restarted in place. A deposed leader must not wait for the disk, so its successor removes its file.
const REPLACED_RUN: &str = "_QUORATE_REPLACED_RUN";

static RUN: OnceLock<String> = OnceLock::new();

/// The environment variable that keeps a restart in place from counting as a crash.
pub(crate) fn restart_variable() -> Option<(&'static str, &'static String)> {
    RUN.get().map(|run| (REPLACED_RUN, run))
}

/// The first attempt to deliver the warning. Its channel closes when it ends.
pub(crate) struct FirstAttempt(watch::Receiver<()>);

impl FirstAttempt {
    /// Holds back a failure, because the exit would end the attempt.
    pub(crate) async fn before_exit<T, E>(&mut self, outcome: Result<T, E>) -> Result<T, E> {
        if outcome.is_err() {
            timeout(EXIT_WAIT, self.0.changed()).await.ok();
        }
        outcome
    }
}

/// Records this run, and begins to report a loop.
pub(crate) async fn start(
    loaded: &Loaded<AggregatorConfig>,
    now: WallTime,
    shutdown: &Shutdown,
) -> FirstAttempt {
    let (attempting, mut attempt) = watch::channel(());
    if let Some(mut notifier) = record_run(loaded, now, shutdown) {
        shutdown.watch("crash loop warning", async move {
            notifier.attempt().await;
            drop(attempting);
            notifier.run(STABLE).await;
        });
        timeout(START_WAIT, attempt.changed()).await.ok();
    }
    FirstAttempt(attempt)
}

fn record_run(
    loaded: &Loaded<AggregatorConfig>,
    now: WallTime,
    shutdown: &Shutdown,
) -> Option<CrashLoopNotifier> {
    let config = &loaded.value;
    let dir = &loaded.value.state_dir;

    // The start goes on to report a directory that is not initialised, or is in use.
    if !StatePaths::below(dir).authority.is_dir() {
        return None;
    }

    let _lock = StateLock::take(dir).ok()?;
    let runs = dir.join("runs");
    let crashed = crashed_runs(&runs, now.as_millis(), Environment::capture().get(REPLACED_RUN));
    let own = runs.join(RUN.get_or_init(|| now.as_millis().to_string()));

    // The second call fails too if the directory is missing.
    atomic_file::create_directory(&runs).ok();
    if let Err(error) = atomic_file::create(&own, &[], atomic_file::PRIVATE) {
        tracing::warn!(class = "failure", file = %own.display(), %error, "failed to record this run");
    }

    let mut labels = LabelSet::new(&config.rules.external_labels);
    if !config.shard.is_empty() {
        labels.set("shard", &config.ha.shard);
    }

    let settings = || {
        let url = DashboardUrl::parse(&config.http.url);
        let settings = pages::settings(loaded, url.as_ref()).ok()?;
        let settings = pages::templates(loaded, url.as_ref()).apply(settings);
        Some(settings_copy::add_to(settings, config, url.as_ref()))
    };

    // A disk that cannot record the run cannot record a delivery either, so every start would notify.
    let may_fire = own.is_file() && !config.rules.off.iter().any(|name| name == CrashLoopNotifier::ALERT);
    let crashes = if may_fire { crashed.len() } else { 0 };
    let stop = shutdown.clone();
    shutdown.spawn("crash loop", async move {
        if timeout(STABLE, stop.asked()).await.is_err() {
            remove(crashed).await;
            stop.asked().await;
        }
        if stop.failed().is_none() {
            remove(vec![own]).await;
        }
    });

    CrashLoopNotifier::open(&runs, crashes, labels, settings)
}

/// The files of recent crashes. Removes the others.
fn crashed_runs(runs: &Path, now_ms: i64, replaced: Option<&str>) -> Vec<PathBuf> {
    let mut crashed = Vec::new();
    for entry in std::fs::read_dir(runs).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let Ok(start_ms) = name.parse::<i64>() else { continue };
        if start_ms.abs_diff(now_ms) <= WINDOW_MS && replaced != Some(name.as_str()) {
            crashed.push(entry.path());
        } else {
            std::fs::remove_file(entry.path()).ok();
        }
    }
    crashed
}

async fn remove(files: Vec<PathBuf>) {
    let remove_all = move || {
        for file in files {
            std::fs::remove_file(file).ok();
        }
    };
    timeout(REMOVE_WAIT, blocking(remove_all)).await.ok();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_runs_and_restarts_in_place_are_no_crashes() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["1", "8000000", "8000001", "99000000", "notes"] {
            std::fs::write(dir.path().join(name), "").unwrap();
        }
        assert_eq!(crashed_runs(dir.path(), 9_000_000, Some("8000001")), [dir.path().join("8000000")]);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 2);
    }
}
