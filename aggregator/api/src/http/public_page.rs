//! Serves the public status page below `/public/`, from files that are already drawn and compressed.

use super::envelope::{Failure, FailureKind};
use axum::extract::{Path, State};
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use axum::{Extension, Router};
use quorate_status_page::StatusPage;

/// Lets a proxy absorb a crowd, and keeps an outage from being hidden for long.
const CACHE: &str = "public, max-age=5";
const OFF: &str = "the status page is off: turn it on under Admin, Status page, or set `status_page.enabled`";

/// Marks a response that the server must not compress, so that no visitor can make it do that work.
#[derive(Clone)]
pub(super) struct Prepared;

/// The sites that may show a response in a frame.
#[derive(Clone)]
pub(super) struct EmbedOrigins(pub Vec<String>);

/// Builds the router.
pub fn router(page: StatusPage) -> Router {
    let index = async |State(page): State<StatusPage>, headers: HeaderMap| {
        (Extension(EmbedOrigins(page.embed_origins())), send(&page, "", &headers))
    };
    let file = async |State(page): State<StatusPage>, Path(path): Path<String>, headers: HeaderMap| {
        send(&page, &path, &headers)
    };
    Router::new()
        // Relative, as are the page's links, so that both work under any sub-path.
        .route("/public", get(async || Redirect::temporary("public/")))
        .route("/public/", get(index))
        .route("/public/{*path}", get(file))
        .with_state(page)
}

fn send(page: &StatusPage, path: &str, headers: &HeaderMap) -> Response {
    let Some(file) = page.file(path) else {
        let (kind, text) = match page.is_enabled() {
            false => (FailureKind::NotFound, OFF),
            true if page.file("").is_none() => (FailureKind::Unavailable, "the status page is starting"),
            true => (FailureKind::NotFound, "not found"),
        };
        return Failure::new(kind, text).into_response();
    };

    let codings =
        headers.get(header::ACCEPT_ENCODING).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let gzip = if codings.split(',').any(accepts_gzip) { file.gzip } else { None };
    let encoding = gzip.is_some().then_some((header::CONTENT_ENCODING, HeaderValue::from_static("gzip")));
    let own = [
        (header::CONTENT_TYPE, file.content_type),
        (header::CACHE_CONTROL, CACHE),
        (header::VARY, "accept-encoding"),
    ];
    (own, HeaderMap::from_iter(encoding), Extension(Prepared), gzip.unwrap_or(file.plain)).into_response()
}

fn accepts_gzip(coding: &str) -> bool {
    let (name, weight) = coding.split_once(';').unwrap_or((coding, "q=1"));
    name.trim().eq_ignore_ascii_case("gzip") && weight.trim().trim_start_matches("q=").parse() != Ok(0.0_f32)
}
