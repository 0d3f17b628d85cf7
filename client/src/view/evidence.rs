//! Node snapshots.

use super::wire::views;
use super::{LogLine, Stamp};
use quorate_common::model::evidence::{Mount, Program};
use quorate_proto::v1;
use std::collections::BTreeMap;

views! {
    /// What a node was doing at one moment, and in the minutes before it.
    struct Snapshot {
        node: String,
        timestamp: Option<Stamp>,
        snapshot_type: String,
        reason: Option<String>,
        occasion: Option<String>,
        summary: Vec<String>,
        /// When its last sample was taken.
        sampled: Option<Stamp>,
        memory_bytes: Option<u64>,
        memory_used_bytes: Option<u64>,
        process_count: Option<u32>,
        programs: Vec<Program>,
        sockets: BTreeMap<String, u32>,
        mounts: Vec<Mount>,
        /// By name; second by second, oldest first.
        curves: BTreeMap<&'static str, Vec<Option<f64>>>,
        performance_analysis: Option<PerformanceAnalysis>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        error_lines: Vec<LogLine>,
    }

    /// A node's performance score, bottlenecks and recommendations.
    struct PerformanceAnalysis {
        duration_ms: u64,
        bottlenecks: Vec<Bottleneck>,
        recommendations: Vec<String>,
        performance_score: Option<f64>,
    }

    /// A resource that limits a node's performance.
    struct Bottleneck from v1::Bottleneck {
        resource: String,
        kind: String,
        measure: String,
        value: f64,
        threshold: f64,
        points: f64,
    }
}
