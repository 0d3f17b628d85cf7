//! The endpoints of Prometheus that Quorate does not have, and what to use instead.

/// Paths and their advice. A path that ends with `/` stands for all below it.
const ENDPOINTS: &[(&[&str], &str)] = &[
    (&["/api/v1/read"], "read samples with /api/v1/query or /federate, or send them with [export.samples]"),
    (&["/api/v1/otlp/v1/metrics"], "send OTLP to an agent's [receiver]"),
    (&["/api/v1/admin/tsdb/snapshot"], "run `quorate backup`"),
    (
        &["/api/v1/admin/tsdb/delete_series", "/api/v1/admin/tsdb/clean_tombstones"],
        "samples are deleted only by retention and the size limit",
    ),
    (&["/api/v1/status/tsdb/blocks"], "see /api/v1/status/tsdb"),
    (&["/api/v1/status/walreplay"], "/-/ready answers once storage is open"),
    (&["/api/v1/status/self_metrics", "/debug/pprof/"], "see /metrics"),
    (&["/api/v1/notifications", "/api/v1/notifications/live"], "see /health and /api/v1/alerts"),
    (&["/api/v1/targets/relabel_steps"], "/api/v1/targets has the labels before and after relabelling"),
    (&["/api/v1/search/"], "use /api/v1/labels and /api/v1/label/NAME/values"),
    (&["/api/v1/features", "/api/v1/openapi.yaml"], "see /api/openapi.json"),
    (&["/-/quit"], "stop the service, or send it SIGTERM"),
];

/// The error message for such an endpoint, at the root or under the prefix.
pub(crate) fn message(path: &str) -> Option<String> {
    let path = path.strip_prefix("/prometheus").unwrap_or(path);
    for (endpoints, advice) in ENDPOINTS {
        if let Some(endpoint) = endpoints.iter().find(|endpoint| covers(endpoint, path)) {
            return Some(format!("Quorate does not support Prometheus' {endpoint}: {advice}"));
        }
    }
    None
}

fn covers(endpoint: &str, path: &str) -> bool {
    if endpoint.ends_with('/') { path.starts_with(endpoint) } else { path == endpoint }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hides_no_route() {
        let document = crate::rest::openapi::whole().unwrap();
        for path in document["paths"].as_object().unwrap().keys() {
            assert_eq!(message(path), None, "{path}");
        }
    }
}
