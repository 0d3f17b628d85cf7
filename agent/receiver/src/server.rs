//! Listeners and connections. Every address serves HTTP/1.1 and cleartext HTTP/2.

use crate::components::{Sample, sample};
use crate::request::Handler;
use crate::state::Refused;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use quorate_common::catalog;
use quorate_common::model::time::BootTime;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::AbortHandle;

/// Beyond this, the connection that has been idle longest is closed, so leaked connections cannot lock others out.
const CONNECTIONS_MAX: usize = 256;
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
const STREAMS_MAX: u32 = 4;
/// The limit on a connection's read buffer, and so on request headers.
const BUFFER_BYTES: u32 = 64 * 1024;
/// The pause after a failed accept, which would otherwise fail again at once while file descriptors are exhausted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The listeners and their connections.
pub(crate) struct Server {
    handler: Arc<Handler>,
    /// `None` for an address that could not be bound.
    listeners: BTreeMap<SocketAddr, Option<TcpListener>>,
    connections: Vec<Connection>,
}

/// Dropping it closes the connection.
struct Connection {
    address: SocketAddr,
    accepted: BootTime,
    /// When its last request began, as a `BootTime`; 0 before the first.
    last_request: Arc<AtomicU64>,
    task: AbortHandle,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Connection {
    fn idle_since(&self) -> BootTime {
        self.accepted.max(BootTime(self.last_request.load(Ordering::Relaxed)))
    }
}

impl Server {
    pub(crate) fn new(handler: Arc<Handler>) -> Server {
        Server { handler, listeners: BTreeMap::new(), connections: Vec::new() }
    }

    /// Listens on exactly these addresses. One that cannot be bound is logged once, and tried again on the next call.
    pub(crate) async fn listen(&mut self, addresses: &[SocketAddr]) {
        self.listeners.retain(|address, _| addresses.contains(address));
        self.connections.retain(|connection| addresses.contains(&connection.address));

        for &address in addresses {
            let is_new = !self.listeners.contains_key(&address);
            let listener = self.listeners.entry(address).or_default();
            if listener.is_some() {
                continue;
            }

            match TcpListener::bind(address).await {
                Ok(bound) => {
                    tracing::info!(class = "success", %address, "receiver is listening");
                    *listener = Some(bound);
                }
                Err(error) if is_new => tracing::error!(
                    class = "failure", %address, %error,
                    "receiver failed to listen and keeps trying: free the port, or change `receiver.listen`"
                ),
                Err(_) => {}
            }
        }
    }

    /// Accepts one connection and starts serving it. Cancel safe.
    pub(crate) async fn accept(&mut self) {
        let (address, accepted) = std::future::poll_fn(|context| {
            let ready = self.listeners.iter().find_map(|(address, listener)| {
                let Poll::Ready(accepted) = listener.as_ref()?.poll_accept(context) else { return None };
                Some((*address, accepted))
            });
            ready.map_or(Poll::Pending, Poll::Ready)
        })
        .await;
        match accepted {
            Ok((stream, _)) => self.serve(address, stream),
            Err(error) => {
                self.handler.state().refuse(Refused::Connection, 1, &error.to_string(), self.handler.now());
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }

    /// Closes the connections that have been idle too long.
    pub(crate) fn close_idle(&mut self, now: BootTime) {
        self.connections.retain(|connection| {
            let is_unused = connection.last_request.load(Ordering::Relaxed) == 0;
            let timeout = if is_unused { FIRST_REQUEST_TIMEOUT } else { IDLE_TIMEOUT };
            !connection.task.is_finished() && now.since(connection.idle_since()) < timeout
        });
    }

    /// Whether each address is bound.
    pub(crate) fn samples(&self) -> impl Iterator<Item = Sample> {
        self.listeners.iter().filter_map(|(address, listener)| {
            let is_up = u8::from(listener.is_some());
            sample(&catalog::AGENT_RECEIVER_UP, &[("address", &address.to_string())], is_up.into())
        })
    }

    fn serve(&mut self, address: SocketAddr, stream: TcpStream) {
        let now = self.handler.now();
        self.close_idle(now.boot);

        if self.connections.len() >= CONNECTIONS_MAX {
            self.connections.sort_by_key(Connection::idle_since);
            self.connections.remove(0);
            let cause =
                format!("more than {CONNECTIONS_MAX} connections: closed the one that was idle longest");
            self.handler.state().refuse(Refused::Connection, 1, &cause, now);
        }

        let last_request = Arc::new(AtomicU64::new(0));
        let handler = self.handler.clone();
        let activity = last_request.clone();
        let service = service_fn(move |request: http::Request<hyper::body::Incoming>| {
            activity.store(handler.now().boot.0, Ordering::Relaxed);
            let handler = handler.clone();
            async move { Ok::<_, Infallible>(handler.handle(request).await) }
        });

        stream.set_nodelay(true).ok();
        let task = tokio::spawn(async move {
            let mut builder = auto::Builder::new(TokioExecutor::new());
            builder.http1().max_buf_size(BUFFER_BYTES as usize).half_close(true);
            builder.http2().max_concurrent_streams(STREAMS_MAX).initial_connection_window_size(BUFFER_BYTES);
            // A connection error only means that the client went away or did not speak HTTP.
            builder.serve_connection(TokioIo::new(stream), service).await.ok();
        });

        self.connections.push(Connection {
            address,
            accepted: now.boot,
            last_request,
            task: task.abort_handle(),
        });
    }
}
