//! Copies the CA to another aggregator's host, without the root key. That host issues its own server certificate.

use super::rotation::{beside, certify_server, remove, take_place};
use super::{Authority, CaError, Paths, read, write};
use crate::init::{InitError, StatePaths, replace};
use quorate_common::atomic_file;
use quorate_common::model::node::is_name;
use quorate_common::model::time::WallTime;
use quorate_common::tls::{load_certificates, sha256, spki_sha256};
use rcgen::PublicKeyData;
use std::path::{Path, PathBuf};

/// What another host needs, as PEM. It contains private keys.
#[derive(serde::Deserialize, serde::Serialize)]
#[serde(deny_unknown_fields)]
pub struct Bundle {
    roots: String,
    intermediates: String,
    intermediate_key: String,
    /// The local admin's chain and key, so that the CLI works on every aggregator's host.
    admin: Option<(String, String)>,
}

/// Why a bundle was not imported.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// An import would delete the root key.
    #[error("`{}` is the root key, so this host is the source of the CA: import on the other hosts", .0.display())]
    HasRootKey(PathBuf),
    /// The host's CA shares no root with the bundle.
    #[error("`{}` contains another CA: to replace it, move that directory away and import again", .0.display())]
    OtherCa(PathBuf),
    /// A name is invalid, or a file cannot be used.
    #[error(transparent)]
    Init(#[from] InitError),
    /// The bundle's contents are invalid, or cannot be written.
    #[error(transparent)]
    Authority(#[from] CaError),
}

impl Bundle {
    /// Reads the bundle from a state directory.
    pub fn export(paths: &StatePaths) -> Result<Bundle, CaError> {
        let ca = Paths::below(&paths.authority);
        let has_admin = paths.admin_key.is_file();
        Ok(Bundle {
            roots: read(&ca.root_certificate)?,
            intermediates: read(&ca.intermediate_certificate)?,
            intermediate_key: read(&ca.intermediate_key)?,
            admin: if has_admin { Some((read(&paths.admin_chain)?, read(&paths.admin_key)?)) } else { None },
        })
    }

    /// Sets up a state directory that has no CA, with a server certificate for `name` and `hosts`.
    pub fn provision(
        &self,
        paths: &StatePaths,
        (name, hosts): (&str, &[String]),
        now: WallTime,
    ) -> Result<(), ImportError> {
        if !is_name(name) {
            return Err(InitError::Name(name.chars().take(80).collect()).into());
        }
        self.stage(paths, |staged, authority| {
            let server = authority.issue_server(name, hosts, now)?;
            replace(&paths.server_key, &server.key_pem)?;
            replace(&paths.server_chain, &server.chain_pem)?;
            replace(&paths.hosts, &(hosts.join("\n") + "\n"))?;
            self.write_admin(paths)?;
            // Last, so that an interrupted import can be repeated.
            let placed = atomic_file::rename(staged, &paths.authority);
            Ok(placed.map_err(|error| CaError::Place(paths.authority.clone(), error))?)
        })
    }

    /// Follows a rotation on the host that has the root key, and reissues the server certificate.
    pub fn update(&self, paths: &StatePaths, now: WallTime) -> Result<(), ImportError> {
        let own = Paths::below(&paths.authority);
        if own.root_key.symlink_metadata().is_ok() {
            return Err(ImportError::HasRootKey(own.root_key));
        }

        self.stage(paths, |staged, authority| {
            let roots = |dir| load_certificates(&Paths::below(dir).root_certificate).map_err(CaError::Load);
            let old = roots(&paths.authority)?;
            let new = roots(staged)?;
            if !old.iter().any(|root| new.contains(root)) {
                return Err(ImportError::OtherCa(paths.authority.clone()));
            }
            take_place(staged, &paths.authority, "before")?;
            remove(&beside(&paths.authority, "before"))?;
            certify_server(authority, paths, now)?;
            self.write_admin(paths)
        })
    }

    /// Writes the CA beside its place and validates it. Whatever `install` leaves there is removed.
    fn stage(
        &self,
        paths: &StatePaths,
        install: impl FnOnce(&Path, &Authority) -> Result<(), ImportError>,
    ) -> Result<(), ImportError> {
        let staged = beside(&paths.authority, "next");
        remove(&staged)?;
        let installed = self.write_ca(&staged).map_err(Into::into).and_then(|ca| install(&staged, &ca));
        remove(&staged)?;
        installed
    }

    fn write_ca(&self, dir: &Path) -> Result<Authority, CaError> {
        let ca = Paths::below(dir);
        create_directory(dir)?;
        write(&ca.root_certificate, &self.roots)?;
        write(&ca.intermediate_key, &self.intermediate_key)?;
        write(&ca.intermediate_certificate, &self.intermediates)?;
        let authority = Authority::load(dir)?;
        // Loading does not check this, and certificates signed with another key would be refused by every peer.
        let key = sha256(&authority.issuer.key().subject_public_key_info());
        let certificates = load_certificates(&ca.intermediate_certificate)?;
        let is_matching = certificates.iter().all(|one| spki_sha256(one).is_ok_and(|hash| hash == key));
        if is_matching { Ok(authority) } else { Err(CaError::Foreign(ca.intermediate_key)) }
    }

    fn write_admin(&self, paths: &StatePaths) -> Result<(), ImportError> {
        paths.admin_key.parent().map_or(Ok(()), create_directory)?;
        replace(&paths.admin_roots, &self.roots)?;
        if let Some((chain, key)) = &self.admin {
            replace(&paths.admin_key, key)?;
            replace(&paths.admin_chain, chain)?;
        }
        Ok(())
    }
}

fn create_directory(dir: &Path) -> Result<(), CaError> {
    atomic_file::create_directory(dir).map_err(|source| CaError::Write { path: dir.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ca::rotation::{retire, roll};
    use quorate_common::tls::Credential;

    const NOW: WallTime = WallTime(1_795_000_000_000_000_000);

    fn first_host(dir: &Path) -> StatePaths {
        let paths = StatePaths::below(dir);
        let server =
            Authority::create(&paths.authority, "q", NOW).unwrap().issue_server("a", &[], NOW).unwrap();
        replace(&paths.server_key, &server.key_pem).unwrap();
        replace(&paths.server_chain, &server.chain_pem).unwrap();
        replace(&paths.hosts, "a.example\n").unwrap();
        create_directory(&dir.join("admin")).unwrap();
        paths
    }

    #[test]
    fn second_host_follows_a_rotation_without_the_root_key() {
        let dir = tempfile::tempdir().unwrap();
        let (a, b) = (first_host(&dir.path().join("a")), StatePaths::below(&dir.path().join("b")));
        let check = |roots: usize| {
            let (ours, theirs) =
                (Authority::load(&b.authority).unwrap(), Authority::load(&a.authority).unwrap());
            assert_eq!(
                (ours.root_pem(), ours.root_pem().matches("BEGIN").count()),
                (theirs.root_pem(), roots)
            );
            let server = Credential::load(&b.server_chain, &b.server_key).unwrap();
            assert!(theirs.has_issued(&server.chain).unwrap());
            assert_eq!(std::fs::read_dir(&b.authority).unwrap().count(), 3, "no root key");
            assert_ne!(read(&a.server_key).unwrap(), read(&b.server_key).unwrap());
        };
        Bundle::export(&a).unwrap().provision(&b, ("b", &["b.example".into()]), NOW).unwrap();
        check(1);
        roll(&a, NOW).unwrap();
        Bundle::export(&a).unwrap().update(&b, NOW).unwrap();
        check(2);
        retire(&a).unwrap();
        Bundle::export(&a).unwrap().update(&b, NOW).unwrap();
        check(1);

        let other = Bundle::export(&first_host(&dir.path().join("other"))).unwrap();
        assert!(matches!(other.update(&b, NOW), Err(ImportError::OtherCa(_))));
        let damaged = Bundle { intermediate_key: other.intermediate_key, ..Bundle::export(&a).unwrap() };
        assert!(matches!(damaged.update(&b, NOW), Err(ImportError::Authority(_))));
        assert!(matches!(Bundle::export(&b).unwrap().update(&a, NOW), Err(ImportError::HasRootKey(_))));
        check(1);
    }
}
