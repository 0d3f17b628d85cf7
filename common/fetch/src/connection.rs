//! One HTTP/1.1 connection. It has no task of its own: its user polls it, and dropping it closes the socket.

use crate::short_reads::ShortReads;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper_util::rt::TokioIo;
use quorate_common::net::Stream;
use std::future::poll_fn;
use std::pin::{Pin, pin};

/// Limits the response headers.
pub(crate) const BUFFER_BYTES_MAX: usize = 128 << 10;
/// hyper reserves room for this many while it parses a response.
pub(crate) const HEADERS_MAX: usize = 2000;

/// An open connection.
pub struct Connection {
    sender: SendRequest<Full<Bytes>>,
    driver: Driver,
}

/// The future that moves bytes; `None` once the connection has ended.
struct Driver(Option<Pin<Box<dyn Future<Output = hyper::Result<()>> + Send>>>);

impl Connection {
    pub(crate) async fn new(stream: Box<dyn Stream>) -> hyper::Result<Connection> {
        let mut builder = Builder::new();
        builder.max_buf_size(BUFFER_BYTES_MAX).max_headers(HEADERS_MAX).title_case_headers(true);
        // Go's client, and so Prometheus, accepts these.
        builder.allow_obsolete_multiline_headers_in_responses(true).ignore_invalid_headers_in_responses(true);
        let (sender, driver) = builder.handshake(TokioIo::new(ShortReads::new(stream))).await?;
        Ok(Connection { sender, driver: Driver(Some(Box::pin(driver))) })
    }

    /// Waits until a used connection can take another request.
    pub(crate) async fn ready(&mut self) -> hyper::Result<()> {
        self.driver.run(self.sender.ready()).await
    }

    /// Sends a request and waits for the response's headers.
    ///
    /// # Errors
    /// No valid response arrived.
    pub async fn send(
        &mut self,
        request: http::Request<Full<Bytes>>,
    ) -> hyper::Result<http::Response<Incoming>> {
        self.driver.run(self.sender.send_request(request)).await
    }

    /// Appends the start of a body to `bytes`, up to a length of `limit`. A broken body just ends early.
    pub async fn read_start(&mut self, mut body: Incoming, bytes: &mut Vec<u8>, limit: usize) {
        while bytes.len() < limit
            && let Some(Ok(frame)) = self.drive(body.frame()).await
        {
            bytes.extend(frame.into_data().unwrap_or_default().iter().take(limit - bytes.len()));
        }
    }

    /// Moves bytes until `future` is ready.
    pub(crate) async fn drive<T>(&mut self, future: impl Future<Output = T>) -> T {
        self.driver.run(future).await
    }
}

impl Driver {
    async fn run<T>(&mut self, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        poll_fn(|context| {
            // An error also reaches the pending request or body.
            if self.0.as_mut().is_some_and(|driver| driver.as_mut().poll(context).is_ready()) {
                self.0 = None;
            }
            future.as_mut().poll(context)
        })
        .await
    }
}
