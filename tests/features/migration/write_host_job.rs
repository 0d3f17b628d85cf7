//! `host_job = "node"`, beside a node_exporter that has the same job and instance.

use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::Cluster;
use quorate_tests::exporter::{Exporter, Reply};
use quorate_tests::programs;
use quorate_tests::scraping::{PrometheusApi, start_agent};
use quorate_tests::wait::eventually;
use serde_json::json;

const RULES: &str = r#"groups: [{name: mixin, interval: 200ms, rules: [
  {alert: Loaded, expr: 'node_load1{job="node",collected_by="quorate"} >= 0'},
  {alert: Unreachable, expr: 'up{job="node",instance="n1"} == 0'}]}]"#;

/// The expression of a built-in rule.
async fn built_in(api: &PrometheusApi, name: &str) -> String {
    let groups = api.get("rules").await["groups"].take();
    let mut rules = groups.as_array().unwrap().iter().flat_map(|group| group["rules"].as_array().unwrap());
    rules.find(|rule| rule["name"] == name).unwrap()["query"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn job_applies_to_history_and_keeps_exporters_apart() {
    let exporter = Exporter::start(|path, _| match path {
        "/metrics" => {
            Reply::Body("node_load1 77\nnode_scrape_collector_success{collector=\"zfs\"} 0\n".into())
        }
        _ => Reply::Status(500),
    })
    .await;
    let address = exporter.address;
    let config = format!(
        "[[scrape.scrape_configs]]\njob_name = 'node'\nscrape_interval = '1s'\nstatic_configs = [\
         {{ targets = ['{address}'], labels = {{ instance = 'n1' }} }}, \
         {{ targets = ['{address}'], labels = {{ instance = 'broken', __metrics_path__ = '/x' }} }}]"
    );
    let cluster = Cluster::configured(programs!(), &[], Some("")).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let agent = start_agent(&cluster, &programs!().agent, "n1", &config);
    let mut api = PrometheusApi::of(&cluster).await;
    api.until("count(node_load1)", &[2.0]).await;
    // An edit makes the aggregator store `up` at once.
    let edit = async |cluster: &Cluster, zone: &str| {
        assert_eq!(cluster.run_client(&["nodes", "edit", "n1", "--zone", zone]).await.code, Some(0));
    };
    edit(&cluster, "a").await;
    api.until("up{job='quorate',collected_by='',zone='a'}", &[1.0]).await;
    api.until("up{instance='broken'}", &[0.0]).await;
    let before = api.query("vector(time())").await[0].1;

    let rules = cluster.dir().join("mixin.yml");
    std::fs::write(&rules, RULES).unwrap();
    cluster.configure(&format!("host_job = 'node'\n[rules]\nfiles = [{rules:?}]"));
    let cluster = cluster.restart_aggregator().await;
    api.address.clone_from(&cluster.ports.http);
    for metric in ["up", "node_load1"] {
        let found = api.query(&format!("{metric}{{job='node',collected_by='quorate'}} @ {before}")).await;
        let expect = json!({"__name__": metric, "job": "node", "collected_by": "quorate", "instance": "n1",
            "node": "n1", "cluster": "default", "zone": "a"});
        assert_eq!(found.into_iter().map(|(labels, _)| labels).collect::<Vec<_>>(), [expect]);
    }
    api.until("node_load1{job='node',instance='n1',collected_by=''}", &[77.0]).await;
    assert_eq!(api.get("label/job/values").await, json!(["node"]));
    let targets = api.get("targets?scrapePool=quorate").await;
    assert_eq!(targets["activeTargets"][0]["labels"]["job"], "node");
    let firing = async |name: &str| {
        let alerts = api.get("alerts").await["alerts"].take();
        let found =
            alerts.as_array().into_iter().flatten().find(|alert| alert["labels"]["alertname"] == name);
        found.map(|alert| alert["labels"]["collected_by"].clone()).ok_or_else(|| alerts.to_string())
    };
    assert_eq!(eventually("Loaded", async || firing("Loaded").await).await, "quorate");
    let collectors = built_in(&api, "CollectorFailing").await.replace("== 0", ">= 0");
    let found = api.query(&collectors).await;
    assert!(!found.is_empty() && found.iter().all(|(labels, _)| labels["collected_by"] == "quorate"));

    agent.stop().await;
    assert_eq!(eventually("Unreachable", async || firing("Unreachable").await).await, "quorate");
    edit(&cluster, "b").await;
    api.until("up{job='node',collected_by='quorate',zone='b'}", &[0.0]).await;
    assert_eq!(api.query("node_load1{collected_by='quorate'}").await.len(), 1, "a stop ends no host series");
    // The targets' series may have ended with the agent.
    let targets = built_in(&api, "TargetDown").await;
    let down =
        api.query(&format!("({targets}) or ({})", targets.replace('}', &format!("}} @ {before}")))).await;
    assert_eq!(down.iter().map(|(labels, _)| &labels["instance"]).collect::<Vec<_>>(), ["broken"]);
}
