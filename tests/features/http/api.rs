//! The HTTP APIs return the data of a real node.

use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::{Answer, get, post};
use quorate_tests::programs;
use quorate_tests::wait::{WAIT_MAX, eventually, require};
use serde_json::Value;

/// Polls until the response satisfies `holds`.
async fn until_answer(address: &str, path: &str, token: &str, holds: impl Fn(&Answer) -> bool) -> Answer {
    eventually(path, async || require(get(address, path, token).await, &holds)).await
}

#[tokio::test]
async fn every_api_reports_a_real_node() {
    let (cluster, _agents) = Cluster::with_voters(programs!(), &["n1"]).await;
    let address = &cluster.ports.http;
    let token = cluster.http_token("tool", v1::Role::Admin).await.token;
    let found = |answer: &Answer| answer.json()["data"]["result"].as_array().is_some_and(|it| !it.is_empty());
    let path = "/api/v1/query?query=node_load1";
    let answer = until_answer(address, path, &token, found).await.json();
    let labels = &answer["data"]["result"][0]["metric"];
    for (name, value) in [("__name__", "node_load1"), ("instance", "n1"), ("job", "quorate"), ("node", "n1")]
    {
        assert_eq!(labels[name], value, "{answer}");
    }
    let path = "/api/v1/query?query=sum(rate(node_cpu_seconds_total[10s]))";
    let answer = until_answer(address, path, &token, found).await.json();
    let cores: f64 = answer["data"]["result"][0]["value"][1].as_str().unwrap().parse().unwrap();
    assert!(cores > 0.0, "{answer}");
    let form = ("application/x-www-form-urlencoded", "query=1%2B1&time=4");
    let answer = post(address, "/prometheus/api/v1/query", &token, form).await;
    let expect = r#"{"status":"success","data":{"resultType":"scalar","result":[4,"2"]}}"#;
    assert_eq!(answer.body, expect);

    let text =
        until_answer(address, "/metrics", &token, |answer| answer.body.contains("quorate_healthy_nodes"))
            .await;
    assert!(text.body.contains("quorate_samples_stored_total"), "{}", text.body);
    let text = get(address, "/federate?match[]=node_load1", &token).await;
    assert!(text.body.contains("node_load1{"), "{text:?}");

    let health = until_answer(address, "/health", &token, |answer| answer.status == 200).await.json();
    assert_eq!(health["cluster"]["default"]["healthy_nodes"], 1, "{health}");
    let nodes = get(address, "/api/v1/nodes", &token).await.json();
    assert!(nodes.to_string().contains("\"n1\""), "{nodes}");
    let known = |answer: &Answer| answer.status == 200 && answer.body.contains("cpu_usage_percent");
    until_answer(address, "/api/v1/metrics/latest/n1", &token, known).await;
    let answer = post(address, "/api/v1/metrics/collect", &token, ("application/json", "")).await;
    assert_eq!(answer.status, 200, "{answer:?}");

    // It is unavailable until the health evaluation has settled.
    until_answer(address, "/api/v1/stop-forecast", &token, |answer| answer.status == 200).await;

    let document = get(address, "/api/openapi.json", &token).await.json();
    let paths: Vec<&String> = document["paths"].as_object().unwrap().keys().collect();
    for path in paths.iter().filter(|path| !path.contains('{')) {
        let asked: &Value = &document["paths"][path.as_str()]["get"];
        // A stream has no end that could be waited for.
        let is_stream = asked["responses"]["200"]["content"].get("text/event-stream").is_some();
        if !asked.is_null() && !is_stream {
            let answer = get(address, path, &token).await;
            let lacks_alert = answer.status == 404 && answer.body.contains("there is no alert");
            assert!(matches!(answer.status, 200 | 400) || lacks_alert, "{path}: {answer:?}");
        }
    }
    let answer = get(address, "/api/v1/nothing", &token).await;
    assert_eq!((answer.status, &answer.json()["errorType"]), (404, &"not_found".into()));
}

#[tokio::test]
async fn stats_and_processes_match_the_host() {
    let (cluster, agents) = Cluster::with_voters(programs!(), &["n1"]).await;
    let (address, token) = (&cluster.ports.http, cluster.http_token("tool", v1::Role::Viewer).await.token);
    let find = async |path: &str, (key, value): (&str, Value)| {
        let its =
            |answer: &Answer| answer.json()["data"].as_array()?.iter().find(|one| one[key] == value).cloned();
        its(&until_answer(address, path, &token, |answer| its(answer).is_some()).await).unwrap()
    };
    let point =
        find("/api/v1/metrics/system?hostname=n1&limit=1000", ("metric_type", "memory_percent".into())).await;
    let used = "100*(1-node_memory_MemAvailable_bytes/node_memory_MemTotal_bytes)";
    let asked = get(
        address,
        &format!("/api/v1/query?query={used}&time={}", point["timestamp"].as_str().unwrap()),
        &token,
    )
    .await;
    let expect: f64 = asked.json()["data"]["result"][0]["value"][1].as_str().unwrap().parse().unwrap();
    // A frame may arrive between two requests, and other tests use memory.
    let is_near = |percent: &Value| (0.5..2.0).contains(&(percent.as_f64().unwrap() / expect));
    assert!(is_near(&point["value"]), "{point} {expect}");
    let spread = find("/api/v1/dashboard/metrics/summary", ("metric_type", "memory_percent".into())).await;
    assert!(is_near(&spread["avg"]) && spread["max_node"] == "n1", "{spread} {expect}");
    let agent = find(
        "/api/v1/metrics/processes?hostname=n1&process_name=agent&limit=1000",
        ("pid", agents[0].pid.into()),
    )
    .await;
    assert_eq!(agent["parent_pid"], std::process::id(), "{agent}");
    let health = get(address, "/api/v1/system/health", &token).await.json();
    assert_eq!(health["data"]["clusters"][0]["total_nodes"], 1, "{health}");
}

#[tokio::test]
async fn each_collection_is_logged_once_and_is_history_at_once() {
    let cluster = Cluster::start(programs!()).await;
    cluster.enrol("n1", v1::MemberRole::Voter, "").await;
    let agent =
        cluster.start_agent_with("n1", &[("QUORATE_SAMPLE__INTERVAL_MS", "60000"), ("DEBUG", "true")]);
    cluster.until_all("up", &["n1"], v1::Liveness::Up, WAIT_MAX).await;
    let (address, token) = (&cluster.ports.http, cluster.http_token("tool", v1::Role::Operator).await.token);
    let collected =
        post(address, "/api/v1/metrics/collect?hostname=n1", &token, ("application/json", "")).await;
    assert_eq!(collected.status, 200, "{collected:?}");
    let has_rows = |answer: &Answer| answer.json()["data"][0].is_object();
    let history = until_answer(address, "/api/v1/metrics/processes?from=0", &token, has_rows).await.json();
    assert!(history["data"][0]["processes"].is_u64(), "{history}");

    let log = agent.log();
    let lines = log.lines().filter(|line| line.contains("metrics collected"));
    let lines: Vec<Value> = lines.map(|line| serde_json::from_str(line).unwrap()).collect();
    let line = lines.last().expect(&log);
    assert_eq!([&line["level"], &line["hostname"]], [&"info".into(), &history["data"][0]["hostname"]]);
    for field in ["system_metrics", "process_metrics", "duration_seconds"] {
        assert!(line[field].as_f64().is_some_and(|value| value > 0.0), "{line}");
    }
    // The first round, the requested one, and at most one for each minute of the test.
    assert!(lines.len() <= 5 && !log.contains("collector ran"), "{log}");
}
