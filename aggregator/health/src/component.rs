//! The required components of each node, from the records that agents report.

use crate::Config;
use quorate_common::model::component::ComponentHealth;
use quorate_common::model::node::{NodeId, NodeName};
use quorate_common::records::{FleetRecords, FleetView};
use quorate_component::{ComponentRecord, REASON, components_of};
use tokio::sync::watch;

/// A view of the components in `required_components`.
pub(super) struct RequiredComponents {
    records: FleetView<ComponentRecord>,
    config: watch::Receiver<Config>,
}

impl RequiredComponents {
    pub(crate) fn new(fleet: &FleetRecords, config: watch::Receiver<Config>) -> RequiredComponents {
        RequiredComponents { records: fleet.view(), config }
    }

    /// Catches up with the records, unless no component is required.
    pub(crate) fn refresh(&mut self) {
        let is_needed = !self.config.borrow().required_components.is_empty();
        if is_needed {
            self.records.refresh();
        }
    }

    /// The required components that a node has. Most nodes run only some of them, so a missing one is no fault.
    pub(crate) fn of(&self, node: NodeId, name: &NodeName) -> Vec<ComponentHealth> {
        let Some(records) = self.records.node(node) else { return Vec::new() };
        let config = self.config.borrow();
        components_of(records, name, |component| config.requires(component))
    }
}

/// Why a component that is not healthy degrades its node.
pub(super) fn reason(ComponentHealth { component, status, details, .. }: &ComponentHealth) -> String {
    match details.get(REASON).filter(|reason| !reason.is_empty()) {
        Some(reason) => format!("component {component} is {status}: {reason}"),
        None => format!("component {component} is {status}"),
    }
}
