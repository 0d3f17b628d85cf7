//! Targets, scrape pools and the metadata of targets.

use super::world::{Client, api, store};
use crate::prometheus::target::active;
use quorate_common::model::node::NodeId;
use quorate_common::records::{FleetRecords, Record, Records};
use quorate_limits::Limits;
use quorate_scrape::report::{DroppedTargets, MetadataReport, TargetReport};
use serde_json::{Value, json};
use std::sync::Arc;

fn report<T: Record>(records: &Records, id: &str, record: Value) {
    records.set(id, &serde_json::from_value::<T>(record).unwrap());
}

fn target(job: &str, instance: &str, is_up: bool) -> Value {
    json!({"pool": job, "labels": {"job": job, "instance": instance}, "is_up": is_up})
}

/// The aggregator and `n1` use the same record IDs for different jobs.
fn client() -> Client {
    let own = Records::default();
    report::<TargetReport>(&own, "1/1", target("shop", "a", true));
    report::<TargetReport>(&own, "1/2", target("shop", "b", true));
    report::<TargetReport>(&own, "1/3", target("shop", "down", false));
    report::<MetadataReport>(&own, "1/0", json!({"orders": {"kind": "counter", "help": "Orders."}}));
    report::<TargetReport>(&own, "10/1", target("bare", "c", true));
    report::<DroppedTargets>(&own, "2/", json!({"pool": "dropped", "count": 1}));

    let fleet = FleetRecords::default();
    let agent = fleet.node(NodeId(1)).reported;
    report::<TargetReport>(&agent, "1/1", target("queue", "d", true));
    report::<MetadataReport>(&agent, "1/0", json!({"depth": {"kind": "gauge"}}));

    Client(api(Arc::new(store()), Limits::default()).with_scrape_reports(own, fleet).router())
}

#[tokio::test]
async fn a_target_has_the_labels_of_its_series() {
    let fleet = FleetRecords::default();
    let labels = json!({"job": "queue", "instance": "d", "zone": "its own"});
    report::<TargetReport>(
        &fleet.node(NodeId(1)).reported,
        "1/1",
        json!({"pool": "queue", "labels": labels}),
    );
    let api = api(Arc::new(store()), Limits::default()).with_scrape_reports(Records::default(), fleet);
    let client = Client(api.router());

    let mut host = client.data("/api/v1/query?query=node_load1%7Bnode=%22n1%22%7D").await["result"][0].take();
    host["metric"].as_object_mut().unwrap().remove("__name__");
    let targets = client.data("/api/v1/targets").await["activeTargets"].take();
    assert_eq!(targets[0]["labels"], host["metric"]);

    let scraped = json!({"job": "queue", "instance": "d", "node": "n1", "cluster": "default", "zone": "rack-a",
        "exported_zone": "its own"});
    assert_eq!(targets[2]["labels"], scraped);
}

#[tokio::test]
async fn a_full_list_keeps_failing_targets_and_counts_the_rest() {
    let own = Records::default();
    for (id, is_up) in [true, true, true, false, true].into_iter().enumerate() {
        report::<TargetReport>(&own, &format!("1/{id}"), target("shop", &id.to_string(), is_up));
    }
    let api = api(Arc::new(store()), Limits::default()).with_scrape_reports(own, FleetRecords::default());

    let list = active(&api, 2, |target| target.job == "shop");
    let states: Vec<&str> = list.targets.iter().map(|target| &*target.state).collect();
    assert_eq!((states, list.left_out), (vec!["down", "up"], 3));
}

#[tokio::test]
async fn warns_of_targets_that_are_left_out() {
    let own = Records::default();
    for id in 0..101 {
        let dropped = json!({"pool": "pods", "count": 1_000, "discovered_labels": vec![json!({}); 1_000]});
        report::<DroppedTargets>(&own, &format!("{id}/"), dropped);
    }
    let api = api(Arc::new(store()), Limits::default()).with_scrape_reports(own, FleetRecords::default());
    let client = Client(api.router());

    let warning = "1000 targets are left out, because a list ends at 100000; narrow it with `scrapePool`";
    assert_eq!(client.get("/api/v1/targets").await.1["warnings"], json!([warning]));
    assert_eq!(client.get("/api/v1/targets?state=active").await.1["warnings"], Value::Null);
}

#[tokio::test]
async fn lists_the_pools_of_all_scrapers() {
    let pools = client().data("/api/v1/scrape_pools").await;
    assert_eq!(pools, json!({"scrapePools": ["bare", "dropped", "queue", "quorate", "shop"]}));
}

#[tokio::test]
async fn a_target_that_is_up_has_the_metadata_of_its_job() {
    let scraped = client().data("/api/v1/targets/metadata?match_target=%7Bjob!=%22quorate%22%7D").await;

    let orders = |instance: &str| {
        let target = json!({"job": "shop", "instance": instance});
        json!({"target": target, "metric": "orders", "type": "counter", "help": "Orders.", "unit": ""})
    };
    let queue =
        json!({"job": "queue", "instance": "d", "node": "n1", "cluster": "default", "zone": "rack-a"});
    let depth = json!({"target": queue, "metric": "depth", "type": "gauge", "help": "", "unit": ""});
    assert_eq!(scraped, json!([orders("a"), orders("b"), depth]));
}

#[tokio::test]
async fn an_agent_has_the_metadata_of_its_host_series() {
    let path = "/api/v1/targets/metadata?match_target=%7Binstance=%22n1%22%7D&metric=node_cpu_seconds_total";
    let target =
        json!({"job": "quorate", "instance": "n1", "node": "n1", "cluster": "default", "zone": "rack-a"});
    let help = "CPU time spent in each mode.";
    let expect = json!([{"target": target, "type": "counter", "help": help, "unit": "seconds"}]);
    assert_eq!(client().data(path).await, expect);
}

#[tokio::test]
async fn target_metadata_says_when_it_is_cut() {
    let client = client();
    for (limit, warnings) in [(1, json!(["results truncated due to limit"])), (2, Value::Null)] {
        let (_, answer) = client.get(&format!("/api/v1/targets/metadata?metric=orders&limit={limit}")).await;
        assert_eq!(answer["data"].as_array().unwrap().len(), limit);
        assert_eq!(answer["warnings"], warnings);
    }
}

#[tokio::test]
async fn target_metadata_names_a_bad_selector() {
    let (status, _, error) = client().refusal("/api/v1/targets/metadata?match_target=%7Bjob").await;
    assert!(status == 400 && error.starts_with("invalid parameter \"match_target\""), "{error}");
}
