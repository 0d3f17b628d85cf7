//! The way of one request to its server, directly or through a forward proxy.
//!
//! ```text
//!   direct          server ─► TLS, if https ─► the request
//!   http,  proxied  proxy ─► the request, with the whole URL as its target
//!   https, proxied  proxy ─► CONNECT host:port ─► TLS, verified for the host ─► the request
//! ```
//!
//! A [`Connector`] supplies the address policy, the trusted CAs and the timeouts.

use crate::connection::Connection;
use crate::target::Target;
use bytes::Bytes;
use http::header::{HOST, USER_AGENT};
use http::{HeaderMap, Method, Request};
use http_body_util::Full;
use quorate_common::net::{Pending, Stream};
use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The longest response to CONNECT.
const HEAD_BYTES_MAX: usize = 16 << 10;

/// A server, and the proxy that leads to it.
#[derive(Debug)]
pub struct Route<'a> {
    pub(crate) target: &'a Target,
    pub(crate) proxy: Option<&'a Target>,
    pub(crate) proxy_headers: HeaderMap,
}

/// The steps of opening a connection.
pub trait Connector: Send {
    /// Why a step failed.
    type Error;

    /// Connects to an allowed address of the route's first hop. Behind a proxy, the target must be allowed too.
    fn dial(&mut self, route: &Route<'_>) -> impl Future<Output = Result<TcpStream, Self::Error>> + Send;

    /// Runs the TLS handshake with the target, or with a proxy, to which `server_name` does not apply.
    fn secure(
        &mut self,
        stream: Box<dyn Stream>,
        host: &str,
        is_proxy: bool,
    ) -> impl Future<Output = Result<Box<dyn Stream>, Self::Error>> + Send;

    /// Waits for the proxy at `address` to open a tunnel.
    fn tunnel(
        &mut self,
        host: &str,
        address: SocketAddr,
        opening: Pending<'_, ()>,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// The error for a failure of HTTP with `host`.
    fn http_error(host: &str, error: hyper::Error) -> Self::Error;
}

impl<'a> Route<'a> {
    /// The route without a proxy.
    pub fn direct(target: &'a Target) -> Route<'a> {
        Route { target, proxy: None, proxy_headers: HeaderMap::new() }
    }

    /// The server.
    pub fn target(&self) -> &'a Target {
        self.target
    }

    /// The proxy, if there is one.
    pub fn proxy(&self) -> Option<&'a Target> {
        self.proxy
    }

    /// The headers that only the proxy receives.
    pub fn proxy_headers(&self) -> &HeaderMap {
        &self.proxy_headers
    }

    /// Opens a connection.
    ///
    /// # Errors
    /// A step failed.
    pub async fn connect<C: Connector>(&self, connector: &mut C) -> Result<Connection, C::Error> {
        let tcp = connector.dial(self).await?;
        let address = tcp.peer_addr().unwrap_or_else(|_| ([0, 0, 0, 0], 0).into());
        let mut stream: Box<dyn Stream> = Box::new(tcp);
        if let Some(proxy) = self.proxy {
            if proxy.is_tls {
                stream = connector.secure(stream, &proxy.host, true).await?;
            }
            if self.target.is_tls {
                let opening = Box::pin(open_tunnel(&mut stream, self.target, &self.proxy_headers));
                connector.tunnel(&proxy.host, address, opening).await?;
            }
        }

        if self.target.is_tls {
            stream = connector.secure(stream, &self.target.host, false).await?;
        }

        Connection::new(stream).await.map_err(|error| C::http_error(&self.target.host, error))
    }

    /// A request for a connection of this route. `headers` replace the default `Host` and `User-Agent`.
    ///
    /// # Errors
    /// The target cannot be written in a request.
    pub fn request(
        &self,
        method: Method,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<Request<Full<Bytes>>, http::Error> {
        let Target { authority, path, is_tls, .. } = self.target;
        let is_forwarded = self.proxy.is_some() && !is_tls;
        let mut request = Request::builder()
            .method(method)
            .uri(if is_forwarded { format!("http://{authority}{path}") } else { path.clone() })
            .header(HOST, authority)
            .header(USER_AGENT, concat!("Quorate/", env!("CARGO_PKG_VERSION")))
            .body(Full::new(body))?;
        request.headers_mut().extend(headers);

        if is_forwarded {
            request.headers_mut().extend(self.proxy_headers.clone());
        }
        Ok(request)
    }
}

async fn open_tunnel(stream: &mut Box<dyn Stream>, target: &Target, headers: &HeaderMap) -> io::Result<()> {
    let Target { host, port, .. } = target;
    let authority = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    let mut request = format!("CONNECT {authority} HTTP/1.1\r\nHost: {authority}\r\n").into_bytes();
    for (name, value) in headers {
        request.extend([name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"].concat());
    }

    request.extend(b"\r\n");
    stream.write_all(&request).await?;
    stream.flush().await?;
    let failed = |what: &str| io::Error::other(format!("the proxy answered CONNECT {authority} {what}"));

    // Byte by byte, because what follows the head belongs to TLS.
    let mut head = Vec::new();
    while !head.ends_with(b"\n\r\n") && !head.ends_with(b"\n\n") && head.len() < HEAD_BYTES_MAX {
        head.push(stream.read_u8().await.map_err(|_| failed("by closing the connection"))?);
    }

    let text = String::from_utf8_lossy(&head);
    let status = text.strip_prefix("HTTP/1.").and_then(|rest| rest.split_whitespace().nth(1)?.parse().ok());
    let status = if head.len() < HEAD_BYTES_MAX { status } else { None };
    match status {
        Some(200..300_u16) => Ok(()),
        Some(407) => Err(failed("with 407: check its user name and password")),
        Some(status) => Err(failed(&format!("with {status}"))),
        None => Err(failed("with an invalid response")),
    }
}
