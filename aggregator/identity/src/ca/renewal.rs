//! Decides when a certificate is renewed, and renews the intermediate.
//!
//! The intermediate keeps its key and subject, so leaves and tokens need no reissue. A peer presents its own copy of
//! the intermediate, and is refused once that copy expires.

use super::rotation::beside;
use super::{Authority, CaError, Paths, SERVER_LEAF, intermediate, sign_intermediate};
use crate::init::{InitError, StatePaths, replace};
use quorate_common::model::identity::Role;
use quorate_common::model::time::WallTime;
use quorate_common::tls::{
    Validity, certificates_from_pem, load_certificates, load_key, sha256, spki_sha256, validity,
};
use rcgen::{CertificateParams, DnType, Issuer, KeyPair, PublicKeyData, date_time_ymd};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use std::path::Path;
use std::time::Duration;

/// Renews the intermediate if it is due and the root key is present, and drops an expired cross-signature. Returns
/// whether the file changed.
pub fn renew_intermediate(paths: &StatePaths, now: WallTime) -> Result<bool, InitError> {
    let Some(pem) = sign_if_due(&paths.authority, now)? else { return Ok(false) };
    replace(&Paths::below(&paths.authority).intermediate_certificate, &pem)?;
    Ok(true)
}

/// Replaces the intermediate with `pem` from another aggregator, if that is a valid renewal. Returns whether it did.
pub fn adopt_intermediate(paths: &StatePaths, pem: &str, now: WallTime) -> Result<bool, InitError> {
    if !is_renewal(&paths.authority, pem, now)? {
        return Ok(false);
    }
    replace(&Paths::below(&paths.authority).intermediate_certificate, pem)?;
    Ok(true)
}

fn is_renewal(dir: &Path, pem: &str, now: WallTime) -> Result<bool, CaError> {
    let own = Paths::below(dir);
    let current = load_certificates(&own.intermediate_certificate)?;
    let Ok(offered) = certificates_from_pem(pem.as_bytes(), "intermediate") else { return Ok(false) };
    let (Ok(old), Ok(new)) = (validity(&current[0]), validity(&offered[0])) else { return Ok(false) };
    let has_key = offered.iter().all(|one| spki_sha256(one).ok() == spki_sha256(&current[0]).ok());

    let is_better = new.not_after > old.not_after || old.not_before > now;
    if !has_key || !is_better || offered.len() > 2 {
        return Ok(false);
    }

    // Verifying a leaf checks the subject, the dates and the root's signature.
    let authority = Authority::load(dir)?;
    let issued = authority.issue_client(&authority.identity(Role::Agent, "trial"), now)?;
    let leaf = certificates_from_pem(issued.chain_pem.as_bytes(), "trial")?.remove(0);
    Ok(is_trusted(&load_certificates(&own.root_certificate)?[0], &[leaf, offered[0].clone()], now))
}

fn is_trusted(root: &CertificateDer<'static>, chain: &[CertificateDer<'static>], now: WallTime) -> bool {
    let mut store = rustls::RootCertStore::empty();
    store.add_parsable_certificates([root.clone()]);
    let builder = WebPkiClientVerifier::builder_with_provider(store.into(), quorate_common::tls::provider());
    let at = UnixTime::since_unix_epoch(since_epoch(now));
    builder.build().is_ok_and(|verifier| verifier.verify_client_cert(&chain[0], &chain[1..], at).is_ok())
}

fn sign_if_due(dir: &Path, now: WallTime) -> Result<Option<String>, CaError> {
    let own = Paths::below(dir);
    let authority = Authority::load(dir)?;
    let roots = load_certificates(&own.root_certificate)?;
    let chain = load_certificates(&own.intermediate_certificate)?;
    let foreign = || CaError::Foreign(own.intermediate_certificate.clone());
    let old = validity(&chain[0]).map_err(|_| foreign())?;
    let root = validity(&roots[0]).map_err(|_| CaError::Foreign(own.root_certificate.clone()))?;

    if !authority.is_valid_at(now)? {
        return Ok(None);
    }

    let text = &authority.intermediate_pem;
    let (first, cross) =
        text.split_at(text.match_indices("-----BEGIN").nth(1).map_or(text.len(), |(at, _)| at));

    // Earlier releases cross-signed for two years. An expired certificate would prevent a start.
    let is_cross_expired = chain.get(1).is_some_and(|one| validity(one).is_ok_and(|it| it.not_after <= now));
    if is_cross_expired {
        tracing::warn!(class = "action", "the old root's signature has expired: give clients `ca/root.crt`");
    }

    let can_extend = old.not_after < root.not_after || old.not_before > now;
    if !(can_extend && is_due(&old, now) && own.root_key.is_file()) {
        return Ok(is_cross_expired.then(|| first.to_owned()));
    }

    let mut params = intermediate(&authority.trust_domain, now)?;
    params.distinguished_name.push(DnType::CommonName, common_name(&chain[0]).ok_or_else(foreign)?);
    keep_start(&mut params, &old, now);

    let date = |time| date_time_ymd(1970, 1, 1) + since_epoch(time);
    params.not_after = params.not_after.min(date(root.not_after)).max(date(old.not_after));
    let key = authority.issuer.key();
    let mut pem = sign_intermediate(&params, key, &root_issuer(&roots[0], &own.root_key)?)?;
    let old_key = Paths::below(&beside(dir, "before")).root_key;
    params.not_after = date(root.not_after);

    match roots.get(1).and_then(|old_root| root_issuer(old_root, &old_key).ok()) {
        Some(issuer) => pem.push_str(&sign_intermediate(&params, key, &issuer)?),
        None if is_cross_expired => {}
        None => pem.push_str(cross),
    }
    Ok(Some(pem))
}

impl Authority {
    /// Whether the newest root is valid. If not, a renewal is useless or the clock is wrong.
    pub(super) fn is_valid_at(&self, now: WallTime) -> Result<bool, CaError> {
        let roots = certificates_from_pem(self.root_pem.as_bytes(), "root")?;
        Ok(validity(&roots[0]).is_ok_and(|root| (root.not_before..root.not_after).contains(&now)))
    }

    /// Whether the chain's leaf is followed by exactly the current intermediate certificates.
    pub(super) fn is_current(&self, chain: &[CertificateDer<'static>]) -> Result<bool, CaError> {
        let ours = certificates_from_pem(self.intermediate_pem.as_bytes(), "intermediate")?;
        Ok(chain.get(1..) == Some(ours.as_slice()))
    }
}

/// Whether a certificate is not yet valid, or has less than a third of its validity left. `doctor` warns from then on.
pub(super) fn is_due(dates: &Validity, now: WallTime) -> bool {
    let begins = dates.not_before.0;
    let ends = dates.not_after.0;
    begins > now.0 || ends.saturating_sub(now.0) < ends.saturating_sub(begins) / 3
}

/// Backdates a renewal to the old start, so that peers accept it even if the clock is a year ahead. The limit keeps a
/// server certificate within the 825 days that Apple's systems accept.
///
/// The end never moves back, because the clock may be behind. After a step back of years, that exceeds the 825 days.
pub(super) fn keep_start(params: &mut CertificateParams, old: &Validity, now: WallTime) {
    let start = since_epoch(old.not_before).max(since_epoch(now).saturating_sub(SERVER_LEAF));
    params.not_before = params.not_before.min(date_time_ymd(1970, 1, 1) + start);
    params.not_after = params.not_after.max(date_time_ymd(1970, 1, 1) + since_epoch(old.not_after));
}

/// Loads a root's key, and refuses the key of another root.
pub(super) fn root_issuer(
    root: &CertificateDer<'_>,
    path: &Path,
) -> Result<Issuer<'static, KeyPair>, CaError> {
    let foreign = || CaError::Foreign(path.to_owned());
    let key = KeyPair::try_from(&load_key(path)?).map_err(|_| foreign())?;
    if spki_sha256(root).ok() != Some(sha256(&key.subject_public_key_info())) {
        return Err(foreign());
    }
    Issuer::from_ca_cert_der(root, key).map_err(|_| foreign())
}

fn since_epoch(time: WallTime) -> Duration {
    Duration::from_secs(u64::try_from(time.as_millis() / 1000).unwrap_or(0))
}

fn common_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let name = certificate.subject().iter_common_name().next()?;
    name.as_str().ok().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ca::local::renew_admin;
    use crate::ca::rotation::{renew_server, retire, roll};
    use crate::init::{Options, init};

    fn day(day: i64) -> WallTime {
        WallTime((1_795_000_000 + day * 86_400) * 1_000_000_000)
    }

    async fn state(dir: &Path) -> StatePaths {
        let hosts = vec!["a.example".into()];
        let options = Options { dir: dir.join("state"), name: "agg".into(), hosts, trust_domain: "q".into() };
        init(&options, day(0)).await.unwrap().paths
    }

    /// Whether the intermediate, the server certificate and the admin's were renewed.
    fn renew(paths: &StatePaths, on: i64) -> [bool; 3] {
        let first = renew_intermediate(paths, day(on));
        let ca = Authority::load(&paths.authority).unwrap();
        [first, renew_server(&ca, paths, day(on)), renew_admin(&ca, paths, day(on))].map(Result::unwrap)
    }

    fn load(path: &Path) -> Vec<CertificateDer<'static>> {
        load_certificates(path).unwrap()
    }

    fn verifies(root: &CertificateDer<'static>, chain: &[CertificateDer<'static>], on: i64) -> bool {
        is_trusted(root, chain, day(on))
    }

    #[tokio::test]
    async fn intermediate_is_renewed_until_the_root_ends() {
        let dir = tempfile::tempdir().unwrap();
        let paths = state(dir.path()).await;
        let root = load(&paths.admin_roots).remove(0);
        assert_eq!(renew(&paths, 486), [false, true, true]);
        let old = load(&paths.server_chain);
        assert_eq!([renew(&paths, 488), renew(&paths, 489)], [[true; 3], [false; 3]]);
        let new = load(&paths.server_chain);
        assert!(verifies(&root, &new, 800) && !verifies(&root, &old, 800));
        assert!(verifies(&root, &[old[0].clone(), new[1].clone()], 800));
        assert_eq!([renew(&paths, 3600), renew(&paths, 3601)], [[true; 3], [false; 3]]);
        assert_eq!(validity(&load(&paths.server_chain)[1]).unwrap().not_after, day(3652));
    }

    #[tokio::test]
    async fn certificates_survive_a_wrong_clock() {
        let dir = tempfile::tempdir().unwrap();
        let paths = state(dir.path()).await;
        let root = load(&paths.admin_roots).remove(0);
        assert_eq!([renew(&paths, -20_775), renew(&paths, 26_000)], [[false; 3]; 2]);
        assert_eq!(renew(&paths, 365), [false, true, true]);
        assert!(verifies(&root, &load(&paths.server_chain), 0));
        assert_eq!([renew(&paths, 2000), renew(&paths, 1)], [[true; 3]; 2]);
        assert!(
            verifies(&root, &load(&paths.server_chain), 1) && verifies(&root, &load(&paths.admin_chain), 1)
        );
    }

    #[tokio::test]
    async fn needs_the_key_of_the_root() {
        let dir = tempfile::tempdir().unwrap();
        let paths = state(dir.path()).await;
        let key = Paths::below(&paths.authority).root_key;
        std::fs::remove_file(&key).unwrap();
        assert_eq!(renew(&paths, 500), [false, true, true]);
        std::fs::copy(&paths.server_key, &key).unwrap();
        let refused = renew_intermediate(&paths, day(500));
        assert!(matches!(refused, Err(InitError::Authority(CaError::Foreign(path))) if path == key));
    }

    #[tokio::test]
    async fn cross_signature_outlasts_the_retirement_of_the_old_root() {
        let dir = tempfile::tempdir().unwrap();
        let paths = state(dir.path()).await;
        roll(&paths, day(1)).unwrap();
        let roots = load(&paths.admin_roots);
        let trusted = |path: &Path, on| [0, 1].map(|root: usize| verifies(&roots[root], &load(path), on));
        assert_eq!(trusted(&paths.admin_chain, 1), [true, true]);
        assert_eq!(renew(&paths, 800), [true; 3]);
        assert_eq!(trusted(&paths.server_chain, 800), [true, true]);
        retire(&paths).unwrap();
        assert_eq!(renew(&paths, 1400), [true; 3]);
        assert_eq!(trusted(&paths.server_chain, 1400), [true, true]);
        assert_eq!(renew(&paths, 3000), [true; 3]);
        assert_eq!(trusted(&paths.server_chain, 3000), [true, true]);
    }

    #[tokio::test]
    async fn clock_that_falls_behind_does_not_shorten_the_server_certificate() {
        let dir = tempfile::tempdir().unwrap();
        let paths = state(dir.path()).await;
        assert_eq!([renew(&paths, 1000), renew(&paths, 10)], [[true; 3]; 2]);
        assert!(verifies(&load(&paths.admin_roots)[0], &load(&paths.server_chain), 1000));
    }

    #[tokio::test]
    async fn damaged_key_of_the_old_root_does_not_prevent_renewal() {
        let dir = tempfile::tempdir().unwrap();
        let paths = state(dir.path()).await;
        roll(&paths, day(1)).unwrap();
        std::fs::write(Paths::below(&beside(&paths.authority, "before")).root_key, "").unwrap();
        assert_eq!(renew(&paths, 800), [true; 3]);
        assert!(load(&paths.admin_roots).iter().all(|root| verifies(root, &load(&paths.server_chain), 800)));
    }

    #[tokio::test]
    async fn short_cross_signature_stays_until_it_expires() {
        let dir = tempfile::tempdir().unwrap();
        let paths = state(dir.path()).await;
        let file = Paths::below(&paths.authority).intermediate_certificate;
        replace(&file, &std::fs::read_to_string(&file).unwrap().repeat(2)).unwrap();
        for (on, certificates) in [(500, 3), (731, 2)] {
            assert_eq!((renew(&paths, on), load(&paths.server_chain).len()), ([true; 3], certificates));
        }
    }

    #[tokio::test]
    async fn adopts_only_a_valid_renewal_of_its_own_intermediate() {
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let (paths, other) = (state(dirs[0].path()).await, state(dirs[1].path()).await);
        let signed = |paths: &StatePaths, on| sign_if_due(&paths.authority, day(on)).unwrap().unwrap();
        for (case, pem, is_adopted) in [
            ("no certificate", "text".to_owned(), false),
            ("another CA", signed(&other, 500), false),
            ("not yet valid", signed(&paths, 2000), false),
            ("renewed", signed(&paths, 500), true),
            ("older", signed(&paths, 490), false),
        ] {
            assert_eq!(adopt_intermediate(&paths, &pem, day(500)).unwrap(), is_adopted, "{case}");
        }
    }
}
