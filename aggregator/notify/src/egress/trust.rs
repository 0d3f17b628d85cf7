//! The trusted CAs for outbound TLS: the system's, and those in a file.

use quorate_common::tls::{TlsError, load_certificates};
use quorate_fetch::TlsOptions;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};
use std::path::Path;

/// Loads the system's CA certificates.
///
/// A system without any is not an error here. A connection that needs one fails with an unknown issuer.
pub(crate) fn system_roots() -> Vec<CertificateDer<'static>> {
    let found = rustls_native_certs::load_native_certs();
    for error in found.errors {
        tracing::warn!(%error, "failed to load system CA certificates");
    }
    // Skip legacy certificates that rustls cannot parse.
    let readable = |root: &CertificateDer<'static>| RootCertStore::empty().add(root.clone()).is_ok();
    found.certs.into_iter().filter(readable).collect()
}

/// Loads the CA certificates in `file`; none if the path is empty.
pub(crate) fn file_roots(file: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    if file.as_os_str().is_empty() { Ok(Vec::new()) } else { load_certificates(file) }
}

/// TLS 1.2 and 1.3 without a client certificate. A server may also present one of the roots itself, as a self-signed
/// server does.
pub(crate) fn client_config(roots: &[CertificateDer<'static>]) -> Result<ClientConfig, TlsError> {
    for root in roots {
        RootCertStore::empty().add(root.clone()).map_err(TlsError::Unusable)?;
    }
    let config = TlsOptions::default().client_config(roots);
    config.map_err(|error| TlsError::Unusable(rustls::Error::General(error.message)))
}
