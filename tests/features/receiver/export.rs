//! What a running aggregator pushes by itself: latest values to Redis, and heartbeats.

use quorate_proto::v1::{Liveness, MemberRole};
use quorate_tests::chaos::{Admission, Chaos, Weather};
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::servers::Server;
use quorate_tests::sink::{Sink, Turn, always};
use quorate_tests::wait::{WAIT_MAX, until_some};
use serde_json::Value;
use tokio::process::Command;

/// Redis' reply to one command.
async fn ask(port: u16, order: &[&str]) -> String {
    let output =
        Command::new("redis-cli").args(["--raw", "-p", &port.to_string()]).args(order).output().await;
    String::from_utf8(output.expect("package redis-tools").stdout).unwrap().trim().to_owned()
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn exports_latest_values_to_redis_and_sends_heartbeat() {
    let dir = tempfile::tempdir().unwrap();
    let redis = Server::redis(dir.path(), "").await;
    let way = Chaos::start(redis.address.to_string(), 1).await.unwrap();
    way.set(Weather { admission: Admission::Reset, ..Weather::default() });
    let outside = Sink::web(None, always(Turn::status(200))).await;
    let config = format!(
        "[notify.egress]\nallow = ['127.0.0.0/8']\n\
         [notify.receiver.values.redis]\nhost = '127.0.0.1'\nport = {}\n\
         [notify.receiver.outside.heartbeat]\nurl = 'http://{}/ping/1'\n",
        way.address.rsplit(':').next().unwrap(),
        outside.address
    );
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let _agent = cluster.start_agent("n1");
    cluster.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;

    cluster.aggregator.until_logged("Redis export failed").await;
    way.set(Weather::default());
    let key = until_some("a figure is kept", async || {
        let keys = ask(redis.address.port(), &["keys", "latest:*:memory_percent"]).await;
        (!keys.is_empty()).then_some(keys)
    })
    .await;
    let record: Value = serde_json::from_str(&ask(redis.address.port(), &["get", &key]).await).unwrap();
    assert_eq!(
        (&record["node"], &record["metric_type"]),
        (&"n1".into(), &"memory_percent".into()),
        "{record}"
    );
    assert!(record["value"].as_f64().is_some_and(|value| (0.0..=100.0).contains(&value)), "{record}");
    let hostname = record["hostname"].as_str().unwrap();
    let health: Value =
        serde_json::from_str(&ask(redis.address.port(), &["get", &format!("health:{hostname}")]).await)
            .unwrap();
    assert_eq!((&health["node"], &health["liveness"]), (&"n1".into(), &"up".into()), "{health}");
    let left: u64 = ask(redis.address.port(), &["ttl", &key]).await.parse().unwrap();
    assert!((1..=60).contains(&left), "{left}");

    // It is sent once all rules have been evaluated.
    let received = outside.until(|received| !received.is_empty()).await;
    assert_eq!((&*received[0].head, &*received[0].body), ("GET /ping/1", ""));
}
