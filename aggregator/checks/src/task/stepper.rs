//! Runs the services task on a simulated clock. The caller supplies the results of checks, so nothing is contacted.

use super::ServiceTask;
use quorate_common::records::Records;
use quorate_probe::CheckReport;

impl ServiceTask {
    /// Stops the runner, and reads the results of checks from `reports`. Call it directly after `open`.
    #[doc(hidden)]
    pub fn simulate(&mut self, reports: &Records) {
        self.runner.set([]);
        self.views.0 = reports.view();
    }

    /// The endpoints of the central checks: the ID of their reports, and a report without a result.
    #[doc(hidden)]
    pub fn endpoints(&self) -> impl Iterator<Item = &(String, CheckReport)> {
        self.central.iter().flat_map(|central| &central.endpoints)
    }

    /// Applies changes of the checks and nodes, and evaluates. Call it while a request waits for that.
    #[doc(hidden)]
    pub fn apply_changes(&mut self) {
        if self.auth_cache.has_changed().unwrap_or(false) || self.defined.has_changed().unwrap_or(false) {
            self.follow_changes();
            self.runner.set([]);
        }
        self.evaluate();
    }

    /// Takes the place of one second of [`ServiceTask::run`], and waits for the registry.
    #[doc(hidden)]
    pub async fn step(&mut self) {
        self.apply_changes();
        self.write();
        self.shared.store.flush().await.ok();
    }
}
