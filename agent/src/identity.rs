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
        let (tls, name, life) = read(&paths)?;
        Ok(Identity { paths, name, shown: watch::Sender::new(tls), life: watch::Sender::new(life) })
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
        let (tls, _, life) = read(&self.paths)?;
        if life != self.life() {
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

fn read(paths: &IdentityPaths) -> Result<(Arc<ClientConfig>, String, ValidityPeriod), LoadError> {
    let nobody = |_| LoadError::Nobody(paths.chain.display().to_string());
    let credential = Credential::load(&paths.chain, &paths.key)?;
    let name = peer_identity(&credential.chain).map_err(nobody)?.identity.name.to_string();
    let leaf = credential.chain.first().ok_or(tls::PeerError).map_err(nobody)?;
    let dates = validity(leaf).map_err(nobody)?;
    let roots = tls::load_certificates(&paths.roots)?;
    let config = tls::client_config(&roots, Some(credential))?;
    Ok((Arc::new(config), name, ValidityPeriod { begins: dates.not_before, ends: dates.not_after }))
}
