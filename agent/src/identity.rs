//! The node's current identity: its certificate on disk and the TLS configuration built from it.
//!
//! Renewal replaces it on disk first, then in memory. New connections use the in-memory copy.

#[doc(hidden)]
pub use crate::compat::identity_aliases::*;

use crate::enrol::{self, EnrolError, IdentityPaths};
use quorate_common::model::time::WallTime;
use quorate_common::tls::{self, Credential, TlsError, peer_identity, validity};
use quorate_proto::identity::{IdentityError, Issued};
use rustls::ClientConfig;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::watch;

/// Why the identity could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The node is not enrolled.
    #[error(
        "this node is not enrolled: `{0}` is missing; run the command that `quorate token create --join` prints"
    )]
    Absent(String),
    /// A file cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// An interrupted enrolment or renewal could not be completed.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The addresses cannot be read.
    #[error(transparent)]
    Addresses(#[from] EnrolError),
    /// The certificate has no node identity.
    #[error("`{0}` is not a node certificate")]
    Nobody(String),
}

/// The identity of this node.
#[derive(Debug)]
pub struct Identity {
    /// Paths of the identity files.
    pub paths: IdentityPaths,
    /// The node's name.
    pub name: String,
    shown: watch::Sender<Arc<ClientConfig>>,
    life: watch::Sender<ValidityPeriod>,
    /// The certificate in use, in DER. Its dates do not identify it: two can be issued within a second.
    leaf: Vec<u8>,
}

/// A certificate's validity period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValidityPeriod {
    /// Start of validity.
    pub begins: WallTime,
    /// Expiry.
    pub ends: WallTime,
}

impl Identity {
    /// Loads the identity, first completing any write that a crash interrupted.
    pub fn load(paths: IdentityPaths) -> Result<Identity, LoadError> {
        paths.finish()?;
        let (tls, name, life, leaf) = read(&paths)?;
        Ok(Identity { paths, name, shown: watch::Sender::new(tls), life: watch::Sender::new(life), leaf })
    }

    /// Subscribes to the TLS configuration used to connect to aggregators.
    pub fn shown(&self) -> watch::Receiver<Arc<ClientConfig>> {
        self.shown.subscribe()
    }

    /// The current validity period.
    pub fn life(&self) -> ValidityPeriod {
        *self.life.borrow()
    }

    /// Subscribes to the validity period.
    pub fn lives(&self) -> watch::Receiver<ValidityPeriod> {
        self.life.subscribe()
    }

    /// Saves a new certificate durably, then starts using it.
    pub fn replace(&mut self, issued: &Issued) -> Result<(), LoadError> {
        issued.save(&self.paths, &enrol::lines(&issued.aggregators))?;
        self.refresh()
    }

    /// Reloads the identity from disk. This must succeed before another certificate is requested: the aggregator treats
    /// a node that skips a key generation as a clone.
    pub fn refresh(&mut self) -> Result<(), LoadError> {
        self.paths.finish()?;
        let (tls, _, life, leaf) = read(&self.paths)?;
        if leaf != self.leaf {
            self.leaf = leaf;
            self.life.send_replace(life);
            self.shown.send_replace(tls);
        }
        Ok(())
    }
}

/// Checks that an identity exists, without changing anything.
pub fn look(paths: &IdentityPaths) -> Result<(), LoadError> {
    let is_absent = |path: &Path| path.try_exists().is_ok_and(|found| !found);
    if is_absent(&paths.key) && is_absent(&paths.pending_chain) {
        return Err(LoadError::Absent(paths.key.display().to_string()));
    }
    Ok(())
}

/// The TLS configuration, the name, the validity and the certificate. It changes no file.
pub(crate) fn read(
    paths: &IdentityPaths,
) -> Result<(Arc<ClientConfig>, String, ValidityPeriod, Vec<u8>), LoadError> {
    let nobody = |_| LoadError::Nobody(paths.chain.display().to_string());
    let credential = Credential::load(&paths.chain, &paths.key)?;
    let name = peer_identity(&credential.chain).map_err(nobody)?.identity.name.to_string();
    let leaf = credential.chain.first().ok_or(tls::PeerError).map_err(nobody)?;
    let dates = validity(leaf).map_err(nobody)?;
    let leaf = leaf.to_vec();
    let roots = tls::load_certificates(&paths.roots)?;
    let config = tls::client_config(&roots, Some(credential))?;
    Ok((Arc::new(config), name, ValidityPeriod { begins: dates.not_before, ends: dates.not_after }, leaf))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    fn issue(paths: &IdentityPaths) {
        let (key, mut params) = (rcgen::KeyPair::generate().unwrap(), rcgen::CertificateParams::default());
        params.subject_alt_names = vec![rcgen::SanType::URI("spiffe://test/agent/n1".try_into().unwrap())];
        let pem = params.self_signed(&key).unwrap().pem();
        for (path, text) in [(&paths.key, &key.serialize_pem()), (&paths.chain, &pem), (&paths.roots, &pem)] {
            std::fs::write(path, text).unwrap();
            std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600)).unwrap();
        }
    }

    #[test]
    fn new_certificate_with_the_same_dates_is_used() {
        let dir = tempfile::tempdir().unwrap();
        let paths = IdentityPaths::below(dir.path(), "agent", "aggregators");
        issue(&paths);
        let mut identity = Identity::load(paths).unwrap();
        let (tls, life) = (identity.shown(), identity.life());
        identity.refresh().unwrap();
        assert!(!tls.has_changed().unwrap());
        issue(&identity.paths);
        identity.refresh().unwrap();
        assert_eq!((tls.has_changed().unwrap(), identity.life()), (true, life));
    }
}
