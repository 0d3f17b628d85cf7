//! HTTP responses that come from one shard. Results can be large, so they are never decoded.

use super::http::{forward, with_header};
use super::omission::Omission;
use super::query::Target;
use super::{QUERY_DEADLINE, describe};
use crate::http::envelope::{Failure, FailureKind};
use axum::body::to_bytes;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use quorate_proto::v1;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tonic::Code;

/// The list of a response that takes a note.
#[derive(Clone, Copy)]
pub(super) enum Notes {
    Infos,
    Warnings,
}

/// The body of a success, in the REST API and in those of Prometheus and Loki.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Envelope<'a> {
    status: &'a str,
    data: &'a RawValue,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    infos: Vec<String>,
}

/// The response of the target. `local` is this shard's, which also stands in for a shard that is too old.
pub(super) async fn respond(
    target: Target<'_>,
    request: v1::ForwardHttpRequest,
    local: impl Future<Output = Response>,
    notes: Notes,
) -> Response {
    let link = match target {
        Target::Local(omission) => return annotate(local.await, omission, notes).await,
        Target::Remote(link) => link,
    };
    match link.unless_lost(QUERY_DEADLINE, forward(link, request)).await {
        Ok((status, body)) => {
            // Loki's errors are plain text.
            let kind = if body.starts_with(b"{") { "application/json" } else { "text/plain; charset=utf-8" };
            (status, [(CONTENT_TYPE, kind)], body).into_response()
        }
        Err(status) if status.code() == Code::Unimplemented => {
            annotate(local.await, Some(Omission::too_old(&link.shard.name)), notes).await
        }
        Err(status) => {
            let shard = link.failure(&status);
            with_header(Failure::new(FailureKind::Unavailable, describe(&shard)).into_response(), &[shard])
        }
    }
}

/// Adds an omission to this shard's response: to its headers, and to its body if that has a place for it.
pub(super) async fn annotate(response: Response, omission: Option<Omission>, notes: Notes) -> Response {
    let is_result = matches!(response.status(), StatusCode::OK | StatusCode::NOT_FOUND);
    let Some(omission) = omission else { return response };
    if !is_result {
        return response;
    }

    let (mut parts, body) = response.into_parts();
    let body = to_bytes(body, usize::MAX).await.unwrap_or_default();
    let note = omission.note.clone();
    let annotated = match parts.status {
        StatusCode::OK => with_note(&body, note, notes),
        _ => with_cause(&body, &note),
    };
    let Some(annotated) = annotated else {
        omission.add_note(&mut parts.headers);
        return Response::from_parts(parts, body.into());
    };

    omission.add_shards(&mut parts.headers);
    parts.headers.remove(CONTENT_LENGTH);
    Response::from_parts(parts, annotated.into())
}

fn with_note(body: &[u8], note: String, notes: Notes) -> Option<Vec<u8>> {
    let mut envelope: Envelope<'_> = serde_json::from_slice(body).ok()?;
    match notes {
        Notes::Infos => envelope.infos.push(note),
        Notes::Warnings => envelope.warnings.push(note),
    }
    serde_json::to_vec(&envelope).ok()
}

/// What was not found may be on another shard.
fn with_cause(body: &[u8], note: &str) -> Option<Vec<u8>> {
    let mut failure: serde_json::Value = serde_json::from_slice(body).ok()?;
    let error = failure.get_mut("error")?;
    *error = format!("{}; {note}", error.as_str()?).into();
    serde_json::to_vec(&failure).ok()
}
