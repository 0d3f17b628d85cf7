//! Why an exchange failed: a reason for programs and a message for people.

use crate::connection::{BUFFER_BYTES_MAX, HEADERS_MAX};
use quorate_common::terminal::text::clean;
use std::error::Error;
use std::io::{self, ErrorKind};

/// Messages may quote a peer, so their length is limited.
const MESSAGE_CHARS_MAX: usize = 300;
/// `ENFILE` and `EMFILE`, which have no `ErrorKind`.
const OUT_OF_DESCRIPTORS: [i32; 2] = [23, 24];

/// The reasons that this crate reports. They are part of the API.
pub mod reason {
    /// The host name did not resolve.
    pub const DNS: &str = "dns";
    /// The host refused the connection.
    pub const CONNECTION_REFUSED: &str = "connection_refused";
    /// There is no route to the host.
    pub const UNREACHABLE: &str = "unreachable";
    /// The peer closed or reset the connection too early.
    pub const CONNECTION_CLOSED: &str = "connection_closed";
    /// The deadline passed.
    pub const TIMEOUT: &str = "timeout";
    /// The TLS handshake failed for a reason other than the server's certificate.
    pub const TLS: &str = "tls";
    /// The certificate has expired or is not valid yet.
    pub const TLS_EXPIRED: &str = "tls_expired";
    /// The certificate is for another name.
    pub const TLS_HOSTNAME: &str = "tls_hostname";
    /// The certificate is not from a trusted CA.
    pub const TLS_UNTRUSTED: &str = "tls_untrusted";
    /// The allow list does not include the address.
    pub const NOT_ALLOWED: &str = "not_allowed";
    /// The peer does not speak the protocol.
    pub const PROTOCOL: &str = "protocol";
    /// Too many redirects, or an invalid one.
    pub const REDIRECT: &str = "redirect";
    /// The body exceeds the size limit.
    pub const BODY_TOO_LARGE: &str = "body_too_large";
    /// An option, or a file that it names, cannot be used.
    pub const CONFIG: &str = "config";
    /// This process is out of memory or file descriptors, which says nothing about the peer.
    pub const LOCAL_RESOURCES: &str = "local_resources";
}

/// A failed exchange.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct FetchError {
    /// A short code, such as those in [`reason`].
    pub reason: &'static str,
    /// One line, without secrets.
    pub message: String,
}

impl FetchError {
    /// An error. The message is shortened and its control characters are escaped.
    pub fn new(reason: &'static str, message: impl AsRef<str>) -> FetchError {
        let message = message.as_ref();
        let message = match message.char_indices().nth(MESSAGE_CHARS_MAX) {
            Some((end, _)) => clean(&message[..end]) + "...",
            None => clean(message),
        };
        FetchError { reason, message }
    }

    /// Classifies the failure of a socket operation. `action` completes "failed to ...".
    pub fn io(action: &str, error: &io::Error) -> FetchError {
        if let Some(tls) = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
            return crate::verify::explain(tls);
        }

        let is_local = error.raw_os_error().is_some_and(|code| OUT_OF_DESCRIPTORS.contains(&code));
        let reason = match error.kind() {
            _ if is_local => reason::LOCAL_RESOURCES,
            ErrorKind::OutOfMemory => reason::LOCAL_RESOURCES,
            ErrorKind::ConnectionRefused => reason::CONNECTION_REFUSED,
            ErrorKind::TimedOut => reason::TIMEOUT,
            ErrorKind::InvalidData | ErrorKind::InvalidInput => reason::PROTOCOL,
            ErrorKind::UnexpectedEof => {
                let message = format!("failed to {action}: the server closed the connection");
                return FetchError::new(reason::CONNECTION_CLOSED, message);
            }
            ErrorKind::ConnectionReset | ErrorKind::ConnectionAborted | ErrorKind::BrokenPipe => {
                reason::CONNECTION_CLOSED
            }
            _ => reason::UNREACHABLE,
        };

        let text = error.to_string();
        let cause = text.split(" (os error").next().unwrap_or_default().to_lowercase();
        FetchError::new(reason, format!("failed to {action}: {cause}"))
    }

    /// Classifies an error of the HTTP library.
    pub fn http(error: &hyper::Error) -> FetchError {
        if let Some(cause) = io_cause(error) {
            FetchError::io("read the response", cause)
        } else if error.is_incomplete_message() || error.is_canceled() || error.is_closed() {
            FetchError::io("read the response", &ErrorKind::UnexpectedEof.into())
        } else if error.is_parse_too_large() {
            let limits = format!("{HEADERS_MAX} headers or {} KiB of them", BUFFER_BYTES_MAX >> 10);
            FetchError::new(reason::PROTOCOL, format!("the response has more than {limits}"))
        } else {
            let cause = quorate_common::error::chain(error);
            FetchError::new(reason::PROTOCOL, format!("the response is not valid HTTP: {cause}"))
        }
    }
}

/// The I/O error behind an error of the HTTP library.
pub(crate) fn io_cause(error: &hyper::Error) -> Option<&io::Error> {
    let mut cause = error.source();
    while let Some(error) = cause {
        if let Some(found) = error.downcast_ref() {
            return Some(found);
        }
        cause = error.source();
    }
    None
}
