//! Built-in collectors: query PostgreSQL, Redis or nginx, and write what its exporter would.
//!
//! The result is a body in the text format, so targets, relabelling, limits and staleness are those of any job. As
//! with an exporter, a server that fails has `up` 1 and its own `*_up` 0.

mod config;
mod nginx;
mod postgresql;
mod redis;

pub(crate) use config::Config;

use crate::client;
use crate::discovery::sanitized;
use crate::json::quoted;
use crate::target::Target;
use quorate_common::catalog::COLLECTOR_FAILURE;
use quorate_fetch::{FetchError, HttpClient, Request, Trace, Url, host_of, reason};
use quorate_probe::client::{PostgresClient, RedisClient};
use std::fmt::Write;
use std::time::Duration;

const CONNECTION_AGE_MAX: Duration = Duration::from_secs(300);

/// The collector of one target.
pub(crate) struct Collector {
    /// The metric that says whether the server answers.
    up: &'static str,
    client: Result<Client, String>,
    runs: u32,
}

enum Client {
    Postgres(PostgresClient),
    Redis(RedisClient),
    Nginx(HttpClient, Request),
}

/// The result of one run.
#[derive(Default)]
pub(crate) struct Collected {
    pub text: String,
    /// Why some series are missing.
    pub warning: Option<String>,
    /// Why all are.
    pub failure: Option<FetchError>,
}

impl Collector {
    /// The collector for a target, if its job has one.
    pub(crate) fn of(target: &Target) -> Option<Box<Collector>> {
        let (up, client) = match target.job.collector.as_ref()? {
            Config::Postgres(options) => ("pg_up", options.client(&target.url).map(Client::Postgres)),
            Config::Redis { login, .. } => {
                let mut check = login.clone();
                check.url = Some(target.url.to_string());
                ("redis_up", RedisClient::for_check(&check).map(Client::Redis))
            }
            Config::Nginx => {
                let request = Request::get(target.url.clone());
                ("nginx_up", Ok(Client::Nginx(client::client(target), request)))
            }
        };
        Some(Box::new(Collector { up, client, runs: 0 }))
    }

    /// Whether to replace it with a new connection, so that a login that no longer works is noticed soon.
    pub(crate) fn is_due(&self, interval: Duration) -> bool {
        interval.saturating_mul(self.runs) >= CONNECTION_AGE_MAX
    }

    pub(crate) async fn collect(&mut self, timeout: Duration) -> Collected {
        let (mut out, mut trace) = (Collected::default(), Trace::default());
        self.runs += 1;
        out.add(self.up, &[], 1.0);
        let query = async {
            match &mut self.client {
                Ok(Client::Postgres(client)) => {
                    postgresql::collect(client, timeout, &mut trace, &mut out).await
                }
                Ok(Client::Redis(client)) => {
                    client.info(&mut trace).await.map(|info| redis::convert(&info, &mut out))
                }
                Ok(Client::Nginx(client, request)) => {
                    nginx::collect(client, request, &mut trace, &mut out).await
                }
                Err(message) => Err(FetchError::new(reason::CONFIG, message)),
            }
        };
        let outcome = tokio::time::timeout(timeout, Box::pin(query)).await;
        let Err(failure) = outcome.unwrap_or_else(|_| Err(trace.timed_out(timeout))) else { return out };
        let mut out = Collected::default();
        out.add(self.up, &[], 0.0);
        out.add(COLLECTOR_FAILURE.name, &[("reason", failure.reason)], 1.0);
        Collected { failure: Some(failure), ..out }
    }
}

impl Collected {
    fn add(&mut self, name: &str, labels: &[(&str, &str)], value: f64) {
        self.text.push_str(&sanitized(name));
        for (at, (name, value)) in labels.iter().enumerate() {
            write!(self.text, "{}{name}={}", if at == 0 { '{' } else { ',' }, quoted(value)).ok();
        }
        writeln!(self.text, "{} {value}", if labels.is_empty() { "" } else { "}" }).ok();
    }
}

/// The `instance` of a server on loopback. Its address would be the same on every host, and dashboards would mix them.
pub(crate) fn local_instance(url: &Url) -> Option<String> {
    // Other loopback addresses may have servers of their own on the same port.
    let is_loopback = matches!(host_of(url), "localhost" | "127.0.0.1" | "::1");
    let port = url.port_or_known_default().map(|port| format!(":{port}")).unwrap_or_default();
    is_loopback.then(|| format!("{}{port}", rustix::system::uname().nodename().to_string_lossy()))
}
