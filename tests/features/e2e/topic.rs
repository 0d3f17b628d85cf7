//! Topics over gRPC, and the aggregator's alerts about itself.

use crate::e2e::gap::until_gap;
use quorate_proto::convert::json::object;
use quorate_proto::v1::live_service_client::LiveServiceClient;
use quorate_proto::v1::watch_topics_response::Update;
use quorate_proto::v1::{Liveness, MemberRole, WatchTopicsRequest, WatchTopicsResponse};
use quorate_tests::built_in::with_short_for;
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::wait::WAIT_MAX;
use serde_json::Value;
use tonic::{Code, Status, Streaming};

type Updates = Streaming<WatchTopicsResponse>;

async fn watch(cluster: &Cluster, topic: &str, after: Option<u64>) -> Result<Updates, Status> {
    let request = WatchTopicsRequest { topics: vec![topic.into()], after, ..WatchTopicsRequest::default() };
    Ok(LiveServiceClient::new(cluster.channel.clone()).watch_topics(request).await?.into_inner())
}

/// The next record with `text` at `pointer`, and its sequence number.
async fn next_record(updates: &mut Updates, pointer: &str, text: &str) -> (u64, Value) {
    let found = async {
        loop {
            let next = updates.message().await.unwrap().expect("it goes on");
            let records = match next.update.unwrap() {
                Update::State(state) => state.records,
                Update::Change(record) => vec![record],
            };
            let mut records = records.into_iter().map(|record| Value::Object(object(record)));
            if let Some(record) =
                records.find(|record| record.pointer(pointer).is_some_and(|own| own == text))
            {
                return (next.number, record);
            }
        }
    };
    tokio::time::timeout(WAIT_MAX, found).await.unwrap_or_else(|_| panic!("{pointer} is never {text}"))
}

#[tokio::test]
async fn failure_event_includes_previous_recovery_time() {
    let (cluster, agents) = Cluster::with_voters(programs!(), &["n1"]).await;
    assert_eq!(watch(&cluster, "weather", None).await.unwrap_err().code(), Code::InvalidArgument);
    next_record(&mut watch(&cluster, "performance", None).await.unwrap(), "/resource_type", "memory").await;
    let mut updates = watch(&cluster, "node_failure", None).await.unwrap();
    agents[0].kill();
    let (number, first) = next_record(&mut updates, "/context/liveness", "down").await;
    assert_eq!(first["context"].get("estimated_recovery_time"), None, "{first}");
    // Wait until the outage is long enough to be recorded.
    until_gap(&cluster, "unknown", |gap| gap.to.is_none()).await;
    let agent = cluster.start_agent("n1");
    let back = next_record(&mut updates, "/context/liveness", "up").await;
    let mut again = watch(&cluster, "node_failure", Some(number)).await.unwrap();
    assert_eq!(
        next_record(&mut again, "/context/liveness", "up").await,
        back,
        "a resumed watch misses nothing"
    );
    until_gap(&cluster, "agent_stopped", |gap| gap.to.is_some()).await;
    agent.kill();
    let (_, second) = next_record(&mut updates, "/context/liveness", "down").await;
    assert!(
        second["context"]["estimated_recovery_time"].as_f64().is_some_and(|seconds| seconds > 4.0),
        "{second}"
    );
}

/// The rule reads a sample that could not be written to disk.
#[tokio::test]
async fn history_write_failure_raises_alert() {
    let dir = tempfile::tempdir().unwrap();
    let config = format!(
        "[rules]\ninterval = '1s'\nfiles = [{:?}]",
        with_short_for(dir.path(), &["HistoryNotDurable"])
    );
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let _agent = cluster.start_agent("n1");
    cluster.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;
    cluster.take_history();
    next_record(&mut watch(&cluster, "persistence_failure", None).await.unwrap(), "/severity", "critical")
        .await;
    next_record(
        &mut watch(&cluster, "alerts", None).await.unwrap(),
        "/labels/alertname",
        "HistoryNotDurable",
    )
    .await;
}
