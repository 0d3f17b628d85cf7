//! Keeps what is due current, and repeats a costly query only if its answer may have changed.

use super::packages::{BrokenPackages, PackageSystem, Stamp, Updates, stamp};
use super::reboot;
use super::root_report::RootReport;
use crate::config::AgentConfig;
use quorate_common::appender::{SeriesList, series};
use quorate_common::catalog::HOST_DUE;
use quorate_common::model::label::Labels;
use quorate_common::model::time::{BootTime, Now};
use quorate_probe::upkeep::Due;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

const LIST_AGE_S_MAX: i64 = 7 * 86_400;
const SCAN_INTERVAL: Duration = Duration::from_secs(600);
const RETRY_INTERVAL: Duration = Duration::from_secs(3600);

#[derive(Default)]
pub(crate) struct DueReader {
    broken: BrokenPackages,
    /// The package manager's files at the previous reading.
    stamp: Stamp,
    updates: Option<Updates>,
    next_query: BootTime,
    outdated_services: Option<Vec<String>>,
    next_scan: BootTime,
}

impl DueReader {
    /// What is costly stays unknown until the agent `is_settled`.
    pub(crate) fn read(&mut self, config: &AgentConfig, now: Now, is_settled: bool) -> Due {
        let paths = &config.path;
        let mut due = reboot::signs(paths);
        due.outdated_services = RootReport::read(paths, now.wall).and_then(|it| it.outdated_services);
        if !is_settled {
            return due;
        }

        if due.outdated_services.is_none() {
            if now.boot >= self.next_scan {
                self.next_scan = now.boot + SCAN_INTERVAL;
                self.outdated_services = reboot::outdated_services(paths);
            }
            due.outdated_services.clone_from(&self.outdated_services);
        }

        due.broken_packages = self.broken.count(paths);
        if let Some(updates) = self.updates(config, now) {
            due.updates = Some(updates.all);
            due.security_updates = updates.security;
        }
        due
    }

    fn updates(&mut self, config: &AgentConfig, now: Now) -> Option<Updates> {
        let system = PackageSystem::of(&config.path)?;
        let lists = system.lists(&config.path);
        let newest_s = lists.iter().filter_map(|list| Some(list.metadata().ok()?.mtime())).max()?;
        if newest_s < now.wall.as_millis() / 1000 - LIST_AGE_S_MAX {
            return None;
        }

        let stamp = stamp(&[lists, system.database(&config.path)].concat());
        if stamp != self.stamp {
            // The package manager may still be at work, so the query waits for a reading without a change.
            self.stamp = stamp;
            self.updates = None;
            self.next_query = now.boot;
        } else if self.updates.is_none() && now.boot >= self.next_query {
            self.next_query = now.boot + RETRY_INTERVAL;
            self.updates = system.updates(config);
        }
        self.updates
    }
}

/// One series, and its value, for each part that is known.
pub(crate) fn due_series(due: &Due) -> (SeriesList, Vec<f64>) {
    let parts = [
        ("reboot", due.reboot.map(u32::from)),
        ("kernel", due.kernel.map(u32::from)),
        ("outdated_services", due.outdated_services.as_ref().map(|units| units.len() as u32)),
        ("updates", due.updates),
        ("security_updates", due.security_updates),
        ("broken_packages", due.broken_packages),
    ];
    let known = parts.into_iter().filter_map(|(work, count)| {
        let labels = Labels::new([("work", work)]).ok()?;
        Some((series(HOST_DUE.name.into(), labels), f64::from(count?)))
    });

    let (list, values): (Vec<_>, Vec<f64>) = known.unzip();
    (list.into(), values)
}
