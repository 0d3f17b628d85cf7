//! What a server's certificates say about their validity. Those that no path to a trusted CA needs do not count.

use super::legacy::parse;
use super::{Verifier, expiry};
use rustls::pki_types::{CertificateDer, UnixTime};
use std::cell::Cell;
use webpki::{EndEntityCert, KeyUsage, VerifiedPath};
use x509_parser::certificate::Validity;
use x509_parser::extensions::GeneralName;
use x509_parser::x509::X509Name;

/// The attributes of a name, by the last number of their ID, in the order in which Go prints them.
const ATTRIBUTES: [(u8, &str); 9] = [
    (5, "SERIALNUMBER"),
    (3, "CN"),
    (11, "OU"),
    (10, "O"),
    (17, "POSTALCODE"),
    (9, "STREET"),
    (7, "L"),
    (8, "ST"),
    (6, "C"),
];
const CHAIN_LENGTH_MAX: usize = 16;

/// The certificate chain of one server.
#[derive(Clone, Debug)]
pub struct Chain {
    leaf: CertificateDer<'static>,
    host: String,
    not_before: i64,
    expiry: i64,
    is_verified: bool,
}

impl Chain {
    /// The chain of a handshake that `verifier` has accepted.
    pub(crate) fn new(sent: &[CertificateDer<'static>], host: &str, verifier: &Verifier) -> Option<Chain> {
        let (leaf, others) = sent.split_first()?;
        let is_verified = verifier.verification.is_some();
        let expiry = match verifier.listed.contains(leaf) {
            true => expiry(leaf),
            false => verified_expiry(leaf, others, verifier).or_else(|| named_expiry(leaf, others)),
        };
        let not_before = named_start(leaf, if is_verified { &[] } else { others }).unwrap_or_default();
        Some(Chain { leaf: leaf.clone(), host: host.to_owned(), not_before, expiry: expiry?, is_verified })
    }

    /// The server.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// When it becomes valid, in Unix seconds. The issuers in a verified chain are valid already, and do not count.
    pub fn not_before(&self) -> i64 {
        self.not_before
    }

    /// When its first certificate expires, in Unix seconds.
    pub fn expiry(&self) -> i64 {
        self.expiry
    }

    /// Whether it leads to a trusted CA.
    pub fn is_verified(&self) -> bool {
        self.is_verified
    }

    /// The DNS names in the server's own certificate.
    pub fn dns_names(&self) -> Vec<String> {
        let Some(leaf) = parse(&self.leaf) else { return Vec::new() };
        let alternatives = leaf.subject_alternative_name().ok().flatten();
        let names = alternatives.iter().flat_map(|it| &it.value.general_names);
        let names =
            names.filter_map(|name| if let GeneralName::DNSName(name) = name { Some(*name) } else { None });
        names.map(String::from).collect()
    }

    /// The server's own certificate, as the labels of blackbox_exporter's `probe_ssl_last_chain_info`.
    pub fn labels(&self) -> Vec<(&'static str, String)> {
        let Some(leaf) = parse(&self.leaf) else { return Vec::new() };
        let serial = leaf.raw_serial();
        vec![
            ("fingerprint_sha256", hex(&quorate_common::tls::sha256(&self.leaf))),
            ("subject", distinguished(leaf.subject())),
            ("issuer", distinguished(leaf.issuer())),
            ("subjectalternative", self.dns_names().join(",")),
            ("serialnumber", hex(serial.strip_prefix(&[0]).unwrap_or(serial))),
        ]
    }
}

/// The end of the longest-lived path to a trusted CA, including that CA.
fn verified_expiry(
    leaf: &CertificateDer<'_>,
    others: &[CertificateDer<'_>],
    verifier: &Verifier,
) -> Option<i64> {
    let roots = &verifier.roots;
    let latest = Cell::new(None);
    let record = |path: &VerifiedPath<'_>| {
        let mut anchors = roots.store.roots.iter().zip(&roots.expiries);
        let root = anchors.find(|(anchor, _)| std::ptr::eq(*anchor, path.anchor())).and_then(|(_, end)| *end);
        let between = path.intermediate_certificates().filter_map(|certificate| expiry(&certificate.der()));
        latest.set(latest.get().max(between.chain(root).chain(expiry(leaf)).min()));
        // Refusing the path continues the search, within webpki's limits.
        Err(webpki::Error::UnknownIssuer)
    };

    let parsed = EndEntityCert::try_from(leaf).ok()?;
    let anchors = &roots.store.roots;
    let algorithms = verifier.algorithms.all;
    let usage = KeyUsage::server_auth();
    parsed.verify_for_usage(algorithms, anchors, others, UnixTime::now(), usage, None, Some(&record)).ok();
    latest.get()
}

fn named_expiry(leaf: &CertificateDer<'_>, others: &[CertificateDer<'_>]) -> Option<i64> {
    named_minimum(leaf, others, |validity| validity.not_after.timestamp())
}

fn named_start(leaf: &CertificateDer<'_>, others: &[CertificateDer<'_>]) -> Option<i64> {
    Some(-named_minimum(leaf, others, |validity| -validity.not_before.timestamp())?)
}

/// Without a verified path, follows the names of the issuers among the certificates that were sent. Takes the issuer
/// with the highest `score` at each step, and returns the lowest score on that path.
fn named_minimum(
    leaf: &CertificateDer<'_>,
    others: &[CertificateDer<'_>],
    score: fn(&Validity) -> i64,
) -> Option<i64> {
    let leaf = parse(leaf)?;
    let others: Vec<_> = others.iter().filter_map(parse).collect();
    let path = std::iter::successors(Some(&leaf), |last| {
        let issuers = others.iter().filter(|other| other.subject().as_raw() == last.issuer().as_raw());
        let is_root = last.subject().as_raw() == last.issuer().as_raw();
        if is_root { None } else { issuers.max_by_key(|issuer| score(issuer.validity())) }
    });
    path.take(CHAIN_LENGTH_MAX).map(|certificate| score(certificate.validity())).min()
}

fn distinguished(name: &X509Name<'_>) -> String {
    let part = |(id, key): (u8, &str)| {
        let values = name.iter_attributes().filter(|it| it.attr_type().as_bytes() == [85, 4, id]);
        let escaped = values.filter_map(|it| it.as_str().ok()).map(|value| {
            let marked =
                value.chars().flat_map(|it| ",+\"\\<>;".contains(it).then_some('\\').into_iter().chain([it]));
            format!("{key}={}", marked.collect::<String>())
        });
        escaped.collect::<Vec<_>>().join("+")
    };
    ATTRIBUTES.into_iter().map(part).filter(|part| !part.is_empty()).collect::<Vec<_>>().join(",")
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
