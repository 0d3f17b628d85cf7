//! HTTP responses to queries in a sharded fleet. Results can be large, so they are never decoded.

use super::http::{forward, with_header};
use super::link::Link;
use super::query::Language;
use super::{QUERY_DEADLINE, describe};
use crate::http::envelope::{Failure, FailureKind};
use axum::Json;
use axum::body::to_bytes;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use quorate_proto::v1;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// The body of a successful query, in Prometheus' and Loki's API.
#[derive(Deserialize, Serialize)]
struct Envelope<'a> {
    status: &'a str,
    data: &'a RawValue,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    infos: Vec<String>,
}

/// Another shard's response.
pub(super) async fn fetch(link: &Link, request: v1::ForwardHttpRequest) -> Response {
    match link.unless_lost(QUERY_DEADLINE, forward(link, request)).await {
        Ok((status, body)) => {
            // Loki's errors are plain text.
            let kind = if body.starts_with(b"{") { "application/json" } else { "text/plain; charset=utf-8" };
            (status, [(CONTENT_TYPE, kind)], body).into_response()
        }
        Err(status) => {
            let shard = link.failure(&status);
            with_header(Failure::new(FailureKind::Unavailable, describe(&shard)).into_response(), &[shard])
        }
    }
}

/// Adds a note to this shard's response.
pub(super) async fn annotate(response: Response, language: Language, note: String) -> Response {
    if response.status() != StatusCode::OK {
        return response;
    }
    let (parts, body) = response.into_parts();
    let body = to_bytes(body, usize::MAX).await.unwrap_or_default();
    let Ok(mut envelope) = serde_json::from_slice::<Envelope<'_>>(&body) else {
        return Response::from_parts(parts, body.into());
    };
    match language {
        Language::PromQl | Language::Selector => envelope.infos.push(note),
        // Loki's API has no infos.
        Language::LogQl => envelope.warnings.push(note),
    }
    Json(envelope).into_response()
}
