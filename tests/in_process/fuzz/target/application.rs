//! Fuzz targets for what applications push to the agent: OTLP metrics and component reports.

use super::{Target, ended, texts, then, way};
use quorate_common::model::time::{Now, WallTime};
use quorate_component::{AnyReport, ComponentTable, Report, parse_any_reports};
use quorate_receiver::{Encoding, translate_alone};
use std::time::Duration;

pub fn targets() -> Vec<Target> {
    vec![
        Target {
            name: "otlp_protobuf",
            run: |it| otlp(it, Encoding::Protobuf),
            seeds: protobuf_seeds,
            words: PROTOBUF,
        },
        Target { name: "otlp_json", run: |it| otlp(it, Encoding::Json), seeds: json_seeds, words: JSON },
        Target { name: "component_reports", run: reports, seeds: report_seeds, words: REPORTS },
    ]
}

const PROTOBUF: &[&[u8]] =
    &[b"\x0a\x00", b"\x3a\x00", b"\x52\x00", b"\x10\x01", b"\x40\x01", b"\x0b", b"\x2a\x02\x0a\x00"];
const JSON: &[&[u8]] = &[
    b"\"NaN\"",
    b"\"-Infinity\"",
    b"null",
    b"\"flags\":1,",
    b"\"exponentialHistogram\"",
    b"{\"arrayValue\":{\"values\":[",
    b"\"kvlistValue\"",
    b"\"bytesValue\"",
];
const REPORTS: &[&[u8]] =
    &[b"\"ttl\":", b"1e308", b"-0", b"null", b"\"agent\"", b"\\u001b", b"\n", b"\"reason\":"];

fn otlp(input: &[u8], encoding: Encoding) -> u64 {
    let result = translate_alone(input, encoding);
    let message = result.as_ref().map_or("", |(_, message)| message);
    assert!(message.len() < 32 * 1024, "the response grows with the request");
    then(ended(&result, |(lines, _)| lines.len() * 2), way(message))
}

fn protobuf_seeds() -> Vec<Vec<u8>> {
    let field = |number: u8, content: &[u8]| {
        let mut bytes = vec![number << 3 | 2];
        prost::encoding::encode_varint(content.len() as u64, &mut bytes);
        [&bytes, content].concat()
    };
    let fixed = |number: u8, value: u64| [&[number << 3 | 1][..], &value.to_le_bytes()].concat();
    let attribute =
        |number, key: &[u8]| field(number, &[field(1, key), field(2, &field(1, b"shop"))].concat());
    let number = [attribute(7, b"http.route"), fixed(3, 9), fixed(6, 5)].concat();
    let buckets = [fixed(6, 1), fixed(6, 2), fixed(7, 0.5_f64.to_bits())].concat();
    let histogram = [attribute(9, b"le"), fixed(4, 3), buckets].concat();
    let summary = [fixed(4, 3), field(6, &fixed(1, 0.9_f64.to_bits()))].concat();
    let exponential =
        [attribute(1, b"le"), fixed(4, 3), b"\x30\x06".to_vec(), field(8, b"\x08\x03\x12\x02\x01\x02")]
            .concat();
    let request = |(kind, point): (u8, &Vec<u8>)| {
        let data = [field(1, point), b"\x10\x02\x18\x01".to_vec()].concat();
        let metric = [field(1, b"a.b"), field(3, b"By/s"), field(kind, &data)].concat();
        let resource = [attribute(1, b"service.name"), attribute(1, b"os.type")].concat();
        field(1, &[field(1, &resource), field(2, &field(2, &metric))].concat())
    };
    [(5, &number), (7, &number), (9, &histogram), (10, &exponential), (11, &summary)].map(request).into()
}

fn json_seeds() -> Vec<Vec<u8>> {
    let resource = r#"{"attributes":[{"key":"service.name","value":{"stringValue":"a"}},{"key":"n","value":{"intValue":"7"}}]}"#;
    let request = |data: &str| {
        let metrics = format!(r#"{{"metrics":[{{"name":"a.b","unit":"ms",{data}}}]}}"#);
        format!(r#"{{"resourceMetrics":[{{"resource":{resource},"scopeMetrics":[{metrics}]}}]}}"#)
            .into_bytes()
    };
    let all = [
        r#""gauge":{"dataPoints":[{"asDouble":1.5,"attributes":[{"key":"a","value":{"doubleValue":2}}]}]}"#,
        r#""sum":{"aggregationTemporality":1,"isMonotonic":true,"dataPoints":[{"asInt":"3","timeUnixNano":"9"}]}"#,
        r#""histogram":{"aggregationTemporality":2,"dataPoints":[{"count":"3","sum":1,"bucketCounts":["1","2"],"explicitBounds":[5]}]}"#,
        r#""exponentialHistogram":{"aggregationTemporality":1,"dataPoints":[{"count":"4","scale":-1,"zeroCount":"1","negative":{"offset":-2,"bucketCounts":["1","2"]}}]}"#,
        r#""gauge":{"dataPoints":[{"asInt":1}]}},{"name":"a_b","unit":"ms","gauge":{"dataPoints":[{"asInt":2}]}"#,
        r#""summary":{"dataPoints":[{"count":"3","sum":1,"quantileValues":[{"quantile":0.5,"value":2}]}]}"#,
    ];
    all.map(request).into()
}

fn reports(input: &[u8]) -> u64 {
    let reports = match parse_any_reports(input, WallTime(0)) {
        Ok(reports) => reports,
        Err(error) => return way(&error.to_string()),
    };
    let mut table = ComponentTable::default();
    let outcome = reports.into_iter().fold(0, |ways, report| {
        match &report {
            Ok(AnyReport::Report(Report::Health(health))) => {
                drop(table.report(health.clone(), Duration::from_secs(9), Now::default()))
            }
            Ok(AnyReport::Report(Report::Operation(it))) => {
                assert!(it.is_valid(), "the aggregator would drop it")
            }
            Ok(other) => assert!(matches!(other, AnyReport::Observation(it) if it.is_valid()), "{other:?}"),
            Err(error) => assert!(!error.to_string().contains(char::is_control), "an unescaped error"),
        }
        then(ways, ended(&report, |_| 1))
    });
    let saved = serde_json::to_vec(&table.saved()).unwrap();
    let restored = ComponentTable::restore(serde_json::from_slice(&saved).unwrap(), Now::default());
    assert_eq!(restored.saved(), table.saved());
    outcome
}

fn report_seeds() -> Vec<Vec<u8>> {
    texts(&[
        r#"{"component":"db","status":"degraded","ttl":"90s","reason":"lag","details":{"store_id":"a","memory_usage":7}}"#,
        r#"[{"check_name":"a","result":"pass","duration_ms":3,"details":{"b":1}},{"resource_type":"cpu","current_used":1,"total_available":4}]"#,
        r#"[{"component":"db","trace_type":"a","data":{"function_calls":7}},{"component":"db","analysis_type":"b","results":{"bottlenecks":["c"],"performance_score":9}}]"#,
        r#"[{"operation":"write","count":50,"duration_ms":2000},{"component":"db","status":"healthy","ttl":5}]"#,
        "{\"operation\":\"read\",\"latency_ms\":2.5,\"percentile\":\"p99\",\"sample_count\":9}\n{\"operation\":\"a\",\"rate_per_sec\":1}",
    ])
}
