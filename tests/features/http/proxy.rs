//! The HTTP listener behind real nginx, and the health checks of load balancers.

use crate::http::browser::Browser;
use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::{ask, get};
use quorate_tests::process::Process;
use quorate_tests::programs;
use quorate_tests::scraping::{free_address, until_listening};
use quorate_tests::wait::until;
use std::ffi::OsStr;
use std::path::Path;
use std::time::Duration;
use tokio::net::TcpStream;

const WEBSOCKET: &str = "proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $http_connection;";

/// Starts nginx with one location at `/quorate/`. It runs as one process, so killing it leaves no workers.
async fn nginx(cluster: &Cluster, address: &str, location: &str) -> Process {
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|kind| format!("{kind}_temp_path nginx-tmp;"));
    let config = format!(
        "daemon off; master_process off; pid nginx.pid; events {{}}
         http {{ access_log off; {} upstream backend {{ server {}; }}
                 server {{ listen {address}; location /quorate/ {{ {location} }} }} }}",
        temporary.concat(),
        cluster.ports.http
    );
    let dir = cluster.dir();
    std::fs::write(dir.join("nginx.conf"), config).unwrap();
    let args = ["-e", "stderr", "-c", "nginx.conf", "-p", dir.to_str().unwrap()].map(OsStr::new);
    let process = Process::start(dir, "nginx", Path::new("nginx"), &args);
    until_listening(address.parse().unwrap()).await;
    process
}

#[tokio::test]
#[ignore = "needs nginx and Chromium"]
async fn page_and_api_work_under_a_sub_path_behind_nginx() {
    let address = free_address().to_string();
    let config = format!("[http]\nurl = \"http://{address}/quorate\"");
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    cluster.enrol("behind-proxy", v1::MemberRole::Voter, "").await;
    let token = cluster.http_token("grafana", v1::Role::Viewer).await.token;
    let browser = Browser::start(cluster.dir()).await;
    for (location, connection) in [
        (format!("proxy_pass http://backend; {WEBSOCKET}"), "live"),
        // Strips the path, and has nginx's defaults otherwise.
        ("proxy_pass http://backend/;".to_owned(), "polling: no WebSocket connection"),
    ] {
        let nginx = nginx(&cluster, &address, &location).await;
        let answer = get(&address, "/quorate/api/v1/query?query=7", &token).await;
        assert_eq!(answer.json()["data"]["result"][1], "7", "{answer:?}");
        let link = cluster.run_client(&["web"]).await.stdout;
        browser.open(&link.trim().replace("/#link=", "/page#link=")).await;
        browser.shows("behind-proxy").await;
        assert_eq!(browser.value("document.getElementById('connection').innerText").await, connection);
        browser.open("about:blank").await;
        nginx.stop().await;
    }
    assert!(!cluster.aggregator.log().contains("refused"), "{}", cluster.aggregator.log());
}

#[tokio::test]
async fn health_checks_pass_without_a_known_host_and_are_not_logged() {
    let cluster = Cluster::start(programs!()).await;
    let address = &cluster.ports.http;
    let token = cluster.http_token("balancer", v1::Role::Viewer).await.token;
    for head in [
        "OPTIONS / HTTP/1.0",
        "OPTIONS /-/ready HTTP/1.0",
        "GET /-/ready HTTP/1.0",
        "HEAD /-/healthy HTTP/1.0",
        "GET /prometheus/-/ready HTTP/1.1\r\nHost: balancer.example",
        &format!("GET /health HTTP/1.0\r\nAuthorization: Bearer {token}"),
    ] {
        let answer = ask(address, head, "").await;
        assert!(answer.status == 200 || answer.body.contains("\"reasons\""), "{head}: {answer:?}");
    }
    for port in [&cluster.ports.grpc, &cluster.ports.enrol] {
        drop(TcpStream::connect(port).await.unwrap());
        // HAProxy resets the connection instead of closing it.
        let reset = TcpStream::connect(port).await.unwrap();
        rustix::net::sockopt::set_socket_linger(&reset, Some(Duration::ZERO)).unwrap();
    }
    until("the checks are counted", async || {
        let metrics = get(address, "/metrics", &token).await.body;
        metrics.lines().any(|line| line.contains("reason=\"closed\"") && line.ends_with(" 4"))
    })
    .await;
    assert!(!cluster.aggregator.log().contains("refused"), "{}", cluster.aggregator.log());
    assert!(get(&cluster.ports.grpc, "/", "").await.body.starts_with("This port serves gRPC over TLS."));
}
