//! Validates the `Host` and `Origin` headers. This prevents DNS rebinding and cross-site requests, through which a web
//! page could reach a listener on loopback.

use super::public_url::PublicUrl;
use axum::http::{HeaderMap, Uri, header};
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::watch;

/// The hosts and origins that requests may use.
#[derive(Clone, Debug, Default)]
pub struct Hosts {
    /// In lower case and without port.
    names: Arc<[String]>,
    /// Shared by clones, so that a reload reaches the listener.
    url: watch::Sender<Arc<PublicUrl>>,
}

/// Why a request fails the host or origin check.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HostError {
    /// The hostname is not allowed.
    #[error("host `{0}` is not allowed: add it to `[http] hosts`")]
    Host(String),
    /// The request is cross-site.
    #[error("cross-site requests are not allowed; behind a proxy, set `[http] url` to the public URL")]
    Origin,
}

/// Truncates the client-controlled hostname in error messages.
const SHOWN_CHARS_MAX: usize = 100;

impl Hosts {
    /// Creates the allow list, stripping any ports.
    pub fn new<'a>(names: impl IntoIterator<Item = &'a str>) -> Hosts {
        let names = names.into_iter().map(|name| bare(name).to_ascii_lowercase()).collect();
        Hosts { names, url: watch::Sender::default() }
    }

    /// Also trusts the public URL, `http.url`, unless it is empty.
    #[must_use]
    pub fn with_url(self, url: &str) -> Hosts {
        let hosts = Hosts { url: watch::Sender::default(), ..self };
        hosts.set_url(url);
        hosts
    }

    /// Replaces the public URL, also in all clones.
    pub fn set_url(&self, url: &str) {
        let parsed = PublicUrl::parse(url);
        if parsed.is_none() && !url.is_empty() {
            tracing::warn!(
                url,
                "`http.url` is not a URL such as https://quorate.example/path, so it is not trusted"
            );
        }
        self.url.send_replace(Arc::new(parsed.unwrap_or_default()));
    }

    pub(super) fn public_url(&self) -> Arc<PublicUrl> {
        self.url.borrow().clone()
    }

    /// Checks that the request uses an allowed hostname and is not cross-site. `local` is the address it arrived on;
    /// `is_open` is true if the path needs no authentication.
    pub fn check(
        &self,
        uri: &Uri,
        headers: &HeaderMap,
        (local, is_open): (IpAddr, bool),
    ) -> Result<(), HostError> {
        let mut named = headers.get_all(header::HOST).iter().map(|value| value.to_str().unwrap_or_default());
        let host = uri
            .authority()
            .map(axum::http::uri::Authority::as_str)
            .or_else(|| named.next())
            .unwrap_or_default();
        let foreign = || HostError::Host(host.chars().take(SHOWN_CHARS_MAX).collect());
        if !self.is_ours(bare(host), local) || named.any(|other| !other.eq_ignore_ascii_case(host)) {
            return Err(foreign());
        }

        let is_trusted = |origin| {
            is_same(origin, host) || self.public_url().authority().is_some_and(|own| is_same(origin, own))
        };
        match headers.get(header::ORIGIN) {
            Some(origin) if !is_trusted(origin.to_str().unwrap_or_default()) => Err(HostError::Origin),
            Some(_) => Ok(()),
            // Cross-site navigation is allowed only to public paths, such as the web UI.
            None if !is_open && is_from_elsewhere(headers) => Err(HostError::Origin),
            None => Ok(()),
        }
    }

    fn is_ours(&self, host: &str, local: IpAddr) -> bool {
        let host = host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase();
        let unbracketed = host.trim_start_matches('[').trim_end_matches(']');
        match unbracketed.parse::<IpAddr>() {
            Ok(address) if address.to_canonical() == local.to_canonical() => true,
            _ if host == "localhost" || self.is_proxied(&host) => true,
            _ => self.names.iter().any(|ours| *ours == host || *ours == unbracketed),
        }
    }

    /// Whether the proxy at the public URL may send this host: its own, or the name of an upstream, as nginx does by
    /// default. A name without a dot cannot be registered in public DNS, so a remote site cannot rebind it.
    fn is_proxied(&self, host: &str) -> bool {
        let is_label = !host.is_empty() && !host.contains(['.', ':']);
        self.public_url().authority().is_some_and(|own| is_label || bare(own) == host)
    }
}

/// Strips the port from a host.
fn bare(host: &str) -> &str {
    match host.rsplit_once(':') {
        // An IPv6 address without brackets has no port.
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => {
            if name.contains(':') && !name.ends_with(']') { host } else { name }
        }
        _ => host,
    }
}

/// Whether `origin` matches `host`. Ignores the scheme, because a proxy may terminate TLS.
fn is_same(origin: &str, host: &str) -> bool {
    let authority = origin.strip_prefix("https://").or_else(|| origin.strip_prefix("http://"));
    authority.is_some_and(|authority| authority.eq_ignore_ascii_case(host))
}

fn is_from_elsewhere(headers: &HeaderMap) -> bool {
    headers.get("sec-fetch-site").is_some_and(|site| site != "same-origin" && site != "none")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(headers: &[(&'static str, &str)], is_open: bool, expect: &str) {
        let hosts = Hosts::new(["Agg.example:7443", "10.0.0.1", "fd00::1", "[fd00::2]:7"]);
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(*name, value.parse().unwrap());
        }
        let got = hosts.check(&Uri::from_static("/x"), &map, ("127.0.0.1".parse().unwrap(), is_open));
        let got = got.map_or_else(|error| error.to_string(), |()| "ours".to_owned());
        assert!(got.starts_with(expect), "{headers:?} {got}");
    }

    #[test]
    fn rejects_unknown_hosts() {
        for ours in [
            "localhost:7444",
            "LOCALHOST",
            "localhost.",
            "127.0.0.1:80",
            "[::ffff:127.0.0.1]:80",
            "agg.example",
            "10.0.0.1:1",
            "[fd00::1]:7444",
            "[fd00::2]",
        ] {
            check(&[("host", ours)], false, "ours");
        }
        for foreign in ["evil.example", "localhost.evil.example", "127.0.0.1.evil.example", "127.0.0.2", ""] {
            check(&[("host", foreign)], false, "host `");
        }
        check(&[], false, "host ``");
        check(&[("host", "localhost"), ("host", "evil.example")], false, "host `");
    }

    #[test]
    fn trusts_the_public_url() {
        let passes = |url: &str, host: &str, origin: &str| {
            let headers = [(header::HOST, host.parse().unwrap()), (header::ORIGIN, origin.parse().unwrap())];
            let local = "127.0.0.1".parse().unwrap();
            Hosts::default()
                .with_url(url)
                .check(&Uri::from_static("/"), &headers.into_iter().collect(), (local, false))
                .is_ok()
        };
        let (url, origin) = ("https://ops.example:8443/quorate", "https://ops.example:8443");
        for host in ["ops.example:8443", "ops.example", "127.0.0.1:7444", "quorate_backend"] {
            assert!(passes(url, host, origin), "{host}");
            assert!(
                !passes(url, host, "https://ops.example:9") && !passes(url, host, "https://other.example"),
                "{host}"
            );
        }
        assert!(!passes(url, "other.example", origin) && !passes(url, "", origin));
        assert!(!passes("", "quorate_backend", "http://quorate_backend"));
    }

    #[test]
    fn rejects_cross_site_requests() {
        let host = ("host", "localhost:7444");
        check(&[host, ("origin", "http://localhost:7444")], false, "ours");
        check(&[host, ("origin", "https://localhost:7444")], false, "ours");
        for origin in ["http://localhost:8080", "https://evil.example", "null", "file://", ""] {
            check(&[host, ("origin", origin)], true, "cross-site requests");
        }
        check(&[host, ("sec-fetch-site", "cross-site")], false, "cross-site requests");
        check(&[host, ("sec-fetch-site", "cross-site")], true, "ours");
        check(&[host, ("sec-fetch-site", "same-origin")], false, "ours");
        check(&[host, ("sec-fetch-site", "none")], false, "ours");
    }
}
