//! The demo's sample service: a small HTTP server with metrics and a log, which can be deployed and broken.

use super::log_files::{append, source_config};
use anyhow::Context;
use quorate_common::clock::{Clock, SystemClock};
use serde_json::json;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};

/// The name of the service, its scrape job and its log source.
pub(crate) const NAME: &str = "shop";
/// The version that works.
pub(crate) const VERSION: &str = "2.3.1";
/// The version of the bad deploy.
pub(crate) const BAD_VERSION: &str = "2.4.0";
const MISSING_COLUMN: &str = "column orders.discount_code does not exist";
const REQUEST_BYTES_MAX: u64 = 16 * 1024;
/// For a request and its answer.
pub(super) const REQUEST_TIME_MAX: Duration = Duration::from_secs(5);
/// The upper bounds of the latency histogram, in seconds.
const BUCKETS: [f64; 6] = [0.0001, 0.001, 0.01, 0.1, 1.0, f64::INFINITY];

/// The running service, which stops when dropped.
#[derive(Debug)]
pub(crate) struct Service {
    /// Its loopback address.
    pub address: SocketAddr,
    /// Controls it.
    pub handle: ServiceHandle,
    task: AbortHandle,
}

/// Changes the running service.
#[derive(Clone, Debug)]
pub(crate) struct ServiceHandle(Arc<Mutex<State>>);

/// Why the health check fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The user requested `/break`.
    Requested,
    /// The bad version needs a database migration that has not run.
    MissingColumn,
}

#[derive(Debug, Default)]
struct State {
    address: String,
    log: PathBuf,
    version: &'static str,
    fault: Option<Fault>,
    requests: BTreeMap<u16, u64>,
    buckets: [u64; BUCKETS.len()],
    seconds: f64,
}

impl Service {
    /// Listens on a free port, and logs to a file in `dir`.
    pub(crate) async fn start(dir: &Path) -> anyhow::Result<Service> {
        let listener =
            TcpListener::bind("127.0.0.1:0").await.context("failed to start the sample service")?;
        let address = listener.local_addr()?;
        let log = dir.join(format!("{NAME}.log"));
        let state = State { address: address.to_string(), log, version: VERSION, ..State::default() };
        state.write_log("info", "service started");

        let handle = ServiceHandle(Arc::new(Mutex::new(state)));
        let state = handle.clone();
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                while connections.try_join_next().is_some() {}
                connections.spawn(tokio::time::timeout(REQUEST_TIME_MAX, serve(stream, state.clone())));
            }
        });
        Ok(Service { address, handle, task: task.abort_handle() })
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

    /// An agent's configuration: it collects the service's log.
    pub(crate) fn log_config(&self) -> String {
        source_config(NAME, &self.handle.lock().log)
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

impl ServiceHandle {
    /// Switches to a version, which shows in the metrics and the log.
    pub(crate) fn set_version(&self, version: &'static str) {
        let mut state = self.lock();
        state.version = version;
        state.write_log("info", "service started");
    }

    /// Why the health check fails, if it does.
    pub(crate) fn fault(&self) -> Option<Fault> {
        self.lock().fault
    }

    /// Makes the health check fail, or pass again.
    pub(crate) fn set_fault(&self, fault: Option<Fault>) {
        self.lock().fault = fault;
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Returns the request line, and skips the headers.
pub(super) async fn read_request(stream: &mut TcpStream) -> std::io::Result<String> {
    let mut lines = BufReader::new(stream.take(REQUEST_BYTES_MAX)).lines();
    let request = lines.next_line().await?.unwrap_or_default();
    while lines.next_line().await?.is_some_and(|header| !header.is_empty()) {}
    Ok(request)
}

/// Answers one request and closes the connection.
async fn serve(mut stream: TcpStream, state: ServiceHandle) -> std::io::Result<()> {
    let begin = SystemClock.now().boot;
    let request = read_request(&mut stream).await?;
    let (status, body) = {
        let mut state = state.lock();
        let (status, body) = state.respond(request.split(' ').nth(1).unwrap_or_default());
        state.count(status, SystemClock.now().boot.since(begin).as_secs_f64());
        (status, body)
    };
    let content_type = if body.starts_with('{') { "application/json" } else { "text/plain; version=0.0.4" };
    let headers = format!("Content-Type: {content_type}\r\nConnection: close");
    let response = format!("HTTP/1.1 {status} \r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(response.as_bytes()).await
}

impl State {
    fn respond(&mut self, path: &str) -> (u16, String) {
        match path {
            "/break" | "/repair" => {
                self.fault = (path == "/break").then_some(Fault::Requested);
                (200, format!("{NAME} is {}\n", if self.fault.is_some() { "broken" } else { "repaired" }))
            }
            "/health" => self.health(),
            "/targets" => (200, format!("[{{\"targets\": [\"{}\"]}}]\n", self.address)),
            "/metrics" => (200, self.metrics()),
            _ => (404, "try /health, /metrics, /break or /repair\n".to_owned()),
        }
    }

    fn health(&self) -> (u16, String) {
        let (status, cause, body) = match self.fault {
            None => {
                self.write_log("info", "GET /health succeeded");
                return (200, "ok\n".to_owned());
            }
            Some(Fault::Requested) => (503, "broken on request", "broken\n".to_owned()),
            Some(Fault::MissingColumn) => (500, MISSING_COLUMN, json!({"error": MISSING_COLUMN}).to_string()),
        };
        self.write_log("error", &format!("GET /health failed: {cause}"));
        (status, body)
    }

    fn write_log(&self, level: &str, message: &str) {
        let time = SystemClock.now().wall.to_string();
        let line = json!({"timestamp": time, "level": level, "message": message, "version": self.version});
        // The service works without its log, and the next line tries again.
        append(&self.log, line.to_string()).ok();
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
        let mut text = format!("# TYPE {NAME}_build_info gauge\n");
        writeln!(text, "{NAME}_build_info{{version=\"{}\"}} 1", self.version).ok();
        text += "# TYPE http_requests_total counter\n";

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
pub(crate) mod tests {
    use super::*;

    /// Returns the whole response.
    pub(crate) async fn get(service: &Service, path: &str) -> String {
        let mut stream = TcpStream::connect(service.address).await.unwrap();
        stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: a\r\n\r\n").as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response
    }

    #[tokio::test]
    async fn bad_version_shows_in_metrics_response_and_log() {
        let dir = tempfile::tempdir().unwrap();
        let service = Service::start(dir.path()).await.unwrap();
        service.handle.set_version(BAD_VERSION);
        service.handle.set_fault(Some(Fault::MissingColumn));
        assert!(get(&service, "/metrics").await.contains("\nshop_build_info{version=\"2.4.0\"} 1\n"));
        let response = get(&service, "/health").await;
        assert!(response.starts_with("HTTP/1.1 500 \r\nContent-Type: application/json\r\n"), "{response}");
        assert!(response.ends_with(&format!(r#"{{"error":"{MISSING_COLUMN}"}}"#)), "{response}");
        let log = std::fs::read_to_string(dir.path().join("shop.log")).unwrap();
        let last = log.lines().last().unwrap();
        assert!(last.contains(r#""level":"error""#) && last.contains(MISSING_COLUMN), "{log}");
    }

    #[tokio::test]
    async fn breaks_on_request_and_counts_requests() {
        let dir = tempfile::tempdir().unwrap();
        let service = Service::start(dir.path()).await.unwrap();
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
