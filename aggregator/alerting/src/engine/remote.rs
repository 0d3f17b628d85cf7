//! The queue of rules that wait for a thread that reads the remote store. The other rules of their groups do not wait.

use super::Engine;
use crate::worker::{GroupEvalState, Job, Workers};
use quorate_rules::Rule;
use std::sync::Arc;

/// The key under which a group's remotely evaluated rules record their series.
pub(super) fn remote_maker(maker: &str) -> String {
    format!("{maker}, remote")
}

impl Engine {
    /// Queues some rules of a job. They replace those that are still queued for the same group.
    pub(super) fn defer(&mut self, job: &Job, rules: Vec<Arc<Rule>>) {
        if rules.is_empty() {
            return;
        }
        let job = Job { rules: rules.into(), held: None, ..job.clone() };
        match self.deferred.iter_mut().find(|queued| queued.group == job.group) {
            Some(queued) => *queued = job,
            None => self.deferred.push(job),
        }
    }

    /// Assigns queued jobs to idle threads, oldest first.
    pub(super) fn give_deferred(&mut self, workers: &mut Workers) {
        while let Some(place) = self.deferred.iter().position(|job| workers.can_read_remotely(job.group)) {
            let job = self.deferred.remove(place);
            let known = job.rules.iter().map(|rule| self.active.labels_of(&rule.id)).collect();
            // The fast path has only local samples.
            workers.give_remote(Job { held: Some(GroupEvalState { glance: Arc::default(), known }), ..job });
        }
    }
}
