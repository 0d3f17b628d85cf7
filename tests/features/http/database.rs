//! The aggregator reports the loss of its database.

use quorate_db::testing::TestServer;
use quorate_proto::v1::Role;
use quorate_tests::chaos::{Admission, Chaos, Flow, Way, Weather};
use quorate_tests::cluster::Cluster;
use quorate_tests::wait::{WAIT_MAX, eventually, require};
use quorate_tests::{http, programs};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn health_and_the_topic_show_a_lost_database() {
    let server = TestServer::start();
    let proxy = Chaos::start(format!("127.0.0.1:{}", server.port()), 1).await.unwrap();
    let url = TestServer::url_at(proxy.address.rsplit(':').next().unwrap().parse().unwrap());
    let cluster = Cluster::start_with(programs!(), &[("DATABASE_URL", &url)]).await;
    let token = cluster.http_token("probe", Role::Viewer).await.token;
    let mut topic = tokio::net::TcpStream::connect(&cluster.ports.http).await.unwrap();
    let upgrade = format!(
        "GET /ws?topics=persistence_failure HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {token}\r\n\
         Connection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
         Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
    );
    topic.write_all(upgrade.as_bytes()).await.unwrap();

    let cut = Weather {
        admission: Admission::Swallow,
        ..Weather::both(Way { flow: Flow::Swallow, ..Way::default() })
    };
    for (weather, status, message) in
        [(cut, 503, "PostgreSQL cannot be written"), (Weather::default(), 200, "PostgreSQL has recovered")]
    {
        proxy.set(weather);
        eventually("the health", async || {
            let health = http::get(&cluster.ports.http, "/health", &token).await;
            require((health.status, health.body), |(found, body)| {
                *found == status && body.contains("PostgreSQL") == (status == 503)
            })
        })
        .await;
        let bare = http::ask(&cluster.ports.http, "GET /health HTTP/1.0", "").await;
        let word = if status == 200 { "healthy" } else { "unhealthy" };
        assert_eq!((bare.status, bare.json()), (status, serde_json::json!({"status": word})));
        let mut received = Vec::new();
        while !String::from_utf8_lossy(&received).contains(message) {
            let read = tokio::time::timeout(WAIT_MAX, topic.read_buf(&mut received)).await;
            assert_ne!(read.expect(message).unwrap(), 0, "{message}");
        }
    }
    let metrics = http::get(&cluster.ports.http, "/metrics", &token).await.body;
    assert!(
        metrics.contains(r#"quorate_database_queries_total{database="postgresql",result="ok"}"#),
        "{metrics}"
    );
}
