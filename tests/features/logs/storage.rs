//! Log storage on a real aggregator, with the test in the role of an agent.

use crate::logs::client::{Loki, SECOND_NS, now_ns};
use quorate_common::model::label::Labels;
use quorate_common::rng::{Rng, SeededRng};
use quorate_logs::{Batch, Entry, Gap, Level};
use quorate_proto::current;
use quorate_proto::v1::log_ingest_service_client::LogIngestServiceClient;
use quorate_proto::v1::{MemberRole, Role, ShipLogsRequest, ShipLogsResponse};
use quorate_tests::cluster::Cluster;
use quorate_tests::wait::until;
use quorate_tests::{http, programs};
use rustix::process::Signal;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};

/// A `ShipLogs` stream with the certificate of node `n1`.
pub struct Shipper {
    requests: mpsc::Sender<ShipLogsRequest>,
    replies: Streaming<ShipLogsResponse>,
}

impl Shipper {
    pub async fn connect(cluster: &Cluster) -> Shipper {
        let channel = cluster.node_files("n1").open(&cluster.ports.grpc).await.unwrap();
        let (requests, queue) = mpsc::channel(1);
        let replies = LogIngestServiceClient::new(channel).ship_logs(ReceiverStream::new(queue)).await;
        Shipper { requests, replies: replies.unwrap().into_inner() }
    }

    /// Sends lines, each with its job and age in seconds, and returns the warnings of the acknowledgement.
    pub async fn ship(&mut self, sequence: u64, lines: &[(&str, i64, &str)]) -> Result<Vec<String>, Status> {
        let mut batch = Batch::default();
        for (job, age_s, line) in lines {
            let stream = batch.stream(&Labels::new([("job", *job)]).unwrap());
            batch.push(stream, Entry::new(now_ns() - age_s * SECOND_NS, Level::Info, line));
        }
        let batch = batch.encode().unwrap().into();
        let request = ShipLogsRequest { spool_id: 7, sequence, acknowledged: sequence - 1, batch };
        self.requests.send(request).await.unwrap();
        let reply = self.replies.message().await?.unwrap();
        assert_eq!(reply.sequence, sequence);
        Ok(reply.warnings)
    }
}

/// Starts an aggregator that has enrolled `n1`.
pub async fn start(variables: &[(&str, &str)], config: &str) -> (Cluster, Loki) {
    let cluster = Cluster::configured(programs!(), variables, Some(config)).await;
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let loki = Loki::new(&cluster, Role::Operator).await;
    (cluster, loki)
}

pub async fn gap_causes(loki: &Loki) -> Vec<String> {
    let lines = loki.lines(r#"{job="quorate-log-gaps", node="n1"}"#).await;
    lines.iter().map(|line| Gap::parse(line).unwrap().cause).collect()
}

#[tokio::test]
async fn acknowledged_lines_survive_a_kill_and_limits_name_their_keys() {
    let variables = [("LOKI_RETENTION", "2h")];
    let (cluster, loki) = start(&variables, "[logs]\nstreams_per_node_max = 2").await;
    let mut shipper = Shipper::connect(&cluster).await;
    let mut rng = SeededRng::new(1);
    let noise: Vec<String> = (0..160_000).map(|_| format!("{:016x}{:016x}", rng.u64(), rng.u64())).collect();
    let large: Vec<String> = noise.chunks(4_000).map(<[String]>::concat).collect();
    let large: Vec<_> = large.iter().map(|line| ("large", 0, line.as_str())).collect();
    assert_eq!(shipper.ship(1, &large).await.unwrap(), [""; 0], "a message of over 2 MiB");
    let lines =
        [("app", 7_300, "expired"), ("app", 7_000, "late"), ("app", 0, "new"), ("third", 0, "refused")];
    let warnings = shipper.ship(2, &lines).await.unwrap();
    assert!(warnings[0].contains("`logs.retention` on the aggregator is 2h"), "{warnings:?}");
    assert!(
        warnings[1].contains(r#"{job="third",node="n1"}"#)
            && warnings[1].contains("`logs.streams_per_node_max`")
    );

    cluster.aggregator.kill();
    let cluster = cluster.revive_aggregator().await;
    let (loki, mut shipper) = (loki.at(&cluster), Shipper::connect(&cluster).await);
    shipper.ship(2, &lines).await.unwrap();
    assert_eq!(loki.lines(r#"{node="n1", job=~"app|third"}"#).await, ["late", "new"]);
    assert_eq!(loki.lines(&format!(r#"{{job="large"}} |= "{}""#, noise[99])).await.len(), 1);
    assert_eq!(gap_causes(&loki).await, ["too_many_streams", "too_old"]);

    cluster.configure("[logs]\nstreams_per_node_max = 3");
    cluster.aggregator.signal(Signal::HUP);
    until("the reload", async || cluster.status().await.configuration.unwrap().revision == 2).await;
    assert_eq!(shipper.ship(3, &[("third", 0, "accepted")]).await.unwrap(), [""; 0]);

    assert_eq!(cluster.run_client(&["nodes", "revoke", "n1", "--yes"]).await.code, Some(0));
    let ended = shipper.replies.message().await.unwrap_err();
    assert!(ended.code() == Code::Unauthenticated && ended.message().contains("revoked"), "{ended}");
}

#[tokio::test]
async fn a_broken_log_directory_does_not_stop_monitoring() {
    let (mut cluster, loki) = start(&[], "").await;
    cluster.aggregator.signal(Signal::TERM);
    assert!(cluster.aggregator.ended().await.success());
    let directory = cluster.dir().join("aggregator/logs");
    std::fs::remove_dir_all(&directory).unwrap();
    std::fs::write(&directory, "not a directory").unwrap();
    let cluster = cluster.revive_aggregator().await;
    let (loki, lines) = (loki.at(&cluster), [("app", 0, "line")]);
    let refused = Shipper::connect(&cluster).await.ship(1, &lines).await.unwrap_err();
    assert!(
        refused.code() == Code::Unavailable && refused.message().contains("aggregator/logs`"),
        "{refused}"
    );
    until("the metric", async || {
        let answer =
            http::get(&loki.address, "/api/v1/query?query=quorate_log_store_failing", &loki.token).await;
        answer.json()["data"]["result"][0]["value"][1] == "1"
    })
    .await;
    let archive = cluster.dir().join("backup.tar");
    let taken = cluster.run_client(&["backup", archive.to_str().unwrap(), "-o", "json"]).await;
    let taken: serde_json::Value = serde_json::from_str(&taken.stdout).unwrap();
    assert_eq!(taken["unread"], serde_json::json!(["logs"]));

    std::fs::remove_file(&directory).unwrap();
    until("the repair", async || Shipper::connect(&cluster).await.ship(1, &lines).await.is_ok()).await;
    assert_eq!(loki.lines(r#"{job="app"}"#).await, ["line"]);
}

/// Sends a batch for each line, from number 1, without waiting. Returns each `known_sequence` and how the call ended.
async fn ship_at_once(cluster: &Cluster, at_ns: i64, lines: &[&str]) -> (Vec<u64>, Code) {
    let mut requests = Vec::new();
    for (sequence, line) in (1..).zip(lines) {
        let (mut batch, mut request) = (Batch::default(), current::ShipHeldLogsRequest::default());
        let stream = batch.stream(&Labels::new([("job", "app")]).unwrap());
        batch.push(stream, Entry::new(at_ns, Level::Info, line));
        let batch = batch.encode().unwrap().into();
        request.batch = Some(ShipLogsRequest { spool_id: 7, sequence, acknowledged: 0, batch });
        request.detects_rollback = true;
        requests.push(request);
    }
    let channel = cluster.node_files("n1").open(&cluster.ports.grpc).await.unwrap();
    let mut client = current::log_ingest_service_client::LogIngestServiceClient::new(channel);
    let mut replies = client.ship_held_logs(tokio_stream::iter(requests)).await.unwrap().into_inner();
    let mut known = Vec::new();
    loop {
        match replies.message().await {
            Ok(Some(reply)) if reply.stored.is_some() => {
                assert_eq!(reply.linger_ms, 1_500, "no tail is open");
                known.push(reply.known_sequence);
            }
            Ok(Some(_)) => {}
            Ok(None) => return (known, Code::Ok),
            Err(status) => return (known, status.code()),
        }
    }
}

#[tokio::test]
async fn batches_in_flight_do_not_hide_a_reused_number() {
    let ((cluster, loki), at_ns) = (start(&[], "").await, now_ns() - SECOND_NS);
    assert_eq!(ship_at_once(&cluster, at_ns, &["original"]).await, (vec![0], Code::Ok));
    for _ in 0..2 {
        assert_eq!(
            ship_at_once(&cluster, at_ns, &["reverted", "later"]).await,
            (vec![u64::MAX], Code::Aborted)
        );
    }
    assert_eq!(loki.lines(r#"{job="app"}"#).await, ["original"]);
}
