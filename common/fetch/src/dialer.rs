//! Opens TCP connections, within an allow list if there is one.

use crate::allow::AllowList;
use crate::error::{FetchError, reason};
use crate::trace::{Phase, Trace};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::BootTime;
use quorate_common::net::Stream;
use quorate_common::net::dial::{self, DialError};
use quorate_common::net::resolve::Resolver;
use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::path::Path;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::Semaphore;
use url::Url;

/// How long addresses are reused while they accept connections. Each lookup costs a thread.
const CACHE_TIME: Duration = Duration::from_secs(30);
const CACHE_NAMES_MAX: usize = 4096;
/// The caller has the real deadline.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3600);

/// Keeps a burst of new targets below the resolver's limit on running lookups.
static LOOKUPS: Semaphore = Semaphore::const_new(128);
/// Separate from the system resolver, so that targets cannot evict the aggregator's address. Every failure counts as
/// "not found": a name that stops resolving must fail its check instead of using old addresses.
static RESOLVER: LazyLock<Resolver> = LazyLock::new(|| {
    Resolver::new(|host| {
        let found = (host, 0).to_socket_addrs().map(Iterator::collect);
        found.map_err(|error| io::Error::new(io::ErrorKind::NotFound, error))
    })
});

type Cache = HashMap<String, (BootTime, Vec<SocketAddr>)>;

/// Resolves and connects. The default one may contact anything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Dialer(Option<Arc<AllowList>>);

/// The host of a URL, without the brackets of an IPv6 address.
pub fn host_of(url: &Url) -> &str {
    url.host_str().unwrap_or_default().trim_start_matches('[').trim_end_matches(']')
}

/// Connects to a Unix socket.
///
/// # Errors
/// It is missing, closed or not accessible.
pub async fn connect_unix(path: &Path) -> Result<Box<dyn Stream>, FetchError> {
    let stream = UnixStream::connect(path).await;
    Ok(Box::new(stream.map_err(|error| FetchError::io(&format!("connect to {}", path.display()), &error))?))
}

impl Dialer {
    /// A dialer that contacts only what an agent's `remote_checks.allow` lists.
    pub fn restricted(allow: AllowList) -> Dialer {
        Dialer(Some(Arc::new(allow)))
    }

    /// The allowed addresses of a host, at least one.
    ///
    /// # Errors
    /// The name does not resolve, or none of its addresses is allowed.
    pub async fn resolve(
        &self,
        host: &str,
        port: u16,
        trace: &mut Trace,
    ) -> Result<Vec<SocketAddr>, FetchError> {
        trace.enter(Phase::Resolve);
        if self.0.as_ref().is_some_and(|allow| !allow.may_allow(host, port)) {
            return Err(not_allowed(host, port, None));
        }

        let mut addresses = look_up(host).await?;
        for address in &mut addresses {
            address.set_port(port);
        }

        let first = addresses.first().map(SocketAddr::ip);
        addresses.retain(|address| self.0.as_ref().is_none_or(|allow| allow.allows(host, *address)));

        let address = addresses.first().ok_or_else(|| not_allowed(host, port, first))?;
        if trace.redirects == 0 {
            trace.address = Some(*address);
        }
        Ok(addresses)
    }

    /// Checks a host that a proxy will contact. The proxy chooses among its addresses, so all must be allowed.
    pub(crate) async fn admit(&self, host: &str, port: u16, trace: &mut Trace) -> Result<(), FetchError> {
        let Some(allow) = self.0.as_ref().filter(|allow| !allow.trusts_name(host, port)) else {
            return Ok(());
        };

        trace.enter(Phase::Resolve);
        if !allow.may_allow(host, port) {
            return Err(not_allowed(host, port, None));
        }

        let addresses = match look_up(host).await {
            // A network that needs a proxy often has no public DNS.
            Err(_) if allow.allows_name(host, port) => return Ok(()),
            found => found?,
        };
        let denied = addresses.iter().map(SocketAddr::ip).find(|ip| !allow.allows(host, (*ip, port).into()));
        denied.map_or(Ok(()), |ip| Err(not_allowed(host, port, Some(ip))))
    }

    /// Opens a TCP connection, and leaves the trace in [`Phase::Processing`].
    ///
    /// # Errors
    /// The host does not resolve, is not allowed or accepts no connection.
    pub async fn connect(&self, host: &str, port: u16, trace: &mut Trace) -> Result<TcpStream, FetchError> {
        let addresses = self.resolve(host, port, trace).await?;
        trace.enter(Phase::Connect);
        let mut eviction = Eviction(Some(host));

        let stream = dial::connect(&addresses, None, ATTEMPT_TIMEOUT).await.map_err(|error| match error {
            DialError::Failed { address, source } => {
                FetchError::io(&format!("connect to {address}"), &source)
            }
            DialError::NoAddress => FetchError::new(reason::UNREACHABLE, error.to_string()),
        })?;

        eviction.0 = None;
        if addresses.len() > 1 && trace.redirects == 0 {
            trace.address = stream.peer_addr().ok().or(trace.address);
        }

        trace.enter(Phase::Processing);
        Ok(stream)
    }
}

/// Forgets a host's addresses when a connection fails or is abandoned, because the host may have moved.
struct Eviction<'a>(Option<&'a str>);

impl Drop for Eviction<'_> {
    fn drop(&mut self) {
        if let Some(host) = self.0 {
            cache().remove(host);
        }
    }
}

async fn look_up(host: &str) -> Result<Vec<SocketAddr>, FetchError> {
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![(ip, 0).into()]);
    }

    let now = SystemClock.now().boot;
    let cached = cache().get(host).filter(|(at, _)| now.since(*at) < CACHE_TIME).cloned();
    if let Some((_, addresses)) = cached {
        return Ok(addresses);
    }

    let _permit = LOOKUPS.acquire().await;
    let addresses = RESOLVER.resolve(host, 0).await.map_err(|error| {
        let text = error.to_string();
        let cause = text.trim_start_matches("failed to lookup address information: ");
        FetchError::new(reason::DNS, format!("failed to resolve `{host}`: {cause}"))
    })?;

    let mut cache = cache();
    if cache.len() >= CACHE_NAMES_MAX {
        cache.clear();
    }

    cache.insert(host.to_owned(), (now, addresses.clone()));
    Ok(addresses)
}

fn cache() -> MutexGuard<'static, Cache> {
    static CACHE: LazyLock<Mutex<Cache>> = LazyLock::new(Mutex::default);
    CACHE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn not_allowed(host: &str, port: u16, ip: Option<IpAddr>) -> FetchError {
    // Port 0 stands for a protocol without ports.
    let port = if port == 0 { String::new() } else { format!(":{port}") };
    let target = match (host.parse::<IpAddr>(), ip) {
        (Ok(IpAddr::V6(ip)), _) => format!("[{ip}]{port}"),
        (Err(_), Some(ip)) => format!("{host}{port} ({ip})"),
        _ => format!("{host}{port}"),
    };
    let message =
        format!("{target} is not allowed: add it to `remote_checks.allow` in the agent's configuration");
    FetchError::new(reason::NOT_ALLOWED, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn every_address_behind_a_proxy_must_be_allowed() {
        for (entry, second, is_allowed) in [
            ("*.test", "192.0.2.2", true),
            ("*.test", "127.0.0.1", false),
            ("*.test", "fe80::1", false),
            ("192.0.2.0/24:80", "192.0.2.2", true),
            ("192.0.2.0/24", "127.0.0.1", false),
            ("two.test", "127.0.0.1", true),
            ("*", "127.0.0.1", true),
        ] {
            let addresses = ["192.0.2.1", second].map(|ip| SocketAddr::new(ip.parse().unwrap(), 0));
            cache().insert("two.test".to_owned(), (SystemClock.now().boot, addresses.into()));
            let dialer = Dialer::restricted(AllowList::parse([entry]).unwrap());
            let found = dialer.admit("two.test", 80, &mut Trace::default()).await;
            assert_eq!(found.is_ok(), is_allowed, "{entry} {second}");
        }
    }

    #[tokio::test]
    async fn only_a_name_entry_admits_a_name_that_does_not_resolve() {
        // The lookup rejects this name without a query.
        let host = "a\0.test";
        for (entry, expect) in [("*.test", Ok(())), ("192.0.2.0/24", Err(reason::DNS))] {
            let dialer = Dialer::restricted(AllowList::parse([entry]).unwrap());
            assert_eq!(
                dialer.admit(host, 80, &mut Trace::default()).await.map_err(|error| error.reason),
                expect
            );
        }
    }
}
