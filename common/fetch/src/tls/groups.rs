//! The key exchange groups of outbound connections: all that rustls has, and secp521r1, which it lacks.

use aws_lc_rs::agreement::{self, ECDH_P521, PrivateKey, PublicKey, UnparsedPublicKey};
use rustls::crypto::aws_lc_rs::ALL_KX_GROUPS;
use rustls::crypto::{ActiveKeyExchange, CryptoProvider, GetRandomFailed, SharedSecret, SupportedKxGroup};
use rustls::{Error, NamedGroup, PeerMisbehaved};
use std::sync::Arc;

/// The first byte of a point in the only format that TLS permits.
const UNCOMPRESSED: u8 = 4;

#[derive(Debug)]
struct Secp521r1;

struct KeyExchange(PrivateKey, PublicKey);

/// The program's provider, with the further groups last.
pub(super) fn provider() -> Arc<CryptoProvider> {
    let mut provider = CryptoProvider::clone(&quorate_common::tls::provider());
    for group in ALL_KX_GROUPS.iter().copied().chain([&Secp521r1 as &dyn SupportedKxGroup]) {
        if provider.kx_groups.iter().all(|known| known.name() != group.name()) {
            provider.kx_groups.push(group);
        }
    }
    provider.into()
}

impl SupportedKxGroup for Secp521r1 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let private = PrivateKey::generate(&ECDH_P521).map_err(|_| GetRandomFailed)?;
        let public = private.compute_public_key().map_err(|_| GetRandomFailed)?;
        Ok(Box::new(KeyExchange(private, public)))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

impl ActiveKeyExchange for KeyExchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        let invalid = Error::from(PeerMisbehaved::InvalidKeyShare);
        if peer.first() != Some(&UNCOMPRESSED) {
            return Err(invalid);
        }
        agreement::agree(&self.0, UnparsedPublicKey::new(&ECDH_P521, peer), invalid, |secret| {
            Ok(secret.into())
        })
    }

    fn pub_key(&self) -> &[u8] {
        self.1.as_ref()
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}
