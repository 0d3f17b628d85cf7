//! Outbound connections for notifications. A host name is resolved once, and the connection goes to the exact address
//! that was checked.
//!
//! ```text
//!   host ─► addresses ─► policy check ─► TCP ─► TLS, verified for the host ─► one request, one response
//! ```
//!
//! Non-public addresses (loopback, link-local and private networks, where cloud metadata services issue credentials)
//! are blocked unless the config allows them. This prevents server-side request forgery through a receiver's URL.
//! Redirects are never followed. Each stage has its own timeout, so that an error names the stage.

pub mod http;
mod trust;

pub use quorate_fetch::{InvalidNetwork, InvalidUrl, Network, Target as Url};

use quorate_common::net::Pending;
use quorate_common::net::dial::{self, DialError};
use quorate_common::net::resolve::{self, Resolver};
use quorate_common::tls::TlsError;
use quorate_fetch::{FetchError, HttpSettings, TlsOptions, blocked_address};
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, ServerName};
use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// The section `[notify.egress]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Non-public networks that receivers may be in, such as `10.0.0.0/8`. Loopback, link-local and private addresses
    /// are blocked unless listed here.
    pub allow: Vec<Network>,
    /// PEM file of CA certificates to trust in addition to the system's, for internal receivers; empty for none.
    pub ca_file: PathBuf,
}

/// Opens outbound connections under the egress policy.
#[derive(Clone)]
pub struct Egress {
    allow: Vec<Network>,
    names: Arc<dyn HostResolver>,
    roots: Arc<[CertificateDer<'static>]>,
    /// How many of `roots` are the system's. The others are what `ca_file` held when it was loaded.
    system_roots: usize,
    ca_file: PathBuf,
    /// For receivers without TLS options, unless there is a `ca_file`.
    tls: Arc<ClientConfig>,
    tls_options: Arc<TlsOptions>,
    http: Arc<HttpSettings>,
    /// For the TLS handshake and for each response.
    timeout: Duration,
    /// Those of a stored receiver, which reads no file.
    stored_secrets: Option<Arc<BTreeMap<String, String>>>,
}

/// Resolves host names.
pub trait HostResolver: Send + Sync {
    /// All addresses of a host, with the port.
    fn addresses<'a>(&'a self, host: &'a str, port: u16) -> Pending<'a, Vec<SocketAddr>>;
}

/// The system resolver.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemHostResolver;

/// Why a connection or request failed.
#[derive(Debug, thiserror::Error)]
pub enum EgressError {
    /// The configuration does not allow the address.
    #[error("blocked {address} ({kind}): add it to `notify.egress.allow`")]
    Denied {
        /// The resolved address.
        address: IpAddr,
        /// The kind of address, such as `loopback`.
        kind: &'static str,
    },
    /// The name has no address, or the lookup failed.
    #[error("failed to resolve `{host}`")]
    Resolve {
        /// The host name.
        host: String,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The TCP connection failed.
    #[error("failed to connect to {address}")]
    Connect {
        /// The address that was tried.
        address: SocketAddr,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The TLS handshake failed, or the certificate is not valid for the host.
    #[error("TLS handshake failed with `{host}`")]
    Tls {
        /// The host name.
        host: String,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The connection closed before a response, or the response was not HTTP.
    #[error("no response from `{host}`")]
    Answer {
        /// The host name.
        host: String,
        /// The cause.
        #[source]
        source: hyper::Error,
    },
    /// The request could not be built.
    #[error("failed to build the request to `{host}`")]
    Request {
        /// The host name.
        host: String,
        /// The cause.
        #[source]
        source: ::http::Error,
    },
    /// A stage timed out.
    #[error("{stage} `{host}` took longer than {limit_s} s")]
    Late {
        /// The stage.
        stage: &'static str,
        /// The host name.
        host: String,
        /// The timeout in seconds.
        limit_s: u64,
    },
}

/// The stage in which the request is sent and its response awaited.
const ANSWERING: &str = "the response from";
/// The default for a receiver's `timeout`.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Bounds implementations of [`HostResolver`] that have no timeout; the system resolver reports its own first.
const RESOLVE_TIMEOUT: Duration = resolve::TIMEOUT.saturating_add(Duration::from_secs(1));

impl EgressError {
    /// Whether the request was sent, and so may have arrived.
    pub fn is_after_sending(&self) -> bool {
        matches!(self, EgressError::Answer { .. } | EgressError::Late { stage: ANSWERING, .. })
    }
}

impl Egress {
    /// Applies the config, using the system resolver.
    ///
    /// # Errors
    /// The CA file cannot be read.
    pub fn new(config: &Config) -> Result<Egress, TlsError> {
        Egress::with_names(config, Box::new(SystemHostResolver))
    }

    /// Like [`Egress::new`], with a custom resolver.
    ///
    /// # Errors
    ///
    /// As [`Egress::new`].
    pub fn with_names(config: &Config, names: Box<dyn HostResolver>) -> Result<Egress, TlsError> {
        let mut roots = trust::system_roots();
        let system_roots = roots.len();
        roots.extend(trust::file_roots(&config.ca_file)?);

        let tls = Arc::new(trust::client_config(&roots)?);
        Ok(Egress {
            allow: config.allow.clone(),
            names: names.into(),
            roots: roots.into(),
            system_roots,
            ca_file: config.ca_file.clone(),
            tls,
            tls_options: Arc::default(),
            http: Arc::default(),
            timeout: TIMEOUT,
            stored_secrets: None,
        })
    }

    /// The same policy with one receiver's options.
    pub(super) fn with_options(&self, timeout: Duration, tls: TlsOptions, http: HttpSettings) -> Egress {
        Egress { timeout, tls_options: Arc::new(tls), http: Arc::new(http), ..self.clone() }
    }

    /// The same policy, which also allows loopback and private networks, but no link-local address.
    pub(super) fn with_private_networks(mut self) -> Egress {
        let private = ["127.0.0.0/8", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "::1", "fc00::/7"];
        self.allow.extend(private.iter().filter_map(|network| network.parse::<Network>().ok()));
        self
    }

    /// The same policy for a stored receiver, whose keys `*_file` name entries of `secrets`.
    pub(super) fn with_stored_secrets(self, secrets: BTreeMap<String, String>) -> Egress {
        Egress { stored_secrets: Some(Arc::new(secrets)), ..self }
    }

    pub(super) fn stored_secrets(&self) -> Option<&BTreeMap<String, String>> {
        self.stored_secrets.as_deref()
    }

    /// The receiver's headers and proxies.
    pub(super) fn http(&self) -> &HttpSettings {
        &self.http
    }

    /// How long the server may take for the TLS handshake and for each response.
    pub(super) fn timeout(&self) -> Duration {
        self.timeout
    }

    /// The trusted root certificates.
    pub fn roots(&self) -> &[CertificateDer<'static>] {
        &self.roots
    }

    /// Resolves a host to its allowed addresses; at least one.
    ///
    /// # Errors
    /// The host has no address, or none is allowed.
    pub async fn resolve(&self, host: &str, port: u16) -> Result<Vec<SocketAddr>, EgressError> {
        let fail = |source| EgressError::Resolve { host: host.to_owned(), source };
        let found = within(RESOLVE_TIMEOUT, "resolving", host, self.names.addresses(host, port))
            .await?
            .map_err(fail)?;
        let mut denied = nowhere(host);
        let mut allowed = Vec::new();
        for address in found {
            match self.check_address(address.ip()) {
                Ok(()) => allowed.push(address),
                Err(error) => denied = error,
            }
        }

        if allowed.is_empty() { Err(denied) } else { Ok(allowed) }
    }

    /// Connects to an allowed address of a host.
    ///
    /// # Errors
    /// No address is allowed, or all attempts failed. Returns the error of the last attempt to finish.
    pub async fn connect(&self, host: &str, port: u16) -> Result<TcpStream, EgressError> {
        let addresses = self.resolve(host, port).await?;
        dial::connect(&addresses, None, dial::TIMEOUT).await.map_err(|error| match error {
            DialError::NoAddress => nowhere(host),
            DialError::Failed { address, source } => EgressError::Connect { address, source },
        })
    }

    /// Performs the TLS handshake on a connection and verifies the host name.
    ///
    /// # Errors
    /// The handshake failed, or the certificate is not valid for the host.
    pub async fn secure<S>(&self, host: &str, stream: S) -> Result<TlsStream<S>, EgressError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let name = self.tls_options.server_name.as_deref().filter(|name| !name.is_empty());
        self.handshake(host, name.unwrap_or(host), stream).await
    }

    /// The handshake with `host`, whose certificate must be valid for `name`.
    async fn handshake<S>(&self, host: &str, name: &str, stream: S) -> Result<TlsStream<S>, EgressError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let handshake = async {
            let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
            let connected = TlsConnector::from(self.client_config().await?).connect(name, stream).await;
            connected.map_err(|error| io::Error::new(error.kind(), FetchError::io("negotiate", &error)))
        };
        let done = within(self.timeout, "the TLS handshake with", host, handshake).await?;
        done.map_err(|source| EgressError::Tls { host: host.to_owned(), source })
    }

    /// Reads the certificates for each connection, so that they can be renewed without a reload.
    async fn client_config(&self) -> io::Result<Arc<ClientConfig>> {
        if *self.tls_options == TlsOptions::default() && self.ca_file.as_os_str().is_empty() {
            return Ok(self.tls.clone());
        }

        let Egress { tls_options, roots, system_roots, ca_file, .. } = self.clone();
        let build = move || match trust::file_roots(&ca_file) {
            Ok(own) => tls_options.client_config(&[&roots[..system_roots], &own].concat()),
            Err(error) => {
                tracing::warn!(%error, "failed to read `notify.egress.ca_file`, using its content at the last reload");
                tls_options.client_config(&roots)
            }
        };
        let config = tokio::task::spawn_blocking(build).await?;
        config.map(Arc::new).map_err(io::Error::other)
    }

    /// Why connections to a host will be blocked, if that is known without resolving it: for an IP address in any
    /// notation, or `localhost`.
    pub(super) fn blocks(&self, host: &str) -> Option<EgressError> {
        let host = host.trim_end_matches('.');
        if host.rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case("localhost")) {
            return self.blocks("::1").and(self.blocks("127.0.0.1"));
        }
        // A URL parser reads `2130706433` and `0x7f.1` as resolvers do.
        let numeric = || quorate_fetch::Url::parse(&format!("http://{host}/")).ok()?.host_str()?.parse().ok();
        let literal = host.trim_matches(['[', ']']).split('%').next()?.parse().ok();
        self.check_address(literal.or_else(numeric)?).err()
    }

    fn check_address(&self, address: IpAddr) -> Result<(), EgressError> {
        blocked_address(address, &self.allow)
            .map_or(Ok(()), |(address, kind)| Err(EgressError::Denied { address, kind }))
    }
}

impl HostResolver for SystemHostResolver {
    fn addresses<'a>(&'a self, host: &'a str, port: u16) -> Pending<'a, Vec<SocketAddr>> {
        Resolver::system().addresses(host, port)
    }
}

impl HostResolver for Resolver {
    fn addresses<'a>(&'a self, host: &'a str, port: u16) -> Pending<'a, Vec<SocketAddr>> {
        Box::pin(self.resolve(host, port))
    }
}

fn nowhere(host: &str) -> EgressError {
    EgressError::Resolve { host: host.to_owned(), source: io::Error::other("no addresses found") }
}

/// Runs one stage with a timeout.
async fn within<T>(
    limit: Duration,
    stage: &'static str,
    host: &str,
    what: impl Future<Output = T>,
) -> Result<T, EgressError> {
    let late = |_| EgressError::Late { stage, host: host.to_owned(), limit_s: limit.as_secs() };
    tokio::time::timeout(limit, what).await.map_err(late)
}

#[cfg(test)]
mod tests;
