//! Holds the latest observations of applications as records, and derives series from their numbers.

use crate::components::{ApplyError, Sample, sample};
use crate::store::SeriesStore;
use quorate_common::catalog;
use quorate_common::model::time::BootTime;
use quorate_common::records::Records;
use quorate_component::{OBSERVATIONS_MAX, Observation, ObservationKind};
use serde_json::Value;
use std::collections::HashMap;
use std::time::Duration;

/// The observations of this node.
pub(crate) struct Observations {
    /// When each was last reported, by ID.
    reported: HashMap<String, BootTime>,
    records: Records,
}

impl Observations {
    pub(crate) fn new(records: Records) -> Observations {
        Observations { reported: HashMap::new(), records }
    }

    /// Adds an observation, or replaces the one with its ID.
    pub(crate) fn apply(
        &mut self,
        observation: &Observation,
        store: &mut SeriesStore,
        now: BootTime,
    ) -> Result<(), ApplyError> {
        let id = observation.id();
        if self.reported.len() >= OBSERVATIONS_MAX && !self.reported.contains_key(&id) {
            return Err(ApplyError::Observations);
        }
        store.add(samples(observation), Default::default(), now)?;
        self.records.set(&id, observation);
        self.reported.insert(id, now);
        Ok(())
    }

    /// Drops the observations that were not reported within `age`.
    pub(crate) fn expire(&mut self, age: Duration, now: BootTime) {
        for (id, _) in self.reported.extract_if(|_, at| now.since(*at) >= age) {
            self.records.remove::<Observation>(&id);
        }
    }
}

fn samples(observation: &Observation) -> Vec<Sample> {
    let Observation { kind, component, name, fields, .. } = observation;
    let label = if *kind == ObservationKind::HealthCheck { "check" } else { kind.key() };
    let one = |def, field: &str, value: Option<f64>| {
        let labels = [
            ("component", component.as_deref().unwrap_or_default()),
            (label, name.as_str()),
            ("field", field),
        ];
        sample(def, &labels, value?)
    };

    let field = |name: &str| fields.get(name).unwrap_or(&Value::Null);
    let all = match kind {
        ObservationKind::HealthCheck => vec![
            one(&catalog::COMPONENT_CHECK_SUCCESS, "", Some(u8::from(field("result") == "pass").into())),
            one(&catalog::COMPONENT_CHECK_DURATION, "", field("duration_ms").as_f64().map(|ms| ms / 1000.0)),
        ],
        ObservationKind::ResourceUsage => {
            vec![one(&catalog::COMPONENT_RESOURCE_USAGE, "", field("usage_percent").as_f64())]
        }
        ObservationKind::DebugTrace => {
            let data = field("data").as_object().into_iter().flatten();
            data.map(|(name, value)| one(&catalog::COMPONENT_TRACE, name, value.as_f64())).collect()
        }
        ObservationKind::PerformanceAnalysis => {
            vec![one(&catalog::COMPONENT_SCORE, "", field("results")["performance_score"].as_f64())]
        }
        _ => Vec::new(),
    };

    all.into_iter().flatten().collect()
}
