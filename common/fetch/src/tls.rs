//! TLS client options, with the meaning of Prometheus' `tls_config`.
//!
//! Equal options share one client configuration, which is rebuilt when one of its files changes. Sessions are not
//! resumed, because a resumed session would not show the server's current certificate.

mod groups;
pub(crate) mod hello;

use crate::auth::{SecretText, read_file};
use crate::error::{FetchError, reason};
use crate::trace::{Phase, Trace};
use crate::verify::{Chain, Verification, Verifier, expired_at, expiry, is_refusal};
use quorate_common::net::Stream;
use quorate_common::text::strip_bom;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, InconsistentKeys, ProtocolVersion};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// With this protocol, a named CA's certificates are accepted as by libpq, which is more lenient than Prometheus.
pub const POSTGRESQL_ALPN: &str = "postgresql";
const CONFIGS_MAX: usize = 256;
/// How long finding the cause of a refused handshake may delay its error.
const DIAGNOSIS_WITHIN: Duration = Duration::from_secs(2);

/// How to verify a server and authenticate to it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TlsOptions {
    /// PEM file with the CAs to trust instead of the system's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// The same as PEM text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// PEM file with the client certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cert_file: Option<PathBuf>,
    /// The same as PEM text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cert: Option<String>,
    /// PEM file with the client certificate's key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_file: Option<PathBuf>,
    /// The same as PEM text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<SecretText>,
    /// The name to send and verify instead of the URL's host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Accepts any certificate.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub insecure_skip_verify: bool,
    /// The lowest version to accept: `TLS12` or `TLS13`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_version: Option<TlsVersion>,
    /// The highest version to offer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_version: Option<TlsVersion>,
}

/// A TLS version. Those before 1.2 are accepted as a minimum, but never negotiated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum TlsVersion {
    /// TLS 1.0.
    Tls10,
    /// TLS 1.1.
    Tls11,
    /// TLS 1.2.
    Tls12,
    /// TLS 1.3.
    Tls13,
}

/// Inode, size and change time of each file.
pub(crate) type Stamps = Vec<Option<(u64, u64, i64, i64)>>;
type Configs = HashMap<(TlsOptions, Option<&'static str>), (Stamps, Shared)>;
/// A configuration and its verifier.
type Shared = (Arc<ClientConfig>, Arc<Verifier>);

impl TlsOptions {
    /// Validates the options without reading files.
    ///
    /// # Errors
    /// They contradict each other, or inline PEM text is invalid.
    pub fn validate(&self) -> Result<(), String> {
        let pairs = [
            ("ca", self.ca.is_some(), self.ca_file.is_some()),
            ("cert", self.cert.is_some(), self.cert_file.is_some()),
            ("key", self.key.is_some(), self.key_file.is_some()),
        ];
        if let Some((name, ..)) = pairs.iter().find(|(_, text, file)| *text && *file) {
            return Err(format!("set only one of `{name}` and `{name}_file`"));
        }

        let [_, has_cert, has_key] = pairs.map(|(_, text, file)| text || file);
        if has_cert != has_key {
            return Err("a client certificate needs both `cert_file` and `key_file`".to_owned());
        }
        if self.versions().is_empty() {
            return Err("`max_version` must be at least TLS12 and at least `min_version`".to_owned());
        }
        if let Some(name) = self.server_name.as_deref().filter(|name| !name.is_empty()) {
            server_name(name).map_err(|error| format!("`server_name`: {error}"))?;
        }

        let inline = self.ca.iter().map(|pem| ("ca", pem)).chain(self.cert.iter().map(|pem| ("cert", pem)));
        for (name, pem) in inline {
            certificates(name, pem.as_bytes()).map_err(|error| error.message)?;
        }
        Ok(())
    }

    /// The files that the options name.
    pub fn files(&self) -> impl Iterator<Item = &Path> {
        [&self.ca_file, &self.cert_file, &self.key_file].into_iter().filter_map(Option::as_deref)
    }

    /// Loads the files, to find out whether they are usable.
    ///
    /// # Errors
    /// A file is unreadable or invalid.
    pub fn verify_files(&self) -> Result<(), FetchError> {
        self.files()
            .next()
            .map_or(Ok(()), |_| self.build(None, self.verifier(None, Verifier::system)?).map(drop))
    }

    /// A client configuration for a caller that runs the handshake itself. It trusts `roots`, unless the options name a
    /// CA. Reads the files.
    ///
    /// # Errors
    /// A file is unreadable or invalid.
    pub fn client_config(&self, roots: &[CertificateDer<'static>]) -> Result<ClientConfig, FetchError> {
        self.build(None, self.verifier(None, || Verifier::with_roots(roots.to_vec()))?)
    }

    /// As [`TlsOptions::client_config`], but verifies only this much, and trusts the system's CAs unless the options
    /// name one.
    ///
    /// # Errors
    /// A file is unreadable or invalid.
    pub async fn config_verifying(&self, verification: Verification) -> Result<ClientConfig, FetchError> {
        let verifier = match pem(self.ca.as_deref(), self.ca_file.as_deref())? {
            Some(pem) => Verifier::private(certificates("ca", &pem)?),
            None if verification == Verification::Key => Verifier::insecure(),
            None => {
                Verifier::load_system().await;
                Verifier::system()
            }
        };
        self.build(None, verifier.limited_to(verification))
    }

    /// Runs the handshake with `host`, offering the protocol `alpn`, and leaves the trace in [`Phase::Processing`].
    ///
    /// # Errors
    /// A file cannot be used, or the handshake fails.
    pub async fn handshake(
        &self,
        stream: TcpStream,
        host: &str,
        alpn: Option<&'static str>,
        trace: &mut Trace,
    ) -> Result<TlsStream<TcpStream>, FetchError> {
        self.handshake_after(|stream| std::future::ready(Ok(stream)), stream, host, alpn, trace).await
    }

    /// As [`TlsOptions::handshake`], for a protocol that first negotiates TLS in `prepare`. If the server refuses the
    /// handshake, further connections to the same address are prepared, to find out why.
    ///
    /// # Errors
    /// As for [`TlsOptions::handshake`], or `prepare` fails.
    pub async fn handshake_after<F: Future<Output = Result<TcpStream, FetchError>>>(
        &self,
        prepare: impl Fn(TcpStream) -> F,
        stream: TcpStream,
        host: &str,
        alpn: Option<&'static str>,
        trace: &mut Trace,
    ) -> Result<TlsStream<TcpStream>, FetchError> {
        let address = stream.peer_addr().ok();
        let stream = prepare(stream).await?;
        match self.handshake_over(stream, host, alpn, trace).await {
            Err(error) if trace.is_tls_refused => {
                Err(self.diagnose(address, host, prepare).await.unwrap_or(error))
            }
            outcome => outcome,
        }
    }

    /// The error that names the old version, cipher or group that the server at `address` needs, if it does.
    pub(crate) async fn diagnose<F: Future<Output = Result<TcpStream, FetchError>>>(
        &self,
        address: Option<SocketAddr>,
        host: &str,
        prepare: impl Fn(TcpStream) -> F,
    ) -> Option<FetchError> {
        let address = address?;
        let name = self.name(host).ok()?;
        let asking = async move {
            let stream = prepare(TcpStream::connect(address).await.ok()?).await.ok()?;
            let problem = hello::ask(stream, &name, true).await?.problem()?;
            // A server may prefer an old cipher, and have refused for another reason.
            let stream = prepare(TcpStream::connect(address).await.ok()?).await.ok()?;
            let is_compatible =
                hello::ask(stream, &name, false).await.is_some_and(|it| it.problem().is_none());
            (!is_compatible).then(|| FetchError::new(reason::TLS, problem))
        };
        tokio::time::timeout(DIAGNOSIS_WITHIN, Box::pin(asking)).await.ok()?
    }

    pub(crate) async fn handshake_over<S: Stream>(
        &self,
        stream: S,
        host: &str,
        alpn: Option<&'static str>,
        trace: &mut Trace,
    ) -> Result<TlsStream<S>, FetchError> {
        trace.enter(Phase::Tls);
        let name = self.name(host)?;

        if !self.insecure_skip_verify && self.ca.is_none() && self.ca_file.is_none() {
            Verifier::load_system().await;
        }

        let (config, verifier) = self.config(alpn)?;

        // Boxed, so that plain connections do not carry the large TLS state in their futures.
        let stream = Box::pin(TlsConnector::from(config).connect(name, stream)).await.map_err(|error| {
            trace.add_certificates(None, expired_at(&error));
            // Some servers refuse by closing the connection.
            trace.is_tls_refused = error.get_ref().and_then(|it| it.downcast_ref()).is_none_or(is_refusal);
            FetchError::io("complete the TLS handshake", &error)
        })?;
        let session = stream.get_ref().1;
        let sent = session.peer_certificates().unwrap_or_default();
        trace.add_certificates(Chain::new(sent, host, &verifier), sent.iter().filter_map(expiry).min());

        let is_latest = session.protocol_version() == Some(ProtocolVersion::TLSv1_3);
        trace.tls_version = Some(if is_latest { "TLS 1.3" } else { "TLS 1.2" });
        trace.enter(Phase::Processing);
        Ok(stream)
    }

    /// Changes when one of the files does.
    pub(crate) fn stamps(&self) -> Stamps {
        let stamp = |path: &Path| {
            std::fs::metadata(path).ok().map(|file| (file.ino(), file.len(), file.ctime(), file.ctime_nsec()))
        };
        self.files().map(stamp).collect()
    }

    fn name(&self, host: &str) -> Result<ServerName<'static>, FetchError> {
        server_name(self.server_name.as_deref().filter(|name| !name.is_empty()).unwrap_or(host))
    }

    fn config(&self, alpn: Option<&'static str>) -> Result<Shared, FetchError> {
        static CONFIGS: LazyLock<Mutex<Configs>> = LazyLock::new(Mutex::default);
        let stamps = self.stamps();
        let key = (TlsOptions { server_name: None, ..self.clone() }, alpn);
        let mut configs = CONFIGS.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, config)) = configs.get(&key).filter(|(known, _)| *known == stamps) {
            return Ok(config.clone());
        }

        let verifier = self.verifier(alpn, Verifier::system)?;
        let config = (Arc::new(self.build(alpn, verifier.clone())?), verifier);

        if configs.len() >= CONFIGS_MAX {
            configs.clear();
        }

        configs.insert(key, (stamps, config.clone()));
        Ok(config)
    }

    fn verifier(
        &self,
        alpn: Option<&'static str>,
        default: impl FnOnce() -> Arc<Verifier>,
    ) -> Result<Arc<Verifier>, FetchError> {
        Ok(match pem(self.ca.as_deref(), self.ca_file.as_deref())? {
            _ if self.insecure_skip_verify => Verifier::insecure(),
            Some(pem) if alpn == Some(POSTGRESQL_ALPN) => Verifier::private(certificates("ca", &pem)?),
            Some(pem) => Verifier::with_roots(certificates("ca", &pem)?),
            None => default(),
        })
    }

    fn build(&self, alpn: Option<&'static str>, verifier: Arc<Verifier>) -> Result<ClientConfig, FetchError> {
        let invalid =
            |error: rustls::Error| FetchError::new(reason::CONFIG, format!("invalid TLS options: {error}"));
        let builder = ClientConfig::builder_with_provider(groups::provider())
            .with_protocol_versions(&self.versions())
            .map_err(invalid)?
            .dangerous()
            .with_custom_certificate_verifier(verifier);

        let cert = pem(self.cert.as_deref(), self.cert_file.as_deref())?;
        let key = pem(self.key.as_ref().map(SecretText::expose), self.key_file.as_deref())?;
        let mut config = match cert.zip(key) {
            Some((cert, key)) => {
                let no_key =
                    |_| FetchError::new(reason::CONFIG, "`key` or `key_file` holds no PEM private key");
                let key = PrivateKeyDer::from_pem_slice(&key).map_err(no_key)?;
                let key = builder.crypto_provider().key_provider.load_private_key(key).map_err(invalid)?;
                let own = CertifiedKey::new(certificates("cert", &cert)?, key);

                // Other errors are the server's to find: rustls cannot parse the X.509 v1 certificates that
                // `openssl x509 -req` makes, but servers accept them.
                if own.keys_match() == Err(InconsistentKeys::KeyMismatch.into()) {
                    return Err(FetchError::new(
                        reason::CONFIG,
                        "the key does not match the client certificate",
                    ));
                }

                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)))
            }
            None => builder.with_no_client_auth(),
        };

        config.resumption = rustls::client::Resumption::disabled();
        config.alpn_protocols = alpn.iter().map(|name| name.as_bytes().to_vec()).collect();
        Ok(config)
    }

    fn versions(&self) -> Vec<&'static rustls::SupportedProtocolVersion> {
        let range =
            self.min_version.unwrap_or(TlsVersion::Tls12)..=self.max_version.unwrap_or(TlsVersion::Tls13);
        let all =
            [(TlsVersion::Tls13, &rustls::version::TLS13), (TlsVersion::Tls12, &rustls::version::TLS12)];
        all.into_iter().filter(|(version, _)| range.contains(version)).map(|(_, version)| version).collect()
    }
}

fn server_name(name: &str) -> Result<ServerName<'static>, FetchError> {
    ServerName::try_from(name.to_owned())
        .map_err(|_| FetchError::new(reason::CONFIG, format!("`{name}` is not a valid TLS server name")))
}

fn pem(text: Option<&str>, file: Option<&Path>) -> Result<Option<Vec<u8>>, FetchError> {
    text.map(|text| Ok(text.as_bytes().to_vec())).or_else(|| file.map(read_file)).transpose()
}

fn certificates(option: &str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, FetchError> {
    // Concatenated files have a byte order mark in the middle, which would hide the certificate after it.
    let pem: Vec<u8> = pem.split_inclusive(|byte| *byte == b'\n').flat_map(strip_bom).copied().collect();
    let found = CertificateDer::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>().unwrap_or_default();
    if found.is_empty() {
        let message = format!("`{option}` or `{option}_file` holds no valid PEM certificate");
        return Err(FetchError::new(reason::CONFIG, message));
    }
    Ok(found)
}
