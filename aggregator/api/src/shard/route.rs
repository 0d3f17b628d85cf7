//! What every HTTP route does in a sharded fleet. A test compares the table with the OpenAPI document.

use super::query::Language::{self, LogQl, PromQl};
use http::Method;

/// How a request becomes fleet-wide, or what it leaves out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    List(List),
    /// Answered by the shard that has the node or alert.
    Lookup,
    /// The same for a request that reads hosts, and so takes longer.
    SlowLookup,
    /// A lookup with the parameter `hostname`. Without it, the result has only this shard's nodes.
    LookupByHost,
    /// Answered by the shard that has the alert, or else the node.
    Explain,
    /// Answered by the shard whose data the parameter `query` selects.
    Query(Language),
    /// The same for the parameters `match[]`.
    Index(Language),
    /// The live tail of logs, which cannot be passed on.
    Tail,
    ReadSilences,
    ChangeSilence,
    /// Has only this shard's part of the subject.
    OwnShard(&'static str),
    /// The same for a body that is a stream or not JSON.
    OwnShardStream(&'static str),
    /// Leaves nothing out: shared state, a write, or facts about the responding aggregator.
    Complete,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum List {
    Clusters,
    Nodes,
    Fleet,
    Alerts,
    Gaps,
    Targets,
    /// Alertmanager's alerts or groups: a bare array.
    Alertmanager,
}

/// Methods and a path as in the OpenAPI document. The first match counts.
#[rustfmt::skip]
const ROUTES: &[(Route, &[&str])] = &[
    (Route::List(List::Clusters), &["GET /api/v1/clusters"]),
    (Route::List(List::Nodes), &["GET /api/v1/nodes"]),
    (Route::List(List::Fleet), &["GET /api/v1/fleet"]),
    (Route::List(List::Alerts), &["GET /api/v1/alerts"]),
    (Route::List(List::Gaps), &["GET /api/v1/gaps"]),
    (Route::List(List::Targets), &["GET /api/v1/targets"]),
    (Route::List(List::Alertmanager), &["GET /api/v2/alerts", "GET /api/v2/alerts/groups"]),
    (Route::Query(PromQl), &["GET,POST /api/v1/query", "GET,POST /api/v1/query_range"]),
    (Route::Query(LogQl), &[
        "GET,POST /loki/api/v1/query", "GET,POST /loki/api/v1/query_range", "GET,POST /loki/api/v1/label",
        "GET,POST /loki/api/v1/labels", "GET,POST /loki/api/v1/label/{name}/values",
        "GET,POST /loki/api/v1/index/stats", "GET,POST /loki/api/v1/index/volume",
        "GET,POST /loki/api/v1/index/volume_range", "GET,POST /loki/api/v1/detected_labels",
        "GET,POST /loki/api/v1/detected_fields", "GET,POST /loki/api/v1/detected_field/{name}/values",
        "GET,POST /loki/api/v1/patterns", "GET /api/v1/logs/patterns",
    ]),
    (Route::Index(PromQl), &["GET,POST /api/v1/series", "GET,POST /api/v1/labels", "GET /api/v1/label/{name}/values"]),
    (Route::Index(LogQl), &["GET,POST /loki/api/v1/series"]),
    (Route::Tail, &["GET /loki/api/v1/tail"]),
    (Route::ReadSilences, &["GET /api/v2/silences", "GET /api/v2/silence/{id}"]),
    (Route::ChangeSilence, &["POST /api/v2/silences", "DELETE /api/v2/silence/{id}"]),
    (Route::OwnShard("alerts"), &["GET /api/v1/alerts/stats", "POST /api/v1/alerts/check", "POST /api/v1/rules/plan"]),
    (Route::OwnShard("rule states"), &[
        "GET /api/v1/rules", "GET /api/v1/alert-rules", "GET /api/v1/alert-rules/{rule_id}",
    ]),
    (Route::OwnShard("services"), &[
        "GET /api/v1/services", "GET /api/v1/services/{name}", "GET /api/v1/services/{name}/outages",
    ]),
    (Route::OwnShard("dependencies"), &["GET /api/v1/map"]),
    (Route::OwnShard("incidents"), &["GET /api/v1/incidents"]),
    (Route::OwnShard("rollouts"), &["GET,POST /api/v1/rollouts", "POST /api/v1/rollout-plan"]),
    (Route::OwnShard("unchecked services"), &["GET /api/v1/unchecked-services"]),
    (Route::OwnShard("nodes"), &["GET /api/v1/stop-forecast"]),
    (Route::SlowLookup, &["POST /api/v1/quorum-checks", "PUT /api/v1/nodes/{node}/reservation"]),
    (Route::OwnShard("deliveries"), &["GET /api/v1/receivers"]),
    (Route::OwnShard("targets"), &["GET /api/v1/scrape_pools", "GET /api/v1/targets/metadata"]),
    (Route::OwnShard("metrics"), &["GET /api/v1/metadata", "GET /api/v1/status/tsdb"]),
    (Route::OwnShard("nodes"), &[
        "GET /health", "GET /status", "GET /api/v1/system/overview", "GET /api/v1/system/health",
        "GET /api/v1/dashboard/overview", "POST /api/v1/metrics/collect",
    ]),
    (Route::OwnShardStream("metrics"), &["GET /metrics", "GET /federate"]),
    (Route::OwnShardStream("updates"), &["GET /ws", "GET /api/v1/events"]),
    (Route::LookupByHost, &[
        "GET /api/v1/metrics/system", "GET /api/v1/metrics/processes", "GET /api/v1/metrics/processes/history",
        "GET /api/v1/dashboard/metrics/summary",
    ]),
    (Route::Explain, &["GET /api/v1/explain"]),
    (Route::Lookup, &[
        "GET,PATCH /api/v1/alerts/{alert_id}", "POST /api/v1/alerts", "GET /api/v1/nodes/{node}",
        "GET /api/v1/nodes/{node}/snapshot", "GET /api/v1/metrics/latest/{hostname}",
        "GET /api/v1/diagnostics/system-state", "GET /api/v1/diagnostics/performance-analysis",
        "GET /api/v1/diagnostics/debug-trace", "GET /api/v1/causes",
        "GET /api/v1/alerts/{alert_id}/incident", "POST /api/v1/alerts/{alert_id}/incident/acknowledge",
        "GET /api/v1/rollouts/{id}", "POST /api/v1/rollouts/{id}/pause", "POST /api/v1/rollouts/{id}/resume",
        "POST /api/v1/rollouts/{id}/cancel",
    ]),
    // The registry.
    (Route::Complete, &[
        "PATCH,DELETE /api/v1/nodes/{node}", "PUT,DELETE /api/v1/nodes/{node}/maintenance", "POST /api/v1/alert-rules",
        "GET /api/v1/quorum-checks", "DELETE /api/v1/quorum-checks/{name}",
        "PATCH,DELETE /api/v1/alert-rules/{rule_id}", "GET,POST /api/v1/checks", "PUT,DELETE /api/v1/checks/{name}",
        "POST /api/v1/checks/{name}/token", "GET,POST /api/v1/tokens", "DELETE /api/v1/tokens/{id}",
        "GET /api/v1/users", "DELETE /api/v1/users/{name}", "GET /api/v1/shards",
        "POST /api/v1/users/{name}/invitation", "POST /api/v1/users/{name}/restore", "GET,POST /api/v1/dashboards",
        "GET,PUT,DELETE /api/v1/dashboards/{uid}", "GET,POST /api/v1/notices", "PATCH,DELETE /api/v1/notices/{id}",
        "GET,POST /api/v1/maintenance-windows", "PUT,DELETE /api/v1/maintenance-windows/{id}",
        "POST /api/v1/maintenance-windows/{id}/end",
        "GET /api/v1/stops", "PUT,DELETE /api/v1/stops/{service}",
        "GET,POST /api/v1/changes", "DELETE /api/v1/changes/{id}",
        "GET /api/v1/settings", "PUT,DELETE /api/v1/receivers/{name}", "PUT,DELETE /api/v1/routes/{name}",
        "PUT,DELETE /api/v1/status-page", "PUT /auth/password",
    ]),
    // Its handler asks the other shards.
    (Route::Complete, &["GET /api/v1/ok-to-stop"]),
    // Writes to this shard.
    (Route::Complete, &[
        "POST /api/v1/write", "POST /loki/api/v1/push", "POST /api/v2/alerts", "POST /heartbeat/{name}",
        "POST /api/v1/receivers/{name}/test", "POST /-/reload", "GET,POST,DELETE /auth/session", "POST /auth/ticket",
        "POST /auth/password", "POST /auth/invitation", "POST /auth/oidc", "POST /auth/oidc/session",
    ]),
    // The responding aggregator, and what needs no data.
    (Route::Complete, &[
        "GET /", "GET /-/healthy", "GET /-/ready", "GET /ready", "GET /api/openapi.json", "GET /auth/methods",
        "GET /api/v1/notify-windows", "GET /api/v1/alertmanagers", "GET /api/v1/status/buildinfo",
        "GET /api/v1/status/config", "GET /api/v1/status/flags", "GET /api/v1/status/runtimeinfo",
        "GET /api/v2/receivers", "GET /api/v2/status", "GET /loki/api/v1/status/buildinfo",
        "GET,POST /api/v1/format_query", "GET,POST /api/v1/parse_query", "GET,POST /api/v1/query_exemplars",
        "GET,POST /loki/api/v1/format_query",
    ]),
];

impl Route {
    /// `None` for the files of the web dashboard, and for what does not exist.
    pub(super) fn of(method: &Method, path: &str) -> Option<Route> {
        let path = path.strip_prefix("/prometheus").or(path.strip_prefix("/alertmanager")).unwrap_or(path);
        let is_match = |row: &&str| {
            let (methods, pattern) = row.split_once(' ').unwrap_or_default();
            methods.split(',').any(|it| it == method.as_str()) && fits(pattern, path)
        };
        ROUTES.iter().find(|(_, rows)| rows.iter().any(is_match)).map(|(route, _)| *route)
    }

    /// Whether another shard's leader may pass it on.
    pub(super) fn is_forwarded(self) -> bool {
        use Route::{Explain, Index, List, Lookup, LookupByHost, Query, SlowLookup};
        matches!(self, List(_) | Lookup | SlowLookup | LookupByHost | Explain | Query(_) | Index(_))
    }
}

fn fits(pattern: &str, path: &str) -> bool {
    // A rule's ID has slashes.
    if let Some(prefix) = pattern.strip_suffix("{rule_id}") {
        return path.starts_with(prefix);
    }
    let mut segments = path.split('/');
    let is_next = |wanted: &str| segments.next().is_some_and(|it| it == wanted || wanted.starts_with('{'));
    pattern.split('/').all(is_next) && segments.next().is_none()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_route_has_one_row_that_no_other_hides() {
        let mut rows = BTreeSet::new();
        for (route, row) in ROUTES.iter().flat_map(|(route, rows)| rows.iter().map(move |row| (route, row))) {
            let (methods, path) = row.split_once(' ').unwrap();
            for method in methods.split(',') {
                assert_eq!(Route::of(&method.parse().unwrap(), path), Some(*route), "{row}");
                assert!(rows.insert((method.to_lowercase(), path.to_owned())), "{row}");
            }
        }
        let document = crate::rest::openapi::whole().unwrap();
        let served = document["paths"].as_object().unwrap().iter().flat_map(|(path, methods)| {
            methods.as_object().unwrap().keys().map(move |method| (method.clone(), path.clone()))
        });
        let served: BTreeSet<_> = served.collect();
        let different: Vec<_> = served.symmetric_difference(&rows).collect();
        assert!(different.is_empty(), "say in `ROUTES` what these do in a sharded fleet: {different:?}");
    }

    #[test]
    fn aliases_and_parameters_match() {
        let of = |path| Route::of(&Method::GET, path);
        assert_eq!(of("/prometheus/api/v1/targets"), Some(Route::List(List::Targets)));
        assert_eq!(of("/api/v1/alert-rules/a/b"), Some(Route::OwnShard("rule states")));
        assert_eq!([of("/api/v1/nodes/n1"), of("/api/v1/nodes/n1/other")], [Some(Route::Lookup), None]);
    }
}
