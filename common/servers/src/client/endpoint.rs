//! The network address and credentials in a URL.

use super::ClientOptions;
use percent_encoding::percent_decode_str;
use quorate_common::net::Stream;
use quorate_fetch::{Auth, Credential, Dialer, FetchError, TlsOptions, Trace, Url, host_of};

/// A parsed network URL.
#[derive(Clone)]
#[non_exhaustive]
pub struct Endpoint {
    /// It may hold a password.
    pub url: Url,
    /// A name or an IP address, without brackets.
    pub host: String,
    /// That of the URL, or else the default.
    pub port: u16,
}

impl Endpoint {
    /// Errors never quote the URL: a password cannot be found reliably in one that does not parse.
    pub fn parse(text: &str, default_port: Option<u16>) -> Result<Endpoint, String> {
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
    pub async fn connect(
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
    pub fn path(&self) -> String {
        decode(self.url.path().trim_start_matches('/'))
    }

    /// The user, from the options or else the URL.
    pub(crate) fn username(&self, options: &ClientOptions) -> Option<String> {
        options.username.clone().or_else(|| Some(decode(self.url.username()))).filter(|name| !name.is_empty())
    }

    /// The password, from the options or else the URL.
    pub(crate) fn password(&self, options: &ClientOptions) -> Option<Credential> {
        Credential::from_options(options.password.as_ref(), options.password_file.as_deref())
            .or_else(|| self.url.password().map(|text| Credential::Text(decode(text).into())))
    }

    /// Authentication for HTTP and gRPC.
    pub fn auth(&self, options: &ClientOptions) -> Auth {
        let token =
            Credential::from_options(options.bearer_token.as_ref(), options.bearer_token_file.as_deref());
        match (token, self.username(options), self.password(options)) {
            (Some(token), ..) => Auth::bearer(token),
            (None, None, None) => Auth::None,
            (None, username, password) => Auth::Basic {
                username: username.unwrap_or_default(),
                password: password.unwrap_or_else(|| Credential::Text("".into())),
            },
        }
    }
}

/// Text without its percent-encoding.
pub fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}
