//! Service endpoints: the state of services, and the checks that are defined on the aggregator.

use super::cluster::NoParams;
use super::error_schemas::{CommonErrors, LookupErrors, MutationErrors};
use super::extract::{Body, Path, Query};
use crate::dto::service::{EndpointRecord, ServiceRecord};
use crate::grpc::check::CheckHandler;
use crate::http::envelope::{Failure, FailureKind, Success};
use axum::Extension;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use quorate_checks::{CheckError, Definition, Service};
use quorate_common::error::chain;
use quorate_identity::auth_cache::Principal;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

/// The checks, which reach the routes as a request extension. A router without it has no services.
pub(crate) struct ServiceChecks(Option<CheckHandler>);

impl<S: Send + Sync> FromRequestParts<S> for ServiceChecks {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<ServiceChecks, Infallible> {
        Ok(ServiceChecks(parts.extensions.get().cloned()))
    }
}

impl ServiceChecks {
    /// The current state of all services.
    pub(crate) fn services(&self) -> Arc<[Service]> {
        self.0.as_ref().map(|handler| handler.checks.services()).unwrap_or_default()
    }

    fn has_url_credentials(&self, name: &str) -> bool {
        self.0.as_ref().is_some_and(|handler| handler.checks.has_url_credentials(name))
    }

    pub(super) fn handler(&self) -> Result<&CheckHandler, Failure> {
        self.0.as_ref().ok_or_else(|| Failure::new(FailureKind::NotFound, "this server runs no checks"))
    }
}

/// A service with its results and history.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct ServiceDetail {
    #[serde(flatten)]
    service: ServiceRecord,
    /// The last result of each endpoint at each location.
    results: Vec<EndpointRecord>,
    /// The length of a step of `history`.
    step_seconds: u64,
    /// The mean response time per step, oldest first. Steps without a response are left out.
    history: Vec<ResponseTime>,
}

/// The mean response time of one step.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct ResponseTime {
    timestamp: String,
    seconds: f64,
}

/// A check that is defined on the aggregator.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct CheckRecord {
    name: String,
    /// `config` or `api`.
    origin: &'static str,
    /// The keys of a `[[check]]` section. Secrets are redacted.
    definition: BTreeMap<String, Value>,
    /// True if a URL is shown without its user name, password or secret query values; absent otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    url_credentials: Option<bool>,
}

/// A check. It takes all keys of a `[[check]]` section, except those that name files.
#[derive(utoipa::ToSchema)]
#[allow(dead_code, reason = "only read by the OpenAPI macros")]
pub(crate) struct CheckRequest {
    name: String,
    url: Option<String>,
    urls: Option<Vec<String>>,
    /// Such as `30s`.
    interval: Option<String>,
}

/// The parameters of a service's details.
#[derive(Debug, Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct DetailParams {
    /// How far back the history goes, in seconds. Default: 3600.
    history: Option<u64>,
}

/// Lists services with their status and uptime.
#[utoipa::path(get, path = "/api/v1/services", tag = "services", operation_id = "list_services",
    responses((status = 200, body = Success<Vec<ServiceRecord>>), CommonErrors))]
pub(crate) async fn list(
    checks: ServiceChecks,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Vec<ServiceRecord>>, Failure> {
    let Some(handler) = checks.0 else { return Ok(Success::of(Vec::new())) };
    let (all, warning) = handler.list(None).await.map_err(refused)?;
    let records = all.iter().map(|(service, uptime)| ServiceRecord::new(service, *uptime)).collect();
    Ok(Success { warnings: Vec::from_iter(warning), ..Success::of(records) })
}

/// Gets a service with its results and response-time history.
#[utoipa::path(get, path = "/api/v1/services/{name}", tag = "services", operation_id = "get_service",
    params(("name" = String, Path, description = "Service name"), DetailParams),
    responses((status = 200, body = Success<ServiceDetail>), CommonErrors, LookupErrors))]
pub(crate) async fn get(
    checks: ServiceChecks,
    Path(name): Path,
    Query(DetailParams { history }): Query<DetailParams>,
) -> Result<Success<ServiceDetail>, Failure> {
    let found = checks.handler()?.get(&name, history.map(Duration::from_secs)).await;
    let (service, uptime, history, warning) = found.map_err(refused)?;
    let points = history.points.iter();
    let detail = ServiceDetail {
        service: ServiceRecord::new(&service, uptime),
        results: service.results.iter().map(EndpointRecord::from).collect(),
        step_seconds: history.step.as_secs(),
        history: points.map(|&(at, seconds)| ResponseTime { timestamp: at.to_string(), seconds }).collect(),
    };
    Ok(Success { warnings: Vec::from_iter(warning), ..Success::of(detail) })
}

/// Lists the checks that are defined on the aggregator.
#[utoipa::path(get, path = "/api/v1/checks", tag = "services",
    responses((status = 200, body = Success<Vec<CheckRecord>>), CommonErrors))]
pub(crate) async fn list_checks(
    checks: ServiceChecks,
    Query(NoParams {}): Query<NoParams>,
) -> Result<Success<Vec<CheckRecord>>, Failure> {
    let all = checks.0.iter().flat_map(|it| it.checks.definitions());
    let redacted: BTreeSet<String> =
        checks.0.iter().flat_map(|it| it.checks.with_url_credentials()).collect();
    Ok(Success::of(all.map(|definition| record(definition, |name| redacted.contains(name))).collect()))
}

/// Creates a check. It starts at once and persists across restarts.
#[utoipa::path(post, path = "/api/v1/checks", tag = "services", request_body = CheckRequest,
    responses((status = 200, body = Success<CheckRecord>), CommonErrors, MutationErrors))]
pub(crate) async fn create_check(
    checks: ServiceChecks,
    Extension(caller): Extension<Principal>,
    Body(keys): Body<Map<String, Value>>,
) -> Result<Success<CheckRecord>, Failure> {
    let stored = checks.handler()?.checks.put(&caller.name, keys, true).await;
    Ok(Success::of(record(stored.map_err(refused)?, |name| checks.has_url_credentials(name))))
}

/// Creates or replaces a check. The placeholder `<secret>` keeps a secret, unless the destination changes.
#[utoipa::path(put, path = "/api/v1/checks/{name}", tag = "services", request_body = CheckRequest,
    params(("name" = String, Path, description = "Check name")),
    responses((status = 200, body = Success<CheckRecord>), CommonErrors, MutationErrors))]
pub(crate) async fn put_check(
    checks: ServiceChecks,
    Path(name): Path,
    Extension(caller): Extension<Principal>,
    Body(mut keys): Body<Map<String, Value>>,
) -> Result<Success<CheckRecord>, Failure> {
    if *keys.entry("name").or_insert_with(|| name.as_str().into()) != *name {
        return Err(Failure::bad(
            "`name` differs from the path: to rename a check, add it and delete the old one",
        ));
    }
    let stored = checks.handler()?.checks.put(&caller.name, keys, false).await;
    Ok(Success::of(record(stored.map_err(refused)?, |name| checks.has_url_credentials(name))))
}

/// Deletes a check that was created through the API.
#[utoipa::path(delete, path = "/api/v1/checks/{name}", tag = "services",
    params(("name" = String, Path, description = "Check name")),
    responses((status = 200, body = Success<Option<String>>), CommonErrors, MutationErrors))]
pub(crate) async fn delete_check(
    checks: ServiceChecks,
    Path(name): Path,
    Extension(caller): Extension<Principal>,
) -> Result<Success<Option<String>>, Failure> {
    checks.handler()?.checks.delete(&caller.name, &name).await.map_err(refused)?;
    Ok(Success::of(None))
}

fn record(
    Definition { name, origin, keys }: Definition,
    has_url_credentials: impl Fn(&str) -> bool,
) -> CheckRecord {
    let url_credentials = has_url_credentials(&name).then_some(true);
    CheckRecord { name, origin: origin.as_str(), definition: keys.into_iter().collect(), url_credentials }
}

pub(super) fn refused(error: CheckError) -> Failure {
    Failure::new(error.kind().into(), chain(&error))
}
