//! Rotates the root CA without interrupting agents or clients.
//!
//! ```text
//!   before        root1 ─→ intermediate1 ─→ leaves
//!   rolled        root1 ─→ intermediate2 ─→ leaves, server     (its key is signed by both roots, so peers that
//!                 root2 ─→ intermediate2                        know only root1 still trust the server)
//!                 trusted: both; renewals distribute both
//!   retired       trusted: root2; leaves of intermediate1 are refused
//! ```
//!
//! The new directory is built beside the old one and swapped in atomically, so a crash leaves one or the other. A
//! running aggregator picks it up at its next reload. Requires the current root key.

use super::leaf::BACKDATED_MAX;
use super::local::{read_hosts, renew_admin};
use super::renewal::{is_due, keep_start, root_issuer};
use super::{
    Authority, CaError, Files, INTERMEDIATE, Paths, ROOT, intermediate, new_key, new_root, read,
    sign_intermediate, trust_domain_of,
};
use crate::init::{InitError, StatePaths, replace};
use quorate_common::atomic_file;
use quorate_common::model::time::WallTime;
use quorate_common::tls::{Credential, Validity, load_certificates, peer_identity, validity};
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// The last line of a PEM certificate.
const END: &str = "-----END CERTIFICATE-----\n";

/// Creates a new root and intermediate, trusted alongside the old ones, and reissues the server and local admin
/// certificates for their existing keys.
pub fn roll(paths: &StatePaths, now: WallTime) -> Result<Authority, InitError> {
    let dir = &paths.authority;
    let files = follow(dir, now)?;

    // Before the CA changes, because the server certificate must follow it.
    read_hosts(paths)?;
    let next = beside(dir, "next");
    remove(&next)?;
    files.write(&next)?;
    take_place(&next, dir, "before")?;

    let authority = Authority::load(dir)?;
    certify_server(&authority, paths, now)?;
    replace(&paths.admin_roots, authority.root_pem())?;

    if let Err(error) = renew_admin(&authority, paths, now) {
        let error = quorate_common::error::chain(&error);
        tracing::warn!(error, "failed to renew the local admin certificate");
    }
    Ok(authority)
}

/// Renews the server certificate when it is due or the intermediate was renewed, and returns whether it did. A
/// certificate from another CA is left alone.
pub fn renew_server(authority: &Authority, paths: &StatePaths, now: WallTime) -> Result<bool, InitError> {
    let chain = load_certificates(&paths.server_chain).map_err(CaError::Load)?;
    let is_current = authority.is_current(&chain)?;
    let is_valid = authority.is_valid_at(now)?;
    let renewed =
        renew_server_if(authority, paths, now, |dates| is_valid && (!is_current || is_due(dates, now)));
    // Lets the next renewal succeed on a full disk. Without room now, the next check tries again.
    atomic_file::reserve(&paths.server_chain).ok();
    renewed
}

/// Renews the server certificate if this CA issued it and `is_due` holds. Returns whether it did.
pub fn renew_server_if(
    authority: &Authority,
    paths: &StatePaths,
    now: WallTime,
    is_due: impl Fn(&Validity) -> bool,
) -> Result<bool, InitError> {
    let chain = load_certificates(&paths.server_chain).map_err(CaError::Load)?;
    let is_ours = authority.has_issued(&chain)?;
    let Some(Ok(dates)) = chain.first().map(validity) else { return Ok(false) };
    if !is_ours || !is_due(&dates) {
        return Ok(false);
    }
    certify_server(authority, paths, now)?;
    Ok(true)
}

/// Stops trusting the old root and deletes its keys.
pub fn retire(paths: &StatePaths) -> Result<Authority, InitError> {
    let dir = &paths.authority;
    let own = Paths::below(dir);
    let roots = read(&own.root_certificate)?;
    let (newest, older) = roots.split_at(roots.find(END).map_or(roots.len(), |at| at + END.len()));
    if !older.contains(END) {
        return Err(CaError::OneRoot.into());
    }

    let files = Files {
        root_certificates: newest.to_owned(),
        root_key: Zeroizing::new(read(&own.root_key)?),
        // Keep the cross-signature, so that users who have only the old root still trust the server.
        intermediate_certificates: read(&own.intermediate_certificate)?,
        intermediate_key: Zeroizing::new(read(&own.intermediate_key)?),
    };

    let next = beside(dir, "next");
    remove(&next)?;
    files.write(&next)?;
    take_place(&next, dir, "retired")?;

    for name in ["retired", "before"] {
        remove(&beside(dir, name))?;
    }

    let authority = Authority::load(dir)?;
    replace(&paths.admin_roots, authority.root_pem())?;
    Ok(authority)
}

/// When the rotation in progress began; `None` if there is only one root.
pub fn rolled_at(paths: &StatePaths) -> Result<Option<WallTime>, CaError> {
    let all = load_certificates(&Paths::below(&paths.authority).root_certificate)?;
    let [newest, _, ..] = &all[..] else { return Ok(None) };
    let backdated = i64::try_from(BACKDATED_MAX.as_nanos()).unwrap_or(0);
    Ok(validity(newest).ok().map(|dates| WallTime(dates.not_before.0.saturating_add(backdated))))
}

/// Creates the files of the CA that succeeds the one in `dir`.
fn follow(dir: &Path, now: WallTime) -> Result<Files, CaError> {
    let own = Paths::below(dir);
    let roots = load_certificates(&own.root_certificate)?;
    let [old] = &roots[..] else { return Err(CaError::Rolling) };
    let trust_domain = trust_domain_of(old).ok_or_else(|| CaError::Foreign(own.root_certificate.clone()))?;
    let old_issuer = root_issuer(old, &own.root_key)?;

    let (root, root_key) = new_root(&trust_domain, now)?;
    let (key, intermediate_key) = new_key("intermediate")?;
    let mut params = intermediate(&trust_domain, now)?;
    let under_new = sign_intermediate(&params, &key, &root)?;

    // It ends with the new root, because `retire` deletes the key that could renew it.
    params.not_after += ROOT - INTERMEDIATE;
    let under_old = sign_intermediate(&params, &key, &old_issuer)?;
    Ok(Files {
        root_certificates: root.pem() + &read(&own.root_certificate)?,
        root_key,
        intermediate_certificates: under_new + &under_old,
        intermediate_key,
    })
}

/// Reissues the server's chain under the newest intermediate, for its existing key.
pub(super) fn certify_server(
    authority: &Authority,
    paths: &StatePaths,
    now: WallTime,
) -> Result<(), InitError> {
    let own = Credential::load(&paths.server_chain, &paths.server_key).map_err(CaError::Load)?;
    let foreign = |_| CaError::Foreign(paths.server_chain.clone());
    let name = peer_identity(&own.chain).map_err(foreign)?.identity.name;
    let mut params = authority.server(&name, &read_hosts(paths)?, now)?;
    if let Some(Ok(old)) = own.chain.first().map(validity) {
        keep_start(&mut params, &old, now);
    }
    replace(&paths.server_chain, &authority.sign_server(&params, &own.key)?)
}

pub(super) fn take_place(next: &Path, dir: &Path, before: &str) -> Result<(), CaError> {
    let failed = |source| CaError::Place(dir.to_owned(), source);
    atomic_file::exchange(next, dir).map_err(failed)?;
    let kept = beside(dir, before);
    remove(&kept)?;
    atomic_file::rename(next, &kept).map_err(failed)
}

pub(super) fn beside(dir: &Path, name: &str) -> PathBuf {
    let mut path = dir.as_os_str().to_owned();
    path.push(".");
    path.push(name);
    PathBuf::from(path)
}

/// Removes a directory if it exists, such as one left by an earlier attempt.
pub(super) fn remove(path: &Path) -> Result<(), CaError> {
    match std::fs::remove_dir_all(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(CaError::Place(path.to_owned(), error))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ca::Subject;
    use crate::ca::csr::Request;
    use crate::ca::csr::tests::request;
    use crate::init::{Options, init};
    use quorate_common::model::identity::Role;
    use quorate_common::tls::{certificates_from_pem, provider};
    use rustls::RootCertStore;
    use rustls::client::WebPkiServerVerifier;
    use rustls::client::danger::ServerCertVerifier;
    use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
    use rustls::server::WebPkiClientVerifier;
    use std::sync::Arc;
    use std::time::Duration;

    const NOW: WallTime = WallTime(1_795_000_000_000_000_000);

    fn store(roots: &[CertificateDer<'static>]) -> Arc<RootCertStore> {
        let mut store = RootCertStore::empty();
        roots.iter().for_each(|root| store.add(root.clone()).unwrap());
        Arc::new(store)
    }

    fn at() -> UnixTime {
        UnixTime::since_unix_epoch(Duration::from_secs(1_795_000_000))
    }

    /// Whether a client that knows these roots trusts the server.
    fn trusts(roots: &[CertificateDer<'static>], paths: &StatePaths) -> bool {
        let chain = load_certificates(&paths.server_chain).unwrap();
        let verifier = WebPkiServerVerifier::builder_with_provider(store(roots), provider()).build().unwrap();
        let name = ServerName::try_from("127.0.0.1").unwrap();
        verifier.verify_server_cert(&chain[0], &chain[1..], &name, &[], at()).is_ok()
    }

    /// Whether a server with this CA accepts a client chain.
    fn admits(authority: &Authority, pem: &str) -> bool {
        let roots = certificates_from_pem(authority.root_pem().as_bytes(), "test").unwrap();
        let chain = certificates_from_pem(pem.as_bytes(), "test").unwrap();
        let verifier =
            WebPkiClientVerifier::builder_with_provider(store(&roots), provider()).build().unwrap();
        verifier.verify_client_cert(&chain[0], &chain[1..], at()).is_ok()
    }

    fn issue(authority: &Authority) -> String {
        let identity = authority.identity(Role::Agent, "n1");
        let request = Request::parse(&request(|_| {})).unwrap();
        authority.issue(&request, Subject { identity: &identity, generation: None }, NOW).unwrap()
    }

    #[tokio::test]
    async fn renews_server_certificate_before_expiry() {
        let dir = tempfile::tempdir().unwrap();
        let options = Options {
            dir: dir.path().join("state"),
            name: "agg".into(),
            hosts: vec!["127.0.0.1".into()],
            trust_domain: "quorate".into(),
        };
        let paths = init(&options, NOW).await.unwrap().paths;
        let authority = Authority::load(&paths.authority).unwrap();
        let after = |days: i64| WallTime(NOW.0 + days * 86_400_000_000_000);
        assert!(!renew_server(&authority, &paths, after(200)).unwrap());
        assert!(renew_server(&authority, &paths, after(300)).unwrap());
        let roots = load_certificates(&paths.admin_roots).unwrap();
        let leaf = &load_certificates(&paths.server_chain).unwrap()[0];
        assert_eq!(validity(leaf).unwrap().not_after, after(300 + 398));
        assert_eq!(roots.len(), 1);
        // A certificate from another CA is not replaced.
        let other = Authority::create(&dir.path().join("other"), "quorate", NOW).unwrap();
        assert!(!renew_server(&other, &paths, after(690)).unwrap());
    }

    #[tokio::test]
    async fn old_certificates_work_until_the_old_root_is_retired() {
        let dir = tempfile::tempdir().unwrap();
        let options = Options {
            dir: dir.path().join("state"),
            name: "agg".into(),
            hosts: vec!["127.0.0.1".into()],
            trust_domain: "quorate".into(),
        };
        let paths = init(&options, NOW).await.unwrap().paths;
        let first = Authority::load(&paths.authority).unwrap();
        let (old_roots, old_leaf) = (load_certificates(&paths.admin_roots).unwrap(), issue(&first));
        let key = std::fs::read(&paths.server_key).unwrap();
        assert!(matches!(retire(&paths), Err(InitError::Authority(CaError::OneRoot))));

        let second = roll(&paths, NOW).unwrap();
        let (both, new_leaf) = (load_certificates(&paths.admin_roots).unwrap(), issue(&second));
        assert_eq!(both.len(), 2);
        assert_ne!(second.root_spki_sha256(), first.root_spki_sha256(), "tokens name the newest root");
        for roots in [&old_roots[..], &both[..1], &both[1..], &both[..]] {
            assert!(trusts(roots, &paths), "either root verifies the server");
        }
        assert!(admits(&second, &old_leaf) && admits(&second, &new_leaf));
        assert!(!admits(&first, &new_leaf.split_inclusive(END).take(2).collect::<String>()));
        assert_eq!(rolled_at(&paths).unwrap(), Some(NOW));
        assert!(matches!(roll(&paths, NOW), Err(InitError::Authority(CaError::Rolling))));

        let third = retire(&paths).unwrap();
        assert_eq!(load_certificates(&paths.admin_roots).unwrap(), both[..1]);
        assert_eq!(third.root_spki_sha256(), second.root_spki_sha256());
        assert!(admits(&third, &new_leaf) && !admits(&third, &old_leaf));
        assert!(trusts(&old_roots, &paths), "the old root alone still verifies the server");
        assert_eq!(rolled_at(&paths).unwrap(), None);
        assert_eq!(std::fs::read(&paths.server_key).unwrap(), key, "the server key is unchanged");
        let left: Vec<_> = std::fs::read_dir(&options.dir).unwrap().map(|e| e.unwrap().file_name()).collect();
        assert!(!left.iter().any(|name| name.to_string_lossy().starts_with("ca.")), "{left:?}");
        roll(&paths, NOW).unwrap();
    }
}
