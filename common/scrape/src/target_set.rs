//! Relabels all addresses of a job, and sorts them into active, dropped and invalid targets.

use crate::config::job::Job;
use crate::discovery::TargetGroup;
use crate::report::{DroppedTargets, TargetReport};
use crate::target::{Target, discovered_labels, shown_labels};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// The most dropped targets, and the most problems, that are listed for a job.
pub(crate) const LISTED_MAX: usize = 100;
/// The labels of the listed dropped targets must fit in one record.
const DROPPED_BYTES_MAX: usize = 48 << 10;

/// A target's labels, and a number to distinguish targets that have the same.
pub(crate) type TargetKey = (Vec<(String, String)>, usize);
/// The result for one address; `None` if it is dropped.
type Outcome = Result<Option<Arc<Target>>, String>;

/// The outcome of relabelling all addresses of a job.
#[derive(Default)]
pub(crate) struct TargetSet {
    pub active: BTreeMap<TargetKey, Arc<Target>>,
    pub dropped: DroppedTargets,
    pub problems: Vec<TargetReport>,
    dropped_bytes: usize,
}

/// The outcomes of a job's previous set, so that one changed pod does not relabel thousands.
#[derive(Default)]
pub(crate) struct RelabelCache {
    job: Option<Arc<Job>>,
    outcomes: HashMap<Arc<TargetGroup>, Vec<Outcome>>,
}

impl TargetSet {
    pub(crate) fn new(
        job: &Arc<Job>,
        groups: impl Iterator<Item = Arc<TargetGroup>>,
        cache: &mut RelabelCache,
    ) -> TargetSet {
        let mut set = TargetSet::default();
        let mut known = std::mem::take(&mut cache.outcomes);
        if cache.job.replace(job.clone()).is_none_or(|before| !Arc::ptr_eq(&before, job)) {
            known.clear();
        }

        set.dropped.pool.clone_from(&job.name);
        for group in groups {
            let relabel = |address: &String| {
                Target::new(job, &discovered_labels(job, address, &group.labels)).map(|it| it.map(Arc::new))
            };
            let outcomes =
                known.remove(&group).unwrap_or_else(|| group.addresses.iter().map(relabel).collect());
            for (address, outcome) in group.addresses.iter().zip(&outcomes) {
                set.add(job, address, &group, outcome);
            }
            cache.outcomes.insert(group, outcomes);
        }

        if let Some(limit) = job.settings.target_limit.filter(|limit| set.active.len() > *limit) {
            let error =
                format!("target_limit exceeded (number of targets: {}, limit: {limit})", set.active.len());
            for target in set.active.values_mut() {
                Arc::make_mut(target).refusal = Some(error.clone());
            }
        }
        set
    }

    pub(crate) fn uncached(job: &Arc<Job>, groups: impl Iterator<Item = Arc<TargetGroup>>) -> TargetSet {
        TargetSet::new(job, groups, &mut RelabelCache::default())
    }

    fn add(&mut self, job: &Job, address: &str, group: &TargetGroup, outcome: &Outcome) {
        let shown = || shown_labels(&discovered_labels(job, address, &group.labels));
        match outcome {
            Ok(Some(target)) => {
                let mut key = (target.labels.clone(), 0);
                while self.active.get(&key).is_some_and(|other| other.url != target.url) {
                    key.1 += 1;
                }
                self.active.entry(key).or_insert_with(|| target.clone());
            }
            Ok(None) => {
                self.dropped.count += 1;
                let listed_max = job.settings.keep_dropped_targets.unwrap_or(LISTED_MAX).min(LISTED_MAX);
                if self.dropped.count <= listed_max && self.dropped_bytes < DROPPED_BYTES_MAX {
                    let labels = shown();
                    self.dropped_bytes +=
                        labels.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>();
                    self.dropped.discovered_labels.push(labels);
                }
            }
            Err(error) if self.problems.len() < LISTED_MAX => {
                let invalid = TargetReport::invalid(&job.name, error.clone());
                self.problems.push(TargetReport { discovered_labels: shown(), ..invalid });
            }
            Err(_) => {}
        }
    }
}

/// The errors of a job's static targets, for `check-config`.
pub(crate) fn static_errors(job: &Arc<Job>) -> impl Iterator<Item = String> {
    let problems = TargetSet::uncached(job, job.static_groups.iter().cloned()).problems.into_iter();
    problems.map(|report| format!("job `{}`: {}", report.pool.escape_debug(), report.error))
}
