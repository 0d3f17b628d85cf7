//! The aggregator's own health, with a cluster summary. Only the former determines the HTTP status.

use super::Rest;
use super::cluster::{ClusterHealth, NoParams};
use super::error_schemas::{CommonErrors, UnavailableErrors};
use super::extract::Query;
use super::service::ServiceChecks;
use crate::grpc::diagnostic::LeaseSource;
use crate::http::envelope::{Failure, FailureKind};
use crate::live::DATABASE_LOST;
use axum::extract::{FromRequestParts, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use quorate_checks::Service;
use quorate_identity::auth_cache::Principal;
use quorate_notify::self_check::SelfCheck;
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

/// A snapshot older than this means that health evaluation has stalled.
const SNAPSHOT_AGE_MAX: Duration = Duration::from_secs(5);

/// The inputs of health that are request extensions.
pub(crate) struct HealthSources {
    /// `None` without PostgreSQL.
    lease: Option<LeaseSource>,
    self_check: Option<Arc<SelfCheck>>,
}

impl<S: Send + Sync> FromRequestParts<S> for HealthSources {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<HealthSources, Infallible> {
        let lease = parts.extensions.get::<Option<LeaseSource>>().cloned().flatten();
        Ok(HealthSources { lease, self_check: parts.extensions.get::<Arc<SelfCheck>>().cloned() })
    }
}

/// Summary of a cluster.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct ClusterShort {
    /// `healthy`, `degraded`, `unhealthy` or `unknown`.
    pub status: &'static str,
    /// Quorum status, as in `/api/v1/clusters`.
    pub quorum_status: &'static str,
    /// Members that respond.
    pub healthy_nodes: u32,
    /// Declared members.
    pub total_nodes: u32,
}

/// The aggregator's health. Not wrapped in the envelope: `status` is the health status.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct Health {
    /// `healthy` or `unhealthy`.
    pub status: &'static str,
    /// Reasons why the aggregator is unhealthy.
    pub reasons: Vec<String>,
    /// The version of the aggregator.
    pub version: &'static str,
    /// Seconds since it started.
    pub uptime_seconds: f64,
    /// Status of each checked service: `UP`, `DEGRADED`, `DOWN`, `PARTIAL` or `UNKNOWN`.
    pub services: BTreeMap<String, String>,
    /// Clusters, by name.
    pub cluster: BTreeMap<String, ClusterShort>,
    /// Time of the response.
    pub timestamp: String,
}

impl Health {
    /// Returns the current health.
    pub(crate) fn of(rest: &Rest, services: &[Service], sources: &HealthSources) -> Health {
        let now = rest.clock.now();
        let reasons = reasons(rest, sources);

        let short = |it: ClusterHealth| ClusterShort {
            status: it.status,
            quorum_status: it.quorum_status,
            healthy_nodes: it.healthy_nodes,
            total_nodes: it.total_nodes,
        };

        Health {
            status: outcome(&reasons).1,
            reasons,
            version: env!("CARGO_PKG_VERSION"),
            uptime_seconds: now.boot.since(rest.started).as_secs_f64(),
            services: services.iter().map(|it| (it.name.clone(), it.status.to_string())).collect(),
            cluster: ClusterHealth::all(rest).into_iter().map(|it| (it.name.clone(), short(it))).collect(),
            timestamp: now.wall.to_string(),
        }
    }

    /// The corresponding HTTP status.
    pub(crate) fn code(&self) -> StatusCode {
        outcome(&self.reasons).0
    }
}

fn outcome(reasons: &[String]) -> (StatusCode, &'static str) {
    match reasons {
        [] => (StatusCode::OK, "healthy"),
        _ => (StatusCode::SERVICE_UNAVAILABLE, "unhealthy"),
    }
}

/// Reads only state in memory, at a cost that does not depend on the fleet's size.
fn reasons(rest: &Rest, sources: &HealthSources) -> Vec<String> {
    let snapshot = rest.snapshot();
    let age = rest.clock.now().wall.0.saturating_sub(snapshot.at.0);
    let evaluated = match (snapshot.revision, u128::try_from(age).unwrap_or(0)) {
        (0, _) => Some("health has not been evaluated yet".to_owned()),
        (_, age) if age > SNAPSHOT_AGE_MAX.as_nanos() => Some(format!("no evaluation since {}", snapshot.at)),
        _ => None,
    };

    let failing = rest.commits.borrow().is_failing;
    let lease = sources.lease.as_ref();
    evaluated
        .into_iter()
        .chain(failing.then(|| "received samples cannot be written to disk".to_owned()))
        .chain(lease.filter(|lease| !lease().is_held).map(|_| DATABASE_LOST.to_owned()))
        .chain(sources.self_check.iter().flat_map(|check| check.reasons()))
        .collect()
}

/// Readiness probe. Returns `ready` once node health has been evaluated. Needs no token.
#[utoipa::path(get, path = "/ready", tag = "health",
    responses((status = 200, body = String, content_type = "text/plain"), CommonErrors, UnavailableErrors))]
pub(crate) async fn ready(
    State(rest): State<Rest>,
    Query(NoParams {}): Query<NoParams>,
) -> Result<&'static str, Failure> {
    if rest.snapshot().revision == 0 {
        return Err(Failure::new(FailureKind::Unavailable, "health has not been evaluated yet"));
    }
    Ok("ready\n")
}

/// Gets the aggregator's own health.
///
/// Without an `Authorization` header, the response has only `status`.
#[utoipa::path(get, path = "/health", tag = "health", operation_id = "get_health", responses(
    (status = 200, body = Health, description = "Healthy"),
    (status = 503, body = Health, description = "Unhealthy; see `reasons`"), CommonErrors))]
pub(crate) async fn get(
    State(rest): State<Rest>,
    sources: HealthSources,
    checks: ServiceChecks,
    caller: Option<Extension<Principal>>,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Response, Failure> {
    if caller.is_none() {
        let (code, status) = outcome(&reasons(&rest, &sources));
        return Ok((code, Json(json!({"status": status}))).into_response());
    }
    let health = Health::of(&rest, &checks.services(), &sources);
    Ok((health.code(), Json(health)).into_response())
}
