//! Heartbeats of jobs. Their token is valid for one check and for nothing else, because it sits in a crontab.

use super::error_schemas::{CommonErrors, MutationErrors};
use super::extract::{Path, Query};
use super::service::{ServiceChecks, refused};
use crate::http::envelope::{Failure, FailureKind, Success};
use axum::Extension;
use axum::body::Bytes;
use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use quorate_checks::JobRun;
use quorate_identity::auth_cache::Principal;
use serde::{Deserialize, Serialize};

/// How a job ended.
#[derive(Debug, Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct HeartbeatParams {
    /// `success` (the default) or `failure`.
    status: Option<String>,
    /// The job's exit code. Any but 0 is a failure.
    exit_code: Option<i32>,
    /// Part of the reason if the job failed. Default: the request body.
    message: Option<String>,
}

/// A new heartbeat token.
#[derive(Serialize, utoipa::ToSchema)]
pub(crate) struct HeartbeatToken {
    /// Returned only once.
    token: String,
    /// The URL to POST heartbeats to.
    url: String,
}

/// Records a run of a job. Takes the check's heartbeat token as the bearer token, and no API token.
#[utoipa::path(post, path = "/heartbeat/{name}", tag = "services", operation_id = "send_heartbeat",
    params(("name" = String, Path, description = "Check name"), HeartbeatParams),
    responses((status = 200, body = Success<Option<String>>), CommonErrors))]
pub(crate) async fn send(
    checks: ServiceChecks,
    Path(name): Path,
    headers: HeaderMap,
    params: Result<Query<HeartbeatParams>, Failure>,
    body: Bytes,
) -> Result<Success<Option<String>>, Failure> {
    let credential = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok()?.split_once(' '));
    let token =
        credential.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")).map(|(_, it)| it.trim());
    let is_valid = |checks: &&quorate_checks::Checks| token.is_some_and(|it| checks.accepts_token(&name, it));
    let Some(checks) = checks.handler().ok().map(|handler| &handler.checks).filter(is_valid) else {
        let text = "unknown check or wrong heartbeat token: compare the name with `quorate services`, and send the token \
             as a bearer token. `quorate services token NAME` replaces it with a new one";
        return Err(Failure::new(FailureKind::Unauthorized, text));
    };
    let Query(HeartbeatParams { status, exit_code, message }) = params?;
    let has_failed = match status.as_deref() {
        None | Some("success") => false,
        Some("failure") => true,
        Some(_) => return Err(Failure::bad("parameter `status`: expected `success` or `failure`")),
    };
    let message = message.unwrap_or_else(|| String::from_utf8_lossy(&body).into_owned());
    checks.heartbeat(&name, &JobRun::new(has_failed, exit_code, &message)).await.map_err(refused)?;
    Ok(Success::of(None))
}

/// Creates the token that can send one check's heartbeats, and revokes the previous one.
#[utoipa::path(post, path = "/api/v1/checks/{name}/token", tag = "services", operation_id = "create_heartbeat_token",
    params(("name" = String, Path, description = "Check name")),
    responses((status = 200, body = Success<HeartbeatToken>), CommonErrors, MutationErrors))]
pub(crate) async fn create_token(
    checks: ServiceChecks,
    Path(name): Path,
    Extension(caller): Extension<Principal>,
) -> Result<Success<HeartbeatToken>, Failure> {
    let handler = checks.handler()?;
    let token = handler.checks.create_token(&caller.name, &name).await.map_err(refused)?;
    Ok(Success::of(HeartbeatToken { token, url: handler.heartbeat_url(&name) }))
}
