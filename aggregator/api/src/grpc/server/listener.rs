//! The gRPC listener: accept loop, TLS, HTTP/2, limits and timeouts. Every rejection is counted with a reason.
//!
//! ```text
//!   accept ─→ slot (all) ─→ slot (address, wait ≤ 1 s) ─→ first byte ─→ handshake (64 at once, ≤ 5 s)
//!      │          │                  │                        │              │
//!      └──────────┴──────────────────┴── rejected: logged and counted ───────┤
//!                                                                            ↓
//!      closed ←── revoked, expired ── open ←─ request (≤ 10 s) ←─ HTTP/2 preface (≤ 10 s) ─ connection
//! ```
//!
//! The per-address slot is released once a client certificate is verified. A connection without one holds its slot, and
//! is closed after `limits.listener.anonymous_life_ms`. The listener does no authorisation.

mod coarse_timer;
mod connection;
mod first_bytes;
mod frame_limiter;
mod http2;
mod limit;
mod limited_stream;
mod socket;
mod spare_fd;

pub use connection::{Connection, Connections};
pub use http2::serve;
pub use limit::Counters;
pub use quorate_limits::ListenerLimits as Limits;
pub use quorate_limits::peer::{Peer, network};
// The HTTP listener has its own accept loop, built from the same parts.
pub(crate) use first_bytes::expect_tls;
pub(crate) use frame_limiter::Meter;
pub(crate) use limit::{AddressPermit, Addresses, Refusal};
pub(crate) use limited_stream::{ConnectionContext, ConnectionPolicy, Watched};
pub(crate) use spare_fd::Reserve;

use connection::Phases;
use quorate_common::clock::SystemClock;
use quorate_common::shutdown::Shutdown;
use quorate_common::tls::peer_identity;
use quorate_limits::{Current, Reason, Refusals, Slot, Slots, millis};
use rustix::net::sockopt;
use rustls::ServerConfig;
use socket::{Poller, Socket};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio_rustls::TlsAcceptor;
use tokio_stream::wrappers::ReceiverStream;

/// Capacity of the queue of connections that have completed their handshake.
const READY_MAX: usize = 64;
/// Delay after a failed accept. Without it, a process that is out of descriptors would spin.
const BACK_OFF: Duration = Duration::from_millis(100);
/// With the 100 ms back-off, logging every fiftieth failure gives one line per five seconds.
const ACCEPT_ERRORS_PER_LINE: u64 = 50;
/// The response to plain HTTP.
const PLAIN_HTTP_HINT: &str = "This port serves gRPC over TLS. The dashboard and the HTTP API are at `listen.http`, port 7444 by default.";

/// A TLS listener. Built from a bound socket and run with [`Listener::start`].
pub struct Listener {
    name: &'static str,
    tcp: TcpListener,
    shared: Shared,
}

struct Shared {
    tls: watch::Receiver<Arc<ServerConfig>>,
    limits: Current,
    counters: Arc<Counters>,
    connections: Arc<Connections>,
    poller: Arc<Poller>,
    addresses: Arc<Addresses>,
    all: Slots,
    handshakes: Mutex<(u32, Arc<Semaphore>)>,
}

impl Listener {
    /// Creates a listener with fixed limits, called `name` in logs. A new value of `tls` applies to subsequent
    /// connections.
    pub fn new(
        name: &'static str,
        tcp: TcpListener,
        tls: watch::Receiver<Arc<ServerConfig>>,
        limits: Limits,
    ) -> Listener {
        let connections = Arc::<Connections>::default();
        let shared = Shared {
            tls,
            limits: quorate_limits::Limits::from(limits).fixed(),
            counters: Arc::new(Counters::new(Refusals::new(Arc::new(SystemClock)))),
            poller: Poller::new(connections.clone(), socket::CONNECTIONS_MIN),
            connections,
            addresses: Arc::default(),
            all: Slots::default(),
            handshakes: Mutex::new((0, Arc::new(Semaphore::new(0)))),
        };
        Listener { name, tcp, shared }
    }

    /// Switches to reloadable limits, and reports rejections to `refusals`.
    pub fn under(mut self, limits: Current, refusals: Refusals) -> Listener {
        self.shared.limits = limits;
        self.shared.counters = Arc::new(Counters::new(refusals));
        self
    }

    /// The listener's counters.
    pub fn counters(&self) -> Arc<Counters> {
        self.shared.counters.clone()
    }

    /// The open connections, through which they can also be closed.
    pub fn connections(&self) -> Arc<Connections> {
        self.shared.connections.clone()
    }

    /// Accepts connections until shutdown.
    pub fn start(self, shutdown: &Shutdown) -> ReceiverStream<Result<Connection, Infallible>> {
        let (ready, incoming) = mpsc::channel(READY_MAX);
        let stop = shutdown.clone();
        shutdown.spawn("listener", async move { self.accept(ready, &stop).await });
        ReceiverStream::new(incoming)
    }

    async fn accept(self, ready: mpsc::Sender<Result<Connection, Infallible>>, stop: &Shutdown) {
        let Listener { name, tcp, shared } = self;
        let shared = Arc::new(shared);
        let mut handshakes = tokio::task::JoinSet::new();
        let mut reserve = Reserve::take();
        loop {
            tokio::select! {
                () = stop.asked() => break,
                accepted = tcp.accept() => match accepted {
                    Ok((stream, address)) => shared.admit(stream, address, &ready, &mut handshakes),
                    Err(error) => {
                        for address in reserve.shed(&tcp, &error).await {
                            shared.refuse(address, &Refusal::Descriptors);
                        }
                        shared.back_off(name, &error).await;
                    }
                },
                Some(_) = handshakes.join_next() => {}
            }
        }
    }
}

impl Shared {
    /// Takes a listener-wide slot or rejects the connection immediately, so that no queue is unbounded.
    fn admit(
        self: &Arc<Self>,
        stream: TcpStream,
        address: SocketAddr,
        ready: &mpsc::Sender<Result<Connection, Infallible>>,
        handshakes: &mut tokio::task::JoinSet<()>,
    ) {
        self.counters.count_accepted();
        let limits = self.limits.borrow().clone();
        let Some(slot) = self.all.take(limits.door.connections_max) else {
            return self.refuse(address, &Refusal::Connections(limits.door.connections_max));
        };

        let shared = self.clone();
        let ready = ready.clone();
        handshakes.spawn(async move {
            match shared.open(stream, address, slot, limits).await {
                // An error here means that the server has ended.
                Ok(connection) => drop(ready.send(Ok(connection)).await),
                Err(refusal) => shared.refuse(address, &refusal),
            }
        });
    }

    async fn open(
        &self,
        stream: TcpStream,
        address: SocketAddr,
        slot: Slot,
        limits: Arc<quorate_limits::Limits>,
    ) -> Result<Connection, Refusal> {
        let place = self.addresses.enter(address.ip(), &limits.door).await?;
        let deadline = millis(limits.door.handshake_deadline_ms);
        let turns = self.turns(limits.door.handshakes_max);
        let handshake = tokio::time::timeout(deadline, self.handshake(stream, &turns)).await;
        let mut stream = handshake.map_err(|_| Refusal::Slow(deadline))??;
        let certificate = peer_identity(stream.get_ref().1.peer_certificates().unwrap_or_default()).ok();
        let phases = Phases::new(&limits, slot, certificate.is_none().then_some(place));
        self.counters.count_opened();

        let peer = self.connections.add(address, certificate);
        stream.get_mut().0.attach(peer.clone(), self.poller.clone());
        let connections = self.connections.clone();
        let counters = self.counters.clone();
        Ok(Connection::new(stream, phases, ConnectionContext { peer, connections, counters, limits }))
    }

    /// The semaphore that limits concurrent handshakes. When the limit changes, running handshakes keep the old one.
    fn turns(&self, max: u32) -> Arc<Semaphore> {
        let mut handshakes = self.handshakes.lock().unwrap_or_else(PoisonError::into_inner);
        if handshakes.0 != max {
            *handshakes = (max, Arc::new(Semaphore::new(max as usize)));
        }
        handshakes.1.clone()
    }

    async fn handshake(&self, mut stream: TcpStream, turns: &Semaphore) -> Result<connection::Tls, Refusal> {
        set_options(&stream).map_err(Refusal::Socket)?;
        expect_tls(&mut stream, PLAIN_HTTP_HINT).await?;
        if turns.available_permits() == 0 {
            self.counters.refusals().count(Reason::HandshakeQueued, 1);
        }
        // Cannot fail: the semaphore is never closed.
        let _turn = turns.acquire().await.map_err(|_| Refusal::Hung)?;
        let config = self.tls.borrow().clone();
        TlsAcceptor::from(config).accept(Socket::new(stream)).await.map_err(Refusal::Tls)
    }

    fn refuse(&self, address: SocketAddr, refusal: &Refusal) {
        self.counters.refuse(address, refusal);
    }

    /// Logs a failed accept, such as for lack of descriptors, and waits.
    async fn back_off(&self, listener: &'static str, error: &std::io::Error) {
        let before = self.counters.count_accept_error();
        if before.is_multiple_of(ACCEPT_ERRORS_PER_LINE) {
            tracing::error!(listener, %error, failed = before + 1, "failed to accept connections");
        }
        tokio::time::sleep(BACK_OFF).await;
    }
}

/// Disables Nagle's algorithm, and enables TCP keepalive so that the kernel also detects dead peers.
pub(crate) fn set_options(stream: &TcpStream) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, Duration::from_secs(15))?;
    sockopt::set_tcp_keepintvl(stream, Duration::from_secs(5))?;
    sockopt::set_tcp_keepcnt(stream, 3)?;
    Ok(())
}

#[cfg(test)]
mod tests;
