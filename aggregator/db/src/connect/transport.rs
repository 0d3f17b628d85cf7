//! The byte stream to one address: a Unix socket, or TCP with or without TLS.

use super::Config;
use super::error::Failure;
use super::parameters::Parameters;
use bytes::BytesMut;
use postgres_protocol::message::frontend;
use quorate_common::net::Stream;
use rustix::net::sockopt;
use rustls::pki_types::CertificateDer;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Address {
    Tcp(SocketAddr),
    Unix(PathBuf),
}

/// One address of one host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Endpoint {
    /// The position in [`Config::hosts`].
    pub(super) host: usize,
    pub(super) address: Address,
}

/// What one attempt asks of the server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Encryption {
    Off,
    IfOffered,
    Required,
}

pub(super) struct Transport {
    pub(super) stream: Box<dyn Stream>,
    /// The server's, if the stream has TLS.
    pub(super) certificate: Option<CertificateDer<'static>>,
}

/// libpq's TCP options. `None` leaves the system's default.
pub(super) struct Keepalive {
    is_on: bool,
    idle_s: Option<u32>,
    interval_s: Option<u32>,
    count: Option<u32>,
    user_timeout_ms: Option<u32>,
}

impl Transport {
    pub(super) async fn open(
        config: &Config,
        endpoint: &Endpoint,
        encryption: Encryption,
    ) -> Result<Transport, Failure> {
        let failed = |error: io::Error| Failure::io("connect", &error);
        let address = match &endpoint.address {
            Address::Tcp(address) => *address,
            // libpq ignores `sslmode` here.
            Address::Unix(path) => {
                return Ok(Transport::plain(UnixStream::connect(path).await.map_err(failed)?));
            }
        };
        let mut stream = TcpStream::connect(address).await.map_err(failed)?;
        config
            .keepalive
            .apply(&stream)
            .map_err(|error| Failure::io("set the `keepalives` options", &error))?;

        if encryption == Encryption::Off {
            return Ok(Transport::plain(stream));
        }

        let mut request = BytesMut::new();
        frontend::ssl_request(&mut request);
        stream.write_all(&request).await.map_err(failed)?;

        // Exactly one byte: anything after it is not encrypted, and must not be taken for the server's.
        match stream.read_u8().await.map_err(failed)? {
            b'S' => config.tls.handshake(stream, &config.hosts[endpoint.host].name, address.ip()).await,
            b'N' if encryption == Encryption::IfOffered => Ok(Transport::plain(stream)),
            b'N' => Err(Failure::NoTls),
            b'E' => {
                Err(Failure::Network("the server failed to start a process for the connection".to_owned()))
            }
            _ => Err(Failure::Protocol),
        }
    }

    fn plain(stream: impl Stream + 'static) -> Transport {
        Transport { stream: Box::new(stream), certificate: None }
    }
}

impl Keepalive {
    pub(super) fn parse(parameters: &Parameters) -> Result<Keepalive, String> {
        Ok(Keepalive {
            is_on: parameters.get("keepalives").is_none() || parameters.positive("keepalives")?.is_some(),
            idle_s: parameters.positive("keepalives_idle")?,
            interval_s: parameters.positive("keepalives_interval")?,
            count: parameters.positive("keepalives_count")?,
            user_timeout_ms: parameters.positive("tcp_user_timeout")?,
        })
    }

    fn apply(&self, stream: &TcpStream) -> io::Result<()> {
        let seconds = |count: u32| Duration::from_secs(count.into());
        stream.set_nodelay(true)?;
        sockopt::set_socket_keepalive(stream, self.is_on)?;
        self.idle_s.map(|idle| sockopt::set_tcp_keepidle(stream, seconds(idle))).transpose()?;
        self.interval_s.map(|interval| sockopt::set_tcp_keepintvl(stream, seconds(interval))).transpose()?;
        self.count.map(|count| sockopt::set_tcp_keepcnt(stream, count)).transpose()?;
        self.user_timeout_ms.map(|timeout| sockopt::set_tcp_user_timeout(stream, timeout)).transpose()?;
        Ok(())
    }
}
