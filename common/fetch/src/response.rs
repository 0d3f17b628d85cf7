//! An HTTP response whose body is read in chunks, decompressed and limited in size.

use crate::client::HttpOptions;
use crate::connection::Connection;
use crate::error::{FetchError, io_cause, reason};
use crate::trace::Trace;
use bytes::{Buf, Bytes};
use flate2::write::MultiGzDecoder;
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, DATE, RETRY_AFTER, TRANSFER_ENCODING};
use http::{HeaderMap, HeaderValue, StatusCode, Version};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use quorate_common::quantity::Size;
use std::io::{self, Write};
use std::time::Duration;

/// Where a finished connection is kept, and what it may be reused for.
type IdleSlot<'a> = (&'a mut Option<(url::Url, Connection)>, url::Url);

/// A response. Dropping it before the end of its body closes the connection.
pub struct Response<'a> {
    /// The status.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// HTTP/1.0 or HTTP/1.1.
    pub version: Version,
    body: Incoming,
    /// `None` after the end of the body.
    connection: Option<Connection>,
    idle: Option<IdleSlot<'a>>,
    is_gzip: bool,
    decoder: Option<Box<MultiGzDecoder<Vec<u8>>>>,
    compressed: Bytes,
    options: &'a HttpOptions,
    trace: &'a mut Trace,
}

/// The rest of a body as the server sends it: not decompressed, not limited and not traced.
pub struct RawBody {
    body: Incoming,
    connection: Connection,
}

impl RawBody {
    /// As [`Connection::read_start`]. If it is cancelled, `bytes` keeps what has arrived.
    pub async fn read_start(mut self, bytes: &mut Vec<u8>, limit: usize) {
        self.connection.read_start(self.body, bytes, limit).await;
    }
}

impl<'a> Response<'a> {
    pub(crate) fn new(
        response: http::Response<Incoming>,
        connection: Connection,
        idle: Option<IdleSlot<'a>>,
        options: &'a HttpOptions,
        trace: &'a mut Trace,
    ) -> Response<'a> {
        let (head, body) = response.into_parts();
        let encodings: Vec<_> = head.headers.get_all(CONTENT_ENCODING).iter().collect();
        let is_gzip = matches!(encodings[..], [only] if only.as_bytes().eq_ignore_ascii_case(b"gzip"));
        trace.body_bytes = 0;

        Response {
            is_gzip,
            status: head.status,
            headers: head.headers,
            version: head.version,
            body,
            connection: Some(connection),
            idle,
            decoder: None,
            compressed: Bytes::new(),
            options,
            trace,
        }
    }

    /// The next part of the body, or `None` at its end.
    ///
    /// # Errors
    /// The body is cut off, corrupt or too large.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, FetchError> {
        let chunk = if self.is_gzip { self.decompress().await? } else { self.read().await? };
        self.trace.body_bytes += chunk.as_ref().map_or(0, |chunk| chunk.len() as u64);
        if self.trace.body_bytes > self.options.body_bytes_max {
            let limit = Size::from_bytes(self.options.body_bytes_max);
            let setting = self.options.body_limit_setting;
            let message = format!("the response is larger than {limit}: raise {setting} if that is expected");
            return Err(FetchError::new(reason::BODY_TOO_LARGE, message));
        }
        Ok(chunk)
    }

    /// Whether the body is decompressed as it is read. That is so if its only content encoding is `gzip`.
    pub fn is_decompressed(&self) -> bool {
        self.is_gzip
    }

    /// The rest of the body.
    ///
    /// # Errors
    /// As for [`Response::chunk`].
    pub async fn bytes(&mut self) -> Result<Vec<u8>, FetchError> {
        let mut body = Vec::new();
        while let Some(chunk) = self.chunk().await? {
            body.extend_from_slice(&chunk);
        }
        Ok(body)
    }

    /// Takes the connection, to read the body after the client and the trace are released. `None` after its end.
    pub fn into_raw_body(self) -> Option<RawBody> {
        Some(RawBody { body: self.body, connection: self.connection? })
    }

    async fn read(&mut self) -> Result<Option<Bytes>, FetchError> {
        while let Some(connection) = &mut self.connection {
            match connection.drive(self.body.frame()).await {
                Some(Ok(frame)) => {
                    if let Ok(data) = frame.into_data() {
                        return Ok(Some(data));
                    }
                }
                Some(Err(error)) if self.ends_with(&error) => self.connection = None,
                Some(Err(error)) => return Err(FetchError::http(&error)),
                None => {
                    if let (Some(connection), Some((slot, idle))) = (self.connection.take(), self.idle.take())
                    {
                        *slot = Some((idle, connection));
                    }
                }
            }
        }
        Ok(None)
    }

    /// A body without a length ends when the connection does, and many servers omit TLS' `close_notify`.
    fn ends_with(&self, error: &hyper::Error) -> bool {
        let has_length =
            self.headers.contains_key(CONTENT_LENGTH) || self.headers.contains_key(TRANSFER_ENCODING);
        !has_length && io_cause(error).is_some_and(|cause| cause.kind() == io::ErrorKind::UnexpectedEof)
    }

    /// Each write produces at most one buffer of output, so a highly compressed body cannot exhaust memory.
    async fn decompress(&mut self) -> Result<Option<Bytes>, FetchError> {
        let corrupt =
            |error: io::Error| FetchError::new(reason::PROTOCOL, format!("invalid gzip body: {error}"));
        loop {
            if self.compressed.is_empty() {
                let Some(data) = self.read().await? else {
                    let rest =
                        self.decoder.take().map(|decoder| decoder.finish()).transpose().map_err(corrupt)?;
                    return Ok(rest.filter(|rest| !rest.is_empty()).map(Bytes::from));
                };
                self.compressed = data;
                continue;
            }

            let decoder = self.decoder.get_or_insert_with(|| Box::new(MultiGzDecoder::new(Vec::new())));
            match decoder.write(&self.compressed).map_err(corrupt)? {
                0 => return Err(corrupt(io::Error::other("data after the end"))),
                taken => self.compressed.advance(taken),
            }

            if !decoder.get_ref().is_empty() {
                let output = std::mem::take(decoder.get_mut());
                tokio::task::coop::consume_budget().await;
                return Ok(Some(output.into()));
            }
        }
    }
}

/// Parses `Retry-After`. A date is taken relative to the response's `Date`, because either clock may be wrong.
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER).and_then(|value: &HeaderValue| value.to_str().ok())?;
    let date = |text: &str| httpdate::parse_http_date(text).ok();
    text.trim().parse().ok().map(Duration::from_secs).or_else(|| {
        let now = date(headers.get(DATE)?.to_str().ok()?)?;
        date(text)?.duration_since(now).ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_retry_after_seconds_and_dates() {
        let check = |date: &str, after: &str, expect: Option<u64>| {
            let mut headers = HeaderMap::new();
            headers.insert(DATE, date.parse().unwrap());
            headers.insert(RETRY_AFTER, after.parse().unwrap());
            assert_eq!(retry_after(&headers), expect.map(Duration::from_secs), "{after}");
        };
        let now = "Fri, 18 Dec 2026 01:30:00 GMT";
        check(now, "120", Some(120));
        check(now, " 0 ", Some(0));
        check(now, "Fri, 18 Dec 2026 01:32:00 GMT", Some(120));
        check(now, "Fri, 18 Dec 2026 01:29:00 GMT", None);
        check("yesterday", "Fri, 18 Dec 2026 01:32:00 GMT", None);
        check(now, "soon", None);
        check(now, "-5", None);
        assert_eq!(retry_after(&HeaderMap::new()), None);
    }
}
