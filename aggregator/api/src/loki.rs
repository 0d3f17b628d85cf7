//! Loki's HTTP API, as Grafana, LogCLI and log shippers call it.
//!
//! Queries run in [`crate::logs`]. This module parses their parameters and encodes their results. Errors are plain
//! text, as in Loki.

mod detected;
mod error;
mod index;
pub(crate) mod openapi;
mod params;
mod patterns;
mod push;
mod query;
mod response;
mod tail;
mod volume;

use crate::http::envelope::{Failure, FailureKind};
use crate::logs::Logs;
use axum::extract::Path;
use axum::routing::{any, get, post};
use axum::{Json, Router};
use error::LokiError;
use serde_json::{Value, json};

/// The path that log shippers post to.
pub(crate) const PUSH_PATH: &str = "/loki/api/v1/push";
/// The path of the live tail's WebSocket.
pub(crate) const TAIL_PATH: &str = "/loki/api/v1/tail";
/// The Loki release whose API is emulated. Clients enable features by it.
const VERSION: &str = "3.4.0";

/// Builds the router. It relies on the HTTP server for authorization.
pub fn router(logs: Logs) -> Router {
    Router::new()
        .route("/loki/api/v1/query", get(query::instant).post(query::instant))
        .route("/loki/api/v1/query_range", get(query::range).post(query::range))
        .route("/loki/api/v1/format_query", get(query::format).post(query::format))
        .route("/loki/api/v1/label", get(index::names).post(index::names))
        .route("/loki/api/v1/labels", get(index::names).post(index::names))
        .route("/loki/api/v1/label/{name}/values", get(index::values).post(index::values))
        .route("/loki/api/v1/series", get(index::series).post(index::series))
        .route("/loki/api/v1/index/stats", get(index::stats).post(index::stats))
        .route("/loki/api/v1/index/volume", get(volume::total).post(volume::total))
        .route("/loki/api/v1/index/volume_range", get(volume::by_step).post(volume::by_step))
        .route("/loki/api/v1/detected_labels", get(index::cardinalities).post(index::cardinalities))
        .route("/loki/api/v1/detected_fields", get(detected::fields).post(detected::fields))
        .route("/loki/api/v1/detected_field/{name}/values", get(detected::values).post(detected::values))
        .route("/loki/api/v1/patterns", get(patterns::list).post(patterns::list))
        .route("/loki/api/v1/status/buildinfo", get(build_info))
        .route(TAIL_PATH, get(tail::open))
        .route(PUSH_PATH, post(push::receive).with_state(push::Receiver::new(logs.clone())))
        .route("/loki/api/v1/{*rest}", any(unsupported))
        .with_state(logs)
}

async fn build_info() -> Json<Value> {
    let revision = concat!("quorate-", env!("CARGO_PKG_VERSION"));
    Json(json!({
        "version": VERSION, "revision": revision, "branch": "", "buildUser": "", "buildDate": "", "goVersion": "",
    }))
}

/// Responds with 404, as Loki does for a feature that is disabled.
async fn unsupported(Path(rest): Path<String>) -> LokiError {
    let text = match rest.split('/').next() {
        Some("delete") => "deleting log lines is not supported: they expire with the retention of logs",
        Some("rules") => "Loki's ruler API is not supported: use a rule file or /api/v1/alert-rules",
        _ => "this route of Loki's API is not supported",
    };
    Failure::new(FailureKind::NotFound, text).into()
}
