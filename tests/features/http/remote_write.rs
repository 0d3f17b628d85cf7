//! Debian's Prometheus remote-writes above the concurrency limit and across an aggregator kill. Afterwards both have
//! the same samples.

use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::http::get;
use quorate_tests::programs;
use quorate_tests::servers::Server;
use quorate_tests::wait::{until, until_some};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// A proxy with a stable address and a changeable target.
pub async fn relay(target: watch::Receiver<String>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            let target = target.borrow().clone();
            tokio::spawn(async move {
                // If the target is down, closing the connection makes the sender retry.
                if let Ok(mut far) = TcpStream::connect(target).await {
                    tokio::io::copy_bidirectional(&mut near, &mut far).await.ok();
                }
            });
        }
    });
    address
}

/// Starts a Prometheus that scrapes the aggregator every second and remote-writes back, eight requests at a time.
async fn writer(dir: &Path, address: &str, [reader, writer]: [&str; 2]) -> Server {
    let auth = |token| format!("{{username: any, password: '{token}'}}");
    let (read, write) = (auth(reader), auth(writer));
    let text = format!(
        "global: {{scrape_interval: 1s, scrape_timeout: 1s}}\n\
         scrape_configs: [{{job_name: quorate, static_configs: [{{targets: ['{address}']}}], basic_auth: {read}}}]\n\
         remote_write: [{{url: 'http://{address}/prometheus/api/v1/write', basic_auth: {write}, \
         queue_config: {{min_shards: 8, max_shards: 8, batch_send_deadline: 200ms, max_backoff: 200ms}}}}]\n"
    );
    Server::prometheus(dir, &text, "").await
}

/// Every series that Prometheus wrote, by labels, with its samples in the `span_ms` before `at`.
async fn samples(address: &str, token: &str, at: f64, span_ms: u64) -> BTreeMap<String, Value> {
    let query = format!("%7Bjob=%22quorate%22,instance=~%22127.*%22%7D%5B{span_ms}ms%5D");
    let answer = get(address, &format!("/api/v1/query?query={query}&time={at}"), token).await.json();
    let result = answer["data"]["result"].as_array().unwrap_or_else(|| panic!("{answer}"));
    result.iter().map(|series| (sorted(&series["metric"]), series["values"].clone())).collect()
}

fn sorted(labels: &Value) -> String {
    let labels: BTreeMap<&String, &Value> = labels.as_object().unwrap().iter().collect();
    format!("{labels:?}")
}

/// When a query last had a value, in seconds.
async fn newest(address: &str, query: &str) -> Option<f64> {
    let answer = get(address, &format!("/api/v1/query?query={query}"), "").await.json();
    answer["data"]["result"][0]["value"][1].as_str()?.parse().ok()
}

#[tokio::test]
#[ignore = "needs Prometheus"]
async fn prometheus_remote_write_survives_kill() {
    // Two concurrent requests per token. Prometheus would drop its samples on a rejection other than 503.
    let mut cluster =
        Cluster::start_with(programs!(), &[("QUORATE_LIMITS__HTTP__PER_CALLER_MAX", "2")]).await;
    let writer = cluster.http_token("prometheus", v1::Role::Operator).await.token;
    let reader = cluster.http_token("scraper", v1::Role::Viewer).await.token;
    let token = cluster.http_token("test", v1::Role::Viewer).await.token;
    let (target, targets) = watch::channel(cluster.ports.http.clone());
    let listener = relay(targets).await;
    let prometheus = self::writer(cluster.dir(), &listener, [&reader, &writer]).await;
    let address = prometheus.address.to_string();
    let is_up = "timestamp(up==1)";
    // It is unknown when Prometheus starts writing its scrapes.
    let first = until_some("it arrives", async || {
        let now = newest(&address, is_up).await?;
        let found = samples(&cluster.ports.http, &token, now, 60_000).await;
        found.values().filter_map(|samples| samples[0][0].as_f64()).min_by(f64::total_cmp)
    })
    .await;

    until("it is sent away for a while", async || {
        let text = get(&cluster.ports.http, "/metrics", &token).await.body;
        let count = text.split("quorate_refusals_total{reason=\"caller\"} ").nth(1);
        count.is_some_and(|count| !count.starts_with('0'))
    })
    .await;
    cluster.aggregator.kill();
    let missed = until_some("it is missed", async || newest(&address, "timestamp(up==0)").await).await;
    cluster = cluster.revive_aggregator().await;
    target.send_replace(cluster.ports.http.clone());
    let at = until_some("it is back", async || newest(&address, is_up).await.filter(|at| *at > missed)).await;

    let span_ms = ((at - first) * 1000.0).round() as u64 + 1;
    let expect = samples(&address, "", at, span_ms).await;
    assert!(expect.len() > 50, "{expect:?}");
    until("both have the same", async || samples(&cluster.ports.http, &token, at, span_ms).await == expect)
        .await;
}
