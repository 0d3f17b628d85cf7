//! The HTTP client and request of one target.

use crate::error::ScrapeError;
use crate::exposition::Format;
use crate::target::Target;
use http::header::{ACCEPT, CONTENT_TYPE, HeaderValue};
use quorate_fetch::{Dialer, HttpClient, HttpOptions, Request, Response, host_of};
use std::net::IpAddr;

/// The limit for jobs that set none. Prometheus has none, and a broken target can then exhaust its memory.
const BODY_BYTES_MAX: u64 = 64 << 20;
/// A JSON document is held in memory, at many times its size.
const JSON_BYTES_MAX: u64 = 4 << 20;
const TIMEOUT_HEADER: &str = "x-prometheus-scrape-timeout-seconds";

pub(crate) fn client(target: &Target) -> HttpClient {
    let job = &target.job;
    let host = host_of(&target.url);
    let is_loopback = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let default_bytes = if job.json.is_empty() { BODY_BYTES_MAX } else { JSON_BYTES_MAX };
    let options = HttpOptions {
        tls: job.client.tls.clone(),
        keep_alive: true,
        follow_redirects: job.client.follow_redirects,
        gzip: job.client.compression.unwrap_or(!is_loopback),
        body_bytes_max: job.settings.limits.body_bytes.unwrap_or(default_bytes),
        body_limit_setting: "body_size_limit",
    };
    HttpClient::new(Dialer::default(), options).with_settings(job.client.settings.clone())
}

pub(crate) fn request(target: &Target) -> Result<Request, ScrapeError> {
    let job = &target.job;
    let mut request = Request::get(target.url.clone());
    let value =
        |text: &str| HeaderValue::from_str(text).map_err(|error| ScrapeError::Request(error.to_string()));
    let accept = if job.json.is_empty() { job.settings.accept() } else { "application/json".to_owned() };
    request.headers.insert(ACCEPT, value(&accept)?);
    request.headers.insert(TIMEOUT_HEADER, value(&target.timeout.as_secs_f64().to_string())?);
    Ok(request)
}

/// The format of a successful response. Any other content type is read as the Prometheus text format.
pub(crate) fn format(response: &Response) -> Result<Format, ScrapeError> {
    if response.status != http::StatusCode::OK {
        return Err(ScrapeError::Status(response.status));
    }
    let content_type = response.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let is_openmetrics =
        content_type.is_some_and(|text| text.to_lowercase().starts_with("application/openmetrics-text"));
    Ok(if is_openmetrics { Format::OpenMetrics } else { Format::Prometheus })
}

pub(crate) fn is_protobuf(response: &Response) -> bool {
    response
        .headers
        .get(CONTENT_TYPE)
        .is_some_and(|it| it.as_bytes().starts_with(b"application/vnd.google.protobuf"))
}
