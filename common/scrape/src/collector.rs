//! Built-in collectors: query PostgreSQL, MySQL, Redis or nginx, and write what its exporter would.
//!
//! The result is a body in the text format, so targets, relabelling, limits and staleness are those of any job. As
//! with an exporter, a server that fails has `up` 1 and its own `*_up` 0.

mod config;
mod finding;
mod login_backoff;
mod mysql;
mod nginx;
mod postgresql;
mod redis;
mod replicas;

pub(crate) use config::Config;

use crate::client;
use crate::discovery::sanitized;
use crate::json::quoted;
use crate::target::Target;
use finding::{Finding, Findings};
use login_backoff::LoginBackoff;
use quorate_common::catalog::{COLLECTOR_FAILURE, FINDING};
use quorate_fetch::{FetchError, HttpClient, Request, Trace, Url, host_of, reason};
use quorate_probe::client::{MysqlClient, PostgresClient, RedisClient, ServerRefusal};
use std::fmt::Write;
use std::time::Duration;

const CONNECTION_AGE_MAX: Duration = Duration::from_secs(300);
/// Prefixes of the series that built-in rules need and that no exporter has.
const FINDING_SERIES: &[&str] = &[
    "quorate_",
    "mysql_queries_failing",
    "mysql_next_replica",
    "mysql_table_batches_unvisited",
    "pg_databases_unvisited",
    "postgresql_next_replica",
    "redis_next_replica",
];

/// The collector of one target.
pub(crate) struct Collector {
    /// The metric that says whether the server answers.
    up: &'static str,
    client: Result<Client, String>,
    runs: u32,
    backoff: LoginBackoff,
    memory: Memory,
}

/// What outlives a connection and a reload.
#[derive(Default)]
struct Memory {
    findings: Findings,
    replicas: replicas::Replicas,
    refusal: Option<ServerRefusal>,
    postgresql: postgresql::History,
    mysql: mysql::History,
    redis: redis::History,
    nginx: nginx::History,
}

enum Client {
    Postgres(PostgresClient),
    Mysql(MysqlClient),
    Redis(RedisClient),
    Nginx(HttpClient, Request, Option<usize>),
}

/// The result of one run.
#[derive(Default)]
pub(crate) struct Collected {
    pub text: String,
    /// Why some series are missing.
    pub warning: Option<String>,
    /// Why all are.
    pub failure: Option<FetchError>,
    /// They count even if the run then fails.
    findings: Vec<Finding>,
    /// The number of replicas, and whether the server is a primary.
    replicas: Option<(usize, bool)>,
}

impl Collector {
    /// The collector for a target, if its job has one.
    pub(crate) fn of(target: &Target) -> Option<Box<Collector>> {
        let (up, client) = match target.job.collector.as_ref()? {
            Config::Postgres(options) => ("pg_up", options.client(&target.url).map(Client::Postgres)),
            Config::Mysql { login, socket, .. } => {
                let mut check = login.clone();
                check.url = Some(target.url.to_string());
                ("mysql_up", MysqlClient::for_check(&check, socket.clone()).map(Client::Mysql))
            }
            Config::Redis { login, .. } => ("redis_up", redis::client(login, &target.url).map(Client::Redis)),
            Config::Nginx { connections_max } => {
                let request = Request::get(target.url.clone());
                ("nginx_up", Ok(Client::Nginx(client::client(target), request, *connections_max)))
            }
        };
        Some(Box::new(Collector {
            up,
            client,
            runs: 0,
            backoff: LoginBackoff::default(),
            memory: Memory::default(),
        }))
    }

    /// The collector for a target's new settings.
    pub(crate) fn reload(earlier: Option<Box<Collector>>, target: &Target) -> Option<Box<Collector>> {
        let mut new = Collector::of(target)?;
        if let Some(earlier) = earlier.filter(|earlier| earlier.up == new.up) {
            new.memory = earlier.memory;
        }
        Some(new)
    }

    pub(crate) async fn collect(&mut self, target: &Target) -> Collected {
        self.renew_connection(target);
        let mut out = Collected { failure: self.backoff.skip(target.interval), ..Collected::default() };
        if out.failure.is_none() {
            out = self.query(target).await;
            self.backoff.record(out.failure.as_ref());
        }

        if let Some(reason) = out.failure.as_ref().map(|failure| failure.reason) {
            out.text = String::new();
            out.warning = None;
            out.add(self.up, &[], 0.0);
            out.add(COLLECTOR_FAILURE.name, &[("reason", reason)], 1.0);
        }

        self.report_findings(target, &mut out);
        if target.job.findings_only {
            out.text = out.text.split_inclusive('\n').filter(|line| supports_findings(line)).collect();
        }
        out
    }

    /// Replaces an old connection, so that a login that no longer works is noticed soon.
    fn renew_connection(&mut self, target: &Target) {
        // A server that refuses clients might not admit the new one.
        if target.interval.saturating_mul(self.runs) >= CONNECTION_AGE_MAX
            && !self.memory.findings.iter().any(|finding| finding.refuses_clients)
            && let Some(new) = Collector::of(target)
        {
            self.client = new.client;
            self.runs = 0;
        }
        self.runs = self.runs.saturating_add(1);
    }

    fn report_findings(&mut self, target: &Target, out: &mut Collected) {
        let Memory { findings, refusal, replicas, .. } = &mut self.memory;
        if let Some((count, is_primary)) = out.replicas {
            replicas.counts_tools = matches!(self.client, Ok(Client::Mysql(_)));
            out.findings.extend(replicas.assess(count, is_primary, target.interval.as_secs_f64()));
        }

        findings.update(std::mem::take(&mut out.findings), out.failure.is_none(), target.interval);
        let kind = target.job.collector.as_ref().map_or("", Config::name);
        if let Some((count, true)) = out.replicas {
            // Rules look up whether this many replicas were connected before the agent restarted.
            out.add(&format!("{kind}_next_replica"), &[("subject", (count + 1).to_string().as_str())], 1.0);
        }

        for Finding { name, subject, value, .. } in findings.iter() {
            out.add(FINDING.name, &[("kind", kind), ("finding", name), ("subject", subject)], *value);
        }

        let service = target.labels.iter().find(|(name, _)| name == "service").map_or("", |(_, value)| value);
        *refusal = findings.refusal().map(|name| ServerRefusal::new(service, target.url.as_str(), name));
    }

    async fn query(&mut self, target: &Target) -> Collected {
        let mut out = Collected::default();
        let mut trace = Trace::default();
        let timeout = target.timeout;
        out.add(self.up, &[], 1.0);

        let query = async {
            match &mut self.client {
                Ok(Client::Postgres(client)) => {
                    postgresql::collect(client, &mut self.memory.postgresql, timeout, &mut trace, &mut out)
                        .await
                }
                Ok(Client::Mysql(client)) => {
                    mysql::collect(client, &mut self.memory.mysql, timeout, &mut trace, &mut out).await
                }
                Ok(Client::Redis(client)) => {
                    redis::collect(client, &mut self.memory.redis, target, &mut trace, &mut out).await
                }
                Ok(Client::Nginx(client, request, connections_max)) => {
                    self.memory.nginx.connections_max = *connections_max;
                    nginx::collect(client, request, &mut self.memory.nginx, &mut trace, &mut out).await
                }
                Err(message) => Err(FetchError::new(reason::CONFIG, message)),
            }
        };

        let outcome = tokio::time::timeout(timeout, Box::pin(query)).await;
        Collected { failure: outcome.unwrap_or_else(|_| Err(trace.timed_out(timeout))).err(), ..out }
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
    if url.scheme() == "unix" {
        return Some(format!("{}:{}", rustix::system::uname().nodename().to_string_lossy(), url.path()));
    }
    // Other loopback addresses may have servers of their own on the same port.
    let is_loopback = matches!(host_of(url), "localhost" | "127.0.0.1" | "::1");
    let port = url.port_or_known_default().map(|port| format!(":{port}")).unwrap_or_default();
    is_loopback.then(|| format!("{}{port}", rustix::system::uname().nodename().to_string_lossy()))
}

fn supports_findings(series: &str) -> bool {
    FINDING_SERIES.iter().any(|prefix| series.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::supports_findings;

    #[test]
    fn findings_only_keeps_what_the_built_in_rules_read() {
        for (preset, prefix) in
            [("postgresql", "pg_"), ("mysql", "mysql_"), ("redis", "redis_"), ("nginx", "nginx_")]
        {
            let path =
                format!("{}/../../aggregator/rules/src/shipped/{preset}.toml", env!("CARGO_MANIFEST_DIR"));
            let (text, up) = (std::fs::read_to_string(path).unwrap(), format!("{prefix}up"));
            assert!(!supports_findings(&up));
            let rules = text.split("[[rule]]").skip(1).filter_map(|it| it.split("[rule.annotations]").next());
            for rule in rules.filter(|it| it.contains("quorate_finding")) {
                let code = rule.lines().filter(|line| !line.starts_with('#'));
                let words = code.flat_map(|line| line.split([' ', '(', ')', '\'']));
                for name in words.filter(|word| word.starts_with(prefix) || word.ends_with("_next_replica")) {
                    let has_substitute = name == up && rule.contains("scrape_duration_seconds");
                    assert!(supports_findings(name) || has_substitute, "{name} in {rule}");
                }
            }
        }
    }
}
