//! What the clients of all kinds share, with each other and with the general checks of `quorate-probe`.

mod endpoint;
pub mod grpc;
mod headers;

pub use endpoint::{Endpoint, decode};
pub use headers::{header_map, header_name};

use quorate_fetch::{SecretText, TlsOptions};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// Ends the scheme of a URL that uses TLS, as in `etcd+tls://`.
pub const TLS_SUFFIX: &str = "+tls";

/// How a client connects and logs in. It holds secrets.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct ClientOptions {
    /// The user. It overrides that of the URL.
    pub username: Option<String>,
    /// That user's password.
    pub password: Option<SecretText>,
    /// A file with the password, read for each login.
    pub password_file: Option<PathBuf>,
    /// A token for HTTP and gRPC.
    pub bearer_token: Option<SecretText>,
    /// A file with the token.
    pub bearer_token_file: Option<PathBuf>,
    /// Used if the URL asks for TLS.
    pub tls: TlsOptions,
    /// More headers for HTTP and gRPC.
    pub headers: BTreeMap<String, SecretText>,
    /// The time between the runs of a check.
    pub interval: Duration,
    /// When the run of a check is abandoned.
    pub timeout: Duration,
}

/// The result of a query, as text.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Rows {
    /// The names of the columns.
    pub columns: Vec<String>,
    /// One value for each column. NULL is empty.
    pub rows: Vec<Vec<String>>,
}

/// The start of some text, for a message.
pub fn excerpt(bytes: &[u8]) -> String {
    const BYTES_MAX: usize = 80;
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(BYTES_MAX)]);
    format!("{}{}", text.trim_end(), if bytes.len() > BYTES_MAX { "..." } else { "" })
}
