//! Heartbeats of jobs. Their token is valid for one check and for nothing else, because it sits in a crontab.

mod outcome;

use super::error_schemas::{CommonErrors, MutationErrors};
use super::extract::{Path, Query};
use super::service::{ServiceChecks, refused};
use crate::http::envelope::{Failure, FailureKind, Success};
use axum::Extension;
use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::{AUTHORIZATION, CONTENT_ENCODING, CONTENT_TYPE};
use http_body_util::BodyExt;
use outcome::{Outcome, Payload};
use quorate_identity::auth_cache::Principal;
use serde::{Deserialize, Serialize};

/// How much of a body is searched for the outcome.
const BODY_BYTES_MAX: usize = 256 * 1024;
/// How much of the end of a longer body is searched for appended fields.
const END_BYTES_MAX: usize = 4 * 1024;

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
///
/// The body can have any size. If it is a form or a JSON object, it can have the same fields as the URL.
#[utoipa::path(post, path = "/heartbeat/{name}", tag = "services", operation_id = "send_heartbeat",
    params(("name" = String, Path, description = "Check name"), HeartbeatParams),
    responses((status = 200, body = Success<Option<String>>), CommonErrors))]
pub(crate) async fn send(
    checks: ServiceChecks,
    Path(name): Path,
    headers: HeaderMap,
    params: Result<Query<HeartbeatParams>, Failure>,
    body: Body,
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
        None => exit_code.map(|code| code != 0),
        Some("success") => Some(false),
        Some("failure") => Some(true),
        Some(_) => return Err(Failure::bad("parameter `status`: expected `success` or `failure`")),
    };

    let (start, end, is_whole) = read_ends(body).await;
    let payload = Payload {
        text: &String::from_utf8_lossy(quorate_common::text::strip_bom(&start)),
        end: &String::from_utf8_lossy(&end),
        content_type: headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default(),
        is_whole,
        is_encoded: headers.get(CONTENT_ENCODING).is_some_and(|value| value != "identity"),
    };
    let run = Outcome { has_failed, exit_code, message }.with_body(&payload).map_err(Failure::bad)?;
    checks.heartbeat(&name, &run).await.map_err(refused)?;
    Ok(Success::of(None))
}

/// The start and the end of a body, and whether the start is all of it.
async fn read_ends(mut body: Body) -> (Vec<u8>, Vec<u8>, bool) {
    let mut start = Vec::new();
    let mut end = Vec::new();
    let mut is_whole = true;
    while let Some(frame) = body.frame().await {
        let Ok(frame) = frame else { return (start, Vec::new(), false) };
        let data = frame.into_data().unwrap_or_default();
        let room = BODY_BYTES_MAX - start.len();
        is_whole &= data.len() <= room;
        start.extend_from_slice(&data[..data.len().min(room)]);
        end.extend_from_slice(&data[data.len().saturating_sub(END_BYTES_MAX)..]);
        end.drain(..end.len().saturating_sub(END_BYTES_MAX));
    }
    (start, end, is_whole)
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
