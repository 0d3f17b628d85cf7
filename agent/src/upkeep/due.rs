//! Keeps what is due current, and repeats a costly query only if its answer may have changed.

use super::packages::{BrokenPackages, PackageSystem};
use super::reboot;
use super::root_report::RootReport;
use super::updates::UpdateCounter;
use crate::config::AgentConfig;
use quorate_common::appender::{SeriesList, series};
use quorate_common::catalog::HOST_DUE;
use quorate_common::model::label::Labels;
use quorate_common::model::time::{BootTime, Now};
use quorate_probe::upkeep::Due;
use std::time::Duration;

const SCAN_INTERVAL: Duration = Duration::from_secs(600);

#[derive(Default)]
pub(crate) struct DueReader {
    broken: BrokenPackages,
    updates: UpdateCounter,
    outdated_services: Option<Vec<String>>,
    next_scan: BootTime,
}

impl DueReader {
    /// What is costly stays unknown until the agent `is_settled`.
    pub(crate) fn read(&mut self, config: &AgentConfig, now: Now, is_settled: bool) -> Due {
        let paths = &config.path;
        let mut due = reboot::signs(paths);
        let of_root = RootReport::read(paths, now.wall).unwrap_or_default();
        due.outdated_services = of_root.outdated_services;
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

        // dnf fits neither the agent's sandbox nor its memory limit.
        let mut updates = of_root.updates;
        if updates.is_none() && matches!(PackageSystem::of(paths), Some(PackageSystem::Debian)) {
            updates = self.updates.count(config, now);
        }

        due.updates = updates.and_then(|it| it.all);
        due.security_updates = updates.and_then(|it| it.security);
        due.broken_packages = self.broken.count(paths);
        due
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
