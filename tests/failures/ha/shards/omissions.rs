//! Results that cover only one shard, and streams that are passed on from another.

use super::fleet::{Fleet, column};
use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::current::{self, rule_service_client::RuleServiceClient};
use quorate_proto::v1::{self, log_service_client::LogServiceClient};
use quorate_tests::mcp::Session;
use quorate_tests::pair::until_leading;
use quorate_tests::programs;
use quorate_tests::wait::{eventually, require};
use serde_json::{Value, json};
use std::time::Duration;

async fn anonymous_health_names_no_shard(address: &str) {
    let bare = quorate_tests::http::ask(address, "GET /health HTTP/1.0", "").await;
    assert!(!bare.head.contains("east") && !bare.body.contains("east"), "{bare:?}");
}

async fn grpc_responses_name_the_other_shard(fleet: &Fleet) {
    let mut rules = RuleServiceClient::new(fleet.main.channel.clone());
    let rule = rules.get_rule(v1::GetRuleRequest { rule_id: "NodeDown".into() }).await.unwrap();
    assert_eq!(rule.metadata().get("quorate-omitted-shards").unwrap(), "east");
    assert_eq!(rule.into_inner().shard_omission.unwrap().shards, ["east"]);

    let mut logs = current::log_service_client::LogServiceClient::new(fleet.main.channel.clone());
    let request = v1::QueryLogsRequest { query: r#"{job="a"}"#.into(), ..Default::default() };
    let first = logs.query_logs(request).await.unwrap().into_inner().message().await.unwrap().unwrap();
    let omission = first.shard_omission.unwrap();
    assert_eq!(omission.shards, ["east"]);
    assert_eq!(first.warnings.last(), Some(&omission.note));

    let mut request = v1::ListLogPatternsRequest::default();
    request.query = r#"{node="db1"}"#.into();
    let forwarded = logs.list_log_patterns(request).await.unwrap();
    assert!(!forwarded.metadata().contains_key("quorate-omitted-shards"));
}

/// `db1` is on `east`, and `web1` and `web2` on `default`.
pub(super) async fn every_partial_result_names_the_other_shard(fleet: &Fleet) {
    let main = &fleet.main.ports;
    let nodes = |it: &Value| column(&it["data"]["activeTargets"], "/labels/node") == ["web1", "web2", "db1"];
    fleet.until(main, "/api/v1/targets", nodes).await;
    for path in [
        "/api/v1/services",
        "/api/v1/services/vacuum",
        "/api/v1/alerts/stats",
        "/api/v1/rules",
        "/api/v1/metadata",
        "/api/v1/scrape_pools",
        "/api/v1/targets/metadata",
        "/prometheus/metrics",
        "/api/v1/metrics/system",
        "/api/v1/explain?rule=NodeDown",
        "/api/v1/dashboard/overview",
        "/prometheus/api/v1/labels",
        "/api/v1/series?match[]=up",
        "/loki/api/v1/labels",
        "/loki/api/v1/index/stats?query=%7Bjob=%22a%22%7D",
        "/health",
        "/metrics",
    ] {
        let answer = fleet.http(main, &format!("GET {path}"), "").await;
        assert_eq!(answer.header("quorate-omitted-shards"), Some("east"), "{path}: {}", answer.body);
        let note = answer.header("quorate-shard-note").unwrap_or(&answer.body);
        assert!(note.contains("of shard east") || note.contains("only shard default"), "{path}: {note}");
    }
    anonymous_health_names_no_shard(&main.http).await;
    for (path, expect) in [
        ("/api/v1/metrics/system?hostname=db1", "db1"),
        ("/api/v1/metrics/processes/history?hostname=db1", "success"),
        ("/api/v1/dashboard/metrics/summary?hostname=db1", "db1"),
        ("/api/v1/diagnostics/debug-trace?hostname=db1", "db1"),
        ("/api/v1/label/cluster/values?match[]=node_load1%7Bnode=%22db1%22%7D", "success"),
        ("/api/v1/series?match[]=%7Bnode=%22db1%22%7D", "db1"),
        ("/api/v1/explain?rule=NodeDown&node=db1", "db1 was in state"),
        ("/api/v1/explain?rule=NodeDown&node=web1", "web1 was in state"),
        ("/loki/api/v1/labels?query=%7Bnode=%22db1%22%7D", "success"),
        ("/loki/api/v1/series?match=%7Bnode=%22db1%22%7D", "success"),
    ] {
        let complete = async || {
            let answer = fleet.http(main, &format!("GET {path}"), "").await;
            assert_eq!((answer.status, answer.header("quorate-omitted-shards")), (200, None), "{path}");
            require(answer.body, |body| body.contains(expect))
        };
        eventually(path, complete).await;
    }
    for (command, expect) in [("explain NodeDown --node db1", "db1 was in state"), ("status -o json", "web")]
    {
        let text = fleet.until_cli(command, 0).await;
        assert!(text.contains(expect) && !text.contains("lacks"), "{command}: {text}");
    }
    let tail = fleet.http(main, "GET /loki/api/v1/tail?query=%7Bnode=%22db1%22%7D", "").await;
    assert!(tail.status == 400 && tail.body.starts_with("shard east has these logs"), "{}", tail.body);
    grpc_responses_name_the_other_shard(fleet).await;
    commands_warn_once(fleet).await;
    each_tool_call_has_its_own_warnings(fleet).await;
}

async fn each_tool_call_has_its_own_warnings(fleet: &Fleet) {
    let mut session = Session::start(&programs!().client, &fleet.main.ports.grpc, &fleet.main.admin()).await;
    for (tool, note) in [("services", "lacks the services of shard east"), ("logs", "only shard default")] {
        let reply = session.call(tool, json!({})).await;
        assert!(reply["messages"].to_string().contains(note), "{tool}: {reply}");
    }

    let node = session.call("promql", json!({"query": r#"quorate_node_up{node="db1"}"#})).await;
    assert_eq!(node["result"]["series"][0]["labels"]["node"], "db1", "{node}");
    assert_eq!(node["messages"], json!([]));
}

async fn commands_warn_once(fleet: &Fleet) {
    for (command, code, note) in [
        ("services", 0, "lacks the services of shard east"),
        ("services vacuum", 1, "lacks the services of shard east"),
        ("explain NodeDown", 0, "lacks the alerts of shard east"),
        ("rules", 0, "lacks the rule states of shard east"),
        ("logs --streams", 0, "only shard default"),
        ("query range up", 0, "only shard default"),
    ] {
        let text = fleet.until_cli(command, code).await;
        assert_eq!(text.matches(note).count(), 1, "{command}: {text}");
    }
    let listed = fleet.main.run_client(&["services", "-o", "json"]).await.stdout;
    let listed: Value = serde_json::from_str(&listed).unwrap();
    assert_eq!(
        listed["shard_warnings"],
        json!(["the result lacks the services of shard east: ask its leader"])
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn streams_that_no_user_reads_hold_up_no_other_call() {
    let mut fleet = Fleet::start().await;
    fleet.enrol("db1", "db").await;
    let start_ns = SystemClock.now().wall.0 - 60_000_000_000;
    // More than fits into the buffers between `east` and the user.
    for push in 0..8 {
        let line = |n: i64| json!([(start_ns + push * 100 + n).to_string(), "x".repeat(8_000)]);
        let body =
            json!({"streams": [{"stream": {"node": "db1"}, "values": Vec::from_iter((0..100).map(line))}]});
        let answer = fleet.http(&fleet.east.1, "POST /loki/api/v1/push", &body.to_string()).await;
        assert_eq!(answer.status, 204, "{}", answer.body);
    }
    let (query, main) = (r#"{node="db1"}"#.to_owned(), fleet.main.ports.clone());
    let request = v1::QueryLogsRequest { query: query.clone(), limit: 800, ..Default::default() };
    let mut stalled = Vec::new();
    let mut user = LogServiceClient::new(until_leading(&fleet.main.admin(), &main.grpc).await);
    for _ in 0..6 {
        stalled.push(user.query_logs(request.clone()).await.unwrap());
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
    fleet.until(&main, "/api/v1/nodes", |it| it["warnings"].is_null()).await;
    let mut reader = LogServiceClient::new(fleet.main.channel.clone());
    let (mut pages, mut lines) = (reader.query_logs(request).await.unwrap().into_inner(), 0);
    while let Some(page) = pages.message().await.unwrap() {
        lines += page.lines.len();
    }
    assert_eq!(lines, 800);
    assert!(!fleet.main.aggregator.log().contains("no response within"));

    // A tail does not just fall silent.
    let request = v1::TailLogsRequest { query, limit: Some(0), ..Default::default() };
    let mut tail = reader.tail_logs(request).await.unwrap().into_inner();
    tail.message().await.unwrap();
    fleet.east.0.freeze();
    let failure = tail.message().await.unwrap_err();
    assert_eq!(failure.message().rfind("shard east is unreachable"), Some(0), "{failure}");
    fleet.east.0.kill();
    fleet.east.0.ended().await;
}
