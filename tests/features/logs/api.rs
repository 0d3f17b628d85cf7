//! Loki's query routes, with the parameters that Grafana sends.

use crate::logs::client::{Loki, SECOND_NS, lines_of, now_ns, start};
use quorate_proto::v1::Role;
use quorate_tests::http::form;
use quorate_tests::http::{ask, post, request};
use serde_json::{Value, json};

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const CHAT: &str = r#"{service="chat-app"}"#;
/// The lines of `chat-app` on n1, a second apart.
const LINES: [&str; 10] = [
    r#"{"level":"info","event_type":"user_login","user_id":7}"#,
    r#"{"level":"error","event_type":"send","trace_id":"4bf92f3577b34da6a3ce929d0e0e4736"}"#,
    r#"{"level":"info","event_type":"retry","message":"recovered from an error"}"#,
    r#"{"level":"info","event_type":"performance_metric","value":1.0}"#,
    r#"{"level":"warning","event_type":"performance_metric","value":1.25}"#,
    r#"{"level":"info","event_type":"database_query","duration":0.5}"#,
    r#"{"level":"info","event_type":"database_query","duration":0.75}"#,
    r#"{"level":"info","event_type":"cache","value":10,"duration":3}"#,
    r#"{"level":"info","event_type":"user_login_failed"}"#,
    "  at the end of a stack trace",
];
const DB_LINE: &str = "level=error msg=deadlock took=250ms trace_id=4bf92f3577b34da6a3ce929d0e0e4736";

/// A client, and the time of the first line in seconds.
struct Fixture(Loki, i64);

impl Fixture {
    fn ns(&self, offset_s: i64) -> String {
        ((self.1 + offset_s) * SECOND_NS).to_string()
    }

    /// Requests a route for the 20 seconds from the first line.
    async fn json(&self, route: &str, params: &[(&str, &str)]) -> Value {
        self.0.json(route, &[params, &[("start", &self.ns(0)), ("end", &self.ns(20))]].concat()).await
    }

    async fn lines(&self, params: &[(&str, &str)]) -> Vec<String> {
        lines_of(&self.json("query_range", &[params, &[("query", CHAT)]].concat()).await["data"]["result"])
    }
}

#[tokio::test]
async fn serves_the_routes_that_grafana_calls() {
    let (cluster, operator) = start().await;
    let fixture = Fixture(Loki::new(&cluster, Role::Viewer).await, now_ns() / SECOND_NS - 60);
    let chat: Value = (0..).zip(LINES).map(|(offset_s, line)| json!([fixture.ns(offset_s), line])).collect();
    let streams = json!([
        {"stream": {"service": "chat-app", "node": "n1"}, "values": chat},
        {"stream": {"job": "db", "node": "n2"}, "values": [[fixture.ns(12), DB_LINE, {"pid": "42"}]]},
    ]);
    assert_eq!(operator.push_json(&json!({"streams": streams})).await.status, 204);

    finds_the_right_lines(&fixture.0).await;
    applies_range_parameters(&fixture).await;
    categorizes_labels(&fixture).await;
    evaluates_metric_queries(&fixture).await;
    lists_labels_and_streams(&fixture).await;
    reports_volume(&fixture).await;
    detects_fields(&fixture).await;
    rejects_bad_requests(&fixture.0).await;
    checks_roles(&fixture.0, &operator).await;
    fills_the_shipped_dashboard(&fixture).await;
}

async fn finds_the_right_lines(loki: &Loki) {
    for (pipeline, expect) in [
        (r#"|= "error" | json | level="error""#, LINES[1]),
        (r#"| json | event_type="user_login""#, LINES[0]),
        (r#"| json | event_type="performance_metric" | value > 1.0"#, LINES[4]),
        (r#"| json | event_type="database_query" | duration > 0.5"#, LINES[6]),
        (r#"| detected_level="warn""#, LINES[4]),
    ] {
        assert_eq!(loki.lines(&format!("{CHAT} {pipeline}")).await, [expect], "{pipeline}");
    }
    assert_eq!(loki.lines(&format!(r#"{{node=~".+"}} |= "{TRACE}""#)).await, [LINES[1], DB_LINE]);
}

async fn applies_range_parameters(fixture: &Fixture) {
    assert_eq!(
        fixture.lines(&[("limit", "2"), ("direction", "backward"), ("step", "20ms")]).await,
        LINES[8..]
    );
    assert_eq!(fixture.lines(&[("limit", "2"), ("direction", "FORWARD")]).await, LINES[..2]);
    let thinned = |direction| [("interval", "4s"), ("direction", direction)];
    assert_eq!(fixture.lines(&thinned("forward")).await, [LINES[0], LINES[4], LINES[8]]);
    assert_eq!(fixture.lines(&thinned("backward")).await, [LINES[1], LINES[5], LINES[9]]);
    let rfc3339 = quorate_common::model::time::WallTime((fixture.1 + 2) * SECOND_NS).to_string();
    for start in [fixture.ns(2), (fixture.1 + 2).to_string(), format!("{}.5", fixture.1 + 1), rfc3339] {
        assert_eq!(
            fixture.lines(&[("start", &start), ("end", &fixture.ns(4))]).await,
            LINES[2..4],
            "{start}"
        );
    }
    let since = [("query", CHAT), ("since", "3s"), ("end", &fixture.ns(4))];
    assert_eq!(lines_of(&fixture.0.json("query_range", &since).await["data"]["result"]), LINES[1..4]);

    let info = format!(r#"{CHAT} |= "database_query""#);
    let body = form(&[("query", &info)]);
    let body = ("application/x-www-form-urlencoded", &*body);
    let posted = post(&fixture.0.address, "/loki/api/v1/query_range", &fixture.0.token, body).await.json();
    let stream =
        json!({"detected_level": "info", "node": "n1", "service": "chat-app", "service_name": "chat-app"});
    let values = json!([[fixture.ns(6), LINES[6]], [fixture.ns(5), LINES[5]]]);
    assert_eq!(posted["data"]["result"], json!([{"stream": stream, "values": values}]));
    assert_eq!(posted["data"]["stats"]["summary"]["totalEntriesReturned"], 2);
}

async fn categorizes_labels(fixture: &Fixture) {
    let head = format!(
        "GET /loki/api/v1/query_range?{} HTTP/1.0\r\nHost: localhost\r\nAuthorization: Bearer {}\r\n\
         X-Scope-OrgID: ignored\r\nX-Loki-Response-Encoding-Flags: categorize-labels",
        form(&[("query", r#"{job="db"} | logfmt took"#)]),
        fixture.0.token
    );
    let answer = ask(&fixture.0.address, &head, "").await;
    let start = r#"{"status":"success","data":{"resultType":"streams","encodingFlags":["categorize-labels"],"result":[{"stream":"#;
    assert!(answer.body.starts_with(start), "{}", answer.body);
    let fields =
        json!({"structuredMetadata": {"detected_level": "error", "pid": "42"}, "parsed": {"took": "250ms"}});
    let stream = json!({"job": "db", "node": "n2", "service_name": "db"});
    let expect = json!([{"stream": stream, "values": [[fixture.ns(12), DB_LINE, fields]]}]);
    assert_eq!(answer.json()["data"]["result"], expect);
}

async fn evaluates_metric_queries(fixture: &Fixture) {
    let health = [("query", "vector(1)+vector(1)"), ("direction", "backward"), ("time", "4000000000")];
    let health = fixture.0.json("query", &health).await;
    assert_eq!(health["data"]["result"], json!([{"metric": {}, "value": [4_000_000_000_u64, "2"]}]));

    let volume = r#"sum by (level, detected_level) (count_over_time({job="db"} | drop __error__[5000ms]))"#;
    let volume =
        fixture.json("query_range", &[("query", volume), ("step", "5000ms"), ("limit", "1000")]).await;
    let expect = json!([{"metric": {"detected_level": "error"}, "values": [[fixture.1 + 15, "1"]]}]);
    assert_eq!((&volume["data"]["resultType"], &volume["data"]["result"]), (&json!("matrix"), &expect));
    assert!(volume["data"]["stats"]["summary"]["totalLinesProcessed"].as_u64() > Some(0), "{volume}");

    let count = fixture.0.json("query", &[("query", &format!("sum(count_over_time({CHAT}[5m]))"))]).await;
    assert_eq!(count["data"]["result"][0]["value"][1], "10");
}

async fn lists_labels_and_streams(fixture: &Fixture) {
    let data = async |route, params: &[(&str, &str)]| fixture.json(route, params).await["data"].take();
    assert_eq!(data("labels", &[]).await, json!(["job", "node", "service", "service_name"]));
    assert_eq!(data("label", &[("query", CHAT)]).await, json!(["node", "service", "service_name"]));
    assert_eq!(data("labels", &[("end", &fixture.ns(-5)), ("start", "0")]).await, json!([]));
    assert_eq!(data("label/node/values", &[("query", "{}")]).await, json!(["n1", "n2"]));
    assert_eq!(data("label/node/values", &[("query", r#"{job="db"}"#)]).await, json!(["n2"]));
    assert_eq!(data("label/absent/values", &[]).await, json!([]));
    let series = data("series", &[("match[]", r#"{job="db"}"#), ("match[]", r#"{node="n2"}"#)]).await;
    assert_eq!(series, json!([{"job": "db", "node": "n2", "service_name": "db"}]));
    assert_eq!(data("format_query", &[("query", "{ job = \"db\" }|=`x`")]).await, r#"{job="db"} |= `x`"#);
    assert!(fixture.0.json("status/buildinfo", &[]).await["version"].as_str().unwrap().starts_with("3."));
}

async fn reports_volume(fixture: &Fixture) {
    let (chat_bytes, db_bytes) = (LINES.concat().len(), DB_LINE.len());
    let stats = fixture.json("index/stats", &[("query", CHAT)]).await;
    assert_eq!([&stats["streams"], &stats["entries"], &stats["bytes"]], [1, 10, chat_bytes], "{stats}");
    let volume = async |route, params: &[(&str, &str)]| {
        fixture.json(route, &[params, &[("query", r#"{node=~".+"}"#)]].concat()).await["data"]["result"]
            .take()
    };
    let end_s = (fixture.1 + 20) as f64;
    let sample = |metric: Value, bytes: usize| json!({"metric": metric, "value": [end_s, bytes.to_string()]});
    let by_node = [sample(json!({"node": "n1"}), chat_bytes), sample(json!({"node": "n2"}), db_bytes)];
    assert_eq!(volume("index/volume", &[]).await, json!(by_node));
    let by_job = volume("index/volume", &[("targetLabels", "job")]).await;
    assert_eq!(by_job, json!([sample(json!({"job": "db"}), db_bytes)]));
    let by_name = volume("index/volume", &[("aggregateBy", "labels"), ("limit", "1")]).await;
    assert_eq!(by_name, json!([sample(json!({"node": ""}), chat_bytes + db_bytes)]));
    let steps = volume("index/volume_range", &[("step", "10")]).await;
    assert_eq!(
        steps[0],
        json!({"metric": {"node": "n1"}, "values": [[end_s - 10.0, chat_bytes.to_string()]]})
    );
    assert_eq!(steps[1], json!({"metric": {"node": "n2"}, "values": [[end_s, db_bytes.to_string()]]}));
}

async fn detects_fields(fixture: &Fixture) {
    let all = ("query", r#"{node=~".+"}"#);
    let labels = fixture.json("detected_labels", &[all]).await;
    assert_eq!(labels["detectedLabels"][1], json!({"label": "node", "cardinality": 2}));
    let fields = fixture.json("detected_fields", &[all]).await;
    for expect in [
        json!({"label": "value", "type": "float", "cardinality": 3, "parsers": ["json"], "jsonPath": ["value"]}),
        json!({"label": "took", "type": "duration", "cardinality": 1, "parsers": ["logfmt"]}),
        json!({"label": "pid", "type": "int", "cardinality": 1, "parsers": null}),
    ] {
        assert!(fields["fields"].as_array().unwrap().contains(&expect), "{expect} in {fields}");
    }
    let values = fixture.json("detected_field/level/values", &[all]).await;
    assert_eq!(values["values"], json!(["error", "info", "warning"]));
}

async fn rejects_bad_requests(loki: &Loki) {
    let rate = r#"rate({job="db"}[1m])"#;
    for (route, param, status, text) in [
        ("query_range", ("query", ""), 400, "the query is missing"),
        ("query_range", ("query", "{job="), 400, "parse error"),
        ("query_range", ("limit", "0"), 400, "\"limit\": expected a positive integer"),
        ("query_range", ("direction", "up"), 400, "expected forward or backward"),
        ("query_range", ("start", "yesterday"), 400, "\"start\": expected Unix nanoseconds"),
        ("query_range", ("start", "9999999999"), 400, "end timestamp must not be before start time"),
        ("query_range", ("query", rate), 400, "exceeded maximum resolution"),
        ("query", ("query", CHAT), 400, "not supported as an instant query"),
        ("index/volume", ("aggregateBy", "x"), 400, "expected series or labels"),
        ("detected_fields", ("query", rate), 400, "only a log query"),
        ("tail", ("delay_for", "6"), 400, "expected 0 to 5 seconds"),
        ("tail", ("query", CHAT), 400, "needs a WebSocket"),
        ("patterns", ("query", CHAT), 400, "exceeded maximum resolution"),
        ("rules/namespace", ("query", CHAT), 404, "ruler API is not supported"),
        ("delete", ("query", CHAT), 404, "deleting log lines is not supported"),
    ] {
        let answer = loki.get(route, &[param, ("query", CHAT), ("step", "1ms")]).await;
        assert!(answer.status == status && answer.body.contains(text), "{route} {param:?}: {answer:?}");
        assert_eq!(answer.header("content-type"), Some("text/plain; charset=utf-8"));
    }
    let answer = loki.get("format_query", &[("query", "{")]).await;
    assert_eq!((answer.status, &answer.json()["status"]), (400, &json!("invalid-query")));
    let ends = [("start", "-9223372036854775808"), ("end", "9223372036854775807")];
    for (route, query) in
        [("query_range", CHAT), ("query_range", rate), ("index/volume_range", CHAT), ("patterns", CHAT)]
    {
        loki.json(route, &[ends[0], ends[1], ("query", query)]).await;
    }
}

async fn checks_roles(viewer: &Loki, operator: &Loki) {
    for (token, line, status) in [
        ("qrt_unknown", "GET /loki/api/v1/labels", 401),
        ("qrt_unknown", "GET /loki/api/v1/tail", 401),
        (&viewer.token, "POST /loki/api/v1/series", 200),
        (&viewer.token, "POST /loki/api/v1/push", 403),
        (&viewer.token, "POST /loki/api/v1/delete", 403),
        (&operator.token, "GET /loki/api/v1/push", 405),
    ] {
        assert_eq!(request(&viewer.address, token, line, "").await.status, status, "{line}");
    }
}

async fn fills_the_shipped_dashboard(fixture: &Fixture) {
    let dashboard: Value =
        serde_json::from_str(include_str!("../../../deploy/grafana/dashboards/quorate-logs.json")).unwrap();
    let panels = dashboard["panels"].as_array().unwrap();
    assert!(!panels.is_empty());
    for panel in panels {
        let query =
            panel["targets"][0]["expr"].as_str().unwrap().replace("$__auto", "5s").replace("$search", "");
        let query = query.replace("$node", ".*").replace("$service_name", ".+").replace("$level", ".*");
        let found = fixture.json("query_range", &[("query", &query), ("step", "5000ms")]).await;
        assert_ne!(found["data"]["result"], json!([]), "{query}");
    }
    for variable in dashboard["templating"]["list"].as_array().unwrap() {
        if let Some(label) = variable["query"]["label"].as_str() {
            assert_ne!(
                fixture.json(&format!("label/{label}/values"), &[]).await["data"],
                json!([]),
                "{label}"
            );
        }
    }
}
