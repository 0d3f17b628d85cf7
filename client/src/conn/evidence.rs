//! Node snapshot requests.

use super::{CallError, Connection, all};
use crate::view::{self, FromWire, Stamp, stamp};
use quorate_common::model::evidence::Evidence;
use quorate_proto::v1::{self, diagnostic_service_client::DiagnosticServiceClient};

impl Connection {
    /// Fetches a node's current and recent activity, or its last known state if the agent does not respond.
    pub(crate) async fn snapshot(&self, node: &str) -> Result<view::Snapshot, CallError> {
        let action = "take the snapshot";
        let request = self.request(v1::GetSnapshotRequest { node: node.to_owned() });
        let mut service = DiagnosticServiceClient::new(self.channel.clone());
        let answer = self.call(action, service.get_snapshot(request)).await?;
        answer.snapshot.map(Into::into).ok_or(CallError::Answer { action, problem: "has no snapshot" })
    }
}

impl From<v1::Snapshot> for view::Snapshot {
    fn from(message: v1::Snapshot) -> Self {
        let sampled = message.evidence.as_ref().is_some_and(|evidence| evidence.timestamp.is_some());
        let evidence = message.evidence.map(Evidence::from).unwrap_or_default();
        view::Snapshot {
            node: message.node,
            timestamp: stamp(message.timestamp),
            snapshot_type: message.snapshot_type,
            reason: FromWire::from_wire(message.reason),
            occasion: FromWire::from_wire(message.occasion),
            summary: message.summary,
            sampled: sampled.then_some(Stamp(evidence.at)),
            memory_bytes: evidence.memory_bytes,
            memory_used_bytes: evidence.memory_used_bytes,
            process_count: evidence.process_count,
            programs: evidence.programs,
            sockets: evidence.sockets,
            mounts: evidence.mounts,
            curves: evidence.curves.into_iter().map(|one| (one.vital.as_str(), one.values)).collect(),
            performance_analysis: message.performance_analysis.map(Into::into),
            error_lines: all(message.error_lines),
        }
    }
}

impl From<v1::PerformanceAnalysis> for view::PerformanceAnalysis {
    fn from(message: v1::PerformanceAnalysis) -> Self {
        let results = message.results.unwrap_or_default();
        view::PerformanceAnalysis {
            duration_ms: message.duration_ms,
            bottlenecks: all(results.bottlenecks),
            recommendations: results.recommendations,
            performance_score: results.performance_score,
        }
    }
}
