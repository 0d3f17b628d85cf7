//! Topics over gRPC, and the aggregator's alerts about itself.

use crate::e2e::gap::until_gap;
use quorate_proto::convert::json::object;
use quorate_proto::v1::live_service_client::LiveServiceClient;
use quorate_proto::v1::watch_topics_response::Update;
use quorate_proto::v1::{WatchTopicsRequest, WatchTopicsResponse};
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use serde_json::Value;
use std::time::Duration;
use tonic::{Code, Status, Streaming};

/// Covers a self-scrape, an evaluation, the rule's `for`, and a margin.
const PATIENCE: Duration = Duration::from_secs(120);

type Updates = Streaming<WatchTopicsResponse>;

async fn watch(cluster: &Cluster, topic: &str, after: Option<u64>) -> Result<Updates, Status> {
    let request = WatchTopicsRequest { topics: vec![topic.into()], after, ..WatchTopicsRequest::default() };
    Ok(LiveServiceClient::new(cluster.channel.clone()).watch_topics(request).await?.into_inner())
}

/// The next record with `text` at `pointer`, and its sequence number.
async fn until(updates: &mut Updates, pointer: &str, text: &str) -> (u64, Value) {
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
    tokio::time::timeout(PATIENCE, found).await.unwrap_or_else(|_| panic!("{pointer} is never {text}"))
}

#[tokio::test]
async fn failure_event_includes_previous_recovery_time() {
    let (cluster, agents) = Cluster::with_voters(programs!(), &["n1"]).await;
    assert_eq!(watch(&cluster, "weather", None).await.unwrap_err().code(), Code::InvalidArgument);
    until(&mut watch(&cluster, "performance", None).await.unwrap(), "/resource_type", "memory").await;
    let mut updates = watch(&cluster, "node_failure", None).await.unwrap();
    agents[0].kill();
    let (number, first) = until(&mut updates, "/context/liveness", "down").await;
    assert_eq!(first["context"].get("estimated_recovery_time"), None, "{first}");
    // Wait until the outage is long enough to be recorded.
    until_gap(&cluster, "unknown", |gap| gap.to.is_none()).await;
    let agent = cluster.start_agent("n1");
    let back = until(&mut updates, "/context/liveness", "up").await;
    let mut again = watch(&cluster, "node_failure", Some(number)).await.unwrap();
    assert_eq!(until(&mut again, "/context/liveness", "up").await, back, "who comes back has missed nothing");
    until_gap(&cluster, "agent_stopped", |gap| gap.to.is_some()).await;
    agent.kill();
    let (_, second) = until(&mut updates, "/context/liveness", "down").await;
    assert!(
        second["context"]["estimated_recovery_time"].as_f64().is_some_and(|seconds| seconds > 4.0),
        "{second}"
    );
}

/// The rule reads a sample that could not be written to disk.
#[tokio::test]
async fn history_write_failure_raises_alert() {
    let (cluster, _agents) = Cluster::with_voters(programs!(), &["n1"]).await;
    cluster.take_history();
    until(&mut watch(&cluster, "persistence_failure", None).await.unwrap(), "/severity", "critical").await;
    until(&mut watch(&cluster, "alerts", None).await.unwrap(), "/labels/alertname", "HistoryNotDurable")
        .await;
}
