//! Certificate signing requests (CSRs, PKCS#10). Only the public key is used.
//!
//! A CSR that asks for names, key usages or CA status is rejected, because the sender would not get what it expects.

use quorate_common::tls::sha256;
use rcgen::{CertificateSigningRequestParams, IsCa, PublicKey, PublicKeyData};

/// Maximum size of a CSR.
pub const REQUEST_BYTES_MAX: usize = 8 * 1024;

/// A CSR with a verified signature and no extensions.
#[derive(Debug)]
pub struct Request {
    pub(super) key: PublicKey,
    /// SHA-256 of its public key (SPKI in DER).
    pub spki_sha256: [u8; 32],
}

/// Why a CSR is rejected. Each message begins with the field name, `csr`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidRequest {
    /// Larger than [`REQUEST_BYTES_MAX`].
    #[error("csr is larger than 8192 bytes")]
    TooLarge,
    /// Malformed, or uses unsupported features.
    #[error("csr is not a valid DER-encoded PKCS#10 request")]
    Unreadable,
    /// The caller does not hold the key.
    #[error("csr has an invalid signature")]
    Signature,
    /// Unsupported key type.
    #[error("csr has an unsupported key, expected ECDSA P-256")]
    Key,
    /// The caller may not choose names, key usages or CA status.
    #[error("csr must not request extensions: only its public key is used")]
    Extensions,
}

impl Request {
    /// Parses and validates a DER-encoded PKCS#10 request.
    pub fn parse(der: &[u8]) -> Result<Request, InvalidRequest> {
        if der.len() > REQUEST_BYTES_MAX {
            return Err(InvalidRequest::TooLarge);
        }

        let request =
            CertificateSigningRequestParams::from_der(&der.into()).map_err(|error| match error {
                rcgen::Error::InvalidCertificationRequestSignature => InvalidRequest::Signature,
                rcgen::Error::UnsupportedSignatureAlgorithm => InvalidRequest::Key,
                rcgen::Error::UnsupportedExtension => InvalidRequest::Extensions,
                _ => InvalidRequest::Unreadable,
            })?;

        check_key(der)?;
        let asked = &request.params;
        if !asked.subject_alt_names.is_empty()
            || !asked.extended_key_usages.is_empty()
            || !asked.key_usages.is_empty()
            || asked.is_ca != IsCa::NoCa
        {
            return Err(InvalidRequest::Extensions);
        }

        let spki_sha256 = sha256(&request.public_key.subject_public_key_info());
        Ok(Request { key: request.public_key, spki_sha256 })
    }
}

/// rcgen infers the key type from the signature algorithm. The key itself must match, or the certificate would be
/// issued for a key that does not exist.
fn check_key(der: &[u8]) -> Result<(), InvalidRequest> {
    use x509_parser::oid_registry::{OID_EC_P256, OID_KEY_TYPE_EC_PUBLIC_KEY, OID_SIG_ECDSA_WITH_SHA256};
    use x509_parser::prelude::{FromDer, X509CertificationRequest};

    let (_, csr) = X509CertificationRequest::from_der(der).map_err(|_| InvalidRequest::Unreadable)?;
    let key = &csr.certification_request_info.subject_pki;
    let curve = key.algorithm.parameters.as_ref().and_then(|any| any.as_oid().ok());
    let uncompressed = key.subject_public_key.data.len() == 65;
    if csr.signature_algorithm.algorithm == OID_SIG_ECDSA_WITH_SHA256
        && key.algorithm.algorithm == OID_KEY_TYPE_EC_PUBLIC_KEY
        && curve == Some(OID_EC_P256)
        && uncompressed
    {
        Ok(())
    } else {
        Err(InvalidRequest::Key)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use rcgen::{
        BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, KeyPair, PKCS_ECDSA_P384_SHA384,
        SanType,
    };

    pub(crate) fn request(change: impl FnOnce(&mut CertificateParams)) -> Vec<u8> {
        let mut params = CertificateParams::default();
        change(&mut params);
        params.serialize_request(&KeyPair::generate().unwrap()).unwrap().der().to_vec()
    }

    #[test]
    fn rejects_invalid_csrs_and_extensions() {
        let check = |der: Vec<u8>, expect| assert_eq!(Request::parse(&der).err(), expect);
        check(request(|_| {}), None);
        let san = SanType::URI("spiffe://q/admin/x".try_into().unwrap());
        check(request(|p| p.subject_alt_names.push(san)), Some(InvalidRequest::Extensions));
        let eku = ExtendedKeyUsagePurpose::ServerAuth;
        check(request(|p| p.extended_key_usages.push(eku)), Some(InvalidRequest::Extensions));
        let ca = IsCa::Ca(BasicConstraints::Unconstrained);
        check(request(|p| p.is_ca = ca), Some(InvalidRequest::Extensions));
        check(vec![0x30; REQUEST_BYTES_MAX + 1], Some(InvalidRequest::TooLarge));
        check(vec![0x30; 100], Some(InvalidRequest::Unreadable));
        check(Vec::new(), Some(InvalidRequest::Unreadable));
        let mut broken = request(|_| {});
        let last = broken.len() - 1;
        broken[last] ^= 1;
        check(broken, Some(InvalidRequest::Signature));
        let other = KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384).unwrap();
        let other = CertificateParams::default().serialize_request(&other).unwrap();
        check(other.der().to_vec(), Some(InvalidRequest::Key));
    }
}
