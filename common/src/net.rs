//! The network behind a trait, so that a simulation can cut, delay and reorder it.
//!
//! It carries only bytes: TLS and higher protocols are layered on top.

pub mod dial;
pub mod resolve;

use resolve::Resolver;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;

/// One connection.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A boxed I/O future.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// Opens and accepts connections.
pub trait Net: Send + Sync + 'static {
    /// Connects to `host:port`.
    fn connect<'a>(&'a self, address: &'a str) -> Pending<'a, Box<dyn Stream>>;

    /// Starts listening. Port 0 picks a free port.
    fn listen(&self, address: SocketAddr) -> Pending<'_, Box<dyn Listener>>;
}

/// Accepts connections on one address.
pub trait Listener: Send {
    /// Waits for the next connection and returns it with the peer's address. Cancel safe.
    fn accept(&mut self) -> Pending<'_, (Box<dyn Stream>, SocketAddr)>;

    /// Where it listens.
    fn address(&self) -> io::Result<SocketAddr>;
}

/// Real TCP, with Nagle's algorithm disabled.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemNet;

impl Net for SystemNet {
    fn connect<'a>(&'a self, address: &'a str) -> Pending<'a, Box<dyn Stream>> {
        Box::pin(async move {
            let addresses = Resolver::system().resolve_address(address).await?;
            let stream = dial::connect(&addresses, None, dial::TIMEOUT).await?;
            Ok(Box::new(stream) as Box<dyn Stream>)
        })
    }

    fn listen(&self, address: SocketAddr) -> Pending<'_, Box<dyn Listener>> {
        Box::pin(async move { Ok(Box::new(TcpListener::bind(address).await?) as Box<dyn Listener>) })
    }
}

impl Listener for TcpListener {
    fn accept(&mut self) -> Pending<'_, (Box<dyn Stream>, SocketAddr)> {
        Box::pin(async move {
            let (stream, peer) = TcpListener::accept(self).await?;
            // If the peer has already gone, the first read reports it.
            stream.set_nodelay(true).ok();
            Ok((Box::new(stream) as Box<dyn Stream>, peer))
        })
    }

    fn address(&self) -> io::Result<SocketAddr> {
        self.local_addr()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn bytes_go_both_ways() {
        let mut listener = SystemNet.listen((Ipv4Addr::LOCALHOST, 0).into()).await.unwrap();
        let address = listener.address().unwrap().to_string();
        let (client, server) = tokio::join!(SystemNet.connect(&address), listener.accept());
        let (mut client, (mut server, peer)) = (client.unwrap(), server.unwrap());
        assert!(peer.ip().is_loopback());
        client.write_all(b"ping").await.unwrap();
        server.write_all(b"pong").await.unwrap();
        let (mut received, mut answer) = ([0; 4], [0; 4]);
        server.read_exact(&mut received).await.unwrap();
        client.read_exact(&mut answer).await.unwrap();
        assert_eq!((&received, &answer), (b"ping", b"pong"));
    }

    #[tokio::test]
    async fn connecting_without_listener_fails() {
        let listener = SystemNet.listen((Ipv4Addr::LOCALHOST, 0).into()).await.unwrap();
        let address = listener.address().unwrap().to_string();
        drop(listener);
        let error = SystemNet.connect(&address).await.err().unwrap();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
    }
}
