//! One HTTP request under the egress policy: a new connection, a bounded response body, and no redirects.

use super::{ANSWERING, Egress, EgressError, Url, within};
use http::header::{CONNECTION, CONTENT_LENGTH, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use quorate_common::net::{Pending, Stream};
use quorate_fetch::{Connector, Route, retry_after};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;

/// An HTTP request.
#[derive(Debug)]
pub struct EgressRequest {
    /// Usually `POST`.
    pub method: Method,
    /// Headers in addition to the standard ones.
    pub headers: HeaderMap,
    /// The body.
    pub body: Vec<u8>,
}

/// An HTTP response.
#[derive(Debug)]
pub struct EgressResponse {
    /// Its status.
    pub status: StatusCode,
    /// The `Retry-After` delay.
    pub retry_after: Option<Duration>,
    /// The beginning of the body, [`BODY_BYTES_MAX`] at most; less if the connection broke.
    pub body: Vec<u8>,
}

/// How much of a response body is read; enough for an error message.
pub const BODY_BYTES_MAX: usize = 64 << 10;
/// For the response body, after the status line has decided the outcome.
const BODY_TIMEOUT: Duration = Duration::from_secs(5);
/// Every notification waits this long on a host whose name servers do not answer.
const PROXIED_LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

impl Egress {
    /// Sends a request and returns the response, whatever its status.
    ///
    /// # Errors
    /// There was no response.
    pub async fn ask(&self, url: &Url, message: EgressRequest) -> Result<EgressResponse, EgressError> {
        self.send(&Route::direct(url), message).await
    }

    /// As [`Egress::ask`], on a route that may have a proxy.
    pub(crate) async fn send(
        &self,
        route: &Route<'_>,
        message: EgressRequest,
    ) -> Result<EgressResponse, EgressError> {
        let host = &route.target().host;
        let mut headers = HeaderMap::from_iter([
            (USER_AGENT, HeaderValue::from_static(concat!("quorate/", env!("CARGO_PKG_VERSION")))),
            (CONNECTION, HeaderValue::from_static("close")),
            (CONTENT_LENGTH, HeaderValue::from(message.body.len())),
        ]);
        headers.extend(message.headers);

        let request = route.request(message.method, headers, message.body.into());
        let request = request.map_err(|source| EgressError::Request { host: host.clone(), source })?;
        let mut connection = route.connect(&mut EgressConnector(self)).await?;
        let response = within(self.timeout, ANSWERING, host, connection.send(request)).await?;
        let (head, incoming) =
            response.map_err(|error| EgressConnector::http_error(host, error))?.into_parts();

        // The body may break, stall or never end: the status has already decided the outcome.
        let mut body = Vec::new();
        tokio::time::timeout(BODY_TIMEOUT, connection.read_start(incoming, &mut body, BODY_BYTES_MAX))
            .await
            .ok();
        Ok(EgressResponse { status: head.status, retry_after: retry_after(&head.headers), body })
    }

    /// Applies the policy to a target that a proxy will contact. The file's receivers may leave a name to the proxy.
    pub(super) async fn check_behind_proxy(&self, target: &Url) -> Result<(), EgressError> {
        if let Some(denied) = self.blocks(&target.host) {
            return Err(denied);
        }
        if self.stored_secrets().is_none() {
            return Ok(());
        }

        // A network that needs a proxy often has no public DNS, so a failed lookup is no denial.
        let lookup = self.names.addresses(&target.host, target.port);
        let Ok(Ok(addresses)) = tokio::time::timeout(PROXIED_LOOKUP_TIMEOUT, lookup).await else {
            return Ok(());
        };

        // The proxy chooses among the addresses, so all must be allowed.
        addresses.iter().try_for_each(|address| self.check_address(address.ip()))
    }
}

struct EgressConnector<'a>(&'a Egress);

impl Connector for EgressConnector<'_> {
    type Error = EgressError;

    async fn dial(&mut self, route: &Route<'_>) -> Result<TcpStream, EgressError> {
        if route.proxy().is_some() {
            self.0.check_behind_proxy(route.target()).await?;
        }
        let first = route.proxy().unwrap_or(route.target());
        self.0.connect(&first.host, first.port).await
    }

    async fn secure(
        &mut self,
        stream: Box<dyn Stream>,
        host: &str,
        is_proxy: bool,
    ) -> Result<Box<dyn Stream>, EgressError> {
        let secured = if is_proxy {
            self.0.handshake(host, host, stream).await
        } else {
            self.0.secure(host, stream).await
        };
        Ok(Box::new(secured?))
    }

    async fn tunnel(
        &mut self,
        host: &str,
        address: SocketAddr,
        opening: Pending<'_, ()>,
    ) -> Result<(), EgressError> {
        let opened = within(self.0.timeout, "CONNECT to the proxy", host, opening).await?;
        opened.map_err(|source| EgressError::Connect { address, source })
    }

    fn http_error(host: &str, source: hyper::Error) -> EgressError {
        EgressError::Answer { host: host.to_owned(), source }
    }
}
