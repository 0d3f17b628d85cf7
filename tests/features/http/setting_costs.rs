//! The memory budget of stored regular expressions, and changes of single checks.

use quorate_proto::v1::{Liveness, MemberRole, Role};
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::http::{Answer, ask};
use quorate_tests::sink::{Sink, Turn, always};
use quorate_tests::wait::{WAIT_MAX, until};
use quorate_tests::{programs, usage};
use serde_json::{Value, json};

const SETTING_LIMIT: &str = "more than 8 MiB";
const TOTAL_LIMIT: &str = "more than 128 MiB";

struct Admin {
    address: String,
    token: String,
}

impl Admin {
    async fn of(cluster: &Cluster) -> Admin {
        Admin {
            address: cluster.ports.http.clone(),
            token: cluster.http_token("admin", Role::Admin).await.token,
        }
    }

    async fn send(&self, line: &str, body: Value) -> Answer {
        let Admin { address, token } = self;
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let head = format!(
            "{line} HTTP/1.0\r\nHost: {address}\r\nAuthorization: Bearer {token}\r\n\
             Content-Type: application/json\r\nContent-Length: {}",
            body.len()
        );
        ask(address, &head, &body).await
    }

    async fn accepts(&self, line: &str, body: Value) -> Answer {
        let answer = self.send(line, body).await;
        assert!(answer.status < 300, "{line}: {answer:?}");
        answer
    }

    async fn refuses(&self, line: &str, body: Value, cause: &str) {
        let answer = self.send(line, body).await;
        assert!(answer.status == 400 && answer.body.contains(cause), "{line}: {answer:?}");
    }

    async fn service(&self, name: &str) -> Value {
        self.accepts(&format!("GET /api/v1/services/{name}"), Value::Null).await.json()["data"].take()
    }
}

async fn start(sink: &Sink) -> Cluster {
    let config = format!(
        "memory_max = '512MiB'\n[api_checks]\nallow = ['127.0.0.1']\n[notify.egress]\nallow = ['127.0.0.1']\n\
         [notify.receiver.team.webhook]\nurl = 'http://{}/team'",
        sink.address
    );
    Cluster::configured(programs!(), &[], Some(&config)).await
}

/// A request of each kind that stores these expressions.
fn requests(patterns: &[String], sink: &Sink) -> [(&'static str, Value); 4] {
    let selectors: Vec<String> = patterns.iter().map(|pattern| format!("a=~`{pattern}`")).collect();
    let url = format!("http://{}/", sink.address);
    [
        ("PUT /api/v1/routes/new", route(patterns)),
        ("POST /api/v2/silences", silence(patterns, true)),
        ("POST /api/v1/checks", json!({"name": "new", "url": url, "http": {"body_matches": patterns}})),
        (
            "POST /api/v1/alert-rules",
            json!({"name": "New", "expr": format!("up{{{}}}", selectors.join(","))}),
        ),
    ]
}

fn route(patterns: &[String]) -> Value {
    let matchers: Vec<String> = patterns.iter().map(|pattern| format!("a=~{pattern:?}")).collect();
    json!({"receivers": ["team"], "match": matchers})
}

fn silence(values: &[String], is_regex: bool) -> Value {
    let matcher = |value| json!({"name": "a", "value": value, "isRegex": is_regex});
    json!({
        "matchers": values.iter().map(matcher).collect::<Vec<_>>(),
        "startsAt": "2020-01-01T00:00:00Z",
        "endsAt": "2100-01-01T00:00:00Z",
        "createdBy": "admin",
        "comment": "",
    })
}

#[tokio::test]
async fn oversized_settings_are_refused_and_no_node_is_suspected() {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let cluster = start(&sink).await;
    let admin = Admin::of(&cluster).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let _agent = cluster.start_agent("n1");
    cluster.until_all("is up", &["n1"], Liveness::Up, WAIT_MAX).await;
    let began = now();

    let repeated: Vec<String> = (0..600).map(|number| format!(r"\pL{{{}}}", 20 + number % 5)).collect();
    let distinct: Vec<String> = (0..600).map(|number| format!(r"\pL{{20}}{number}")).collect();
    admin.refuses("PUT /api/v1/routes/big", route(&repeated), SETTING_LIMIT).await;
    admin.refuses("PUT /api/v1/routes/big", route(&distinct), SETTING_LIMIT).await;
    for (line, body) in requests(&distinct[..16], &sink) {
        admin.refuses(line, body, SETTING_LIMIT).await;
    }
    let matchers: Vec<String> = distinct[..16].iter().map(|pattern| format!("a=~{pattern}")).collect();
    let arguments = ["silence", "add", "--for", "1h"].into_iter().chain(matchers.iter().map(String::as_str));
    let refused = cluster.run_client(&arguments.collect::<Vec<_>>()).await;
    assert!(refused.stderr.contains(SETTING_LIMIT), "{refused:?}");

    for (line, body) in requests(&["db-.*".to_owned()], &sink) {
        admin.accepts(line, body).await;
    }
    let peak = usage::peak_mib(cluster.aggregator.pid).unwrap();
    assert!(peak < 512.0, "{peak} MiB");
    for liveness in [Liveness::Suspect, Liveness::Unknown, Liveness::Down] {
        cluster.recorder.record().assert_never(liveness, &["n1"], began);
    }
}

#[tokio::test]
async fn full_budget_refuses_only_new_expressions() {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let cluster = start(&sink).await;
    let admin = Admin::of(&cluster).await;
    let wanted = |severity: &str| json!({"receivers": ["own"], "match": ["alertname=~Wanted.*"], "severity_min": severity});
    admin
        .accepts(
            "PUT /api/v1/receivers/own",
            json!({"type": "webhook", "url": format!("http://{}/own", sink.address)}),
        )
        .await;
    admin.accepts("PUT /api/v1/routes/own", wanted("info")).await;

    // Each use of an expression counts, so one compilation is enough to fill the budget.
    let mut ids = Vec::new();
    for (pattern, count) in [(r"\pL{20}", 8), (r"\pL", 8), ("x.*", 1)] {
        loop {
            let answer =
                admin.send("POST /api/v2/silences", silence(&vec![pattern.to_owned(); count], true)).await;
            if answer.status != 200 {
                assert!(answer.status == 400 && answer.body.contains(TOTAL_LIMIT), "{answer:?}");
                break;
            }
            ids.push(answer.json()["silenceID"].as_str().unwrap().to_owned());
            assert!(ids.len() < 200, "no limit applies");
        }
    }

    let cluster = cluster.restart_aggregator().await;
    let admin = Admin { address: cluster.ports.http.clone(), ..admin };
    admin.accepts("POST /-/reload", Value::Null).await;
    let new = [r"\pL{3}".to_owned()];
    for (line, body) in requests(&new, &sink) {
        admin.refuses(line, body, TOTAL_LIMIT).await;
    }

    admin.accepts("POST /api/v2/silences", silence(&new, false)).await;
    admin.accepts("PUT /api/v1/routes/own", wanted("warning")).await;
    admin
        .accepts("PUT /api/v1/routes/pager", json!({"receivers": ["team"], "match": ["severity=critical"]}))
        .await;
    admin.accepts("POST /api/v1/alerts", json!({"name": "WantedNow", "severity": "critical"})).await;
    sink.until(|all| all.iter().any(|it| it.head.contains("/own") && it.body.contains("WantedNow"))).await;

    admin.accepts(&format!("DELETE /api/v2/silence/{}", ids[0]), Value::Null).await;
    for (line, body) in requests(&new, &sink) {
        admin.accepts(line, body).await;
    }
    let peak = usage::peak_mib(cluster.aggregator.pid).unwrap();
    assert!(peak < 512.0, "{peak} MiB");
}

#[tokio::test]
async fn change_of_one_check_shows_when_its_request_returns() {
    let sink = Sink::web(None, always(Turn::status(500))).await;
    let cluster = start(&sink).await;
    let admin = Admin::of(&cluster).await;
    let check = |path: &str| json!({"url": format!("http://{}/{path}", sink.address), "interval": "1h"});
    for name in ["shop", "cart"] {
        admin.accepts(&format!("PUT /api/v1/checks/{name}"), check(name)).await;
        assert_eq!(admin.service(name).await["name"], name);
    }
    until("the first failure", async || admin.service("shop").await["status"] == "DOWN").await;

    admin.accepts("PUT /api/v1/checks/shop", check("moved")).await;
    sink.until(|all| all.iter().any(|it| it.head.contains("/moved"))).await;
    admin.accepts("DELETE /api/v1/checks/shop", Value::Null).await;
    assert_eq!(admin.send("GET /api/v1/services/shop", Value::Null).await.status, 404);
    assert_eq!(admin.service("cart").await["name"], "cart");
}
