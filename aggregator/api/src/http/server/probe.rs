//! Liveness and readiness probes. They reveal nothing, so they skip the host check: load balancers send no `Host`, or
//! an arbitrary one.

use axum::extract::Request;
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse, Response};

/// Answers the request if it is a probe.
pub(super) fn answer(method: &Method, path: &str, is_stopping: bool) -> Option<Response> {
    if !matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS) {
        return None;
    }

    // Clients of the Prometheus and Alertmanager APIs probe below their base URL.
    let alias = ["/prometheus/-/", "/alertmanager/-/", "/-/"].iter().find_map(|base| path.strip_prefix(base));

    // `OPTIONS /` is HAProxy's default HTTP check.
    let is_default_check = method == Method::OPTIONS && matches!(path, "/" | "*");
    let is_ready_check = is_default_check || is_stopping && path == "/ready";
    match alias.or(is_ready_check.then_some("ready"))? {
        "healthy" => Some("healthy\n".into_response()),
        "ready" if is_stopping => Some((StatusCode::SERVICE_UNAVAILABLE, "stopping\n").into_response()),
        // The port is only bound once storage is open.
        "ready" => Some("ready\n".into_response()),
        _ => None,
    }
}

/// Whether the path is a health endpoint of the REST API. It skips the host check too.
pub(super) fn is_health(path: &str) -> bool {
    matches!(path, "/health" | "/ready")
}

/// Whether the request asks such an endpoint for its bare status. One with any credential is authenticated as usual.
pub(super) fn is_anonymous(request: &Request) -> bool {
    is_health(request.uri().path())
        && matches!(*request.method(), Method::GET | Method::HEAD)
        && !request.headers().contains_key(header::AUTHORIZATION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_readiness_fails_during_shutdown() {
        let status = |method, path| answer(&method, path, true).map(|response| response.status().as_u16());
        assert_eq!(status(Method::GET, "/-/healthy"), Some(200));
        assert_eq!(status(Method::HEAD, "/prometheus/-/ready"), Some(503));
        assert_eq!(status(Method::OPTIONS, "/"), Some(503));
        assert_eq!(status(Method::GET, "/ready"), Some(503));
        for (method, path) in [(Method::GET, "/"), (Method::POST, "/-/ready"), (Method::GET, "/-/reload")] {
            assert_eq!(status(method, path), None);
        }
    }
}
