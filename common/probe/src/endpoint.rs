//! The URL of one endpoint.

use crate::adapter::Adapter;
use crate::check::CheckConfig;
use percent_encoding::percent_decode_str;
use quorate_common::net::Stream;
use quorate_fetch::{Auth, Credential, Dialer, FetchError, TlsOptions, Trace, Url, host_of, redact_url};

/// The schemes, for error messages.
pub(crate) const SCHEMES: &str = "http, https, tcp, tls, icmp, dns, grpc, grpcs, postgres, redis, rediss, smtp, smtps, imap, imaps, pop3, \
     pop3s, mysql, mysql+tls, process, systemd, push or a quorum preset";

/// The protocol that a URL selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scheme {
    Http,
    Tcp,
    Icmp,
    Mail,
    Dns,
    Grpc,
    Mysql,
    Postgres,
    Redis,
    /// A member of a clustered service.
    Member,
    Process,
    Systemd,
    Push,
}

/// A parsed network URL.
#[derive(Clone)]
pub(crate) struct Endpoint {
    pub url: Url,
    pub host: String,
    pub port: u16,
}

impl Scheme {
    pub(crate) fn of(url: &str) -> Option<Scheme> {
        Some(match url.split_once(':')?.0.to_ascii_lowercase().as_str() {
            "http" | "https" => Scheme::Http,
            "tcp" | "tls" => Scheme::Tcp,
            "icmp" => Scheme::Icmp,
            "smtp" | "smtps" | "imap" | "imaps" | "pop3" | "pop3s" => Scheme::Mail,
            "dns" => Scheme::Dns,
            "grpc" | "grpcs" => Scheme::Grpc,
            "mysql" | "mysql+tls" => Scheme::Mysql,
            "postgres" | "postgresql" => Scheme::Postgres,
            "redis" | "rediss" => Scheme::Redis,
            "process" => Scheme::Process,
            "systemd" => Scheme::Systemd,
            "push" => Scheme::Push,
            _ => Adapter::of_url(url).map(|_| Scheme::Member)?,
        })
    }

    /// Whether the rest of the URL is a name on this host instead of a network address.
    pub(crate) fn is_local(self) -> bool {
        matches!(self, Scheme::Process | Scheme::Systemd | Scheme::Push)
    }
}

impl Endpoint {
    /// Errors never quote the URL: a password cannot be found reliably in one that does not parse.
    pub(crate) fn parse(text: &str, default_port: Option<u16>) -> Result<Endpoint, String> {
        let url = Url::parse(text)
            .map_err(|error| format!("{error} (percent-encode a password's `/`, `?` and `#`)"))?;
        let host = host_of(&url).to_owned();

        // The parser would take the path of `http:///health` for the host.
        let rest = text.split_once(':').and_then(|(_, rest)| rest.strip_prefix("//"));
        if host.is_empty() || rest.is_none_or(|rest| rest.starts_with(['/', '\\'])) {
            return Err(format!("the host is missing, as in {}://db.example.com:1234", url.scheme()));
        }

        // `user:12/34@host` parses, with the password's start as the port and the rest of it in the path.
        let tail = &url[url::Position::BeforePath..];
        if tail.contains('@') && !matches!(url.scheme(), "http" | "https") {
            return Err("an `@` follows the host: percent-encode a password's `/`, `?` and `#`".to_owned());
        }

        let port = url.port_or_known_default().or(default_port).filter(|port| *port != 0);
        let port =
            port.ok_or_else(|| format!("the port is missing, as in {}://db.example.com:1234", url.scheme()))?;
        Ok(Endpoint { url, host, port })
    }

    /// Connects, with TLS if there are options for it.
    pub(crate) async fn connect(
        &self,
        dialer: &Dialer,
        tls: Option<&TlsOptions>,
        alpn: Option<&'static str>,
        trace: &mut Trace,
    ) -> Result<Box<dyn Stream>, FetchError> {
        let stream = dialer.connect(&self.host, self.port, trace).await?;
        Ok(match tls {
            Some(tls) => Box::new(tls.handshake(stream, &self.host, alpn, trace).await?),
            None => Box::new(stream),
        })
    }

    /// The decoded path, without its leading slash.
    pub(crate) fn path(&self) -> String {
        decode(self.url.path().trim_start_matches('/'))
    }

    /// The user, from the check or else the URL.
    pub(crate) fn username(&self, check: &CheckConfig) -> Option<String> {
        check.username.clone().or_else(|| Some(decode(self.url.username()))).filter(|name| !name.is_empty())
    }

    /// The password, from the check or else the URL.
    pub(crate) fn password(&self, check: &CheckConfig) -> Option<Credential> {
        Credential::from_options(check.password.as_ref(), check.password_file.as_deref())
            .or_else(|| self.url.password().map(|text| Credential::Text(decode(text).into())))
    }

    /// Authentication for HTTP and gRPC.
    pub(crate) fn auth(&self, check: &CheckConfig) -> Auth {
        let token = Credential::from_options(check.bearer_token.as_ref(), check.bearer_token_file.as_deref());
        match (token, self.username(check), self.password(check)) {
            (Some(token), ..) => Auth::bearer(token),
            (None, None, None) => Auth::None,
            (None, username, password) => Auth::Basic {
                username: username.unwrap_or_default(),
                password: password.unwrap_or_else(|| Credential::Text("".into())),
            },
        }
    }
}

/// A URL without its secrets.
pub(crate) fn display(url: &str) -> String {
    // The `@` of a template unit is not a password.
    if Scheme::of(url).is_some_and(Scheme::is_local) { url.to_owned() } else { redact_url(url) }
}

/// The host that a URL contacts; empty if there is none.
pub(crate) fn host(url: &str) -> String {
    let (Some(scheme), Ok(url)) = (Scheme::of(url), Url::parse(url)) else { return String::new() };
    // In `dns://example.com`, the host is the name to look up.
    let is_query = scheme == Scheme::Dns && url.path().len() <= 1;
    if scheme.is_local() || is_query { String::new() } else { host_of(&url).to_owned() }
}

/// The name in `process:nginx` or `systemd://nginx.service`.
pub(crate) fn local_name(url: &str) -> &str {
    let rest = url.split_once(':').map_or("", |(_, rest)| rest);
    rest.strip_prefix("//").unwrap_or(rest)
}

pub(crate) fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}
