//! An aggregator that has lost its history answers from the store that it exported to.

use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1::{self, Liveness, MemberRole, query_range_response::Part};
use quorate_tests::cluster::Cluster;
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::servers::Server;
use quorate_tests::victoria::Victoria;
use quorate_tests::wait::{WAIT_MAX, eventually, require};
use quorate_tests::{http, programs};
use rustix::process::Signal;
use serde_json::{Value, json};

const METRIC: &str = "node_context_switches_total";
const RULES: &str = r#"
groups:
  - name: history
    interval: 1s
    rules:
      - { alert: Missing, expr: 'absent_over_time(node_context_switches_total[1h] offset 1s)' }
      - { record: samples, expr: 'count(count_over_time(node_context_switches_total[1h]))' }
"#;

/// VictoriaMetrics adds the labels in the URL, as Thanos adds its own.
fn config(store: &str) -> String {
    format!(
        "[export.samples]\nurl = '{store}/api/v1/write?extra_label=tenant_id=t&extra_label=replica=0'\n\
         batch_send_deadline = '200ms'\nexternal_labels = {{ shard = 'a' }}\n[remote_read]\nurl = '{store}'\nremote_timeout = '50s'\n"
    )
}

/// The whole response.
async fn get(api: &PrometheusApi, path: &str, parameters: &[(&str, &str)]) -> Value {
    http::get(&api.address, &format!("/api/v1/{path}?{}", http::form(parameters)), &api.token).await.json()
}

/// The answers of every API about the ten seconds up to `end`.
async fn answers(cluster: &Cluster, api: &PrometheusApi, end: i64) -> Vec<Value> {
    let (from, to) = ((end - 10).to_string(), end.to_string());
    let (samples, rate) = (format!("{METRIC}[1m]"), format!("rate({METRIC}{{node=~'n.*'}}[3s])"));
    let span = [("match[]", METRIC), ("start", &from), ("end", &to)];
    let mut answers = vec![
        get(api, "query", &[("query", &samples), ("time", &to)]).await,
        get(api, "query", &[("query", METRIC), ("time", &to)]).await,
        get(api, "query_range", &[("query", &rate), ("start", &from), ("end", &to), ("step", "1")]).await,
        get(api, "series", &span).await,
        get(api, "labels", &span).await,
        get(api, "label/node/values", &span).await,
    ];
    let stamp = |seconds| Some(prost_types::Timestamp { seconds, nanos: 0 });
    let request = v1::QueryRangeRequest {
        selector: METRIC.into(),
        start: stamp(end - 10),
        end: stamp(end),
        ..Default::default()
    };
    let mut parts = cluster.query_service().query_range(request).await.unwrap().into_inner();
    while let Some(message) = parts.message().await.unwrap() {
        if let Some(Part::Series(series)) = message.part {
            answers.push(json!({"data": format!("{series:?}")}));
        }
    }
    answers.into_iter().map(|mut answer| answer["data"].take()).collect()
}

/// Returns the cluster, which has no agent any more, and a time that only the store has.
async fn answers_survive_the_history(store: &str) -> (Cluster, PrometheusApi, i64) {
    let cluster = Cluster::configured(programs!(), &[], Some(&config(store))).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let agent = cluster.start_agent("n1");
    cluster.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;
    let api = PrometheusApi::of(&cluster).await;
    api.until(&format!("count_over_time({METRIC}[1h]) > bool 3"), &[1.0]).await;
    let end = SystemClock.now().wall.as_millis() / 1_000;
    api.until(&format!("timestamp({METRIC}) > bool {end}"), &[1.0]).await;
    let remote = PrometheusApi { address: store.trim_start_matches("http://").into(), token: String::new() };
    eventually("the export", async || {
        let query = format!("{METRIC}[1h]");
        let values = get(&remote, "query", &[("query", &query)]).await["data"]["result"][0]["values"].clone();
        let last = values.as_array().and_then(|values| values.last()?[0].as_f64());
        last.filter(|last| *last > end as f64).ok_or(values.to_string())
    })
    .await;
    // The range begins before this aggregator's history, so the store is asked already. It shows each new series
    // after a delay of its own, also the one that reveals the added labels.
    let expect = eventually("the added labels to be known", async || {
        let is_plain = |all: &Vec<Value>| all[4] == json!(["__name__", "cluster", "instance", "job", "node"]);
        require(answers(&cluster, &api, end).await, |all| {
            is_plain(all) && all[3].as_array().unwrap().len() == 1
        })
    })
    .await;
    assert!(expect.len() == 7 && expect[0]["result"][0]["values"][1].is_array(), "{expect:?}");
    agent.stop().await;

    let rules = cluster.dir().join("rules.yml");
    std::fs::write(&rules, RULES).unwrap();
    cluster.configure(&format!("{}[rules]\nfiles = ['{}']\n", config(store), rules.display()));
    cluster.aggregator.freeze();
    cluster.take_history();
    cluster.aggregator.kill();
    let cluster = cluster.revive_aggregator().await;
    let api = PrometheusApi { address: cluster.ports.http.clone(), ..api };
    eventually("the same answers", async || {
        let found = answers(&cluster, &api, end).await;
        if found == expect { Ok(()) } else { Err(format!("{found:?}\ninstead of\n{expect:?}")) }
    })
    .await;
    api.until("samples", &[1.0]).await;
    assert_eq!(api.query("ALERTS{alertname='Missing'}").await, []);
    (cluster, api, end)
}

#[tokio::test]
#[ignore = "needs VictoriaMetrics"]
async fn victoria_metrics_has_the_lost_history_and_its_outage_is_reported() {
    let mut victoria = Victoria::start().await;
    let (cluster, api, end) = answers_survive_the_history(&victoria.url("")).await;
    let cluster = cluster.restart_aggregator().await;
    let (api, time) = (PrometheusApi { address: cluster.ports.http.clone(), ..api }, end.to_string());
    let past = [("query", METRIC), ("time", &time)];
    assert_eq!(get(&api, "query", &past).await["data"]["result"][0]["metric"]["node"], "n1");

    api.until("count(quorate_remote_read_requests_total)", &[2.0]).await;
    victoria.stop(Signal::KILL).await;
    for answer in [get(&api, "query", &past).await, get(&api, "labels", &[]).await] {
        let warning = answer["warnings"][0].as_str().unwrap_or_default();
        assert!(warning.contains("only local data: remote read failed"), "{answer}");
    }
    let recent = get(&api, "query", &[("query", "count_over_time(up[1ms])")]).await;
    assert_eq!((&recent["status"], &recent["warnings"]), (&json!("success"), &Value::Null));
}

#[tokio::test]
#[ignore = "needs Prometheus"]
async fn prometheus_has_the_lost_history() {
    let dir = tempfile::tempdir().unwrap();
    let prometheus = Server::prometheus(dir.path(), "", "--web.enable-remote-write-receiver").await;
    answers_survive_the_history(&format!("http://{}", prometheus.address)).await;
}
