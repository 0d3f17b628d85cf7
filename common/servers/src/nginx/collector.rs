//! nginx's `stub_status` page, under the names of nginx-prometheus-exporter.

use crate::collector::finding::Recurring;
use crate::collector::{Collector, Finding, Run, Target};
use crate::reason;
use quorate_fetch::{FetchError, HttpClient, Request};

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

pub(crate) struct StatusPage {
    client: HttpClient,
    request: Request,
    connections_max: Option<usize>,
}

#[derive(Default)]
pub(crate) struct History {
    connections_max: Option<usize>,
    /// Connections accepted but not handled, as of the last page.
    dropped: Option<u64>,
    recurring: Recurring,
}

impl History {
    fn assess(&mut self, numbers: &[u64]) -> Vec<Finding> {
        let &[active, accepted, handled, .., waiting] = numbers else { return Vec::new() };
        let total = accepted.saturating_sub(handled);
        let dropped = total.saturating_sub(self.dropped.replace(total).unwrap_or(total));
        let mut findings = Vec::new();
        if let Some(max) = self.connections_max {
            // nginx closes idle connections to make room.
            let used = 100.0 * active.saturating_sub(waiting) as f64 / max as f64;
            if used >= 50.0 {
                findings.push(Finding::new("connections", "", used.min(100.0)));
            }
        }
        if dropped > 0 {
            findings.push(dropping(dropped));
        }
        findings
    }
}

fn dropping(count: u64) -> Finding {
    Finding::new("connections_exhausted", "", count as f64).refusing()
}

impl Collector for StatusPage {
    type History = History;

    fn new(target: Target<'_>) -> Result<StatusPage, String> {
        Ok(StatusPage {
            client: target.http,
            request: Request::get(target.url.clone()),
            connections_max: target.options.count("connections_max"),
        })
    }

    async fn collect(&mut self, history: &mut History, run: Run<'_>) -> Result<(), FetchError> {
        let Run { trace, out, .. } = run;
        history.connections_max = self.connections_max;

        let response = self.client.send(&self.request, trace).await.inspect_err(|error| {
            // A full worker accepts a connection and closes it.
            if error.reason == reason::CONNECTION_CLOSED && history.dropped.is_some() {
                out.findings.push(dropping(1));
            }
        });
        let mut response = response?;
        let mut page = Vec::new();

        if response.status != http::StatusCode::OK {
            let message = format!("server returned HTTP status {}: {ADVICE}", response.status);
            return Err(FetchError::new(reason::STATUS, message));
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

        out.findings = history.assess(&numbers);
        history.recurring.fill(&["connections_exhausted"], &mut out.findings);

        for (name, number) in METRICS.into_iter().zip(numbers) {
            out.add(name, &[], number as f64);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_busy_and_newly_dropped_connections_count() {
        let mut history = History { connections_max: Some(100), ..History::default() };
        assert_eq!(history.assess(&[90, 500, 495, 900, 0, 1, 89]), []);
        assert_eq!(history.assess(&[90, 600, 595, 990, 0, 90, 0]), [Finding::new("connections", "", 90.0)]);
        assert_eq!(history.assess(&[1, 700, 692, 999, 0, 1, 0]), [dropping(3)]);
        assert_eq!(history.assess(&[1, 1, 1, 1, 0, 1, 0]), []);
    }
}
