//! Runs one task for each source of a job, and holds what they have found.

use super::{Source, TargetGroup};
use crate::scraper::propagate_panic;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;
use tokio::task::{AbortHandle, JoinSet};

/// The running sources of one job.
#[derive(Default)]
pub(crate) struct Discoverer {
    running: Vec<Running>,
    tasks: JoinSet<()>,
    changed: Arc<Notify>,
}

/// Takes the results of one source.
pub(super) struct Publisher {
    found: Arc<Mutex<Found>>,
    changed: Arc<Notify>,
}

#[derive(Default)]
struct Found {
    groups: Vec<Arc<TargetGroup>>,
    error: Option<String>,
}

struct Running {
    source: Arc<Source>,
    task: AbortHandle,
    found: Arc<Mutex<Found>>,
}

impl Discoverer {
    /// Applies a job's sources. A changed one starts with the targets of its predecessor, so a reload leaves no gap.
    pub(crate) fn set(&mut self, sources: &[Arc<Source>]) {
        let mut old = std::mem::take(&mut self.running);
        let mut take = |is_wanted: &dyn Fn(&Source) -> bool| {
            old.iter().position(|running| is_wanted(&running.source)).map(|at| old.remove(at))
        };
        let kept: Vec<_> = sources.iter().map(|source| take(&|old| old.has_settings_of(source))).collect();
        for (source, kept) in sources.iter().cloned().zip(kept) {
            let running = match kept {
                Some(running) => Running { source, ..running },
                None => {
                    let before = take(&|old| old.name == source.name).inspect(|before| before.task.abort());
                    self.start(
                        source,
                        before.map(|before| lock(&before.found).groups.clone()).unwrap_or_default(),
                    )
                }
            };
            self.running.push(running);
        }
        old.iter().for_each(|running| running.task.abort());
    }

    /// Waits until the groups or errors may have changed. Cancel safe.
    pub(crate) async fn changed(&mut self) {
        tokio::select! {
            () = self.changed.notified() => {}
            () = propagate_panic(&mut self.tasks) => {}
        }
    }

    pub(crate) fn groups(&self) -> Vec<Arc<TargetGroup>> {
        self.running.iter().flat_map(|running| lock(&running.found).groups.clone()).collect()
    }

    /// One for each source that is failing.
    pub(crate) fn errors(&self) -> Vec<String> {
        let error = |it: &Running| Some(format!("{}: {}", it.source.name, lock(&it.found).error.as_ref()?));
        self.running.iter().filter_map(error).collect()
    }

    fn start(&mut self, source: Arc<Source>, groups: Vec<Arc<TargetGroup>>) -> Running {
        let found = Arc::new(Mutex::new(Found { groups, error: None }));
        let publisher = Publisher { found: found.clone(), changed: self.changed.clone() };
        Running { task: self.tasks.spawn(source.clone().run(publisher)), source, found }
    }
}

impl Publisher {
    /// Replaces the source's error, and its groups unless they are unknown.
    pub(super) fn publish(&self, groups: Option<Vec<Arc<TargetGroup>>>, error: Option<String>) {
        let mut found = lock(&self.found);
        let groups = groups.filter(|groups| *groups != found.groups);
        if groups.is_some() || error != found.error {
            *found = Found { groups: groups.unwrap_or_else(|| std::mem::take(&mut found.groups)), error };
            self.changed.notify_one();
        }
    }
}

fn lock(found: &Mutex<Found>) -> MutexGuard<'_, Found> {
    found.lock().unwrap_or_else(PoisonError::into_inner)
}
