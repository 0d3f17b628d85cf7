//! `REDIS_URL` against a real Redis, and the aggregator's measurements of its own databases.

use quorate_proto::v1::{Liveness, MemberRole, Role};
use quorate_tests::cluster::Cluster;
use quorate_tests::http::{form, get, request};
use quorate_tests::programs;
use quorate_tests::servers::Server;
use quorate_tests::wait::{WAIT_MAX, eventually, require};
use serde_json::{Value, json};
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

const PASSWORD: &str = "hunter2@/x";

fn redis_cli(redis: &Server, args: &[&str]) -> Command {
    let mut command = Command::new("redis-cli");
    command.args(["--raw", "-p", &redis.address.port().to_string()]).args(args);
    command.env("REDISCLI_AUTH", PASSWORD).stdout(Stdio::piped()).kill_on_drop(true);
    command
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn the_url_alone_exports_keys_and_publishes_alerts_and_both_are_measured() {
    let dir = tempfile::tempdir().unwrap();
    let redis = Server::redis(dir.path(), &format!("--requirepass {PASSWORD}")).await;
    let url = format!("redis://:hunter2%40%2Fx@{}/2", redis.address);
    let cluster = Cluster::configured(programs!(), &[("REDIS_URL", &url)], Some("")).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let _agent = cluster.start_agent("n1");
    cluster.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;
    let (address, token) = (&cluster.ports.http, cluster.http_token("tool", Role::Admin).await.token);

    // Routes that a reload adds do not name the receiver.
    let pages = dir.path().join("pages").display().to_string();
    cluster.configure(&format!(
        "[notify.receiver.file.log]\npath = '{pages}'\n[[notify.route]]\nname = 'all'\nreceivers = ['file']"
    ));
    assert_eq!(request(address, &token, "POST /-/reload", "").await.status, 200);

    let mut subscriber = redis_cli(&redis, &["subscribe", "alerts"]).spawn().unwrap();
    let mut lines = BufReader::new(subscriber.stdout.take().unwrap()).lines();
    let mut until_line = async |wanted: &str| loop {
        let line = tokio::time::timeout(WAIT_MAX, lines.next_line()).await.expect(wanted).unwrap().unwrap();
        if line.contains(wanted) {
            return line;
        }
    };
    until_line("alerts").await;
    let alert = json!({"name": "Smoke", "severity": "critical"}).to_string();
    let id = request(address, &token, "POST /api/v1/alerts", &alert).await.json()["data"]["id"].take();
    until_line(r#""alert_type":"Smoke""#).await;
    let ack = json!({"status": "acknowledged", "acknowledged_by": "ann@example.org"}).to_string();
    request(address, &token, &format!("PATCH /api/v1/alerts/{}", id.as_str().unwrap()), &ack).await;
    let record: Value = serde_json::from_str(&until_line("acknowledged_by").await).unwrap();
    assert_eq!([&record["acknowledged_by"], &record["on_behalf_of"]], ["token:tool", "ann@example.org"]);

    eventually("a key in database 2", async || {
        let keys = redis_cli(&redis, &["-n", "2", "keys", "latest:*"]).output().await.unwrap().stdout;
        require(String::from_utf8(keys).unwrap(), |keys| keys.contains(":memory_percent"))
    })
    .await;
    for series in [
        r#"quorate_redis_operation_seconds_total{operation="publish",result="ok"}"#,
        r#"quorate_redis_operations_total{operation="set",result="ok"}"#,
        r#"quorate_database_query_seconds_total{database="sqlite",result="ok"}"#,
    ] {
        let query = format!("/api/v1/query?{}", form(&[("query", &format!("{series} > 0"))]));
        eventually(series, async || {
            require(get(address, &query, &token).await.json(), |it| it["data"]["result"][0].is_object())
        })
        .await;
        assert!(get(address, "/metrics", &token).await.body.contains(series), "{series}");
    }

    let mut shown = cluster.aggregator.log() + &cluster.run_client(&["audit"]).await.stdout;
    for path in ["/api/v1/status/config", "/api/v1/receivers", "/api/v2/status"] {
        shown += &get(address, path, &token).await.body;
    }
    assert!(!shown.contains("hunter2") && !shown.contains("blocked"), "{shown}");
}
