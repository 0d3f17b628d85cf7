//! The result of a PromQL query.

use super::{Sample, Stamp};
use serde::Serialize;
use std::collections::BTreeMap;

/// The result of an instant or range query.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct PromqlResult {
    /// `vector`, `matrix`, `scalar` or `string`, or `unknown` to this client.
    pub result_type: &'static str,
    #[serde(flatten)]
    pub range: Option<PromqlRange>,
    pub series: Vec<PromqlSeries>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    pub warnings: Vec<String>,
    pub infos: Vec<String>,
}

/// The effective range of a range query.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct PromqlRange {
    pub start: Stamp,
    pub end: Stamp,
    pub step_ms: u64,
}

/// One series: a single sample in a vector or scalar, a list in a matrix.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct PromqlSeries {
    pub labels: BTreeMap<String, String>,
    #[serde(flatten)]
    pub sample: Option<Sample>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub samples: Vec<Sample>,
}
