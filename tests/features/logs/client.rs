//! Helpers that push and query lines through Loki's HTTP API.

use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::{self, Answer, form};
use quorate_tests::programs;
use quorate_tests::wait::eventually;
use serde_json::{Value, json};

pub const SECOND_NS: i64 = 1_000_000_000;

/// A client of a cluster's HTTP listener.
#[derive(Clone)]
pub struct Loki {
    pub address: String,
    pub token: String,
}

/// Starts an aggregator, and returns it with an operator's client.
pub async fn start() -> (Cluster, Loki) {
    let cluster = Cluster::start(programs!()).await;
    let loki = Loki::new(&cluster, v1::Role::Operator).await;
    (cluster, loki)
}

pub fn now_ns() -> i64 {
    SystemClock.now().wall.0
}

/// The lines of a list of streams, oldest first.
pub fn lines_of(streams: &Value) -> Vec<String> {
    let streams = streams.as_array().unwrap_or_else(|| panic!("not a list of streams: {streams}"));
    let mut values: Vec<&Value> = streams.iter().flat_map(|one| one["values"].as_array().unwrap()).collect();
    values.sort_by_key(|value| value[0].as_str().unwrap().parse::<i64>().unwrap());
    values.iter().map(|value| value[1].as_str().unwrap().to_owned()).collect()
}

impl Loki {
    /// Creates an API token with this role.
    pub async fn new(cluster: &Cluster, role: v1::Role) -> Loki {
        let token = cluster.http_token(&format!("logs-{}", role as i32), role).await.token;
        Loki { address: cluster.ports.http.clone(), token }
    }

    /// The same token at the cluster's current address, which changes when the aggregator restarts.
    pub fn at(&self, cluster: &Cluster) -> Loki {
        Loki { address: cluster.ports.http.clone(), token: self.token.clone() }
    }

    /// Requests a route below `/loki/api/v1/`.
    pub async fn get(&self, route: &str, params: &[(&str, &str)]) -> Answer {
        http::get(&self.address, &format!("/loki/api/v1/{route}?{}", form(params)), &self.token).await
    }

    /// Like `get`, and expects JSON with the status 200.
    pub async fn json(&self, route: &str, params: &[(&str, &str)]) -> Value {
        let answer = self.get(route, params).await;
        assert_eq!(answer.status, 200, "{route} {params:?}: {}", answer.body);
        answer.json()
    }

    /// Posts a JSON push and returns its response.
    pub async fn push_json(&self, body: &Value) -> Answer {
        let body = ("application/json", &*body.to_string());
        http::post(&self.address, "/loki/api/v1/push", &self.token, body).await
    }

    /// Stores lines in one stream, a nanosecond apart from `at_ns` on.
    pub async fn push_at(&self, labels: &[(&str, &str)], at_ns: i64, lines: &[impl AsRef<str>]) {
        let stream: Value = labels.iter().copied().collect();
        let entry = |(at_ns, line): (i64, &_)| json!([at_ns.to_string(), AsRef::<str>::as_ref(line)]);
        let values: Value = (at_ns..).zip(lines).map(entry).collect();
        let answer = self.push_json(&json!({"streams": [{"stream": stream, "values": values}]})).await;
        assert_eq!(answer.status, 204, "{}", answer.body);
    }

    /// Stores lines in one stream, at the present time.
    pub async fn push(&self, labels: &[(&str, &str)], lines: &[impl AsRef<str>]) {
        self.push_at(labels, now_ns() - lines.len() as i64, lines).await;
    }

    /// The lines of a log query from the last day, oldest first.
    pub async fn lines(&self, query: &str) -> Vec<String> {
        let params = [("query", query), ("since", "24h"), ("limit", "10000000"), ("direction", "forward")];
        lines_of(&self.json("query_range", &params).await["data"]["result"])
    }

    /// Waits until the lines of a log query satisfy `holds`, and returns them.
    pub async fn wait_for(&self, query: &str, holds: impl Fn(&[String]) -> bool) -> Vec<String> {
        eventually(query, async || {
            let lines = self.lines(query).await;
            if holds(&lines) {
                Ok(lines)
            } else {
                Err(format!("{} lines, the last is {:?}", lines.len(), lines.last()))
            }
        })
        .await
    }
}
