//! Pages carry evidence: a CPU alert names the busy process, and a dead node's last minute is preserved.

use quorate_common::atomic_file;
use quorate_proto::v1::alert_service_client::AlertServiceClient;
use quorate_proto::v1::diagnostic_service_client::DiagnosticServiceClient;
use quorate_proto::v1::{self, Liveness, MemberRole};
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::sink::{Received, Sink, Turn, always};
use quorate_tests::wait::{WAIT_MAX, until_some};
use serde_json::Value;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Matches only after the agent has sampled its processes several times.
const RULES: &str = r#"
[[rule]]
name = "Burning"
expr = """
sum by (node) (rate(node_cpu_seconds_total{mode=~"user|system"}[5s])) > 0.2
and on (node) count_over_time(node_load1[1m]) >= 8"""
severity = "critical"
"#;

/// The evidence of the first page about this alert of `n1` that has any, and the alert's id.
fn first_evidence(received: &[Received], name: &str) -> Option<(String, String)> {
    let alerts = received.iter().flat_map(|page| page.json()["alerts"].as_array().unwrap().clone());
    let of_name =
        alerts.filter(|alert| alert["labels"]["alertname"] == *name && alert["labels"]["node"] == "n1");
    let text = |value: &Value| value.as_str().map(str::to_owned);
    of_name.filter_map(|it| Some((text(&it["annotations"]["evidence"])?, text(&it["fingerprint"])?))).next()
}

async fn until_evidence(sink: &Sink, name: &str) -> (String, String) {
    let received = sink.until(|received| first_evidence(received, name).is_some()).await;
    first_evidence(&received, name).unwrap()
}

#[tokio::test]
#[ignore = "needs an idle machine"]
async fn exclusive_evidence_shows_busy_process_and_last_minute_of_dead_node() {
    let (sink, dir) = (Sink::web(None, always(Turn::status(200))).await, tempfile::tempdir().unwrap());
    atomic_file::create(&dir.path().join("rules.toml"), RULES.as_bytes(), 0o600).unwrap();
    let config = format!(
        "[rules]\nfiles = [\"{}/*.toml\"]\ninterval = \"1s\"\n\
         [notify.egress]\nallow = [\"127.0.0.0/8\"]\n[notify.receiver.team.webhook]\nurl = \"http://{}/\"\n\
         [[notify.route]]\nname = \"all\"\nreceivers = [\"team\"]\nreminders = [\"2s\", \"2s\"]\n",
        dir.path().display(),
        sink.address
    );
    // The test process itself burns CPU time.
    let (stop, own) = (Arc::new(AtomicBool::new(false)), format!("({}) ", std::process::id()));
    let stopped = stop.clone();
    let burner = std::thread::spawn(move || {
        while !stopped.load(Ordering::Relaxed) {
            std::hint::spin_loop();
        }
    });
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    let mut agents = Vec::new();
    for name in ["n1", "n2", "n3"] {
        cluster.enrol(name, MemberRole::Voter, "").await;
        agents.push(cluster.start_agent(name));
    }
    let (evidence, id) = until_evidence(&sink, "Burning").await;
    stop.store(true, Ordering::Relaxed);
    burner.join().unwrap();
    let busy = evidence.lines().next().unwrap();
    assert!(busy.starts_with("CPU: ") && busy.contains(&own), "{evidence}");

    // A page can be sent before its evidence is stored.
    let snapshot = until_some("the evidence is kept", async || {
        let mut alerts = AlertServiceClient::new(cluster.channel.clone());
        let request = v1::GetAlertRequest { alert_id: id.clone() };
        alerts.get_alert(request).await.unwrap().into_inner().evidence.into_iter().next()
    });
    let snapshot = snapshot.await;
    assert_eq!((snapshot.snapshot_type.as_str(), snapshot.node.as_str()), ("live", "n1"));
    assert_eq!(snapshot.summary.join("\n"), evidence);
    let state = snapshot.system_state.as_ref().unwrap().state_data.as_ref().unwrap();
    assert!(state.total_memory > state.used_memory && state.process_count > Some(1), "{state:?}");
    let curves = &snapshot.evidence.as_ref().unwrap().curves;
    let busy = curves.iter().find(|curve| curve.name == "cpu_busy_percent").unwrap();
    assert!(busy.values.iter().filter(|value| **value > 0.0).count() >= 5, "{busy:?}");

    agents[0].kill();
    let (evidence, _) = until_evidence(&sink, "NodeDown").await;
    assert!(evidence.starts_with("last seen at "), "{evidence}");
    cluster.until_all("down", &["n1"], Liveness::Down, WAIT_MAX).await;
    let mut diagnostics = DiagnosticServiceClient::new(cluster.channel.clone());
    let request = v1::GetSnapshotRequest { node: "n1".into() };
    let snapshot = diagnostics.get_snapshot(request).await.unwrap().into_inner().snapshot.unwrap();
    let reported = (snapshot.snapshot_type.as_str(), snapshot.reason.as_str());
    assert_eq!(reported, ("last_known", "node `n1`: its state is `down`"));
    assert!(!snapshot.evidence.unwrap().curves.is_empty());
}
