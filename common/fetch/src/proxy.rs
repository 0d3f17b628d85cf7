//! Chooses the proxy for a URL, by the rules of Go's HTTP client, which Prometheus uses.

use crate::auth::{Auth, Credential};
use crate::target::Target;
use http::HeaderMap;
use ipnet::IpNet;
use percent_encoding::percent_decode_str;
use quorate_common::config::Environment;
use std::net::IpAddr;
use std::path::Path;

/// A forward proxy.
#[derive(Clone, Debug)]
pub(crate) struct Proxy {
    pub url: Target,
    /// For `Proxy-Authorization`.
    pub auth: Auth,
    /// Sent with CONNECT only.
    pub connect_headers: HeaderMap,
}

/// The proxies of one client.
#[derive(Clone, Debug, Default)]
pub(crate) struct Proxies {
    pub http: Option<Proxy>,
    pub https: Option<Proxy>,
    /// A `no_proxy` list. With one, even an empty one, loopback is also reached directly.
    exceptions: Option<String>,
}

impl Proxy {
    /// Parses a proxy URL, whose scheme defaults to `http`. Errors do not quote it, since it may hold a password.
    pub(crate) fn parse(
        text: &str,
        password_file: &Path,
        headers: &HeaderMap,
    ) -> Result<Proxy, &'static str> {
        const FORM: &str = "is invalid, expected a form such as http://user:password@proxy:3128, with special \
                            characters of the password percent-encoded";

        let scheme = if text.contains("://") { "" } else { "http://" };
        let parsed = url::Url::parse(&format!("{scheme}{}", text.trim())).map_err(|_| FORM)?;
        if !["http", "https"].contains(&parsed.scheme()) {
            return Err("must use http or https: SOCKS is not supported");
        }

        // An unencoded `/`, `?` or `#` in the password would turn the user name into the host.
        if parsed.path() != "/" || parsed.query().is_some() || parsed.fragment().is_some() {
            return Err(FORM);
        }

        let username = percent_decode_str(parsed.username()).decode_utf8_lossy().into_owned();
        let auth = match (parsed.password(), password_file.as_os_str().is_empty()) {
            (None, true) if username.is_empty() => Auth::None,
            (_, true) => Auth::of_url(&parsed),
            (None, false) if !username.is_empty() => {
                Auth::Basic { username, password: Credential::File(password_file.to_owned()) }
            }
            (_, false) => {
                return Err("needs a user name and no password, since `proxy_password_file` is set");
            }
        };
        Ok(Proxy { url: Target::from(&parsed), auth, connect_headers: headers.clone() })
    }
}

impl Proxies {
    /// One proxy for every URL that `no_proxy` does not list.
    pub(crate) fn fixed(proxy: Proxy, no_proxy: &str) -> Proxies {
        let exceptions = (!no_proxy.is_empty()).then(|| no_proxy.to_ascii_lowercase());
        Proxies { http: Some(proxy.clone()), https: Some(proxy), exceptions }
    }

    /// The proxies that the environment names. Upper-case variables take precedence.
    pub(crate) fn from_environment(
        environment: &Environment,
        headers: &HeaderMap,
    ) -> Result<Proxies, String> {
        let get = |name: &str| environment.get(name).or_else(|| environment.get(&name.to_ascii_lowercase()));
        let proxy = |name: &str| {
            let parsed = get(name).map(|text| Proxy::parse(text, Path::new(""), headers)).transpose();
            parsed.map_err(|problem| format!("is set, and {name} {problem}"))
        };
        let exceptions = Some(get("NO_PROXY").unwrap_or_default().to_ascii_lowercase());
        Ok(Proxies { http: proxy("HTTP_PROXY")?, https: proxy("HTTPS_PROXY")?, exceptions })
    }

    /// The proxy for a URL; `None` for a direct connection.
    pub(crate) fn select(&self, url: &Target) -> Option<&Proxy> {
        let host = url.host.to_ascii_lowercase();
        let is_loopback = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        let is_direct = self.exceptions.as_ref().is_some_and(|list| {
            is_loopback || list.split(',').any(|entry| matches(entry.trim(), &host, url.port))
        });
        if is_direct {
            return None;
        }
        if url.is_tls { self.https.as_ref() } else { self.http.as_ref() }
    }
}

/// Whether an entry of `no_proxy` covers a host. Both are in lower case.
fn matches(entry: &str, host: &str, port: u16) -> bool {
    let address = host.parse::<IpAddr>().ok();
    if entry == "*" {
        return true;
    }
    if let Ok(network) = entry.parse::<IpNet>() {
        return address.is_some_and(|address| network.contains(&address));
    }

    let name = match entry.rsplit_once(':') {
        Some(_) if entry.parse::<IpAddr>().is_ok() => entry,
        Some((name, only)) if only.parse() == Ok(port) => name.trim_matches(['[', ']']),
        Some(_) => return false,
        None => entry,
    };
    if address.is_some() {
        return name.parse().ok() == address;
    }

    // A leading dot restricts the entry to subdomains.
    match name.strip_prefix("*.").or_else(|| name.strip_prefix('.')) {
        Some(domain) => host.ends_with(&format!(".{domain}")),
        None => !name.is_empty() && (host == name || host.ends_with(&format!(".{name}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Proxy, &'static str> {
        Proxy::parse(text, Path::new(""), &HeaderMap::new())
    }

    fn selected(proxies: &Proxies, url: &str) -> Option<String> {
        proxies.select(&url.parse().unwrap()).map(|proxy| format!("{}:{}", proxy.url.host, proxy.url.port))
    }

    #[test]
    fn no_proxy_follows_go() {
        for (list, url, is_direct) in [
            ("", "http://127.0.0.1/", false),
            ("other", "http://127.0.0.1/", true),
            ("other", "http://LocalHost/", true),
            ("*", "https://a.example/", true),
            ("x, A.example ,", "https://a.EXAMPLE/", true),
            ("a.example", "https://b.a.example/", true),
            ("a.example", "https://ba.example/", false),
            (".a.example", "https://a.example/", false),
            ("*.a.example", "https://b.a.example/", true),
            ("a.example:443", "https://a.example/", true),
            ("a.example:443", "http://a.example/", false),
            ("10.0.0.0/8", "http://10.1.2.3/", true),
            ("10.0.0.0/8", "http://a.example/", false),
            ("2.3", "http://10.1.2.3/", false),
            ("fd00::1", "http://[fd00:0::1]:81/", true),
            ("[fd00::1]:81", "http://[fd00::1]:81/", true),
            ("[fd00::1]:82", "http://[fd00::1]:81/", false),
        ] {
            let proxies = Proxies::fixed(parse("p").unwrap(), list);
            assert_eq!(selected(&proxies, url).is_none(), is_direct, "{list} {url}");
        }
    }

    #[test]
    fn environment_has_a_proxy_for_each_scheme() {
        let of = |pairs: &[(&str, &str)]| {
            Proxies::from_environment(&pairs.iter().copied().collect(), &HeaderMap::new())
        };
        let both =
            [("http_proxy", "a:1"), ("HTTPS_PROXY", "https://b"), ("https_proxy", "c"), ("no_proxy", "in")];
        let both = of(&both).unwrap();
        let found =
            ["http://h/", "https://h/", "https://h.in/", "http://[::1]/"].map(|url| selected(&both, url));
        assert_eq!(found, [Some("a:1".to_owned()), Some("b:443".to_owned()), None, None]);
        assert_eq!(selected(&of(&[("HTTP_PROXY", "a")]).unwrap(), "https://h/"), None);
        let error = of(&[("HTTPS_PROXY", "socks5://u:hunter2@s")]).unwrap_err();
        assert_eq!(error, "is set, and HTTPS_PROXY must use http or https: SOCKS is not supported");
    }

    #[test]
    fn credentials_are_decoded_and_hidden() {
        let proxy = parse("http://ann:p%40ss@[::1]:3128/").unwrap();
        assert_eq!(proxy.auth.value().unwrap().unwrap(), "Basic YW5uOnBAc3M=");
        assert_eq!(parse("%E4:%FF@p").unwrap().auth.value().unwrap().unwrap(), "Basic 5Dr/");
        assert_eq!(proxy.url.authority, "[::1]:3128");
        assert!(["YW5u", "p@ss"].iter().all(|secret| !format!("{proxy:?}").contains(secret)));
        for text in ["http://ann:12#x@p", "http://ann:12/x@p", "http://", "http://p:x"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
