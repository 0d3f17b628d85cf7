//! Observations: the health checks, resource usage, debug traces and performance analyses that applications report.
//!
//! Only the latest of each is held. None affects the health of its component or node.

use crate::{REPORT_BYTES_MAX, is_name};
use quorate_common::model::time::WallTime;
use quorate_common::records::Record;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The limit on observations per node.
pub const OBSERVATIONS_MAX: usize = 256;

/// The kinds of observation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ObservationKind {
    /// The result of a check that the application ran.
    HealthCheck,
    /// How much of a resource it uses.
    ResourceUsage,
    /// Counters of its runtime.
    DebugTrace,
    /// Its bottlenecks and score.
    PerformanceAnalysis,
}

impl ObservationKind {
    pub(crate) const ALL: [ObservationKind; 4] =
        [Self::HealthCheck, Self::ResourceUsage, Self::DebugTrace, Self::PerformanceAnalysis];

    /// The field that identifies a report as this kind, and holds its name.
    pub fn key(self) -> &'static str {
        ["check_name", "resource_type", "trace_type", "analysis_type"][self as usize]
    }
}

/// The latest observation of one kind and name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Observation {
    /// Its kind.
    pub kind: ObservationKind,
    /// The component, if the report names one.
    pub component: Option<String>,
    /// The value of the kind's [key](ObservationKind::key).
    pub name: String,
    /// The other fields of the report, as the APIs return them.
    pub fields: Map<String, Value>,
    /// When the report arrived.
    pub at: WallTime,
}

impl Record for Observation {
    const KIND: &'static str = "observation";
}

impl Observation {
    /// The record's ID. A newer report with the same ID replaces it.
    pub fn id(&self) -> String {
        // Names contain no control characters, so the separator is unambiguous.
        [self.component.as_deref().unwrap_or_default(), self.kind.key(), &self.name].join("\n")
    }

    /// Whether it is within the limits of an agent. Records come from another host, so readers check again.
    pub fn is_valid(&self) -> bool {
        is_name(&self.name)
            && self.component.as_deref().is_none_or(is_name)
            && self.bytes() <= REPORT_BYTES_MAX
    }

    pub(crate) fn bytes(&self) -> usize {
        serde_json::to_vec(&self.fields).map_or(usize::MAX, |json| json.len())
    }
}
