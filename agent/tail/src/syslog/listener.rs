//! The sockets of one address, on a thread of their own: the kernel's buffer would overflow while the collector waits
//! for its disk.

use super::framing::{Framer, MESSAGE_BYTES_MAX};
use super::queue::{Queue, Received, Transport};
use crate::problems::Problem;
use quorate_common::clock::{Clock, SystemClock, worked};
use rustix::net::sockopt;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Further connections wait in the kernel.
const CONNECTIONS_MAX: usize = 1024;
/// The kernel lowers this to `net.core.rmem_max`.
const SOCKET_BUFFER_BYTES: usize = 4 << 20;
const READ_BYTES: usize = 8 << 10;
/// How large the queue may grow while connections are closed.
const CLOSING_BYTES_MAX: usize = 32 << 20;
const FULL_WAIT: Duration = Duration::from_millis(10);
/// How long a message waits for its line break.
const INCOMPLETE_WAIT: Duration = Duration::from_secs(5);
const COUNT_INTERVAL: Duration = Duration::from_secs(1);
/// Frees the connections of hosts that have gone.
const KEEPALIVE: Duration = Duration::from_secs(120);

/// Dropping it closes the sockets, after their messages are in the queue.
pub(super) struct Listener {
    address: SocketAddr,
    is_full: Arc<AtomicBool>,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Listener {
    pub(super) fn start(address: SocketAddr, queue: Arc<Queue>) -> Result<Listener, Problem> {
        let start = || {
            let udp = std::net::UdpSocket::bind(address)?;
            let tcp = std::net::TcpListener::bind(address)?;
            sockopt::set_socket_recv_buffer_size(&udp, SOCKET_BUFFER_BYTES)?;
            udp.set_nonblocking(true)?;
            tcp.set_nonblocking(true)?;

            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let entered = runtime.enter();
            let datagrams = Datagrams { socket: UdpSocket::from_std(udp)?, queue: queue.clone(), counted: 0 };
            let tcp = TcpListener::from_std(tcp)?;
            drop(entered);

            let (stop, stopped) = oneshot::channel();
            let is_full = Arc::new(AtomicBool::new(false));
            let accepting = accept(tcp, queue, is_full.clone());
            let run = move || {
                quorate_common::telemetry::exit_on_panic();
                runtime.block_on(run(datagrams, accepting, stopped));
            };
            let thread = std::thread::Builder::new().name("syslog".to_owned()).spawn(run)?;
            Ok(Listener { address, is_full, running: Some((stop, thread)) })
        };
        start().inspect(|_| tracing::info!(class = "success", %address, "listening for syslog")).map_err(
            |error: io::Error| {
                let advice = match error.kind() {
                    ErrorKind::PermissionDenied => {
                        "use a port above 1023, or grant CAP_NET_BIND_SERVICE (see docs/reference/log-listeners.md)"
                    }
                    _ => "free the port for UDP and TCP, or change `logs.syslog.listen`",
                };
                Problem { text: format!("cannot listen on {address}: {error}"), advice: advice.to_owned() }
            },
        )
    }

    pub(super) fn problem(&self) -> Option<Problem> {
        self.is_full.load(Relaxed).then(|| Problem {
            text: format!("{} has {CONNECTIONS_MAX} connections, so new ones wait", self.address),
            advice: "spread the senders over more addresses or agents".to_owned(),
        })
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            thread.join().ok();
        }
    }
}

async fn run(mut datagrams: Datagrams, accepting: impl Future<Output = ()>, stopped: oneshot::Receiver<()>) {
    tokio::select! {
        () = datagrams.receive() => {}
        () = accepting => {}
        _ = stopped => {}
    }
    datagrams.close();
}

struct Datagrams {
    socket: UdpSocket,
    queue: Arc<Queue>,
    /// The kernel's drops that the queue has counted.
    counted: u32,
}

impl Datagrams {
    /// While the queue is full, the kernel drops messages, which costs the agent nothing.
    async fn receive(&mut self) {
        let mut buffer = vec![0; MESSAGE_BYTES_MAX];
        let mut ticks = tokio::time::interval(COUNT_INTERVAL);
        let mut cpu_time = Duration::ZERO;
        let mut is_active = false;
        let mut was_full = false;
        loop {
            let has_room = self.queue.has_room(Transport::Udp);
            tokio::select! {
                Ok((length, peer)) = self.socket.recv_from(&mut buffer), if has_room => {
                    is_active = true;
                    push(&self.queue, Transport::Udp, peer.ip(), buffer[..length].to_vec());
                }
                () = sleep(FULL_WAIT), if !has_room => (is_active, was_full) = (true, true),
                _ = ticks.tick() => {
                    let is_counted = !std::mem::take(&mut is_active) || self.count_drops();
                    if std::mem::take(&mut was_full) && !is_counted {
                        self.queue.note_uncounted_drops();
                    }
                    let total = worked();
                    self.queue.count_cpu_time(total.saturating_sub(std::mem::replace(&mut cpu_time, total)));
                }
            }
        }
    }

    /// Takes what the kernel still holds, unless a flood keeps refilling it.
    fn close(mut self) {
        self.count_drops();
        let (Ok(socket), mut buffer) = (self.socket.into_std(), vec![0; MESSAGE_BYTES_MAX]) else { return };
        let limit = self.queue.bytes() + 2 * SOCKET_BUFFER_BYTES;
        while self.queue.bytes() < limit
            && let Ok((length @ 1.., peer)) = socket.recv_from(&mut buffer)
        {
            push(&self.queue, Transport::Udp, peer.ip(), buffer[..length].to_vec());
        }
        if socket.peek_from(&mut buffer).is_ok() {
            self.queue.note_uncounted_drops();
        }
    }

    /// The last column of the kernel's table of sockets counts their drops. Returns whether it could be read.
    fn count_drops(&mut self) -> bool {
        let read = || {
            let inode = rustix::fs::fstat(&self.socket).ok()?.st_ino.to_string();
            let table = if self.socket.local_addr().ok()?.is_ipv4() { "udp" } else { "udp6" };
            let table = std::fs::read_to_string(format!("/proc/self/net/{table}")).ok()?;
            let row = table.lines().find(|row| row.split_ascii_whitespace().nth(9) == Some(&inode))?;
            row.split_ascii_whitespace().nth(12)?.parse::<u32>().ok()
        };
        let Some(total) = read() else { return false };
        self.queue.count_drops(total.wrapping_sub(std::mem::replace(&mut self.counted, total)).into());
        true
    }
}

async fn accept(listener: TcpListener, queue: Arc<Queue>, is_full: Arc<AtomicBool>) {
    let mut connections = JoinSet::new();
    loop {
        is_full.store(connections.len() >= CONNECTIONS_MAX, Relaxed);
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((stream, peer)) => {
                    let (peer, framer, queue) = (peer.ip(), Framer::default(), queue.clone());
                    connections.spawn(Connection { stream, is_refused: false, peer, framer, queue }.read());
                }
                // It would fail again at once while file descriptors are exhausted.
                Err(_) => sleep(10 * FULL_WAIT).await,
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

struct Connection {
    stream: TcpStream,
    is_refused: bool,
    peer: IpAddr,
    framer: Framer,
    queue: Arc<Queue>,
}

impl Connection {
    async fn read(mut self) {
        let stream = &self.stream;
        sockopt::set_socket_keepalive(stream, true)
            .and_then(|()| sockopt::set_tcp_keepidle(stream, KEEPALIVE))
            .ok();
        let mut first = [0];

        // A TLS handshake would be stored as lines of garbage.
        if stream.peek(&mut first).await.is_ok() && first == [0x16] {
            self.is_refused = true;
            return self.queue.note_tls_peer(self.peer.to_canonical());
        }

        loop {
            while !self.queue.has_room(Transport::Tcp) {
                sleep(10 * FULL_WAIT).await;
            }
            let wait = if self.framer.awaits_line_break() { INCOMPLETE_WAIT } else { KEEPALIVE };
            let buffer = self.framer.buffer();
            buffer.reserve(READ_BYTES);
            match timeout(wait, self.stream.read_buf(buffer)).await {
                Ok(Ok(1..)) => self.flush(false),
                Ok(_) => return,
                Err(_) => self.flush(wait == INCOMPLETE_WAIT),
            }
        }
    }

    fn flush(&mut self, is_forced: bool) {
        while let Some(bytes) = self.framer.next(is_forced) {
            push(&self.queue, Transport::Tcp, self.peer, bytes);
        }
    }
}

impl Drop for Connection {
    /// Takes what the kernel has acknowledged, which the sender will not send again.
    fn drop(&mut self) {
        let mut bytes = vec![0; READ_BYTES];
        while !self.is_refused
            && let Ok(length @ 1..) = rustix::io::read(&self.stream, &mut bytes[..])
        {
            if self.queue.bytes() >= CLOSING_BYTES_MAX {
                self.queue.note_uncounted_drops();
                break;
            }
            self.framer.buffer().extend(&bytes[..length]);
            self.flush(false);
        }
        self.flush(true);
    }
}

fn push(queue: &Queue, transport: Transport, peer: IpAddr, bytes: Vec<u8>) {
    if !bytes.trim_ascii().is_empty() {
        queue.push(Received { transport, peer: peer.to_canonical(), at_ns: SystemClock.now().wall.0, bytes });
    }
}
