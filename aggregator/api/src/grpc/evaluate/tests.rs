//! Tests `Evaluate` against the HTTP API over the same store.

use super::*;
use crate::prometheus::tests::world::{BEGIN_S, Client, NOW_S, api, store};
use prost::Message;
use prost_types::{Duration, Timestamp};
use quorate_limits::Limits;
use serde_json::{Value, json};
use std::sync::Arc;
use v1::{EvaluateRequest as Request, ResultType};

fn engine() -> Prometheus {
    api(Arc::new(store()), Limits::default())
}

fn query(text: &str) -> Request {
    Request { query: text.into(), ..Request::default() }
}

fn at(seconds: i64) -> Option<Timestamp> {
    Some(Timestamp { seconds, nanos: 0 })
}

fn seconds(seconds: i64) -> Option<Duration> {
    Some(Duration { seconds, nanos: 0 })
}

async fn evaluate(engine: &Prometheus, request: Request) -> Result<v1::EvaluateResponse, Status> {
    run(engine, request, WallTime(NOW_S * 1_000_000_000)).await
}

/// The response in the format of the HTTP API.
fn as_http(response: &v1::EvaluateResponse) -> Value {
    let point = |time: Option<Timestamp>, value: Option<f64>| {
        json!([time.unwrap().seconds, value.unwrap().to_string().replace("inf", "+Inf").replace("-+", "-")])
    };
    let single = |series: &v1::ResultSeries| point(series.timestamp, series.value);
    let several = |series: &v1::ResultSeries| -> Value {
        series.samples.iter().map(|sample| point(sample.timestamp, sample.value)).collect()
    };
    let all = response.series.iter();
    let (kind, result): (_, Value) = match response.result_type() {
        ResultType::Vector => {
            ("vector", all.map(|it| json!({"metric": it.labels, "value": single(it)})).collect())
        }
        ResultType::Matrix => {
            ("matrix", all.map(|it| json!({"metric": it.labels, "values": several(it)})).collect())
        }
        ResultType::Scalar => ("scalar", single(&response.series[0])),
        _ => ("string", json!([NOW_S, response.text])),
    };
    let mut body = json!({"status": "success", "data": {"resultType": kind, "result": result}});
    for (name, notes) in [("warnings", &response.warnings), ("infos", &response.infos)] {
        if !notes.is_empty() {
            body[name] = json!(notes);
        }
    }
    body
}

#[tokio::test]
async fn results_and_notes_match_the_http_api() {
    let engine = engine();
    let client = Client(engine.clone().router());
    let both = [
        "node_load1",
        "node_load1 * 0",
        "node_load1 > 30",
        "sort_desc(sum by (mode) (rate(node_cpu_seconds_total[1m])))",
        "odd_value",
        "-odd_value",
        "rate(node_load1[1m])",
        "quantile(2, node_load1)",
        "no_such_metric",
        "1 - 1",
        "0 / 0",
    ];
    for text in both.into_iter().chain(["node_load1[1m]", "vector(0)[1m:20s]", "'text'", "''"]) {
        let (_, expect) = client.post("/api/v1/query", &format!("query={text}")).await;
        assert_eq!(as_http(&evaluate(&engine, query(text)).await.unwrap()), expect, "{text}");
    }
    for (text, limit) in both.into_iter().flat_map(|text| [(text, 0), (text, 1)]) {
        let form = format!("query={text}&start={}&end={NOW_S}&step=45&limit={limit}", BEGIN_S - 90);
        let request = Request { start: at(BEGIN_S - 90), step: seconds(45), limit, ..query(text) };
        let expect = client.post("/api/v1/query_range", &form).await.1;
        assert_eq!(as_http(&evaluate(&engine, request).await.unwrap()), expect, "{form}");
    }
}

#[tokio::test]
async fn fills_in_the_time_and_range() {
    let engine = engine();
    let instant = evaluate(&engine, Request { time: at(-5), ..query("time()") }).await.unwrap();
    assert_eq!(
        (instant.series[0].timestamp, instant.series[0].value, instant.step),
        (at(-5), Some(-5.0), None)
    );
    for (request, expect) in [
        (Request { last: seconds(3600), ..query("1") }, (NOW_S - 3600, NOW_S, 15)),
        (Request { last: seconds(10), end: at(500), ..query("1") }, (490, 500, 1)),
        (Request { step: seconds(60), ..query("1") }, (NOW_S - 3600, NOW_S, 60)),
        (Request { start: at(NOW_S), ..query("1") }, (NOW_S, NOW_S, 1)),
    ] {
        let response = evaluate(&engine, request).await.unwrap();
        assert_eq!(
            (response.start, response.end, response.step),
            (at(expect.0), at(expect.1), seconds(expect.2))
        );
    }
}

#[tokio::test]
async fn errors_name_the_field_and_the_problem() {
    let engine = engine();
    for (request, field, text) in [
        (query(" "), "query", "field `query` is missing"),
        (query("sum(up))"), "query", "field `query`: 1:8: parse error"),
        (query("up +\n  rate(up[1x])"), "query", "field `query`: 2:"),
        (query("node_load1 + on () node_load1"), "query", "many-to-many"),
        (Request { last: seconds(9), ..query("up[1m]") }, "query", "invalid expression type"),
        (Request { time: at(1), step: seconds(1), ..query("1") }, "time", "set `end` for a range"),
        (Request { time: at(i64::MAX), ..query("1") }, "time", "years 1 to 9999"),
        (Request { start: at(1), last: seconds(1), ..query("1") }, "last", "cannot be combined"),
        (Request { last: seconds(i64::MAX), ..query("1") }, "last", "before the year 1"),
        (Request { start: at(NOW_S + 1), ..query("1") }, "start", "is after `end`"),
        (Request { step: seconds(0), ..query("1") }, "step", "at least 1 ms"),
        (Request { step: seconds(1), last: seconds(86_400), ..query("1") }, "step", "use 8s or more"),
        (Request { resolution: 9, ..query("1") }, "resolution", "unknown value"),
        (Request { response_bytes_max: u32::MAX, ..query("1") }, "response_bytes_max", "limit 67108864"),
    ] {
        let error = evaluate(&engine, request).await.unwrap_err();
        assert!(error.message().contains(text), "{error}");
        assert_eq!((error.code(), &*status::fields(&error)[0].0), (Code::InvalidArgument, field), "{error}");
    }
}

#[tokio::test]
async fn large_result_needs_a_raised_size_limit() {
    let engine = engine();
    let within = |response_bytes_max| Request { response_bytes_max, ..query("vector(1)[300s:1ms]") };
    let error = evaluate(&engine, within(0)).await.unwrap_err();
    assert_eq!(error.code(), Code::ResourceExhausted);
    assert!(
        error.message().contains("exceeds 4194304 bytes") && error.message().contains("-max-msg-sz"),
        "{error}"
    );
    let response = evaluate(&engine, within(RESPONSE_BYTES_MAX)).await.unwrap();
    assert_eq!(response.series[0].samples.len(), 300_000);
    let bytes = u32::try_from(response.encoded_len()).unwrap();
    assert!(
        evaluate(&engine, within(bytes)).await.is_ok() && evaluate(&engine, within(bytes - 1)).await.is_err()
    );
}

#[tokio::test]
async fn query_limits_apply() {
    let mut limits = Limits::default();
    limits.query.series_max = 1;
    let error = evaluate(&api(Arc::new(store()), limits), query("node_load1")).await.unwrap_err();
    let (.., expect) =
        Client(api(Arc::new(store()), limits).router()).refusal("/api/v1/query?query=node_load1").await;
    assert_eq!(error.message(), format!("field `query`: {expect}"));
}

#[test]
fn selector_methods_point_to_evaluate() {
    let error = |text| crate::grpc::query::selector(text).unwrap_err().message().to_owned();
    for text in ["sum(rate(x[1m]))", "x[5m]", "x offset 5m"] {
        assert!(error(text).ends_with("use `quorate query promql` or QueryService/Evaluate"), "{text}");
    }
    assert!(!error("x{").contains("Evaluate"));
}
