//! Loads and validates the CA and the server certificates, and replaces them at runtime.
//!
//! ```text
//!   files ─→ read ─→ key matches, none expired ─→ installed on the listeners, for new connections
//!                        └─ invalid: the previous certificates stay in use
//! ```

use super::ListenError;
use super::http_certificate::{HttpCertificate, SETTING};
use crate::config::AggregatorConfig;
use quorate_common::clock::Clock;
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_common::tls::{self, Credential, Validity};
use quorate_identity::ca::Authority;
use quorate_identity::ca::local::{read_hosts, renew_admin, sync_server};
use quorate_identity::ca::renewal::renew_intermediate;
use quorate_identity::ca::rotation::renew_server;
use quorate_identity::init::{InitError, StatePaths};
use rustls::ServerConfig;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;
use tokio::sync::watch;

/// Warn about certificates that expire within this time.
const WARN_BEFORE: Duration = Duration::from_secs(7 * 24 * 3600);
/// Interval between expiry checks.
const LOOK_EVERY: Duration = Duration::from_secs(24 * 3600);
/// Wall time between attempts to renew.
const RENEW_EVERY_MS: i64 = 3_600_000;

/// The active CA and TLS configurations, and the paths they are loaded from. Lives as long as the process.
pub(crate) struct Certificate {
    /// The name in the server certificate.
    pub name: Arc<str>,
    paths: StatePaths,
    lives: quorate_identity::Config,
    web: Web,
    /// The wall time of the last attempt to renew.
    attempt_ms: AtomicI64,
    /// Whether a renewal is on disk but not installed.
    is_pending: AtomicBool,
    authority: watch::Sender<Arc<Authority>>,
    grpc: watch::Sender<Arc<ServerConfig>>,
    enrol: watch::Sender<Arc<ServerConfig>>,
    http: Option<watch::Sender<Arc<ServerConfig>>>,
    validities: watch::Sender<Vec<Validity>>,
    fingerprint: watch::Sender<[u8; 32]>,
    /// The fingerprint of the `http.certificate` in use.
    configured: watch::Sender<Option<[u8; 32]>>,
}

/// The certificate of the HTTP listener.
enum Web {
    /// None: plain HTTP.
    Plain,
    /// The same as the gRPC listeners.
    Own,
    /// A chain and a key in these files.
    Files(PathBuf, PathBuf),
}

impl Web {
    fn of(config: &AggregatorConfig) -> Result<Web, ListenError> {
        let chain = &config.http.certificate;
        let key = &config.http.key;
        match (chain.as_os_str().is_empty(), key.as_os_str().is_empty()) {
            (false, false) => Ok(Web::Files(chain.clone(), key.clone())),
            (true, true) if config.listen.http.ip().is_loopback() => Ok(Web::Plain),
            (true, true) => Ok(Web::Own),
            _ => Err(ListenError::Half),
        }
    }

    fn read(&self, now: WallTime) -> HttpCertificate {
        match self {
            Web::Plain | Web::Own => HttpCertificate::default(),
            Web::Files(chain, key) => HttpCertificate::read(chain, key, now),
        }
    }
}

/// A CA and TLS configurations that are loaded and validated but not yet installed.
pub(crate) struct LoadedCertificates {
    name: Arc<str>,
    authority: Arc<Authority>,
    grpc: Arc<ServerConfig>,
    enrol: Arc<ServerConfig>,
    http: Option<Arc<ServerConfig>>,
    /// Leaf, intermediates, roots, and the HTTP leaf if it is configured separately.
    validities: Vec<Validity>,
    /// SHA-256 over all certificates.
    fingerprint: [u8; 32],
    configured: HttpCertificate,
}

impl Certificate {
    /// Loads the CA and the certificates at startup.
    pub(crate) fn load(
        paths: &StatePaths,
        config: &AggregatorConfig,
        now: WallTime,
    ) -> Result<Certificate, ListenError> {
        let lives = config.identity;
        let web = Web::of(config)?;
        let LoadedCertificates { name, authority, grpc, enrol, http, validities, fingerprint, configured } =
            read(paths, lives, &web, now)?;
        if let Some(error) = &configured.problem {
            report_http(paths, &configured, error);
        }

        Ok(Certificate {
            name,
            paths: paths.clone(),
            lives,
            web,
            attempt_ms: AtomicI64::new(i64::MIN),
            is_pending: AtomicBool::new(false),
            authority: watch::Sender::new(authority),
            grpc: watch::Sender::new(grpc),
            enrol: watch::Sender::new(enrol),
            http: http.map(watch::Sender::new),
            validities: watch::Sender::new(validities),
            fingerprint: watch::Sender::new(fingerprint),
            configured: watch::Sender::new(configured.fingerprint()),
        })
    }

    /// Subscribes to the active CA.
    pub(crate) fn authority(&self) -> watch::Receiver<Arc<Authority>> {
        self.authority.subscribe()
    }

    /// Subscribes to the gRPC listener's TLS configuration.
    pub(crate) fn grpc(&self) -> watch::Receiver<Arc<ServerConfig>> {
        self.grpc.subscribe()
    }

    /// Subscribes to the enrolment listener's TLS configuration.
    pub(crate) fn enrol(&self) -> watch::Receiver<Arc<ServerConfig>> {
        self.enrol.subscribe()
    }

    /// Subscribes to the HTTP listener's TLS configuration; `None` for plain HTTP.
    pub(crate) fn http(&self) -> Option<watch::Receiver<Arc<ServerConfig>>> {
        self.http.as_ref().map(watch::Sender::subscribe)
    }

    /// Subscribes to the validity periods of the server certificates and their issuers.
    pub(crate) fn validities(&self) -> watch::Receiver<Vec<Validity>> {
        self.validities.subscribe()
    }

    /// A digest that changes whenever a certificate or one of its issuers does.
    pub(crate) fn fingerprint(&self) -> [u8; 32] {
        *self.fingerprint.borrow()
    }

    /// Prepares a reload: renews the intermediate if it is due, and makes the server certificate on disk match the
    /// `hosts` file. Returns the hosts.
    pub(crate) fn follow_hosts(&self, now: WallTime) -> Result<Vec<String>, InitError> {
        if log_renewal("intermediate", renew_intermediate(&self.paths, now)) {
            renew_leaves(&self.paths, now);
            self.is_pending.store(true, Ordering::Relaxed);
        }
        follow_hosts(&Authority::load(&self.paths.authority)?, &self.paths, now)
    }

    /// Renews the certificates that are due. Acts once per hour of wall time, and at once if the clock went back.
    pub(crate) fn renew(&self, now: WallTime) {
        let elapsed_ms = now.as_millis().saturating_sub(self.attempt_ms.load(Ordering::Relaxed));
        if (0..RENEW_EVERY_MS).contains(&elapsed_ms) {
            return;
        }

        self.attempt_ms.store(now.as_millis(), Ordering::Relaxed);

        // Other roots take effect only with a reload.
        if let Ok(stored) = Authority::load(&self.paths.authority)
            && stored.root_pem() != self.authority.borrow().root_pem()
        {
            // Its chain is cross-signed, so the roots in use accept it.
            log_renewal("local admin", renew_admin(&stored, &self.paths, now));
            tracing::warn!(class = "action", "the CA has changed: reload the aggregator");
            return;
        }

        self.is_pending.fetch_or(renew_files(&self.paths, now), Ordering::Relaxed);
        if !self.is_pending.load(Ordering::Relaxed) {
            return;
        }

        match self.read(now) {
            Ok(shown) => {
                self.show(shown);
                tracing::info!(class = "success", what = "certificate", "reloaded");
            }
            Err(error) => failed("server", &chain(&error)),
        }
    }

    /// Re-reads the files without installing the result.
    pub(crate) fn read(&self, now: WallTime) -> Result<LoadedCertificates, ListenError> {
        let mut loaded = read(&self.paths, self.lives, &self.web, now)?;
        // A bad HTTP certificate that is already in use must not block reloads and renewals.
        let is_changed = loaded.configured.fingerprint() != *self.configured.borrow();
        match loaded.configured.problem.take() {
            Some(error) if is_changed => Err(error),
            Some(error) => {
                report_http(&self.paths, &loaded.configured, &error);
                Ok(loaded)
            }
            None => Ok(loaded),
        }
    }

    /// Installs the CA and all certificates for new connections.
    pub(crate) fn show(&self, shown: LoadedCertificates) {
        self.is_pending.store(false, Ordering::Relaxed);
        self.authority.send_replace(shown.authority);
        self.grpc.send_replace(shown.grpc);
        self.enrol.send_replace(shown.enrol);
        if let (Some(http), Some(shown)) = (&self.http, shown.http) {
            http.send_replace(shown);
        }
        self.validities.send_replace(shown.validities);
        self.fingerprint.send_replace(shown.fingerprint);
        self.configured.send_replace(shown.configured.fingerprint());
    }
}

/// Updates the certificates on disk before they are loaded at startup. A failure, as on a full disk, leaves the
/// existing ones in use.
pub(crate) fn prepare(paths: &StatePaths, now: WallTime) {
    // Loading the certificates reports this error.
    let Ok(authority) = Authority::load(&paths.authority) else { return };
    if let Err(error) = follow_hosts(&authority, paths, now) {
        tracing::error!(class = "failure", error = chain(&error), "failed to reissue the server certificate");
    }
    renew_files(paths, now);
}

fn follow_hosts(authority: &Authority, paths: &StatePaths, now: WallTime) -> Result<Vec<String>, InitError> {
    let hosts = read_hosts(paths)?;
    if sync_server(authority, paths, &hosts, now)? {
        tracing::info!(class = "success", hosts = hosts.join(", "), "reissued the server certificate");
    }
    Ok(hosts)
}

/// Returns whether the intermediate or the server certificate changed.
fn renew_files(paths: &StatePaths, now: WallTime) -> bool {
    let is_ca_renewed = log_renewal("intermediate", renew_intermediate(paths, now));
    renew_leaves(paths, now) || is_ca_renewed
}

/// Returns whether the server certificate changed.
fn renew_leaves(paths: &StatePaths, now: WallTime) -> bool {
    let renewed = Authority::load(&paths.authority).map_err(InitError::from).and_then(|authority| {
        log_renewal("local admin", renew_admin(&authority, paths, now));
        renew_server(&authority, paths, now)
    });
    log_renewal("server", renewed)
}

fn log_renewal(what: &str, renewed: Result<bool, InitError>) -> bool {
    match &renewed {
        Ok(false) => {}
        Ok(true) => tracing::info!(class = "success", "renewed the {what} certificate"),
        Err(error) => failed(what, &chain(error)),
    }
    renewed.unwrap_or(false)
}

fn report_http(paths: &StatePaths, configured: &HttpCertificate, error: &ListenError) {
    tracing::error!(class = "failure", error = chain(error), "replace `{SETTING}` and reload");
    // An expired one has its own alert.
    if configured.loaded.is_none() {
        quorate_common::damaged::mark(&paths.hosts.with_file_name(SETTING));
    }
}

fn failed(what: &str, error: &str) {
    tracing::error!(class = "failure", error, "failed to renew the {what} certificate");
}

/// Warns about certificates that expire soon: at startup, on every change, and daily until shutdown.
pub(crate) async fn warn(
    mut validities: watch::Receiver<Vec<Validity>>,
    clock: Arc<dyn Clock>,
    shutdown: Shutdown,
) {
    let mut day = tokio::time::interval(LOOK_EVERY);
    loop {
        tokio::select! {
            () = shutdown.asked() => return,
            _ = day.tick() => {}
            Ok(()) = validities.changed() => {}
        }
        let now = clock.now().wall;
        for Validity { subject, not_after, .. } in soon(&validities.borrow_and_update(), now) {
            tracing::warn!(class = "action", subject, %not_after, "certificate expires in less than 7 days");
        }
    }
}

/// Certificates that expire within [`WARN_BEFORE`].
fn soon(validities: &[Validity], now: WallTime) -> impl Iterator<Item = &Validity> {
    let limit = now.0.saturating_add(i64::try_from(WARN_BEFORE.as_nanos()).unwrap_or(i64::MAX));
    validities.iter().filter(move |validity| validity.not_after.0 < limit)
}

fn read(
    paths: &StatePaths,
    lives: quorate_identity::Config,
    web: &Web,
    now: WallTime,
) -> Result<LoadedCertificates, ListenError> {
    let authority = Authority::load(&paths.authority).map_err(ListenError::Authority)?.with_lives(lives);
    let roots = tls::certificates_from_pem(authority.root_pem().as_bytes(), "ca")?;
    let own = Credential::load(&paths.server_chain, &paths.server_key)?;
    let name = tls::peer_identity(&own.chain).map_err(ListenError::Name)?.identity.name;
    let all = own.chain.iter().chain(&roots).map(tls::validity);
    let mut validities = all.collect::<Result<Vec<_>, _>>().map_err(ListenError::Name)?;
    if let Some(expired) = validities.iter().find(|validity| validity.not_after <= now) {
        let subject = expired.subject.clone();
        let at = expired.not_after;
        let is_ca = subject.strip_prefix("spiffe://") == Some(authority.trust_domain());
        return Err(if is_ca {
            ListenError::CaExpired { subject, at }
        } else {
            ListenError::Expired { subject, at }
        });
    }

    let configured = web.read(now);
    validities.extend(configured.loaded.iter().map(|(_, validity)| validity.clone()));

    let http = match (web, &configured.loaded) {
        (Web::Plain, _) => None,
        (_, Some((credential, _))) => Some(credential.clone()),
        (_, None) => Some(own.clone()),
    };
    let shown = http.iter().flat_map(|own| &own.chain);
    let all: Vec<&[u8]> = own.chain.iter().chain(&roots).chain(shown).map(AsRef::as_ref).collect();
    let fingerprint = tls::sha256(&all.concat());

    let http = http.map(tls::web_config).transpose()?.map(Arc::new);
    let grpc = Arc::new(tls::server_config(own.clone(), &roots)?);
    let enrol = Arc::new(tls::enrolment_config(own, &roots)?);
    Ok(LoadedCertificates {
        name,
        authority: Arc::new(authority),
        grpc,
        enrol,
        http,
        validities,
        fingerprint,
        configured,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400 * 1_000_000_000;
    const NOW: WallTime = WallTime(1_795_000_000_000_000_000);

    fn days(days: i64) -> WallTime {
        WallTime(NOW.0 + days * DAY)
    }

    /// Issues a certificate into two files.
    fn issue(authority: &Authority, name: &str, [chain, key]: [&PathBuf; 2], at: WallTime) {
        let issued = authority.issue_server(name, &["localhost".to_owned()], at).unwrap();
        for (path, text) in [(chain, issued.chain_pem.as_str()), (key, issued.key_pem.as_str())] {
            quorate_common::atomic_file::replace(path, text.as_bytes(), quorate_common::atomic_file::PRIVATE)
                .unwrap();
        }
    }

    #[test]
    fn renews_at_startup_after_clock_steps_and_on_reload() {
        let dir = tempfile::tempdir().unwrap();
        let (paths, config) = (StatePaths::below(dir.path()), AggregatorConfig::default());
        let authority = Authority::create(&paths.authority, "q", NOW).unwrap();
        issue(&authority, "agg", [&paths.server_chain, &paths.server_key], NOW);
        std::fs::write(&paths.hosts, "localhost").unwrap();
        renew_leaves(&paths, days(800));
        let error = Certificate::load(&paths, &config, days(800)).err().unwrap().to_string();
        assert!(error.contains("ca roll"), "{error}");
        prepare(&paths, days(800));
        let certificate = Certificate::load(&paths, &config, days(800)).unwrap();
        for now in [days(2000), days(801)] {
            certificate.renew(now);
            let all = certificate.validities.borrow().clone();
            assert!(all.iter().all(|one| (one.not_before..one.not_after).contains(&now)), "{all:?}");
        }
        certificate.follow_hosts(days(3000)).unwrap();
        assert!(certificate.read(days(3000)).is_ok());
        // The reload installed nothing, so the next round does.
        certificate.renew(days(3000));
        assert!(certificate.validities.borrow().iter().all(|one| one.not_after > days(3000)));
    }

    #[test]
    fn tracks_expiry_of_separate_http_certificate() {
        let dir = tempfile::tempdir().unwrap();
        let paths = StatePaths::below(dir.path());
        let authority = Authority::create(&paths.authority, "q", NOW).unwrap();
        issue(&authority, "agg", [&paths.server_chain, &paths.server_key], NOW);
        let mut config = AggregatorConfig::default();
        config.http.certificate = dir.path().join("web.crt");
        config.http.key = dir.path().join("web.key");
        issue(&authority, "web", [&config.http.certificate, &config.http.key], days(-300));
        let certificate = Certificate::load(&paths, &config, NOW).map_err(|error| chain(&error)).unwrap();
        let validities = certificate.validities.borrow().clone();
        let soon: Vec<&str> = soon(&validities, days(95)).map(|validity| &*validity.subject).collect();
        assert_eq!(soon, ["spiffe://q/aggregator/web"]);
        let expired = Certificate::load(&paths, &config, days(99)).map_err(|error| chain(&error)).unwrap();
        assert!(expired.read(days(99)).is_ok(), "the one in use blocks no reload");
        std::fs::write(&config.http.certificate, "").unwrap();
        let unusable = Certificate::load(&paths, &config, NOW).map_err(|error| chain(&error)).unwrap();
        assert!(unusable.http().is_some());
        std::fs::remove_file(quorate_common::damaged::kept_path(&dir.path().join(SETTING))).unwrap();
        assert!(unusable.read(NOW).is_ok());
        assert_eq!(quorate_common::damaged::list(dir.path()), [SETTING]);
        issue(&authority, "web", [&config.http.certificate, &config.http.key], days(-301));
        let error = expired.read(days(99)).map_err(|error| chain(&error)).err().unwrap();
        assert!(error.starts_with("certificate spiffe://q/aggregator/web expired at 20"), "{error}");
    }

    #[test]
    fn rejects_expired_and_reports_expiring_certificates() {
        let dir = tempfile::tempdir().unwrap();
        let paths = StatePaths::below(dir.path());
        let authority = Authority::create(&paths.authority, "q", NOW).unwrap();
        let own = [&paths.server_chain, &paths.server_key];
        issue(&authority, "agg", own, NOW);
        let config = AggregatorConfig::default();
        let at = |now| Certificate::load(&paths, &config, now).map_err(|error| chain(&error));
        let certificate = at(NOW).unwrap();
        let subjects = |now| {
            let validities = certificate.validities.borrow().clone();
            soon(&validities, now).map(|validity| validity.subject.clone()).collect::<Vec<_>>()
        };
        assert!(subjects(days(390)).is_empty());
        assert_eq!(subjects(days(392)), ["spiffe://q/aggregator/agg"]);
        assert_eq!(subjects(days(3650)).len(), 3);
        let error = at(days(399)).err().unwrap();
        assert!(error.starts_with("certificate spiffe://q/aggregator/agg expired at 20"), "{error}");
        // A fresh leaf under an expired intermediate.
        issue(&authority, "agg", own, days(725));
        assert!(at(days(726)).is_ok());
        let error = at(days(731)).err().unwrap();
        assert!(error.starts_with("certificate spiffe://q expired at 20"), "{error}");
    }
}
