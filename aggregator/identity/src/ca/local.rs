//! Keeps the two certificates in the state directory usable: the server's and the local admin's.

use super::leaf::{host_name, leaf};
use super::renewal::is_due;
use super::{Authority, CaError};
use crate::config::Config;
use crate::init::{ADMIN, InitError, StatePaths, replace};
use quorate_common::atomic_file;
use quorate_common::model::identity::Role;
use quorate_common::model::time::WallTime;
use quorate_common::tls::{
    Credential, certificates_from_pem, load_certificates, load_key, peer_identity, spki_sha256, validity,
};
use rcgen::KeyPair;
use rustls::pki_types::CertificateDer;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;
use x509_parser::extensions::GeneralName;

/// Every server certificate is valid for these, so that tools on the aggregator's host need no DNS.
pub(super) const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
/// The aggregator's name once its certificate, the only record of it, is lost.
const DEFAULT_NAME: &str = "aggregator";

/// Reads the `hosts` file: one host name or IP address per line, at least one. Blank lines are ignored.
pub fn read_hosts(paths: &StatePaths) -> Result<Vec<String>, InitError> {
    let failed = |source| InitError::Read { path: paths.hosts.clone(), source };
    let text = std::fs::read_to_string(&paths.hosts).map_err(failed)?;
    parse_hosts(&text).map_err(|problem| failed(io::Error::other(problem)))
}

fn parse_hosts(text: &str) -> Result<Vec<String>, String> {
    let text = text.trim_start_matches('\u{feff}');
    let lines = (1..).zip(text.lines().map(str::trim)).filter(|(_, line)| !line.is_empty());
    let host = |(number, line): (u32, &str)| match host_name(line) {
        Ok(_) => Ok(line.to_owned()),
        Err(error) => Err(format!("line {number}: {error}: write one per line, without a port")),
    };
    let hosts = lines.map(host).collect::<Result<Vec<_>, _>>()?;
    if hosts.is_empty() { Err("it lists no host name or IP address".to_owned()) } else { Ok(hosts) }
}

/// Reissues the server certificate if it or its key is missing, or if its names differ from `hosts`. Returns whether
/// it did. A certificate from another CA is left alone, and so is a file that exists but cannot be loaded.
pub fn sync_server(
    authority: &Authority,
    paths: &StatePaths,
    hosts: &[String],
    now: WallTime,
) -> Result<bool, InitError> {
    let mut name = DEFAULT_NAME.into();
    let has_key = !is_missing(&paths.server_key);
    if !is_missing(&paths.server_chain) {
        let Ok(chain) = load_certificates(&paths.server_chain) else { return Ok(false) };
        let Ok(peer) = peer_identity(&chain) else { return Ok(false) };
        let wanted: BTreeSet<String> = server_names(hosts).into_iter().collect();
        if !authority.has_issued(&chain)? {
            return Ok(false);
        }
        if has_key && chain.first().and_then(names_in) == Some(wanted) {
            return Ok(false);
        }
        name = peer.identity.name;
    }

    if has_key {
        let key = load_key(&paths.server_key).map_err(CaError::Load)?;
        replace(&paths.server_chain, &authority.issue_server_again((&name, hosts), &key, now)?)?;
    } else {
        // The key is written last, so that an interrupted attempt is repeated.
        let issued = authority.issue_server(&name, hosts, now)?;
        replace(&paths.server_chain, &issued.chain_pem)?;
        replace(&paths.server_key, &issued.key_pem)?;
    }
    Ok(true)
}

/// Renews the certificate in `admin/` when it is due or the intermediate has changed, and returns whether it did. The
/// key stays the same, so a credential that was revoked or replaced is still refused.
pub fn renew_admin(authority: &Authority, paths: &StatePaths, now: WallTime) -> Result<bool, InitError> {
    if is_missing(&paths.admin_chain) || is_missing(&paths.admin_key) {
        return Ok(false);
    }

    // Lets the renewal succeed on a full disk.
    atomic_file::reserve(&paths.admin_chain).ok();
    let own = Credential::load(&paths.admin_chain, &paths.admin_key).map_err(CaError::Load)?;
    let Some(Ok(dates)) = own.chain.first().map(validity) else { return Ok(false) };
    let is_stale = is_due(&dates, now) || !authority.is_current(&own.chain)?;
    let identity = authority.identity(Role::Admin, ADMIN);
    if !is_stale
        || !authority.is_valid_at(now)?
        || !peer_identity(&own.chain).is_ok_and(|peer| peer.identity == identity)
    {
        return Ok(false);
    }

    // As from `init`: a configured lifetime may be shorter than the interval between renewals.
    let life = Duration::from_secs(Config::default().person_leaf_s.into());
    let make = |source| CaError::Make { what: "admin", source };
    let key = KeyPair::try_from(&own.key).map_err(make)?;
    let certificate = leaf(&identity, None, (now, life))?.signed_by(&key, &authority.issuer).map_err(make)?;
    replace(&paths.admin_chain, &(certificate.pem() + &authority.intermediate_pem))?;
    Ok(true)
}

impl Authority {
    /// Whether the chain's leaf is followed by this CA's intermediate, which keeps its key when it is renewed.
    pub(super) fn has_issued(&self, chain: &[CertificateDer<'_>]) -> Result<bool, CaError> {
        let ours = certificates_from_pem(self.intermediate_pem.as_bytes(), "intermediate")?;
        let Some(Ok(key)) = chain.get(1).map(spki_sha256) else { return Ok(false) };
        Ok(ours.iter().any(|ours| spki_sha256(ours).is_ok_and(|ours| ours == key)))
    }
}

/// The names in a server certificate for `hosts`: normalised, with loopback, and without duplicates.
pub(super) fn server_names(hosts: &[String]) -> Vec<String> {
    let all = hosts.iter().map(String::as_str).chain(LOOPBACK);
    let all = all
        .map(|host| host.parse::<IpAddr>().map_or_else(|_| host.to_ascii_lowercase(), |ip| ip.to_string()));
    let mut seen = BTreeSet::new();
    all.filter(|name| seen.insert(name.clone())).collect()
}

pub(super) fn names_in(certificate: &CertificateDer<'_>) -> Option<BTreeSet<String>> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let name = |name: &GeneralName<'_>| match *name {
        GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            Some(v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()?.to_string())
        }
        _ => None,
    };
    Some(certificate.subject_alternative_name().ok()??.value.general_names.iter().filter_map(name).collect())
}

/// A dangling link is not missing: it shows that the file is managed elsewhere.
fn is_missing(path: &Path) -> bool {
    path.symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth_cache::ConnectionTimes;
    use crate::init::{Options, init};
    use crate::registry::Registry;

    const NOW: WallTime = WallTime(1_795_000_000_000_000_000);

    async fn state(dir: &Path) -> (Authority, StatePaths) {
        let (name, hosts) = ("agg".into(), vec!["a.example".into()]);
        let options = Options { dir: dir.join("state"), name, hosts, trust_domain: "quorate".into() };
        let paths = init(&options, NOW).await.unwrap().paths;
        (Authority::load(&paths.authority).unwrap(), paths)
    }

    fn sync(authority: &Authority, paths: &StatePaths) -> bool {
        sync_server(authority, paths, &read_hosts(paths).unwrap(), NOW).unwrap()
    }

    /// The aggregator's name and the host names in its certificate, which must match its key.
    fn served(paths: &StatePaths) -> String {
        let own = Credential::load(&paths.server_chain, &paths.server_key).unwrap();
        let key = rcgen::PublicKeyData::subject_public_key_info(&KeyPair::try_from(&own.key).unwrap());
        assert_eq!(spki_sha256(&own.chain[0]).unwrap(), quorate_common::tls::sha256(&key));
        let names = Vec::from_iter(names_in(&own.chain[0]).unwrap()).join(" ");
        format!("{}: {names}", peer_identity(&own.chain).unwrap().identity.name)
    }

    #[test]
    fn parses_hosts() {
        assert_eq!(parse_hosts("\u{feff} a.example\r\n\n::1\n").unwrap(), ["a.example", "::1"]);
        assert!(parse_hosts("a\n\nb:7443\n").unwrap_err().starts_with("line 3: address `b:7443` is neither"));
        assert_eq!(parse_hosts("\n").unwrap_err(), "it lists no host name or IP address");
    }

    #[tokio::test]
    async fn server_certificate_follows_hosts_and_replaces_missing_files() {
        let dir = tempfile::tempdir().unwrap();
        let (authority, paths) = state(dir.path()).await;
        assert!(!sync(&authority, &paths));
        assert_eq!(served(&paths), "agg: 127.0.0.1 ::1 a.example localhost");
        std::fs::write(&paths.hosts, "B.example\nfd00:0::1\nlocalhost\n").unwrap();
        let other = Authority::create(&dir.path().join("other"), "quorate", NOW).unwrap();
        assert!(!sync(&other, &paths), "a certificate from another CA is left alone");
        let names = "127.0.0.1 ::1 b.example fd00::1 localhost";
        let (chain, key) = (&paths.server_chain, &paths.server_key);
        for (removed, name) in [
            (vec![], "agg"),
            (vec![key], "agg"),
            (vec![chain], "aggregator"),
            (vec![chain, key], "aggregator"),
        ] {
            removed.iter().for_each(|path| std::fs::remove_file(path).unwrap());
            assert_eq!([sync(&authority, &paths), sync(&authority, &paths)], [true, false], "{removed:?}");
            assert_eq!(served(&paths), format!("{name}: {names}"));
        }
    }

    #[tokio::test]
    async fn certificate_without_loopback_gets_it() {
        let dir = tempfile::tempdir().unwrap();
        let (authority, paths) = state(dir.path()).await;
        let life = (NOW, Duration::from_secs(86_400));
        let mut params = leaf(&authority.identity(Role::Aggregator, "agg"), None, life).unwrap();
        params.subject_alt_names.push(host_name("a.example").unwrap());
        let old = authority.issue_with_new_key(&params).unwrap();
        replace(&paths.server_chain, &old.chain_pem).unwrap();
        replace(&paths.server_key, &old.key_pem).unwrap();
        assert!(sync(&authority, &paths));
        assert_eq!(served(&paths), "agg: 127.0.0.1 ::1 a.example localhost");
    }

    #[tokio::test]
    async fn admin_credential_is_renewed_even_after_expiry() {
        let dir = tempfile::tempdir().unwrap();
        let (authority, paths) = state(dir.path()).await;
        let after = |days: i64| WallTime(NOW.0 + days * 86_400_000_000_000);
        let renewed = [59, 61, 62, 400].map(|days| renew_admin(&authority, &paths, after(days)).unwrap());
        assert_eq!(renewed, [false, true, false, true]);
        let peer = peer_identity(&load_certificates(&paths.admin_chain).unwrap()).unwrap();
        assert_eq!(peer.not_after, after(490));
        let auth_cache =
            Registry::open(&paths.registry, "quorate").await.unwrap().auth_cache().borrow().clone();
        let seen = ConnectionTimes { opened: after(400), now: after(400) };
        assert_eq!(auth_cache.authorize(&peer, seen).unwrap().principal.role, Role::Admin);
        std::fs::remove_file(&paths.admin_key).unwrap();
        assert!(!renew_admin(&authority, &paths, after(600)).unwrap());
    }
}
