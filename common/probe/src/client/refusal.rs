//! Servers that a collector finds to refuse their clients, although they may pass a check.

use crate::protocol::Failure;
use crate::report::reason;
use quorate_fetch::{Url, host_of};
use std::sync::{Arc, Mutex, PoisonError, Weak};

/// The refusals that a program's collectors report to its checks. Clones share them.
#[derive(Clone, Default)]
pub struct Refusals(Arc<Mutex<Vec<Weak<Server>>>>);

/// Fails the checks of a server until it is dropped.
pub struct ServerRefusal {
    _server: Arc<Server>,
}

struct Server {
    service: String,
    host: String,
    port: Option<u16>,
    finding: &'static str,
}

impl Refusals {
    /// Applies to the checks of the port in `url`. A status page or a Unix socket does not show where clients connect,
    /// so it applies to the checks of `service` on its host.
    pub fn add(&self, service: &str, url: &str, finding: &'static str) -> ServerRefusal {
        let (host, port) = address(url);
        let port = if url.starts_with("http") { None } else { port };
        let server = Arc::new(Server { service: service.to_owned(), host, port, finding });

        let mut servers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        servers.retain(|server| server.strong_count() > 0);
        servers.push(Arc::downgrade(&server));
        ServerRefusal { _server: server }
    }

    /// Fails if the server at a check's endpoint refuses clients.
    pub(crate) fn verify(&self, service: &str, endpoint: &str) -> Result<(), Failure> {
        let servers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for server in servers.iter().filter_map(Weak::upgrade) {
            if server.is_checked_by(service, endpoint) {
                let message = format!("the server refuses clients: {}", server.finding);
                return Err(Failure::new(reason::REFUSES_CLIENTS, message));
            }
        }
        Ok(())
    }
}

impl Server {
    fn is_checked_by(&self, service: &str, endpoint: &str) -> bool {
        let (host, port) = address(endpoint);
        let is_same_server = match (self.port, port) {
            (Some(own), Some(checked)) => own == checked,
            _ => self.service == service,
        };
        self.host == host && is_same_server
    }
}

/// The host, which is empty if it is this one, and the port.
fn address(url: &str) -> (String, Option<u16>) {
    let Ok(url) = Url::parse(url) else { return (String::new(), None) };
    let host = Some(host_of(&url)).filter(|host| !matches!(*host, "localhost" | "127.0.0.1" | "::1"));
    (host.unwrap_or_default().to_owned(), url.port_or_known_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fails_only_the_checks_of_its_server_until_dropped() {
        for (collector, service, check, expect) in [
            ("postgresql://127.0.0.1:2", "other", "postgres://localhost:2", true),
            ("postgresql://127.0.0.1:2", "full", "postgres://127.0.0.1:3", false),
            ("postgresql://127.0.0.1:2", "full", "postgres://db-2:2", false),
            ("http://127.0.0.1:2/stub_status", "full", "https://127.0.0.1/", true),
            ("http://127.0.0.1:2/stub_status", "other", "https://127.0.0.1/", false),
            ("unix:/run/redis.sock", "full", "redis://127.0.0.1:2", true),
        ] {
            let refusals = Refusals::default();
            let refusal = refusals.add("full", collector, "connections_exhausted");
            assert_eq!(refusals.verify(service, check).is_err(), expect, "{collector} {check}");
            assert!(Refusals::default().verify(service, check).is_ok());
            drop(refusal);
            assert!(refusals.verify(service, check).is_ok());
        }
    }
}
