use super::*;
use prost::Message;
use serde_json::{Value, json};

fn attributes(pairs: &[(&str, &str)]) -> Value {
    pairs.iter().map(|(key, value)| json!({"key": key, "value": {"stringValue": value}})).collect()
}

fn request(resource: &[(&str, &str)], metrics: &Value) -> Value {
    json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": metrics}], "resource": {"attributes": attributes(resource)}}]})
}

fn translate(request: &Value) -> (Vec<String>, String) {
    translate_alone(request.to_string().as_bytes(), Encoding::Json).unwrap()
}

/// The lines of these metrics, without the labels of the resource.
fn lines(metrics: &Value) -> Vec<String> {
    let (lines, message) = translate(&request(&[("service.name", "a")], metrics));
    assert_eq!(message, "");
    lines.iter().map(|line| line.replace(r#"instance="host",job="a""#, "")).collect()
}

fn gauge(name: &str, points: Value) -> Value {
    json!({"name": name, "gauge": {"dataPoints": points}})
}

#[test]
fn a_resource_becomes_job_instance_and_target_info() {
    let check = |resource: &[(&str, &str)], expect: &[&str]| {
        assert_eq!(translate(&request(resource, &json!([gauge("g", json!([{"asInt": "1"}]))]))).0, expect);
    };
    check(&[], &[r#"g{instance="host",job="unknown_service"} 1"#]);
    check(
        &[("service.name", "cart"), ("service.namespace", "shop"), ("service.instance.id", "c1")],
        &[r#"g{instance="c1",job="shop/cart"} 1"#],
    );
    check(
        &[("service.name", "a"), ("process.pid", "7"), ("process.command_line", "a --password=x")],
        &[r#"g{instance="host:7",job="a"} 1"#, r#"target_info{instance="host:7",job="a",process_pid="7"} 1"#],
    );
}

#[test]
fn attributes_become_labels() {
    let attributes = json!([
        {"key": "a_b", "value": {"intValue": "2"}},
        {"key": "a.b", "value": {"boolValue": true}},
        {"key": "b", "value": {"doubleValue": 3.0}},
        {"key": "c", "value": {"arrayValue": {"values": [{"doubleValue": 0.5}, {"bytesValue": "AQI="}]}}},
        {"key": "empty"},
        {"key": "job", "value": {"stringValue": "mail"}},
    ]);
    let found = lines(&json!([gauge("g", json!([{"attributes": attributes, "asDouble": "-Infinity"}]))]));
    assert_eq!(found, [r#"g{a_b="true;2",b="3",c="[0.5,\"AQI=\"]",exported_job="mail",} -inf"#]);
}

#[test]
fn histograms_and_summaries_become_classic_series() {
    let point = json!({"count": "6", "sum": 9.5, "bucketCounts": ["1", 2, "3"], "explicitBounds": [0.25, 1]});
    let quantiles =
        json!({"count": 4, "sum": 2, "quantileValues": [{"value": 0.1}, {"quantile": 0.99, "value": 1}]});
    let found = lines(&json!([
        {"name": "h", "unit": "s", "histogram": {"dataPoints": [point], "aggregationTemporality": 2}},
        {"name": "s", "summary": {"data_points": [quantiles]}},
    ]));
    let expect = [
        r#"h_seconds_bucket{,le="+Inf"} 6"#,
        r#"h_seconds_bucket{,le="0.25"} 1"#,
        r#"h_seconds_bucket{,le="1"} 3"#,
        "h_seconds_count{} 6",
        "h_seconds_sum{} 9.5",
        "s_count{} 4",
        "s_sum{} 2",
        r#"s{,quantile="0"} 0.1"#,
        r#"s{,quantile="0.99"} 1"#,
    ];
    assert_eq!(found, expect);
}

#[test]
fn deltas_accumulate_and_a_flag_ends_a_series() {
    let deltas = json!([{"asInt": 2, "timeUnixNano": "1"}, {"asInt": 3, "timeUnixNano": "2"}]);
    let found = lines(&json!([
        {"name": "c", "sum": {"aggregationTemporality": 1, "isMonotonic": true, "dataPoints": deltas}},
        gauge("g", json!([{"asInt": 1}, {"flags": 1}])),
    ]));
    assert_eq!(found, ["c_total{} 5", "g{} stale"]);
}

#[test]
fn a_rejected_point_is_counted_and_costs_only_itself() {
    let long = attributes(&[("a", &"x".repeat(20_000))]);
    let histogram =
        |point| json!({"name": "h", "histogram": {"aggregationTemporality": 2, "dataPoints": [point]}});
    for (metric, points, cause) in [
        (
            json!({"name": "e", "exponentialHistogram": {"aggregationTemporality": 1,
                "dataPoints": [{"scale": 99}, {"zeroCount": 1}]}}),
            2,
            "e: its scale or schema 99",
        ),
        (json!({"name": "s", "sum": {"dataPoints": [{"asInt": 1}]}}), 1, "s: its aggregation temporality"),
        (json!({"name": "n"}), 0, "n: its type is missing"),
        (json!(7), 1, "metric: invalid OTLP JSON"),
        (gauge("", json!([{"asInt": 1}])), 1, "its name has no letter"),
        (gauge("v", json!([{}])), 1, "v: it has neither"),
        (gauge("v", json!([{"asInt": "many"}])), 1, r#""many" is not a valid number"#),
        (gauge("l", json!([{"asInt": 1, "attributes": long}])), 1, "label `a`: 20000 bytes"),
        (histogram(json!({"bucketCounts": [1], "explicitBounds": [1]})), 1, "one more bucket count"),
        (histogram(json!({"bucketCounts": [1, 1, 1], "explicitBounds": [1, 1]})), 1, "ascending"),
    ] {
        let body = request(&[], &json!([metric, gauge("good", json!([{"asInt": 1}]))])).to_string();
        let sink = Arc::new(MemorySink::default());
        let mut store = SeriesStore::new(sink.clone(), 100);
        let mut streams = Streams::default();
        let export = Export::new(&mut store, &mut streams, "host", &[], BootTime(0));
        let partial = export.run(body.as_bytes(), Encoding::Json).unwrap().unwrap();
        store.flush();
        assert!(partial.error_message.contains(cause), "{partial:?}");
        assert_eq!((partial.rejected_data_points, sink.take().len()), (points, 1), "{cause}");
    }
}

#[test]
fn the_agents_own_job_is_refused() {
    let metrics = json!([gauge("node_load1", json!([{"asInt": 1}]))]);
    let (lines, message) = translate(&request(&[("service.name", "quorate")], &metrics));
    assert!(lines.is_empty() && message.contains("reserved"), "{lines:?} {message}");
}

#[test]
fn protobuf_is_decoded_and_a_truncated_request_is_refused() {
    let field = |number: u8, content: &[u8]| [&[number << 3 | 2, content.len() as u8], content].concat();
    let point = message::NumberPoint { as_int: Some(-4), ..Default::default() }.encode_to_vec();
    let metric = [field(5, &field(1, &point)), field(1, b"depth"), field(3, b"m")].concat();
    let body = field(1, &field(2, &field(2, &metric)));
    let expect = r#"depth_meters{instance="host",job="unknown_service"} -4"#;
    assert_eq!(translate_alone(&body, Encoding::Protobuf).unwrap().0, [expect]);
    assert!(translate_alone(&body[..body.len() - 1], Encoding::Protobuf).unwrap_err().contains("truncated"));
    assert!(translate_alone(b"[]", Encoding::Json).unwrap_err().contains("expected an object"));
}
