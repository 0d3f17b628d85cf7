//! Which certificates decide the expiry: the verified chain of every hop.

use crate::runner::{report, start};
use crate::tls::{Ca, acceptor, params};
use crate::{check, outcome, read_request, run, serve};
use quorate_probe::Job;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};
use rustls::pki_types::CertificateDer;
use tokio::io::AsyncWriteExt;

fn authority(name: &str, year: i32) -> CertificateParams {
    let mut params = params(year);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    params.distinguished_name.push(DnType::OrganizationName, "Shop, Inc.");
    params
}

fn root(name: &str, year: i32) -> Ca {
    CertifiedIssuer::self_signed(authority(name, year), KeyPair::generate().unwrap()).unwrap()
}

fn seconds(year: i32) -> i64 {
    date_time_ymd(year, 1, 1).unix_timestamp()
}

/// The URL of a server whose certificate expires in `year`, and which redirects unless `to` is empty.
async fn site(issuer: &Ca, year: i32, others: &[&CertificateDer<'static>], to: &str) -> String {
    let acceptor = acceptor(issuer, year, others);
    let status = if to.is_empty() { "200 OK".to_owned() } else { format!("302 Found\r\nLocation: {to}") };
    let address = serve(move |stream| {
        let (accepting, response) = (acceptor.accept(stream), format!("HTTP/1.1 {status}\r\n\r\n"));
        async move {
            let mut stream = accepting.await?;
            read_request(&mut stream).await?;
            stream.write_all(response.as_bytes()).await.and(stream.shutdown().await)
        }
    });
    format!("https://{}/", address.await)
}

#[tokio::test]
async fn the_earliest_expiry_of_all_hops_counts() {
    let ca = root("Root", 2200);
    let trust = format!("tls.ca = {:?}", ca.pem());
    for years in [[2090, 2100, 2110], [2110, 2090, 2100], [2110, 2100, 2090]] {
        let mut url = String::new();
        for year in years {
            url = site(&ca, year, &[], &url).await;
        }
        assert_eq!(run(&url, &trust).await.cert_expiry, Some(seconds(2090)), "{years:?}");
    }
    let failing =
        run(&site(&ca, 2090, &[], &site(&root("Other", 2200), 2100, &[], "").await).await, &trust).await;
    assert_eq!((&*failing.reason, failing.cert_expiry), ("tls_untrusted", Some(seconds(2090))));
}

#[tokio::test]
async fn only_the_certificates_of_the_best_verified_chain_count() {
    let (ca, old) = (root("Root", 2150), root("Old", 2200));
    let middle =
        CertifiedIssuer::signed_by(authority("Middle", 2140), KeyPair::generate().unwrap(), &ca).unwrap();
    let cross = |year| authority("Root", year).signed_by(ca.key(), &old).unwrap().der().clone();
    let shorter = authority("Middle", 2080).signed_by(middle.key(), &ca).unwrap().der().clone();
    let (expired, unrelated) = (cross(2020), root("Unrelated", 2020));
    for (leaf, others, trusted, expect) in [
        (2100, vec![middle.der(), &expired], ca.pem(), 2100),
        (2100, vec![unrelated.der(), &shorter, middle.der()], ca.pem(), 2100),
        (2100, vec![&shorter], ca.pem(), 2080),
        (2100, vec![middle.der(), &cross(2070)], old.pem(), 2070),
        (2100, vec![middle.der(), &cross(2070)], old.pem() + &ca.pem(), 2100),
        (2160, vec![middle.der()], ca.pem(), 2140),
    ] {
        let options = format!("tls.ca = {trusted:?}\ncert_validity_min = '7d'");
        let report = run(&site(&middle, leaf, &others, "").await, &options).await;
        assert_eq!((&*report.reason, report.cert_expiry), ("", Some(seconds(expect))), "{report:?}");
    }
    let outliving = run(&site(&ca, 2160, &[], "").await, &format!("tls.ca = {:?}", ca.pem())).await;
    assert_eq!(outliving.cert_expiry, Some(seconds(2150)), "the CA expires first");
    let url = site(&middle, 2100, &[middle.der(), unrelated.der()], "").await;
    assert_eq!(outcome(&url, "tls.insecure_skip_verify = true\ncert_validity_min = '7d'").await, "UP");

    let (mut runner, mut view, samples) = start();
    runner.set([Job::new(check(&url, &format!("tls.ca = {:?}", ca.pem())))]);
    report(&mut view, &Job::local_report_id("api", 0), 1).await;
    let find = |name: &str| samples.all().into_iter().find(|(series, _)| series.starts_with(name)).unwrap();
    assert_eq!(find("probe_ssl_earliest_cert_expiry{").1, seconds(2020) as f64);
    assert_eq!(find("probe_ssl_last_chain_expiry_timestamp_seconds{").1, seconds(2100) as f64);
    let (info, _) = find("probe_ssl_last_chain_info{fingerprint_sha256=");
    assert!(
        info.contains("issuer=\"CN=Middle,O=Shop\\") && info.contains("subjectalternative=\"shop\""),
        "{info}"
    );
}
