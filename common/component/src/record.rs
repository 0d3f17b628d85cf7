//! The records that carry component state to the aggregator, and the limits applied when reading them there.

use crate::{COMPONENTS_MAX, DETAILS_MAX, check_component_name, is_name, one_line};
use quorate_common::model::component::ComponentHealth;
use quorate_common::model::node::{Health, NodeName};
use quorate_common::model::time::WallTime;
use quorate_common::records::{Record, RecordView};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The current state of a component. The record's ID is the component's name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ComponentRecord {
    /// Its health.
    pub status: Health,
    /// The details of its last report, or the reason why there is no current report.
    pub details: BTreeMap<String, String>,
    /// When it last reported; for a component that never did, when the agent began to expect it.
    pub last_check: WallTime,
}

impl Record for ComponentRecord {
    const KIND: &'static str = "component";
}

/// The latest throughput or latency of an operation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OperationRecord {
    /// The component that performs it, if the report names one.
    pub component: Option<String>,
    /// The operation's name.
    pub operation: String,
    /// What was measured.
    pub measurement: Measurement,
    /// When the report arrived.
    pub at: WallTime,
}

impl Record for OperationRecord {
    const KIND: &'static str = "operation";
}

/// A measurement of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Measurement {
    /// How many operations completed in a period.
    Throughput {
        /// Operations since the previous report.
        count: Option<u64>,
        /// The length of the period.
        duration_ms: Option<f64>,
        /// Operations per second.
        rate_per_sec: Option<f64>,
    },
    /// How long operations took.
    Latency {
        /// The latency.
        latency_ms: f64,
        /// The statistic that it represents.
        percentile: Percentile,
        /// The number of operations behind it.
        sample_count: Option<u64>,
    },
}

/// The statistic that a latency represents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs, reason = "the names say it all")]
pub enum Percentile {
    P50,
    P75,
    P90,
    P95,
    P99,
    P999,
    Min,
    Max,
    #[default]
    Avg,
}

impl Percentile {
    /// The name in reports and labels.
    pub fn as_str(self) -> &'static str {
        ["p50", "p75", "p90", "p95", "p99", "p999", "min", "max", "avg"][self as usize]
    }
}

impl OperationRecord {
    /// The record's ID. A newer report with the same ID replaces it.
    pub fn id(&self) -> String {
        let statistic = match self.measurement {
            Measurement::Throughput { .. } => "throughput",
            Measurement::Latency { percentile, .. } => percentile.as_str(),
        };
        // Names contain no control characters, so the separator is unambiguous.
        [self.component.as_deref().unwrap_or_default(), &self.operation, statistic].join("\t")
    }

    /// Whether its names are ones that an agent accepts. Records come from another host, so readers check again.
    pub fn is_valid(&self) -> bool {
        is_name(&self.operation) && self.component.as_deref().is_none_or(is_name)
    }
}

/// The components that a node reported and that are `wanted`, limited to what an agent accepts.
pub fn components_of(
    records: &RecordView<ComponentRecord>,
    node: &NodeName,
    wanted: impl Fn(&str) -> bool,
) -> Vec<ComponentHealth> {
    let all = records.iter().take(COMPONENTS_MAX);
    let valid = all.filter(|(name, _)| wanted(name) && check_component_name(name).is_ok());

    let health = |(name, record): (&str, &ComponentRecord)| {
        let details = record.details.iter().take(DETAILS_MAX + 1);
        ComponentHealth {
            component: name.to_owned(),
            node: node.clone(),
            status: record.status,
            details: details.map(|(name, value)| (one_line(name), one_line(value))).collect(),
            last_check: record.last_check,
        }
    };
    valid.map(health).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::records::Records;

    #[test]
    fn records_from_another_host_are_limited_and_escaped() {
        let records = Records::default();
        let details = BTreeMap::from([("a\n".to_owned(), format!("\x1b[2J{}", "x".repeat(999)))]);
        let record = ComponentRecord { status: Health::Degraded, details, last_check: WallTime(1) };
        for name in ["db", "agent", "collector/cpu", "bell\x07", "unwanted"] {
            records.set(name, &record);
        }
        let mut view = records.view();
        view.refresh();
        let found = components_of(&view, &"n1".parse().unwrap(), |name| name != "unwanted");
        assert_eq!(found.iter().map(|one| one.component.as_str()).collect::<Vec<_>>(), ["db"]);
        assert_eq!(found[0].details["a "], format!(" [2J{}", "x".repeat(252)));
    }
}
