//! The components that applications report, as the APIs show them.

use quorate_common::model::cluster::NodeVerdict;
use quorate_common::model::component::ComponentHealth;
use quorate_common::model::node::{Health, Liveness, Member};
use quorate_common::records::{FleetRecords, RecordView};
use quorate_component::{OBSERVATIONS_MAX, Observation, REASON, components_of};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The health of one component of a node.
#[derive(Clone, Debug, serde::Serialize, utoipa::ToSchema)]
pub(crate) struct ComponentState {
    /// The component's name.
    component: String,
    /// The node that it runs on.
    node: String,
    /// `healthy`, `degraded`, `unhealthy` or `unknown`.
    status: &'static str,
    /// The details of its report. `reason` says why it is not healthy.
    details: BTreeMap<String, String>,
    /// When it last reported.
    last_check: String,
}

impl From<ComponentHealth> for ComponentState {
    fn from(
        ComponentHealth { component, node, status, details, last_check }: ComponentHealth,
    ) -> ComponentState {
        let node = node.to_string();
        let last_check = last_check.to_string();
        ComponentState { component, node, status: status.as_str(), details, last_check }
    }
}

/// The components of a node. They are `unknown` while its agent cannot report changes.
pub(crate) fn reported(records: &FleetRecords, node: &NodeVerdict) -> Vec<ComponentHealth> {
    let Some(records) = records.get(node.member.id) else { return Vec::new() };
    let mut view = records.reported.view();
    view.refresh();
    let mut components = components_of(&view, &node.member.name, |_| true);
    if !matches!(node.liveness, Liveness::Up | Liveness::Suspect) {
        for component in &mut components {
            let reason = format!("the node is {}; the last status was {}", node.liveness, component.status);
            component.status = Health::Unknown;
            component.details = [(REASON.to_owned(), reason)].into();
        }
    }
    components
}

/// The observations of a node, limited to what an agent accepts.
pub(crate) fn valid_observations(view: &RecordView<Observation>) -> impl Iterator<Item = &Observation> {
    view.iter().take(OBSERVATIONS_MAX).map(|(_, it)| it).filter(|it| it.is_valid())
}

/// The latest observations that a node's agent sent.
pub(crate) fn observations(records: &FleetRecords, member: &Member) -> Vec<Observation> {
    let Some(records) = records.get(member.id) else { return Vec::new() };
    let mut view = records.reported.view();
    view.refresh();
    valid_observations(&view).cloned().collect()
}

/// An observation as it was reported, with its `type`, `node` and `timestamp`.
pub(crate) fn observation_record(observation: &Observation, member: &Member) -> Value {
    let mut record = Value::Object(observation.fields.clone());
    record[observation.kind.key()] = observation.name.as_str().into();
    record["type"] = json!(observation.kind);
    record["component"] = json!(observation.component);
    record["node"] = member.name.as_str().into();
    record["timestamp"] = observation.at.to_string().into();
    record
}
