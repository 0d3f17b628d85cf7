//! The demo's sample service: a small HTTP server to check and scrape, which can be broken on request.

use anyhow::Context;
use quorate_common::clock::{Clock, SystemClock};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};

/// The name of the service and of its scrape job.
pub(crate) const NAME: &str = "shop";
const REQUEST_BYTES_MAX: u64 = 16 * 1024;
const REQUEST_TIME_MAX: Duration = Duration::from_secs(5);
/// The upper bounds of the latency histogram, in seconds.
const BUCKETS: [f64; 6] = [0.0001, 0.001, 0.01, 0.1, 1.0, f64::INFINITY];

/// The running service, which stops when dropped.
#[derive(Debug)]
pub(crate) struct Service {
    /// Its loopback address.
    pub address: SocketAddr,
    task: AbortHandle,
}

#[derive(Debug, Default)]
struct State {
    address: String,
    is_broken: bool,
    requests: BTreeMap<u16, u64>,
    buckets: [u64; BUCKETS.len()],
    seconds: f64,
}

impl Service {
    /// Listens on a free port.
    pub(crate) async fn start() -> anyhow::Result<Service> {
        let listener =
            TcpListener::bind("127.0.0.1:0").await.context("failed to start the sample service")?;
        let address = listener.local_addr()?;
        let state = Arc::new(Mutex::new(State { address: address.to_string(), ..State::default() }));
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                while connections.try_join_next().is_some() {}
                connections.spawn(tokio::time::timeout(REQUEST_TIME_MAX, serve(stream, state.clone())));
            }
        });
        Ok(Service { address, task: task.abort_handle() })
    }

    /// The aggregator's configuration: every agent checks the service, and a majority decides.
    pub(crate) fn check(&self) -> String {
        format!(
            "[[check]]\nname = \"{NAME}\"\nurl = \"http://{}/health\"\ninterval = \"2s\"\nfor = \"4s\"\n\
             locations = '{{node=~\"n[0-9]+\"}}'\n",
            self.address
        )
    }

    /// An agent's configuration: it may check the service.
    pub(crate) fn agent_config(&self) -> String {
        format!("[remote_checks]\nallow = [\"{}\"]\n", self.address)
    }

    /// An agent's drop-in file: a job that discovers the service and scrapes it.
    pub(crate) fn drop_in(&self) -> String {
        format!(
            "[[scrape.scrape_configs]]\njob_name = \"{NAME}\"\nscrape_interval = \"2s\"\n\
             http_sd_configs = [{{ url = \"http://{}/targets\" }}]\n",
            self.address
        )
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Answers one request and closes the connection.
async fn serve(mut stream: TcpStream, state: Arc<Mutex<State>>) -> std::io::Result<()> {
    let begin = SystemClock.now().boot;
    let mut lines = BufReader::new((&mut stream).take(REQUEST_BYTES_MAX)).lines();
    let request = lines.next_line().await?.unwrap_or_default();
    while lines.next_line().await?.is_some_and(|header| !header.is_empty()) {}
    let (status, body) = {
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        let (status, body) = state.respond(request.split(' ').nth(1).unwrap_or_default());
        state.count(status, SystemClock.now().boot.since(begin).as_secs_f64());
        (status, body)
    };
    let headers = "Content-Type: text/plain; version=0.0.4\r\nConnection: close";
    let response = format!("HTTP/1.1 {status} \r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(response.as_bytes()).await
}

impl State {
    fn respond(&mut self, path: &str) -> (u16, String) {
        match path {
            "/break" | "/repair" => {
                self.is_broken = path == "/break";
                (200, format!("{NAME} is {}\n", if self.is_broken { "broken" } else { "repaired" }))
            }
            "/health" if self.is_broken => (503, "broken\n".to_owned()),
            "/health" => (200, "ok\n".to_owned()),
            "/targets" => (200, format!("[{{\"targets\": [\"{}\"]}}]\n", self.address)),
            "/metrics" => (200, self.metrics()),
            _ => (404, "try /health, /metrics, /break or /repair\n".to_owned()),
        }
    }

    fn count(&mut self, status: u16, seconds: f64) {
        *self.requests.entry(status).or_default() += 1;
        self.seconds += seconds;
        for (count, bound) in self.buckets.iter_mut().zip(BUCKETS) {
            *count += u64::from(seconds <= bound);
        }
    }

    fn metrics(&self) -> String {
        const LATENCY: &str = "http_request_duration_seconds";
        let mut text = "# TYPE http_requests_total counter\n".to_owned();
        for (status, count) in &self.requests {
            writeln!(text, "http_requests_total{{status=\"{status}\"}} {count}").ok();
        }
        writeln!(text, "# TYPE {LATENCY} histogram").ok();
        for (count, bound) in self.buckets.iter().zip(BUCKETS) {
            let bound = if bound.is_finite() { bound.to_string() } else { "+Inf".to_owned() };
            writeln!(text, "{LATENCY}_bucket{{le=\"{bound}\"}} {count}").ok();
        }
        let count: u64 = self.requests.values().sum();
        text + &format!("{LATENCY}_sum {}\n{LATENCY}_count {count}\n", self.seconds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn get(service: &Service, path: &str) -> String {
        let mut stream = TcpStream::connect(service.address).await.unwrap();
        stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: a\r\n\r\n").as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response
    }

    #[tokio::test]
    async fn breaks_on_request_and_counts_requests() {
        let service = Service::start().await.unwrap();
        for (path, status) in
            [("/health", 200), ("/break", 200), ("/health", 503), ("/repair", 200), ("/health", 200)]
        {
            assert!(get(&service, path).await.starts_with(&format!("HTTP/1.1 {status} ")), "{path}");
        }
        let metrics = get(&service, "/metrics").await;
        assert!(metrics.contains("{status=\"200\"} 4\nhttp_requests_total{status=\"503\"} 1\n"), "{metrics}");
        assert!(metrics.contains("_bucket{le=\"+Inf\"} 5\n"), "{metrics}");
    }
}
