//! The accept loop, the TLS handshake and HTTP connection setup.

use super::HttpServer;
use super::activity::Activity;
use super::connection::{HttpConnectionLimits, HttpStream};
use super::dispatch::answer;
use super::long_url::LongUrlStream;
use crate::grpc::server::listener::ConnectionContext;
use crate::grpc::server::listener::Refusal;
use crate::grpc::server::listener::Reserve;
use crate::grpc::server::listener::{AddressPermit, expect_tls, set_options};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use quorate_limits::ListenerLimits;
use quorate_limits::{Http2Limits, HttpLimits, Limits, Reason, Slot, millis};
use std::net::{IpAddr, SocketAddr};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

/// Grace period for in-flight responses at shutdown.
const LAST_WORDS: Duration = Duration::from_millis(500);
/// Wait after a failed accept: without it, a process out of descriptors would spin.
const BACK_OFF: Duration = Duration::from_millis(100);
/// With `BACK_OFF`, logging every 50th accept error gives one line per five seconds.
const ACCEPT_ERRORS_PER_LINE: u64 = 50;
/// The response to plain HTTP on a TLS listener.
const PLAIN_HTTP_HINT: &str = "This port requires TLS: use https:// instead of http://.";

/// Accepts connections until shutdown, then briefly drains the open ones.
pub(super) async fn run(tcp: TcpListener, server: Arc<HttpServer>) {
    let mut open = JoinSet::new();
    let mut reserve = Reserve::take();
    loop {
        tokio::select! {
            () = server.shutdown.asked() => break,
            accepted = tcp.accept() => match accepted {
                Ok((stream, address)) => admit(&server, stream, address, &mut open),
                Err(error) => {
                    for address in reserve.shed(&tcp, &error).await {
                        server.refuse(address, &Refusal::Descriptors);
                    }
                    let before = server.counters.count_accept_error();
                    if before.is_multiple_of(ACCEPT_ERRORS_PER_LINE) {
                        tracing::error!(listener = "http", %error, failed = before + 1, "failed to accept connections");
                    }
                    tokio::time::sleep(BACK_OFF).await;
                }
            },
            Some(_) = open.join_next() => {}
        }
    }

    drop(tcp);

    // Dropping the set aborts the rest: a client that stays connected must not delay shutdown.
    tokio::time::timeout(2 * LAST_WORDS, async { while open.join_next().await.is_some() {} }).await.ok();
}

fn admit(server: &Arc<HttpServer>, stream: TcpStream, address: SocketAddr, open: &mut JoinSet<()>) {
    server.counters.count_accepted();
    let limits = server.gate.limits.borrow().clone();
    let max = limits.http.connections_max;

    // An evicted connection holds its slot until it has closed, so its replacement briefly exceeds the limit.
    let replace_idle = || {
        let slot = server.slots.take(max.saturating_mul(2))?;
        let has_evicted = server.activities.evict(None);
        has_evicted.then_some(slot)
    };
    let Some(slot) = server.slots.take(max).or_else(replace_idle) else {
        return server.refuse(address, &Refusal::Connections(max));
    };

    let server = server.clone();
    open.spawn(async move {
        match server.open(stream, address, slot, limits.clone()).await {
            Ok(wire) => Box::pin(server.carry(wire, &limits)).await,
            Err(refusal) => server.refuse(address, &refusal),
        }
    });
}

impl HttpServer {
    fn refuse(&self, address: SocketAddr, refusal: &Refusal) {
        self.counters.refuse(address, refusal);
    }

    /// Takes one of the address's permits, from an idle connection if none is free.
    async fn address_permit(&self, address: IpAddr, limits: &Limits) -> Result<AddressPermit, Refusal> {
        let HttpLimits { connections_max, per_address_max, .. } = limits.http;
        let limits =
            ListenerLimits { connections_max, unproven_per_address_max: per_address_max, ..limits.door };
        if self.addresses.is_full(address) {
            self.activities.evict(Some(address));
        }
        match self.addresses.enter(address, &limits).await {
            // A connection may have become idle during the wait.
            Err(_) if self.activities.evict(Some(address)) => self.addresses.enter(address, &limits).await,
            entered => entered,
        }
    }

    async fn open(
        &self,
        stream: TcpStream,
        address: SocketAddr,
        slot: Slot,
        limits: Arc<Limits>,
    ) -> Result<HttpStream, Refusal> {
        let activity = Activity::new(address.ip(), self.address_permit(address.ip(), &limits).await?);
        set_options(&stream).map_err(Refusal::Socket)?;

        let local = stream.local_addr().map_err(Refusal::Socket)?.ip();
        let config = self.tls.as_ref().map(|tls| tls.borrow().clone());
        let stream: Box<dyn super::connection::Stream> = match config {
            None => Box::new(stream),
            Some(config) => {
                let deadline = millis(limits.door.handshake_deadline_ms);
                let shaken = tokio::time::timeout(deadline, handshake(stream, TlsAcceptor::from(config)));
                shaken.await.map_err(|_| Refusal::Slow(deadline))??
            }
        };

        self.counters.count_opened();
        let peer = self.connections.add(address, None);
        let connections = self.connections.clone();
        let counters = self.counters.clone();
        let beginning = HttpConnectionLimits::new(peer.clone(), local, &limits, slot, activity);
        Ok(HttpStream::new(stream, beginning, ConnectionContext { peer, connections, counters, limits }))
    }

    async fn carry(self: Arc<Self>, wire: HttpStream, limits: &Limits) {
        let line = wire.rules().line();
        let builder = builder(&limits.http, &limits.http2);
        let caller = (self.clone(), line.clone());
        let (wire, long_query) =
            LongUrlStream::new(wire, line.activity.clone(), limits.http.header_bytes_max as usize);
        let service = service_fn(move |mut request| {
            long_query.attach(&mut request);
            let (server, line) = caller.clone();
            Box::pin(async move { Ok::<_, std::convert::Infallible>(answer(&server, line, request).await) })
        });
        let mut served = std::pin::pin!(builder.serve_connection_with_upgrades(TokioIo::new(wire), service));
        let idle_timeout = millis(limits.http.idle_timeout_ms);
        self.activities.insert(line.peer.number(), line.activity.clone());

        let outcome = tokio::select! {
            ended = &mut served => ControlFlow::Break(ended),
            () = self.shutdown.asked() => ControlFlow::Continue(LAST_WORDS),
            // A request that has just arrived may still finish.
            () = line.activity.expired(idle_timeout) => ControlFlow::Continue(millis(limits.query.deadline_ms_max)),
        };

        self.activities.remove(line.peer.number());
        let ended = match outcome {
            ControlFlow::Break(ended) => ended,
            ControlFlow::Continue(grace) => {
                served.as_mut().graceful_shutdown();
                tokio::time::timeout(grace, served).await.unwrap_or(Ok(()))
            }
        };

        if let Err(error) = ended
            && !line.peer.close.is_cancelled()
        {
            self.report_error(&*error, line.peer.address);
        }
    }

    /// Reports a connection error. Timeouts and parse errors count as rejections; disconnects are routine.
    fn report_error(&self, error: &(dyn std::error::Error + 'static), address: SocketAddr) {
        let refuse = |reason| self.counters.refusals().refuse(reason, address, &error);
        match error.downcast_ref::<hyper::Error>() {
            Some(fault) if fault.is_timeout() => refuse(Reason::RequestTimeout),
            Some(fault) if fault.is_parse() => refuse(Reason::Http),
            _ => tracing::debug!(%address, %error, "connection failed"),
        }
    }
}

async fn handshake(
    mut stream: TcpStream,
    acceptor: TlsAcceptor,
) -> Result<Box<dyn super::connection::Stream>, Refusal> {
    expect_tls(&mut stream, PLAIN_HTTP_HINT).await?;
    Ok(Box::new(acceptor.accept(stream).await.map_err(Refusal::Tls)?))
}

fn builder(http: &HttpLimits, http2: &Http2Limits) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        // This timeout would include idle time. `HttpConnectionLimits` enforces the header deadline instead.
        .header_read_timeout(None)
        .max_buf_size(http.header_bytes_max as usize);

    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(http2.streams_max)
        .initial_stream_window_size(http2.stream_window_bytes)
        .initial_connection_window_size(http2.connection_window_bytes)
        .max_header_list_size(http.header_bytes_max)
        .max_send_buf_size(http2.send_buffer_bytes_max as usize)
        .max_pending_accept_reset_streams(http2.pending_resets_max as usize)
        .max_local_error_reset_streams(http2.faulty_streams_max as usize)
        .keep_alive_interval(millis(http2.ping_every_ms))
        .keep_alive_timeout(millis(http2.ping_timeout_ms));
    builder
}
