//! A gRPC channel over rustls that connects eagerly, with timeouts and keepalives.
//!
//! tonic's own TLS is not used, because it cannot pin a root by hash and its socket and handshake settings do not fit.
//! A channel reconnects automatically when it is used after its connection broke.

use hyper_util::rt::TokioIo;
use quorate_common::net::dial;
use quorate_common::net::resolve::Resolver;
use quorate_common::tls::TlsError;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::error::Error;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::AsyncBufReadExt;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::codegen::http::Uri;
use tonic::transport::{Channel, Endpoint};
use tower::Service;

/// HTTP/2 windows wide enough that no stream waits for another (bytes).
const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 4 << 20;

/// How long to wait for the server's first bytes before sending. A proxy may wait for the client's.
const FIRST_WORD: Duration = Duration::from_secs(2);

/// The head start of each of a server's addresses over the next. It is long enough that a busy server does not get
/// several handshakes from every client.
const STAGGER: Duration = Duration::from_secs(2);

/// How to connect.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// For each TCP attempt, and again for the TLS handshake. Name resolution has its own timeout.
    pub connect_timeout: Duration,
    /// Ping this often, also while idle, and give up after as long without an answer. `None`: never.
    pub keepalive: Option<Duration>,
    /// The local address to connect from. `None`: the kernel chooses.
    pub source: Option<IpAddr>,
}

impl Options {
    /// For an agent's session: a dead connection is noticed within ten seconds.
    pub const AGENT: Options = Options {
        connect_timeout: Duration::from_secs(5),
        keepalive: Some(Duration::from_secs(5)),
        source: None,
    };
    /// For single calls.
    pub const CALL: Options =
        Options { connect_timeout: Duration::from_secs(5), keepalive: None, source: None };
}

/// Why connecting failed.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The address is not `host:port`.
    #[error("`{0}` is not host:port")]
    Address(String),
    /// The certificates given cannot be used.
    #[error("failed to set up TLS")]
    Tls(#[from] TlsError),
    /// The server is unreachable or failed verification.
    #[error("failed to connect to `{address}`")]
    Connect {
        /// The server's address.
        address: String,
        /// The underlying error.
        #[source]
        source: tonic::transport::Error,
    },
}

/// Connects to `address` (`host:port`; an IPv6 host in brackets). The server must prove to be that host.
pub async fn channel(
    address: &str,
    tls: Arc<ClientConfig>,
    options: Options,
) -> Result<Channel, ConnectError> {
    channel_with(Resolver::system(), address, tls, options).await
}

/// Connects to whichever of a server's addresses works, and returns that address too. An address is tried when the one
/// before it has failed or stalled. Failed ones are retried while another is pending, so that a name without a DNS
/// answer does not delay the return to a server that has restarted.
///
/// # Errors
/// Every address failed. The error is that of an address at which a server answered, or else of the first.
pub async fn any_channel(
    addresses: &[String],
    tls: Arc<ClientConfig>,
    options: Options,
) -> Result<(String, Channel), ConnectError> {
    let connect = |address: String| {
        let tls = tls.clone();
        async move { channel(&address, tls, options).await }
    };
    race(addresses, STAGGER, connect).await
}

async fn race<T: Send + 'static, F: Future<Output = Result<T, ConnectError>> + Send + 'static>(
    addresses: &[String],
    stagger: Duration,
    connect: impl Fn(String) -> F,
) -> Result<(String, T), ConnectError> {
    let mut attempts = tokio::task::JoinSet::new();
    let mut errors = std::collections::BTreeMap::new();

    let start = |at: usize, address: &String, delay: Option<Duration>| {
        let address = address.clone();
        let attempt = connect(address.clone());
        async move {
            if let Some(delay) = delay {
                tokio::time::sleep(delay).await;
            }
            (at, address, attempt.await)
        }
    };

    let mut untried = addresses.iter().enumerate().peekable();
    while errors.len() < addresses.len() {
        if let Some((at, address)) = untried.next() {
            attempts.spawn(start(at, address, None));
        }

        let ended = tokio::select! {
            ended = attempts.join_next() => ended,
            () = tokio::time::sleep(stagger), if untried.peek().is_some() => continue,
        };
        match ended {
            Some(Ok((_, address, Ok(connected)))) => return Ok((address, connected)),
            Some(Ok((at, address, Err(error)))) => {
                errors.insert(at, error);
                attempts.spawn(start(at, &address, Some(stagger)));
            }
            // Cancelled: the runtime is shutting down.
            _ => break,
        }
    }

    let error = errors.into_values().min_by_key(|error| !has_answered(error));
    Err(error.unwrap_or_else(|| ConnectError::Address(String::new())))
}

/// Whether the TCP connection was accepted, and then closed or failed in TLS.
fn has_answered(error: &ConnectError) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, InvalidData, UnexpectedEof};
    std::iter::successors(Some(error as &(dyn std::error::Error + 'static)), |error| (*error).source())
        .filter_map(|error| error.downcast_ref::<io::Error>())
        .any(|error| matches!(error.kind(), BrokenPipe | ConnectionReset | InvalidData | UnexpectedEof))
}

async fn channel_with(
    resolver: &Resolver,
    address: &str,
    tls: Arc<ClientConfig>,
    options: Options,
) -> Result<Channel, ConnectError> {
    let refuse = || ConnectError::Address(address.chars().take(300).collect());
    let uri: Uri = format!("https://{address}").parse().map_err(|_| refuse())?;
    let authority = uri.authority().ok_or_else(refuse)?;

    // `http` also accepts user names and an empty host, which are invalid here.
    if authority.port_u16().is_none() || authority.as_str() != address || address.contains('@') {
        return Err(refuse());
    }

    let server = ServerName::try_from(host(authority.host()).to_owned()).map_err(|_| refuse())?;
    let connector = Connector { resolver: resolver.clone(), server, tls: TlsConnector::from(tls), options };

    let mut endpoint = Endpoint::from(uri)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW);
    if let Some(period) = options.keepalive {
        endpoint =
            endpoint.http2_keep_alive_interval(period).keep_alive_timeout(period).keep_alive_while_idle(true);
    }

    endpoint
        .connect_with_connector(connector)
        .await
        .map_err(|source| ConnectError::Connect { address: address.to_owned(), source })
}

/// Resolves the name, then dials TCP and TLS. Each stage has its own timeout and error.
#[derive(Clone)]
struct Connector {
    resolver: Resolver,
    server: ServerName<'static>,
    tls: TlsConnector,
    options: Options,
}

type Dialled = Pin<Box<dyn Future<Output = io::Result<TokioIo<TlsStream<TcpStream>>>> + Send>>;

impl Service<Uri> for Connector {
    type Response = TokioIo<TlsStream<TcpStream>>;
    type Error = io::Error;
    type Future = Dialled;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Dialled {
        let Connector { resolver, server, tls, options } = self.clone();
        let timeout = options.connect_timeout;
        Box::pin(async move {
            let name = host(uri.host().unwrap_or_default());
            let unresolved = |error: io::Error| {
                io::Error::new(error.kind(), format!("failed to resolve `{name}`: {error}"))
            };
            let addresses =
                resolver.resolve(name, uri.port_u16().unwrap_or(443)).await.map_err(unresolved)?;
            let stream = dial::connect(&addresses, options.source, timeout).await?;
            let late =
                |_| io::Error::new(io::ErrorKind::TimedOut, format!("no TLS connection within {timeout:?}"));
            tokio::time::timeout(timeout, handshake(stream, server, &tls)).await.map_err(late)?
        })
    }
}

async fn handshake(
    stream: TcpStream,
    server: ServerName<'static>,
    tls: &TlsConnector,
) -> io::Result<TokioIo<TlsStream<TcpStream>>> {
    let mut stream = tls.connect(server, stream).await?;
    // The client finishes its handshake before the server checks the client certificate. The server then sends either
    // the start of HTTP/2 or an alert. Writing first would lose the alert, because a write to a closed socket fails
    // before it is read.
    if let Ok(first) = tokio::time::timeout(FIRST_WORD, stream.fill_buf()).await
        && first?.is_empty()
    {
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "closed by the server"));
    }
    Ok(TokioIo::new(stream))
}

/// The TLS error in an error's chain of causes, if any.
pub fn tls_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    let mut next = Some(error);
    while let Some(error) = next {
        let tls = error.downcast_ref().or_else(|| {
            // `io::Error::source` skips the wrapped error.
            let inner = error.downcast_ref::<io::Error>()?.get_ref()?;
            inner.downcast_ref::<rustls::Error>().or_else(|| late_alert(&inner.to_string()))
        });
        if tls.is_some() {
            return tls;
        }
        next = error.source();
    }
    None
}

/// Restores an alert that came after [`FIRST_WORD`]. The `h2` crate replaces the cause of an I/O error with its text.
fn late_alert(text: &str) -> Option<&'static rustls::Error> {
    use rustls::AlertDescription::{BadCertificate, CertificateExpired};
    static ALERTS: [rustls::Error; 2] =
        [rustls::Error::AlertReceived(CertificateExpired), rustls::Error::AlertReceived(BadCertificate)];
    ALERTS.iter().find(|alert| alert.to_string() == text)
}

fn host(text: &str) -> &str {
    text.trim_start_matches('[').trim_end_matches(']')
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `silent` never answers, `closed…` always fails, and `restarting` fails once.
    async fn race_of(addresses: &[&str]) -> Result<String, String> {
        let restarted = std::sync::atomic::AtomicBool::new(false);
        let connect = |address: String| {
            let is_down =
                address == "restarting" && !restarted.swap(true, std::sync::atomic::Ordering::Relaxed);
            async move {
                match &*address {
                    "silent" => std::future::pending().await,
                    name if is_down || name.starts_with("closed") => Err(ConnectError::Address(address)),
                    _ => Ok(()),
                }
            }
        };
        let addresses: Vec<String> = addresses.iter().map(|&address| address.to_owned()).collect();
        let raced = tokio::time::timeout(
            Duration::from_secs(60),
            race(&addresses, Duration::from_millis(5), connect),
        );
        raced.await.unwrap().map(|(address, ())| address).map_err(|error| error.to_string())
    }

    #[tokio::test]
    async fn dead_addresses_do_not_hide_a_working_one() {
        assert_eq!(race_of(&["silent", "closed", "silent", "good"]).await.unwrap(), "good");
        assert_eq!(race_of(&["restarting", "silent"]).await.unwrap(), "restarting");
        assert!(race_of(&["closed-a", "closed-b"]).await.unwrap_err().contains("closed-a"));
        assert!(race_of(&[]).await.is_err());
    }
    use quorate_common::tls;
    use tokio::net::TcpListener;

    fn config() -> Arc<ClientConfig> {
        Arc::new(tls::pinned_config([0; 32]).unwrap())
    }

    #[tokio::test]
    async fn addresses_are_host_and_port() {
        for bad in ["", "host", "host:", ":1", "host:99999", "https://host:1", "a b:1", "host:1/x", "u@h:1"] {
            let error = channel(bad, config(), Options::CALL).await.unwrap_err();
            assert!(matches!(error, ConnectError::Address(_)), "{bad}: {error:?}");
        }
    }

    #[tokio::test]
    async fn times_out_on_silent_server() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let options = Options { connect_timeout: Duration::from_millis(50), ..Options::CALL };
        let error = channel(&address, config(), options).await.unwrap_err();
        let text = quorate_common::error::chain(&error);
        assert!(text.contains(&format!("failed to connect to `{address}`")), "{text}");
        assert!(text.contains("no TLS connection within 50ms"), "{text}");
    }

    fn self_signed(until_year: i32) -> tls::Credential {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(until_year, 1, 1);
        let chain = vec![params.self_signed(&key).unwrap().der().clone()];
        tls::Credential { chain, key: rustls::pki_types::PrivateKeyDer::Pkcs8(key.serialize_der().into()) }
    }

    #[tokio::test]
    async fn speaks_first_to_a_waiting_server_and_recognises_its_late_alert() {
        use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};
        let (server, expired) = (self_signed(4000), self_signed(2000));
        let roots = server.chain.clone();
        let server = Arc::new(tls::server_config(server, &roots).unwrap());
        let client = Arc::new(tls::client_config(&roots, Some(expired)).unwrap());
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (connected, wait) = tokio::sync::oneshot::channel();
        let serve = tokio::task::spawn_blocking(move || {
            let (mut socket, _) = listener.accept().unwrap();
            let mut tls = rustls::ServerConnection::new(server).unwrap();
            while tls.process_new_packets().is_ok() {
                while tls.wants_write() {
                    tls.write_tls(&mut socket).unwrap();
                }
                assert!(tls.read_tls(&mut socket).unwrap() > 0);
            }
            // The alert waits until the client has spoken.
            wait.blocking_recv().unwrap();
            socket.peek(&mut [0]).unwrap();
            tls.write_tls(&mut socket).unwrap();
            socket
        });
        let call = async {
            let options = Options { connect_timeout: Duration::from_secs(60), ..Options::CALL };
            let mut health = HealthClient::new(channel(&address, client, options).await.unwrap());
            let release = async {
                tokio::time::sleep(Duration::from_millis(500)).await;
                connected.send(()).unwrap();
            };
            tokio::join!(health.check(HealthCheckRequest::default()), release).0.unwrap_err()
        };
        let (_open, status) = tokio::join!(serve, call);
        assert!(crate::renew::is_expired(&status), "{status:?}");
    }

    #[tokio::test]
    async fn a_failed_lookup_is_reported_as_such() {
        let resolver = Resolver::new(|_| Err(io::Error::other("SERVFAIL")));
        let error = channel_with(&resolver, "hub.test:1", config(), Options::CALL).await.unwrap_err();
        let text = quorate_common::error::chain(&error);
        assert!(text.contains("failed to resolve `hub.test`: SERVFAIL") && !text.contains("TLS"), "{text}");
    }

    #[tokio::test]
    async fn a_lookup_may_take_longer_than_the_connect_timeout() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let found = listener.local_addr().unwrap();
        let (source, connect_timeout) = (IpAddr::from([127, 0, 0, 9]), Duration::from_millis(50));
        let (release, gate) = std::sync::mpsc::sync_channel(1);
        let gate = std::sync::Mutex::new(gate);
        let resolver = Resolver::new(move |_| {
            gate.lock().unwrap().recv().map(|()| vec![found]).map_err(io::Error::other)
        });
        let options = Options { connect_timeout, source: Some(source), ..Options::CALL };
        let address = format!("hub.test:{}", found.port());
        let mut connecting = std::pin::pin!(channel_with(&resolver, &address, config(), options));
        assert!(tokio::time::timeout(connect_timeout * 3, &mut connecting).await.is_err(), "gave up early");
        release.send(()).unwrap();
        let (_, accepted) = tokio::join!(connecting, listener.accept());
        assert_eq!(accepted.unwrap().1.ip(), source);
    }
}
