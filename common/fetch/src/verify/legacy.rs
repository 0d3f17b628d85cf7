//! Certificates that OpenSSL accepts and webpki does not: X.509 v1, a server certificate that is marked as a CA, and a
//! host name in the common name. `openssl req` and `openssl x509 -req` make these by default, also in the recipes of
//! PostgreSQL's manual.
//!
//! Only for CAs that the user has named. Name constraints are not evaluated, so an issuer that has them is refused.

use super::verify_validity;
use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime};
use std::net::IpAddr;
use x509_parser::asn1_rs::{Any, FromDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::x509::{SubjectPublicKeyInfo, X509Version};

/// Limits the signatures that a server can make the client verify.
const INTERMEDIATES_MAX: usize = 8;

type Algorithms<'a> = &'a [&'static dyn SignatureVerificationAlgorithm];

pub(super) fn parse<'a>(der: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    x509_parser::parse_x509_certificate(der).ok().map(|(_, certificate)| certificate)
}

/// Whether webpki refuses this server certificate, whatever its issuer.
pub(super) fn is_legacy(leaf: &X509Certificate<'_>) -> bool {
    leaf.version() != X509Version::V3 || leaf.is_ca()
}

/// What a server certificate may be verified with.
pub(super) struct Issuers<'a> {
    pub(super) roots: &'a [CertificateDer<'static>],
    pub(super) intermediates: &'a [CertificateDer<'a>],
    pub(super) algorithms: Algorithms<'a>,
    pub(super) now: UnixTime,
}

impl Issuers<'_> {
    /// Follows the issuers of `leaf` to a root.
    pub(super) fn verify(&self, leaf: &X509Certificate<'_>) -> Result<(), CertificateError> {
        let roots: Vec<_> = self.roots.iter().filter_map(parse).collect();
        let sent: Vec<_> = self.intermediates.iter().take(INTERMEDIATES_MAX).filter_map(parse).collect();
        self.verify_use(leaf, None)?;

        let mut subject = leaf;
        for depth in 0..=sent.len() {
            let has_signed = |issuer: &&X509Certificate<'_>| self.has_signed(issuer, subject);
            // A bundle can have both the expired and the renewed certificate of a root.
            let anchors = roots.iter().filter(has_signed).map(|root| self.verify_use(root, Some(depth)));
            if let Some(outcome) = anchors.reduce(Result::or) {
                return outcome;
            }
            let Some(issuer) = sent.iter().filter(|issuer| issuer.is_ca()).find(has_signed) else { break };
            self.verify_use(issuer, Some(depth))?;
            subject = issuer;
        }

        Err(CertificateError::UnknownIssuer)
    }

    /// Checks the dates and extensions. For an issuer, `depth` is the number of intermediates below it.
    fn verify_use(
        &self,
        certificate: &X509Certificate<'_>,
        depth: Option<usize>,
    ) -> Result<(), CertificateError> {
        verify_validity(&certificate.as_raw().into(), self.now)?;
        for extension in certificate.extensions() {
            let is_permitted = match (extension.parsed_extension(), depth) {
                (ParsedExtension::BasicConstraints(basic), Some(depth)) => {
                    basic.ca && basic.path_len_constraint.is_none_or(|limit| depth <= limit as usize)
                }
                (ParsedExtension::KeyUsage(usage), Some(_)) => usage.key_cert_sign(),
                (ParsedExtension::KeyUsage(usage), None) => {
                    usage.digital_signature() || usage.key_encipherment()
                }
                (ParsedExtension::ExtendedKeyUsage(usage), _) => usage.server_auth,
                (ParsedExtension::BasicConstraints(_) | ParsedExtension::SubjectAlternativeName(_), _) => {
                    true
                }
                (ParsedExtension::NameConstraints(_), Some(_)) => {
                    return Err(CertificateError::UnhandledCriticalExtension);
                }
                (ParsedExtension::ParseError { .. }, _) => return Err(CertificateError::BadEncoding),
                _ if extension.critical => return Err(CertificateError::UnhandledCriticalExtension),
                _ => true,
            };
            if !is_permitted {
                return Err(CertificateError::InvalidPurpose);
            }
        }
        Ok(())
    }

    fn has_signed(&self, issuer: &X509Certificate<'_>, subject: &X509Certificate<'_>) -> bool {
        // The signature algorithm follows the signed part.
        let id = element(subject.as_raw()).and_then(|(fields, _)| element(element(fields)?.1));
        let is_named = |algorithm: &&dyn SignatureVerificationAlgorithm| {
            id.is_some_and(|(id, _)| *algorithm.signature_alg_id() == *id)
        };
        let named: Vec<_> = self.algorithms.iter().copied().filter(is_named).collect();
        let message = subject.tbs_certificate.as_ref();
        let signature = &subject.signature_value.data;
        issuer.subject().as_raw() == subject.issuer().as_raw()
            && is_signature(issuer.public_key(), &named, message, signature)
    }
}

/// Whether `key` has signed `message` with one of `algorithms`.
pub(super) fn is_signature(
    key: &SubjectPublicKeyInfo<'_>,
    algorithms: Algorithms<'_>,
    message: &[u8],
    signature: &[u8],
) -> bool {
    let Some((id, _)) = element(key.raw).and_then(|(fields, _)| element(fields)) else { return false };
    algorithms.iter().any(|algorithm| {
        *algorithm.public_key_alg_id() == *id
            && algorithm.verify_signature(&key.subject_public_key.data, message, signature).is_ok()
    })
}

/// Matches a host as libpq does: the common name counts unless there is an alternative name of the host's kind.
pub(super) fn verify_name(leaf: &X509Certificate<'_>, host: &ServerName<'_>) -> Result<(), CertificateError> {
    let alternatives = leaf.subject_alternative_name().map_err(|_| CertificateError::BadEncoding)?;
    let is_address = matches!(host, ServerName::IpAddress(_));
    let mut has_own_kind = false;
    let mut presented = Vec::new();
    for name in alternatives.iter().flat_map(|extension| &extension.value.general_names) {
        match name {
            GeneralName::DNSName(name) => presented.push((*name).to_owned()),
            GeneralName::IPAddress(bytes) => presented.extend(address(bytes).map(|it| it.to_string())),
            _ => continue,
        }
        has_own_kind |= is_address == matches!(name, GeneralName::IPAddress(_));
    }

    if !has_own_kind {
        let common = leaf.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
        presented.extend(common.map(str::to_owned));
    }

    let text = host.to_str();
    let parent = if is_address { None } else { text.split_once('.').map(|(_, parent)| parent) };
    let is_match = |name: &String| match name.strip_prefix("*.") {
        Some(suffix) => parent.is_some_and(|parent| parent.eq_ignore_ascii_case(suffix)),
        None => name.eq_ignore_ascii_case(&text),
    };
    if presented.iter().any(is_match) {
        return Ok(());
    }

    Err(CertificateError::NotValidForNameContext { expected: host.to_owned(), presented })
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    <[u8; 4]>::try_from(bytes)
        .map(IpAddr::from)
        .or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
        .ok()
}

/// The contents of the first DER element, and what follows it.
fn element(der: &[u8]) -> Option<(&[u8], &[u8])> {
    Any::from_der(der).ok().map(|(rest, element)| (element.data, rest))
}
