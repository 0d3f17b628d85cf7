//! The `[http]` config section: allowed hostnames, public URL and TLS certificate of the HTTP listener.

use std::path::PathBuf;

/// The section `[http]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Additional hostnames, without port, accepted in the `Host` header. Localhost, the listen address and the hosts
    /// passed to `init` are always accepted.
    pub hosts: Vec<String>,
    /// Public base URL behind a reverse proxy, such as `https://ops.example/quorate`. Its host is accepted in `Host`
    /// and `Origin`, requests may include its path, and `quorate web` prints links to it. If empty, links use the HTTP
    /// port with the listen address or, off loopback, the first of the hostnames above.
    pub url: String,
    /// Path of a custom PEM certificate chain. If set, TLS is also used on loopback. If empty, the aggregator's server
    /// certificate is used, and only off loopback. Re-read on reload.
    pub certificate: PathBuf,
    /// Path of the PEM private key for `certificate`.
    pub key: PathBuf,
}
