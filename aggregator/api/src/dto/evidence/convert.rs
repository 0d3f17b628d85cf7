//! Converts evidence and debug traces to protobuf messages.

use super::record::{BottleneckRecord, LargeProcess, PerformanceAnalysis, SnapshotRecord, SystemState};
use super::trace::{DebugTrace, TraceData};
use quorate_analysis::evidence::error_lines::ErrorLine;
use quorate_analysis::evidence::{EvidenceSnapshot, Occasion};
use quorate_proto::convert::timestamp;
use quorate_proto::v1;

/// Converts a node snapshot.
pub fn snapshot(evidence: EvidenceSnapshot, occasion: Option<Occasion>) -> v1::Snapshot {
    let at = Some(timestamp(evidence.at));
    let error_lines = evidence.error_lines.iter().cloned().map(error_line).collect();
    let record = SnapshotRecord::new(evidence, occasion);
    v1::Snapshot {
        error_lines,
        node: record.node,
        timestamp: at,
        snapshot_type: record.snapshot_type.to_owned(),
        reason: record.reason.unwrap_or_default(),
        occasion: occasion.map(|occasion| occasion.to_string()).unwrap_or_default(),
        summary: record.summary,
        evidence: Some(record.evidence.into()),
        system_state: Some(state(record.system_state, at)),
        performance_analysis: Some(analysis(record.performance_analysis, at)),
    }
}

fn error_line(ErrorLine { at, level, labels, line }: ErrorLine) -> v1::LogLine {
    let labels = labels.into_iter().collect();
    v1::LogLine { timestamp: Some(timestamp(at)), labels, level, line, ..v1::LogLine::default() }
}

fn state(state: SystemState, at: Option<prost_types::Timestamp>) -> v1::SystemState {
    let large = |LargeProcess { pid, memory, name }| v1::LargeProcess { pid, memory, name };
    let data = state.state_data;
    let data = v1::StateData {
        total_memory: data.total_memory,
        used_memory: data.used_memory,
        process_count: data.process_count,
        largest_processes: data.largest_processes.into_iter().map(large).collect(),
    };

    v1::SystemState {
        node: state.node,
        timestamp: at,
        snapshot_type: state.snapshot_type.to_owned(),
        state_data: Some(data),
    }
}

fn analysis(analysis: PerformanceAnalysis, at: Option<prost_types::Timestamp>) -> v1::PerformanceAnalysis {
    let bottleneck = |one: BottleneckRecord| v1::Bottleneck {
        resource: one.resource.to_owned(),
        kind: one.kind.to_owned(),
        measure: one.measure.to_owned(),
        value: one.value,
        threshold: one.threshold,
        points: one.points,
    };

    let results = analysis.results;
    let results = v1::PerformanceResults {
        bottlenecks: results.bottlenecks.into_iter().map(bottleneck).collect(),
        recommendations: results.recommendations,
        performance_score: results.performance_score,
    };

    v1::PerformanceAnalysis {
        node: analysis.node,
        timestamp: at,
        component: analysis.component.to_owned(),
        analysis_type: analysis.analysis_type.to_owned(),
        duration_ms: analysis.duration_ms,
        results: Some(results),
    }
}

/// Converts a debug trace.
pub fn trace(trace: DebugTrace) -> v1::DebugTrace {
    let TraceData {
        function_calls,
        memory_allocations,
        gc_collections,
        message_queue_length,
        message_queue_room,
        busy_ms,
        count,
    } = trace.data;

    let data = v1::TraceData {
        function_calls,
        memory_allocations,
        gc_collections,
        message_queue_length,
        message_queue_room,
        busy_ms,
        count,
    };

    v1::DebugTrace {
        node: trace.node,
        timestamp: Some(timestamp(trace.at)),
        component: trace.component,
        trace_type: trace.trace_type.to_owned(),
        data: Some(data),
    }
}
