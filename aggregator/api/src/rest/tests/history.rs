//! Tests of the endpoints that read history, on series with known values.

use super::*;
use crate::prometheus::tests::world::{Client, api};
use quorate_alerting::test_util::feed::Feed;
use quorate_common::catalog::{self, MetricDef};
use quorate_common::model::label::Labels;
use quorate_common::model::series::{SeriesSpec, Window};
use quorate_limits::Limits;
use quorate_tsdb::Lane;
use serde_json::json;

const NOW_S: i64 = AT.0 / 1_000_000_000;
const MIB: f64 = 1_048_576.0;

/// A series, its first value, and its growth per second.
type Line = (&'static MetricDef, &'static [(&'static str, &'static str)], f64, f64);

/// The series of a node whose CPU is `busy`.
fn lines(busy: f64) -> [Line; 14] {
    [
        (&catalog::TIME, &[], 0.0, 1.0),
        (&catalog::CPU_SECONDS, &[("mode", "user")], 0.0, busy),
        (&catalog::CPU_SECONDS, &[("mode", "idle")], 0.0, 1.0 - busy),
        (&catalog::MEMORY_MEM_TOTAL, &[], 8.0 * MIB, 0.0),
        (&catalog::NETWORK_RECEIVE_BYTES, &[("device", "eth0")], 0.0, 100.0),
        (&catalog::NETWORK_TRANSMIT_BYTES, &[("device", "eth0")], 0.0, 400.0 * busy),
        (&catalog::GROUP_NUM_PROCS, &[("groupname", "cron")], 1.0, 0.0),
        (&catalog::GROUP_NUM_PROCS, &[("groupname", "db")], 2.0, 0.0),
        (&catalog::GROUP_CPU_SECONDS, &[("groupname", "db"), ("mode", "user")], 0.0, 0.25),
        (&catalog::GROUP_CPU_SECONDS, &[("groupname", "db"), ("mode", "system")], 0.0, 0.25),
        (&catalog::GROUP_MEMORY, &[("groupname", "db"), ("memtype", "resident")], 2.0 * MIB, 0.0),
        (&catalog::GROUP_MEMORY, &[("groupname", "db"), ("memtype", "virtual")], 9.0 * MIB, 0.0),
        (&catalog::GROUP_READ_BYTES, &[("groupname", "db")], 0.0, 10.0),
        (&catalog::GROUP_WRITE_BYTES, &[("groupname", "db")], 0.0, 20.0),
    ]
}

/// The nodes `a` and `b`, which have sampled `every` so many seconds for `age` seconds.
async fn fleet(age: i64, every: usize) -> Rig {
    fleet_silent_for(0, age, every).await
}

async fn fleet_silent_for(silent: i64, age: i64, every: usize) -> Rig {
    let (mut rig, store, mut nodes) = (rig().await, Db::default(), Vec::new());
    for (id, name, busy) in [(1, "a", 0.25), (2, "b", 0.75)] {
        let (lines, mut feed) = (lines(busy), Feed::begin(&store, (NodeId(id), Lane::Live)));
        let spec = |(def, labels, ..): &Line| SeriesSpec {
            metric: def.metric(),
            labels: Labels::new(labels.iter().copied()).unwrap(),
        };
        feed.register(&store, 0, lines.iter().map(spec).collect());
        for second in (0..age - silent).step_by(every) {
            feed.row = lines.map(|(def, _, first, rate)| def.form.cell(first + rate * second as f64)).into();
            feed.frame(&store, (NOW_S - age + second) * 1000, (Window::Short, &[0]));
        }
        let mut node = node(name, name);
        node.member.id = NodeId(id);
        nodes.push(node);
    }
    rig.rest.store = Arc::new(store);
    rig.snapshots.send_replace(Arc::new(Snapshot { revision: 2, at: AT, nodes, ..Snapshot::empty() }));
    rig
}

async fn data(rig: &Rig, path: &str) -> Vec<Value> {
    let (status, _, answer) = call(&rig.rest, "GET", &format!("/api/v1/{path}")).await;
    assert_eq!(status, 200, "{path}: {answer}");
    answer["data"].as_array().unwrap().clone()
}

#[tokio::test]
async fn a_new_node_has_a_point_at_the_end_of_any_range() {
    for (age, every) in [(3, 1), (70, 1), (70, 60), (130, 60)] {
        let rig = fleet(age, every).await;
        for span in [60, 3600, 86_400, 30 * 86_400] {
            let path =
                format!("metrics/system?hostname=a&metric_type=cpu_usage_percent&from={}", NOW_S - span);
            let last = data(&rig, &path).await.pop().unwrap_or_default();
            let expect = (&json!(25.0), &json!(AT.to_string()));
            assert_eq!((&last["value"], &last["timestamp"]), expect, "{age} {every} {span}");
        }
    }
}

#[tokio::test]
async fn process_history_has_cpu_memory_and_disk_io_by_name() {
    for every in [5, 60] {
        let rig = fleet(900, every).await;
        let range = format!("hostname=b&from={}&limit=10", NOW_S - 600);
        let points = data(&rig, &format!("metrics/processes?{range}&process_name=db")).await;
        let expect = json!({
            "node": "b", "hostname": "b", "process_name": "db", "timestamp": AT.to_string(), "processes": 2,
            "cpu_percent": 50.0, "memory_bytes": 2 << 20, "memory_percent": 25.0,
            "read_bytes_per_second": 10.0, "written_bytes_per_second": 20.0,
        });
        assert_eq!((points.len(), &points[9]), (10, &expect), "{every}");
        let all = data(&rig, &format!("metrics/processes/history?{range}")).await;
        assert_eq!((&all[0]["process_name"], all[0].get("cpu_percent")), (&json!("cron"), None));
        assert_eq!(all[10..], points);
        let rolled_up = data(&rig, "metrics/processes/history?hostname=b&process_name=db").await;
        assert_eq!(rolled_up.last(), Some(&expect), "{every}");
    }
}

#[tokio::test]
async fn the_summary_charts_each_statistic_across_nodes() {
    let rig = fleet(900, 5).await;
    let summary = data(&rig, &format!("dashboard/metrics/summary?from={}&limit=4", NOW_S - 600)).await;
    let at = WallTime(AT.0 - 450_000_000_000).to_string();
    for (found, name, [min, avg, max]) in [
        (&summary[0], "cpu_usage_percent", [25.0, 50.0, 75.0]),
        (&summary[1], "network_bytes_per_second", [200.0, 300.0, 400.0]),
    ] {
        let first = json!({"timestamp": at, "min": min, "avg": avg, "max": max, "max_node": "b", "nodes": 2});
        let points = found["points"].as_array().unwrap();
        assert_eq!((&found["metric_type"], points.len(), &points[0]), (&json!(name), 4, &first));
    }
    let one = data(&rig, "dashboard/metrics/summary?hostname=a").await;
    assert_eq!((&one[0]["max"], &one[0]["points"][0]["nodes"]), (&json!(25.0), &json!(1)));
}

#[tokio::test]
async fn the_summary_has_the_values_of_dead_nodes_only_on_request() {
    let rig = fleet_silent_for(1_200, 1_800, 5).await;
    assert_eq!(data(&rig, "dashboard/metrics/summary").await, [] as [Value; 0]);
    let summary = data(&rig, "dashboard/metrics/summary?limit=60").await;
    assert_eq!((&summary[0]["metric_type"], &summary[0]["nodes"]), (&json!("cpu_usage_percent"), &json!(0)));
}

#[tokio::test]
async fn a_process_rule_compares_disk_io() {
    for (every, field, expect) in [(5, "read_bytes_per_second", "10"), (60, "written_bytes_per_second", "20")]
    {
        let rig = fleet(900, every).await;
        let condition = json!({"process_name": "db", "metric_field": field, "operator": ">", "threshold": 5});
        let rule = json!({"name": "Io", "rule_type": "process_metric", "condition": condition});
        let (_, _, created) = send(&rig.rest, "POST", "/api/v1/alert-rules", rule.to_string()).await;
        let expr = created["data"]["expr"].as_str().unwrap_or_else(|| panic!("{created}"));
        let query: String = expr.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let client = Client(api(rig.rest.store.clone(), Limits::default()).router());
        let found = client.data(&format!("/api/v1/query?time={}&query={query}", NOW_S - 5)).await;
        assert_eq!(found["result"][0]["value"][1], expect, "{found}");
    }
}
