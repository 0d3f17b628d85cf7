//! The remote end of a connection, and two ways to close it: gracefully with a reason, or immediately.

use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_common::tls::PeerCertificate;
use quorate_identity::close_reason::{CloseReason, Ending};
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// How long streams get to send the close reason.
const FAREWELL: Duration = Duration::from_millis(500);
/// How long data may wait in the socket of a connection whose reads are batched. Together with network jitter, more
/// than 50 ms cause a correction of the node's clock offset.
pub const READ_DELAY: Duration = Duration::from_millis(40);

/// The remote end of a connection. Every request has an `Arc<Peer>` in its extensions.
#[derive(Debug)]
pub struct Peer {
    /// The remote address.
    pub address: SocketAddr,
    /// The verified client certificate; `None` if none was requested, or if it names no Quorate identity.
    pub certificate: Option<PeerCertificate>,
    /// Cancel this to close the connection: its reads and writes then fail.
    pub close: CancellationToken,
    /// Why the connection is about to close, for streams that can still report it.
    pub ending: Ending,
    opened: BootTime,
    number: u64,
    called: AtomicBool,
    allows_read_delay: AtomicBool,
    has_read_delay: AtomicBool,
}

impl Peer {
    /// Creates the peer for a listener's connection `number`, opened now.
    pub fn new(number: u64, address: SocketAddr, certificate: Option<PeerCertificate>) -> Peer {
        Peer {
            address,
            certificate,
            close: CancellationToken::new(),
            ending: Ending::default(),
            opened: SystemClock.now().boot,
            number,
            called: AtomicBool::new(false),
            allows_read_delay: AtomicBool::new(false),
            has_read_delay: AtomicBool::new(false),
        }
    }

    /// The connection's number within its listener.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// When the connection was opened, relative to the current wall clock.
    pub fn opened(&self, now: Now) -> WallTime {
        let age = i64::try_from(now.boot.since(self.opened).as_nanos()).unwrap_or(i64::MAX);
        WallTime(now.wall.0.saturating_sub(age))
    }

    /// Records that a request arrived.
    pub fn call(&self) {
        self.called.store(true, Ordering::Relaxed);
    }

    /// Whether any request has arrived.
    pub fn has_called(&self) -> bool {
        self.called.load(Ordering::Relaxed)
    }

    /// Lets the listener batch this connection's reads, because the peer no longer waits for prompt replies.
    pub fn allow_read_delay(&self) {
        self.allows_read_delay.store(true, Ordering::Relaxed);
    }

    /// Whether the listener may batch its reads.
    pub fn allows_read_delay(&self) -> bool {
        self.allows_read_delay.load(Ordering::Relaxed)
    }

    /// Records that its reads are batched from now on.
    pub fn start_read_delay(&self) {
        self.has_read_delay.store(true, Ordering::Relaxed);
    }

    /// When data that is read `now` may have arrived. Counting from then, batching never delays a liveness deadline.
    pub fn earliest_arrival(&self, now: Now) -> Now {
        let delay = READ_DELAY * u32::from(self.has_read_delay.load(Ordering::Relaxed));
        Now { boot: now.boot - delay, wall: WallTime(now.wall.0.saturating_sub(delay.as_nanos() as i64)) }
    }

    /// Signals the reason to the connection's streams, and closes it after a grace period.
    pub fn end(self: Arc<Self>, reason: &str) {
        self.end_with(CloseReason::Other(reason.into()));
    }

    /// As [`Peer::end`], for any kind of reason.
    pub fn end_with(self: Arc<Self>, reason: CloseReason) {
        if self.ending.set(reason) {
            drop(tokio::spawn(async move {
                tokio::time::sleep(FAREWELL).await;
                self.close.cancel();
            }));
        }
    }
}

/// The address to apply limits to. IPv6 is reduced to its /64, since one client typically controls all of it.
pub fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => IpAddr::V6(Ipv6Addr::from_bits(v6.to_bits() & !u128::from(u64::MAX))),
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn signals_reason_before_closing() {
        let peer = Arc::new(Peer::new(1, "192.0.2.1:5".parse().unwrap(), None));
        peer.clone().end("node n1 revoked");
        peer.clone().end("another reason");
        assert_eq!(&*peer.ending.reason().await, "node n1 revoked");
        assert!(!peer.close.is_cancelled(), "its streams can still send the reason");
        peer.close.cancelled().await;
    }

    #[test]
    fn network_is_ipv4_address_or_ipv6_prefix() {
        let of = |text: &str| network(text.parse().unwrap()).to_string();
        assert_eq!(of("192.0.2.7"), "192.0.2.7");
        assert_eq!(of("::ffff:192.0.2.7"), "192.0.2.7");
        assert_eq!(of("2001:db8:1:2:3::4"), "2001:db8:1:2::");
    }
}
