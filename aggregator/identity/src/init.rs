//! First-time setup: creates the CA, the server certificate, the registry and one admin.
//!
//! `init` never overwrites an existing CA. `recover` only replaces a lost admin credential. It needs the state
//! directory, and therefore access to the host.

use crate::ca::{Authority, CaError, Issued};
use crate::registry::{Registry, RegistryError};
use quorate_common::atomic_file;
use quorate_common::model::identity::Role;
use quorate_common::model::node::{NAME_RULE, is_name};
use quorate_common::model::time::WallTime;
use quorate_common::tls::{load_certificates, sha256};
use quorate_db::{Location, Postgres};
use std::path::{Path, PathBuf};

/// The name of the user that `init` creates.
pub const ADMIN: &str = "admin";

/// The aggregator's name and addresses.
#[derive(Clone, Debug)]
pub struct Options {
    /// The state directory.
    pub dir: PathBuf,
    /// The aggregator's name in its certificate.
    pub name: String,
    /// Host names and IP addresses that agents and clients reach it by, without port; at least one.
    pub hosts: Vec<String>,
    /// The SPIFFE trust domain of the CA.
    pub trust_domain: String,
}

/// Paths within a state directory.
#[derive(Clone, Debug)]
pub struct StatePaths {
    /// The CA directory; see [`crate::ca::Paths`].
    pub authority: PathBuf,
    /// The aggregator's own chain: leaf, intermediate.
    pub server_chain: PathBuf,
    /// The server's private key.
    pub server_key: PathBuf,
    /// The aggregator's host names and addresses, one per line.
    pub hosts: PathBuf,
    /// The registry's database.
    pub registry: PathBuf,
    /// The alerts database.
    pub alerts: PathBuf,
    /// The history directory.
    pub history: PathBuf,
    /// The admin's chain.
    pub admin_chain: PathBuf,
    /// The admin's key.
    pub admin_key: PathBuf,
    /// The root that the admin's tools trust.
    pub admin_roots: PathBuf,
}

impl StatePaths {
    /// The file names below `dir`.
    pub fn below(dir: &Path) -> StatePaths {
        let admin = dir.join("admin");
        StatePaths {
            authority: dir.join("ca"),
            server_chain: dir.join("server.crt"),
            server_key: dir.join("server.key"),
            hosts: dir.join("hosts"),
            registry: dir.join("registry.db"),
            alerts: dir.join("alerts.db"),
            history: dir.join("history"),
            admin_chain: admin.join("admin.crt"),
            admin_key: admin.join("admin.key"),
            admin_roots: admin.join("ca.crt"),
        }
    }
}

/// The result of `init` or `recover`.
#[derive(Clone, Debug)]
pub struct Initialised {
    /// Paths of the state files.
    pub paths: StatePaths,
    /// SHA-256 of the root's public key (SPKI in DER).
    pub root_spki_sha256: [u8; 32],
}

/// Why initialization failed.
#[derive(Debug, thiserror::Error)]
pub enum InitError {
    /// A CA already exists.
    #[error("`{}` already contains a CA, which is never overwritten (--recover issues a new admin credential)", .0.display())]
    Present(PathBuf),
    /// The aggregator's name is invalid.
    #[error("name `{0}` is not valid: {NAME_RULE}")]
    Name(String),
    /// No address was given.
    #[error("address is missing: give at least one host name or IP address")]
    NoHost,
    /// A directory or file could not be created.
    #[error("failed to write `{}`", path.display())]
    Write {
        /// The path.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// A file could not be read.
    #[error("failed to read `{}`", path.display())]
    Read {
        /// The path.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// A CA operation failed.
    #[error(transparent)]
    Authority(#[from] CaError),
    /// The registry failed.
    #[error(transparent)]
    Registry(#[from] RegistryError),
}

/// Creates the CA, server certificate, registry and first admin in an empty state directory.
pub async fn init(options: &Options, now: WallTime) -> Result<Initialised, InitError> {
    init_with(options, None, now).await
}

/// As [`init`], with the registry in `postgres` if that is given. Its schemas must be prepared.
pub async fn init_with(
    options: &Options,
    postgres: Option<&Postgres>,
    now: WallTime,
) -> Result<Initialised, InitError> {
    let paths = StatePaths::below(&options.dir);
    check(options, &paths)?;
    directory(&options.dir)?;
    let authority = Authority::create(&paths.authority, &options.trust_domain, now)?;
    let server = authority.issue_server(&options.name, &options.hosts, now)?;
    create(&paths.server_key, &server.key_pem)?;
    create(&paths.server_chain, &server.chain_pem)?;
    create(&paths.hosts, &(options.hosts.join("\n") + "\n"))?;
    admin(&authority, &paths, postgres, "init", now).await?;
    Ok(Initialised { paths, root_spki_sha256: authority.root_spki_sha256() })
}

/// Issues a new admin credential, which invalidates the previous one.
///
/// A running aggregator sees it after [`Registry::reload`].
pub async fn recover(dir: &Path, now: WallTime) -> Result<Initialised, InitError> {
    recover_with(dir, None, now).await
}

/// As [`recover`], with the registry in `postgres` if that is given. Its schemas must be prepared.
pub async fn recover_with(
    dir: &Path,
    postgres: Option<&Postgres>,
    now: WallTime,
) -> Result<Initialised, InitError> {
    let paths = StatePaths::below(dir);
    let authority = Authority::load(&paths.authority)?;
    admin(&authority, &paths, postgres, "recover", now).await?;
    Ok(Initialised { paths, root_spki_sha256: authority.root_spki_sha256() })
}

/// The SHA-256 hashes of the trusted root certificates, which identify an installation in PostgreSQL.
pub fn root_fingerprints(paths: &StatePaths) -> Result<Vec<String>, CaError> {
    let roots = load_certificates(&crate::ca::Paths::below(&paths.authority).root_certificate)?;
    Ok(roots.iter().map(|root| sha256(root).iter().map(|byte| format!("{byte:02x}")).collect()).collect())
}

fn check(options: &Options, paths: &StatePaths) -> Result<(), InitError> {
    if !is_name(&options.name) {
        return Err(InitError::Name(options.name.chars().take(80).collect()));
    }
    if options.hosts.is_empty() {
        return Err(InitError::NoHost);
    }

    // Validate before writing, so that a typo does not leave a partial CA.
    Authority::check(&options.trust_domain, &options.hosts)?;
    match paths.authority.try_exists() {
        Ok(false) => Ok(()),
        Ok(true) => Err(InitError::Present(options.dir.clone())),
        Err(source) => Err(InitError::Write { path: paths.authority.clone(), source }),
    }
}

/// Writes the row first: a credential without a row is useless, while a row without a credential can be recovered.
async fn admin(
    authority: &Authority,
    paths: &StatePaths,
    postgres: Option<&Postgres>,
    action: &'static str,
    now: WallTime,
) -> Result<(), InitError> {
    let Issued { chain_pem, key_pem, spki_sha256 } =
        authority.issue_client(&authority.identity(Role::Admin, ADMIN), now)?;

    if let Some(postgres) = postgres {
        // Of two hosts that initialise one database at once, the second fails here.
        let claimed = postgres.set_roots(&root_fingerprints(paths)?).await;
        claimed.map_err(|error| RegistryError::Database(sqlx::Error::Configuration(error.into())))?;
    }

    let location = Location::new(postgres, &paths.registry);
    let registry = Registry::open_at(&location, authority.trust_domain()).await?;
    registry.put_user(("local", action), (ADMIN, Role::Admin), &spki_sha256, now).await?;

    if action == "init" {
        registry.use_core_presets().await?;
    }

    registry.close().await;
    if let Some(parent) = paths.admin_key.parent() {
        directory(parent)?;
    }

    replace(&paths.admin_roots, authority.root_pem())?;
    replace(&paths.admin_key, &key_pem)?;
    replace(&paths.admin_chain, &chain_pem)
}

fn directory(path: &Path) -> Result<(), InitError> {
    atomic_file::create_directory(path).map_err(|source| InitError::Write { path: path.to_owned(), source })
}

fn create(path: &Path, text: &str) -> Result<(), InitError> {
    atomic_file::create(path, text.as_bytes(), atomic_file::PRIVATE)
        .map_err(|source| InitError::Write { path: path.to_owned(), source })
}

pub(crate) fn replace(path: &Path, text: &str) -> Result<(), InitError> {
    atomic_file::replace(path, text.as_bytes(), atomic_file::PRIVATE)
        .map_err(|source| InitError::Write { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth_cache::ConnectionTimes;
    use crate::registry::AuditFilter;
    use quorate_common::error::chain;
    use quorate_common::tls::{Credential, peer_identity};
    use std::os::unix::fs::PermissionsExt;

    const NOW: WallTime = WallTime(1_795_000_000_000_000_000);

    fn options(dir: &Path) -> Options {
        Options {
            dir: dir.join("state"),
            name: "agg".into(),
            hosts: vec!["localhost".into(), "127.0.0.1".into()],
            trust_domain: "quorate".into(),
        }
    }

    #[tokio::test]
    async fn creates_private_files_and_never_overwrites() {
        let dir = tempfile::tempdir().unwrap();
        let made = init(&options(dir.path()), NOW).await.unwrap();
        let admin = Credential::load(&made.paths.admin_chain, &made.paths.admin_key).unwrap();
        let peer = peer_identity(&admin.chain).unwrap();
        assert_eq!(peer.identity.to_string(), "spiffe://quorate/admin/admin");
        assert_eq!(peer.not_after.as_millis() - NOW.as_millis(), 90 * 86_400_000);
        let server = Credential::load(&made.paths.server_chain, &made.paths.server_key).unwrap();
        assert_eq!(
            peer_identity(&server.chain).unwrap().identity.to_string(),
            "spiffe://quorate/aggregator/agg"
        );
        assert_eq!(load_certificates(&made.paths.admin_roots).unwrap().len(), 1);
        for entry in std::fs::read_dir(dir.path().join("state/ca")).unwrap() {
            assert_eq!(entry.unwrap().metadata().unwrap().permissions().mode() & 0o777, 0o600);
        }
        let mode = std::fs::metadata(dir.path().join("state")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o700);
        let error = init(&options(dir.path()), NOW).await.unwrap_err();
        assert!(error.to_string().contains("is never overwritten"), "{error}");
    }

    #[tokio::test]
    async fn recover_replaces_admin_key_and_is_audited() {
        let dir = tempfile::tempdir().unwrap();
        let made = init(&options(dir.path()), NOW).await.unwrap();
        let load = || {
            let admin = Credential::load(&made.paths.admin_chain, &made.paths.admin_key).unwrap();
            peer_identity(&admin.chain).unwrap()
        };
        let lost = load();
        recover(&dir.path().join("state"), NOW).await.unwrap();
        let registry = Registry::open(&made.paths.registry, "quorate").await.unwrap();
        let auth_cache = registry.auth_cache().borrow().clone();
        let seen = ConnectionTimes { opened: NOW, now: NOW };
        assert_eq!(auth_cache.authorize(&load(), seen).unwrap().principal.role, Role::Admin);
        assert_eq!(
            auth_cache.authorize(&lost, seen).unwrap_err().to_string(),
            "admin admin was enrolled again with another key"
        );
        let lines = registry.list_audit(&AuditFilter::default(), 10).await.unwrap();
        let describe = lines.iter().map(|line| (&*line.actor, &*line.action, &*line.subject, &*line.detail));
        let expect = ["recover", "init"].map(|action| ("local", action, "admin", "admin"));
        assert_eq!(describe.collect::<Vec<_>>(), expect);
    }

    #[tokio::test]
    async fn invalid_options_leave_no_files() {
        async fn check(change: fn(&mut Options), expect: &str) {
            let dir = tempfile::tempdir().unwrap();
            let mut options = options(dir.path());
            change(&mut options);
            let error = init(&options, NOW).await.unwrap_err();
            assert!(chain(&error).contains(expect), "{}", chain(&error));
            assert!(!options.dir.try_exists().unwrap());
        }
        check(|o| o.name = "a b".into(), "name `a b` is not").await;
        check(|o| o.hosts.clear(), "address is missing").await;
        check(|o| o.hosts = vec!["a b".into()], "address `a b` is neither").await;
        check(|o| o.trust_domain = "a/b".into(), "trust domain `a/b` is not").await;
    }
}
