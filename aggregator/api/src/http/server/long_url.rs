//! HTTP/1 `GET` requests whose URL exceeds 64 KiB, the most that the `http` crate can represent. Grafana sends them for
//! variables with thousands of values, even if its data source is set to `POST`.
//!
//! ```text
//!   GET /path?QUERY HTTP/1.1 ─► GET /path HTTP/1.1       ─► hyper ─► GET /path, with QUERY as its form body
//!                    │          quorate-long-url: ␣␣␣␣                                  ▲
//!                    └──────────────────────────────────────────────────────────────────┘
//! ```
//!
//! The padded header keeps the length of the stream, so the rewrite cannot move a message boundary.

use super::activity::Activity;
use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, Request};
use bytes::Bytes;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The longest URL that hyper accepts.
pub(super) const URL_BYTES_MAX: usize = 65_534;
const PADDING_HEADER: &str = "quorate-long-url";
const READ_BYTES: usize = 8 << 10;

/// The query string that was taken out of a connection's current request.
#[derive(Clone, Default)]
pub(super) struct RemovedQuery(Arc<Mutex<Option<Bytes>>>);

/// The request extension that carries a removed query string.
#[derive(Clone)]
struct LongQuery(Bytes);

impl RemovedQuery {
    /// Attaches the query string to its request, for [`into_form`].
    pub(super) fn attach<B>(&self, request: &mut Request<B>) {
        let Some(query) = self.replace(None) else { return };
        let padding = request.headers_mut().remove(PADDING_HEADER);
        if padding.is_some() {
            request.extensions_mut().insert(LongQuery(query));
        }
    }

    fn replace(&self, query: Option<Bytes>) -> Option<Bytes> {
        std::mem::replace(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner), query)
    }
}

/// Makes a long query string the request's form body. `None` if the handler would ignore that.
pub(super) fn into_form(mut request: Request<Body>) -> Option<Request<Body>> {
    let Some(LongQuery(query)) = request.extensions_mut().remove() else { return Some(request) };
    let form = HeaderValue::from_static("application/x-www-form-urlencoded");
    request.headers_mut().insert(CONTENT_TYPE, form);
    reads_forms(request.uri().path()).then(|| request.map(|_| Body::from(query)))
}

/// Whether this is a query endpoint of the Prometheus or Loki API.
fn reads_forms(path: &str) -> bool {
    if let Some(endpoint) = path.strip_prefix("/loki/api/v1/") {
        return endpoint != "tail";
    }
    let endpoint = path.strip_prefix("/prometheus").unwrap_or(path).strip_prefix("/api/v1/");
    let queries =
        ["query", "query_range", "query_exemplars", "format_query", "parse_query", "series", "labels"];
    endpoint.is_some_and(|endpoint| queries.contains(&endpoint) || endpoint.starts_with("label/"))
}

/// A stream that rewrites overlong request lines.
pub(super) struct LongUrlStream<S> {
    stream: S,
    activity: Arc<Activity>,
    removed: RemovedQuery,
    line_bytes_max: usize,
    /// The number of earlier requests when a request's first bytes were last seen.
    inspected: Option<u64>,
    state: State,
}

enum State {
    /// Passes bytes on, and watches for the start of a request.
    Passing,
    /// Holds a request line back until it is complete.
    Collecting(Vec<u8>),
    /// Passes on what was held back.
    Releasing(Bytes),
    Http2,
}

impl<S> LongUrlStream<S> {
    /// A longer line than `line_bytes_max` is left for hyper to reject.
    pub(super) fn new(stream: S, activity: Arc<Activity>, line_bytes_max: usize) -> (Self, RemovedQuery) {
        let removed = RemovedQuery::default();
        let inspected = None;
        let state = State::Passing;
        (
            LongUrlStream { stream, activity, removed: removed.clone(), line_bytes_max, inspected, state },
            removed,
        )
    }

    /// Whether the bytes just read begin a request. A pipelined request is not recognized, and keeps hyper's limit.
    fn is_request_start(&mut self) -> bool {
        let before = self.activity.requests_begun();
        let is_between_requests = before == 0 || self.activity.is_idle();
        if !is_between_requests {
            return false;
        }

        let last_inspected = self.inspected.replace(before);
        last_inspected != Some(before)
    }

    fn release(&mut self, mut bytes: Vec<u8>) {
        self.removed.replace(remove_query(&mut bytes));
        self.state = State::Releasing(bytes.into());
    }
}

/// If `bytes` begin with an overlong request line, replaces its query string with padding and returns it.
fn remove_query(bytes: &mut [u8]) -> Option<Bytes> {
    let end = bytes.iter().position(|byte| *byte == b'\n')?;
    let line = bytes.get_mut(..end.checked_sub(1)?)?;
    let (target, version) = std::str::from_utf8(line).ok()?.strip_prefix("GET ")?.split_once(' ')?;
    if target.len() <= URL_BYTES_MAX || !matches!(version, "HTTP/1.0" | "HTTP/1.1") {
        return None;
    }

    let (path, query) = target.split_once('?')?;
    let head = format!("GET {path} {version}\r\n{PADDING_HEADER}:");
    let query = query.to_owned();
    let (start, padding) = line.split_at_mut_checked(head.len())?;
    start.copy_from_slice(head.as_bytes());
    padding.fill(b' ');
    Some(query.into())
}

impl<S: AsyncRead + Unpin> AsyncRead for LongUrlStream<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        loop {
            match &mut this.state {
                State::Http2 => return Pin::new(&mut this.stream).poll_read(cx, buffer),
                State::Passing => {
                    let before = buffer.filled().len();
                    ready!(Pin::new(&mut this.stream).poll_read(cx, buffer))?;

                    let new = buffer.filled().get(before..).unwrap_or_default();
                    let is_start = this.is_request_start();
                    if is_start && new.starts_with(b"PRI ") {
                        this.state = State::Http2;
                    }

                    let is_short = || new.iter().take(URL_BYTES_MAX).any(|byte| *byte == b'\n');
                    if !is_start || !new.starts_with(b"GET /") || is_short() {
                        return Poll::Ready(Ok(()));
                    }

                    let held = new.to_vec();
                    buffer.set_filled(before);

                    if held.contains(&b'\n') {
                        this.release(held)
                    } else {
                        this.state = State::Collecting(held)
                    }
                }
                State::Collecting(held) => {
                    let mut bytes = [0; READ_BYTES];
                    let mut new = ReadBuf::new(&mut bytes);
                    ready!(Pin::new(&mut this.stream).poll_read(cx, &mut new))?;
                    held.extend_from_slice(new.filled());
                    if new.filled().is_empty()
                        || new.filled().contains(&b'\n')
                        || held.len() > this.line_bytes_max
                    {
                        let held = std::mem::take(held);
                        this.release(held);
                    }
                }
                State::Releasing(held) => {
                    buffer.put_slice(&held.split_to(held.len().min(buffer.remaining())));
                    if held.is_empty() {
                        this.state = State::Passing;
                    }
                    return Poll::Ready(Ok(()));
                }
            }
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for LongUrlStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rewrites_only_overlong_get_lines_and_keeps_their_length() {
        let request = |method: &str, url_bytes: usize| {
            format!("{method} /p?{} HTTP/1.1\r\nHost: a\r\n\r\n", "q".repeat(url_bytes - 3)).into_bytes()
        };
        for mut bytes in [request("GET", URL_BYTES_MAX), request("PUT", 70_000), b"\n".to_vec(), Vec::new()] {
            let before = bytes.clone();
            assert!(remove_query(&mut bytes).is_none() && bytes == before);
        }
        let mut bytes = request("GET", URL_BYTES_MAX + 1);
        assert_eq!(remove_query(&mut bytes).unwrap(), "q".repeat(URL_BYTES_MAX - 2));
        let text = String::from_utf8(bytes).unwrap().replace(' ', "");
        assert_eq!(text, "GET/pHTTP/1.1\r\nquorate-long-url:\r\nHost:a\r\n\r\n");
    }
}
