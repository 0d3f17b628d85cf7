//! Unsupported TLS and invalid certificates.

use crate::hostile::forge::{Leaf, Stolen, client};
use crate::hostile::raw::{self, Raw, from, plain, rest};
use crate::hostile::siege::Siege;
use crate::hostile::weak_crypto;
use quorate_proto::v1::MemberRole;
use quorate_tests::credentials::Files;
use quorate_tests::wait::until_some;
use rcgen::ExtendedKeyUsagePurpose;
use rustls::ClientConfig;
use rustls::client::Resumption;
use std::ffi::OsStr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const HEALTH: &str = "/quorate.v1.ClusterService/GetHealth";
const NOBODY: &str = "certificate has no single valid spiffe id";

/// The alert that rejects a handshake. In TLS 1.3 it arrives after the client has finished.
async fn alert(siege: &Siege, last: u8, config: &Arc<ClientConfig>) -> String {
    let mut stream = match raw::tls(from(last), siege.grpc(), config).await {
        Ok(stream) => stream,
        Err(error) => return error.to_string(),
    };
    match tokio::time::timeout(raw::PATIENCE, stream.read(&mut [0])).await.expect("an answer") {
        Ok(0) => "closed".to_owned(),
        Ok(_) => "let in".to_owned(),
        Err(error) => error.to_string(),
    }
}

/// The status of a call with a certificate that TLS accepts.
async fn answer(siege: &Siege, last: u8, config: &Arc<ClientConfig>) -> (i32, String) {
    let mut raw = Raw::open(from(last), siege.grpc(), config).await.unwrap();
    raw.call(1, HEALTH, b"").await.status()
}

/// A ClientHello as it was written before TLS 1.3.
fn client_hello(version: [u8; 2]) -> Vec<u8> {
    let groups = [0, 10, 0, 4, 0, 2, 0, 23];
    let signatures = [0, 13, 0, 4, 0, 2, 4, 3];
    let extensions = [&[0, 16][..], &groups, &signatures].concat();
    let hello = [&version[..], &[7; 32], &[0], &[0, 2, 0xc0, 0x2b], &[1, 0], &extensions].concat();
    let length = u16::try_from(hello.len()).unwrap().to_be_bytes();
    let handshake = [&[1, 0][..], &length, &hello].concat();
    let length = u16::try_from(handshake.len()).unwrap().to_be_bytes();
    [&[0x16, 3, 1][..], &length, &handshake].concat()
}

async fn plaintext_client(siege: &Siege) {
    let before = siege.refused("not_tls").await;
    let mut stream = plain(from(1), siege.grpc()).await.unwrap();
    stream.write_all(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    let (_, after) = rest(&mut stream).await;
    assert!(after <= Duration::from_secs(10), "{after:?}");
    siege.until_refused("not_tls", before).await;
    siege.until_logged(r#"not a TLS client (first bytes \"GET / HT\")"#).await;
}

/// Only TLS 1.3 is supported; no option enables older versions.
async fn old_tls_versions(siege: &Siege) {
    for version in [[3, 3], [3, 1]] {
        let mut stream = plain(from(2), siege.grpc()).await.unwrap();
        stream.write_all(&client_hello(version)).await.unwrap();
        let (bytes, _) = rest(&mut stream).await;
        // A fatal alert: protocol_version.
        assert_eq!((bytes.first(), &bytes[5..]), (Some(&21), &[2, 70][..]), "{version:?}");
    }
}

/// The enrolment port serves only enrolment; other services are unknown there for every caller.
async fn missing_certificate(siege: &Siege, stolen: &Stolen) {
    let text = alert(siege, 3, &stolen.anonymous()).await;
    assert!(text.contains("CertificateRequired"), "{text}");
    let mut raw = Raw::open(from(3), siege.enrol(), &stolen.anonymous()).await.unwrap();
    assert_eq!(raw.call(1, HEALTH, b"").await.status().0, 12);
    assert_eq!(raw.call(3, "/quorate.v1.EnrolmentService/Enrol", b"").await.status().0, 3, "it is served");
}

/// A foreign CA with the same name is detected by its signature.
async fn foreign_cas(siege: &Siege, stolen: &Stolen) {
    let before = siege.refused("tls").await;
    let uri = "spiffe://quorate/agent/honest-0";
    let text = alert(siege, 4, &stolen.self_signed(uri)).await;
    assert!(text.contains("UnknownCA"), "foreign CA: {text}");
    let text = alert(siege, 5, &stolen.namesake(uri)).await;
    assert!(text.contains("DecryptError") || text.contains("UnknownCA"), "impostor CA: {text}");
    siege.until_refused("tls", before + 1).await;
}

async fn bad_validity_and_key_usage(siege: &Siege, stolen: &Stolen) {
    let uri = "spiffe://quorate/agent/honest-0";
    let expired = stolen.client(Leaf { not_before: -7200, not_after: -3600, ..Leaf::of(uri) });
    let text = alert(siege, 6, &expired).await;
    assert!(text.contains("CertificateExpired"), "expired: {text}");
    // TLS has no more specific alert.
    let early = stolen.client(Leaf { not_before: 3600, ..Leaf::of(uri) });
    let text = alert(siege, 7, &early).await;
    assert!(text.contains("BadCertificate") || text.contains("CertificateExpired"), "not yet valid: {text}");
    let server = stolen.client(Leaf { purpose: ExtendedKeyUsagePurpose::ServerAuth, ..Leaf::of(uri) });
    let text = alert(siege, 8, &server).await;
    assert!(
        text.contains("BadCertificate") || text.contains("UnsupportedCertificate"),
        "wrong key usage: {text}"
    );
    for part in ["certificate expired:", "certificate not valid yet:", "extended key usage"] {
        siege.until_logged(part).await;
    }
}

/// An agent whose certificate is not yet valid by the clock that both programs share suspects clock skew, and `doctor`
/// reports the difference.
async fn agent_reports_clock_skew(siege: &Siege, stolen: &Stolen) {
    let cluster = &siege.cluster;
    cluster.enrol("early", MemberRole::Observer, "").await;
    let Files { cert, key, .. } = cluster.node_files("early");
    let leaf = Leaf { not_before: 3600, not_after: 7200, ..Leaf::of("spiffe://quorate/agent/early") };
    let (chain_pem, key_pem) = stolen.sign_pem(&leaf);
    std::fs::write(cert, chain_pem).unwrap();
    std::fs::write(key, key_pem).unwrap();
    let agent = cluster.start_agent("early");
    let doubt =
        async || agent.log().lines().find(|line| line.contains("possible clock skew")).map(str::to_owned);
    let line = until_some("a warning of clock skew", doubt).await;
    for part in [
        "this node's certificate was rejected as outside its validity period: valid from 20",
        " until 20",
        ", local time 20",
    ] {
        assert!(line.contains(part), "{line}");
    }
    drop(agent);
    let dir = cluster.agent_dir("early");
    let args = [OsStr::new("doctor"), OsStr::new("--json"), OsStr::new("--dir"), dir.as_os_str()];
    let ended = cluster.run_agent("doctor-early", &args).await;
    for part in ["is not valid before 20", "check the clocks of both machines", " the aggregator, within "] {
        assert!(ended.stdout.contains(part), "{part}: {}", ended.stdout);
    }
}

async fn invalid_names(siege: &Siege, stolen: &Stolen) {
    let long = format!("spiffe://quorate/agent/{}", "a".repeat(4096));
    let cases: [&[&str]; 9] = [
        &[],
        &["spiffe://quorate/agent/honest-0", "spiffe://quorate/agent/honest-1"],
        &["spiffe://elsewhere/agent/honest-0"],
        &["spiffe://quorate/agent/../operator/x"],
        &["spiffe://quorate/agent/honest%2D0"],
        &["spiffe://quorate/AGENT/honest-0"],
        &["spiffe://quorate/agent/honest-0/"],
        &[&long],
        &["https://quorate/agent/honest-0"],
    ];
    for uris in cases {
        let uris: Vec<String> = uris.iter().map(|uri| (*uri).to_owned()).collect();
        let shown = format!("{uris:?}");
        let config = stolen.client(Leaf { uris, ..Leaf::of("") });
        assert_eq!(answer(siege, 9, &config).await, (16, NOBODY.to_owned()), "{shown}");
    }
}

async fn non_text_names(siege: &Siege, stolen: &Stolen) {
    for name in [&b"spiffe://quorate/agent/honest-0\0"[..], b"spiffe://quorate/agent/\xff\xfe"] {
        // A sequence of one name, which is a URI.
        let length = u8::try_from(name.len()).unwrap();
        let raw_names = Some([&[0x30, length + 2, 0x86, length][..], name].concat());
        let config = stolen.client(Leaf { raw_names, ..Leaf::of("") });
        assert_eq!(answer(siege, 10, &config).await, (16, NOBODY.to_owned()), "{name:?}");
    }
}

/// No session tickets, because resumption would skip certificate validation.
async fn no_session_resumption(siege: &Siege) {
    let mut config = (*siege.admin()).clone();
    config.resumption = Resumption::in_memory_sessions(8);
    let config = Arc::new(config);
    for round in 0..2 {
        let mut raw = Raw::open(from(11), siege.grpc(), &config).await.unwrap();
        assert_eq!(raw.call(1, HEALTH, b"").await.status().0, 0, "all that could be a ticket has come");
        assert_eq!(raw.handshake(), rustls::HandshakeKind::Full, "round {round}");
    }
}

/// Duplicate certificates in a chain are harmless and ignored.
async fn bad_chains(siege: &Siege, stolen: &Stolen) {
    let text = alert(siege, 12, &stolen.deep(10)).await;
    assert!(text.starts_with("received fatal alert"), "ten deep: {text}");
    let files = siege.node("chained").await;
    let own = quorate_common::tls::Credential::load(&files.cert, &files.key).unwrap();
    let chain = |copies: usize| {
        let mut chain = own.chain.clone();
        chain.extend(std::iter::repeat_n(stolen.intermediate().clone(), copies));
        stolen.showing(chain, own.key.clone_key())
    };
    let refused = (7, format!("role agent may not call {HEALTH}: it requires the viewer role"));
    assert_eq!(answer(siege, 12, &chain(4)).await, refused, "duplicates");
    let text = alert(siege, 12, &chain(400)).await;
    assert_ne!(text, "let in", "64 KiB and more");
}

/// The CA issues only P-256 certificates. Another key type that it signed anyway is rejected because the registry has a
/// different key. Operator-issued certificates may use any type that TLS allows.
async fn other_key_types(siege: &Siege, stolen: &Stolen) {
    for algorithm in [&rcgen::PKCS_ECDSA_P521_SHA512, &rcgen::PKCS_ED25519, &rcgen::PKCS_RSA_SHA256] {
        let config = stolen.client(Leaf { algorithm, ..Leaf::of("spiffe://quorate/agent/honest-0") });
        let expect = (16, "node honest-0 was enrolled again with another key, or a restore brought back its old one; to use this key's host, enrol it with --replace".to_owned());
        assert_eq!(answer(siege, 13, &config).await, expect, "{algorithm:?}");
    }
    // A leaf with the registry's key and generation is valid, regardless of who created it.
    let files = Files::below(&siege.cluster.dir().join("nodes/honest-0"), "honest-0");
    assert_eq!(answer(siege, 13, &stolen.client(Leaf::like(&files))).await.0, 7);
    assert_eq!(answer(siege, 13, &client(&files)).await.0, 7);
    let (code, text) =
        answer(siege, 13, &stolen.client(Leaf { generation: None, ..Leaf::like(&files) })).await;
    assert_eq!(code, 16, "without its generation: {text}");
}

#[tokio::test]
#[ignore = "needs OpenSSL"]
async fn rejects_bad_tls_and_certificates() {
    let siege = Siege::begin(50, &[]).await;
    let stolen = Stolen::of(&siege);
    plaintext_client(&siege).await;
    old_tls_versions(&siege).await;
    missing_certificate(&siege, &stolen).await;
    foreign_cas(&siege, &stolen).await;
    bad_validity_and_key_usage(&siege, &stolen).await;
    agent_reports_clock_skew(&siege, &stolen).await;
    invalid_names(&siege, &stolen).await;
    non_text_names(&siege, &stolen).await;
    no_session_resumption(&siege).await;
    bad_chains(&siege, &stolen).await;
    other_key_types(&siege, &stolen).await;
    weak_crypto::weak_signatures_and_keys(&siege).await;
    siege.end("certificates").await;
}
