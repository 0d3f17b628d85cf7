use super::Streams;
use crate::otlp::{Encoding, Export};
use crate::store::{MemorySink, SeriesStore};
use quorate_common::model::time::BootTime;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

struct Rig {
    sink: Arc<MemorySink>,
    store: SeriesStore,
    streams: Streams,
    promoted: Vec<String>,
}

impl Rig {
    fn new() -> Rig {
        let sink = Arc::new(MemorySink::default());
        let store = SeriesStore::new(sink.clone(), 1_000);
        Rig { sink, store, streams: Streams::default(), promoted: Vec::new() }
    }

    /// Sends one request. Returns the error message, and the samples without `job` and `instance`.
    fn send(&mut self, resources: &[Value]) -> Vec<String> {
        let body = json!({"resourceMetrics": resources}).to_string();
        let export = Export::new(&mut self.store, &mut self.streams, "h", &self.promoted, BootTime(0));
        let partial = export.run(body.as_bytes(), Encoding::Json).unwrap();
        self.store.flush();
        let short = |line: String| line.replace(r#"instance="i",job="unknown_service""#, "").replace('"', "");
        let lines = self.sink.take().into_iter().filter(|line| !line.starts_with("target_info")).map(short);
        let lines = lines.map(|line| line.replace("{,", "{").replace(",}", "}").replace(",,", ","));
        partial.map(|partial| partial.error_message).into_iter().chain(lines).collect()
    }
}

fn attributes(pairs: &[(&str, &str)]) -> Value {
    pairs.iter().map(|(key, value)| json!({"key": key, "value": {"stringValue": value}})).collect()
}

fn scoped(pairs: &[(&str, &str)], scope: Value, metric: Value) -> Value {
    let all = attributes(&[pairs, &[("service.instance.id", "i")]].concat());
    json!({"resource": {"attributes": all}, "scopeMetrics": [{"scope": scope, "metrics": [metric]}]})
}

fn resource(pairs: &[(&str, &str)], metric: Value) -> Value {
    scoped(pairs, json!({}), metric)
}

fn sum(temporality: u8, value: i64, start: u64, end: u64) -> Value {
    let point = json!({"asInt": value, "startTimeUnixNano": start, "timeUnixNano": end});
    json!({"name": "c", "sum": {"aggregationTemporality": temporality, "isMonotonic": true, "dataPoints": [point]}})
}

fn gauge(name: &str, value: i64, attributes: Value) -> Value {
    json!({"name": name, "gauge": {"dataPoints": [{"asInt": value, "attributes": attributes}]}})
}

#[test]
fn streams_that_translate_alike_get_the_labels_that_differ() {
    let (plain, none) = (|value| gauge("g", value, json!([])), json!([]));
    let with = |value, pairs| resource(&[], gauge("g", value, attributes(pairs)));
    let number = json!([{"key": "a", "value": {"intValue": 7}}]);
    for (first, second, expect) in [
        (
            scoped(&[], json!({"name": "db", "version": "1"}), plain(1)),
            scoped(&[], json!({"name": "web", "version": "2"}), plain(2)),
            ["g{otel_scope_name=db} 1", "g{otel_scope_name=web} 2"],
        ),
        (
            scoped(&[], json!({"attributes": attributes(&[("pool", "a")])}), plain(1)),
            resource(&[], plain(2)),
            ["g{otel_scope_pool=a} 1", "g{otel_scope_pool=unset} 2"],
        ),
        (
            resource(&[("shard", "a"), ("container.id", "1"), ("os.type", "linux")], plain(1)),
            resource(&[("shard", "b"), ("container.id", "2"), ("os.type", "linux")], plain(2)),
            ["g{shard=a} 1", "g{shard=b} 2"],
        ),
        (
            resource(&[("container.id", "1")], plain(1)),
            resource(&[("container.id", "2")], plain(2)),
            ["g{container_id=1} 1", "g{container_id=2} 2"],
        ),
        (
            resource(&[], gauge("g.", 1, none.clone())),
            resource(&[], gauge("g_", 2, none.clone())),
            ["g{otel_metric_name=g.} 1", "g{otel_metric_name=g_} 2"],
        ),
        (
            with(1, &[("x.y", "v")]),
            with(2, &[("x_y", "v")]),
            ["g{otel_attributes=x.y,x_y=v} 1", "g{otel_attributes=x_y,x_y=v} 2"],
        ),
        (
            resource(&[], gauge("g", 1, number)),
            with(2, &[("a", "7")]),
            ["g{a=7,otel_attributes=a} 2", "g{a=7,otel_attributes=a:int} 1"],
        ),
    ] {
        for order in [[first.clone(), second.clone()], [second, first]] {
            let mut rig = Rig::new();
            let mut found = rig.send(&order);
            found.retain(|line| !line.ends_with("stale"));
            assert_eq!(found, expect);
            assert_eq!(rig.send(&order), found, "the labels stay");
        }
    }
}

#[test]
fn workers_are_kept_apart_and_a_restarted_one_continues_its_series() {
    let mut rig = Rig::new();
    let mut send = |worker, pid: u64, value, start, end| {
        rig.send(&[resource(
            &[("worker", worker), ("process.pid", &pid.to_string())],
            sum(2, value, start, end),
        )])
    };
    assert_eq!(send("a", 1, 10, 1, 2), ["c_total{} 10"]);
    assert_eq!(send("a", 2, 4, 3, 4), ["c_total{} 4"]);
    assert_eq!(send("b", 3, 500, 5, 6), ["c_total{worker=a} 4", "c_total{worker=b} 500", "c_total{} stale"]);
    for pid in 10..30 {
        assert_eq!(send("a", pid, 1, 2 * pid, 2 * pid + 1), ["c_total{worker=a} 1"]);
    }
}

#[test]
fn a_predecessor_that_sends_again_is_a_second_sender() {
    let mut rig = Rig::new();
    let mut send = |pid, value| rig.send(&[resource(&[("process.pid", pid)], gauge("g", value, json!([])))]);
    assert_eq!([send("1", 1), send("2", 2)], [["g{} 1"], ["g{} 2"]]);
    assert_eq!(send("1", 3), ["g{process_pid=1} 3", "g{process_pid=2} 2", "g{} stale"]);
}

#[test]
fn counters_of_processes_with_equal_attributes_are_kept_apart() {
    let mut rig = Rig::new();
    let mut send = |value, start, end| rig.send(&[resource(&[], sum(2, value, start, end))]);
    assert_eq!(
        [send(9, 1, 2), send(5, 3, 10), send(6, 4, 11)],
        [["c_total{} 9"], ["c_total{} 5"], ["c_total{} 6"]]
    );
    assert_eq!(
        send(2, 7, 12),
        ["c_total{otel_start_time=4} 6", "c_total{otel_start_time=7} 2", "c_total{} stale"]
    );
}

#[test]
fn only_the_same_delta_of_the_same_stream_is_a_retry() {
    let mut rig = Rig::new();
    let delta = |scope, value, end| scoped(&[], json!({"name": scope}), sum(1, value, end - 1, end));
    let both = [delta("a", 5, 2), delta("b", 5, 2)];
    assert_eq!(rig.send(&both)[..2], ["c_total{otel_scope_name=a} 5", "c_total{otel_scope_name=b} 5"]);
    assert_eq!(rig.sink.take_baselines().len(), 2, "both totals start from zero");
    assert_eq!(rig.send(&[delta("a", 1, 2)]), ["c_total{otel_scope_name=a} 6"]);
    assert_eq!(rig.send(&[delta("a", 1, 3)]), ["c_total{otel_scope_name=a} 7"]);
    assert_eq!(rig.send(&both), [""; 0]);
}

#[test]
fn a_counter_that_gets_labels_continues_from_its_last_sample() {
    let delta = |scope, value, end| scoped(&[], json!({"name": scope}), sum(1, value, end - 1, end));
    let (first, second) = (delta("a", 2, 3), delta("b", 1, 3));
    for order in [[first.clone(), second.clone()], [second, first]] {
        let mut rig = Rig::new();
        rig.send(&[delta("a", 5, 2)]);
        rig.sink.take_baselines();
        assert_eq!(rig.send(&order)[..2], ["c_total{otel_scope_name=a} 7", "c_total{otel_scope_name=b} 1"]);
        let baselines = rig.sink.take_baselines();
        assert_eq!(
            baselines.iter().filter_map(|line| line.split(' ').nth(1)).collect::<Vec<_>>(),
            ["5", "0"]
        );
    }
}

#[test]
fn labels_last_as_long_as_their_series() {
    let (mut rig, day) = (Rig::new(), Duration::from_secs(86_400));
    let both = ["a", "b"].map(|worker| resource(&[("worker", worker)], gauge("g", 1, json!([]))));
    rig.send(&both);
    rig.streams.expire(&rig.store, day, BootTime(7_200_000_000_000));
    assert_eq!(rig.send(&both), ["g{worker=a} 1", "g{worker=b} 1"]);
}

#[test]
fn a_second_value_for_the_same_stream_and_time_is_rejected() {
    let points = [1, 1, 2].map(|value| resource(&[], sum(2, value, 1, 2)));
    let found = Rig::new().send(&points);
    assert!(found[0].starts_with("c: the request has another value"), "{found:?}");
    assert_eq!(found[1..], ["c_total{} 1"]);
}

#[test]
fn a_point_that_would_overwrite_part_of_a_histogram_is_rejected() {
    let mut rig = Rig::new();
    let point = json!({"count": 1, "sum": 2});
    rig.send(&[resource(
        &[],
        json!({"name": "h", "histogram": {"aggregationTemporality": 2, "dataPoints": [point]}}),
    )]);
    let found = rig.send(&[resource(&[], gauge("h.sum", 9, json!([])))]);
    assert_eq!(found, ["h.sum: another metric already has the series `h_sum`: rename one of them"]);
}

#[test]
fn promoted_attributes_are_labels_without_a_collision() {
    let mut rig = Rig::new();
    rig.promoted = vec!["queue.name".into(), "role".into(), "missing".into()];
    let metric = gauge("g", 1, attributes(&[("role", "own")]));
    let found = rig.send(&[resource(&[("queue.name", "mail"), ("role", "r"), ("other", "x")], metric)]);
    assert_eq!(found, ["g{queue_name=mail,role=own} 1"]);
}

#[test]
fn exponential_buckets_leave_room_for_other_series() {
    let mut rig = Rig::new();
    let data = json!({"aggregationTemporality": 2, "dataPoints": [{"count": 1, "zeroCount": 1, "sum": 0}]});
    let histogram = |n| resource(&[], json!({"name": format!("e{n}"), "exponentialHistogram": data}));
    let gauges = (0..200).map(|n| resource(&[], gauge(&format!("g{n}"), 1, json!([]))));
    let request: Vec<Value> = (0..12).map(histogram).chain(gauges).collect();
    for _ in 0..2 {
        let found = rig.send(&request);
        assert!(found[0].starts_with("e8: only its count and sum are stored"), "{}", found[0]);
        let count = |part: &str| found[1..].iter().filter(|line| line.contains(part)).count();
        assert_eq!([count("_bucket{"), count("_count{"), count("{} 1")], [8 * 89, 12, 212]);
    }
}

#[test]
fn exponential_buckets_do_not_fall_when_the_scale_does() {
    let mut rig = Rig::new();
    let mut send = |scale: i32, count: u64| {
        let point = json!({"startTimeUnixNano": 1, "timeUnixNano": count, "count": count, "sum": 9, "scale": scale,
            "positive": {"offset": 0, "bucketCounts": [count.to_string()]}});
        let data = json!({"aggregationTemporality": 2, "dataPoints": [point]});
        let mut lines = rig.send(&[resource(&[], json!({"name": "e", "exponentialHistogram": data}))]);
        lines.retain(|line| line.contains("{le=1.0}") || line.contains("{le=2.0}") || !line.contains("le="));
        lines
    };
    assert_eq!(send(3, 6), ["e_bucket{le=1.0} 0", "e_bucket{le=2.0} 6", "e_count{} 6", "e_sum{} 9"]);
    assert_eq!(send(-1, 8), ["e_bucket{le=1.0} 0", "e_bucket{le=2.0} 6", "e_count{} 8", "e_sum{} 9"]);
}
