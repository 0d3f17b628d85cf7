//! Samples of series. Labels are an object here, with `__name__` among them.

use super::Stamp;
use super::wire::views;
use quorate_common::model::label::{is_legacy_metric_name, is_legacy_name};
use quorate_proto::v1;
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;
use std::fmt;

views! {
    /// The newest sample of each series.
    struct LatestList from v1::QueryLatestResponse {
        series: Vec<LatestSeries>,
        left_out: u64,
        warnings: Vec<String>,
    }

    /// One series and its newest sample.
    struct LatestSeries from v1::LatestSeries {
        labels: BTreeMap<String, String>,
        sample: Option<Sample>,
    }

    /// The last samples of each series.
    struct RecentList from v1::QueryRecentResponse {
        series: Vec<RecentSeries>,
        left_out: u64,
        warnings: Vec<String>,
    }

    /// One series and its samples, oldest first.
    struct RecentSeries from v1::RecentSeries {
        labels: BTreeMap<String, String>,
        samples: Vec<Sample>,
    }

    /// A timestamped value.
    #[derive(Copy)]
    struct Sample from v1::Sample {
        timestamp: Option<Stamp>,
        value: Number,
    }
}

/// A float that JSON can hold: non-finite values are strings, spelled as in Prometheus.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Number(pub f64);

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            value if value == f64::INFINITY => f.write_str("+Inf"),
            value if value == f64::NEG_INFINITY => f.write_str("-Inf"),
            value => value.fmt(f),
        }
    }
}

impl Serialize for Number {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.0.is_finite() { serializer.serialize_f64(self.0) } else { serializer.collect_str(self) }
    }
}

/// Formats a series as a selector: `node_load1{node="n1"}`, or `{"cart.items","service.name"="cart"}`.
pub(crate) fn series_name(labels: &BTreeMap<String, String>) -> String {
    let quoted = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    let mut name = labels.get("__name__").map_or("", String::as_str);
    let mut parts = Vec::new();
    if !name.is_empty() && !is_legacy_metric_name(name) {
        parts.push(quoted(std::mem::take(&mut name)));
    }

    for (label, value) in labels.iter().filter(|(label, _)| *label != "__name__") {
        let label = if is_legacy_name(label) { label.clone() } else { quoted(label) };
        parts.push(format!("{label}={}", quoted(value)));
    }

    if parts.is_empty() && !name.is_empty() {
        name.to_owned()
    } else {
        format!("{name}{{{}}}", parts.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serialises_non_finite_numbers_as_strings() {
        let numbers = [1.0, 0.25, f64::NAN, f64::INFINITY, f64::NEG_INFINITY].map(Number);
        assert_eq!(serde_json::to_string(&numbers).unwrap(), r#"[1.0,0.25,"NaN","+Inf","-Inf"]"#);
    }

    #[test]
    fn formats_series_as_selector() {
        let labels = |pairs: &[(&str, &str)]| {
            pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
        };
        assert_eq!(series_name(&labels(&[("__name__", "up")])), "up");
        assert_eq!(series_name(&labels(&[])), "{}");
        let all = labels(&[("__name__", "node_load1"), ("node", "n\"1"), ("cluster", "a")]);
        assert_eq!(series_name(&all), r#"node_load1{cluster="a",node="n\"1"}"#);
        let dotted = labels(&[("__name__", "cart.items"), ("service.name", "cart"), ("__replica__", "a")]);
        assert_eq!(series_name(&dotted), r#"{"cart.items",__replica__="a","service.name"="cart"}"#);
    }
}
