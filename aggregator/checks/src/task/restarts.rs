//! Reads the agents' restart reports, and answers their requests.

use super::ServiceTask;
use crate::restart::{self, OpenWindow, Restarts};
use quorate_common::model::time::WallTime;
use quorate_common::records::{FleetRecords, FleetView};
use quorate_probe::{RestartPermit, RestartReport};

pub(super) struct RestartRecords {
    view: FleetView<RestartReport>,
    pub reports: Restarts,
    open_window: OpenWindow,
}

impl RestartRecords {
    pub(super) fn new(records: &FleetRecords) -> RestartRecords {
        RestartRecords { view: records.view(), reports: Restarts::new(), open_window: Box::new(|_, _| None) }
    }
}

impl ServiceTask {
    /// Makes maintenance windows refuse restarts, as the maintenance of a node does.
    #[must_use]
    pub fn with_maintenance_windows(mut self, open_window: OpenWindow) -> ServiceTask {
        self.restarts.open_window = open_window;
        self
    }

    pub(super) fn answer_restart_requests(&mut self, now: WallTime) {
        let RestartRecords { view, reports, open_window } = &mut self.restarts;
        if view.refresh() {
            reports.clear();
            for (node, service, report) in view.iter() {
                reports.entry(node).or_default().insert(service.to_owned(), report.clone());
            }
        }

        if reports.is_empty() {
            return;
        }

        // The health snapshot learns of maintenance later than the registry's cache.
        let auth_cache = self.auth_cache.borrow().clone();
        for member in auth_cache.members() {
            let Some(own) = reports.get(&member.id) else { continue };
            let permit = |(service, report): (&String, &RestartReport)| {
                let permit = restart::permit(member, service, report, |labels| open_window(labels, now))?;
                Some((service.clone(), permit))
            };
            let permits: Vec<(String, RestartPermit)> = own.iter().filter_map(permit).collect();
            let permits = permits.iter().map(|(service, permit)| (service.as_str(), permit));
            self.records.node(member.id).assigned.replace("", permits);
        }
    }
}
