//! How the aggregator's CPU time grows when ten times as many settings are added one by one over REST, and how quickly
//! it refuses an oversized route.

use crate::report::{Figure, with_command};
use anyhow::ensure;
use quorate_proto::v1::Role;
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::http::{Answer, ask_within};
use quorate_tests::sink::{Sink, Turn, always};
use quorate_tests::{Programs, usage};
use serde_json::{Value, json};
use std::time::Duration;

const RATIO_GOAL: f64 = 15.0;
const REFUSAL_GOAL_MS: f64 = 1_000.0;
/// The kernel counts CPU time in steps of 10 ms, so the small size is the mean of several runs.
const SMALL_RUNS: u32 = 3;
const LISTS: u32 = 10;
/// Lets the work of the start and of the setup end.
const SETTLE: Duration = Duration::from_secs(3);
/// Releases whose cost is quadratic answer slowly.
const ANSWER_WITHIN: Duration = Duration::from_secs(600);

/// What is measured.
#[derive(Clone, Copy, Debug)]
enum Workload {
    Checks,
    /// With as many alerts.
    Silences,
    /// Lists twice as many alerts as there are silences.
    AlertList,
    /// With as many failing checks.
    Windows,
    Rules,
    Receivers,
    Routes,
    Dashboards,
}

/// Each workload with its figure, its small size and its goal.
const WORKLOADS: [(Workload, &str, usize, Option<f64>); 8] = [
    (Workload::Checks, "settings.checks_cpu_ratio", 200, Some(RATIO_GOAL)),
    (Workload::Silences, "settings.silences_cpu_ratio", 100, Some(RATIO_GOAL)),
    (Workload::AlertList, "settings.alert_list_cpu_ratio", 100, Some(RATIO_GOAL)),
    (Workload::Windows, "settings.windows_cpu_ratio", 20, Some(RATIO_GOAL)),
    (Workload::Rules, "settings.rules_cpu_ratio", 100, None),
    (Workload::Receivers, "settings.receivers_cpu_ratio", 10, None),
    (Workload::Routes, "settings.routes_cpu_ratio", 10, None),
    (Workload::Dashboards, "settings.dashboards_cpu_ratio", 100, None),
];

/// A new aggregator, and the server that its checks and receivers contact.
struct Subject {
    cluster: Cluster,
    token: String,
    sink: Sink,
}

/// Runs the benchmark.
pub async fn measure(programs: &Programs) -> anyhow::Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for (workload, name, count, goal) in WORKLOADS {
        let mut small = Duration::ZERO;
        for _ in 0..SMALL_RUNS {
            small += cpu_of(programs, workload, count).await? / SMALL_RUNS;
        }
        let large = cpu_of(programs, workload, 10 * count).await?;

        println!(
            "settings: {workload:?}: {count} take {small:.2?} of CPU time, ten times as many {large:.2?}"
        );
        figures.push(Figure::new(name, large.as_secs_f64() / small.as_secs_f64(), "ratio").goal(goal));
    }

    figures.push(refusal(programs).await?);
    Ok(with_command("--part settings", figures))
}

async fn cpu_of(programs: &Programs, workload: Workload, count: usize) -> anyhow::Result<Duration> {
    let subject = Subject::start(programs).await;
    subject.prepare(workload, count).await?;
    tokio::time::sleep(SETTLE).await;

    let before = usage::cpu(subject.cluster.aggregator.pid)?;
    match workload {
        Workload::AlertList => subject.list_alerts(count).await?,
        _ => subject.add_all(workload, count).await?,
    }
    Ok(usage::cpu(subject.cluster.aggregator.pid)? - before)
}

/// The time until a route of 600 large matchers is refused. It is infinite if the route is accepted.
async fn refusal(programs: &Programs) -> anyhow::Result<Figure> {
    let subject = Subject::start(programs).await;
    let matchers: Vec<String> =
        (0..600).map(|number| format!(r#"a=~"\\pL{{{}}}""#, 20 + number % 5)).collect();
    let route = json!({"receivers": ["team"], "match": matchers});

    let began = now();
    let answer = subject.send("PUT /api/v1/routes/big", &route).await;
    let took = now().since(began);

    let peak = usage::peak_mib(subject.cluster.aggregator.pid)?;
    println!(
        "settings: an oversized route gets {} after {took:.2?}, at a peak of {peak:.0} MiB",
        answer.status
    );
    let ms = if answer.status == 400 { took.as_secs_f64() * 1e3 } else { f64::INFINITY };
    Ok(Figure::new("settings.route_refusal_ms", ms, "ms").goal(REFUSAL_GOAL_MS))
}

impl Subject {
    async fn start(programs: &Programs) -> Subject {
        let sink = Sink::web(None, always(Turn::status(200))).await;
        let config = format!(
            "[api_checks]\nallow = ['127.0.0.1']\n[notify.egress]\nallow = ['127.0.0.1']\n\
             [notify.receiver.team.webhook]\nurl = 'http://{}/'",
            sink.address
        );
        let cluster = Cluster::configured(programs.clone(), &[], Some(&config)).await;
        let token = cluster.http_token("bench", Role::Admin).await.token;
        Subject { cluster, token, sink }
    }

    async fn prepare(&self, workload: Workload, count: usize) -> anyhow::Result<()> {
        match workload {
            Workload::Silences => self.post_alerts(count).await,
            Workload::AlertList => {
                self.post_alerts(2 * count).await?;
                self.add_all(Workload::Silences, count).await
            }
            Workload::Windows => self.add_failing_checks(count).await,
            _ => Ok(()),
        }
    }

    async fn add_all(&self, workload: Workload, count: usize) -> anyhow::Result<()> {
        for number in 0..count {
            let (line, body) = self.addition(workload, &format!("item-{number}"));
            self.require(&line, &body).await?;
        }
        Ok(())
    }

    /// The request that adds one item.
    fn addition(&self, workload: Workload, name: &str) -> (String, Value) {
        let url = format!("http://{}/{name}", self.sink.address);
        match workload {
            Workload::Checks => {
                ("POST /api/v1/checks".into(), json!({"name": name, "url": url, "interval": "1h"}))
            }
            Workload::Silences | Workload::AlertList => ("POST /api/v2/silences".into(), silence(name)),
            Workload::Windows => (
                "POST /api/v1/maintenance-windows".into(),
                json!({"services": [name], "duration_seconds": 3_600}),
            ),
            Workload::Rules => {
                let expr = format!("up{{job=~'{name}-.*'}} == 0");
                ("POST /api/v1/alert-rules".into(), json!({"name": name, "expr": expr}))
            }
            Workload::Receivers => {
                (format!("PUT /api/v1/receivers/{name}"), json!({"type": "webhook", "url": url}))
            }
            Workload::Routes => {
                let matcher = format!("node=~{name}-.*");
                (format!("PUT /api/v1/routes/{name}"), json!({"receivers": ["team"], "match": [matcher]}))
            }
            Workload::Dashboards => {
                ("POST /api/v1/dashboards".into(), json!({"uid": name, "title": name, "panels": []}))
            }
        }
    }

    async fn post_alerts(&self, count: usize) -> anyhow::Result<()> {
        let alert = |number| json!({"labels": {"alertname": "Slow", "instance": format!("item-{number}")}});
        let alerts: Vec<Value> = (0..count).map(alert).collect();
        for batch in alerts.chunks(200) {
            self.require("POST /api/v2/alerts", &json!(batch)).await?;
        }
        Ok(())
    }

    async fn add_failing_checks(&self, count: usize) -> anyhow::Result<()> {
        for number in 0..count {
            let name = format!("item-{number}");
            let url = format!("http://{}/{name}", self.sink.address);
            let check = json!({"name": name, "url": url, "interval": "1h", "http": {"status": [404]}});
            self.require("POST /api/v1/checks", &check).await?;
        }
        Ok(())
    }

    async fn list_alerts(&self, silences: usize) -> anyhow::Result<()> {
        for _ in 0..LISTS {
            let list = self.require("GET /api/v2/alerts", &Value::Null).await?;
            let suppressed = list.body.matches("suppressed").count();
            ensure!(suppressed == silences, "{suppressed} alerts are suppressed, expected {silences}");
        }
        Ok(())
    }

    async fn require(&self, line: &str, body: &Value) -> anyhow::Result<Answer> {
        let answer = self.send(line, body).await;
        ensure!(answer.status < 300, "`{line}` got {}: {}", answer.status, answer.body);
        Ok(answer)
    }

    async fn send(&self, line: &str, body: &Value) -> Answer {
        let address = &self.cluster.ports.http;
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let head = format!(
            "{line} HTTP/1.0\r\nHost: {address}\r\nAuthorization: Bearer {}\r\n\
             Content-Type: application/json\r\nContent-Length: {}",
            self.token,
            body.len()
        );
        ask_within(ANSWER_WITHIN, address, &head, &body).await
    }
}

fn silence(instance: &str) -> Value {
    json!({
        "matchers": [
            {"name": "alertname", "value": "Slow", "isRegex": false},
            {"name": "instance", "value": instance, "isRegex": false},
        ],
        "startsAt": "2020-01-01T00:00:00Z",
        "endsAt": "2100-01-01T00:00:00Z",
        "createdBy": "bench",
        "comment": "",
    })
}
