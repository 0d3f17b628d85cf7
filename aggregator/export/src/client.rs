//! Posts requests to a destination over one persistent connection, and classifies the failures.

use crate::DestinationConfig;
use bytes::Bytes;
use http::header::{CONNECTION, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Version};
use quorate_fetch::{Dialer, FetchError, HttpClient, HttpOptions, Request, Trace, Url, reason, retry_after};
use std::time::Duration;

/// How much of a response is read. Only its beginning is logged.
const RESPONSE_BYTES_MAX: u64 = 1 << 20;
/// Every response of a VictoriaMetrics program has this header.
const VICTORIA_METRICS_HEADER: &str = "x-server-hostname";

/// What a failed request calls for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendErrorKind {
    /// No response, or a 5xx status. Retry; the store may also have lost what it accepted recently.
    Unavailable,
    /// The store is throttling, or the URL or credentials are wrong. Retry.
    Refused,
    /// Another 4xx status, or a 500 for an old sample: the content is probably at fault, and the same request would
    /// fail again.
    Rejected,
}

/// A failed request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct SendError {
    /// What it calls for.
    pub kind: SendErrorKind,
    /// One line for the log.
    pub message: String,
    /// The delay that the store asked for.
    pub retry_after: Option<Duration>,
}

/// A client for one destination.
pub struct Client {
    http: HttpClient,
    request: Request,
    timeout: Duration,
    /// The last response left the connection open.
    is_open: bool,
    was_interrupted: bool,
    /// The body of the last response.
    response: Vec<u8>,
    /// Its status.
    status: StatusCode,
    is_victoria_metrics: bool,
}

impl Client {
    /// Creates a client that adds the protocol's `headers`, given in lower case. It connects on its first request.
    ///
    /// # Errors
    /// The destination is invalid, as [`crate::ExportConfig::problems`] reports.
    pub fn from_config(
        destination: &DestinationConfig,
        headers: &[(&'static str, &'static str)],
    ) -> Result<Client, String> {
        let named = |(key, message)| format!("`{key}`: {message}");
        let mut request = destination.request().map_err(named)?;
        let settings = destination.settings().map_err(named)?;

        for (name, value) in headers {
            request.headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
        }

        let options = HttpOptions {
            tls: destination.tls_config.clone(),
            keep_alive: true,
            // A redirect can turn the POST into a GET, whose success would lose the data.
            follow_redirects: false,
            body_bytes_max: RESPONSE_BYTES_MAX,
            ..HttpOptions::default()
        };
        let http = HttpClient::new(Dialer::default(), options).with_settings(settings);

        let timeout = destination.remote_timeout.duration();
        Ok(Client {
            http,
            request,
            timeout,
            is_open: false,
            was_interrupted: false,
            response: Vec::new(),
            status: StatusCode::OK,
            is_victoria_metrics: false,
        })
    }

    /// Posts a body once.
    ///
    /// # Errors
    /// The store did not accept it.
    pub async fn post(&mut self, body: Bytes) -> Result<(), SendError> {
        let request = Request { body, ..self.request.clone() };
        let mut trace = Trace::default();
        let was_open = std::mem::take(&mut self.is_open);

        let exchange = async {
            let mut response = self.http.send(&request, &mut trace).await?;
            let text = response.bytes().await;
            let closes = response
                .headers
                .get(CONNECTION)
                .is_some_and(|it| it.as_bytes().eq_ignore_ascii_case(b"close"));
            self.is_open = text.is_ok() && !closes && response.version == Version::HTTP_11;
            self.response = text.unwrap_or_default();
            self.status = response.status;
            self.is_victoria_metrics = response.headers.contains_key(VICTORIA_METRICS_HEADER);
            Ok(classify(response.status, &response.headers, &self.response))
        };

        let outcome: Result<Result<_, FetchError>, _> = tokio::time::timeout(self.timeout, exchange).await;

        // The trace has an address only if the request opened a connection.
        self.was_interrupted = was_open && trace.address.is_some();
        outcome.unwrap_or_else(|_| Err(trace.timed_out(self.timeout))).unwrap_or_else(|error| {
            let is_local = error.reason == reason::CONFIG;
            let kind = if is_local { SendErrorKind::Refused } else { SendErrorKind::Unavailable };
            Err(SendError { kind, message: error.message, retry_after: None })
        })
    }

    /// Whether the last request found its connection closed without notice, as after a restart of the store.
    pub fn was_interrupted(&self) -> bool {
        self.was_interrupted
    }

    /// The body of the last response.
    pub(crate) fn response_text(&self) -> std::borrow::Cow<'_, str> {
        String::from_utf8_lossy(&self.response)
    }

    /// The status of the last response.
    pub(crate) fn status(&self) -> u16 {
        self.status.as_u16()
    }

    /// Whether the last response came from VictoriaMetrics or its proxy.
    pub(crate) fn is_victoria_metrics(&self) -> bool {
        self.is_victoria_metrics
    }

    pub(crate) fn url(&self) -> &Url {
        &self.request.url
    }

    /// Reads another path of the same server, without a time limit. `None` if it is unavailable.
    pub(crate) async fn get(&mut self, path: &str) -> Option<String> {
        let mut request = Request { method: http::Method::GET, ..self.request.clone() };
        request.url.set_path(path);
        request.url.set_query(None);
        let mut trace = Trace::default();
        let mut response = self.http.send(&request, &mut trace).await.ok()?;
        let body = response.bytes().await.ok()?;
        if response.status.is_server_error() {
            return None;
        }

        Some(String::from_utf8_lossy(&body).into_owned())
    }

    /// Whether the last response left the connection open.
    pub fn is_open(&self) -> bool {
        self.is_open
    }
}

fn classify(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> Result<(), SendError> {
    let is_page = headers.get(CONTENT_TYPE).is_some_and(|it| it.as_bytes().starts_with(b"text/html"));
    let (kind, advice) = match status.as_u16() {
        // A login page or a web UI answers any request with 200.
        200..300 if is_page && !body.is_empty() => (SendErrorKind::Refused, " with a web page (check `url`)"),
        200..300 => return Ok(()),
        401 | 403 | 407 => (SendErrorKind::Refused, " (check the credentials)"),
        300..400 | 404 | 405 | 410 | 415 => (SendErrorKind::Refused, " (check `url`)"),
        408 | 429 => (SendErrorKind::Refused, ""),
        400..500 => (SendErrorKind::Rejected, ""),
        500 if is_too_old(body) => (SendErrorKind::Rejected, " (raise `out_of_order_time_window`)"),
        _ => (SendErrorKind::Unavailable, ""),
    };

    let text = String::from_utf8_lossy(if is_page { &[] } else { body });
    let separator = if text.trim().is_empty() { "" } else { ": " };
    let message = format!("the remote store answered {status}{advice}{separator}{}", text.trim());

    // This shortens the text and escapes its control characters.
    let message = FetchError::new(reason::PROTOCOL, message).message;
    Err(SendError { kind, message, retry_after: retry_after(headers) })
}

/// Prometheus before 2.50 answers 500 to a sample that is older than its out-of-order window. A list of errors may also
/// have some that pass.
fn is_too_old(body: &[u8]) -> bool {
    body.trim_ascii_end().ends_with(b"too old sample") && !body.contains(&b';')
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::header::{DATE, RETRY_AFTER};

    fn answer(status: u16, headers: &[(HeaderName, &str)], body: &str) -> Option<SendError> {
        let headers = headers.iter().map(|(name, value)| (name.clone(), value.parse().unwrap())).collect();
        classify(StatusCode::from_u16(status).unwrap(), &headers, body.as_bytes()).err()
    }

    #[test]
    fn only_content_errors_are_rejections() {
        let kind = |status| answer(status, &[], "").map(|error| error.kind);
        assert_eq!([200, 204].map(kind), [None; 2]);
        assert_eq!([301, 401, 403, 404, 405, 429].map(kind), [Some(SendErrorKind::Refused); 6]);
        assert_eq!([400, 409, 413, 422].map(kind), [Some(SendErrorKind::Rejected); 4]);
        assert_eq!([500, 502, 503].map(kind), [Some(SendErrorKind::Unavailable); 3]);
        let of_500 = |body| answer(500, &[], body).unwrap().kind;
        assert_eq!(of_500("too old sample\n"), SendErrorKind::Rejected);
        assert_eq!(of_500("2 errors: connection refused; too old sample"), SendErrorKind::Unavailable);
        let page = answer(200, &[(CONTENT_TYPE, "text/html; charset=utf-8")], "<html>").unwrap();
        assert_eq!(page.message, "the remote store answered 200 OK with a web page (check `url`)");
        assert!(!answer(400, &[], "a\x1b[2Jb").unwrap().message.contains('\x1b'));
    }

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let delay = |after| {
            let headers = [(DATE, "Sat, 02 Jan 2027 10:00:00 GMT"), (RETRY_AFTER, after)];
            answer(429, &headers, "").unwrap().retry_after.map(|delay| delay.as_secs())
        };
        assert_eq!(["7", "Sat, 02 Jan 2027 10:01:00 GMT", "later"].map(delay), [Some(7), Some(60), None]);
    }
}
