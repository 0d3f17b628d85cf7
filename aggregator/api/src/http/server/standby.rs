//! The HTTP port of a standby. It has no registry to authenticate with, so it answers only the liveness probe, and
//! everything else with 503.

use super::probe;
use axum::Json;
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use rustls::ServerConfig;
use serde_json::json;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

/// A further connection closes the oldest, so that idle ones cannot block a probe.
const CONNECTIONS_MAX: usize = 256;
const CONNECTION_TIME_MAX: Duration = Duration::from_secs(10);
/// Wait after a failed accept: without it, a process out of descriptors would spin.
const BACK_OFF: Duration = Duration::from_millis(100);

/// Serves until it is dropped, which closes its connections. `status` is the text of a 503.
pub async fn serve_standby(
    tcp: &TcpListener,
    tls: Option<watch::Receiver<Arc<ServerConfig>>>,
    status: impl Fn() -> String,
) -> Infallible {
    let mut tasks = JoinSet::new();
    let mut newest = VecDeque::new();
    loop {
        let Ok((stream, _)) = tcp.accept().await else {
            tokio::time::sleep(BACK_OFF).await;
            continue;
        };

        while tasks.try_join_next().is_some() {}
        let tls = tls.as_ref().map(|tls| TlsAcceptor::from(tls.borrow().clone()));
        let status = status();
        newest.push_back(tasks.spawn(tokio::time::timeout(CONNECTION_TIME_MAX, async move {
            match tls {
                Some(tls) => serve(tls.accept(stream).await.ok()?, status).await,
                None => serve(stream, status).await,
            }
        })));

        if newest.len() > CONNECTIONS_MAX
            && let Some(oldest) = newest.pop_front()
        {
            oldest.abort();
        }
    }
}

async fn serve(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, status: String) -> Option<()> {
    let service = service_fn(move |request: hyper::Request<Incoming>| {
        std::future::ready(Ok::<_, Infallible>(answer(request.method(), request.uri().path(), &status)))
    });
    let mut builder = Builder::new(TokioExecutor::new());
    builder.http1().keep_alive(false);
    builder.serve_connection(TokioIo::new(stream), service).await.ok()
}

fn answer(method: &Method, path: &str, status: &str) -> Response {
    let headers = [(header::RETRY_AFTER, "1"), (header::X_CONTENT_TYPE_OPTIONS, "nosniff")];
    let unavailable = StatusCode::SERVICE_UNAVAILABLE;
    let alive = probe::answer(method, path, true).filter(|response| response.status().is_success());
    alive.unwrap_or_else(|| match path {
        "/health" => (unavailable, headers, Json(json!({"status": "standby"}))).into_response(),
        "/ready" => (unavailable, headers, "standby\n").into_response(),
        _ => (unavailable, headers, format!("{status}\n")).into_response(),
    })
}
