//! The corpus of an application fleet, and its dashboards' queries: 60 apps of unequal traffic, with 30 pods each.
//!
//! Half of the lines are nested JSON, a fifth each logfmt and an access log, and the rest plain text.

use super::queries::{Kind, Query};
use super::workload::{Fields, Line, TRACE_ID, access, logfmt};
use crate::logs::corpus::{Generator, MESSAGES, RESOURCES};
use quorate_common::rng::Rng;
use std::sync::LazyLock;

const PODS: u64 = 30;
const NAMESPACES: [&str; 6] = ["shop", "billing", "search", "accounts", "media", "internal"];
/// The containers of the ten apps in each namespace. Each has its own log format.
const CONTAINERS: [&str; 10] =
    ["server", "worker", "server", "proxy", "server", "worker", "server", "proxy", "server", "database"];

static APPS: LazyLock<Vec<String>> =
    LazyLock::new(|| (0..60).map(|app| format!("{}-{}", NAMESPACES[app / 10], app % 10)).collect());
static PATHS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let actions = ["list", "get", "create", "update", "delete", "export", "count", "history", "share"];
    let path =
        |n: usize| format!("/api/v1/{}/:id/{}/{}", RESOURCES[n % 7], RESOURCES[n / 7 % 7], actions[n / 49]);
    (0..400).map(path).collect()
});

/// The fields of a JSON line that queries use.
#[derive(Clone, Copy)]
pub struct Request {
    level: &'static str,
    path: &'static str,
    status: &'static str,
    took: f64,
    bytes: u64,
    user: u64,
}

/// The labels of a pod's stream.
pub fn labels(pod: u64) -> String {
    let number = (pod / PODS) as usize;
    let (app, namespace, container) = (&APPS[number], NAMESPACES[number / 10], CONTAINERS[number % 10]);
    let (suffix, host) = (pod * 648_391 % (1 << 20), pod * 7 % 97);
    format!(
        r#"{{app="{app}", container="{container}", host="host-{host}", namespace="{namespace}", pod="{app}-{suffix:05x}"}}"#
    )
}

/// Draws a line. If `is_traced`, its request has the ID `TRACE_ID`.
pub fn line(generator: &mut Generator, at_ns: i64, time: &str, is_traced: bool) -> Line {
    let app = if is_traced { 0 } else { generator.skewed(6) * 10 + generator.0.below(10) };
    let (text, fields) = match CONTAINERS[app as usize % 10] {
        "server" => json(generator, time, is_traced),
        "worker" => logfmt(generator, time),
        "proxy" => access(generator, time),
        _ => (generator.database(time), Fields::Plain),
    };
    Line { at_ns, host: app * PODS + generator.0.below(PODS), text, fields }
}

fn json(generator: &mut Generator, time: &str, is_traced: bool) -> (String, Fields) {
    let id = if is_traced { TRACE_ID.to_owned() } else { generator.hex_id() };
    let (level, message) = (generator.level(), generator.pick(MESSAGES));
    let method = generator.pick(&["GET", "GET", "POST", "PUT", "DELETE"]);
    let status = generator.pick(&["200", "200", "200", "200", "201", "304", "404", "500"]);
    let path = PATHS[generator.skewed(PATHS.len() as u64) as usize].as_str();
    // About log-normal, with a median of 30 ms. One request in several thousand takes over 600 ms.
    let normal = (0..12).map(|_| generator.0.below(1_001) as f64 / 1e3).sum::<f64>() - 6.0;
    let took = (3_000.0 * (0.85 * normal).exp()).round() / 100.0;
    let (bytes, user) = (generator.skewed(60_000), generator.skewed(50_000));
    let plan = ["free", "team", "business"][user as usize % 3];
    let text = format!(
        r#"{{"ts":"{time}","level":"{level}","msg":"{message}","http":{{"method":"{method}","path":"{path}","status":{status},"bytes":{bytes}}},"took":{took},"user":{{"id":"u{user}","plan":"{plan}"}},"request_id":"{id}"}}"#
    );
    (text, Fields::Request(Request { level, path, status, took, bytes, user }))
}

fn app(line: &Line) -> &'static str {
    &APPS[(line.host / PODS) as usize]
}

fn request(line: &Line) -> Option<Request> {
    match line.fields {
        Fields::Request(request) => Some(request),
        _ => None,
    }
}

pub const QUERIES: &[Query] = &[
    Query {
        name: "slow",
        logql: r#"{container="server"} | json | took > 600"#,
        logsql: r#"{container="server"} took:>600"#,
        kind: Kind::Search(|line| request(line).is_some_and(|it| it.took > 600.0)),
    },
    Query {
        name: "failed",
        logql: r#"{namespace="shop", container="server"} | json | http_status >= 500"#,
        logsql: r#"{namespace="shop", container="server"} http.status:>=500"#,
        kind: Kind::Search(|line| {
            app(line).starts_with("shop") && request(line).is_some_and(|it| it.status == "500")
        }),
    },
    Query {
        name: "user",
        logql: r#"{container="server"} | json | user_id="u4711""#,
        logsql: r#"{container="server"} user.id:=u4711"#,
        kind: Kind::Search(|line| request(line).is_some_and(|it| it.user == 4711)),
    },
    Query {
        name: "request_id",
        logql: r#"{app=~".+"} |= "4bf92f3577b34da6a3ce929d0e0e4736""#,
        logsql: r#"request_id:="4bf92f3577b34da6a3ce929d0e0e4736""#,
        kind: Kind::Search(|line| line.text.contains(TRACE_ID)),
    },
    Query {
        name: "one_app",
        logql: r#"{app="media-2"}"#,
        logsql: r#"{app="media-2"}"#,
        kind: Kind::Search(|line| app(line) == "media-2"),
    },
    Query {
        name: "volume",
        logql: r#"sum by (app) (count_over_time({app=~".+"}[1m]))"#,
        logsql: "* | stats by (app) count() as value",
        kind: Kind::Sum(|line| Some((app(line), 1.0))),
    },
    Query {
        name: "errors",
        logql: r#"sum by (app) (count_over_time({container="server"} | json | level="error" [1m]))"#,
        logsql: r#"{container="server"} level:=error | stats by (app) count() as value"#,
        kind: Kind::Sum(|line| (request(line)?.level == "error").then(|| (app(line), 1.0))),
    },
    Query {
        name: "phrase_count",
        logql: r#"sum by (app) (count_over_time({namespace="billing"} |= "connection reset" [1m]))"#,
        logsql: r#"{namespace="billing"} "connection reset" | stats by (app) count() as value"#,
        kind: Kind::Sum(|line| {
            (app(line).starts_with("billing") && line.text.contains("connection reset"))
                .then(|| (app(line), 1.0))
        }),
    },
    Query {
        name: "bytes_by_path",
        logql: r#"sum by (http_path) (sum_over_time({container="server"} | json | unwrap http_bytes [1m]))"#,
        logsql: r#"{container="server"} | stats by (http.path) sum(http.bytes) as value"#,
        kind: Kind::Sum(|line| request(line).map(|it| (it.path, it.bytes as f64))),
    },
    Query {
        name: "slow_count",
        logql: r#"sum by (http_status) (count_over_time({container="server"} | json | __error__="" | took > 100 [1m]))"#,
        logsql: r#"{container="server"} took:>100 | stats by (http.status) count() as value"#,
        kind: Kind::Sum(|line| request(line).filter(|it| it.took > 100.0).map(|it| (it.status, 1.0))),
    },
    Query {
        name: "quantile",
        logql: r#"quantile_over_time(0.99, {container="server"} | json | unwrap took [1m]) by (container)"#,
        logsql: r#"{container="server"} | stats by (container) quantile(0.99, took) as value"#,
        kind: Kind::P99(|line| request(line).map(|it| ("server", it.took))),
    },
    Query {
        name: "logfmt_sum",
        logql: r#"sum by (queue) (sum_over_time({container="worker"} | logfmt | unwrap duration(took) [1m]))"#,
        logsql: r#"{container="worker"} | unpack_logfmt fields (queue, took) | math took / 1s as seconds | stats by (queue) sum(seconds) as value"#,
        kind: Kind::Sum(|line| match line.fields {
            Fields::Logfmt { queue, took_ms } => Some((queue, took_ms as f64 / 1e3)),
            _ => None,
        }),
    },
    Query {
        name: "pattern_count",
        logql: r#"sum by (status) (count_over_time({container="proxy"} | pattern `<_> "<_> <_> <_>" <status> <_>` [1m]))"#,
        logsql: r#"{container="proxy"} | extract '] "<_> <_> <_>" <status> ' | stats by (status) count() as value"#,
        kind: Kind::Sum(|line| match line.fields {
            Fields::Access { status, .. } => Some((status, 1.0)),
            _ => None,
        }),
    },
];
