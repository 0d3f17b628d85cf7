//! Authentication, authorisation and request limits of the HTTP listener.

use crate::http::live::listen;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_proto::v1;
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::http::{ask, get, post};
use quorate_tests::programs;
use quorate_tests::wait::{eventually, require};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[tokio::test]
async fn only_probes_skip_authentication() {
    let cluster = Cluster::start(programs!()).await;
    let address = &cluster.ports.http;
    for (path, status, body) in [("/-/healthy", 200, "healthy"), ("/-/ready", 200, "ready")] {
        let answer = ask(address, &format!("GET {path} HTTP/1.0\r\nHost: {address}"), "").await;
        assert_eq!((answer.status, answer.body.trim().to_lowercase().as_str()), (status, body), "{answer:?}");
    }
    for path in ["/", "/metrics", "/api/v1/query?query=1", "/api/openapi.json", "/nothing", "/ws"] {
        let answer = ask(address, &format!("GET {path} HTTP/1.0\r\nHost: {address}"), "").await;
        assert_eq!(answer.status, 401, "{path}: {answer:?}");
        assert_eq!(answer.json()["status"], "error");
        assert!(answer.header("www-authenticate").is_some_and(|it| it.starts_with("Bearer")), "{answer:?}");
        assert!(answer.header("x-content-type-options").is_some_and(|it| it == "nosniff"), "{answer:?}");
    }
    let answer = get(address, "/metrics", "qrt_nobody-knows-this").await;
    assert_eq!(answer.status, 401);
    // An unauthenticated body holds only a login link, so a longer one is rejected unread.
    let head = format!("POST /auth/session HTTP/1.0\r\nHost: {address}\r\nContent-Length: 8192");
    let answer = ask(address, &head, "").await;
    assert_eq!(answer.status, 413, "{answer:?}");
}

#[tokio::test]
async fn health_without_a_token_is_a_bare_status() {
    let cluster = Cluster::start(programs!()).await;
    let address = &cluster.ports.http;
    for (line, body) in
        [("GET /health", r#"{"status":"healthy"}"#), ("GET /ready", "ready\n"), ("HEAD /health", "")]
    {
        let head = format!("{line} HTTP/1.0\r\nHost: balancer.example");
        let answer = eventually(line, async || require(ask(address, &head, "").await, |it| it.status == 200));
        assert_eq!(answer.await.body, body);
    }
    for path in ["/health", "/ready"] {
        assert_eq!(get(address, path, "qrt_unknown").await.status, 401, "{path}");
    }
    for line in ["GET /status", "GET /api/v1/system/health", "POST /health"] {
        assert_eq!(
            ask(address, &format!("{line} HTTP/1.0\r\nHost: {address}"), "").await.status,
            401,
            "{line}"
        );
    }
}

#[tokio::test]
async fn token_grants_its_role_until_revoked() {
    let cluster = Cluster::start(programs!()).await;
    let address = &cluster.ports.http;
    let viewer = cluster.http_token("grafana", v1::Role::Viewer).await;
    assert_eq!(get(address, "/api/v1/query?query=1", &viewer.token).await.status, 200);
    let collect = ("application/json", "{}");
    let answer = post(address, "/api/v1/metrics/collect", &viewer.token, collect).await;
    assert_eq!((answer.status, &answer.json()["errorType"]), (403, &"forbidden".into()), "{answer:?}");
    let operator = cluster.http_token("script", v1::Role::Operator).await;
    let answer = post(address, "/api/v1/metrics/collect", &operator.token, collect).await;
    assert_ne!(answer.status, 403, "{answer:?}");
    assert_eq!(get(address, "/api/v1/audit", &operator.token).await.status, 403);

    let listed = cluster.admin_service().list_tokens(v1::ListTokensRequest {}).await.unwrap().into_inner();
    let mine = listed.tokens.iter().find(|token| token.token_id == viewer.token_id).unwrap();
    assert_eq!((mine.subject.as_str(), mine.kind.as_str()), ("grafana", "http"));

    // A stream ends with its token, too.
    let mut stream = listen(&cluster, &viewer.token, "cluster_health").await;
    let request = v1::RevokeTokenRequest { token_id: viewer.token_id.clone() };
    cluster.admin_service().revoke_token(request).await.unwrap();
    let begin = now();
    let mut rest = Vec::new();
    tokio::time::timeout(Duration::from_secs(5), stream.read_to_end(&mut rest)).await.expect("it ends").ok();
    assert!(now().since(begin) < Duration::from_secs(5));
    let rest = String::from_utf8_lossy(&rest);
    assert!(rest.contains("event: end\ndata: the token was revoked at "), "it says why: {rest}");
    assert_eq!(get(address, "/api/v1/query?query=1", &viewer.token).await.status, 401);
}

#[tokio::test]
async fn rejects_cross_origin_requests() {
    let cluster = Cluster::start(programs!()).await;
    let address = &cluster.ports.http;
    let viewer = cluster.http_token("grafana", v1::Role::Viewer).await.token;
    let basic = STANDARD.encode(format!("anybody:{viewer}"));
    let head = |lines: &str| format!("GET /metrics HTTP/1.0\r\n{lines}");
    let host = format!("Host: {address}");
    for (lines, status) in [
        (format!("{host}\r\nAuthorization: Basic {basic}"), 200),
        (format!("{host}\r\nAuthorization: Basic {basic}\r\nOrigin: http://{address}"), 401),
        (format!("{host}\r\nAuthorization: Basic {basic}\r\nSec-Fetch-Site: same-origin"), 401),
        (format!("{host}\r\nAuthorization: Bearer {viewer}\r\nOrigin: http://evil.example"), 403),
        (format!("Host: evil.example\r\nAuthorization: Bearer {viewer}"), 421),
        (format!("{host}\r\nAuthorization: Bearer {viewer}\r\nAuthorization: Bearer {viewer}"), 401),
        (format!("{host}\r\nAuthorization: Digest {viewer}"), 401),
    ] {
        let answer = ask(address, &head(&lines), "").await;
        assert_eq!(answer.status, status, "{lines}: {answer:?}");
        let is_reported = answer.body.contains("Authorization: Bearer");
        assert!(is_reported || !lines.contains("Sec-Fetch-Site"), "what to do instead: {answer:?}");
    }
}

#[tokio::test]
async fn rejects_oversized_and_slow_requests() {
    let cluster =
        Cluster::start_with(programs!(), &[("QUORATE_LIMITS__HTTP__HEADER_DEADLINE_MS", "1000")]).await;
    let address = &cluster.ports.http;
    let viewer = cluster.http_token("grafana", v1::Role::Viewer).await.token;
    let head = format!(
        "GET /metrics HTTP/1.0\r\nHost: {address}\r\nAuthorization: Bearer {viewer}\r\nX-Large: {}",
        "x".repeat(1 << 20)
    );
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(head.as_bytes()).await.ok();
    let mut output = Vec::new();
    stream.read_to_end(&mut output).await.ok();
    assert!(
        output.is_empty() || output.starts_with(b"HTTP/1.0 431") || output.starts_with(b"HTTP/1.1 431"),
        "{output:?}"
    );

    let form = ("application/x-www-form-urlencoded", "x".repeat(64 << 20));
    let head = format!(
        "POST /api/v1/query HTTP/1.0\r\nHost: {address}\r\nAuthorization: Bearer {viewer}\r\nContent-Type: {}\r\nContent-Length: {}",
        form.0,
        form.1.len()
    );
    let answer = ask(address, &head, "").await;
    assert_eq!(answer.status, 413, "{answer:?}");

    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(b"GET /metrics HTTP/1.1\r\n").await.unwrap();
    let mut output = Vec::new();
    let ended = tokio::time::timeout(Duration::from_secs(5), stream.read_to_end(&mut output)).await;
    assert!(ended.is_ok(), "a head that never ends is waited for");
}

#[tokio::test]
async fn viewer_post_to_get_route_reports_wrong_method() {
    let cluster = Cluster::start(programs!()).await;
    let (address, token) = (&cluster.ports.http, cluster.http_token("grafana", v1::Role::Viewer).await.token);
    for path in ["label/job/values", "metadata", "targets", "rules", "alertmanagers", "status/buildinfo"] {
        for path in [format!("/api/v1/{path}"), format!("/prometheus/api/v1/{path}")] {
            let posted = post(address, &path, &token, ("application/x-www-form-urlencoded", "")).await;
            assert_eq!((posted.status, get(address, &path, &token).await.status), (405, 200), "{path}");
        }
    }
}

#[tokio::test]
async fn overload_response_has_retry_after() {
    let cluster = Cluster::start_with(programs!(), &[("QUORATE_LIMITS__HTTP__PER_CALLER_MAX", "1")]).await;
    let greedy = cluster.http_token("greedy", v1::Role::Viewer).await.token;
    let other = cluster.http_token("other", v1::Role::Viewer).await.token;
    let _stream = listen(&cluster, &greedy, "alerts").await;
    let answer = get(&cluster.ports.http, "/status", &greedy).await;
    assert_eq!((answer.status, answer.header("retry-after")), (429, Some("1")), "{answer:?}");
    assert_eq!(get(&cluster.ports.http, "/status", &other).await.status, 200);
}
