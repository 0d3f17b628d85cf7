//! Keeps the counts of updates current. The package manager is asked only if its files have changed.

use super::packages::{PackageSystem, Stamp, Updates, is_package_manager_busy, stamp};
use crate::config::AgentConfig;
use crate::discover::entries;
use quorate_common::model::time::{BootTime, Now, WallTime};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

const LIST_AGE_S_MAX: i64 = 2 * 86_400;
/// The alerts start over after 15 minutes without a count.
const RETRY_INTERVAL: Duration = Duration::from_secs(240);

#[derive(Default)]
pub(crate) struct UpdateCounter {
    /// The package manager's files at the previous query.
    stamp: Stamp,
    updates: Option<Updates>,
    next_retry: BootTime,
}

impl UpdateCounter {
    pub(super) fn count(&mut self, config: &AgentConfig, now: Now) -> Option<Updates> {
        let paths = &config.path;
        let system = PackageSystem::of(paths)?;
        let lists = system.lists(paths);
        if lists.is_empty() || config.map.instances_only || is_package_manager_busy(paths) {
            return None;
        }

        let stamp = stamp(&[lists.as_slice(), &system.database(paths)].concat());
        let is_retry_due = self.updates.is_none() && now.boot >= self.next_retry;
        if stamp != self.stamp || is_retry_due {
            self.stamp = stamp;
            self.next_retry = now.boot + RETRY_INTERVAL;
            self.updates = system.updates(config);
        }
        Some(without_stale_zeros(self.updates?, &lists, now.wall))
    }
}

/// Old lists can show that an update is due, but not that none is.
pub(super) fn without_stale_zeros(updates: Updates, lists: &[PathBuf], now: WallTime) -> Updates {
    let oldest_s = now.as_millis() / 1000 - LIST_AGE_S_MAX;
    let is_fresh = |file: &PathBuf| file.metadata().is_ok_and(|it| it.mtime() >= oldest_s);

    // Other lists, such as that of a release, do not change for months.
    let is_stale_security_list = |file: &PathBuf| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        if name.contains("updateinfo") {
            return !entries(&file.with_file_name("")).iter().any(is_fresh);
        }
        name.contains("-security") && name.ends_with("Release") && !is_fresh(file)
    };
    if lists.iter().any(is_fresh) && !lists.iter().any(is_stale_security_list) {
        return updates;
    }

    let is_positive = |count: &u32| *count > 0;
    Updates { all: updates.all.filter(is_positive), security: updates.security.filter(is_positive) }
}
