//! libpq's TLS modes. The files are read for each connection, so renewed ones need no reload.

use super::error::Failure;
use super::parameters::{Parameters, invalid};
use super::transport::{Encryption, Transport};
use aws_lc_rs::digest;
use quorate_fetch::{TlsOptions, TlsVersion, Verification};
use rustls::pki_types::ServerName;
use std::net::IpAddr;
use std::sync::{Arc, Once};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use x509_parser::signature_algorithm::SignatureAlgorithm;

const MODES: [(&str, Mode); 6] = [
    ("disable", Mode::Disable),
    ("allow", Mode::Allow),
    ("prefer", Mode::Prefer),
    ("require", Mode::Require),
    ("verify-ca", Mode::VerifyCa),
    ("verify-full", Mode::VerifyFull),
];
const VERSIONS: [(&str, TlsVersion); 4] = [
    ("TLSv1", TlsVersion::Tls10),
    ("TLSv1.1", TlsVersion::Tls11),
    ("TLSv1.2", TlsVersion::Tls12),
    ("TLSv1.3", TlsVersion::Tls13),
];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd)]
enum Mode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

pub(super) struct TlsConfig {
    mode: Mode,
    options: TlsOptions,
    sends_name: bool,
}

impl TlsConfig {
    pub(super) fn parse(parameters: &Parameters) -> Result<TlsConfig, String> {
        let is_system = parameters.get("sslrootcert") == Some("system");
        let default = if is_system { Mode::VerifyFull } else { Mode::Prefer };
        let mode = parameters.choice("sslmode", &MODES)?.unwrap_or(default);
        if is_system && mode != Mode::VerifyFull {
            return Err(invalid("sslmode", "use `verify-full` with `sslrootcert=system`"));
        }

        let mut options = TlsOptions {
            min_version: parameters.choice("ssl_min_protocol_version", &VERSIONS)?,
            max_version: parameters.choice("ssl_max_protocol_version", &VERSIONS[2..])?,
            ..TlsOptions::default()
        };
        if options.validate().is_err() {
            return Err(invalid("ssl_max_protocol_version", "it is below `ssl_min_protocol_version`"));
        }

        // The variables may hold the PEM text itself.
        let source = |name: &str| {
            let value = parameters.get(name);
            let is_text = |value: &&str| value.trim_start().starts_with("-----BEGIN");
            (value.filter(is_text).map(str::to_owned), value.filter(|value| !is_text(value)).map(Into::into))
        };
        if !is_system {
            (options.ca, options.ca_file) = source("sslrootcert");
        }

        if parameters.get("sslcertmode") != Some("disable") {
            (options.cert, options.cert_file) = source("sslcert");
            let (key, key_file) = source("sslkey");
            options.key = key.map(Into::into);
            options.key_file = key_file;
        }

        let sends_name = parameters.choice("sslsni", &[("0", false), ("1", true)])?.unwrap_or(true);
        Ok(TlsConfig { mode, options, sends_name })
    }

    /// The first attempt, and the one to make if the server refuses it.
    pub(super) fn attempts(&self) -> (Encryption, Option<Encryption>) {
        match self.mode {
            Mode::Disable => (Encryption::Off, None),
            Mode::Allow => (Encryption::Off, Some(Encryption::Required)),
            Mode::Prefer => (Encryption::IfOffered, Some(Encryption::Off)),
            Mode::Require | Mode::VerifyCa | Mode::VerifyFull => (Encryption::Required, None),
        }
    }

    pub(super) async fn handshake(
        &self,
        stream: TcpStream,
        host: &str,
        ip: IpAddr,
    ) -> Result<Transport, Failure> {
        let options = self.usable_options()?;
        let verification = match (self.mode, options.ca.is_some() || options.ca_file.is_some()) {
            // Anyone can get a certificate from the system's CAs for some name.
            (Mode::VerifyFull, _) | (Mode::VerifyCa, false) => Verification::Name,
            (_, true) => Verification::Chain,
            (_, false) => Verification::Key,
        };
        let mut config = options.config_verifying(verification).await?;
        config.enable_sni = self.sends_name;

        let name = ServerName::try_from(host.to_owned()).unwrap_or_else(|_| ip.into());
        let stream = Box::pin(TlsConnector::from(Arc::new(config)).connect(name, stream)).await;
        let stream = stream
            .map_err(|error| Failure::Tls(Failure::io("complete the TLS handshake", &error).to_string()))?;
        let certificate = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first().cloned());
        Ok(Transport { stream: Box::new(stream), certificate })
    }

    fn usable_options(&self) -> Result<TlsOptions, Failure> {
        let mut options = self.options.clone();
        let is_missing =
            |file: &mut std::path::PathBuf| self.mode <= Mode::Require && file.metadata().is_err();
        if let Some(file) = options.ca_file.take_if(is_missing) {
            static WARNING: Once = Once::new();
            let file = file.display();
            let effect = "PostgreSQL's certificate is not verified";
            WARNING
                .call_once(|| tracing::warn!(class = "failure", %file, effect, "`sslrootcert` is missing"));
        }

        let has_certificate = options.cert.is_some() || options.cert_file.is_some();
        if has_certificate && options.key.is_none() && options.key_file.is_none() {
            return Err(Failure::Tls("`sslcert` needs `sslkey`".to_owned()));
        }
        Ok(options)
    }
}

/// The channel binding `tls-server-end-point` of RFC 5929. `None` if the certificate's signature has no hash function.
pub(super) fn server_end_point(certificate: &[u8]) -> Option<Vec<u8>> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let id = match SignatureAlgorithm::try_from(&parsed.signature_algorithm) {
        Ok(SignatureAlgorithm::RSASSA_PSS(parameters)) => parameters.hash_algorithm_oid().to_id_string(),
        _ => parsed.signature_algorithm.algorithm.to_id_string(),
    };

    // Each line has RSA, ECDSA and the bare hash function. SHA-256 replaces SHA-1.
    let algorithm = match id.as_str() {
        "1.2.840.113549.1.1.5" | "1.2.840.10045.4.1" | "1.3.14.3.2.26" => &digest::SHA256,
        "1.2.840.113549.1.1.11" | "1.2.840.10045.4.3.2" | "2.16.840.1.101.3.4.2.1" => &digest::SHA256,
        "1.2.840.113549.1.1.12" | "1.2.840.10045.4.3.3" | "2.16.840.1.101.3.4.2.2" => &digest::SHA384,
        "1.2.840.113549.1.1.13" | "1.2.840.10045.4.3.4" | "2.16.840.1.101.3.4.2.3" => &digest::SHA512,
        _ => return None,
    };
    Some(digest::digest(algorithm, certificate).as_ref().to_vec())
}
