//! How a reader reaches its member, and what all readers share.

use crate::client::{ClientOptions, Endpoint, excerpt};
use crate::reason;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::service_quorum::Peer;
use quorate_common::model::time::BootTime;
use quorate_common::net::Stream;
use quorate_fetch::{Dialer, FetchError, SecretText, TlsOptions, Trace, Url, host_of};
use std::time::Duration;

/// How long a costly answer is reused while nothing else has changed.
const REUSE_MAX: Duration = Duration::from_secs(10);

/// A member's address, credentials and limits.
#[derive(Clone)]
pub(crate) struct Access {
    pub endpoint: Endpoint,
    pub options: ClientOptions,
    pub tls: Option<TlsOptions>,
    pub dialer: Dialer,
    /// When fresh answers were last asked for.
    pub refreshed_at: BootTime,
    /// Whether it is told when a stop needs fresh answers. An agent's own check is not.
    pub expects_refreshes: bool,
}

impl Access {
    /// Connects within the allow list, with TLS if the URL asks for it.
    pub(crate) async fn connect(
        &self,
        alpn: Option<&'static str>,
        trace: &mut Trace,
    ) -> Result<Box<dyn Stream>, FetchError> {
        self.endpoint.connect(&self.dialer, self.tls.as_ref(), alpn, trace).await
    }

    /// The same access to another member. It does not apply to [`Access::http_url`].
    pub(crate) fn at(&self, peer: &Peer) -> Access {
        let mut access = self.clone();
        access.endpoint.host.clone_from(&peer.host);
        access.endpoint.port = peer.port.unwrap_or(self.endpoint.port);
        access
    }

    pub(crate) fn username(&self) -> Option<String> {
        self.endpoint.username(&self.options)
    }

    pub(crate) fn password(&self) -> Result<Option<SecretText>, FetchError> {
        self.endpoint.password(&self.options).map(|credential| credential.read()).transpose()
    }

    /// The member's URL for HTTP, with this path and query.
    pub(crate) fn http_url(&self, path: &str) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        format!(
            "{scheme}://{}:{}{path}",
            self.endpoint.url.host_str().unwrap_or_default(),
            self.endpoint.port
        )
    }

    /// How long to wait for a request that hangs without a quorum. The view must still arrive within the timeout.
    pub(crate) fn patience(&self) -> Duration {
        self.options.timeout / 2
    }

    /// Whether a costly answer from `read_at` may be used again.
    pub(crate) fn may_reuse(&self, read_at: BootTime) -> bool {
        !self.wants_newer_than(read_at) && now().since(read_at) < REUSE_MAX
    }

    /// Whether a stop may be waiting for an answer from after `read_at`.
    pub(crate) fn wants_newer_than(&self, read_at: BootTime) -> bool {
        read_at < self.refreshed_at || !self.expects_refreshes
    }
}

pub(crate) fn now() -> BootTime {
    SystemClock.now().boot
}

/// The error for an answer that the adapter does not understand.
pub(crate) fn unreadable(what: &str, cause: impl std::fmt::Display) -> FetchError {
    FetchError::new(reason::PROTOCOL, format!("the answer to {what} is unreadable: {cause}"))
}

/// Fails unless a field has one of the values whose meaning is known.
pub(crate) fn verify_value(what: &str, field: &str, value: &str, known: &[&str]) -> Result<(), FetchError> {
    if known.contains(&value) {
        return Ok(());
    }
    Err(unreadable(
        what,
        format!("`{field}` is `{}`, expected {}", excerpt(value.as_bytes()), known.join(" or ")),
    ))
}

/// The host and port of a URL, or of `HOST:PORT`.
pub(crate) fn host_and_port(address: &str) -> Option<(String, Option<u16>)> {
    let url =
        if address.contains("://") { Url::parse(address) } else { Url::parse(&format!("tcp://{address}")) };
    url.ok().map(|url| (host_of(&url).to_owned(), url.port_or_known_default()))
}
