//! The series of one endpoint, under blackbox_exporter's names.

use crate::report::CheckReport;
use quorate_common::appender::{SeriesList, series};
use quorate_common::model::label::Labels;

/// A metric name and an optional extra label.
type Key = (&'static str, Option<(&'static str, &'static str)>);

/// The values of one run. The series list is rebuilt only when a run has other gauges than the previous one.
#[derive(Debug, Default)]
pub(crate) struct Gauges {
    keys: Vec<Key>,
    values: Vec<f64>,
    listed: Vec<Key>,
    list: SeriesList,
}

impl Gauges {
    pub(crate) fn clear(&mut self) {
        self.keys.clear();
        self.values.clear();
    }

    /// Sets a gauge, replacing its earlier value in this run.
    pub(crate) fn set(&mut self, name: &'static str, value: f64) {
        self.put((name, None), value);
    }

    /// Sets a gauge that has one more label.
    pub(crate) fn set_labelled(
        &mut self,
        name: &'static str,
        label: (&'static str, &'static str),
        value: f64,
    ) {
        self.put((name, Some(label)), value);
    }

    /// The series and their values.
    pub(crate) fn samples(&mut self, report: &CheckReport) -> (&SeriesList, &[f64]) {
        if self.keys != self.listed {
            let plain = labels(report, None);
            let spec = |(name, extra): &Key| {
                series(
                    (*name).into(),
                    extra.map_or_else(|| plain.clone(), |extra| labels(report, Some(extra))),
                )
            };
            self.list = self.keys.iter().map(spec).collect();
            self.listed.clone_from(&self.keys);
        }
        (&self.list, &self.values)
    }

    fn put(&mut self, key: Key, value: f64) {
        match self.keys.iter().position(|known| *known == key) {
            Some(at) => self.values[at] = value,
            None => {
                self.keys.push(key);
                self.values.push(value);
            }
        }
    }
}

fn labels(report: &CheckReport, extra: Option<(&str, &str)>) -> Labels {
    let fixed =
        [("job", "check"), ("instance", report.endpoint.as_str()), ("service", report.service.as_str())];
    let own = report.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let own = own.filter(|(name, _)| extra.is_none_or(|(taken, _)| taken != *name));
    // Validation has accepted these labels.
    Labels::new(fixed.into_iter().chain(own).chain(extra)).unwrap_or_default()
}
