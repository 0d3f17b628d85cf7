//! The stream below tokio-postgres, which has no limit on a message and does not expose the kinds of its errors.

use super::encoding;
use crate::reason;
use bytes::BytesMut;
use quorate_common::net::Stream;
use quorate_fetch::FetchError;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The limit on what a server sends until it is ready.
const LOGIN_BYTES_MAX: usize = 1 << 20;
/// The tag, length and method of an authentication request.
const HEAD_BYTES: usize = 9;

/// Clones share the stream, so that it can be closed properly after a failed login.
#[derive(Clone)]
pub(super) struct Transport(Arc<Mutex<State>>);

struct State {
    stream: Box<dyn Stream>,
    /// How much of the startup message is written; `None` once all is.
    startup_bytes: Option<usize>,
    /// The start of the server's next message.
    partial: BytesMut,
    /// Messages that the library has yet to read.
    decoded: BytesMut,
    head: Vec<u8>,
    bytes: usize,
    bytes_max: usize,
    total_bytes: usize,
    failure: Option<FetchError>,
}

impl Transport {
    pub(super) fn new(stream: Box<dyn Stream>) -> Transport {
        let state = State {
            stream,
            startup_bytes: Some(0),
            partial: BytesMut::new(),
            decoded: BytesMut::new(),
            head: Vec::new(),
            bytes: 0,
            bytes_max: LOGIN_BYTES_MAX,
            total_bytes: 0,
            failure: None,
        };
        Transport(Arc::new(Mutex::new(state)))
    }

    /// Limits what the server may send from now on.
    pub(super) fn allow(&self, bytes_max: usize) {
        let mut state = self.state();
        state.bytes = 0;
        state.bytes_max = bytes_max;
    }

    /// Why the stream has failed, if it has.
    pub(super) fn failure(&self) -> Option<FetchError> {
        self.state().failure.clone()
    }

    pub(super) fn total_bytes(&self) -> usize {
        self.state().total_bytes
    }

    /// The method with which the server has asked for credentials.
    pub(super) fn challenge(&self) -> Option<u8> {
        match self.state().head[..] {
            [b'R', _, _, _, _, 0, 0, 0, method] if method != 0 => Some(method),
            _ => None,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn poll<T>(&self, poll: impl FnOnce(Pin<&mut dyn Stream>) -> Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        let mut state = self.state();
        let result = ready!(poll(Pin::new(&mut *state.stream)));
        Poll::Ready(result.map_err(|error| state.fail(broken(&error))))
    }
}

impl State {
    fn admit(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.head.extend(bytes.iter().take(HEAD_BYTES - self.head.len()));
        self.bytes += bytes.len();
        self.total_bytes += bytes.len();

        // Text, read as a length, announces a message of gigabytes.
        if self.head.get(1).is_some_and(|byte| *byte != 0) {
            Err(self.fail(not_postgres()))
        } else if self.bytes > self.bytes_max {
            Err(self.fail(too_large(self.bytes_max)))
        } else if bytes.is_empty() {
            Err(self.fail(broken(&io::ErrorKind::UnexpectedEof.into())))
        } else {
            self.partial.extend_from_slice(bytes);
            encoding::decode(&mut self.partial, &mut self.decoded);
            Ok(())
        }
    }

    fn fail(&mut self, failure: FetchError) -> io::Error {
        io::Error::other(self.failure.get_or_insert(failure).clone())
    }
}

impl AsyncRead for Transport {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        while self.state().decoded.is_empty() {
            ready!(self.poll(|stream| stream.poll_read(context, buffer)))?;
            let admitted = self.state().admit(&buffer.filled()[start..]);
            buffer.set_filled(start);
            admitted?;
        }
        let mut state = self.state();
        let count = state.decoded.len().min(buffer.remaining());
        buffer.put_slice(&state.decoded.split_to(count));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Transport {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let Some(mut written) = self.state().startup_bytes else {
            return self.poll(|stream| stream.poll_write(context, bytes));
        };

        // The library offers the whole message until it is accepted.
        let startup = encoding::without_conversion(bytes).unwrap_or_else(|| bytes.to_vec());
        while written < startup.len() {
            match ready!(self.poll(|stream| stream.poll_write(context, &startup[written..])))? {
                0 => return Poll::Ready(Ok(0)),
                count => written += count,
            }
            self.state().startup_bytes = Some(written);
        }

        self.state().startup_bytes = None;
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(|stream| stream.poll_flush(context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(|stream| stream.poll_shutdown(context))
    }
}

pub(super) fn not_postgres() -> FetchError {
    FetchError::new(reason::PROTOCOL, "the reply is not from a PostgreSQL server")
}

pub(super) fn too_large(bytes_max: usize) -> FetchError {
    FetchError::new(reason::BODY_TOO_LARGE, format!("a result is larger than {} MiB", bytes_max >> 20))
}

fn broken(error: &io::Error) -> FetchError {
    FetchError::io("query the server", error)
}
