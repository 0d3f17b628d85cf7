//! nginx's `stub_status` page, under the names of nginx-prometheus-exporter.

use super::Collected;
use quorate_fetch::{FetchError, HttpClient, Request, Trace, reason};

/// The page's numbers, in their order.
const METRICS: [&str; 7] = [
    "nginx_connections_active",
    "nginx_connections_accepted",
    "nginx_connections_handled",
    "nginx_http_requests_total",
    "nginx_connections_reading",
    "nginx_connections_writing",
    "nginx_connections_waiting",
];
const PAGE_BYTES_MAX: usize = 1024;
const ADVICE: &str = "serve `stub_status` at this path, or correct `metrics_path`";

pub(super) async fn collect(
    client: &mut HttpClient,
    request: &Request,
    trace: &mut Trace,
    out: &mut Collected,
) -> Result<(), FetchError> {
    let (mut response, mut page) = (client.send(request, trace).await?, Vec::new());
    if response.status != http::StatusCode::OK {
        let message = format!("server returned HTTP status {}: {ADVICE}", response.status);
        return Err(FetchError::new(quorate_probe::reason::STATUS, message));
    }
    while page.len() <= PAGE_BYTES_MAX
        && let Some(chunk) = response.chunk().await?
    {
        page.extend_from_slice(&chunk);
    }
    let page = String::from_utf8_lossy(&page);
    // Some builds add columns to the counters.
    let numbers = |line: &str| {
        line.split_whitespace().filter_map(|word| word.parse().ok()).take(3).collect::<Vec<u64>>()
    };
    let numbers: Vec<u64> = page.lines().flat_map(numbers).collect();
    if !page.starts_with("Active connections:") || numbers.len() != METRICS.len() {
        return Err(FetchError::new(
            reason::PROTOCOL,
            format!("the response is not nginx's status page: {ADVICE}"),
        ));
    }
    METRICS.into_iter().zip(numbers).for_each(|(name, number)| out.add(name, &[], number as f64));
    Ok(())
}
