//! A TCP socket whose reads can be batched with those of other sockets.
//!
//! Waking for each frame of a large fleet costs several times as much as the frame, mostly in cold CPU caches. The
//! sockets of established sessions therefore leave tokio's reactor for an epoll set that is checked on a timer.
//!
//! ```text
//!   direct: woken at once ── the peer allows it, and the listener is busy ──→ batched: woken within 40 ms
//! ```
//!
//! Writes are never delayed. CLI calls, backfill, logs and the start of a session stay direct.

use super::connection::Connections;
use mio::{Events, Interest, Token};
use quorate_limits::peer::{Peer, READ_DELAY};
use std::collections::HashMap;
use std::io::{self, IoSlice, Read, Write};
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::MissedTickBehavior;

/// With fewer connections, the timer would wake about as often as their frames do.
pub(super) const CONNECTIONS_MIN: usize = 100;
/// Events fetched per system call.
const EVENTS_MAX: usize = 1024;

/// The epoll set of a listener's batched sockets. It and its task exist only while there are any.
pub(super) struct Poller {
    connections: Arc<Connections>,
    connections_min: usize,
    set: Mutex<Option<Set>>,
}

struct Set {
    epoll: mio::Poll,
    sockets: HashMap<Token, Arc<Mutex<Readiness>>>,
    next: usize,
}

#[derive(Default)]
struct Readiness {
    /// The last read emptied the socket, and no event has followed.
    is_drained: bool,
    /// The end of the stream or an error is waiting, which causes no further event.
    has_ended: bool,
    /// One task reads and writes a connection.
    waker: Option<Waker>,
}

/// A connection's socket.
pub struct Socket(Mode);

enum Mode {
    Direct(TcpStream, Option<(Arc<Peer>, Arc<Poller>)>),
    Batched(Batched),
}

struct Batched {
    stream: mio::net::TcpStream,
    readiness: Arc<Mutex<Readiness>>,
    token: Token,
    poller: Arc<Poller>,
}

impl Poller {
    /// Creates a poller that takes sockets while at least `connections_min` of `connections` are open.
    pub(super) fn new(connections: Arc<Connections>, connections_min: usize) -> Arc<Poller> {
        Arc::new(Poller { connections, connections_min, set: Mutex::default() })
    }

    /// Registers a duplicate of `stream`, so that a failure leaves the original usable.
    fn add(self: &Arc<Poller>, stream: &TcpStream) -> io::Result<Batched> {
        let mut stream = mio::net::TcpStream::from_std(stream.as_fd().try_clone_to_owned()?.into());
        let mut set = lock(&self.set);
        let set = match &mut *set {
            Some(set) => set,
            none => {
                let epoll = mio::Poll::new()?;
                drop(tokio::spawn(self.clone().run()));
                none.insert(Set { epoll, sockets: HashMap::new(), next: 0 })
            }
        };
        let token = Token(set.next);

        let readiness = Arc::<Mutex<Readiness>>::default();
        set.epoll.registry().register(&mut stream, token, Interest::READABLE | Interest::WRITABLE)?;
        set.sockets.insert(token, readiness.clone());
        set.next = set.next.wrapping_add(1);
        Ok(Batched { stream, readiness, token, poller: self.clone() })
    }

    async fn run(self: Arc<Poller>) {
        let mut events = Events::with_capacity(EVENTS_MAX);
        let mut tick = tokio::time::interval(READ_DELAY);
        tick.set_missed_tick_behavior(MissedTickBehavior::Skip);

        loop {
            tick.tick().await;
            let mut set = lock(&self.set);
            set.take_if(|set| set.sockets.is_empty());
            let Some(Set { epoll, sockets, .. }) = &mut *set else { return };

            // An interrupted call loses no events.
            epoll.poll(&mut events, Some(Duration::ZERO)).ok();
            for event in &events {
                let Some(mut readiness) = sockets.get(&event.token()).map(|it| lock(it)) else { continue };
                readiness.is_drained = false;
                readiness.has_ended |= event.is_read_closed() || event.is_error();
                readiness.waker.iter().for_each(Waker::wake_by_ref);
            }

            if events.iter().count() == EVENTS_MAX {
                tick.reset_immediately();
            }
        }
    }
}

impl Socket {
    pub(super) fn new(stream: TcpStream) -> Socket {
        Socket(Mode::Direct(stream, None))
    }

    /// Lets the socket move to `poller` once `peer` allows it.
    pub(super) fn attach(&mut self, peer: Arc<Peer>, poller: Arc<Poller>) {
        if let Mode::Direct(_, attached) = &mut self.0 {
            *attached = Some((peer, poller));
        }
    }

    fn batch_if_allowed(&mut self) {
        let Mode::Direct(stream, attached) = &mut self.0 else { return };
        let is_due = |(peer, poller): &mut (Arc<Peer>, Arc<Poller>)| {
            peer.allows_read_delay() && poller.connections.count() >= poller.connections_min
        };
        let Some((peer, poller)) = attached.take_if(is_due) else { return };
        match poller.add(stream) {
            Ok(batched) => {
                peer.start_read_delay();
                self.0 = Mode::Batched(batched);
            }
            Err(error) => tracing::debug!(address = %peer.address, %error, "failed to batch reads"),
        }
    }
}

impl Batched {
    fn poll_read(&self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.poll_io(cx, |mut stream, readiness| {
            if readiness.is_drained && !readiness.has_ended {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            let room = buffer.remaining();
            let read = stream.read(buffer.initialize_unfilled());
            // A short read empties the socket, which saves the system call that would confirm it.
            readiness.is_drained = read.as_ref().ok().is_none_or(|bytes| *bytes < room);
            read.map(|bytes| buffer.advance(bytes))
        })
    }

    /// Runs a nonblocking call under the lock, so that no event can fall between the call and the waker's registration.
    fn poll_io<T>(
        &self,
        cx: &mut Context<'_>,
        call: impl FnOnce(&mio::net::TcpStream, &mut Readiness) -> io::Result<T>,
    ) -> Poll<io::Result<T>> {
        // A peer that never pauses must not keep the worker from other tasks.
        let budget = ready!(tokio::task::coop::poll_proceed(cx));
        let mut readiness = lock(&self.readiness);
        match call(&self.stream, &mut readiness) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                readiness.waker.get_or_insert_with(|| cx.waker().clone()).clone_from(cx.waker());
                Poll::Pending
            }
            done => {
                budget.made_progress();
                Poll::Ready(done)
            }
        }
    }
}

impl Drop for Batched {
    fn drop(&mut self) {
        // Closing the descriptor removes it from the epoll set.
        if let Some(set) = &mut *lock(&self.poller.set) {
            set.sockets.remove(&self.token);
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.batch_if_allowed();
        match &mut self.0 {
            Mode::Direct(stream, _) => Pin::new(stream).poll_read(cx, buffer),
            Mode::Batched(batched) => batched.poll_read(cx, buffer),
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match &mut self.0 {
            Mode::Direct(stream, _) => Pin::new(stream).poll_write_vectored(cx, parts),
            Mode::Batched(batched) => batched.poll_io(cx, |mut stream, _| stream.write_vectored(parts)),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.0 {
            Mode::Direct(stream, _) => Pin::new(stream).poll_shutdown(cx),
            Mode::Batched(batched) => Poll::Ready(batched.stream.shutdown(std::net::Shutdown::Write)),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::time::{BootTime, Now, WallTime};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    /// A client, and the server's side after it has read one byte.
    async fn connect(poller: &Arc<Poller>, is_allowed: bool) -> (TcpStream, Socket, Arc<Peer>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, address) = listener.accept().await.unwrap();
        let (mut socket, peer) = (Socket::new(stream), poller.connections.add(address, None));
        socket.attach(peer.clone(), poller.clone());
        if is_allowed {
            peer.allow_read_delay();
        }
        client.write_u8(7).await.unwrap();
        assert_eq!(socket.read_u8().await.unwrap(), 7);
        (client, socket, peer)
    }

    #[tokio::test]
    async fn batches_only_willing_peers_of_a_busy_listener() {
        let poller = Poller::new(Arc::default(), 2);
        let now = Now { boot: BootTime(1_000_000_000), wall: WallTime(1_000_000_000) };
        for (is_allowed, is_batched) in [(true, false), (false, false), (true, true)] {
            let (_client, socket, peer) = connect(&poller, is_allowed).await;
            assert_eq!(matches!(socket.0, Mode::Batched(_)), is_batched);
            assert_eq!(now.boot.since(peer.earliest_arrival(now).boot), READ_DELAY * u32::from(is_batched));
        }
    }

    #[tokio::test]
    async fn batched_socket_carries_more_than_its_buffers_in_both_directions() {
        let poller = Poller::new(Arc::default(), 1);
        let (client, mut socket, _) = connect(&poller, true).await;
        let sent: Vec<u8> = (0..251).collect::<Vec<u8>>().repeat(40_000);
        let (mut reader, mut writer) = client.into_split();
        let (mut there, mut back) = (Vec::new(), Vec::new());
        let server = async {
            socket.read_to_end(&mut there).await.unwrap();
            socket.write_all(&there).await.unwrap();
            socket.shutdown().await.unwrap();
        };
        let client = async {
            writer.write_all(&sent).await.unwrap();
            writer.shutdown().await.unwrap();
            reader.read_to_end(&mut back).await.unwrap();
        };
        tokio::join!(server, client);
        assert!(back == sent);
    }

    #[tokio::test]
    async fn sees_an_end_that_arrives_with_the_last_data_and_restarts_when_needed() {
        let poller = Poller::new(Arc::default(), 1);
        for _ in 0..2 {
            let (mut client, mut socket, _) = connect(&poller, true).await;
            client.write_all(b"bye").await.unwrap();
            drop(client);
            let mut read = Vec::new();
            socket.read_to_end(&mut read).await.unwrap();
            assert_eq!(read, b"bye");
            drop(socket);
            while lock(&poller.set).is_some() {
                tokio::task::yield_now().await;
            }
        }
    }
}
