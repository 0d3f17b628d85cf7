//! HTTPS with curl: it is required off loopback, and certificates are replaced without a restart.

use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::get;
use quorate_tests::programs;
use std::path::Path;
use tokio::process::Command;

/// The response headers and body, if a server trusted by `root` responds.
async fn curl(root: &Path, args: &[&str]) -> Option<String> {
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--include", "--fail", "--noproxy", "*", "--cacert"]).arg(root).args(args);
    let ended = curl.output().await.expect("package curl");
    ended.status.success().then(|| String::from_utf8_lossy(&ended.stdout).into_owned())
}

#[tokio::test]
#[ignore = "needs curl"]
async fn requires_tls_off_loopback() {
    let cluster = Cluster::start_with(programs!(), &[("QUORATE_LISTEN__HTTP", "0.0.0.0:0")]).await;
    let port = cluster.ports.http.strip_prefix("0.0.0.0:").unwrap();
    let root = cluster.dir().join("aggregator/admin/ca.crt");
    let plain = get(&format!("127.0.0.1:{port}"), "/-/ready", "").await;
    assert_eq!(
        (plain.status, &*plain.body),
        (400, "This port requires TLS: use https:// instead of http://.\n")
    );
    for version in ["--http1.1", "--http2"] {
        let answer =
            curl(&root, &[version, &format!("https://127.0.0.1:{port}/-/ready")]).await.expect(version);
        assert!(
            answer.contains("strict-transport-security: max-age=") && answer.ends_with("ready\n"),
            "{answer}"
        );
    }
}

#[tokio::test]
#[ignore = "needs curl"]
async fn reload_serves_new_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let (chain, key) = (dir.path().join("web.crt"), dir.path().join("web.key"));
    let issue = || {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        std::fs::write(&chain, made.cert.pem()).unwrap();
        std::fs::write(&key, made.signing_key.serialize_pem()).unwrap();
        std::fs::set_permissions(&key, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    };
    issue();
    let config = format!("[http]\ncertificate = {chain:?}\nkey = {key:?}\n");
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    let admin = cluster.http_token("deploy", v1::Role::Admin).await.token;
    let old = dir.path().join("old.crt");
    std::fs::copy(&chain, &old).unwrap();
    issue();
    let [ready, reload] = ["ready", "reload"].map(|path| format!("https://{}/-/{path}", cluster.ports.http));
    assert!(curl(&old, &["--request", "POST", "--oauth2-bearer", &admin, &reload]).await.is_some());
    assert!(curl(&chain, &[&ready]).await.is_some());
    assert_eq!(curl(&old, &[&ready]).await, None);
}
