//! A stream wrapper that enforces connection limits. It fails when the server closes it, a timeout expires, the peer
//! sends too much, or the peer stops reading.
//!
//! ```text
//!   HTTP ─ read ─→ closed? timed out? ─→ stream ─→ the policy inspects the bytes ─→ HTTP
//!        ─ write ─→ closed? ─→ stream ─ blocked for the write deadline ─→ closed
//! ```
//!
//! Each listener defines its limits and timeouts by implementing [`ConnectionPolicy`].

use super::connection::Connections;
use super::limit::{Counters, Refusal};
use quorate_limits::peer::Peer;
use quorate_limits::{Limits, millis};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;
use tokio_util::sync::WaitForCancellationFutureOwned;

/// A listener's policy for its connections.
pub trait ConnectionPolicy {
    /// Resolves when a timeout expires, waking the reader.
    fn poll_over(&mut self, cx: &mut Context<'_>, kept: &ConnectionContext) -> Poll<Refusal>;

    /// Inspects the bytes that were read.
    ///
    /// # Errors
    /// A limit was exceeded.
    fn look(&mut self, bytes: &[u8], kept: &ConnectionContext) -> Result<(), Refusal>;
}

/// State that lives as long as a connection.
pub struct ConnectionContext {
    /// The remote peer.
    pub peer: Arc<Peer>,
    /// The set of open connections that lists it.
    pub connections: Arc<Connections>,
    /// The listener's counters.
    pub counters: Arc<Counters>,
    /// The limits that it was accepted under.
    pub limits: Arc<Limits>,
}

/// What HTTP reads from and writes to.
pub struct Watched<S, R> {
    stream: S,
    rules: R,
    kept: ConnectionContext,
    closed: Pin<Box<WaitForCancellationFutureOwned>>,
    /// Runs while writes are blocked.
    stalled: Option<Pin<Box<Sleep>>>,
}

impl<S, R> Watched<S, R> {
    /// Wraps a stream with a policy.
    pub fn new(stream: S, rules: R, kept: ConnectionContext) -> Watched<S, R> {
        let closed = Box::pin(kept.peer.close.clone().cancelled_owned());
        Watched { stream, rules, kept, closed, stalled: None }
    }

    /// The connection's policy.
    pub fn rules(&self) -> &R {
        &self.rules
    }

    /// The remote peer.
    pub fn peer(&self) -> &Arc<Peer> {
        &self.kept.peer
    }

    /// The limits that it was accepted under.
    pub fn limits(&self) -> &Arc<Limits> {
        &self.kept.limits
    }

    /// The listener's counters, which also log rejections.
    pub fn counters(&self) -> &Arc<Counters> {
        &self.kept.counters
    }

    fn refuse(&self, refusal: &Refusal) -> io::Error {
        self.kept.counters.refusals().refuse(refusal.reason(), self.kept.peer.address, refusal);
        self.kept.peer.close.cancel();
        io::Error::new(io::ErrorKind::ConnectionAborted, "the connection was refused")
    }

    fn writable(&self) -> io::Result<()> {
        if self.kept.peer.close.is_cancelled() { Err(closed()) } else { Ok(()) }
    }

    /// Passes on the result of a write, or fails once writes have been blocked for too long.
    fn written<T>(&mut self, cx: &mut Context<'_>, polled: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if polled.is_ready() {
            self.stalled = None;
            return polled;
        }
        let limit = millis(self.kept.limits.http2.write_deadline_ms);
        let stalled = self.stalled.get_or_insert_with(|| Box::pin(tokio::time::sleep(limit)));
        ready!(stalled.as_mut().poll(cx));
        self.stalled = None;
        Poll::Ready(Err(self.refuse(&Refusal::Write(limit))))
    }
}

fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, "closed by the server")
}

impl<S, R> Drop for Watched<S, R> {
    fn drop(&mut self) {
        self.kept.connections.remove(&self.kept.peer);
    }
}

impl<S: AsyncRead + Unpin, R: ConnectionPolicy + Unpin> AsyncRead for Watched<S, R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Watched { stream, rules, kept, closed: end, .. } = &mut *self;
        if end.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Err(closed()));
        }
        if let Poll::Ready(refusal) = rules.poll_over(cx, kept) {
            return Poll::Ready(Err(self.refuse(&refusal)));
        }
        let before = buffer.filled().len();
        ready!(Pin::new(stream).poll_read(cx, buffer))?;
        let looked = rules.look(buffer.filled().get(before..).unwrap_or_default(), kept);
        Poll::Ready(looked.map_err(|refusal| self.refuse(&refusal)))
    }
}

impl<S: AsyncWrite + Unpin, R: Unpin> AsyncWrite for Watched<S, R> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.writable()?;
        let polled = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.written(cx, polled)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.writable()?;
        let polled = Pin::new(&mut self.stream).poll_write_vectored(cx, parts);
        self.written(cx, polled)
    }

    /// Lets the writer send headers and body without copying them into one buffer.
    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writable()?;
        let polled = Pin::new(&mut self.stream).poll_flush(cx);
        self.written(cx, polled)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.written(cx, polled)
    }
}
