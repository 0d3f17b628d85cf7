//! The fake aggregator's status and node snapshots.

use super::{Fake, at};
use quorate_proto::v1::diagnostic_service_server::DiagnosticService;
use quorate_proto::v1::*;
use tonic::{Request, Response, Status};

/// A snapshot with one busy program; `n3` is down.
pub(crate) fn snapshot(node: &str) -> Snapshot {
    let program = |name: &str, pid, cpu_percent, memory_bytes| Program {
        name: name.into(),
        pid,
        cpu_percent,
        memory_bytes: Some(memory_bytes),
        ..Program::default()
    };
    let burner = Program {
        user: "root".into(),
        command: "burn --token ***".into(),
        ..program("burner", Some(7), Some(199.0), 1 << 20)
    };
    let is_gone = node == "n3";
    let evidence = Evidence {
        timestamp: at(if is_gone { 60 } else { 0 }),
        memory_bytes: Some(4 << 30),
        memory_used_bytes: Some(1 << 30),
        process_count: Some(99),
        programs: vec![burner, program("java", None, None, 3 << 30)],
        sockets: [("established".to_owned(), 4), ("time_wait".to_owned(), 1)].into(),
        mounts: vec![Mount { path: "/var".into(), used_percent: Some(97.4), ..Mount::default() }],
        curves: vec![Curve { name: "cpu_busy_percent".into(), values: vec![0.0, 50.0, f64::NAN, 100.0] }],
    };
    let advice = "burner (7) uses 199 % CPU: stop, limit or move it";
    let bottleneck = Bottleneck {
        resource: "cpu".into(),
        kind: "utilisation".into(),
        measure: "cpu_busy_percent".into(),
        value: 100.0,
        threshold: 85.0,
        points: 20.0,
    };
    let results = PerformanceResults {
        bottlenecks: vec![bottleneck],
        recommendations: vec![advice.into()],
        performance_score: Some(80.0),
    };
    let analysis =
        PerformanceAnalysis { duration_ms: 4_000, results: Some(results), ..PerformanceAnalysis::default() };
    Snapshot {
        node: node.into(),
        timestamp: at(0),
        snapshot_type: if is_gone { "last_known" } else { "live" }.into(),
        reason: if is_gone { "node `n3`: is down".into() } else { String::new() },
        occasion: String::new(),
        summary: vec!["CPU: burner (7) 199 %".into()],
        evidence: Some(evidence),
        system_state: None,
        performance_analysis: Some(analysis),
        error_lines: is_gone
            .then(|| super::log_line(9, node, "error", "disk full\n\tat write"))
            .into_iter()
            .collect(),
    }
}

fn lease() -> Lease {
    Lease {
        leader: "agg at a:7443".into(),
        term: 4,
        is_held: false,
        standbys: [("b at b:7443", true), ("c at c:7443", false)]
            .map(|(name, is_ready)| Standby { name: name.into(), is_ready })
            .into(),
    }
}

fn shards() -> Vec<ShardStatus> {
    vec![
        ShardStatus {
            name: "default".into(),
            is_local: true,
            addresses: vec!["a:7443".into(), "b:7443".into()],
            ..Default::default()
        },
        ShardStatus {
            name: "east".into(),
            addresses: vec!["e:7443".into()],
            clusters: vec!["db".into(), "queue".into()],
            unreachable: Some("connection refused".into()),
            ..Default::default()
        },
    ]
}

#[tonic::async_trait]
impl DiagnosticService for Fake {
    async fn get_snapshot(
        &self,
        request: Request<GetSnapshotRequest>,
    ) -> Result<Response<GetSnapshotResponse>, Status> {
        let snapshot = Some(snapshot(&request.into_inner().node));
        Ok(Response::new(GetSnapshotResponse { snapshot }))
    }

    async fn get_debug_trace(
        &self,
        _: Request<GetDebugTraceRequest>,
    ) -> Result<Response<GetDebugTraceResponse>, Status> {
        Ok(Response::new(GetDebugTraceResponse::default()))
    }

    async fn get_status(&self, _: Request<GetStatusRequest>) -> Result<Response<GetStatusResponse>, Status> {
        let certificate = |subject: &str, days: i64| Certificate {
            subject: subject.into(),
            not_before: at(1000),
            not_after: at(-days * 86_400),
        };
        let limit = |key: &str, value, hits, reason: &str| Limit {
            key: key.into(),
            value,
            bitten: hits,
            reason: reason.into(),
        };
        let text = "a.toml:1:2: evil\u{1b}[2J\nb.toml:3:4: worse".into();
        let configuration = Configuration {
            revision: 2,
            since: at(100),
            files: vec!["a.toml".into(), "b.toml".into()],
            last_reload: Some(Reload { at: at(10), ok: false, text }),
            needs_restart: vec!["listen.grpc".into()],
        };
        let (name, address) = ("grpc".into(), "0.0.0.0:7443".into());
        Ok(Response::new(GetStatusResponse {
            name: "agg".into(),
            version: "0.1.0".into(),
            started: at(10_000),
            timestamp: at(0),
            resident_bytes: Some(32 << 20),
            configuration: Some(configuration),
            certificates: vec![
                certificate("spiffe://quorate/aggregator/agg", 3),
                certificate("CN=Quorate root", 3650),
            ],
            doors: vec![Door { name, address, open: 3, accepted: 9, handshakes: 7, accept_errors: 1 }],
            limits: vec![
                limit("limits.http2.streams_max", 100, None, ""),
                limit("limits.call.at_once_max", 512, Some(2), "calls"),
                limit("limits.door.connections_max", 20_000, Some(0), "connections"),
            ],
            refused: [("not_tls".to_owned(), 2)].into(),
            newer_agents: 1,
            lease: Some(lease()),
            shards: shards(),
            clock_ahead_ms: -3_600_000,
            history: Some(StoredHistory {
                files: 7,
                bytes: 3 << 20,
                verified: 5,
                damaged: vec![SpoiltFile { name: "chunks-short-300-0.qj1".into(), bytes: 512 }],
                quarantined: vec![SpoiltFile { name: "chunks-short-0-0.qj1".into(), bytes: 1_024 }],
                is_failing: true,
            }),
        }))
    }
}
