//! Serves HTTP/2 on accepted connections, applies its limits, and logs why a connection failed.
//!
//! ```text
//!   connection ─→ frames ─→ request ─→ service ─→ response ─→ (a rejection? counted and logged) ─→ frames
//!                   └── protocol error, abuse or timeout: counted and logged, closed
//! ```
//!
//! tonic's own server is not used because it neither reports why it dropped a connection nor supports changing limits.

use super::Connection;
use super::coarse_timer::CoarseTimer;
use hyper::body::Incoming;
use hyper::server::conn::http2::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use quorate_common::error::chain;
use quorate_common::shutdown::Shutdown;
use quorate_limits::peer::Peer;
use quorate_limits::{Http2Limits, Limits, Reason, Refusals, millis};
use std::convert::Infallible;
use std::error::Error;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::{Code, Status};
use tower::{Service, ServiceExt};

/// Grace period at shutdown for open streams to send their final status.
const LAST_WORDS: Duration = Duration::from_millis(500);

/// Paths are truncated in logs, because the caller controls their length.
const PATH_CHARS_MAX: usize = 100;

type Request = http::Request<Body>;
type Response = http::Response<Body>;

/// Serves connections until shutdown. `build` creates the service for given limits, and is called again when they
/// change; only new connections use the new service.
pub async fn serve<S, F>(
    mut incoming: ReceiverStream<Result<Connection, Infallible>>,
    build: F,
    stop: Shutdown,
) where
    S: Service<Request, Response = Response, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send,
    F: Fn(&Limits) -> S,
{
    let mut connections = JoinSet::new();
    let timer = CoarseTimer::new();
    let mut built: Option<(Arc<Limits>, S)> = None;
    loop {
        tokio::select! {
            () = stop.asked() => break,
            Some(Ok(connection)) = incoming.next() => {
                let limits = connection.limits();
                let service = match &built {
                    Some((of, service)) if Arc::ptr_eq(of, limits) => service.clone(),
                    _ => built.insert((limits.clone(), build(limits))).1.clone(),
                };
                // Boxed, so that it is stored once rather than in every future that passes it on.
                connections.spawn(carry(Box::pin(connection), service, timer.clone(), stop.clone()));
            }
            Some(_) = connections.join_next() => {}
        }
    }

    // Connections still open after the grace period are dropped with the set: a client must not delay shutdown.
    tokio::time::timeout(2 * LAST_WORDS, async { while connections.join_next().await.is_some() {} })
        .await
        .ok();
}

async fn carry<S>(connection: Pin<Box<Connection>>, service: S, timer: CoarseTimer, stop: Shutdown)
where
    S: Service<Request, Response = Response, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send,
{
    let peer = connection.peer().clone();
    let refusals = connection.counters().refusals().clone();
    let builder = builder(&connection.limits().http2, timer);
    let caller = (peer.clone(), refusals.clone());

    // Boxed, so that the future is freed once the response starts, however long its stream lasts.
    let service = service_fn(move |request| Box::pin(answer(service.clone(), caller.clone(), request)));
    let mut served = std::pin::pin!(builder.serve_connection(TokioIo::new(connection), service));
    let ended = tokio::select! {
        ended = &mut served => ended,
        () = stop.asked() => {
            served.as_mut().graceful_shutdown();
            tokio::time::timeout(LAST_WORDS, served).await.unwrap_or(Ok(()))
        }
    };
    if let Err(error) = ended {
        log_failure(&error, &peer, &refusals);
    }
}

fn builder(limits: &Http2Limits, timer: CoarseTimer) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .timer(timer)
        .max_concurrent_streams(limits.streams_max)
        .initial_stream_window_size(limits.stream_window_bytes)
        .initial_connection_window_size(limits.connection_window_bytes)
        .max_header_list_size(limits.header_bytes_max)
        .max_send_buf_size(limits.send_buffer_bytes_max as usize)
        .max_pending_accept_reset_streams(limits.pending_resets_max as usize)
        .max_local_error_reset_streams(limits.faulty_streams_max as usize)
        .keep_alive_interval(millis(limits.ping_every_ms))
        .keep_alive_timeout(millis(limits.ping_timeout_ms));
    builder
}

async fn answer<S>(
    service: S,
    (peer, refusals): (Arc<Peer>, Refusals),
    request: http::Request<Incoming>,
) -> Result<Response, Infallible>
where
    S: Service<Request, Response = Response, Error = Infallible>,
{
    peer.call();
    let mut request = request.map(Body::new);
    request.extensions_mut().insert(peer.clone());
    let path: String = request.uri().path().chars().take(PATH_CHARS_MAX).collect();
    let response = service.oneshot(request).await?;
    if let Some((reason, text)) = refusal(&response) {
        refusals.refuse(reason, peer.address, &format_args!("{path}: {text}"));
    }
    Ok(response)
}

/// Classifies a status-only response as a rejection, if it is one.
fn refusal(response: &Response) -> Option<(Reason, String)> {
    let status = Status::from_header_map(response.headers())?;
    let text = || status.message().to_owned();
    let extensions = response.extensions();
    let reported = extensions.get::<Reason>().copied();
    if let Some(reason) = reported.or_else(|| extensions.get::<Status>().and_then(quorate_limits::reason)) {
        return Some((reason, text()));
    }

    let broken = ["protocol error", "failed to decode", "Unexpected EOF"];
    let reason = match status.code() {
        Code::Unauthenticated => Reason::Unauthenticated,
        Code::PermissionDenied => Reason::Forbidden,
        Code::Unimplemented => Reason::UnknownMethod,
        Code::InvalidArgument => Reason::Invalid,
        Code::OutOfRange => Reason::MessageBytes,
        Code::ResourceExhausted => Reason::Tries,
        Code::Internal if broken.iter().any(|part| status.message().starts_with(part)) => Reason::Decode,
        _ => return None,
    };
    Some((reason, text()))
}

/// Logs why a connection failed. An ordinary disconnect is logged only at debug level.
fn log_failure(error: &hyper::Error, peer: &Peer, refusals: &Refusals) {
    if peer.close.is_cancelled() {
        // The server closed it and has already logged why.
        return;
    }

    if error.is_timeout() {
        return refusals.refuse(Reason::PingTimeout, peer.address, &"keepalive ping timed out");
    }

    match fault(error) {
        Some(fault) if fault.is_library() => {
            refusals.refuse(Reason::Http2, peer.address, fault);
        }
        _ => tracing::debug!(address = %peer.address, error = chain(error), "connection failed"),
    }
}

/// Finds the HTTP/2 error in an error's source chain.
fn fault(error: &hyper::Error) -> Option<&h2::Error> {
    let mut cause = error.source();
    while let Some(error) = cause {
        if let Some(fault) = error.downcast_ref() {
            return Some(fault);
        }
        cause = error.source();
    }
    None
}
