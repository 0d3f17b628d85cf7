//! Where a request goes: HTTP or HTTPS only, and without user info, which can disguise the host.
//!
//! Parsing keeps the path as it is written, because a webhook's may be signed.

use http::Uri;
use http::uri::Scheme;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};
use std::fmt;
use std::str::FromStr;
use url::Position;

/// `http://host:port/path` or `https://…`. The path and query may be secret, so `Display` and `Debug` omit them.
#[derive(Clone, PartialEq, Eq)]
pub struct Target {
    /// Whether the scheme is `https`.
    pub is_tls: bool,
    /// A name or an address, without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
    /// The value of the `Host` header: the host, and the port if one was given.
    pub authority: String,
    /// Path and query.
    pub path: String,
}

/// Why a URL is invalid. Never quotes the URL, which may be secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidUrl {
    /// Invalid syntax.
    #[error("is invalid, expected a form such as https://host/path")]
    Form,
    /// `file:`, `gopher:` and others.
    #[error("must use http or https")]
    Scheme,
    /// `http://this@host` looks as if it pointed to `this`.
    #[error("must not contain credentials: put them in a file")]
    User,
}

impl FromStr for Target {
    type Err = InvalidUrl;

    fn from_str(text: &str) -> Result<Target, InvalidUrl> {
        let uri: Uri = text.trim().parse().map_err(|_| InvalidUrl::Form)?;
        let is_tls = match uri.scheme() {
            Some(scheme) if *scheme == Scheme::HTTPS => true,
            Some(scheme) if *scheme == Scheme::HTTP => false,
            Some(_) => return Err(InvalidUrl::Scheme),
            None => return Err(InvalidUrl::Form),
        };

        let authority = uri.authority().ok_or(InvalidUrl::Form)?;
        if authority.as_str().contains('@') {
            return Err(InvalidUrl::User);
        }

        let host = authority.host().trim_start_matches('[').trim_end_matches(']').to_owned();

        // The `http` crate accepts a non-numeric port and reports it as absent.
        let is_whole =
            !host.is_empty() && (authority.port_u16().is_some() || authority.as_str() == authority.host());
        let port = authority.port_u16().unwrap_or(if is_tls { 443 } else { 80 });

        // Built from the parts because `path` alone turns an empty path into `/`.
        let path =
            uri.query().map_or_else(|| uri.path().to_owned(), |query| format!("{}?{query}", uri.path()));
        let url = Target { is_tls, host, port, authority: authority.to_string(), path };
        if is_whole { Ok(url) } else { Err(InvalidUrl::Form) }
    }
}

impl Target {
    /// An HTTPS URL on the default port.
    pub fn https(host: &str, path: &str) -> Target {
        Target {
            is_tls: true,
            host: host.to_owned(),
            port: 443,
            authority: host.to_owned(),
            path: path.to_owned(),
        }
    }

    /// Appends a path, keeping the query.
    #[must_use]
    pub fn join(&self, path: &str) -> Target {
        let (base, query) = self.path.split_at(self.path.find('?').unwrap_or(self.path.len()));
        Target { path: format!("{}{path}{query}", base.trim_end_matches('/')), ..self.clone() }
    }
}

impl From<&url::Url> for Target {
    fn from(url: &url::Url) -> Target {
        Target {
            is_tls: url.scheme() == "https",
            host: crate::host_of(url).to_owned(),
            port: url.port_or_known_default().unwrap_or(80),
            authority: url[Position::BeforeHost..Position::AfterPort].to_owned(),
            path: url[Position::BeforePath..Position::AfterQuery].to_owned(),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}/…", if self.is_tls { "https" } else { "http" }, self.authority)
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Url({self})")
    }
}

impl Serialize for Target {
    /// Includes the path: serialization is for writing the config, which already contains it.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let scheme = if self.is_tls { "https" } else { "http" };
        serializer.collect_str(&format_args!("{scheme}://{}{}", self.authority, self.path))
    }
}

impl<'de> Deserialize<'de> for Target {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(|error: InvalidUrl| D::Error::custom(format!("the URL {error}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_and_validates_urls() {
        let check = |text: &str, expect: Result<(bool, &str, u16, &str), InvalidUrl>| {
            let url: Result<Target, InvalidUrl> = text.parse();
            let found = url.as_ref().map(|url| (url.is_tls, url.host.as_str(), url.port, url.path.as_str()));
            assert_eq!(found.map_err(|error| *error), expect, "{text}");
        };
        check(
            "https://hooks.slack.com/services/T/B/x?y=1#z",
            Ok((true, "hooks.slack.com", 443, "/services/T/B/x?y=1")),
        );
        check("http://[::1]:9093", Ok((false, "::1", 9093, "/")));
        check("http://h:81?k=1", Ok((false, "h", 81, "/?k=1")));
        check(" http://h/\n", Ok((false, "h", 80, "/")));
        check("file:///etc/passwd", Err(InvalidUrl::Form));
        check("gopher://h/x", Err(InvalidUrl::Scheme));
        check("http://good.example@169.254.169.254/", Err(InvalidUrl::User));
        check("https://user:secret@h/", Err(InvalidUrl::User));
        for text in ["", "h", "/path", "h:80", "http://", "http://h:99999/", "http://h:x/", "http://a b/"] {
            check(text, Err(InvalidUrl::Form));
        }
    }

    #[test]
    fn a_joined_path_precedes_the_query() {
        for (base, expect) in [("http://h?k=1", "/api?k=1"), ("http://h/am/?k=a/", "/am/api?k=a/")] {
            assert_eq!(base.parse::<Target>().unwrap().join("/api").path, expect);
        }
    }

    #[test]
    fn display_hides_the_path() {
        let url: Target = "https://h:1/services/hunter2".parse().unwrap();
        assert_eq!(format!("{url} {url:?}"), "https://h:1/… Url(https://h:1/…)");
        assert_eq!(url.join("/more").path, "/services/hunter2/more");
    }
}
