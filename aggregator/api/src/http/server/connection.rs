//! Per-connection limits: a deadline for the headers of each request, and a rate limit on HTTP/2 control frames.
//!
//! ```text
//!   awaiting headers ──received──→ established ──→ closed ←── too many control frames
//!      │      ↑                        │
//!      │      └── first byte of the next HTTP/1 request
//!      └── deadline ──→ closed
//! ```

use super::activity::Activity;
use crate::grpc::server::listener::{ConnectionContext, ConnectionPolicy, Watched};
use crate::grpc::server::listener::{Meter, Refusal};
use quorate_common::clock::{Clock, SystemClock};
use quorate_limits::peer::Peer;
use quorate_limits::{Limits, Slot, millis};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Sleep;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The HTTP/2 client connection preface.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// TCP, or TLS over it.
pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// The stream that hyper reads and writes.
pub(super) type HttpStream = Watched<Box<dyn Stream>, HttpConnectionLimits>;

/// Connection details available to its requests.
#[derive(Clone)]
pub(super) struct HttpConnectionInfo {
    /// The remote peer.
    pub peer: Arc<Peer>,
    /// The local address of the connection.
    pub local: IpAddr,
    /// Cancelled when the connection closes, even after an upgrade.
    pub gone: CancellationToken,
    /// Whether it is serving requests.
    pub activity: Arc<Activity>,
}

/// A connection's limit state, and the permits that it holds until dropped.
pub(super) struct HttpConnectionLimits {
    /// The deadline for the headers being read, and the number of requests before them.
    headers: Option<(Pin<Box<Sleep>>, u64)>,
    frames: Frames,
    line: HttpConnectionInfo,
    _gone: DropGuard,
    _slot: Slot,
}

/// Protocol detection state.
enum Frames {
    /// Number of preface bytes matched so far.
    Preface(usize),
    /// HTTP/2, with its frame limiter.
    Http2(Box<Meter>),
    /// It is HTTP/1.
    None,
}

impl HttpConnectionLimits {
    pub(super) fn new(
        peer: Arc<Peer>,
        local: IpAddr,
        limits: &Limits,
        slot: Slot,
        activity: Arc<Activity>,
    ) -> HttpConnectionLimits {
        let gone = CancellationToken::new();
        HttpConnectionLimits {
            headers: Some((header_deadline(limits), 0)),
            frames: Frames::Preface(0),
            line: HttpConnectionInfo { peer, local, gone: gone.clone(), activity },
            _gone: gone.drop_guard(),
            _slot: slot,
        }
    }

    pub(super) fn line(&self) -> HttpConnectionInfo {
        self.line.clone()
    }

    fn clear_met_deadline(&mut self) {
        self.headers.take_if(|(_, before)| self.line.activity.requests_begun() > *before);
    }

    /// Detects the protocol and returns the bytes after the preface.
    fn meet<'a>(&mut self, bytes: &'a [u8], kept: &ConnectionContext) -> &'a [u8] {
        let Frames::Preface(met) = &mut self.frames else { return bytes };
        let wanted = PREFACE.get(*met..).unwrap_or_default();
        let (begin, rest) = bytes.split_at(wanted.len().min(bytes.len()));
        if !wanted.starts_with(begin) {
            self.frames = Frames::None;
        } else if begin.len() == wanted.len() {
            let meter = Meter::new(&kept.limits.http2, SystemClock.now().boot);
            self.frames = Frames::Http2(Box::new(meter));
        } else {
            *met += begin.len();
        }
        rest
    }
}

fn header_deadline(limits: &Limits) -> Pin<Box<Sleep>> {
    Box::pin(tokio::time::sleep(millis(limits.http.header_deadline_ms)))
}

impl ConnectionPolicy for HttpConnectionLimits {
    fn poll_over(&mut self, cx: &mut Context<'_>, kept: &ConnectionContext) -> Poll<Refusal> {
        self.clear_met_deadline();
        let Some((deadline, _)) = &mut self.headers else { return Poll::Pending };
        ready!(deadline.as_mut().poll(cx));
        self.headers = None;
        Poll::Ready(Refusal::Request(millis(kept.limits.http.header_deadline_ms)))
    }

    fn look(&mut self, bytes: &[u8], kept: &ConnectionContext) -> Result<(), Refusal> {
        let rest = self.meet(bytes, kept);

        // Clients may send an empty line after a request.
        if matches!(self.frames, Frames::None)
            && !bytes.trim_ascii().is_empty()
            && self.line.activity.is_idle()
        {
            let before = self.line.activity.requests_begun();
            self.headers.get_or_insert_with(|| (header_deadline(&kept.limits), before));
        }

        let is_fine = match &mut self.frames {
            Frames::Http2(meter) => meter.read(rest, || SystemClock.now().boot),
            _ => true,
        };
        if is_fine {
            return Ok(());
        }

        Err(Refusal::ControlFrames(kept.limits.http2.control_frames_per_s_max))
    }
}
