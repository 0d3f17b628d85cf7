//! TLS: loading credentials, building configurations and identifying peers.
//!
//! One provider (aws-lc-rs), TLS 1.3 only, HTTP/2 only. Session resumption is disabled, because it would restore a
//! client certificate without verifying it again. This module does no authorization: an identity is only a name, and
//! the registry decides its permissions.

mod config;
mod load;
mod peer;
mod pin;

pub use config::{client_config, enrolment_config, pinned_config, server_config, web_config};
pub use load::{Credential, certificates_from_pem, load_certificates, load_key};
pub use peer::{
    PeerCertificate, PeerError, Validity, peer_identity, public_key, sha256, spki_sha256, validity,
};

use rustls::crypto::{CryptoProvider, aws_lc_rs};
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};

/// Why a file or a configuration cannot be used for TLS.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The file could not be read.
    #[error("failed to read `{}`", path.display())]
    Read {
        /// The file's path.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: std::io::Error,
    },
    /// A private key is readable by other users.
    #[error("private key `{}` has mode {mode:04o}, expected 0600: other users can read it", path.display())]
    Exposed {
        /// The file's path.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// The file is larger than any key or chain.
    #[error("`{}` is larger than {limit} bytes", path.display())]
    TooLarge {
        /// The file's path.
        path: PathBuf,
        /// The limit in bytes.
        limit: u64,
    },
    /// The text is not PEM, or lacks the expected item.
    #[error("no {what} in `{origin}`")]
    Pem {
        /// `certificate` or `private key`.
        what: &'static str,
        /// The file, or where else the text came from.
        origin: String,
    },
    /// The credentials are inconsistent, such as a key that does not match the certificate.
    #[error("certificate and key cannot be used")]
    Unusable(#[source] rustls::Error),
    /// The roots are not usable for checking clients.
    #[error("root certificates cannot be used to verify clients")]
    Roots(#[source] rustls::server::VerifierBuilderError),
}

/// The one provider of cryptography in the program.
pub fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: LazyLock<Arc<CryptoProvider>> =
        LazyLock::new(|| Arc::new(aws_lc_rs::default_provider()));
    PROVIDER.clone()
}

/// Installs the provider as the process default, for libraries that need one. Idempotent.
pub fn install_provider() {
    // An error only means that it is already installed.
    aws_lc_rs::default_provider().install_default().ok();
}
