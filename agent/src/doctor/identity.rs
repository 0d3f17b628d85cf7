//! Checks the validity periods of the node's certificate and trusted roots.

use super::ENROL;
use crate::enrol;
use quorate_common::error::chain;
use quorate_common::model::time::WallTime;
use quorate_common::terminal::finding::Finding;
use quorate_common::tls::{self, Credential, TlsError, Validity};
use rustls::ClientConfig;
use std::path::Path;
use std::sync::Arc;

/// Advice for an expiring node certificate.
const RENEWED: &str =
    "a running agent renews it automatically, up to 30 days after expiry: check its log for the cause";
/// Advice for an expiring root.
const ROLLED: &str = "run `quorate-aggregator ca roll` on the aggregator host";

/// The identity files in the state directory.
pub(crate) struct Identity {
    certificate: Result<Vec<Validity>, String>,
    roots: Result<Vec<Validity>, String>,
    /// The TLS configuration, or why it could not be built.
    pub tls: Result<Arc<ClientConfig>, String>,
}

impl Identity {
    /// Reads the files written at enrolment.
    pub(crate) fn load(state_dir: &Path) -> Identity {
        let paths = enrol::paths(state_dir);
        let credential = Credential::load(&paths.chain, &paths.key);
        let roots = tls::load_certificates(&paths.roots);
        let describe = |error: &TlsError| chain(error);
        Identity {
            certificate: credential.as_ref().map(|own| dates(&own.chain)).map_err(describe),
            roots: roots.as_ref().map(|roots| dates(roots)).map_err(describe),
            tls: credential
                .and_then(|own| tls::client_config(&roots?, Some(own)))
                .map(Arc::new)
                .map_err(|error| chain(&error)),
        }
    }

    /// One finding for the certificate and one for each root.
    pub(crate) fn findings(&self, now: WallTime) -> Vec<Finding> {
        let of = |(name, advice): (&str, &str), found: &Result<Vec<Validity>, String>, most| match found {
            Ok(all) => all.iter().take(most).map(|one| one.finding(name, advice, now)).collect(),
            Err(error) => vec![Finding::failed(name, error).advise(ENROL)],
        };
        // Check only the leaf: the rest of the chain belongs to the CA.
        let mut findings = of(("certificate", RENEWED), &self.certificate, 1);
        findings.extend(of(("root", ROLLED), &self.roots, usize::MAX));
        findings
    }
}

fn dates(certificates: &[rustls::pki_types::CertificateDer<'_>]) -> Vec<Validity> {
    certificates.iter().filter_map(|one| tls::validity(one).ok()).collect()
}
