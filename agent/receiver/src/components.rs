//! Applies component reports, and derives series and records from them.

use crate::config::ReceiverConfig;
use crate::observations::Observations;
use crate::store::{Mode, SeriesStore, Span, StoreError};
use quorate_common::appender::series;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::label::Labels;
use quorate_common::model::node::Health;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::{BootTime, Now};
use quorate_common::records::Records;
use quorate_component::{
    AnyReport, ComponentTable, HealthReport, Measurement, OBSERVATIONS_MAX, OPERATIONS_MAX, OperationRecord,
    Report, ReportError,
};
use std::collections::HashMap;
use std::time::Duration;

/// A series and its value.
pub(crate) type Sample = (SeriesSpec, f64);

/// Why a valid report was not applied.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApplyError {
    #[error(transparent)]
    Report(#[from] ReportError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("this node has {OBSERVATIONS_MAX} checks, resources, traces and analyses: use fewer names")]
    Observations,
}

/// The components and operations of this node.
pub(crate) struct Components {
    pub table: ComponentTable,
    /// When each operation record was last reported, by ID.
    operations: HashMap<String, BootTime>,
    observations: Observations,
    records: Records,
}

impl Components {
    pub(crate) fn new(records: Records) -> Components {
        let observations = Observations::new(records.clone());
        Components { table: ComponentTable::default(), operations: HashMap::new(), observations, records }
    }

    /// Applies one report. Call [`Components::publish`] after the last one.
    pub(crate) fn apply(
        &mut self,
        report: AnyReport,
        store: &mut SeriesStore,
        config: &ReceiverConfig,
        now: Now,
    ) -> Result<(), ApplyError> {
        match report {
            AnyReport::Report(Report::Health(report)) => {
                let details = detail_samples(&report);
                self.table.report(report, config.component_ttl.duration(), now)?;
                // The health counts even if there is no room for the series of its details.
                store.add(details, Default::default(), now.boot).ok();
                Ok(())
            }
            AnyReport::Report(Report::Operation(record)) => self.measure(&record, store, now.boot),
            AnyReport::Observation(observation) => self.observations.apply(&observation, store, now.boot),
            _ => Err(ReportError::Kind.into()),
        }
    }

    /// Drops the operation records and observations that were not reported within `age`.
    pub(crate) fn expire_records(&mut self, age: Duration, now: BootTime) {
        self.observations.expire(age, now);
        for (id, _) in self.operations.extract_if(|_, at| now.since(*at) >= age) {
            self.records.remove::<OperationRecord>(&id);
        }
    }

    /// Updates the component records for the aggregator.
    pub(crate) fn publish(&self) {
        self.records.replace("", self.table.iter().map(|(name, record, _)| (name, record)));
    }

    /// The series that describe the current health of all components.
    pub(crate) fn health_samples(&self) -> Vec<Sample> {
        let mut samples = Vec::new();
        for (name, record, reason) in self.table.iter() {
            samples.extend(Health::ALL.iter().filter_map(|health| {
                let labels = [("component", name), ("health", health.as_str())];
                sample(&catalog::COMPONENT_HEALTH, &labels, u8::from(record.status == *health).into())
            }));
            let info =
                |reason| sample(&catalog::COMPONENT_REASON, &[("component", name), ("reason", reason)], 1.0);
            samples.extend(reason.filter(|reason| !reason.is_empty()).and_then(info));
        }
        samples
    }

    fn measure(
        &mut self,
        record: &OperationRecord,
        store: &mut SeriesStore,
        now: BootTime,
    ) -> Result<(), ApplyError> {
        let id = record.id();
        if self.operations.len() >= OPERATIONS_MAX && !self.operations.contains_key(&id) {
            return Err(ReportError::Operations.into());
        }

        let component = record.component.as_deref().unwrap_or_default();
        let mut add = |def, percentile, value: Option<f64>, mode| {
            let labels =
                [("component", component), ("operation", &record.operation), ("percentile", percentile)];
            let samples = value.and_then(|value| sample(def, &labels, value)).into_iter().collect();
            store.add(samples, (mode, Span::default()), now)
        };

        match record.measurement {
            Measurement::Throughput { count, rate_per_sec, .. } => {
                // The count comes last, so that a report that is rejected and sent again is not counted twice.
                add(&catalog::OPERATION_RATE, "", rate_per_sec, Mode::Absolute)?;
                add(&catalog::OPERATIONS, "", count.map(|count| count as f64), Mode::Delta)?;
            }
            Measurement::Latency { latency_ms, percentile, .. } => {
                add(
                    &catalog::OPERATION_LATENCY,
                    percentile.as_str(),
                    Some(latency_ms / 1000.0),
                    Mode::Absolute,
                )?;
            }
        }

        self.records.set(&id, record);
        self.operations.insert(id, now);
        Ok(())
    }
}

/// A sample of one of the agent's own metrics; `None` if a label is invalid.
pub(crate) fn sample(def: &MetricDef, labels: &[(&str, &str)], value: f64) -> Option<Sample> {
    Some((series(def.name.into(), Labels::new(labels.iter().copied()).ok()?), value))
}

fn detail_samples(report: &HealthReport) -> Vec<Sample> {
    let numeric = report.details.iter().filter_map(|(name, text)| {
        let value = text.parse::<f64>().ok().filter(|value| value.is_finite())?;
        sample(&catalog::COMPONENT_DETAIL, &[("component", &report.component), ("detail", name)], value)
    });
    numeric.collect()
}
