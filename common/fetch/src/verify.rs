//! Verifies server certificates, and explains why a handshake failed.

mod chain;
mod legacy;

pub use chain::Chain;

use crate::error::{FetchError, reason};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    AlertDescription, CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::sync::OnceCell;
use x509_parser::time::ASN1Time;

/// How much of a server's certificate is verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verification {
    /// Only that the server has the certificate's key, which channel binding relies on.
    Key,
    /// Also that it is from a trusted CA.
    Chain,
    /// Also that it names the host.
    Name,
}

/// The usual chain verification, which also accepts a certificate that is itself listed as a CA. `openssl req -x509`
/// marks self-signed server certificates as CAs, and Prometheus and curl accept them.
#[derive(Clone, Debug)]
pub(crate) struct Verifier {
    /// `None` accepts any certificate.
    verification: Option<Verification>,
    roots: Arc<Roots>,
    listed: Vec<CertificateDer<'static>>,
    /// Whether the user has named the roots, so that [`legacy`] certificates are accepted.
    is_private: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

/// Trusted CAs.
#[derive(Debug)]
struct Roots {
    store: RootCertStore,
    /// The expiry of each, which the store drops.
    expiries: Vec<Option<i64>>,
}

impl Verifier {
    pub(crate) fn insecure() -> Arc<Verifier> {
        Arc::new(Verifier { verification: None, ..Verifier::new(Vec::new()) })
    }

    pub(crate) fn with_roots(listed: Vec<CertificateDer<'static>>) -> Arc<Verifier> {
        Arc::new(Verifier::new(listed))
    }

    /// Trusts CAs that the user has named.
    pub(crate) fn private(listed: Vec<CertificateDer<'static>>) -> Arc<Verifier> {
        Arc::new(Verifier { is_private: true, ..Verifier::new(listed) })
    }

    pub(crate) fn limited_to(&self, verification: Verification) -> Arc<Verifier> {
        Arc::new(Verifier { verification: Some(verification), ..self.clone() })
    }

    /// Trusts the system's CAs, which are loaded on first use.
    pub(crate) fn system() -> Arc<Verifier> {
        static SYSTEM: LazyLock<Arc<Verifier>> = LazyLock::new(|| {
            let roots = store(rustls_native_certs::load_native_certs().certs);
            if roots.store.is_empty() {
                tracing::warn!(class = "failure", "found no system CA certificates: install ca-certificates");
            }
            Arc::new(Verifier { roots: Arc::new(roots), ..Verifier::new(Vec::new()) })
        });
        SYSTEM.clone()
    }

    /// Loads the system's CAs on another thread: reading hundreds of files here would slow down concurrent checks.
    pub(crate) async fn load_system() {
        static LOADED: OnceCell<()> = OnceCell::const_new();
        LOADED.get_or_init(|| async { drop(tokio::task::spawn_blocking(Verifier::system).await) }).await;
    }

    fn new(listed: Vec<CertificateDer<'static>>) -> Verifier {
        let algorithms = quorate_common::tls::provider().signature_verification_algorithms;
        let verification = Some(Verification::Name);
        let roots = Arc::new(store(listed.clone()));
        Verifier { verification, roots, listed, is_private: false, algorithms }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.verification.is_none_or(|verification| verification == Verification::Key) {
            return Ok(ServerCertVerified::assertion());
        }

        let parsed = ParsedCertificate::try_from(leaf);
        let algorithms = self.algorithms.all;
        let private = self.is_private.then(|| legacy::parse(leaf)).flatten();
        let issuers = legacy::Issuers { roots: &self.listed, intermediates, algorithms, now };
        let is_listed = self.listed.iter().any(|listed| listed.as_ref() == leaf.as_ref());
        match &private {
            _ if is_listed => verify_validity(leaf, now)?,
            Some(certificate) if legacy::is_legacy(certificate) => issuers.verify(certificate)?,
            _ => {
                let parsed = parsed.as_ref().map_err(Error::clone)?;
                verify_server_cert_signed_by_trust_anchor(
                    parsed,
                    &self.roots.store,
                    intermediates,
                    now,
                    algorithms,
                )?;
            }
        }

        if self.verification == Some(Verification::Name)
            && let Err(error) = parsed.and_then(|parsed| verify_server_name(&parsed, name))
        {
            let certificate = private.ok_or(error)?;
            legacy::verify_name(&certificate, name)?;
            // webpki has not applied name constraints to the common name.
            if !is_listed {
                issuers.verify(&certificate)?;
            }
        }

        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // The signature of an unverified certificate proves nothing.
        if self.verification.is_none() {
            return Ok(HandshakeSignatureValid::assertion());
        }
        let Some(parsed) = legacy::parse(certificate).filter(legacy::is_legacy) else {
            return verify_tls12_signature(message, certificate, signature, &self.algorithms);
        };
        let is_valid = self.algorithms.mapping.iter().any(|(scheme, algorithms)| {
            *scheme == signature.scheme
                && legacy::is_signature(parsed.public_key(), algorithms, message, signature.signature())
        });
        is_valid.then(HandshakeSignatureValid::assertion).ok_or(CertificateError::BadSignature.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.verification.is_none() {
            return Ok(HandshakeSignatureValid::assertion());
        }
        let Some(parsed) = legacy::parse(certificate).filter(legacy::is_legacy) else {
            return verify_tls13_signature(message, certificate, signature, &self.algorithms);
        };
        verify_tls13_signature_with_raw_key(
            message,
            &parsed.public_key().raw.into(),
            signature,
            &self.algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// When a certificate expires, in Unix seconds.
pub(crate) fn expiry(certificate: &CertificateDer<'_>) -> Option<i64> {
    validity(certificate).map(|(_, end)| end)
}

/// The expiry of the certificate that failed a handshake by having expired.
pub(crate) fn expired_at(error: &std::io::Error) -> Option<i64> {
    match error.get_ref()?.downcast_ref::<Error>()? {
        Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. }) => {
            i64::try_from(not_after.as_secs()).ok()
        }
        _ => None,
    }
}

/// The reason and message for a TLS error.
pub(crate) fn explain(error: &Error) -> FetchError {
    let (reason, message) = match error {
        Error::InvalidCertificate(problem) => match problem {
            CertificateError::ExpiredContext { not_after, .. } => {
                (reason::TLS_EXPIRED, format!("the certificate expired on {}", date(*not_after)))
            }
            CertificateError::NotValidYetContext { not_before, .. } => {
                (reason::TLS_EXPIRED, format!("the certificate is not valid before {}", date(*not_before)))
            }
            CertificateError::Expired | CertificateError::NotValidYet => {
                (reason::TLS_EXPIRED, "the certificate is outside its validity period".to_owned())
            }
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                (reason::TLS_HOSTNAME, problem.to_string())
            }
            CertificateError::BadSignature => {
                let fix = "if the CA was recreated under the same name, update `ca_file`";
                (
                    reason::TLS_UNTRUSTED,
                    format!("the certificate's signature does not match the trusted CA: {fix}"),
                )
            }
            _ if is_unknown_issuer(problem) => {
                let fix = "set `ca_file`, or make the server send its intermediate certificates";
                (reason::TLS_UNTRUSTED, format!("the certificate is not from a trusted CA: {fix}"))
            }
            _ => (reason::TLS_UNTRUSTED, format!("the certificate is invalid: {problem}")),
        },
        Error::InvalidMessage(_) => (reason::TLS, "the server did not answer with TLS".to_owned()),
        Error::AlertReceived(alert) if is_refusal(error) => {
            let causes = "it may need a client certificate, another server name, or a TLS version or cipher other \
                          than TLS 1.2 or 1.3 with ECDHE and AES-GCM or ChaCha20";
            (reason::TLS, format!("the server refused the TLS handshake: {alert:?}; {causes}"))
        }
        Error::AlertReceived(alert) => {
            (reason::TLS, format!("the server refused the TLS handshake: {alert:?}"))
        }
        _ => (reason::TLS, format!("TLS failed: {error}")),
    };
    FetchError::new(reason, message)
}

/// Whether a server without a common version, cipher or group could cause this error.
pub(crate) fn is_refusal(error: &Error) -> bool {
    use AlertDescription::{HandshakeFailure, InsufficientSecurity, ProtocolVersion};
    matches!(
        error,
        Error::PeerIncompatible(_)
            | Error::AlertReceived(HandshakeFailure | InsufficientSecurity | ProtocolVersion)
    )
}

/// Without a named CA, a [`legacy`] certificate is rejected before its issuer is looked up.
fn is_unknown_issuer(problem: &CertificateError) -> bool {
    let text = format!("{problem:?}");
    ["UnknownIssuer", "CaUsedAsEndEntity", "UnsupportedCertVersion"].iter().any(|name| text.contains(name))
}

fn store(certificates: Vec<CertificateDer<'static>>) -> Roots {
    let mut store = RootCertStore::empty();
    let added = certificates.into_iter().filter_map(|root| {
        let end = expiry(&root);
        store.add(root).ok().map(|()| end)
    });
    Roots { expiries: added.collect(), store }
}

fn validity(certificate: &CertificateDer<'_>) -> Option<(i64, i64)> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    Some((parsed.validity().not_before.timestamp(), parsed.validity().not_after.timestamp()))
}

fn verify_validity(certificate: &CertificateDer<'_>, time: UnixTime) -> Result<(), CertificateError> {
    let unix = |seconds: i64| UnixTime::since_unix_epoch(Duration::from_secs(seconds.max(0).cast_unsigned()));
    let (start, end) = validity(certificate).ok_or(CertificateError::BadEncoding)?;
    let not_before = unix(start);
    let not_after = unix(end);
    if time < not_before {
        Err(CertificateError::NotValidYetContext { time, not_before })
    } else if time > not_after {
        Err(CertificateError::ExpiredContext { time, not_after })
    } else {
        Ok(())
    }
}

fn date(time: UnixTime) -> String {
    let Ok(time) = ASN1Time::from_timestamp(time.as_secs().cast_signed()) else { return "?".to_owned() };
    let time = time.to_datetime();
    format!("{} {:02}:{:02} UTC", time.date(), time.hour(), time.minute())
}
