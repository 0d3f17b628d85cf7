//! Expected responses are those of Alertmanager 0.25, including the exact error messages.

use super::*;
use crate::grpc::alert::fixture::Fixture;
use axum::body::Body;
use axum::http::Request;
use axum::{Extension, http};
use http_body_util::BodyExt;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::identity::Role;
use quorate_identity::auth_cache::Principal;
use quorate_identity::registry::Registry;
use quorate_notify::routing::RoutingConfig;
use quorate_notify::task::{self, Inputs, Settings};
use serde_json::{Value, json};
use tower::ServiceExt;

/// Two receivers; `duty` gets only critical alerts.
const PAGES: &str = "[receiver.duty]\n[receiver.team]\n[[route]]\nname = 'urgent'\nseverity_min = 'critical'\n\
                     receivers = ['duty', 'team']\n[[route]]\nname = 'rest'\nreceivers = ['team']";

struct Rig {
    router: Router,
    registry: Registry,
    alerts: Fixture,
    _dir: tempfile::TempDir,
}

async fn rig() -> Rig {
    let snapshots = watch::Sender::new(Arc::new(Snapshot::empty()));
    let alerts = Fixture::start(snapshots.subscribe()).await;
    let dir = tempfile::tempdir().unwrap();
    let registry = Registry::open(&dir.path().join("registry.db"), "quorate").await.unwrap();
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let terms = Arc::new(RoutingConfig::from_config(&toml::from_str(PAGES).unwrap()).unwrap());
    let settings = Settings { terms, ..Settings::default() };
    let (_, nodes) = watch::channel(Arc::default());
    let rule_status = (alerts.board.rules.clone(), alerts.board.alerts.shown());
    let transitions = alerts.board.alerts.transitions();
    let inputs = Inputs { transitions, nodes, judged: rule_status, clock: clock.clone() };
    let (notify, _) = task::open(settings, inputs).await.unwrap();
    let pages = NotifyHandler { notify, registry: registry.clone(), clock };
    let api = Alertmanager::new(alerts.board.alerts.clone(), pages, snapshots.subscribe());
    let caller = Principal { role: Role::Operator, name: "prometheus".into(), node: None };
    Rig { router: api.router().layer(Extension(caller)), registry, alerts, _dir: dir }
}

impl Rig {
    /// The status and the body, which may be empty.
    async fn ask(&self, method: &str, path: &str, body: &str) -> (u16, Value) {
        let request = Request::builder().method(method).uri(path).header("content-type", "application/json");
        let answer =
            self.router.clone().oneshot(request.body(Body::from(body.to_owned())).unwrap()).await.unwrap();
        let status = answer.status().as_u16();
        let bytes = answer.into_body().collect().await.unwrap().to_bytes();
        (status, if bytes.is_empty() { Value::Null } else { serde_json::from_slice(&bytes).unwrap() })
    }

    async fn get(&self, path: &str) -> Value {
        let (status, body) = self.ask("GET", path, "").await;
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    /// The `silencedBy` list of each alert, sorted for comparison.
    async fn silenced_by(&self, path: &str) -> Vec<Value> {
        let body = self.get(path).await;
        let mut all: Vec<Value> =
            body.as_array().unwrap().iter().map(|one| one["status"]["silencedBy"].clone()).collect();
        all.sort_by_key(ToString::to_string);
        all
    }

    async fn post(&self, path: &str, body: Value) -> Value {
        let (status, answer) = self.ask("POST", path, &body.to_string()).await;
        assert_eq!(status, 200, "{body}: {answer}");
        answer
    }
}

/// A default silence with the given fields overridden.
fn silence(more: Value) -> Value {
    let mut all = json!({
        "matchers": [{"name": "a", "value": "x", "isRegex": false}],
        "startsAt": "2020-01-01T00:00:00Z",
        "endsAt": WallTime(SystemClock.now().wall.0 + 3_600_000_000_000).to_string(),
        "createdBy": "ada",
        "comment": "disk",
    });
    all.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    all
}

#[tokio::test]
async fn posted_alert_becomes_native_alert() {
    let rig = rig().await;
    let hot = |more: Value| {
        let mut alert = json!({"labels": {"alertname": "Hot", "severity": "page", "empty": ""},
            "annotations": {"summary": "too hot"}, "generatorURL": "http://p/graph"});
        alert.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        json!([alert])
    };
    rig.post("/api/v2/alerts", hot(json!({"startsAt": "0001-01-01T00:00:00.000Z"}))).await;
    rig.post("/alertmanager/api/v2/alerts", hot(json!({}))).await;
    let body = rig.get("/api/v2/alerts").await;
    assert_eq!(body.as_array().unwrap().len(), 1, "{body}");
    let body = &body[0];
    for (field, expect) in [
        ("labels", json!({"alertname": "Hot", "severity": "page"})),
        ("annotations", json!({"summary": "too hot"})),
        ("generatorURL", json!("http://p/graph")),
        ("receivers", json!([{"name": "duty"}, {"name": "team"}])),
        ("status", json!({"state": "active", "silencedBy": [], "inhibitedBy": []})),
    ] {
        assert_eq!(body[field], expect, "{body}");
    }
    let ours = rig.alerts.board.alerts.get(body["fingerprint"].as_str().unwrap()).await.unwrap();
    assert_eq!((ours.severity.as_str(), ours.state.as_str()), ("critical", "firing"));

    let groups = rig.get("/api/v2/alerts/groups?receiver=te.m").await;
    assert_eq!(groups.as_array().unwrap().len(), 1, "{groups}");
    assert_eq!(
        (&groups[0]["labels"], &groups[0]["alerts"][0]["labels"]),
        (&json!({"alertname": "Hot"}), &body["labels"])
    );

    rig.post("/api/v2/alerts", hot(json!({"endsAt": "2020-01-01T00:00:00Z"}))).await;
    assert_eq!(rig.get("/api/v2/alerts").await, json!([]));
    let over = rig.alerts.board.alerts.get(&ours.id).await.unwrap();
    assert_eq!(over.state.as_str(), "resolved");
}

#[tokio::test]
async fn posted_alert_keeps_its_names_and_its_start() {
    let rig = rig().await;
    let labels = json!({"alertname": "Slow", "service.name": "cart", "__replica__": "a", "path": "/a/{id}"});
    let annotations = json!({"Runbook URL": "r", "": "lost", "a\u{1b}": "b"});
    let start = "2020-01-01T00:00:00.000Z";
    let early = json!({"labels": {"alertname": "Early"}, "startsAt": "2200-01-01T00:00:00Z"});
    rig.post(
        "/api/v2/alerts",
        json!([{"labels": labels, "annotations": annotations, "startsAt": start}, early]),
    )
    .await;
    let matchers = json!([
        {"name": "service.name", "value": "cart", "isRegex": false},
        {"name": "path", "value": "/a/{id}", "isRegex": true},
    ]);
    let made = rig.post("/api/v2/silences", silence(json!({"matchers": matchers}))).await;
    let found = &rig.get("/api/v2/alerts?filter=service.name=cart&filter=path=~/a/%7Bid%7D").await[0];
    assert_eq!((&found["labels"], &found["startsAt"]), (&labels, &json!(start)));
    assert_eq!(found["annotations"], json!({"Runbook URL": "r", "a\\u{1b}": "b"}));
    assert_eq!(found["status"]["silencedBy"], json!([made["silenceID"]]));
    let early = &rig.get("/api/v2/alerts?filter=alertname=Early").await[0];
    assert!(early["startsAt"].as_str() <= early["updatedAt"].as_str(), "{early}");
}

#[tokio::test]
async fn acknowledgement_appears_as_silence() {
    let rig = rig().await;
    rig.post("/api/v2/alerts", json!([{"labels": {"alertname": "Hot"}}, {"labels": {"alertname": "Cold"}}]))
        .await;
    let found = rig.get("/api/v2/alerts?filter=alertname=Hot").await;
    let id = found[0]["fingerprint"].as_str().unwrap().to_owned();
    let ack =
        quorate_alerting::request::NewAck { by: "ada".into(), message: "mine".into(), ..Default::default() };
    rig.alerts.board.alerts.acknowledge(&id, &ack).await.unwrap();
    let made = rig
        .post(
            "/api/v2/silences",
            silence(json!({"matchers": [{"name": "alertname", "value": "Co.*", "isRegex": true}]})),
        )
        .await;
    let mut expect = vec![json!([format!("ack:{id}")]), json!([made["silenceID"]])];
    expect.sort_by_key(ToString::to_string);
    assert_eq!(rig.silenced_by("/api/v2/alerts?active=false").await, expect);
    assert_eq!(rig.silenced_by("/api/v2/alerts?silenced=false").await, Vec::<Value>::new());
    let acked = rig.get("/api/v2/alerts?filter=alertname=Hot").await;
    assert_eq!(acked[0]["annotations"], json!({"acknowledged_by": "ada", "ack_message": "mine"}));
}

#[tokio::test]
async fn errors_match_alertmanager() {
    let rig = rig().await;
    let mut wrong = Vec::new();
    let mut add = |method, path: &str, body: Value, status: u16, expect: Value| {
        wrong.push((method, path.to_owned(), body.to_string(), status, expect));
    };
    let alerts = "/api/v2/alerts";
    let number = |code: u16, message: &str| json!({"code": code, "message": message});
    add("POST", alerts, json!([{"labels": {}}]), 400, json!("at least one label pair required"));
    let text = r#"invalid label set: invalid name ""; at least one label pair required"#;
    add("POST", alerts, json!([{"labels": {"": "x"}}, {"labels": {"a": ""}}]), 400, json!(text));
    let backwards =
        json!([{"labels": {"a": "x"}, "startsAt": "2030-01-01T00:00:00Z", "endsAt": "2029-01-01T00:00:00Z"}]);
    add("POST", alerts, backwards, 400, json!("start time must be before end time"));
    add("POST", alerts, json!([{}]), 422, number(602, "0.labels in body is required"));
    add("GET", "/api/v2/alerts?filter=a", Value::Null, 400, json!("bad matcher format: a"));

    let silences = "/api/v2/silences";
    add("POST", silences, json!({}), 422, number(602, "comment in body is required"));
    let none = silence(json!({"matchers": []}));
    add("POST", silences, none, 422, number(612, "matchers in body should have at least 1 items"));
    let half = silence(json!({"matchers": [{"name": "a", "value": "x"}]}));
    add("POST", silences, half, 422, number(602, "matchers.0.isRegex in body is required"));
    let idle = silence(json!({"matchers": [{"name": "a", "value": ".*", "isRegex": true}]}));
    add(
        "POST",
        silences,
        idle,
        400,
        json!("silence invalid: at least one matcher must not match the empty string"),
    );
    let odd = silence(json!({"matchers": [{"name": "", "value": "x", "isRegex": false}]}));
    let text = r#"silence invalid: invalid label matcher 0: invalid label name """#;
    add("POST", silences, odd, 400, json!(text));
    let text = "Failed to create silence: end time can't be in the past";
    add("POST", silences, silence(json!({"endsAt": "2021-01-01T00:00:00Z"})), 400, json!(text));
    let text = "Failed to create silence: start time must be before end time";
    add("POST", silences, silence(json!({"endsAt": "2019-01-01T00:00:00Z"})), 400, json!(text));
    add("POST", silences, silence(json!({"id": "x"})), 404, json!("silence not found"));
    for (method, path, body, status, expect) in wrong {
        assert_eq!(rig.ask(method, &path, &body).await, (status, expect), "{method} {path} {body}");
    }
    let (status, reported) = rig.ask("POST", alerts, "x").await;
    assert_eq!((status, &reported["code"]), (400, &json!(400)), "{reported}");
    assert_eq!(rig.ask("POST", alerts, "").await, (422, number(602, "alerts in body is required")));
    // Valid alerts in a partly invalid batch take effect.
    rig.ask("POST", alerts, r#"[{"labels":{"a":"x"}},{"labels":{"":"x"}}]"#).await;
    assert_eq!(rig.get(alerts).await.as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn malformed_alert_does_not_drop_batch() {
    let rig = rig().await;
    let malformed = [
        (json!({}), 422),
        (json!(null), 400),
        (json!({"labels": {"a": 1}}), 400),
        (json!({"labels": {"a": "b"}, "endsAt": "soon"}), 400),
    ];
    for (round, (alert, status)) in malformed.into_iter().enumerate() {
        let good = |side: &str| json!({"labels": {"alertname": format!("{side}{round}"), "unset": null}});
        let batch = json!([good("Before"), alert, good("After")]).to_string();
        assert_eq!(rig.ask("POST", "/api/v2/alerts", &batch).await.0, status, "{batch}");
        assert_eq!(rig.get("/api/v2/alerts").await.as_array().unwrap().len(), 2 * (round + 1), "{batch}");
    }
}

#[tokio::test]
async fn oversized_alerts_are_truncated_stay_distinct_and_resolve() {
    let rig = rig().await;
    let wide = |last: &str| {
        let mut labels = json!({"alertname": "Wide", "severity": "critical", "the_last_label": last});
        (0..62).for_each(|at| labels[format!("l{at}")] = "x".into());
        json!({"labels": labels})
    };
    let long = |last: &str| json!({"labels": {"alertname": "Long", "query": "x".repeat(1_100) + last}});
    for _ in 0..2 {
        rig.post("/api/v2/alerts", json!([wide("a"), wide("b"), long("a"), long("b")])).await;
    }
    let count = async |filter: &str| {
        rig.get(&format!("/api/v2/alerts?filter={filter}")).await.as_array().unwrap().len()
    };
    assert_eq!((count("severity=critical").await, count("alertname=Long").await), (2, 2));
    let ended = [wide("a"), long("b")].map(|mut alert| {
        alert["endsAt"] = "2020-01-01T00:00:00Z".into();
        alert
    });
    rig.post("/api/v2/alerts", json!(ended)).await;
    assert_eq!((count("severity=critical").await, count("alertname=Long").await), (1, 1));
}

#[tokio::test]
async fn creates_updates_and_expires_silences() {
    let rig = rig().await;
    let id = rig.post("/api/v2/silences", silence(json!({}))).await["silenceID"].clone();
    let path = format!("/api/v2/silence/{}", id.as_str().unwrap());
    let made = rig.get(&path).await;
    assert_eq!((&made["status"]["state"], &made["createdBy"]), (&json!("active"), &json!("ada")));
    assert_eq!(made["matchers"], json!([{"name": "a", "value": "x", "isRegex": false, "isEqual": true}]));
    let mut changed = made.clone();
    changed["comment"] = "longer".into();
    assert_eq!(rig.post("/api/v2/silences", changed).await["silenceID"], id);
    assert_eq!(rig.get("/api/v2/silences?filter=a=x").await[0]["startsAt"], made["startsAt"]);
    assert_eq!(rig.get("/api/v2/silences?filter=a=y").await, json!([]));
    for _ in 0..2 {
        assert_eq!(rig.ask("DELETE", &path, "").await, (200, Value::Null));
    }
    let over = rig.get(&path).await;
    assert_eq!((&over["status"]["state"], &over["comment"]), (&json!("expired"), &json!("longer")));
    let again = rig.post("/api/v2/silences", silence(json!({"id": id}))).await;
    assert_ne!(again["silenceID"], id, "an expired silence is not modified");
    assert_eq!(rig.ask("DELETE", "/api/v2/silence/x", "").await, (404, json!("silence not found")));

    let lines = rig.registry.list_audit(&Default::default(), 9).await.unwrap();
    let done: Vec<_> = lines.iter().map(|line| (&*line.actor, &*line.action)).collect();
    let expect = ["create_silence", "end_silence", "change_silence", "create_silence"];
    assert_eq!(done, expect.map(|action| ("prometheus", action)));
}

#[tokio::test]
async fn documents_all_paths_and_renders_routes() {
    let rig = rig().await;
    let reported = openapi::paths();
    assert_eq!(reported.len(), routes().len());
    for (path, _) in routes() {
        let (status, _) = rig.ask("PUT", &path.replace("{id}", "x"), "").await;
        assert_eq!(status, u16::from(http::StatusCode::METHOD_NOT_ALLOWED), "{path}");
        assert!(reported.contains_key(path), "{path}");
    }
    let status = rig.get("/api/v2/status").await;
    let config: Value = serde_json::from_str(status["config"]["original"].as_str().unwrap()).unwrap();
    let routes = config["route"]["routes"].as_array().unwrap();
    let shown: Vec<_> =
        routes.iter().map(|route| (&route["receiver"], &route["matchers"], &route["continue"])).collect();
    let urgent = json!([r#"severity=~"critical|page""#]);
    let (duty, team, none) = (json!("duty"), json!("team"), json!([]));
    let (yes, no) = (json!(true), json!(false));
    assert_eq!(shown, [(&duty, &urgent, &yes), (&team, &urgent, &no), (&team, &none, &no)]);
    assert_eq!(
        rig.get("/api/v2/receivers").await,
        json!([{"name": "duty"}, {"name": "team"}, {"name": "nobody"}])
    );
}
