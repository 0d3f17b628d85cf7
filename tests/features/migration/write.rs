//! Remote write from a pair of Debian's Prometheus, and the long URLs that Grafana sends.

use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::connection::Connection;
use quorate_tests::http::get;
use quorate_tests::programs;
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::servers::Server;
use quorate_tests::wait::eventually;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// One constant series, and one that is replaced at nearly every evaluation.
const RULES: &str = r#"groups: [{name: g, rules: [
  {record: queue_depth, expr: vector(7)},
  {record: batch, expr: 'count_values("id", floor(vector(time() * 10)))'}]}]"#;

async fn start_replica(cluster: &Cluster, token: &str, replica: &str) -> Server {
    let (dir, address) = (cluster.dir().join(replica), &cluster.ports.http);
    let config = format!(
        "global: {{evaluation_interval: 100ms, external_labels: {{__replica__: {replica}}}}}\n\
         rule_files: [rules.yml]\n\
         remote_write: [{{url: 'http://{address}/api/v1/write', authorization: {{credentials: '{token}'}}, \
         queue_config: {{max_shards: 1, batch_send_deadline: 100ms}}}}]\n"
    );
    std::fs::create_dir(&dir).unwrap();
    std::fs::write(dir.join("rules.yml"), RULES).unwrap();
    Server::prometheus(&dir, &config, "").await
}

#[tokio::test]
#[ignore = "needs Prometheus"]
async fn ha_pair_with_churn_fits_a_quota_for_its_active_series() {
    // Three series per replica, since a new `batch` arrives before the marker of the old one, and room for a retry.
    let cluster =
        Cluster::start_with(programs!(), &[("QUORATE_LIMITS__HTTP__SERIES_PER_TOKEN_MAX", "10")]).await;
    let token = cluster.http_token("prometheus", v1::Role::Operator).await.token;
    let _replicas = [start_replica(&cluster, &token, "a").await, start_replica(&cluster, &token, "b").await];
    let api = PrometheusApi::of(&cluster).await;
    api.until("sum(queue_depth)", &[14.0]).await;
    api.until("sum(max without (__replica__) (queue_depth))", &[7.0]).await;
    api.until("count by (__replica__) (last_over_time(batch[5m])) > bool 10", &[1.0, 1.0]).await;
    let metrics = get(&api.address, "/metrics", &api.token).await.body;
    let refused = r#"quorate_refused_samples_total{reason="series_limit",writer="rw:prometheus"}"#;
    assert!(metrics.contains(&format!("{refused} 0\n")), "{metrics}");
}

#[tokio::test]
async fn large_urls_and_bursts_of_queries_are_answered() {
    let cluster = Cluster::start(programs!()).await;
    cluster.enrol("n1", v1::MemberRole::Voter, "").await;
    let api = PrometheusApi::of(&cluster).await;
    let known = async || api.get("label/node/values").await[0].as_str().map(drop).ok_or_else(String::new);
    eventually("a series of n1", known).await;
    let mut connection = Connection::open(api.address.parse().unwrap(), &api.token).unwrap();
    for bytes in [200_000, 10, 30_000, 70_000] {
        for (node, expect) in [("n1", r#"["n1"]"#), ("n2", "[]")] {
            let query = format!("unused={}&match[]=%7Bnode=%22{node}%22%7D", "x".repeat(bytes));
            let (status, body) = connection.get(&format!("/api/v1/label/node/values?{query}")).unwrap();
            let body = String::from_utf8(body).unwrap();
            assert!(status == 200 && body.contains(expect), "{bytes}: {status} {body}");
        }
    }
    let (status, _) = connection.get(&format!("/api/v1/nodes?cluster={}", "x".repeat(70_000))).unwrap();
    assert_eq!(status, 414, "a filter must not be ignored");

    // Each request is in flight until its last byte arrives.
    let PrometheusApi { address, token } = &api;
    let begun = format!(
        "POST /api/v1/query HTTP/1.1\r\nHost: {address}\r\nAuthorization: Bearer {token}\r\nExpect: 100-continue\r\n\
         Content-Type: application/x-www-form-urlencoded\r\nContent-Length: 7\r\nConnection: close\r\n\r\n"
    );
    let mut streams = Vec::new();
    for _ in 0..150 {
        let (mut stream, mut line) =
            (BufReader::new(TcpStream::connect(address).await.unwrap()), String::new());
        stream.write_all(begun.as_bytes()).await.unwrap();
        stream.read_line(&mut line).await.unwrap();
        assert_eq!(line, "HTTP/1.1 100 Continue\r\n");
        streams.push(stream);
    }
    for mut stream in streams {
        let mut answer = String::new();
        stream.write_all(b"query=1").await.unwrap();
        stream.read_to_string(&mut answer).await.unwrap();
        assert!(answer.contains("HTTP/1.1 200 OK"), "{answer}");
    }
}
