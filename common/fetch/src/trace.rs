//! What one exchange did and how long each phase took. It survives a timeout, which can then name the phase.

use crate::error::{FetchError, reason};
use crate::verify::Chain;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::BootTime;
use quorate_common::quantity::Period;
use std::net::SocketAddr;
use std::time::Duration;

/// A phase of an exchange, as in blackbox_exporter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Resolving the host name.
    Resolve,
    /// Opening the TCP connection.
    Connect,
    /// The TLS handshake.
    Tls,
    /// Waiting for the response to start.
    Processing,
    /// Reading the body.
    Transfer,
}

/// An error as a database server sent it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServerError {
    /// MySQL's error number, PostgreSQL's SQLSTATE, or the first word of a Redis error.
    pub code: String,
    /// The server's text, not escaped. Empty for Redis, whose errors can quote a password.
    pub text: String,
}

impl ServerError {
    /// An error.
    pub fn new(code: &str, text: &str) -> ServerError {
        ServerError { code: code.to_owned(), text: text.to_owned() }
    }
}

/// The record of one exchange. Times are summed over redirects.
#[derive(Clone, Debug, Default)]
pub struct Trace {
    /// The address of the first host: the one that was connected to, or else its first address.
    pub address: Option<SocketAddr>,
    /// The earliest expiry in the certificate chain of any server, in Unix seconds.
    pub cert_expiry: Option<i64>,
    /// The same for all certificates that the servers sent, whether or not their chains need them.
    pub sent_cert_expiry: Option<i64>,
    /// The chain that expires first, among the completed handshakes.
    pub chain: Option<Chain>,
    /// The last connection's TLS version, such as `TLS 1.3`.
    pub tls_version: Option<&'static str>,
    /// Redirects followed.
    pub redirects: u32,
    /// Body bytes read, after decompression.
    pub body_bytes: u64,
    /// The error with which a database server refused the login, or Redis refused `INFO`.
    pub server_error: Option<ServerError>,
    /// The last handshake ended as it does without a common version, cipher or group.
    pub(crate) is_tls_refused: bool,
    current: Option<(Phase, BootTime)>,
    spent: [Duration; 5],
}

impl Trace {
    /// Ends the current phase and starts another.
    pub fn enter(&mut self, phase: Phase) {
        self.current = Some((phase, self.end_phase()));
    }

    /// Ends the current phase.
    pub fn finish(&mut self) {
        self.end_phase();
    }

    /// The phase that has not ended.
    pub fn phase(&self) -> Option<Phase> {
        self.current.map(|(phase, _)| phase)
    }

    /// The time spent in a phase that has ended.
    pub fn spent(&self, phase: Phase) -> Duration {
        self.spent[phase as usize]
    }

    /// The error for an exchange that was abandoned after `timeout`.
    pub fn timed_out(&self, timeout: Duration) -> FetchError {
        let timeout = Period::from_millis(u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX));
        let message = match (self.phase(), self.address) {
            (Some(Phase::Resolve), _) => format!("no DNS answer within {timeout}"),
            (Some(Phase::Connect), Some(address)) if self.redirects == 0 => {
                format!("no TCP connection to {address} within {timeout}")
            }
            (Some(Phase::Connect), _) => format!("no TCP connection within {timeout}"),
            (Some(Phase::Tls), _) => format!("the TLS handshake did not finish within {timeout}"),
            (Some(Phase::Transfer), _) => {
                format!("the response did not end within {timeout} ({} bytes read)", self.body_bytes)
            }
            (Some(Phase::Processing) | None, _) => format!("no response within {timeout}"),
        };

        FetchError::new(reason::TIMEOUT, message)
    }

    /// Adds the certificates of one server.
    pub(crate) fn add_certificates(&mut self, chain: Option<Chain>, sent_expiry: Option<i64>) {
        let expiry = chain.as_ref().map(Chain::expiry).or(sent_expiry);
        self.cert_expiry = self.cert_expiry.into_iter().chain(expiry).min();
        self.sent_cert_expiry = self.sent_cert_expiry.into_iter().chain(sent_expiry).min();
        self.chain = self.chain.take().into_iter().chain(chain).min_by_key(Chain::expiry);
    }

    fn end_phase(&mut self) -> BootTime {
        let now = SystemClock.now().boot;
        if let Some((phase, start)) = self.current.take() {
            self.spent[phase as usize] += now.since(start);
        }
        now
    }
}
