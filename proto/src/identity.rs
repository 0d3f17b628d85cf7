//! The identity files of a node or user: key, certificate, roots and aggregator addresses.
//!
//! ```text
//!   new key ──→ pending.key ──issued──→ roots, addresses, pending.crt ──→ rename key ──→ rename chain
//!                    ↑                             │                            │
//!                    └──── retry, same key ────────┘      from here on, completed by the next load
//! ```
//!
//! Each step is durable before the next begins, so key and chain always match and a certified key is never lost. Once
//! `pending.crt` exists, the old key is never used again.

use crate::v1;
use quorate_common::atomic_file;
use quorate_common::model::identity::Role;
use quorate_common::model::time::WallTime;
use quorate_common::records::Record;
use quorate_common::tls::{self, TlsError, certificates_from_pem, peer_identity};
use rcgen::{CertificateParams, KeyPair};
use std::io;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// Paths of the identity files.
#[derive(Clone, Debug)]
pub struct IdentityPaths {
    /// The private key. Only there once enrolment is finished.
    pub key: PathBuf,
    /// The chain: leaf, intermediate.
    pub chain: PathBuf,
    /// The roots to trust.
    pub roots: PathBuf,
    /// The aggregator addresses, in a format that each program defines.
    pub aggregators: PathBuf,
    /// Where to rejoin, one `host:port` on each line.
    pub enrolment: PathBuf,
    /// The key that awaits a certificate.
    pub pending_key: PathBuf,
    /// Its chain, until both are renamed into place.
    pub pending_chain: PathBuf,
}

/// A key that awaits a certificate, and its signing request.
pub struct Pending {
    /// PKCS#10 in DER.
    pub csr: Vec<u8>,
    spki_sha256: [u8; 32],
}

/// The addresses of a leader and its standbys. The leader assigns them to its agents, which would otherwise learn of a
/// new standby only at their next renewal.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(default)]
pub struct AssignedAddresses {
    /// As in [`Issued`].
    pub aggregators: Vec<String>,
    /// As in [`Issued`].
    pub enrolment: Vec<String>,
}

impl Record for AssignedAddresses {
    const KIND: &'static str = "addresses";
}

/// A validated response from the server, not yet saved.
#[derive(Clone, Debug)]
pub struct Issued {
    /// The name in the certificate.
    pub name: String,
    /// Aggregator addresses as `host:port`, in order of preference; at least one.
    pub aggregators: Vec<String>,
    /// Where to rejoin, `host:port`.
    pub enrolment: Vec<String>,
    /// When the certificate expires.
    pub not_after: WallTime,
    chain_pem: String,
    roots_pem: String,
}

/// Why an identity could not be created or renewed.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// A file could not be written.
    #[error("failed to write `{}`", path.display())]
    File {
        /// The file's path.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: io::Error,
    },
    /// The pending key cannot be used.
    #[error("pending key cannot be used, remove it and try again")]
    PendingKey(#[source] TlsError),
    /// The key or signing request could not be generated.
    #[error("failed to generate a key and certificate request")]
    Request(#[source] rcgen::Error),
    /// The response contains no certificates.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The response does not match the request.
    #[error("enrolment server sent {0}")]
    Answer(&'static str),
}

impl IdentityPaths {
    /// Paths in `dir`: key and chain are named after `program`, and the address file is `aggregators`.
    pub fn below(dir: &Path, program: &str, aggregators: &str) -> IdentityPaths {
        IdentityPaths {
            key: dir.join(format!("{program}.key")),
            chain: dir.join(format!("{program}.crt")),
            roots: dir.join("ca.crt"),
            aggregators: dir.join(aggregators),
            enrolment: dir.join("enrolment"),
            pending_key: dir.join("pending.key"),
            pending_chain: dir.join("pending.crt"),
        }
    }

    /// Reserves disk space for a renewal, if possible, so that a full disk does not cost the node its certificate.
    pub fn reserve(&self) {
        let IdentityPaths { pending_key, pending_chain, roots, aggregators, enrolment, .. } = self;
        for path in [pending_key, pending_chain, roots, aggregators, enrolment] {
            // Any problem is reported when the file itself is written.
            atomic_file::reserve(path).ok();
        }
    }

    /// Completes an interrupted save by moving the pending key and certificate into place.
    pub fn finish(&self) -> Result<(), IdentityError> {
        if !is_there(&self.pending_chain)? {
            return Ok(());
        }
        if is_there(&self.pending_key)? {
            atomic_file::rename(&self.pending_key, &self.key).map_err(|source| written(&self.key, source))?;
        }
        atomic_file::rename(&self.pending_chain, &self.chain).map_err(|source| written(&self.chain, source))
    }
}

impl Pending {
    /// Loads the key of an earlier attempt, or generates and saves a new one.
    pub fn make(paths: &IdentityPaths) -> Result<Pending, IdentityError> {
        paths.finish()?;
        let path = &paths.pending_key;
        if let Some(dir) = path.parent() {
            atomic_file::create_directory(dir).map_err(|source| written(dir, source))?;
        }

        let key = if is_there(path)? {
            KeyPair::try_from(&tls::load_key(path).map_err(IdentityError::PendingKey)?)
                .map_err(IdentityError::Request)?
        } else {
            let key = KeyPair::generate().map_err(IdentityError::Request)?;
            let pem = Zeroizing::new(key.serialize_pem());
            // Write atomically: a partial key would block every later attempt.
            atomic_file::replace(path, pem.as_bytes(), atomic_file::PRIVATE)
                .map_err(|source| written(path, source))?;
            key
        };
        let csr = CertificateParams::default().serialize_request(&key).map_err(IdentityError::Request)?;
        let own = rcgen::PublicKeyData::subject_public_key_info(&key);
        Ok(Pending { csr: csr.der().to_vec(), spki_sha256: tls::sha256(&own) })
    }
}

impl Issued {
    /// Validates that a response is for this name and key.
    pub fn check(
        answer: v1::Issued,
        pending: &Pending,
        (role, name): (Role, &str),
        now: WallTime,
    ) -> Result<Issued, IdentityError> {
        let v1::Issued { certificate_chain_pem: chain_pem, roots_pem, aggregators, enrolment, .. } = answer;
        let refuse = |what| Err(IdentityError::Answer(what));
        let chain = certificates_from_pem(chain_pem.as_bytes(), "answer")?;
        certificates_from_pem(roots_pem.as_bytes(), "answer")?;

        let nobody = |_| IdentityError::Answer("a certificate without an identity");
        let peer = peer_identity(&chain).map_err(nobody)?;
        if peer.identity.role != role || *peer.identity.name != *name || answer.name != name {
            return refuse("a certificate for another name or role");
        }
        if peer.spki_sha256 != pending.spki_sha256 {
            return refuse("a certificate for another key");
        }
        if peer.not_after <= now {
            return refuse("a certificate that has expired: is this machine's clock right?");
        }

        let mut addresses = aggregators.iter().chain(&enrolment);
        if aggregators.is_empty() || addresses.any(|address| address.contains(char::is_whitespace)) {
            return refuse("no usable aggregator address");
        }

        let name = answer.name;
        let not_after = peer.not_after;
        Ok(Issued { name, aggregators, enrolment, not_after, chain_pem, roots_pem })
    }

    /// Durably writes all files, the certificate last. `aggregators` is the content of the address file.
    pub fn save(&self, paths: &IdentityPaths, aggregators: &str) -> Result<(), IdentityError> {
        let enrolment: String = self.enrolment.iter().map(|address| format!("{address}\n")).collect();
        let texts = [
            (&paths.roots, &*self.roots_pem),
            (&paths.aggregators, aggregators),
            (&paths.enrolment, &*enrolment),
            (&paths.pending_chain, &self.chain_pem),
        ];

        // Users have no rejoin addresses.
        for (path, text) in texts.into_iter().filter(|(_, text)| !text.is_empty()) {
            atomic_file::replace(path, text.as_bytes(), atomic_file::PRIVATE)
                .map_err(|source| written(path, source))?;
        }
        paths.finish()
    }
}

fn is_there(path: &Path) -> Result<bool, IdentityError> {
    path.try_exists().map_err(|source| written(path, source))
}

fn written(path: &Path, source: io::Error) -> IdentityError {
    IdentityError::File { path: path.to_owned(), source }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What `finish` makes of files that hold their own names.
    fn check(there: &[&str], expect: &[(&str, &str)]) {
        let dir = tempfile::tempdir().unwrap();
        there.iter().for_each(|name| std::fs::write(dir.path().join(name), name).unwrap());
        IdentityPaths::below(dir.path(), "agent", "aggregators").finish().unwrap();
        let mut found: Vec<(String, String)> = std::fs::read_dir(dir.path())
            .unwrap()
            .map(|entry| entry.unwrap())
            .map(|entry| {
                let name = entry.file_name().to_string_lossy().into_owned();
                (name, std::fs::read_to_string(entry.path()).unwrap())
            })
            .collect();
        found.sort();
        let found: Vec<_> = found.iter().map(|(name, text)| (&**name, &**text)).collect();
        assert_eq!(found, expect, "{there:?}");
    }

    #[test]
    fn key_and_chain_match_after_any_interruption() {
        let old = [("agent.crt", "agent.crt"), ("agent.key", "agent.key")];
        let new = [("agent.crt", "pending.crt"), ("agent.key", "pending.key")];
        check(&["agent.key", "agent.crt"], &old);
        let reserve = [("pending.crt.reserve", "pending.crt.reserve")];
        check(&["agent.key", "agent.crt", reserve[0].0], &[&old[..], &reserve].concat());
        check(
            &["agent.key", "agent.crt", "pending.key"],
            &[&old[..], &[("pending.key", "pending.key")]].concat(),
        );
        check(&["agent.key", "agent.crt", "pending.key", "pending.crt"], &new);
        check(&["pending.key", "pending.crt"], &new);
        check(&["agent.key", "agent.crt", "pending.crt"], &[new[0], old[1]]);
    }
}
