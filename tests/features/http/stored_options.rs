//! Stored receivers and checks use the options of the file's, and keep their secrets through an edit.

use quorate_proto::v1::Role;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::request;
use quorate_tests::programs;
use quorate_tests::sink::{Identity, Received, Sink, Turn, always};
use serde_json::json;

const EGRESS: &str = "[notify.egress]\nallow = ['127.0.0.1']";
/// `ann:p@ss`.
const BASIC: &str = "Basic YW5uOnBAc3M=";

async fn refusal(cluster: &Cluster, words: &str) -> String {
    let ended = cluster.run_client(&words.split(' ').collect::<Vec<_>>()).await;
    assert_eq!(ended.code, Some(1), "{words}: {}", ended.stdout);
    ended.stderr
}

async fn test_page(cluster: &Cluster, sink: &Sink) -> Received {
    cluster.cli("receivers test own").await;
    sink.received().into_iter().rfind(|it| it.body.contains("QuorateTest")).unwrap()
}

#[tokio::test]
async fn receiver_uses_a_proxy_a_login_headers_and_a_template() {
    let server = Sink::web(None, always(Turn::status(200))).await;
    let proxy = Sink::web(None, always(Turn::status(200))).await;
    let cluster = Cluster::configured(programs!(), &[], Some(EGRESS)).await;
    let plain = r#"timeout=9s pages_per_minute_max=5 template.body={"name":"{{.CommonLabels.alertname}}"}"#;
    let secret = format!(
        "url=http://ann:p%40ss@{}/hook proxy_url=http://bo:sesame@{} http_config.http_headers.X-Key.secrets=sesame",
        server.address, proxy.address
    );
    cluster.cli(&format!("receivers add own webhook {plain} {secret}")).await;
    cluster.cli(&format!("receivers add own webhook {plain} send_resolved=false --replace")).await;

    let cluster = cluster.restart_aggregator().await;
    let page = test_page(&cluster, &proxy).await;
    assert!(page.head.starts_with(&format!("POST http://{}/hook", server.address)), "{page:?}");
    assert_eq!(page.header("authorization"), Some(BASIC));
    assert_eq!(page.header("proxy-authorization"), Some("Basic Ym86c2VzYW1l"));
    assert_eq!(page.header("x-key"), Some("sesame"));
    assert_eq!(page.json(), json!({"name": "QuorateTest"}));
    assert!(server.received().is_empty());

    let moved =
        refusal(&cluster, &format!("receivers add own webhook proxy_url={} --replace", server.address)).await;
    assert!(
        moved.contains("`http_config.proxy_url` has changed") && moved.contains("`url` again"),
        "{moved}"
    );

    let listed = cluster.cli("receivers stored").await;
    assert!(
        listed.contains("pages_per_minute_max = 5") && listed.contains("proxy_url = <secret>"),
        "{listed}"
    );
    let shown = listed + &moved + &cluster.cli("audit -o json").await + &cluster.aggregator.log();
    assert!(!shown.contains("sesame") && !shown.contains("p%40ss") && !shown.contains("p@ss"), "{shown}");
}

#[tokio::test]
async fn alertmanager_receiver_trusts_its_own_ca() {
    let dir = tempfile::tempdir().unwrap();
    let identity = Identity::new(dir.path());
    let server = Sink::web(Some(&identity), always(Turn::status(200))).await;
    let cluster = Cluster::configured(programs!(), &[], Some(EGRESS)).await;
    let add = format!("receivers add own alertmanager url=https://{}/ --replace", server.address);

    cluster.cli(&format!("{add} token=sesame")).await;
    assert!(refusal(&cluster, "receivers test own").await.contains("TLS handshake failed"));

    let trusting = format!("{add} --from-file http_config.tls_config.ca={}", identity.ca_file.display());
    let certificate = format!("--from-file http_config.tls_config.cert={}", identity.ca_file.display());
    let bad_key = refusal(&cluster, &format!("{add} {certificate} http_config.tls_config.key=sesame")).await;
    assert!(bad_key.contains("`key` holds no PEM private key"), "{bad_key}");
    assert!(refusal(&cluster, &trusting).await.contains("enter `token` again"));
    cluster.cli(&format!("{trusting} token=sesame")).await;
    let page = test_page(&cluster, &server).await;
    assert!(page.head.starts_with("POST /api/v2/alerts"), "{page:?}");
    assert_eq!(page.header("authorization"), Some("Bearer sesame"));
}

#[tokio::test]
async fn redis_receiver_gets_no_access_from_redis_url() {
    let server = Sink::web(None, always(Turn::Reset)).await;
    let url = format!("redis://:sesame@{}", server.address);
    let cluster = Cluster::configured(programs!(), &[("REDIS_URL", &url)], Some("")).await;

    let add = format!("receivers add own redis host=127.0.0.1 port={}", server.address.port());
    assert!(refusal(&cluster, &add).await.contains("notify.egress.allow"));
}

#[tokio::test]
async fn check_keeps_its_secrets_until_its_destination_changes() {
    let server = Sink::web(None, always(Turn::status(200))).await;
    let cluster = Cluster::start(programs!()).await;
    let token = cluster.http_token("deploy", Role::Operator).await.token;
    let url = format!("http://ann:p%40ss@{}/?token=sesame", server.address);
    let until_run_with = async |method: &str| {
        let is_new = |it: &Received| it.head.starts_with(method);
        let run = server.until(|all| all.iter().any(is_new)).await.into_iter().find(is_new).unwrap();
        assert!(run.head.contains(" /?token=sesame"), "{run:?}");
        assert_eq!(run.header("authorization"), Some(BASIC));
        assert_eq!(run.header("x-api-key"), Some("sesame"));
    };
    cluster.cli(&format!("services add shop {url} --interval 1s --set http.headers.X-Api-Key=sesame")).await;

    cluster.cli("services edit shop --set http.method=POST").await;
    until_run_with("POST").await;

    let listed = request(&cluster.ports.http, &token, "GET /api/v1/checks", "").await;
    let mut definition = listed.json()["data"][0]["definition"].take();
    definition["http"]["method"] = json!("PUT");
    let saved =
        request(&cluster.ports.http, &token, "PUT /api/v1/checks/shop", &definition.to_string()).await;
    assert_eq!(saved.status, 200, "{saved:?}");
    until_run_with("PUT").await;

    let other = format!("http://{}/other", server.address);
    let moved = refusal(&cluster, &format!("services edit shop {other}")).await;
    assert!(
        moved.contains("`url` has changed: enter `http.headers.X-Api-Key` and `url_credentials`"),
        "{moved}"
    );
    let shown = listed.body + &saved.body + &moved + &cluster.cli("audit -o json").await;
    assert!(!shown.contains("sesame") && !shown.contains("p%40ss"), "{shown}");

    cluster
        .cli(&format!("services edit shop {other} --unset url_credentials --set http.headers.X-Api-Key=new"))
        .await;
    let replaced = cluster.run_client(&["services", "add", "shop", &other, "--replace"]).await;
    assert!(replaced.stderr.contains("no longer has http.headers.X-Api-Key:"), "{}", replaced.stderr);
}
