//! An open gRPC connection: its TLS stream, its peer, and the timeouts that close it.
//!
//! ```text
//!   preface ──24 bytes──→ first request ──received──→ limited lifetime (no certificate) or settled
//!      └──── deadline ────────┴─────── deadline ────────────┴────────→ closed ←── too many empty frames
//! ```

use super::frame_limiter::Meter;
use super::limit::{AddressPermit, Refusal};
use super::limited_stream::{ConnectionContext, ConnectionPolicy, Watched};
use super::socket::Socket;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::tls::PeerCertificate;
use quorate_limits::peer::Peer;
use quorate_limits::{Limits, Slot, millis};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::Sleep;
use tonic::transport::server::Connected;

/// Bytes of the HTTP/2 connection preface.
const PREFACE_BYTES: usize = 24;

/// TLS over TCP, server side.
pub(crate) type Tls = tokio_rustls::server::TlsStream<Socket>;

/// The connections that are open on one listener.
#[derive(Debug, Default)]
pub struct Connections {
    open: Mutex<HashMap<u64, Arc<Peer>>>,
    next: AtomicU64,
}

impl Connections {
    /// The number of open connections.
    pub fn count(&self) -> usize {
        self.open.lock().unwrap_or_else(PoisonError::into_inner).len()
    }

    /// A snapshot of the connected peers.
    pub fn peers(&self) -> Vec<Arc<Peer>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner).values().cloned().collect()
    }

    pub(crate) fn add(&self, address: SocketAddr, certificate: Option<PeerCertificate>) -> Arc<Peer> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let peer = Arc::new(Peer::new(number, address, certificate));
        self.open.lock().unwrap_or_else(PoisonError::into_inner).insert(number, peer.clone());
        peer
    }

    pub(crate) fn remove(&self, peer: &Peer) {
        self.open.lock().unwrap_or_else(PoisonError::into_inner).remove(&peer.number());
    }
}

/// What HTTP/2 reads from and writes to.
pub type Connection = Watched<Tls, Phases>;

/// What a connection waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Preface,
    Request,
    Life,
    Settled,
}

/// A connection's phase, and the permits that it holds until dropped.
pub struct Phases {
    phase: Phase,
    timer: Option<Pin<Box<Sleep>>>,
    preface_missing: usize,
    meter: Meter,
    _slot: Slot,
    /// Held only by peers without a certificate.
    place: Option<AddressPermit>,
}

impl Phases {
    pub(super) fn new(limits: &Limits, slot: Slot, place: Option<AddressPermit>) -> Phases {
        Phases {
            phase: Phase::Preface,
            timer: Some(Box::pin(tokio::time::sleep(millis(limits.door.preface_deadline_ms)))),
            preface_missing: PREFACE_BYTES,
            meter: Meter::new(&limits.http2, SystemClock.now().boot),
            _slot: slot,
            place,
        }
    }

    fn enter(&mut self, phase: Phase, wait: Option<Duration>) {
        self.phase = phase;
        self.timer = wait.map(|wait| Box::pin(tokio::time::sleep(wait)));
    }

    /// Handles an expired timer: advances to the next phase, or returns the reason to close.
    fn over(&mut self, kept: &ConnectionContext) -> Option<Refusal> {
        let listener = &kept.limits.door;
        match self.phase {
            Phase::Preface => Some(Refusal::Preface(millis(listener.preface_deadline_ms))),
            Phase::Request if kept.peer.has_called() => {
                let spent = listener.request_deadline_ms;
                let life = millis(listener.anonymous_life_ms.saturating_sub(spent));
                let anonymous = self.place.is_some();
                self.enter(if anonymous { Phase::Life } else { Phase::Settled }, anonymous.then_some(life));
                None
            }
            Phase::Request => Some(Refusal::Request(millis(listener.request_deadline_ms))),
            Phase::Life => Some(Refusal::Life(millis(listener.anonymous_life_ms))),
            Phase::Settled => None,
        }
    }
}

impl ConnectionPolicy for Phases {
    fn poll_over(&mut self, cx: &mut Context<'_>, kept: &ConnectionContext) -> Poll<Refusal> {
        while let Some(timer) = &mut self.timer {
            ready!(timer.as_mut().poll(cx));
            if let Some(refusal) = self.over(kept) {
                self.timer = None;
                return Poll::Ready(refusal);
            }
        }
        Poll::Pending
    }

    fn look(&mut self, bytes: &[u8], kept: &ConnectionContext) -> Result<(), Refusal> {
        let preface = self.preface_missing.min(bytes.len());
        self.preface_missing -= preface;
        if self.phase == Phase::Preface && self.preface_missing == 0 {
            self.enter(Phase::Request, Some(millis(kept.limits.door.request_deadline_ms)));
        }
        if self.meter.read(&bytes[preface..], || SystemClock.now().boot) {
            return Ok(());
        }
        Err(Refusal::ControlFrames(kept.limits.http2.control_frames_per_s_max))
    }
}

impl Connected for Connection {
    type ConnectInfo = Arc<Peer>;

    fn connect_info(&self) -> Arc<Peer> {
        self.peer().clone()
    }
}
