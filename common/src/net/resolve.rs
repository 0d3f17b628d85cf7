//! Name resolution that tolerates slow and silent name servers.
//!
//! ```text
//!   name ─► lookup (one per name) ─┬─ answers in time ────────► new addresses
//!                                  ├─ slow or fails ──────────► last good addresses, else wait or fail
//!                                  └─ the name does not exist ► error; last good addresses are forgotten
//! ```
//!
//! `getaddrinfo` cannot be cancelled, so each lookup runs on its own thread: on tokio's blocking pool, abandoned
//! lookups would starve file I/O and delay shutdown. A lookup that outlives its callers still stores its result.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;

/// How long to wait for a name without last good addresses. glibc spends 5 s on each silent name server, for each
/// search domain.
pub const TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for new addresses before using the last good ones.
const STALE_AFTER: Duration = Duration::from_secs(1);
/// Limits the cache, and with it the number of lookup threads.
const NAMES_MAX: usize = 256;
/// How glibc, musl and macOS report a name without addresses. The standard library exposes only the message.
const NOT_FOUND: [&str; 5] = [
    "Name or service not known",
    "No address associated with hostname",
    "Name does not resolve",
    "Name has no usable address",
    "nodename nor servname provided",
];

type Lookup = dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync;
/// The result of a lookup, shared by all its callers; `None` while it runs.
type Outcome = Option<Result<Vec<SocketAddr>, Arc<io::Error>>>;

/// Resolves host names and remembers their last good addresses. Clones share state.
#[derive(Clone)]
pub struct Resolver {
    lookup: Arc<Lookup>,
    names: Arc<Mutex<HashMap<String, Entry>>>,
    timeout: Duration,
    stale_after: Duration,
}

#[derive(Default)]
struct Entry {
    last_good: Option<Vec<SocketAddr>>,
    running: Option<watch::Receiver<Outcome>>,
}

impl Resolver {
    /// The process-wide resolver, backed by `getaddrinfo`.
    pub fn system() -> &'static Resolver {
        static SYSTEM: LazyLock<Resolver> = LazyLock::new(|| Resolver::new(system_lookup));
        &SYSTEM
    }

    /// A resolver backed by a blocking function, which returns [`io::ErrorKind::NotFound`] for a name that does not
    /// exist.
    pub fn new(lookup: impl Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static) -> Resolver {
        Resolver {
            lookup: Arc::new(lookup),
            names: Arc::default(),
            timeout: TIMEOUT,
            stale_after: STALE_AFTER,
        }
    }

    /// The same resolver for a caller with a short deadline, which waits only this long before it uses the last good
    /// addresses.
    pub fn with_stale_after(&self, stale_after: Duration) -> Resolver {
        Resolver { stale_after, ..self.clone() }
    }

    /// The addresses of a host name or IP address, at least one.
    ///
    /// # Errors
    /// The name does not exist, or its lookup failed or timed out and there are no last good addresses.
    pub async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        if let Ok(ip) = host.parse::<IpAddr>() {
            return Ok(vec![(ip, port).into()]);
        }
        let patience = if self.last_good(host).is_some() { self.stale_after } else { self.timeout };
        let found = tokio::time::timeout(patience, self.look_up(host)).await.unwrap_or_else(|_| {
            Err(io::Error::new(io::ErrorKind::TimedOut, format!("no DNS answer within {patience:?}")))
        });
        let mut addresses = found.or_else(|error| self.last_good(host).ok_or(error))?;
        for address in &mut addresses {
            address.set_port(port);
        }
        Ok(addresses)
    }

    /// As [`Resolver::resolve`], for `host:port` with an IPv6 address in brackets.
    ///
    /// # Errors
    /// The text is not `host:port`, or the host does not resolve.
    pub async fn resolve_address(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let (host, port) =
            parts.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "invalid socket address"))?;
        self.resolve(host.trim_start_matches('[').trim_end_matches(']'), port).await
    }

    async fn look_up(&self, host: &str) -> io::Result<Vec<SocketAddr>> {
        let mut running = self.join_or_start(host)?;
        let outcome = running.wait_for(Option::is_some).await.ok().and_then(|outcome| outcome.clone());
        let outcome = outcome.ok_or_else(|| io::Error::other("the lookup thread panicked"))?;
        outcome.map_err(|error| io::Error::new(error.kind(), error.to_string()))
    }

    fn join_or_start(&self, host: &str) -> io::Result<watch::Receiver<Outcome>> {
        let mut names = self.names();
        if let Some(running) = names.get(host).and_then(|entry| entry.running.clone()) {
            return Ok(running);
        }

        if names.len() >= NAMES_MAX && !names.contains_key(host) {
            let idle = names.iter().find(|(_, entry)| entry.running.is_none()).map(|(name, _)| name.clone());
            names.remove(&idle.ok_or_else(|| io::Error::other("too many DNS lookups are running"))?);
        }

        let (done, running) = watch::channel(None);
        let resolver = self.clone();
        let name = host.to_owned();
        let work = move || drop(done.send_replace(Some(resolver.run(&name).map_err(Arc::new))));
        std::thread::Builder::new().name("resolve".to_owned()).spawn(work)?;
        names.entry(host.to_owned()).or_default().running = Some(running.clone());
        Ok(running)
    }

    /// Blocks for the lookup, then stores its result.
    fn run(&self, host: &str) -> io::Result<Vec<SocketAddr>> {
        let found = match (self.lookup)(host) {
            Ok(none) if none.is_empty() => {
                Err(io::Error::new(io::ErrorKind::NotFound, "the name has no address"))
            }
            found => found,
        };

        let mut names = self.names();
        let previous = names.remove(host).and_then(|entry| entry.last_good);
        let last_good = match &found {
            Ok(addresses) => Some(addresses.clone()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(_) => previous,
        };
        if last_good.is_some() {
            names.insert(host.to_owned(), Entry { last_good, running: None });
        }

        drop(names);
        if let Err(error) = &found
            && self.last_good(host).is_some()
        {
            tracing::warn!(class = "failure", host, %error, "DNS lookup failed; using the last good addresses");
        }
        found
    }

    fn last_good(&self, host: &str) -> Option<Vec<SocketAddr>> {
        self.names().get(host)?.last_good.clone()
    }

    fn names(&self) -> MutexGuard<'_, HashMap<String, Entry>> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn system_lookup(host: &str) -> io::Result<Vec<SocketAddr>> {
    (host, 0).to_socket_addrs().map(Iterator::collect).map_err(|error| {
        let text = error.to_string();
        let is_missing = NOT_FOUND.iter().any(|message| text.contains(message));
        if is_missing { io::Error::new(io::ErrorKind::NotFound, text) } else { error }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::mpsc::{SyncSender, sync_channel};

    const SHORT: Duration = Duration::from_millis(10);

    type Answers = SyncSender<io::Result<Vec<SocketAddr>>>;

    /// A resolver whose lookups block until the test answers, and the number of lookups started.
    fn scripted() -> (Resolver, Answers, Arc<AtomicUsize>) {
        let (answers, script) = sync_channel(8);
        let (script, started) = (Mutex::new(script), Arc::new(AtomicUsize::new(0)));
        let count = started.clone();
        let resolver = Resolver::new(move |_| {
            count.fetch_add(1, Ordering::SeqCst);
            script.lock().unwrap().recv().unwrap_or(Ok(Vec::new()))
        });
        (Resolver { stale_after: TIMEOUT, ..resolver }, answers, started)
    }

    fn at(last: u8, port: u16) -> Vec<SocketAddr> {
        vec![([127, 0, 0, last], port).into()]
    }

    #[tokio::test]
    async fn callers_share_one_lookup_that_outlives_their_timeouts() {
        let (patient, answers, started) = scripted();
        let hasty = Resolver { timeout: SHORT, ..patient.clone() };
        for _ in 0..3 {
            assert_eq!(hasty.resolve("a", 1).await.unwrap_err().to_string(), "no DNS answer within 10ms");
        }
        let answer = async { answers.send(Ok(at(1, 0))).unwrap() };
        let (one, other, ()) = tokio::join!(biased; patient.resolve("a", 1), patient.resolve("a", 2), answer);
        assert_eq!((one.unwrap(), other.unwrap()), (at(1, 1), at(1, 2)));
        assert_eq!(started.load(Ordering::SeqCst), 1);
    }

    #[tokio::test]
    async fn last_good_addresses_are_used_while_a_lookup_hangs() {
        let (patient, answers, _) = scripted();
        let hasty = Resolver { stale_after: SHORT, ..patient.clone() };
        answers.send(Ok(at(1, 0))).unwrap();
        assert_eq!(patient.resolve("a", 1).await.unwrap(), at(1, 1));
        assert_eq!(hasty.resolve("a", 1).await.unwrap(), at(1, 1));
        // The abandoned lookup still updates the cache.
        let mut abandoned = patient.join_or_start("a").unwrap();
        answers.send(Ok(at(2, 0))).unwrap();
        abandoned.wait_for(Option::is_some).await.unwrap();
        assert_eq!(hasty.resolve("a", 1).await.unwrap(), at(2, 1));
    }

    #[tokio::test]
    async fn a_failure_keeps_the_last_good_addresses_and_a_missing_name_drops_them() {
        let (resolver, answers, _) = scripted();
        let failure = || Err(io::Error::other("SERVFAIL"));
        for (answer, expect) in [
            (failure(), None),
            (Ok(at(1, 0)), Some(at(1, 1))),
            (failure(), Some(at(1, 1))),
            (Ok(at(2, 0)), Some(at(2, 1))),
            (Err(io::ErrorKind::NotFound.into()), None),
            (failure(), None),
            (Ok(Vec::new()), None),
        ] {
            answers.send(answer).unwrap();
            assert_eq!(resolver.resolve("a", 1).await.ok(), expect);
        }
    }

    #[test]
    fn hanging_lookups_block_neither_the_blocking_pool_nor_shutdown() {
        let runtime =
            tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).enable_all().build();
        let (resolver, _answers, _) = scripted();
        let resolver = Resolver { timeout: SHORT, ..resolver };
        runtime.unwrap().block_on(async {
            for name in ["a", "b", "c"] {
                assert!(resolver.resolve(name, 1).await.is_err());
            }
            tokio::time::timeout(TIMEOUT, tokio::task::spawn_blocking(|| ())).await.unwrap().unwrap();
        });
    }

    #[tokio::test]
    async fn ip_addresses_need_no_lookup() {
        let (resolver, _answers, started) = scripted();
        for address in ["127.0.0.1:7", "[::1]:7"] {
            assert_eq!(resolver.resolve_address(address).await.unwrap(), [address.parse().unwrap()]);
        }
        assert_eq!(started.load(Ordering::SeqCst), 0);
    }

    #[tokio::test]
    async fn the_cache_is_bounded() {
        let resolver = Resolver::new(|_| Ok(at(1, 0)));
        for number in 0..=NAMES_MAX {
            resolver.resolve(&format!("host{number}"), 1).await.unwrap();
        }
        assert_eq!(resolver.names().len(), NAMES_MAX);
    }
}
