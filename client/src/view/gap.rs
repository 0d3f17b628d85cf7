//! Gaps in sample collection and their causes.

#![allow(missing_docs, reason = "the fields mirror the protocol and are documented there")]

use super::Stamp;
use serde::Serialize;

/// Gaps, the newest first.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct GapList {
    pub gaps: Vec<Gap>,
    pub left_out: u64,
}

/// A stretch of time without samples.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Gap {
    pub node: String,
    /// Absent for the whole node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub collector: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<Stamp>,
    /// Absent while the gap is ongoing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<Stamp>,
    pub cause: String,
    pub samples: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filled: Option<Stamp>,
}

impl Gap {
    /// Whether the whole node has no samples at `at`. The gap's endpoints have samples.
    pub(crate) fn is_blank(&self, at: Stamp) -> bool {
        let begun = self.from.is_some_and(|from| at > from);
        let over = self.to.is_some_and(|to| at >= to);
        begun && !over && self.filled.is_none() && self.collector.is_none()
    }

    /// The cause, as readable text.
    pub(crate) fn why(&self) -> String {
        let mut why = self.cause.replace('_', " ");
        if self.samples > 0 {
            why += &format!(", {} samples", self.samples);
        }
        if self.filled.is_some() {
            why += ", back-filled";
        }
        why
    }
}
