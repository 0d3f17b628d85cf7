//! An HTTP/1.1 client for one target.
//!
//! Credentials, custom headers and the client certificate go only to the origin of the request's URL, never to another
//! one that it redirects to.

use crate::auth::{Auth, redact_url};
use crate::connection::Connection;
use crate::cookie::CookieJar;
use crate::dialer::{Dialer, connect_unix};
use crate::error::{FetchError, reason};
use crate::response::Response;
use crate::route::{Connector, Route};
use crate::secrets;
use crate::settings::HttpSettings;
use crate::target::Target;
use crate::tls::{Stamps, TlsOptions};
use crate::trace::{Phase, Trace};
use bytes::Bytes;
use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use http::{Method, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::BootTime;
use quorate_common::net::{Pending, Stream};
use std::borrow::Cow;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use url::Url;

const REDIRECTS_MAX: u32 = 10;
/// How often a client that keeps its connection looks for renewed TLS files.
pub(crate) const TLS_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The request headers that may follow a redirect to another origin.
pub(crate) const PUBLIC_HEADERS: [HeaderName; 4] =
    [header::ACCEPT, header::ACCEPT_LANGUAGE, header::CONTENT_TYPE, header::USER_AGENT];

/// How a client behaves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpOptions {
    /// For `https` URLs.
    pub tls: TlsOptions,
    /// Keeps the connection after a response that was read to its end.
    pub keep_alive: bool,
    /// Follows up to ten redirects.
    pub follow_redirects: bool,
    /// Asks for a compressed body. One that arrives compressed is always decompressed.
    pub gzip: bool,
    /// The limit on the body, after decompression.
    pub body_bytes_max: u64,
    /// The setting that raises that limit, for the error message.
    pub body_limit_setting: &'static str,
}

/// A request, which can be sent many times.
#[derive(Clone)]
pub struct Request {
    /// The method.
    pub method: Method,
    /// An `http` or `https` URL.
    pub url: Url,
    /// Headers, which replace the default `Host`, `User-Agent` and `Accept`.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
    /// Authentication.
    pub auth: Auth,
}

/// Sends requests, and holds at most one idle connection.
pub struct HttpClient {
    dialer: Dialer,
    options: HttpOptions,
    settings: Option<Arc<HttpSettings>>,
    has_cookies: bool,
    /// What the redirects of the last request have set.
    cookie_values: Vec<String>,
    socket: Option<PathBuf>,
    /// With a URL of its origin.
    idle: Option<(Url, Connection)>,
    /// The TLS files before the connection was opened.
    stamps: Stamps,
    stamps_checked: Option<BootTime>,
}

/// Opens a connection within the dialer's allow list, and records its phases.
struct TracedConnector<'a> {
    dialer: &'a Dialer,
    tls: Cow<'a, TlsOptions>,
    trace: &'a mut Trace,
    /// The server's address, unless a proxy leads to it.
    direct: Option<SocketAddr>,
}

/// One request of a chain of redirects.
struct Hop<'a> {
    url: Cow<'a, Url>,
    /// Whether a redirect has changed the method to GET.
    is_get: bool,
    /// What the earlier responses have set.
    cookies: CookieJar,
}

impl Default for HttpOptions {
    fn default() -> HttpOptions {
        HttpOptions {
            tls: TlsOptions::default(),
            keep_alive: false,
            follow_redirects: true,
            gzip: false,
            body_bytes_max: 10 << 20,
            body_limit_setting: "the size limit",
        }
    }
}

impl Request {
    /// A GET request.
    pub fn get(url: Url) -> Request {
        Request { method: Method::GET, url, headers: HeaderMap::new(), body: Bytes::new(), auth: Auth::None }
    }
}

impl HttpClient {
    /// A client. It connects on its first request.
    pub fn new(dialer: Dialer, options: HttpOptions) -> HttpClient {
        HttpClient {
            dialer,
            options,
            settings: None,
            has_cookies: false,
            cookie_values: Vec::new(),
            socket: None,
            idle: None,
            stamps: Stamps::new(),
            stamps_checked: None,
        }
    }

    /// Applies authentication, headers and proxies to all requests. They take precedence over a request's own.
    #[must_use]
    pub fn with_settings(self, settings: Arc<HttpSettings>) -> HttpClient {
        HttpClient { settings: Some(settings), ..self }
    }

    /// Returns the cookies that redirects set, as a browser does. They last until the final response.
    #[must_use]
    pub fn with_cookies(self) -> HttpClient {
        HttpClient { has_cookies: true, ..self }
    }

    /// Connects to a Unix socket instead of the URL's host.
    #[must_use]
    pub fn with_socket(self, path: PathBuf) -> HttpClient {
        HttpClient { socket: Some(path), ..self }
    }

    /// Sends a request and waits for the headers of the final response, whatever its status.
    ///
    /// # Errors
    /// No response arrived, or a redirect could not be followed.
    pub async fn send<'a>(
        &'a mut self,
        request: &Request,
        trace: &'a mut Trace,
    ) -> Result<Response<'a>, FetchError> {
        let mut hop = Hop { url: Cow::Borrowed(&request.url), is_get: false, cookies: CookieJar::default() };
        self.cookie_values.clear();

        if self.options.keep_alive {
            self.close_if_renewed();
        }

        loop {
            let exchanged = self.exchange(request, &hop, trace).await;
            let (connection, response) = exchanged.map_err(|error| match trace.redirects {
                0 => error,
                _ => {
                    let origin = hop.url.origin().ascii_serialization();
                    FetchError::new(error.reason, format!("redirected to {origin}: {error}"))
                }
            })?;

            let Some(url) = self.redirect(&hop.url, &response, trace)? else {
                trace.enter(Phase::Transfer);
                let idle = self.options.keep_alive.then(|| (&mut self.idle, hop.url.into_owned()));
                return Ok(Response::new(response, connection, idle, &self.options, trace));
            };

            if self.has_cookies {
                let site = hop.site(request);
                hop.cookies.store(&site, response.headers());
                self.cookie_values = hop.cookies.values();
            }

            let keeps_method = [StatusCode::TEMPORARY_REDIRECT, StatusCode::PERMANENT_REDIRECT];
            hop.is_get |= !keeps_method.contains(&response.status()) && request.method != Method::HEAD;
            hop.url = Cow::Owned(url);
            trace.redirects += 1;
        }
    }

    /// The credentials and header values that it sends with a request, and the cookies of the last one.
    pub fn secrets(&self, request: &Request) -> Vec<String> {
        [secrets::of_request(request, self.settings.as_deref()), self.cookie_values.clone()].concat()
    }

    /// Renewed TLS files need a new handshake. While they are unusable, as between the replacement of a certificate
    /// and that of its key, the connection stays open.
    fn close_if_renewed(&mut self) {
        let now = SystemClock.now().boot;
        if self.stamps_checked.is_some_and(|at| now.since(at) < TLS_CHECK_INTERVAL) {
            return;
        }
        self.stamps_checked = Some(now);
        let stamps = self.options.tls.stamps();
        if stamps != self.stamps && (self.idle.is_none() || self.options.tls.verify_files().is_ok()) {
            self.idle = None;
            self.stamps = stamps;
        }
    }

    async fn exchange(
        &mut self,
        request: &Request,
        hop: &Hop<'_>,
        trace: &mut Trace,
    ) -> Result<(Connection, http::Response<Incoming>), FetchError> {
        let idle = self.idle.take_if(|(url, _)| is_same_origin(url, &hop.url));
        let target = Target::from(&*hop.url);
        let settings = self.settings.clone();
        let route =
            settings.as_ref().map_or(Ok(Route::direct(&target)), |settings| settings.route(&target))?;
        if let Some((_, mut connection)) = idle {
            trace.enter(Phase::Processing);
            // The server may have closed the idle connection, so a failure is retried on a new one.
            let message = self.message(request, hop, &route)?;
            if connection.ready().await.is_ok()
                && let Ok(response) = connection.send(message).await
            {
                return Ok((connection, response));
            }
        }

        let message = self.message(request, hop, &route)?;
        let mut tls = Cow::Borrowed(&self.options.tls);
        if !is_same_origin(&request.url, &hop.url) {
            let tls = tls.to_mut();
            tls.cert = None;
            tls.cert_file = None;
            tls.key = None;
            tls.key_file = None;
            tls.server_name.take_if(|_| request.url.host() != hop.url.host());
        }

        let mut connector = TracedConnector { dialer: &self.dialer, tls, trace, direct: None };
        let mut connection = match &self.socket {
            Some(path) => {
                Connection::new(connect_unix(path).await?).await.map_err(|it| FetchError::http(&it))?
            }
            None => route.connect(&mut connector).await?,
        };
        let response = connection.send(message).await.map_err(|error| FetchError::http(&error))?;
        Ok((connection, response))
    }

    fn message(
        &self,
        request: &Request,
        hop: &Hop<'_>,
        route: &Route<'_>,
    ) -> Result<http::Request<Full<Bytes>>, FetchError> {
        let mut headers = HeaderMap::from_iter([(header::ACCEPT, HeaderValue::from_static("*/*"))]);
        if self.options.gzip {
            headers.insert(header::ACCEPT_ENCODING, HeaderValue::from_static("gzip"));
        }
        if !self.options.keep_alive {
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }

        let mut own = request.headers.clone();
        if let Some(value) = request.auth.header(&request.url)? {
            own.insert(header::AUTHORIZATION, value);
        }
        if let Some(settings) = &self.settings {
            own.extend(settings.headers()?);
        }

        if is_same_origin(&request.url, &hop.url) {
            headers.extend(own);
        } else {
            for (name, value) in own.iter().filter(|(name, _)| PUBLIC_HEADERS.contains(name)) {
                headers.insert(name.clone(), value.clone());
            }
        }

        if self.has_cookies {
            hop.cookies.apply(&hop.site(request), &mut headers);
        }

        let (method, body) = if hop.is_get {
            (Method::GET, Bytes::new())
        } else {
            (request.method.clone(), request.body.clone())
        };
        route.request(method, headers, body).map_err(|_| {
            FetchError::new(reason::CONFIG, format!("invalid URL `{}`", redact_url(hop.url.as_str())))
        })
    }

    /// The URL to follow, if the response is a redirect.
    fn redirect(
        &self,
        from: &Url,
        response: &http::Response<Incoming>,
        trace: &Trace,
    ) -> Result<Option<Url>, FetchError> {
        let follows =
            self.options.follow_redirects && matches!(response.status().as_u16(), 301..=303 | 307 | 308);
        let location = match response.headers().get(header::LOCATION) {
            Some(location) if follows => location,
            _ => return Ok(None),
        };

        if trace.redirects >= REDIRECTS_MAX {
            return Err(FetchError::new(reason::REDIRECT, format!("more than {REDIRECTS_MAX} redirects")));
        }

        let url = from.join(&String::from_utf8_lossy(location.as_bytes())).ok();
        let url = url.filter(|url| matches!(url.scheme(), "http" | "https"));
        url.map(Some).ok_or_else(|| {
            FetchError::new(reason::REDIRECT, "redirected to a location that is not an HTTP URL")
        })
    }
}

impl Hop<'_> {
    /// The URL as its server sees it, with the host of a configured `Host` header.
    fn site(&self, request: &Request) -> Url {
        let mut url = Url::clone(&self.url);
        let host = if is_same_origin(&request.url, &url) { request.headers.get(header::HOST) } else { None };
        if let Some(authority) = host.and_then(|host| http::uri::Authority::try_from(host.as_bytes()).ok()) {
            url.set_host(Some(authority.host())).ok();
        }
        url
    }
}

impl Connector for TracedConnector<'_> {
    type Error = FetchError;

    async fn dial(&mut self, route: &Route<'_>) -> Result<TcpStream, FetchError> {
        self.trace.tls_version = None;
        let Target { host, port, .. } = route.target();
        let Some(proxy) = route.proxy() else {
            let stream = self.dialer.connect(host, *port, self.trace).await?;
            self.direct = if route.target().is_tls { stream.peer_addr().ok() } else { None };
            return Ok(stream);
        };
        self.dialer.admit(host, *port, self.trace).await?;
        self.dialer.connect(&proxy.host, proxy.port, self.trace).await.map_err(of_proxy)
    }

    async fn secure(
        &mut self,
        stream: Box<dyn Stream>,
        host: &str,
        is_proxy: bool,
    ) -> Result<Box<dyn Stream>, FetchError> {
        if !is_proxy {
            let error = match self.tls.handshake_over(stream, host, Some("http/1.1"), self.trace).await {
                Ok(stream) => return Ok(Box::new(stream)),
                Err(error) => error,
            };
            let address = if self.trace.is_tls_refused { self.direct } else { None };
            let cause = self.tls.diagnose(address, host, |stream| std::future::ready(Ok(stream))).await;
            return Err(cause.unwrap_or(error));
        }

        // The trace describes the target's certificate only.
        let tls = TlsOptions { server_name: None, ..(*self.tls).clone() };
        let mut trace = Trace::default();
        Ok(Box::new(tls.handshake_over(stream, host, Some("http/1.1"), &mut trace).await.map_err(of_proxy)?))
    }

    async fn tunnel(
        &mut self,
        _: &str,
        address: SocketAddr,
        opening: Pending<'_, ()>,
    ) -> Result<(), FetchError> {
        self.trace.enter(Phase::Connect);
        opening.await.map_err(|error| {
            FetchError::new(reason::UNREACHABLE, format!("no tunnel through {address}: {error}"))
        })
    }

    fn http_error(_: &str, error: hyper::Error) -> FetchError {
        FetchError::http(&error)
    }
}

fn of_proxy(error: FetchError) -> FetchError {
    FetchError::new(error.reason, format!("proxy: {error}"))
}

fn is_same_origin(one: &Url, other: &Url) -> bool {
    one.scheme() == other.scheme() && one.host() == other.host() && one.port() == other.port()
}
