//! A client of an HTTP API that answers in JSON, such as that of Docker, Consul or Kubernetes.

use crate::client::{HttpClient, HttpOptions, Request};
use crate::dialer::Dialer;
use crate::error::{FetchError, reason};
use crate::response::{Response, retry_after};
use crate::settings::HttpSettings;
use crate::tls::TlsOptions;
use crate::trace::Trace;
use http::header::{ACCEPT, HeaderName, HeaderValue};
use serde::de::DeserializeOwned;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use url::Url;

/// The limit on a body, and on one line of a stream.
const BYTES_MAX: u64 = 128 << 20;
const TIMEOUT: Duration = Duration::from_secs(30);
/// How much of an error response is read for its message.
const ERROR_BYTES_MAX: usize = 4096;

/// Sends GET requests below one URL, over one connection.
pub struct JsonApi {
    client: HttpClient,
    base: Request,
    /// The status and headers of the last response.
    last: Option<(u16, http::HeaderMap)>,
}

impl JsonApi {
    /// The reason of an error with status 404 or 410.
    pub const GONE: &str = "gone";

    /// A client of the API at `url`.
    pub fn new(url: Url, settings: Arc<HttpSettings>, tls: TlsOptions, follow_redirects: bool) -> JsonApi {
        let options = HttpOptions {
            tls,
            follow_redirects,
            keep_alive: true,
            body_bytes_max: u64::MAX,
            ..HttpOptions::default()
        };
        let client = HttpClient::new(Dialer::default(), options).with_settings(settings);
        JsonApi { client, base: Request::get(url), last: None }
            .with_header(ACCEPT, HeaderValue::from_static("application/json"))
    }

    /// A client of the API behind a Unix socket.
    ///
    /// # Errors
    /// The path is not absolute.
    pub fn at_socket(path: PathBuf) -> Result<JsonApi, FetchError> {
        let url = if path.is_absolute() { Url::parse("http://localhost").ok() } else { None };
        let url = url.ok_or_else(|| FetchError::new(reason::CONFIG, "the socket's path must be absolute"))?;
        let JsonApi { client, base, last } = JsonApi::new(url, Arc::default(), TlsOptions::default(), false);
        Ok(JsonApi { client: client.with_socket(path), base, last })
    }

    /// Adds a header to all requests.
    #[must_use]
    pub fn with_header(mut self, name: HeaderName, value: HeaderValue) -> JsonApi {
        self.base.headers.insert(name, value);
        self
    }

    /// Gets one document. The segments of `path` are escaped, and parameters without a value are left out.
    ///
    /// # Errors
    /// No valid document with status 200 arrived within 30 seconds.
    pub async fn get<T: DeserializeOwned>(
        &mut self,
        path: &[&str],
        query: &[(&str, &str)],
    ) -> Result<T, FetchError> {
        let mut body = Vec::new();
        self.read(self.request(path, query), TIMEOUT, &mut |chunk| append(&mut body, chunk)).await?;
        parse(body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&body))
    }

    /// Passes each line of a response to `visit` as it arrives, until the response ends.
    ///
    /// # Errors
    /// The response failed or outlasted `timeout`, a line is invalid, or `visit` failed.
    pub async fn stream<T: DeserializeOwned>(
        &mut self,
        path: &[&str],
        query: &[(&str, &str)],
        timeout: Duration,
        mut visit: impl FnMut(T) -> Result<(), FetchError> + Send,
    ) -> Result<(), FetchError> {
        let mut line = Vec::new();
        let mut feed = |chunk: &[u8]| {
            for part in chunk.split_inclusive(|byte| *byte == b'\n') {
                append(&mut line, part)?;
                if part.ends_with(b"\n") && !line.trim_ascii().is_empty() {
                    visit(parse(&std::mem::take(&mut line))?)?;
                }
            }
            Ok(())
        };
        self.read(self.request(path, query), timeout, &mut feed).await?;
        feed(b"\n")
    }

    /// The HTTP status of the last request, if it got a response.
    pub fn last_status(&self) -> Option<u16> {
        self.last.as_ref().map(|(status, _)| *status)
    }

    /// The `Retry-After` of the response to the last request.
    pub fn retry_after(&self) -> Option<Duration> {
        retry_after(&self.last.as_ref()?.1)
    }

    /// A header of the response to the last request.
    pub fn last_header(&self, name: &str) -> Option<&str> {
        self.last.as_ref()?.1.get(name)?.to_str().ok()
    }

    fn request(&self, path: &[&str], query: &[(&str, &str)]) -> Request {
        let mut request = self.base.clone();
        if !path.is_empty()
            && let Ok(mut segments) = request.url.path_segments_mut()
        {
            segments.pop_if_empty().extend(path);
        }
        for (name, value) in query.iter().filter(|(_, value)| !value.is_empty()) {
            request.url.query_pairs_mut().append_pair(name, value);
        }
        request
    }

    async fn read(
        &mut self,
        request: Request,
        timeout: Duration,
        feed: &mut (dyn FnMut(&[u8]) -> Result<(), FetchError> + Send),
    ) -> Result<(), FetchError> {
        let mut trace = Trace::default();
        self.last = None;

        let read = async {
            let mut response = self.client.send(&request, &mut trace).await?;
            self.last = Some((response.status.as_u16(), response.headers.clone()));
            if response.status != http::StatusCode::OK {
                return Err(refusal(&mut response).await);
            }
            while let Some(chunk) = response.chunk().await? {
                feed(&chunk)?;
                // A fast stream is always ready, and would starve the other tasks.
                tokio::task::coop::consume_budget().await;
            }
            Ok(())
        };

        let outcome = tokio::time::timeout(timeout, read).await;
        outcome.unwrap_or_else(|_| Err(trace.timed_out(timeout)))
    }
}

/// The error for a status, with the server's explanation unless that is a web page.
async fn refusal(response: &mut Response<'_>) -> FetchError {
    let mut body = Vec::new();
    while body.len() < ERROR_BYTES_MAX
        && let Ok(Some(chunk)) = response.chunk().await
    {
        body.extend_from_slice(&chunk);
    }

    let json = parse::<serde_json::Value>(&body).unwrap_or_default();
    let text = String::from_utf8_lossy(&body);
    let explanation = Some(json["message"].as_str().unwrap_or(text.trim()));
    let explanation = explanation.filter(|text| !text.is_empty() && !text.starts_with('<'));
    let status = response.status;
    let explanation = explanation.map(|text| format!(": {text}")).unwrap_or_default();
    let reason = if matches!(status.as_u16(), 404 | 410) { JsonApi::GONE } else { reason::PROTOCOL };
    FetchError::new(reason, format!("server returned HTTP status {status}{explanation}"))
}

fn append(body: &mut Vec<u8>, chunk: &[u8]) -> Result<(), FetchError> {
    if (body.len() + chunk.len()) as u64 > BYTES_MAX {
        let message = format!("the response is larger than {} MiB: select fewer objects", BYTES_MAX >> 20);
        return Err(FetchError::new(reason::BODY_TOO_LARGE, message));
    }
    body.extend_from_slice(chunk);
    Ok(())
}

fn parse<T: DeserializeOwned>(text: &[u8]) -> Result<T, FetchError> {
    serde_json::from_slice(text).map_err(|error| {
        FetchError::new(reason::PROTOCOL, format!("the response is not the expected JSON: {error}"))
    })
}
