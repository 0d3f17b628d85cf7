//! JSON representations of node snapshots. Unknown values are absent, never 0.

use quorate_analysis::evidence::analysis::{Analysis, Bottleneck, analyse};
use quorate_analysis::evidence::error_lines::ErrorLine;
use quorate_analysis::evidence::{EvidenceSnapshot, Occasion, summary};
use quorate_common::model::evidence::{Evidence, Mount, Program};
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// How many processes are listed by memory use.
const LARGEST: usize = 10;

/// A node's state at one moment and in the preceding minutes.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct SnapshotRecord {
    /// The node.
    pub node: String,
    /// When the snapshot was taken.
    pub timestamp: String,
    /// `live` if the agent responded; otherwise `last_known`, built from the node's last minute of history.
    pub snapshot_type: &'static str,
    /// Why the snapshot is not live.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The alert's state when the snapshot was taken: `pending` or `firing`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub occasion: Option<Occasion>,
    /// The summary included in pages.
    pub summary: Vec<String>,
    /// The node's last log lines of level `error` or above, oldest first.
    pub error_lines: Vec<ErrorLineRecord>,
    /// When its last sample was taken.
    pub sampled: String,
    /// The top consumers of CPU time or memory.
    pub programs: Vec<ProgramRecord>,
    /// TCP sockets, by state.
    pub sockets: BTreeMap<String, u32>,
    /// File systems that are nearly full, read-only or unresponsive.
    pub mounts: Vec<MountRecord>,
    /// Host statistics by name, at one-second resolution, oldest first; `null` where there is no sample.
    pub curves: BTreeMap<&'static str, Vec<Option<f64>>>,
    /// Memory and processes.
    pub system_state: SystemState,
    /// An analysis of its bottlenecks.
    pub performance_analysis: PerformanceAnalysis,
    /// The underlying evidence.
    #[serde(skip)]
    pub evidence: Evidence,
}

/// A log line of level `error` or above.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct ErrorLineRecord {
    /// When it was written.
    pub timestamp: String,
    /// `error`, `critical` or `fatal`.
    pub level: String,
    /// The labels of its stream.
    pub labels: BTreeMap<String, String>,
    /// Its text, truncated after 2 KiB.
    pub line: String,
}

impl From<ErrorLine> for ErrorLineRecord {
    fn from(ErrorLine { at, level, labels, line }: ErrorLine) -> ErrorLineRecord {
        ErrorLineRecord { timestamp: at.to_string(), level, labels, line }
    }
}

/// A process, or all processes with one name if no finer detail is available.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct ProgramRecord {
    /// Its name.
    pub name: String,
    /// The process id; absent for a group of processes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pid: Option<u32>,
    /// The user that runs it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The command line with secrets redacted; absent unless the node's configuration allows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// Percentage of one CPU.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_percent: Option<f64>,
    /// Resident memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<u64>,
}

/// A file system that needs attention.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct MountRecord {
    /// The mount point.
    pub path: String,
    /// Percentage of space used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub used_percent: Option<f64>,
    /// It is read-only.
    pub read_only: bool,
    /// It returned an error or is unresponsive.
    pub failing: bool,
}

/// Memory and processes of a node.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct SystemState {
    /// The node.
    pub node: String,
    /// When the snapshot was taken.
    pub timestamp: String,
    /// `live` or `last_known`.
    pub snapshot_type: &'static str,
    /// Memory and process figures.
    pub state_data: StateData,
}

/// Memory and process figures.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct StateData {
    /// Memory of the host, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total_memory: Option<u64>,
    /// Memory that is not available to new programs, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub used_memory: Option<u64>,
    /// The number of processes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub process_count: Option<u32>,
    /// Ordered by memory, largest first.
    pub largest_processes: Vec<LargeProcess>,
}

/// A process and its memory.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct LargeProcess {
    /// The process id; absent if only the name of a group of processes is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pid: Option<u32>,
    /// In bytes.
    pub memory: u64,
    /// Its name.
    pub name: String,
}

/// An analysis of a node's bottlenecks.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct PerformanceAnalysis {
    /// The node.
    pub node: String,
    /// When the snapshot was taken.
    pub timestamp: String,
    /// `host`.
    pub component: &'static str,
    /// `bottleneck_detection`.
    pub analysis_type: &'static str,
    /// The length of the analysed period.
    pub duration_ms: u64,
    /// The findings.
    pub results: Results,
}

/// The findings of an analysis.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Results {
    /// From the utilisation, saturation and errors of each resource; largest penalty first.
    pub bottlenecks: Vec<BottleneckRecord>,
    /// Suggested actions, as text.
    pub recommendations: Vec<String>,
    /// 100 minus the points of all bottlenecks; absent if there was no data to evaluate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub performance_score: Option<f64>,
}

/// A resource that limits a node's performance.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct BottleneckRecord {
    /// `cpu`, `memory`, `disk` or `network`.
    pub resource: &'static str,
    /// `utilisation`, `saturation` or `errors`.
    pub kind: &'static str,
    /// What was measured, such as `cpu_busy_percent`.
    pub measure: &'static str,
    /// The measured value.
    pub value: f64,
    /// The value at which the penalty starts.
    pub threshold: f64,
    /// The penalty subtracted from the score.
    pub points: f64,
}

impl SnapshotRecord {
    /// Converts a snapshot. `occasion` is the state of the alert that it belongs to, if any.
    pub fn new(snapshot: EvidenceSnapshot, occasion: Option<Occasion>) -> SnapshotRecord {
        let summary = summary::lines(&snapshot);
        let system_state = SystemState::of(&snapshot);
        let performance_analysis = PerformanceAnalysis::of(&snapshot);
        let snapshot_type = snapshot.kind();
        let timestamp = snapshot.at.to_string();

        let EvidenceSnapshot { node, reason, evidence, error_lines, .. } = snapshot;
        let curves = evidence.curves.iter().map(|curve| (curve.vital.as_str(), curve.values.clone()));
        SnapshotRecord {
            node: node.to_string(),
            timestamp,
            snapshot_type,
            reason,
            occasion,
            summary,
            error_lines: error_lines.into_iter().map(ErrorLineRecord::from).collect(),
            sampled: evidence.at.to_string(),
            programs: evidence.programs.iter().cloned().map(ProgramRecord::from).collect(),
            sockets: evidence.sockets.clone(),
            mounts: evidence.mounts.iter().cloned().map(MountRecord::from).collect(),
            curves: curves.collect(),
            system_state,
            performance_analysis,
            evidence,
        }
    }
}

impl SystemState {
    /// Extracts memory and process figures from a snapshot.
    pub fn of(snapshot: &EvidenceSnapshot) -> SystemState {
        let evidence = &snapshot.evidence;
        let large = |one: &Program| {
            Some(LargeProcess { pid: one.pid, memory: one.memory_bytes?, name: one.name.clone() })
        };
        let mut largest_processes: Vec<LargeProcess> = evidence.programs.iter().filter_map(large).collect();
        largest_processes.sort_by_key(|one| Reverse(one.memory));
        largest_processes.truncate(LARGEST);

        SystemState {
            node: snapshot.node.to_string(),
            timestamp: snapshot.at.to_string(),
            snapshot_type: snapshot.kind(),
            state_data: StateData {
                total_memory: evidence.memory_bytes,
                used_memory: evidence.memory_used_bytes,
                process_count: evidence.process_count,
                largest_processes,
            },
        }
    }
}

impl PerformanceAnalysis {
    /// Analyses a snapshot.
    pub fn of(snapshot: &EvidenceSnapshot) -> PerformanceAnalysis {
        let Analysis { duration_ms, bottlenecks, recommendations, score } = analyse(&snapshot.evidence);
        let bottlenecks = bottlenecks.iter().map(BottleneckRecord::from).collect();
        PerformanceAnalysis {
            node: snapshot.node.to_string(),
            timestamp: snapshot.at.to_string(),
            component: "host",
            analysis_type: "bottleneck_detection",
            duration_ms,
            results: Results { bottlenecks, recommendations, performance_score: score },
        }
    }
}

impl From<&Bottleneck> for BottleneckRecord {
    fn from(bottleneck: &Bottleneck) -> BottleneckRecord {
        let Bottleneck { resource, symptom, measure, value, threshold, points } = *bottleneck;
        let resource = resource.as_str();
        let kind = symptom.as_str();
        BottleneckRecord { resource, kind, measure, value, threshold, points }
    }
}

impl From<Program> for ProgramRecord {
    fn from(program: Program) -> ProgramRecord {
        let Program { name, pid, user, command, cpu_percent, memory_bytes } = program;
        ProgramRecord { name, pid, user, command, cpu_percent, memory_bytes }
    }
}

impl From<Mount> for MountRecord {
    fn from(mount: Mount) -> MountRecord {
        let Mount { path, used_percent, is_read_only: read_only, is_failing: failing } = mount;
        MountRecord { path, used_percent, read_only, failing }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_analysis::evidence::test_util::snapshot_of;
    use quorate_common::model::evidence::Vital;
    use serde_json::json;

    #[test]
    fn serialises_expected_fields() {
        let record = SnapshotRecord::new(snapshot_of(&[(Vital::CpuBusy, 100.0)]), Some(Occasion::Firing));
        let record = serde_json::to_value(record).unwrap();
        let (node, timestamp) = ("n1", "2026-11-20T19:06:05.000Z");
        let expect = json!({"node": node, "timestamp": timestamp, "snapshot_type": "live", "state_data": {
            "total_memory": 4u64 << 30, "used_memory": 1 << 30, "process_count": 99, "largest_processes": [
                {"pid": 8, "memory": 3u64 << 30, "name": "java"}, {"pid": 7, "memory": 1 << 20, "name": "burner"}]}});
        assert_eq!(record["system_state"], expect);
        let bottleneck = json!({"resource": "cpu", "kind": "utilisation", "measure": "cpu_busy_percent",
            "value": 100.0, "threshold": 85.0, "points": 20.0});
        let analysis = &record["performance_analysis"];
        assert_eq!((&analysis["node"], &analysis["timestamp"]), (&json!(node), &json!(timestamp)));
        assert_eq!((&analysis["component"], &analysis["duration_ms"]), (&json!("host"), &json!(10_000)));
        assert_eq!(analysis["analysis_type"], "bottleneck_detection");
        let results = &analysis["results"];
        assert_eq!((&results["bottlenecks"][0], &results["performance_score"]), (&bottleneck, &json!(62.6)));
        assert!(results["recommendations"][0].as_str().unwrap().contains("burner"), "{results}");
        assert_eq!(
            (&record["occasion"], &record["curves"]["cpu_busy_percent"][9]),
            (&json!("firing"), &json!(100.0))
        );
    }

    #[test]
    fn omits_unknown_values() {
        let reason = Some("node `n1`: is down".to_owned());
        let record = SnapshotRecord::new(
            EvidenceSnapshot { evidence: Evidence::default(), reason, ..snapshot_of(&[]) },
            None,
        );
        let record = serde_json::to_value(record).unwrap();
        assert_eq!(record["system_state"]["state_data"], json!({"largest_processes": []}));
        let results = json!({"bottlenecks": [], "recommendations": []});
        assert_eq!(record["performance_analysis"]["results"], results);
        assert_eq!((&record["snapshot_type"], record.get("occasion")), (&json!("last_known"), None));
    }
}
