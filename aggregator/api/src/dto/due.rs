//! What is due on a host, as the APIs show it.

use quorate_common::model::node::Member;
use quorate_common::records::FleetRecords;
use quorate_probe::upkeep;
use quorate_proto::current;

/// The work that a host needs. Null means unknown.
#[derive(Clone, Debug, serde::Serialize, utoipa::ToSchema)]
pub(crate) struct Due {
    /// Whether a package has asked for a reboot.
    reboot: Option<bool>,
    /// Whether a newer kernel than the running one is installed.
    kernel: Option<bool>,
    /// The services that run on a program or library that has been replaced.
    outdated_services: Option<Vec<String>>,
    /// The packages with a newer version in the package manager's lists.
    updates: Option<u32>,
    /// Those of them that fix security faults.
    security_updates: Option<u32>,
    /// The packages whose installation has not finished.
    broken_packages: Option<u32>,
}

impl Due {
    /// `None` if the node's agent has not reported it.
    pub(crate) fn of(records: &FleetRecords, node: &Member) -> Option<Due> {
        let mut view = records.get(node.id)?.reported.view::<upkeep::Due>();
        view.refresh();

        let upkeep::Due {
            reboot, kernel, outdated_services, updates, security_updates, broken_packages, ..
        } = view.get("")?.clone();
        Some(Due { reboot, kernel, outdated_services, updates, security_updates, broken_packages })
    }

    pub(crate) fn into_message(self) -> current::Due {
        let mut message = current::Due::default();
        message.reboot = self.reboot;
        message.kernel = self.kernel;
        message.updates = self.updates;
        message.security_updates = self.security_updates;
        message.broken_packages = self.broken_packages;
        if let Some(units) = self.outdated_services {
            message.outdated_services.get_or_insert_default().units = units;
        }
        message
    }
}
