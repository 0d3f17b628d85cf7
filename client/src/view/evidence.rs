//! Node snapshots.

#![allow(missing_docs, reason = "the fields mirror the protocol and are documented there")]

use super::{LogLine, Stamp};
use quorate_common::model::evidence::{Mount, Program};
use serde::Serialize;
use std::collections::BTreeMap;

/// What a node was doing at one moment, and in the minutes before it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Snapshot {
    pub node: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Stamp>,
    pub snapshot_type: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub occasion: Option<String>,
    pub summary: Vec<String>,
    /// When its last sample was taken.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sampled: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_used_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub process_count: Option<u32>,
    pub programs: Vec<Program>,
    pub sockets: BTreeMap<String, u32>,
    pub mounts: Vec<Mount>,
    /// By name; second by second, oldest first.
    pub curves: BTreeMap<&'static str, Vec<Option<f64>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub performance_analysis: Option<PerformanceAnalysis>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub error_lines: Vec<LogLine>,
}

/// A node's performance score, bottlenecks and recommendations.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct PerformanceAnalysis {
    pub duration_ms: u64,
    pub bottlenecks: Vec<Bottleneck>,
    pub recommendations: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub performance_score: Option<f64>,
}

/// A resource that limits a node's performance.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Bottleneck {
    pub resource: String,
    pub kind: String,
    pub measure: String,
    pub value: f64,
    pub threshold: f64,
    pub points: f64,
}
