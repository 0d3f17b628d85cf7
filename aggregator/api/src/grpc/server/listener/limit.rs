//! Per-address connection limits, listener counters, and the reasons for rejecting a connection.

use quorate_limits::peer::network;
use quorate_limits::{ListenerLimits, Reason, Refusals, millis};
use quorate_proto::connect::tls_error;
use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Why a connection was rejected. The text is logged.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// The listener is at its connection limit.
    #[error("too many connections, the limit is {0}")]
    Connections(u32),
    /// No file descriptor is available.
    #[error("out of file descriptors")]
    Descriptors,
    /// This address has too many connections without a certificate.
    #[error("too many unauthenticated connections from this address, the limit is {0}")]
    Address(u32),
    /// The first bytes were not a TLS handshake.
    #[error("not a TLS client (first bytes \"{}\")", .0.escape_ascii())]
    NotTls(Vec<u8>),
    /// The handshake timed out.
    #[error("no TLS handshake within {0:?}")]
    Slow(Duration),
    /// The peer closed the connection without sending anything.
    #[error("closed before the TLS handshake")]
    Hung,
    /// The handshake failed: a missing, untrusted or expired certificate, or another protocol.
    #[error("TLS handshake failed: {}", plain(.0))]
    Tls(io::Error),
    /// The socket failed.
    #[error("socket failed: {0}")]
    Socket(io::Error),
    /// No HTTP/2 preface followed the handshake.
    #[error("no HTTP/2 preface within {0:?}")]
    Preface(Duration),
    /// No request followed the preface.
    #[error("no request within {0:?}")]
    Request(Duration),
    /// A connection without a certificate reached its maximum lifetime.
    #[error("connections without a certificate are limited to {0:?}")]
    Life(Duration),
    /// Too many control frames or empty frames.
    #[error("more than {0} control frames per second")]
    ControlFrames(u32),
    /// The peer stopped reading.
    #[error("write timed out after {0:?}")]
    Write(Duration),
}

/// Describes a handshake error. Uses rustls' message, except where that is not actionable.
fn plain(error: &io::Error) -> String {
    use rustls::CertificateError::{self as Bad, BadSignature, Other};
    match tls_error(error) {
        Some(rustls::Error::InvalidCertificate(Other(cause))) => cause.to_string(),
        Some(rustls::Error::InvalidCertificate(BadSignature)) => {
            "invalid signature, or an unsupported key such as RSA below 2048 bits".to_owned()
        }
        Some(rustls::Error::InvalidCertificate(
            Bad::UnsupportedSignatureAlgorithmContext { .. }
            | Bad::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
        )) => "the certificate has an unsupported signature algorithm, such as SHA-1".to_owned(),
        _ => error.to_string(),
    }
}

impl Refusal {
    /// The reason that it is counted under.
    pub(crate) fn reason(&self) -> Reason {
        match self {
            Refusal::Connections(_) => Reason::Connections,
            Refusal::Descriptors => Reason::Descriptors,
            Refusal::Address(_) => Reason::Address,
            Refusal::NotTls(_) => Reason::NotTls,
            Refusal::Slow(_) => Reason::HandshakeTimeout,
            Refusal::Hung => Reason::Closed,
            Refusal::Tls(_) => Reason::Tls,
            Refusal::Socket(_) => Reason::Socket,
            Refusal::Preface(_) => Reason::PrefaceTimeout,
            Refusal::Request(_) => Reason::RequestTimeout,
            Refusal::Life(_) => Reason::AnonymousLife,
            Refusal::ControlFrames(_) => Reason::ControlFrames,
            Refusal::Write(_) => Reason::WriteTimeout,
        }
    }
}

/// A listener's monotonic counters.
pub struct Counters {
    accepted: AtomicU64,
    opened: AtomicU64,
    accept_errors: AtomicU64,
    refusals: Refusals,
}

impl Counters {
    pub(crate) fn new(refusals: Refusals) -> Counters {
        let zero = || AtomicU64::new(0);
        Counters { accepted: zero(), opened: zero(), accept_errors: zero(), refusals }
    }

    /// Sockets accepted.
    pub fn accepted(&self) -> u64 {
        self.accepted.load(Ordering::Relaxed)
    }

    /// Handshakes completed.
    pub fn opened(&self) -> u64 {
        self.opened.load(Ordering::Relaxed)
    }

    /// Failed accept calls, for example for lack of file descriptors.
    pub fn accept_errors(&self) -> u64 {
        self.accept_errors.load(Ordering::Relaxed)
    }

    /// Rejection counters, which may be shared with other listeners.
    pub fn refusals(&self) -> &Refusals {
        &self.refusals
    }

    /// Counts a rejected connection and logs it, unless it looks like a health check: it closed without sending
    /// anything, or was reset during the handshake.
    pub(crate) fn refuse(&self, address: SocketAddr, refusal: &Refusal) {
        let is_reset = |error: &io::Error| {
            matches!(error.kind(), io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe)
        };
        if matches!(refusal, Refusal::Hung) || matches!(refusal, Refusal::Tls(error) if is_reset(error)) {
            self.refusals.count(refusal.reason(), 1);
            tracing::debug!(%address, "{refusal}");
        } else {
            self.refusals.refuse(refusal.reason(), address, refusal);
        }
    }

    pub(crate) fn count_accepted(&self) {
        self.accepted.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn count_opened(&self) {
        self.opened.fetch_add(1, Ordering::Relaxed);
    }

    /// Increments the count and returns its previous value.
    pub(crate) fn count_accept_error(&self) -> u64 {
        self.accept_errors.fetch_add(1, Ordering::Relaxed)
    }
}

/// Connection permits per address. An address without connections uses no memory.
#[derive(Default)]
pub(crate) struct Addresses {
    rooms: Mutex<HashMap<IpAddr, AddressState>>,
}

struct AddressState {
    places: Arc<Semaphore>,
    callers: usize,
}

/// An address's permit, released on drop.
pub(crate) struct AddressPermit {
    address: IpAddr,
    addresses: Arc<Addresses>,
    permit: Option<OwnedSemaphorePermit>,
}

impl Addresses {
    /// Waits briefly for one of this address's permits. A changed limit applies to an address only once it has no
    /// connections.
    pub(crate) async fn enter(
        self: &Arc<Self>,
        address: IpAddr,
        limits: &ListenerLimits,
    ) -> Result<AddressPermit, Refusal> {
        let full = || Refusal::Address(limits.unproven_per_address_max);
        let address = network(address);
        let places = self.call(address, limits).ok_or_else(full)?;
        // The connection is counted from here on. Dropping `place` uncounts it.
        let mut place = AddressPermit { address, addresses: self.clone(), permit: None };
        let wait = millis(limits.admission_wait_ms);
        let permit = tokio::time::timeout(wait, places.acquire_owned()).await.map_err(|_| full())?;
        place.permit = Some(permit.map_err(|_| full())?);
        Ok(place)
    }

    /// Whether a new connection from this address would have to wait.
    pub(crate) fn is_full(&self, address: IpAddr) -> bool {
        let rooms = self.rooms.lock().unwrap_or_else(PoisonError::into_inner);
        rooms.get(&network(address)).is_some_and(|room| room.places.available_permits() == 0)
    }

    fn call(&self, address: IpAddr, limits: &ListenerLimits) -> Option<Arc<Semaphore>> {
        let places_max = limits.unproven_per_address_max as usize;
        // Includes waiting connections, so that most slots remain for other addresses.
        let callers_max = places_max.max(limits.connections_max as usize / 4);
        let mut rooms = self.rooms.lock().unwrap_or_else(PoisonError::into_inner);
        let empty = || AddressState { places: Arc::new(Semaphore::new(places_max)), callers: 0 };
        let room = rooms.entry(address).or_insert_with(empty);
        if room.callers >= callers_max {
            return None;
        }
        room.callers += 1;
        Some(room.places.clone())
    }
}

impl Drop for AddressPermit {
    fn drop(&mut self) {
        drop(self.permit.take());
        let mut rooms = self.addresses.rooms.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(room) = rooms.get_mut(&self.address) {
            room.callers -= 1;
            if room.callers == 0 {
                rooms.remove(&self.address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn limits_connections_per_address() {
        let limits = ListenerLimits {
            unproven_per_address_max: 2,
            connections_max: 4,
            admission_wait_ms: 0,
            ..ListenerLimits::default()
        };
        let addresses = Arc::new(Addresses::default());
        let enter = |text: &str| addresses.enter(text.parse().unwrap(), &limits);
        let first = enter("2001:db8::1").await.unwrap();
        let second = enter("2001:db8::2").await.unwrap();
        let error = enter("2001:db8::3").await.err().unwrap();
        assert!(error.to_string().contains("the limit is 2"), "{error}");
        let other = enter("::ffff:192.0.2.1").await.unwrap();
        assert_eq!(other.address, "192.0.2.1".parse::<IpAddr>().unwrap());
        drop(first);
        let third = enter("2001:db8::3").await.unwrap();
        drop((second, third, other));
        assert!(addresses.rooms.lock().unwrap().is_empty(), "idle addresses are removed");
    }
}
