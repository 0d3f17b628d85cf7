//! Why no connection was made, for each address, and the most promising fix.

use quorate_fetch::{FetchError, reason};
use std::time::Duration;
use std::{fmt, io};

/// Why one address cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("failed to resolve the name: {0}")]
    Resolve(io::Error),
    #[error("{0}")]
    Network(String),
    #[error("no answer within {0:?}")]
    Timeout(Duration),
    #[error("the reply is not from a PostgreSQL server")]
    Protocol,
    #[error("{0}")]
    Tls(String),
    #[error("the server does not support TLS")]
    NoTls,
    #[error("{message}")]
    Server { code: String, message: String },
    #[error("{reason}")]
    Login { reason: String, fix: &'static str },
    #[error("the server is a standby")]
    Standby,
    #[error("the server is read-only")]
    ReadOnly,
    #[error("the server is a former primary, and its replica has been promoted")]
    Superseded,
    #[error("the pooler shares server connections between clients, as in transaction or statement mode")]
    Pooler,
    #[error("{first}; then {how} TLS: {second}")]
    Fallback { first: Box<Failure>, how: &'static str, second: Box<Failure> },
    #[error("failed to pass the connection to the driver: {0}")]
    Relay(sqlx::Error),
}

/// The failures of all addresses.
#[derive(Debug)]
pub(crate) struct ConnectError(Vec<(String, Failure)>);

impl Failure {
    /// Classifies an error of the stream. `action` completes "failed to ...".
    pub(super) fn io(action: &str, error: &io::Error) -> Failure {
        FetchError::io(action, error).into()
    }

    /// Whether the server may accept the same login with TLS if this one had none, or the reverse.
    pub(super) fn may_depend_on_tls(&self) -> bool {
        match self {
            // pg_hba.conf, and PgBouncer's code for every refusal.
            Failure::Server { code, .. } => ["28000", "08P01"].contains(&code.as_str()),
            other => matches!(other, Failure::Tls(_) | Failure::NoTls),
        }
    }

    /// The reason and the fix, unless the server could not be reached.
    pub(super) fn refusal(&self) -> Option<String> {
        let is_unreachable = matches!(self, Failure::Resolve(_) | Failure::Network(_) | Failure::Timeout(_));
        (!is_unreachable).then(|| format!("{self}: {}", self.fix()))
    }

    fn fix(&self) -> &'static str {
        match self {
            Failure::Resolve(_) => "check the host in the URL, and the name servers",
            Failure::Network(_) | Failure::Timeout(_) | Failure::Protocol => {
                "check the host and port in the URL, and that the server runs"
            }
            Failure::Tls(text) if text.contains("valid for") => {
                "use the certificate's name as the host in the URL, with `hostaddr` if it does not resolve"
            }
            Failure::NoTls => "turn TLS on in the server or pooler, or change `sslmode`",
            Failure::Tls(_) => "check `sslmode`, `sslrootcert`, `sslcert` and `sslkey` in the URL",
            Failure::Server { code, message } => match code.as_str() {
                "28P01" => "check the user and the password in the URL",
                "28000" => "check the user in the URL, `sslmode`, and the server's pg_hba.conf",
                "3D000" => "check the name in the URL, or create the database",
                "42501" => "grant the user CONNECT on the database",
                "53300" => "raise the server's `max_connections`, or the limit of the user or the database",
                "08P01" if message.contains("startup parameter") => "remove `options` from the URL",
                "08P01" if message.contains("server login has been failing") => {
                    "check that the server behind the pooler runs, and see the pooler's log"
                }
                "08P01" => {
                    "check the user, password, database and `sslmode` in the URL, and the pooler's log"
                }
                _ => "see the server's log",
            },
            Failure::Login { fix, .. } => fix,
            Failure::Standby => "list the primary in the URL, or promote a standby",
            Failure::ReadOnly => "list the primary in the URL, or turn `default_transaction_read_only` off",
            Failure::Superseded => {
                "start the promoted server, or restart the aggregator to use this one and lose the changes since"
            }
            Failure::Pooler => "set `pool_mode = session` for this database, or connect to the server itself",
            Failure::Fallback { first, second, .. } if second.may_depend_on_tls() => first.fix(),
            Failure::Fallback { second, .. } => second.fix(),
            Failure::Relay(_) => "allow the process Unix sockets, and check its limit on open files",
        }
    }

    /// Lower for a failure that is more likely to be the primary's, and to need a change.
    fn rank(&self) -> u8 {
        match self {
            Failure::Standby | Failure::Superseded => 2,
            Failure::Resolve(_) | Failure::Network(_) | Failure::Timeout(_) => 1,
            _ => 0,
        }
    }
}

impl From<FetchError> for Failure {
    fn from(error: FetchError) -> Failure {
        if !error.reason.starts_with(reason::TLS) && error.reason != reason::CONFIG {
            return Failure::Network(error.message);
        }
        // The messages name the keys of a check's `tls` section.
        let names = [
            ("set `ca_file`,", "set `sslrootcert` to the server's CA,"),
            ("`ca` or `ca_file`", "`sslrootcert`"),
            ("`ca_file`", "`sslrootcert`"),
            ("`cert` or `cert_file`", "`sslcert`"),
            ("`key` or `key_file`", "`sslkey`"),
        ];
        Failure::Tls(names.iter().fold(error.message, |text, (key, parameter)| text.replace(key, parameter)))
    }
}

impl ConnectError {
    pub(super) fn new(server: String, failure: Failure) -> ConnectError {
        ConnectError(vec![(server, failure)])
    }

    /// Sorts by address, so that the same outage has the same message.
    pub(super) fn join(errors: Vec<ConnectError>) -> ConnectError {
        let mut all: Vec<_> = errors.into_iter().flat_map(|error| error.0).collect();
        all.sort_by(|left, right| left.0.cmp(&right.0));
        ConnectError(all)
    }

    pub(super) fn has_read_only(&self) -> bool {
        self.0.iter().any(|(_, failure)| matches!(failure, Failure::ReadOnly))
    }

    /// Whether an address did not answer.
    pub(crate) fn is_timeout(&self) -> bool {
        self.0.iter().any(|(_, failure)| matches!(failure, Failure::Timeout(_)))
    }
}

impl fmt::Display for ConnectError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reasons: Vec<_> = match self.0.as_slice() {
            [(_, failure)] => vec![failure.to_string()],
            all => all.iter().map(|(server, failure)| format!("{server}: {failure}")).collect(),
        };
        match self.0.iter().map(|(_, failure)| failure).min_by_key(|failure| failure.rank()) {
            Some(failure) => write!(f, "{}: {}", reasons.join("; "), failure.fix()),
            None => f.write_str("the process is stopping"),
        }
    }
}

impl std::error::Error for ConnectError {}

impl From<ConnectError> for sqlx::Error {
    fn from(error: ConnectError) -> sqlx::Error {
        let kind = if error.is_timeout() { io::ErrorKind::TimedOut } else { io::ErrorKind::Other };
        io::Error::new(kind, error).into()
    }
}
