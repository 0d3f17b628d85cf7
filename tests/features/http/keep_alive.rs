//! Keep-alive connections, as proxies and load balancers hold them.

use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::get;
use quorate_tests::programs;
use quorate_tests::wait::WAIT_MAX;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

struct Connection(TcpStream);

impl Connection {
    /// Connects and sends one request, which must get `status`.
    async fn open(cluster: &Cluster, token: &str, status: u16) -> Connection {
        let mut connection = Connection(TcpStream::connect(&cluster.ports.http).await.unwrap());
        assert_eq!(connection.status(token).await, status);
        connection
    }

    async fn status(&mut self, token: &str) -> u16 {
        let head = format!(
            "HEAD /auth/session HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {token}\r\n\r\n"
        );
        self.0.write_all(head.as_bytes()).await.unwrap();
        let mut response = Vec::new();
        while !response.ends_with(b"\r\n\r\n") {
            let read = tokio::time::timeout(WAIT_MAX, self.0.read_buf(&mut response)).await.unwrap();
            assert_ne!(read.unwrap(), 0, "the connection was closed");
        }
        String::from_utf8_lossy(&response[9..12]).parse().unwrap()
    }

    async fn closed(mut self) {
        tokio::time::timeout(WAIT_MAX, self.0.read_to_end(&mut Vec::new())).await.expect("it closes").ok();
    }
}

async fn start(limits: &str) -> (Cluster, String) {
    let cluster = Cluster::configured(programs!(), &[], Some(&format!("[limits.http]\n{limits}"))).await;
    let token = cluster.http_token("grafana", v1::Role::Viewer).await.token;
    (cluster, token)
}

#[tokio::test]
async fn header_deadline_does_not_apply_to_idle_time() {
    let (cluster, token) = start("header_deadline_ms = 1000").await;
    let mut idle = Connection::open(&cluster, &token, 200).await;
    let mut slow = Connection::open(&cluster, &token, 200).await;
    slow.0.write_all(b"GET /metrics HTTP/1.1\r\n").await.unwrap();
    slow.closed().await;
    assert_eq!(idle.status(&token).await, 200);
}

#[tokio::test]
async fn idle_timeout_is_quiet_and_spares_streams() {
    let (cluster, token) = start("idle_timeout_ms = 500").await;
    let mut stream = crate::http::live::listen(&cluster, &token, "alerts").await;
    Connection::open(&cluster, &token, 200).await.closed().await;
    assert!(!cluster.aggregator.log().contains("refused"), "{}", cluster.aggregator.log());
    cluster.aggregator.stop().await;
    let mut events = String::new();
    stream.read_to_string(&mut events).await.ok();
    assert!(events.contains("x-accel-buffering: no") && events.contains("event: end"), "{events}");
}

#[tokio::test]
async fn one_address_serves_many_users_and_idle_connections_make_room() {
    let (cluster, token) = start("per_address_max = 2\nconnections_max = 8").await;
    let mut users = Vec::new();
    for _ in 0..4 {
        users.push(Connection::open(&cluster, &token, 200).await);
    }
    // Connections with a bad credential replace only each other.
    let mut rejected = Vec::new();
    for _ in 0..5 {
        rejected.push(Connection::open(&cluster, "qrt_wrong", 401).await);
    }
    for connection in rejected.drain(..3) {
        connection.closed().await;
    }
    for user in &mut users {
        assert_eq!(user.status(&token).await, 200);
    }
    for _ in 0..8 {
        users.push(Connection::open(&cluster, &token, 200).await);
    }
    users.remove(0).closed().await;
    assert_eq!(get(&cluster.ports.http, "/api/v1/nodes", &token).await.status, 200);
}
