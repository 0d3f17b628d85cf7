//! Runs one task for each source of a job, and holds what they have found.

use super::{Source, TargetGroup};
use crate::scraper::propagate_panic;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;
use tokio::task::{AbortHandle, JoinSet};

/// The groups of each part of a source, such as a DNS name or a namespace; `None` for a part that has failed.
pub(super) type Update = Vec<(String, Option<Vec<Arc<TargetGroup>>>)>;
type Groups = BTreeMap<String, Vec<Arc<TargetGroup>>>;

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
    groups: Groups,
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

        for running in &old {
            running.task.abort();
        }
    }

    /// Waits until the groups or errors may have changed. Cancel safe.
    pub(crate) async fn changed(&mut self) {
        tokio::select! {
            () = self.changed.notified() => {}
            () = propagate_panic(&mut self.tasks) => {}
        }
    }

    pub(crate) fn groups(&self) -> Vec<Arc<TargetGroup>> {
        self.running.iter().flat_map(|running| lock(&running.found).all()).collect()
    }

    /// One for each source that is failing.
    pub(crate) fn errors(&self) -> Vec<String> {
        let error = |Running { source, found, .. }: &Running| {
            let found = lock(found);
            let effect = if found.groups.is_empty() { "; it has no targets yet" } else { "" };
            Some(format!("{}: {}{effect}", source.name, found.error.as_ref()?))
        };
        self.running.iter().filter_map(error).collect()
    }

    fn start(&mut self, source: Arc<Source>, groups: Groups) -> Running {
        let found = Arc::new(Mutex::new(Found { groups, error: None }));
        let publisher = Publisher { found: found.clone(), changed: self.changed.clone() };
        Running { task: self.tasks.spawn(source.clone().run(publisher)), source, found }
    }
}

impl Publisher {
    /// Replaces the source's groups and error. With `None`, the whole source has failed.
    pub(super) fn publish(&self, update: Option<Update>, error: Option<String>) {
        if lock(&self.found).apply(update, error) {
            self.changed.notify_one();
        }
    }
}

impl Found {
    /// Returns whether anything has changed.
    fn apply(&mut self, update: Option<Update>, error: Option<String>) -> bool {
        let is_new_error = std::mem::replace(&mut self.error, error) != self.error;

        // If a reload has replaced all parts, the old targets stay until a new part has succeeded.
        let has_result = |parts: &Update| {
            parts.is_empty()
                || parts.iter().any(|(name, groups)| groups.is_some() || self.groups.contains_key(name))
        };
        let Some(parts) = update.filter(has_result) else { return is_new_error };
        let groups: Groups = parts
            .into_iter()
            .filter_map(|(name, groups)| {
                groups.or_else(|| self.groups.get(&name).cloned()).map(|it| (name, it))
            })
            .collect();
        std::mem::replace(&mut self.groups, groups) != self.groups || is_new_error
    }

    fn all(&self) -> Vec<Arc<TargetGroup>> {
        self.groups.values().flatten().cloned().collect()
    }
}

fn lock(found: &Mutex<Found>) -> MutexGuard<'_, Found> {
    found.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_success_removes_targets() {
        let part = |name: &str, address: Option<&str>| {
            let group =
                |address: &str| TargetGroup { addresses: vec![address.into()], labels: BTreeMap::new() };
            (name.to_owned(), address.map(|address| vec![Arc::new(group(address))]))
        };
        let mut found = Found::default();
        let mut check = |update, addresses: &[&str], is_changed| {
            assert_eq!(found.apply(update, None), is_changed);
            assert_eq!(found.all().iter().map(|it| &it.addresses[0]).collect::<Vec<_>>(), addresses);
        };
        check(Some(vec![part("a", Some("1")), part("b", Some("2"))]), &["1", "2"], true);
        check(None, &["1", "2"], false);
        check(Some(vec![part("c", None)]), &["1", "2"], false);
        check(Some(vec![part("a", None), part("b", Some("3")), part("c", None)]), &["1", "3"], true);
        check(Some(vec![part("b", None)]), &["3"], true);
        check(Some(vec![]), &[], true);
    }
}
