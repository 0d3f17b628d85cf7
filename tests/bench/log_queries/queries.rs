//! The queries, in LogQL, in LogsQL, and as functions of the generated lines.

use super::host::Product;
use super::workload::{Fields, Line, MINUTE_NS, TRACE_ID, Workload};
use quorate_tests::http::form;

/// The line limit of a search.
pub const LIMIT: usize = 1_000;

pub struct Query {
    pub name: &'static str,
    pub logql: &'static str,
    pub logsql: &'static str,
    pub kind: Kind,
}

/// Returns the value of the grouping label and the sample that a line contributes.
type Sampler = fn(&Line) -> Option<(&'static str, f64)>;

#[derive(Clone, Copy)]
pub enum Kind {
    /// The newest lines that match.
    Search(fn(&Line) -> bool),
    /// The sum of each minute, by one label.
    Sum(Sampler),
    /// The 99th percentile of each minute, by one label.
    P99(Sampler),
}

pub const QUERIES: &[Query] = &[
    Query {
        name: "trace_id",
        logql: r#"{app=~".+"} |= "4bf92f3577b34da6a3ce929d0e0e4736""#,
        logsql: r#"trace_id:="4bf92f3577b34da6a3ce929d0e0e4736""#,
        kind: Kind::Search(|line| line.text.contains(TRACE_ID)),
    },
    Query {
        name: "word",
        logql: r#"{app=~".+"} |= "watermark""#,
        logsql: "watermark",
        kind: Kind::Search(|line| line.text.contains("watermark")),
    },
    Query {
        name: "volume",
        logql: r#"sum by (app) (count_over_time({app=~".+"}[1m]))"#,
        logsql: "* | stats by (app) count() as value",
        kind: Kind::Sum(|line| Some((line.fields.app(), 1.0))),
    },
    Query {
        name: "json_count",
        logql: r#"sum by (status) (count_over_time({app="api"} | json [1m]))"#,
        logsql: r#"{app="api"} | stats by (status) count() as value"#,
        kind: Kind::Sum(|line| match line.fields {
            Fields::Json { status, .. } => Some((status, 1.0)),
            _ => None,
        }),
    },
    Query {
        name: "json_quantile",
        logql: r#"quantile_over_time(0.99, {app="api"} | json | unwrap duration_ms [1m]) by (route)"#,
        logsql: r#"{app="api"} | stats by (route) quantile(0.99, duration_ms) as value"#,
        kind: Kind::P99(|line| match line.fields {
            Fields::Json { route, duration_ms, .. } => Some((route, duration_ms)),
            _ => None,
        }),
    },
    Query {
        name: "json_filter",
        logql: r#"{app="api"} | json | user="4711""#,
        logsql: r#"{app="api"} user:=4711"#,
        kind: Kind::Search(|line| matches!(line.fields, Fields::Json { user: 4711, .. })),
    },
    Query {
        name: "logfmt_sum",
        logql: r#"sum by (queue) (sum_over_time({app="worker"} | logfmt | unwrap duration(took) [1m]))"#,
        logsql: r#"{app="worker"} | unpack_logfmt fields (queue, took) | math took / 1s as seconds | stats by (queue) sum(seconds) as value"#,
        kind: Kind::Sum(|line| match line.fields {
            Fields::Logfmt { queue, took_ms } => Some((queue, took_ms as f64 / 1e3)),
            _ => None,
        }),
    },
    Query {
        name: "pattern_count",
        logql: r#"sum by (method) (count_over_time({app="nginx"} | pattern `<_> "<method> <_> <_>" <status> <_>` | status >= 500 [1m]))"#,
        logsql: r#"{app="nginx"} | extract '] "<method> <_> <_>" <status> ' | filter status:>=500 | stats by (method) count() as value"#,
        kind: Kind::Sum(|line| match line.fields {
            Fields::Access { method, status } if status.starts_with('5') => Some((method, 1.0)),
            _ => None,
        }),
    },
];

impl Query {
    /// The path of the request to a product.
    pub fn path(&self, product: Product, workload: &Workload) -> String {
        match product {
            Product::Quorate => self.loki_path(workload),
            Product::VictoriaLogs => self.victoria_path(workload),
        }
    }

    fn loki_path(&self, workload: &Workload) -> String {
        // A point covers the minute before it.
        let first_ns = if matches!(self.kind, Kind::Search(_)) { 0 } else { MINUTE_NS };
        let parameters = self.parameters(self.logql, workload.start_ns + first_ns, workload.end_ns());
        format!("/loki/api/v1/query_range?{parameters}")
    }

    fn victoria_path(&self, workload: &Workload) -> String {
        // The range includes the whole second of its end.
        let last_ns = workload.end_ns() - 1;
        let route = if matches!(self.kind, Kind::Search(_)) { "query" } else { "stats_query_range" };
        format!("/select/logsql/{route}?{}", self.parameters(self.logsql, workload.start_ns, last_ns))
    }

    fn parameters(&self, query: &str, start_ns: i64, end_ns: i64) -> String {
        let [start, end] = [start_ns, end_ns].map(|ns| (ns / 1_000_000_000).to_string());
        let limit = LIMIT.to_string();
        let last = if matches!(self.kind, Kind::Search(_)) { ("limit", &*limit) } else { ("step", "1m") };
        form(&[("query", query), ("start", &start), ("end", &end), last])
    }
}
