//! The targets of one job: follows its configuration and its sources of targets, and runs a scrape loop for each target.
//!
//! A loop is identified by its target's labels, so a change of other settings leaves no gap and no stale marker.

use crate::config::job::Job;
use crate::discovery::{Discoverer, TargetFiles, TargetGroup};
use crate::exposition::{FAMILIES_MAX, Families};
use crate::problems::{self, Errors};
use crate::report::{DroppedTargets, MetadataReport, TargetReport};
use crate::scrape_loop::ScrapeLoop;
use crate::scraper::{Destination, Sinks, propagate_panic};
use crate::target::Target;
use crate::target_set::{LISTED_MAX, RelabelCache, TargetKey, TargetSet};
use quorate_common::catalog::{DISCOVERY_FAILURES, SCRAPE_JOB_ERRORS};
use quorate_common::records::Records;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Bounds on how often target files are checked. Prometheus watches them, so users expect changes to apply at once.
const POLL_MIN: Duration = Duration::from_secs(1);
const POLL_MAX: Duration = Duration::from_secs(5);
/// New targets start this far apart, up to the whole interval.
const SPACING: Duration = Duration::from_millis(50);
const FAMILIES_PER_RECORD: usize = 32;

/// The task of one job.
pub(crate) struct Pool {
    id: u64,
    errors: watch::Sender<Errors>,
    /// The prefix of its records' IDs.
    prefix: String,
    destination: Destination,
    sinks: Sinks,
    metadata: Arc<PoolMetadata>,
    targets: BTreeMap<TargetKey, watch::Sender<Arc<Target>>>,
    loops: JoinSet<()>,
    started: u64,
    /// The groups and errors of the target files.
    files: (Vec<Arc<TargetGroup>>, Vec<String>),
    discoverer: Discoverer,
    cache: RelabelCache,
    logged: BTreeSet<String>,
}

/// The metadata of all targets of a job.
pub(crate) struct PoolMetadata {
    prefix: String,
    reported: Records,
    families: Mutex<Families>,
}

impl Pool {
    pub(crate) fn new(
        id: u64,
        destination: Destination,
        sinks: Sinks,
        errors: watch::Sender<Errors>,
    ) -> Pool {
        let prefix = format!("{id}/");
        let reported = destination.reported.clone();
        let metadata =
            Arc::new(PoolMetadata { prefix: prefix.clone(), reported, families: Mutex::default() });
        let (targets, loops, files, discoverer, cache, logged) = Default::default();
        Pool {
            id,
            errors,
            prefix,
            destination,
            sinks,
            metadata,
            targets,
            loops,
            started: 0,
            files,
            discoverer,
            cache,
            logged,
        }
    }

    /// Runs until `jobs` is closed.
    pub(crate) async fn run(mut self, mut jobs: watch::Receiver<Arc<Job>>) {
        let (found, mut files) = watch::channel(Default::default());
        let mut polling = Box::pin(poll_files(jobs.clone(), &found));
        loop {
            let job = jobs.borrow_and_update().clone();
            self.sync(&job);
            tokio::select! {
                changed = jobs.changed() => if changed.is_err() { break },
                _ = files.changed() => self.files = files.borrow_and_update().clone(),
                () = self.discoverer.changed() => {}
                () = &mut polling => break,
                () = propagate_panic(&mut self.loops) => {}
            }
        }

        self.targets.clear();
        self.discoverer.set(&[]);
        self.errors.send_modify(|errors| drop(errors.remove(&Some(self.id))));
        self.loops.join_all().await;

        let reported = &self.destination.reported;
        reported.replace::<TargetReport>(&self.prefix, []);
        reported.replace::<DroppedTargets>(&self.prefix, []);
        reported.replace::<MetadataReport>(&self.prefix, []);
    }

    fn sync(&mut self, job: &Arc<Job>) {
        self.discoverer.set(&job.sources);
        let groups = job.static_groups.iter().chain(&self.files.0).cloned().chain(self.discoverer.groups());
        let mut set = TargetSet::new(job, groups, &mut self.cache);
        set.problems.extend(self.files.1.iter().map(|error| TargetReport::invalid(&job.name, error.clone())));
        self.targets.retain(|key, _| set.active.contains_key(key));

        let count = set.active.len() as u32;
        let mut position = 0;
        for (key, target) in std::mem::take(&mut set.active) {
            if let Some(running) = self.targets.get(&key) {
                // New discovered labels must not interrupt or postpone a scrape.
                running
                    .send_if_modified(|old| !std::mem::replace(old, target.clone()).is_scraped_like(&target));
            } else {
                self.start(key, target.clone(), (target.interval / count).min(SPACING) * position);
                position += 1;
            }
        }

        self.publish(&job.name, set);
    }

    fn start(&mut self, key: TargetKey, target: Arc<Target>, offset: Duration) {
        self.started += 1;
        let id = format!("{}{}", self.prefix, self.started);
        let (sender, updates) = watch::channel(target.clone());
        let scrapes =
            ScrapeLoop::new(id, target, self.destination.clone(), self.sinks.clone(), self.metadata.clone());
        self.loops.spawn(scrapes.run(updates, offset));
        self.targets.insert(key, sender);
    }

    fn publish(&mut self, job: &str, mut set: TargetSet) {
        set.problems.truncate(LISTED_MAX);
        let failures: Vec<_> =
            self.discoverer.errors().into_iter().map(|it| TargetReport::invalid(job, it)).collect();
        let mut names = problems::jobs_of(&SCRAPE_JOB_ERRORS, set.problems.iter());
        names.extend(problems::jobs_of(&DISCOVERY_FAILURES, failures.iter()));

        let logged = std::mem::take(&mut self.logged);
        for TargetReport { pool, error, discovered_labels, .. } in &set.problems {
            if self.logged.insert(error.clone()) && !logged.contains(error) {
                let address = discovered_labels.get("__address__");
                tracing::error!(class = "failure", job = pool, address, error, "invalid scrape target");
            }
        }

        for TargetReport { error, .. } in &failures {
            if self.logged.insert(error.clone()) && !logged.contains(error) {
                tracing::warn!(job, error, "discovery failed");
            }
        }

        set.problems.extend(failures);
        self.errors.send_modify(|errors| drop(errors.insert(Some(self.id), names)));
        let ids: Vec<String> = (0..set.problems.len()).map(|at| at.to_string()).collect();
        let reported = &self.destination.reported;
        reported
            .replace(&format!("{}invalid/", self.prefix), ids.iter().map(String::as_str).zip(&set.problems));
        reported.replace(&self.prefix, (set.dropped.count > 0).then_some(("", &set.dropped)));
    }
}

impl PoolMetadata {
    /// Adds a target's families. If targets disagree, the latest to change wins.
    pub(crate) fn add(&self, new: Families) {
        let mut families = self.families.lock().unwrap_or_else(PoisonError::into_inner);
        let mut is_changed = false;
        for (name, metadata) in new {
            if families.get(&name).map_or(families.len() < FAMILIES_MAX, |known| *known != metadata) {
                families.insert(name, metadata);
                is_changed = true;
            }
        }

        if is_changed {
            let mut rest = families.clone().into_iter().peekable();
            let mut part =
                || rest.peek().is_some().then(|| rest.by_ref().take(FAMILIES_PER_RECORD).collect());
            let parts: Vec<_> =
                (0..).map_while(|at: u32| Some((at.to_string(), MetadataReport(part()?)))).collect();
            self.reported.replace(&self.prefix, parts.iter().map(|(id, part)| (id.as_str(), part)));
        }
    }
}

/// Publishes the content of the job's target files. A hung disk blocks only this future.
async fn poll_files(
    mut jobs: watch::Receiver<Arc<Job>>,
    found: &watch::Sender<(Vec<Arc<TargetGroup>>, Vec<String>)>,
) {
    let mut files = TargetFiles::default();
    loop {
        let sources = jobs.borrow_and_update().files.clone();
        let wait = sources.iter().map(|source| source.refresh_interval.clamp(POLL_MIN, POLL_MAX)).min();
        let is_changed = match wait {
            None => files.refresh(&[]),
            Some(_) => {
                let refreshed = tokio::task::spawn_blocking(move || (files.refresh(&sources), files)).await;
                let Ok((is_changed, returned)) = refreshed else { return };
                files = returned;
                is_changed
            }
        };

        if is_changed {
            found.send_replace((
                files.groups().cloned().map(Arc::new).collect(),
                files.errors().map(String::from).collect(),
            ));
        }

        if let Ok(Err(_)) = tokio::time::timeout(wait.unwrap_or(Duration::MAX), jobs.changed()).await {
            return;
        }
    }
}
