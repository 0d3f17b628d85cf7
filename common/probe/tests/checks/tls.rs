//! Certificates: trust, names, expiry and client authentication.

use crate::{outcome, read_request, run, serve};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, date_time_ymd};
use rustls::pki_types::CertificateDer;
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::AsyncWriteExt;
use tokio_rustls::TlsAcceptor;

pub(crate) type Ca = CertifiedIssuer<'static, KeyPair>;

pub(crate) fn params(year: i32) -> CertificateParams {
    let mut params = CertificateParams::new(["127.0.0.1".to_owned(), "shop".to_owned()]).unwrap();
    params.not_after = date_time_ymd(year, 1, 1);
    params
}

pub(crate) fn ca() -> Ca {
    let mut params = params(2200);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(rcgen::DnType::CommonName, "CA");
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// Sends a certificate that expires in `year`, and the others after it.
pub(crate) fn acceptor(issuer: &Ca, year: i32, others: &[&CertificateDer<'static>]) -> TlsAcceptor {
    acceptor_for(&params(year), issuer, others)
}

pub(crate) fn acceptor_for(
    leaf: &CertificateParams,
    issuer: &Ca,
    others: &[&CertificateDer<'static>],
) -> TlsAcceptor {
    let key = KeyPair::generate().unwrap();
    let leaf = leaf.signed_by(&key, issuer).unwrap();
    let chain = [leaf.der()].iter().chain(others).map(|certificate| (*certificate).clone()).collect();
    let builder = ServerConfig::builder_with_provider(quorate_common::tls::provider());
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    Arc::new(builder.with_single_cert(chain, key.serialize_der().try_into().unwrap()).unwrap()).into()
}

/// Serves a certificate that expires in `year`, or else the CA's own. It closes without `close_notify`.
async fn server(ca: &Ca, year: Option<i32>, wants_client: bool) -> SocketAddr {
    let key = KeyPair::generate().unwrap();
    let (certificate, key) = match year {
        Some(year) => (params(year).signed_by(&key, ca).unwrap().der().clone(), key.serialize_der()),
        None => (ca.der().clone(), ca.key().serialize_der()),
    };
    let (provider, mut roots) = (quorate_common::tls::provider(), RootCertStore::empty());
    roots.add(ca.der().clone()).unwrap();
    let clients = match wants_client {
        true => WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone()).build().unwrap(),
        false => WebPkiClientVerifier::no_client_auth(),
    };
    let builder =
        ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let config = builder
        .with_client_cert_verifier(clients)
        .with_single_cert(vec![certificate], key.try_into().unwrap());
    let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
    serve(move |stream| {
        let accepting = acceptor.accept(stream);
        async move {
            let mut stream = accepting.await?;
            read_request(&mut stream).await?;
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\nok").await?;
            stream.flush().await
        }
    })
    .await
}

#[tokio::test]
async fn certificate_problems_have_their_own_reasons() {
    let (ca, other) = (ca(), ca());
    let trust = format!("tls.ca = {:?}", ca.pem());
    let [valid, expired, own] = [
        server(&ca, Some(2100), false).await,
        server(&ca, Some(2020), false).await,
        server(&ca, None, false).await,
    ];
    for (address, options, expect) in [
        (valid, trust.clone(), ""),
        (valid, format!("{trust}\ntls.max_version = 'TLS12'\ncert_validity_min = '30d'"), ""),
        (valid, String::new(), "tls_untrusted"),
        (valid, format!("tls.ca = {:?}", other.pem()), "tls_untrusted"),
        (valid, format!("{trust}\ntls.server_name = 'bank'"), "tls_hostname"),
        (valid, format!("{trust}\ncert_validity_min = '36500d'"), "tls_expiring"),
        (expired, trust.clone(), "tls_expired"),
        (expired, "tls.insecure_skip_verify = true".to_owned(), ""),
        (own, trust.clone(), ""),
        (own, format!("{trust}\ntls.server_name = 'bank'"), "tls_hostname"),
        (own, String::new(), "tls_untrusted"),
    ] {
        for scheme in ["https", "tls"] {
            let report = run(&format!("{scheme}://{address}"), &options).await;
            assert_eq!(report.reason, expect, "{options}: {report:?}");
        }
    }
    assert_eq!(run(&format!("https://{valid}"), &trust).await.cert_expiry, Some(4_102_444_800));
    let report = run(&format!("https://{expired}"), &trust).await;
    assert_eq!(report.message, "the certificate expired on 2020-01-01 00:00 UTC");
    assert_eq!(report.cert_expiry, Some(1_577_836_800));
    let as_bank = run(&format!("https://{valid}"), &format!("{trust}\nhttp.headers.Host = 'bank:443'")).await;
    assert_eq!(as_bank.reason, "tls_hostname");
}

#[tokio::test]
async fn an_unverified_chain_must_be_valid_already() {
    let (ca, current, mut early) = (ca(), params(2100), params(2250));
    early.not_before = date_time_ymd(2099, 1, 1);
    let mut reissued = early.clone();
    reissued.distinguished_name.push(rcgen::DnType::CommonName, "CA");
    let reissued = reissued.self_signed(ca.key()).unwrap();
    let refusal = "a certificate in the server's chain is not valid before 2099-01-01T00:00:00.000Z";
    for (leaf, others, expect) in [
        (&early, vec![], refusal),
        (&current, vec![reissued.der()], refusal),
        (&current, vec![reissued.der(), ca.der()], ""),
    ] {
        let acceptor = acceptor_for(leaf, &ca, &others);
        let address = serve(move |stream| {
            let accepting = acceptor.accept(stream);
            async move { accepting.await?.shutdown().await }
        })
        .await;
        let (url, unverified) = (format!("tls://{address}"), "tls.insecure_skip_verify = true");
        assert_eq!(outcome(&url, unverified).await, "UP");
        assert_eq!(run(&url, &format!("{unverified}\ncert_validity_min = '1s'")).await.message, expect);
    }
}

#[tokio::test]
async fn an_unverified_certificate_must_cover_the_name_across_renewals() {
    for year in [2100, 2101] {
        let url = format!("https://{}", server(&ca(), Some(year), false).await);
        let options = "tls.insecure_skip_verify = true\nhttp.follow_redirects = false\ncert_name";
        assert_eq!(outcome(&url, &format!("{options} = 'shop'")).await, "UP");
        let report = run(&url, &format!("{options} = 'bank'")).await;
        assert_eq!(report.reason, "tls_hostname");
        assert_eq!(report.message, "`cert_name` is bank, but the certificate is for shop");
    }
}

#[tokio::test]
async fn presents_a_client_certificate_and_rereads_changed_files() {
    let (ca, other, key, dir) = (ca(), ca(), KeyPair::generate().unwrap(), tempfile::tempdir().unwrap());
    let url = format!("https://{}", server(&ca, Some(2100), true).await);
    let write = |name: &str, pem: String| {
        std::fs::write(dir.path().join(name), pem).unwrap();
        format!("tls.{name}_file = {:?}\n", dir.path().join(name))
    };
    let identity =
        write("cert", params(2100).signed_by(&key, &ca).unwrap().pem()) + &write("key", key.serialize_pem());
    let trust = write("ca", other.pem());
    assert_eq!(run(&url, &format!("{trust}{identity}")).await.reason, "tls_untrusted");
    write("ca", other.pem() + &ca.pem());
    assert_eq!(outcome(&url, &format!("{trust}{identity}")).await, "UP");
    assert!(outcome(&url, &trust).await.starts_with("DOWN "));
}
