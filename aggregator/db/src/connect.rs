//! Opens connections to the primary among the hosts of a URL.
//!
//! ```text
//!   host ─► resolve ─► address ─► dial ─► TLS ─► log in ─► writable? ─► session pooling? ─► relay ─► sqlx
//!   └ raced ┘          └─────────────────────────── raced ───────────────────────────────┘
//! ```
//!
//! The host and address that worked last go first, so a dead one delays only the first connection. sqlx can neither
//! do these steps as libpq does nor use a given stream, so it gets the finished session through a [`relay`].

mod backend;
mod config;
mod error;
mod login;
mod parameters;
mod password_file;
mod pooler;
mod recent;
mod relay;
#[cfg(test)]
mod tests;
mod timeline;
mod tls;
mod transport;

pub(crate) use config::{CONNECT_TIMEOUT, Config};
pub(crate) use error::ConnectError;

use backend::Backend;
use error::Failure;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::net::dial;
use quorate_common::net::resolve::Resolver;
use recent::Recent;
use sqlx::PgConnection;
use std::sync::Arc;
use std::time::Duration;
use timeline::Timeline;
use tokio::sync::{Mutex, watch};
use transport::{Address, Endpoint};

/// How long a name server may delay a connection to a name that has resolved before.
const DNS_STALE_AFTER: Duration = Duration::from_millis(250);
/// A standby's transactions are read-only too.
const IDENTIFY: &str = "SELECT pg_is_in_recovery(), current_setting('transaction_read_only'), pg_backend_pid(), \
                        extract(epoch FROM pg_postmaster_start_time())";

/// What all connections to one URL share.
pub(crate) struct Connector {
    pub(crate) config: Config,
    resolver: Resolver,
    /// Where the last connection went. Connections to any other server are closed.
    primary: watch::Sender<Option<Primary>>,
    recent: watch::Sender<Recent>,
    /// Limits the connections that end abandoned statements to one.
    cleanup: Mutex<()>,
}

/// How a session is set up.
#[derive(Clone)]
pub(crate) struct Setup {
    pub(crate) application_name: String,
    /// Neither names nor values contain quotes.
    pub(crate) settings: Vec<(&'static str, String)>,
    /// Whether a read-only primary will do if no server accepts writes.
    pub(crate) may_be_read_only: bool,
}

#[derive(Clone)]
struct Primary {
    endpoint: Endpoint,
    /// When the server started, which identifies it behind several addresses or poolers.
    started: String,
    timeline: Option<Timeline>,
}

impl Connector {
    pub(crate) fn new(config: Config, resolver: &Resolver) -> Arc<Connector> {
        Arc::new(Connector {
            config,
            resolver: resolver.with_stale_after(DNS_STALE_AFTER),
            primary: watch::Sender::new(None),
            recent: watch::Sender::default(),
            cleanup: Mutex::new(()),
        })
    }

    /// Connects to the primary.
    pub(crate) async fn connect(self: &Arc<Self>, setup: Setup) -> Result<PgConnection, ConnectError> {
        let found = match self.try_hosts(Setup { may_be_read_only: false, ..setup.clone() }).await {
            Err(error) if setup.may_be_read_only && error.has_read_only() => self.try_hosts(setup).await,
            found => found,
        };

        // A finished attempt reports its own failures.
        self.recent.send_modify(|recent| recent.refusals.clear());
        let (backend, primary) = found?;
        let before = self.primary.send_replace(Some(primary.clone()));
        let server = self.config.describe(&primary.endpoint);
        if before.is_some_and(|it| it.started != primary.started && it.endpoint != primary.endpoint) {
            tracing::info!(class = "action", server, "connected to another PostgreSQL primary");
        }

        let connection = Box::pin(relay::start(self.clone(), backend, primary)).await;
        connection.map_err(|error| ConnectError::new(server, Failure::Relay(error)))
    }

    /// Whether commits have recently waited for a synchronous standby until they were abandoned.
    pub(crate) fn is_stalled(&self) -> bool {
        self.recent.borrow().is_stalled(SystemClock.now().boot)
    }

    pub(crate) fn explain(&self, reason: String) -> String {
        self.recent.borrow().explain(reason, SystemClock.now().boot)
    }

    fn record_stall(&self) {
        if !self.is_stalled() {
            tracing::warn!(
                class = "failure",
                "abandoned a commit in PostgreSQL: {}",
                crate::replication::STALLED
            );
        }
        self.recent.send_modify(|recent| recent.stalled_at = Some(SystemClock.now().boot));
    }

    async fn try_hosts(self: &Arc<Self>, setup: Setup) -> Result<(Backend, Primary), ConnectError> {
        let last = self.primary.borrow().as_ref().map(|primary| primary.endpoint.clone());
        let mut hosts: Vec<_> = (0..self.config.hosts.len()).collect();
        hosts.sort_by_key(|host| last.as_ref().is_none_or(|last| last.host != *host));
        for host in hosts.iter().copied().skip(1) {
            // So that the addresses are known if the name servers fail together with the primary.
            let connector = self.clone();
            tokio::spawn(async move { connector.addresses(host).await.is_ok() });
        }
        let setup = Arc::new(setup);
        let attempts: Vec<_> =
            hosts.into_iter().map(|host| self.clone().try_host(host, last.clone(), setup.clone())).collect();
        dial::race(attempts).await.map_err(ConnectError::join)
    }

    async fn addresses(&self, host: usize) -> Result<Vec<Address>, Failure> {
        let host = &self.config.hosts[host];
        if let Some(address) = host.fixed_address() {
            return Ok(vec![address]);
        }
        let addresses = self.resolver.resolve(&host.name, host.port).await.map_err(Failure::Resolve)?;
        Ok(dial::interleave(&addresses).into_iter().map(Address::Tcp).collect())
    }

    async fn try_host(
        self: Arc<Self>,
        host: usize,
        last: Option<Endpoint>,
        setup: Arc<Setup>,
    ) -> Result<(Backend, Primary), ConnectError> {
        let unresolved = |failure| ConnectError::new(self.config.hosts[host].to_string(), failure);
        let mut addresses = self.addresses(host).await.map_err(unresolved)?;
        addresses.sort_by_key(|address| last.as_ref().is_none_or(|last| last.address != *address));
        let attempts: Vec<_> = addresses
            .into_iter()
            .map(|address| self.clone().try_endpoint(Endpoint { host, address }, setup.clone()))
            .collect();
        dial::race(attempts).await.map_err(ConnectError::join)
    }

    async fn try_endpoint(
        self: Arc<Self>,
        endpoint: Endpoint,
        setup: Arc<Setup>,
    ) -> Result<(Backend, Primary), ConnectError> {
        let limit = self.config.timeout;
        let opened = tokio::time::timeout(limit, Box::pin(self.open(&endpoint, &setup))).await;
        opened.unwrap_or(Err(Failure::Timeout(limit))).map_err(|failure| {
            let server = self.config.describe(&endpoint);
            // The caller's deadline may pass while another address is still silent.
            if let Some(refusal) = failure.refusal() {
                let entry = (SystemClock.now().boot, refusal);
                self.recent.send_modify(|recent| drop(recent.refusals.insert(server.clone(), entry)));
            }
            ConnectError::new(server, failure)
        })
    }

    /// Returns a session that is ready for use.
    async fn open(&self, endpoint: &Endpoint, setup: &Setup) -> Result<(Backend, Primary), Failure> {
        let mut backend = login::connect(&self.config, endpoint, &setup.application_name).await?;
        let [in_recovery, read_only, pid, started] = backend.query(IDENTIFY).await?;
        if in_recovery == "t" {
            return Err(Failure::Standby);
        }
        if read_only == "on" && !setup.may_be_read_only {
            return Err(Failure::ReadOnly);
        }

        let pid = pid.parse().map_err(|_| Failure::Protocol)?;
        if std::mem::replace(&mut backend.pid, pid) != pid {
            pooler::check(&self.config, endpoint, &mut backend).await?;
        }

        let last = self.primary.borrow().clone();
        let timeline = match &last {
            Some(last) if last.started == started => last.timeline.clone(),
            _ => Timeline::read(&mut backend).await?,
        };
        if timeline
            .as_ref()
            .zip(last.and_then(|it| it.timeline))
            .is_some_and(|(own, last)| own.precedes(&last))
        {
            return Err(Failure::Superseded);
        }

        // Not as the startup parameter `options`, which poolers refuse or drop.
        let settings: Vec<_> = setup
            .settings
            .iter()
            .map(|(name, value)| format!("SELECT set_config('{name}', '{value}', false)"))
            .collect();
        let [_] = backend.query(&settings.join(";")).await?;
        Ok((backend, Primary { endpoint: endpoint.clone(), started, timeline }))
    }
}
