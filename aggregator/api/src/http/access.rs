//! The authorization table. Denies by default; the first matching row wins.
//!
//! In a pattern, `*` matches one path segment and a trailing `**` matches one or more. Rows for Prometheus' paths also
//! apply under `/prometheus`.

use axum::http::Method;
use quorate_common::model::identity::Role;
use quorate_identity::api_token::rank;

/// The minimum privilege that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredAccess {
    /// No authentication: the response is public.
    Nobody,
    /// This role or a higher one.
    Role(Role),
}

/// Why a request is denied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// No row matches the path.
    #[error("path not found")]
    Path,
    /// Rows match the path, but not the method.
    #[error("method not allowed for this path")]
    Method,
    /// The caller's role is too low.
    #[error("permission denied for role {has}: requires {least}")]
    Role {
        /// The caller's role.
        has: Role,
        /// The required role.
        least: Role,
    },
}

const GET: &[Method] = &[Method::GET, Method::HEAD];
const ASK: &[Method] = &[Method::GET, Method::HEAD, Method::POST];
const POST: &[Method] = &[Method::POST];
const PUT: &[Method] = &[Method::PUT];
const DELETE: &[Method] = &[Method::DELETE];
const CHANGE: &[Method] = &[Method::POST, Method::PUT, Method::PATCH, Method::DELETE];
const ANY: &[Method] = &[Method::GET, Method::HEAD, Method::POST, Method::PUT, Method::PATCH, Method::DELETE];

const UNAUTHENTICATED: RequiredAccess = RequiredAccess::Nobody;
const VIEWER: RequiredAccess = RequiredAccess::Role(Role::Viewer);
const OPERATOR: RequiredAccess = RequiredAccess::Role(Role::Operator);
const ADMIN: RequiredAccess = RequiredAccess::Role(Role::Admin);

/// Allowed methods and paths, with the privilege each needs.
const ROWS: &[(&[Method], &str, RequiredAccess)] = &[
    (GET, "/-/healthy", UNAUTHENTICATED),
    (GET, "/-/ready", UNAUTHENTICATED),
    (GET, "/page", UNAUTHENTICATED),
    (GET, "/page/*", UNAUTHENTICATED),
    // The login link in the body is the credential.
    (POST, "/auth/session", UNAUTHENTICATED),
    // So are the password, the invitation and the provider's code.
    (GET, "/auth/methods", UNAUTHENTICATED),
    (POST, "/auth/password", UNAUTHENTICATED),
    (POST, "/auth/invitation", UNAUTHENTICATED),
    (POST, "/auth/oidc", UNAUTHENTICATED),
    (POST, "/auth/oidc/session", UNAUTHENTICATED),
    // Not found unless the status page is on.
    (GET, "/public", UNAUTHENTICATED),
    (GET, "/public/", UNAUTHENTICATED),
    (GET, "/public/**", UNAUTHENTICATED),
    // The handler verifies the heartbeat token.
    (ANY, "/heartbeat/*", UNAUTHENTICATED),
    (GET, "/auth/session", VIEWER),
    (DELETE, "/auth/session", VIEWER),
    (POST, "/auth/ticket", VIEWER),
    (PUT, "/auth/password", VIEWER),
    // Admin rows must precede the broader patterns below.
    (&[Method::POST, Method::PUT], "/-/reload", ADMIN),
    (ANY, "/api/v1/admin/**", ADMIN),
    (ANY, "/api/v1/audit", ADMIN),
    (ANY, "/api/v1/audit/**", ADMIN),
    (ANY, "/api/v1/tokens", ADMIN),
    (ANY, "/api/v1/tokens/**", ADMIN),
    (ANY, "/api/v1/users", ADMIN),
    (ANY, "/api/v1/users/**", ADMIN),
    (ANY, "/api/v1/backup", ADMIN),
    (&[Method::PATCH, Method::DELETE], "/api/v1/nodes/*", ADMIN),
    (CHANGE, "/api/v1/receivers/*", ADMIN),
    (CHANGE, "/api/v1/routes/*", ADMIN),
    (CHANGE, "/api/v1/status-page", ADMIN),
    (GET, "/api/v1/settings", OPERATOR),
    // Read-only queries, which may be POSTed when they are long.
    (ASK, "/api/v1/query", VIEWER),
    (ASK, "/api/v1/query_range", VIEWER),
    (ASK, "/api/v1/query_exemplars", VIEWER),
    (ASK, "/api/v1/format_query", VIEWER),
    (ASK, "/api/v1/parse_query", VIEWER),
    (ASK, "/api/v1/labels", VIEWER),
    (ASK, "/api/v1/series", VIEWER),
    (POST, "/api/v1/rollout-plan", VIEWER),
    (GET, "/api/v1/**", VIEWER),
    (GET, "/prometheus/**", VIEWER),
    // Samples, acknowledgements, silences, maintenance, test notifications.
    (CHANGE, "/api/v1/**", OPERATOR),
    (GET, "/api/v2/**", VIEWER),
    (CHANGE, "/api/v2/**", OPERATOR),
    (GET, "/alertmanager/api/v2/**", VIEWER),
    (CHANGE, "/alertmanager/api/v2/**", OPERATOR),
    (ASK, "/loki/api/v1/query", VIEWER),
    (ASK, "/loki/api/v1/query_range", VIEWER),
    (ASK, "/loki/api/v1/format_query", VIEWER),
    (ASK, "/loki/api/v1/label", VIEWER),
    (ASK, "/loki/api/v1/labels", VIEWER),
    (ASK, "/loki/api/v1/label/*/values", VIEWER),
    (ASK, "/loki/api/v1/series", VIEWER),
    (ASK, "/loki/api/v1/index/*", VIEWER),
    (ASK, "/loki/api/v1/patterns", VIEWER),
    (ASK, "/loki/api/v1/detected_labels", VIEWER),
    (ASK, "/loki/api/v1/detected_fields", VIEWER),
    (ASK, "/loki/api/v1/detected_field/*/values", VIEWER),
    (GET, "/loki/api/v1/**", VIEWER),
    (CHANGE, "/loki/api/v1/**", OPERATOR),
    (GET, "/federate", VIEWER),
    (GET, "/metrics", VIEWER),
    // Without any credential, these two give a bare status.
    (GET, "/health", VIEWER),
    (GET, "/ready", VIEWER),
    (GET, "/status", VIEWER),
    (GET, "/api/openapi.json", VIEWER),
    (GET, "/", VIEWER),
    (GET, "/ws", VIEWER),
];

/// GET-only paths that return 405 regardless of role: Grafana retries with GET after 405, but not after 403.
const READ_ONLY: &[&str] = &[
    "/api/v1/label/*/values",
    "/api/v1/metadata",
    "/api/v1/scrape_pools",
    "/api/v1/targets",
    "/api/v1/targets/metadata",
    "/api/v1/rules",
    "/api/v1/alertmanagers",
    "/api/v1/status/*",
];

/// Returns the privilege needed for a method and path.
pub fn least(method: &Method, path: &str) -> Result<RequiredAccess, Denied> {
    let path = path.strip_prefix("/prometheus").filter(|rest| is_prometheus_path(rest)).unwrap_or(path);

    // A visitor who mistypes an address is not asked for a token.
    let path = path.strip_suffix('/').filter(|rest| rest.starts_with("/public/")).unwrap_or(path);
    if !GET.contains(method) && READ_ONLY.iter().any(|pattern| fits(pattern, path)) {
        return Err(Denied::Method);
    }

    let mut denied = Denied::Path;
    for (methods, _, least) in ROWS.iter().filter(|(_, pattern, _)| fits(pattern, path)) {
        if methods.contains(method) {
            return Ok(*least);
        }
        denied = Denied::Method;
    }
    Err(denied)
}

fn is_prometheus_path(path: &str) -> bool {
    path.starts_with("/api/v1/") || matches!(path, "/" | "/-/reload" | "/federate" | "/metrics")
}

/// Checks that role `has` satisfies `least`.
pub fn check(has: Role, least: RequiredAccess) -> Result<(), Denied> {
    match least {
        RequiredAccess::Role(least) if rank(has) < rank(least) => Err(Denied::Role { has, least }),
        _ => Ok(()),
    }
}

/// Wildcards never match an empty, `.` or `..` segment.
fn fits(pattern: &str, path: &str) -> bool {
    if pattern == path {
        return true;
    }

    let mut parts = path.split('/');
    for wanted in pattern.split('/') {
        if wanted == "**" {
            return parts.clone().next().is_some() && parts.all(is_plain);
        }
        match parts.next() {
            Some(part) if part == wanted || (wanted == "*" && is_plain(part)) => {}
            _ => return false,
        }
    }
    parts.next().is_none()
}

fn is_plain(part: &str) -> bool {
    !matches!(part, "" | "." | "..")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rest::openapi;
    use std::collections::BTreeSet;

    fn check_row(method: &Method, path: &str, expect: Result<RequiredAccess, Denied>) {
        assert_eq!(least(method, path), expect, "{method} {path}");
    }

    #[test]
    fn maps_paths_to_required_roles() {
        for (path, expect) in [
            ("/-/healthy", Ok(UNAUTHENTICATED)),
            ("/api/v1/query", Ok(VIEWER)),
            ("/prometheus/api/v1/query_range", Ok(VIEWER)),
            ("/api/v1/label/job/values", Ok(VIEWER)),
            ("/metrics", Ok(VIEWER)),
            ("/api/v1/audit", Ok(ADMIN)),
            ("/api/v1/tokens/17", Ok(ADMIN)),
            ("/api/v1/users", Ok(ADMIN)),
            ("/api/v1/admin/tsdb/snapshot", Ok(ADMIN)),
            ("/api/v1", Err(Denied::Path)),
            ("/api/v1/", Err(Denied::Path)),
            ("/api/v1//audit", Err(Denied::Path)),
            ("/assets/../api/v1/audit", Err(Denied::Path)),
            ("/debug/pprof", Err(Denied::Path)),
            ("//", Err(Denied::Path)),
        ] {
            check_row(&Method::GET, path, expect);
        }
        for (path, expect) in [
            ("/-/healthy", Err(Denied::Method)),
            ("/prometheus/api/v1/metadata", Err(Denied::Method)),
            ("/prometheus/auth/session", Err(Denied::Method)),
            ("/prometheus/api/v1/admin/tsdb/snapshot", Ok(ADMIN)),
            ("/auth/session", Ok(UNAUTHENTICATED)),
            ("/auth/ticket", Ok(VIEWER)),
            ("/api/v1/query", Ok(VIEWER)),
            ("/api/v1/write", Ok(OPERATOR)),
            ("/api/v2/alerts", Ok(OPERATOR)),
            ("/loki/api/v1/query_range", Ok(VIEWER)),
            ("/loki/api/v1/push", Ok(OPERATOR)),
            ("/alertmanager/api/v2/silences", Ok(OPERATOR)),
            ("/prometheus/api/v1/write", Ok(OPERATOR)),
            ("/api/v1/nodes/n1/maintenance", Ok(OPERATOR)),
            ("/api/v1/tokens", Ok(ADMIN)),
            ("/-/reload", Ok(ADMIN)),
            ("/prometheus/-/reload", Ok(ADMIN)),
        ] {
            check_row(&Method::POST, path, expect);
        }
        check_row(&Method::PUT, "/prometheus/-/reload", Ok(ADMIN));
        check_row(&Method::DELETE, "/api/v1/nodes/n1", Ok(ADMIN));
        check_row(&Method::OPTIONS, "/api/v1/query", Err(Denied::Method));
        check_row(&Method::TRACE, "/metrics", Err(Denied::Method));
    }

    /// Paths missing from the OpenAPI document: web pages, and reserved paths without a handler.
    const UNDOCUMENTED: [&str; 5] = ["/page", "/public", "/public/", "/api/v1/audit", "/api/v1/backup"];

    #[test]
    fn access_table_matches_openapi_document() {
        let document = openapi::whole().unwrap();
        let paths = document["paths"].as_object().unwrap();
        let rows = ROWS.iter().map(|(_, path, _)| *path).filter(|path| !path.contains('*'));
        let undocumented: BTreeSet<&str> = rows.filter(|path| !paths.contains_key(*path)).collect();
        assert_eq!(undocumented, BTreeSet::from(UNDOCUMENTED));
        for (path, methods) in paths {
            for method in methods.as_object().unwrap().keys() {
                let method: Method = method.to_uppercase().parse().unwrap();
                assert!(least(&method, path).is_ok(), "no role may {method} {path}");
            }
        }
    }

    #[test]
    fn higher_roles_include_lower_roles() {
        let may = |has, least| check(has, least).is_ok();
        assert!(may(Role::Admin, VIEWER) && may(Role::Viewer, VIEWER) && may(Role::Operator, OPERATOR));
        assert!(!may(Role::Viewer, OPERATOR) && !may(Role::Operator, ADMIN) && !may(Role::Agent, VIEWER));
    }
}
