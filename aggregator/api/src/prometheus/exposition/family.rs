//! A metric family: one metric and its samples.

use quorate_common::catalog::MetricDef;
use quorate_common::model::series::MetricKind;
use quorate_common::model::time::WallTime;
use std::borrow::Cow;

/// A metric with its metadata and samples.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Family {
    /// Its name, `_total` included.
    pub name: Cow<'static, str>,
    /// Help text; may be empty.
    pub help: &'static str,
    /// `None` if the type is unknown, as for federated series.
    pub kind: Option<MetricKind>,
    /// Its values.
    pub points: Vec<Point>,
}

/// One sample.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Point {
    /// Labels, without the metric name.
    pub labels: Vec<(Cow<'static, str>, String)>,
    /// The value.
    pub value: f64,
    /// When it was sampled; `None` for now.
    pub at: Option<WallTime>,
}

impl Family {
    /// An empty family for a catalog metric.
    pub(crate) fn of(def: &'static MetricDef) -> Family {
        Family { name: def.name.into(), help: def.help, kind: Some(def.kind), points: Vec::new() }
    }

    /// A family for a catalog metric, with one unlabelled sample.
    pub(crate) fn single(def: &'static MetricDef, value: f64) -> Family {
        Family::of(def).with(&[], value)
    }

    /// Returns the family with a sample added.
    pub(crate) fn with(mut self, labels: &[(&'static str, &str)], value: f64) -> Family {
        self.push(labels, value);
        self
    }

    /// Adds a sample.
    pub(crate) fn push(&mut self, labels: &[(&'static str, &str)], value: f64) {
        let labels = labels.iter().map(|(name, value)| (Cow::Borrowed(*name), (*value).to_owned())).collect();
        self.points.push(Point { labels, value, at: None });
    }
}

/// Converts a boolean to 1 or 0.
pub(crate) fn yes(is: bool) -> f64 {
    f64::from(u8::from(is))
}
