//! The HTTP server: accepts connections, then authenticates and authorizes each request.
//!
//! ```text
//!   accept ─→ permit (total, per address) ─→ TLS? ─→ HTTP/1.1 │ HTTP/2 ─→ request (headers ≤ 10 s)
//!
//!   request ─→ host, origin ─→ access table ─→ credential ─→ role ─→ permit ─→ router ─→ response
//!                └─ 421 403      └─ 404 405      └─ 401       └─ 403  └─ 429     └─ aborted if the credential ends
//! ```
//!
//! Health probes are answered before the host check. The server is independent of the APIs, which it sees as a single router.

mod accept;
mod activity;
mod body;
mod connection;
mod dispatch;
mod header;
mod in_flight;
mod long_url;
mod probe;
mod standby;

pub use in_flight::InFlightRequests;
pub use standby::serve_standby;

use super::credential::Credential;
use super::cross_site::Hosts;
use super::public_page::Prepared;
use super::session::Sessions;
use crate::grpc::server::listener::Addresses;
use crate::grpc::server::listener::{Connections, Counters};
use axum::Router;
use axum::http::{Extensions, HeaderMap};
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_identity::registry::Registry;
use quorate_limits::{Current, Refusals, Slots};
use quorate_promql::Memory;
use rustls::ServerConfig;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tower_http::compression::predicate::{DefaultPredicate, Predicate, SizeAbove};
use tower_http::compression::{CompressionLayer, CompressionLevel};

/// Smaller responses are sent uncompressed.
const COMPRESSED_BYTES_MIN: u16 = 1024;
/// How often the last-use times of API tokens are persisted.
const NOTE_EVERY: Duration = Duration::from_secs(60);

/// Everything needed to authenticate and authorize a request.
#[derive(Clone)]
pub struct AuthContext {
    /// Enrolled identities and API tokens.
    pub registry: Registry,
    /// Web sessions.
    pub sessions: Sessions,
    /// Allowed hostnames.
    pub hosts: Hosts,
    /// The active limits.
    pub limits: Current,
    /// Counts and logs rejections.
    pub refusals: Refusals,
    /// The clock.
    pub clock: Arc<dyn Clock>,
}

/// A bound listening socket.
pub struct Port {
    /// The socket.
    pub tcp: TcpListener,
    /// Where it listens.
    pub address: SocketAddr,
    /// TLS configuration; `None` for plain HTTP. Updates apply to new connections.
    pub tls: Option<watch::Receiver<Arc<ServerConfig>>>,
}

/// State of the running server, shared by its connections.
struct HttpServer {
    gate: AuthContext,
    tls: Option<watch::Receiver<Arc<ServerConfig>>>,
    router: Router,
    calls: InFlightRequests,
    /// The memory of request bodies. Viewers have their own, so that they cannot keep alerts and samples out.
    viewer_bodies: Memory,
    writer_bodies: Memory,
    used: Mutex<HashMap<[u8; 32], WallTime>>,
    shutdown: Shutdown,
    connections: Arc<Connections>,
    addresses: Arc<Addresses>,
    slots: Slots,
    activities: activity::Activities,
    counters: Arc<Counters>,
}

/// Observable state of the server.
pub struct HttpServerStats {
    /// Connection and rejection counters.
    pub counters: Arc<Counters>,
    /// Open connections.
    pub connections: Arc<Connections>,
}

impl HttpServerStats {
    /// Creates empty state for a server that has not started.
    pub fn new(refusals: Refusals) -> HttpServerStats {
        HttpServerStats { counters: Arc::new(Counters::new(refusals)), connections: Arc::default() }
    }
}

/// Serves `router` until shutdown.
pub fn serve(port: Port, router: Router, gate: AuthContext, served: &HttpServerStats, shutdown: &Shutdown) {
    let is_raw = |_, _, _: &HeaderMap, extensions: &Extensions| extensions.get::<Prepared>().is_none();
    let predicate = DefaultPredicate::new().and(SizeAbove::new(COMPRESSED_BYTES_MIN)).and(is_raw);

    // At the default level, compressing a large result takes longer than refreshing it.
    let is_json = |_, _, headers: &HeaderMap, _: &Extensions| {
        headers.get("content-type").is_some_and(|kind| kind == "application/json")
    };
    let is_large_json = SizeAbove::new(u16::MAX).and(is_json).and(is_raw);
    let router =
        router.layer(CompressionLayer::new().quality(CompressionLevel::Fastest).compress_when(is_large_json));
    let server = Arc::new(HttpServer {
        router: router.layer(CompressionLayer::new().compress_when(predicate)),
        tls: port.tls,
        calls: InFlightRequests::default(),
        viewer_bodies: Memory::default(),
        writer_bodies: Memory::default(),
        used: Mutex::default(),
        shutdown: shutdown.clone(),
        connections: served.connections.clone(),
        addresses: Arc::default(),
        slots: Slots::default(),
        activities: activity::Activities::default(),
        counters: served.counters.clone(),
        gate,
    });

    shutdown.spawn("http credentials", in_flight::enforce(server.clone()));
    shutdown.spawn("http uses", note_uses(server.clone()));
    shutdown.spawn("http", accept::run(port.tcp, server));
}

impl HttpServer {
    /// Records in memory that an API token was used.
    fn used(&self, credential: Credential) {
        if let Credential::Token(hash) = credential {
            let now = self.gate.clock.now().wall;
            self.used.lock().unwrap_or_else(PoisonError::into_inner).insert(hash, now);
        }
    }
}

/// Persists the last-use times of API tokens. They only help to find unused tokens, so rare writes suffice.
async fn note_uses(server: Arc<HttpServer>) {
    let mut period = tokio::time::interval(NOTE_EVERY);
    loop {
        let ends = tokio::select! {
            () = server.shutdown.asked() => true,
            _ = period.tick() => false,
        };

        let used = std::mem::take(&mut *server.used.lock().unwrap_or_else(PoisonError::into_inner));
        let used: Vec<_> = used.into_iter().collect();
        if !used.is_empty()
            && let Err(error) = server.gate.registry.note_access(&used).await
        {
            tracing::error!(class = "failure", error = chain(&error), "failed to record token usage");
        }

        if ends {
            return;
        }
    }
}
