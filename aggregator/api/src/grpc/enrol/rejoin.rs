//! Lets a node rejoin after its certificate expired while it was offline, or check that it is still enrolled.
//!
//! ```text
//!   Challenge ─→ nonce (1 min) ─→ Rejoin: chain (this CA, expired ≤ 30 d), nonce and CSR signed by its key
//!                ─→ node active, key current or pending ─→ the next certificate
//! ```
//!
//! No state is stored for a caller until it has proven possession of a key: nonces carry their own HMAC. The limits in
//! `[limits.rejoin]` apply per node, not per address, because a whole fleet may share one address.

use super::node_limiter::Attempts;
use crate::grpc::cert_issuer::Issuer;
use crate::grpc::renew::refused;
use aws_lc_rs::hmac;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use quorate_common::model::identity::Role;
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_common::rejoin::signed_bytes;
use quorate_common::secret::{NoRandomness, Secret};
use quorate_common::tls::{
    PeerCertificate, certificates_from_pem, peer_identity, provider, public_key, validity,
};
use quorate_identity::auth_cache::{ConnectionTimes, Denied};
use quorate_identity::ca::Request as CertificateRequest;
use quorate_identity::generation::PresentedKey;
use quorate_identity::registry::{Claim, Registry};
use quorate_limits::{Reason, RejoinLimits, counted, millis};
use quorate_proto::status::ErrorReason;
use quorate_proto::v1;
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

const NONCE_HEAD: usize = 24;
const NONCE_BYTES: usize = NONCE_HEAD + 32;
const OTHER_CA: &str = "issued by another CA";

/// Handles rejoin requests.
pub(super) struct Rejoin {
    registry: Registry,
    issuer: Issuer,
    /// Authenticates nonces. Regenerated at each start.
    seal: hmac::Key,
    attempts: Attempts,
}

impl Rejoin {
    pub(super) fn new(registry: Registry, issuer: Issuer) -> Result<Rejoin, NoRandomness> {
        let seal = hmac::Key::new(hmac::HMAC_SHA256, Secret::random(32)?.expose());
        Ok(Rejoin { registry, issuer, seal, attempts: Attempts::default() })
    }

    /// Creates an unpredictable, timestamped nonce.
    #[allow(clippy::result_large_err, reason = "tonic requires `Status` errors")]
    pub(super) fn challenge(&self, now: BootTime) -> Result<Vec<u8>, Status> {
        let random = Secret::random(NONCE_HEAD - 8).map_err(|error| Status::internal(error.to_string()))?;
        let mut nonce = now.0.to_be_bytes().to_vec();
        nonce.extend_from_slice(random.expose());
        let tag = hmac::sign(&self.seal, &nonce);
        nonce.extend_from_slice(tag.as_ref());
        Ok(nonce)
    }

    pub(super) async fn admit(
        &self,
        asked: v1::RejoinRequest,
        address: SocketAddr,
        limits: &RejoinLimits,
        now: Now,
    ) -> Result<v1::Issued, Status> {
        self.check_nonce(&asked.nonce, limits, now.boot)?;
        let request = CertificateRequest::parse(&asked.csr)
            .map_err(|invalid| Status::invalid_argument(invalid.to_string()))?;
        let certificate = self.prove(&asked, limits).map_err(|reason| {
            tracing::warn!(%address, reason, "rejoin proof is invalid");
            Status::unauthenticated("the old certificate or its signature was not accepted")
        })?;
        self.authorize(&certificate, limits, now)?;

        let name = &certificate.identity.name;
        let generation = certificate.generation;
        let generation =
            generation.ok_or_else(|| Status::failed_precondition("certificate has no generation"))?;
        let shown =
            PresentedKey { generation, key: certificate.spki_sha256, opened: now.wall, now: now.wall };
        let claim = Claim { name, shown, address };
        let renewed = self.registry.renew(claim, &request.spki_sha256, "rejoin").await;
        let generation = renewed.map_err(refused)?;
        tracing::info!(class = "success", node = &**name, %address, "node rejoined");
        self.issuer.issue_placed(&self.registry, &request, (Role::Agent, name, Some(generation)), now.wall)
    }

    /// Whether a certificate belongs to a member that can connect, and if so its name.
    pub(super) fn check(
        &self,
        asked: &v1::CheckEnrolmentRequest,
        limits: &RejoinLimits,
        now: Now,
    ) -> Result<(v1::EnrolmentState, Option<Arc<str>>), Status> {
        self.check_nonce(&asked.nonce, limits, now.boot)?;
        let v1::CheckEnrolmentRequest { certificate_chain_pem, nonce, signature, .. } = asked.clone();

        // An empty CSR is invalid in a rejoin, so the signature cannot be replayed there.
        let proof = v1::RejoinRequest { certificate_chain_pem, nonce, csr: Vec::new(), signature };
        let seen = ConnectionTimes { opened: now.wall, now: now.wall };

        let certificate = match self.prove(&proof, limits) {
            Ok(certificate) => certificate,
            Err(OTHER_CA) => return Ok((v1::EnrolmentState::OtherCa, None)),
            Err(_) => return Ok((v1::EnrolmentState::Denied, None)),
        };
        let authorized = self.registry.auth_cache().borrow().authorize(&certificate, seen);
        Ok(match authorized {
            Ok(_) if check_age(certificate.not_after, limits, now.wall).is_ok() => {
                (v1::EnrolmentState::Enrolled, Some(certificate.identity.name))
            }
            Err(Denied::Unknown { .. }) => (v1::EnrolmentState::Forgotten, None),
            _ => (v1::EnrolmentState::Denied, None),
        })
    }

    fn check_nonce(&self, nonce: &[u8], limits: &RejoinLimits, now: BootTime) -> Result<(), Status> {
        let life = millis(limits.challenge_life_ms);
        if self.is_fresh(nonce, life, now) {
            return Ok(());
        }
        let text = format!("nonce was not issued by this aggregator, or is older than {life:?}");
        Err(counted(Reason::RejoinChallenge, Status::invalid_argument(text)))
    }

    fn is_fresh(&self, nonce: &[u8], life: Duration, now: BootTime) -> bool {
        if nonce.len() != NONCE_BYTES {
            return false;
        }
        let (head, tag) = nonce.split_at(NONCE_HEAD);
        let Some(made) = head.first_chunk::<8>().map(|bytes| BootTime(u64::from_be_bytes(*bytes))) else {
            return false;
        };
        hmac::verify(&self.seal, head, tag).is_ok() && now.since(made) < life
    }

    /// Returns the certificate if this CA signed it and the caller holds its key. Ignores expiry.
    fn prove(
        &self,
        asked: &v1::RejoinRequest,
        limits: &RejoinLimits,
    ) -> Result<PeerCertificate, &'static str> {
        let chain = certificates_from_pem(asked.certificate_chain_pem.as_bytes(), "request");
        let chain = chain.map_err(|_| "unreadable certificate")?;
        let (leaf, above) = chain.split_first().ok_or("no certificate")?;

        if chain.len() > limits.chain_certificates_max as usize {
            return Err("certificate chain too long");
        }

        let certificate = peer_identity(&chain).map_err(|_| "expected exactly one SPIFFE ID")?;
        if certificate.identity.role != Role::Agent {
            return Err("not a node certificate");
        }

        is_ours(self.issuer.authority.borrow().root_pem(), leaf, above, &certificate)?;
        let key = public_key(leaf).map_err(|_| "unreadable public key")?;
        let text = signed_bytes(&asked.nonce, &asked.csr);
        UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, key)
            .verify(&text, &asked.signature)
            .map_err(|_| "invalid signature")?;
        Ok(certificate)
    }

    /// Checks whether the node may rejoin. It has proven possession of its key, so errors may give the reason.
    #[allow(clippy::result_large_err, reason = "tonic requires `Status` errors")]
    fn authorize(
        &self,
        certificate: &PeerCertificate,
        limits: &RejoinLimits,
        now: Now,
    ) -> Result<(), Status> {
        if !self.attempts.count(&certificate.identity.name, now.boot, limits) {
            let text =
                format!("too many attempts by this node, wait {:?}", millis(limits.attempts_window_ms));
            return Err(counted(Reason::RejoinAttempts, Status::resource_exhausted(text)));
        }

        check_age(certificate.not_after, limits, now.wall)?;
        let auth_cache = self.registry.auth_cache().borrow().clone();
        match auth_cache.authorize(certificate, ConnectionTimes { opened: now.wall, now: now.wall }) {
            // The registry checks again, and freezes a node whose key was copied.
            Ok(_) | Err(Denied::Copied { .. }) => Ok(()),
            Err(denied @ Denied::Unknown { .. }) => Err(ErrorReason::NotEnrolled.status(&denied.to_string())),
            Err(denied) => Err(Status::unauthenticated(denied.to_string())),
        }
    }
}

/// Verifies the chain as TLS would have in the last second in which the leaf and its issuer were valid.
fn is_ours(
    root_pem: &str,
    leaf: &CertificateDer<'_>,
    above: &[CertificateDer<'_>],
    certificate: &PeerCertificate,
) -> Result<(), &'static str> {
    let roots = certificates_from_pem(root_pem.as_bytes(), "roots");
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(roots.map_err(|_| "no roots")?);
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(store), provider()).build();
    let issuer = above.first().and_then(|issuer| validity(issuer).ok());
    let end = issuer.map_or(certificate.not_after, |issuer| issuer.not_after.min(certificate.not_after));
    let last_s = u64::try_from(end.as_millis() / 1000).unwrap_or(0).saturating_sub(1);
    let at = UnixTime::since_unix_epoch(Duration::from_secs(last_s));
    let verified = verifier.map_err(|_| "no roots")?.verify_client_cert(leaf, above, at);
    verified.map(drop).map_err(|_| OTHER_CA)
}

/// Refuses a certificate that expired too long ago.
#[allow(clippy::result_large_err, reason = "tonic requires `Status` errors")]
fn check_age(not_after: WallTime, limits: &RejoinLimits, now: WallTime) -> Result<(), Status> {
    let away_ns = i64::from(limits.expired_s_max) * 1_000_000_000;
    if now <= WallTime(not_after.0.saturating_add(away_ns)) {
        return Ok(());
    }
    let days = f64::from(limits.expired_s_max) / 86_400.0;
    let text = format!("certificate expired at {not_after}, more than {days} days ago: enrol again");
    Err(counted(Reason::RejoinExpired, Status::failed_precondition(text)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_identity::ca::Authority;
    use tonic::Code;

    #[test]
    fn rejects_and_counts_long_expired_certificate() {
        let limits = RejoinLimits { expired_s_max: 86_400, ..RejoinLimits::default() };
        let day = |days: i64| WallTime(days * 86_400 * 1_000_000_000);
        assert!(check_age(day(10), &limits, day(11)).is_ok());
        assert!(check_age(WallTime(i64::MAX), &limits, day(11)).is_ok());
        let late = check_age(day(10), &limits, WallTime(day(11).0 + 1)).unwrap_err();
        assert_eq!(late.code(), Code::FailedPrecondition);
        let text = "certificate expired at 1970-01-11T00:00:00.000Z, more than 1 days ago: enrol again";
        assert_eq!((late.message(), quorate_limits::reason(&late)), (text, Some(Reason::RejoinExpired)));
    }

    #[test]
    fn accepts_leaf_that_outlives_its_intermediate_only_from_this_ca() {
        let dir = tempfile::tempdir().unwrap();
        let day = |days: i64| WallTime((20_000 + days) * 86_400 * 1_000_000_000);
        let [own, other] =
            ["own", "other"].map(|name| Authority::create(&dir.path().join(name), "q", day(0)).unwrap());
        let issued = own.issue_server("agg", &["localhost".to_owned()], day(729)).unwrap();
        let chain = certificates_from_pem(issued.chain_pem.as_bytes(), "chain").unwrap();
        let peer = peer_identity(&chain).unwrap();
        assert!(peer.not_after > validity(&chain[1]).unwrap().not_after);
        assert_eq!(is_ours(own.root_pem(), &chain[0], &chain[1..], &peer), Ok(()));
        assert_eq!(is_ours(other.root_pem(), &chain[0], &chain[1..], &peer), Err(OTHER_CA));
    }
}
