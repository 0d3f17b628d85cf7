//! Debian's PostgreSQL and Redis exporters with real servers, scraped by an agent, the aggregator and Prometheus.

use quorate_db::testing::{PASSWORD, TestServer};
use quorate_proto::v1::MemberRole;
use quorate_tests::built_in::with_short_for;
use quorate_tests::cluster::Cluster;
use quorate_tests::dashboard::{assert_data, panels};
use quorate_tests::process::Process;
use quorate_tests::programs;
use quorate_tests::scraping::{PrometheusApi, free_address, start_agent};
use quorate_tests::servers::Server;
use quorate_tests::sink::{Sink, Turn, always};
use quorate_tests::wait::eventually;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::Path;

/// Metrics whose values do not change while the servers idle, by name and by prefix.
const CONSTANT: [&str; 4] = ["up", "pg_up", "redis_up", "scrape_samples_scraped"];
const CONSTANT_PREFIXES: [&str; 2] = ["pg_settings_", "redis_config_"];

fn start(dir: &Path, name: &str, command: &str, variables: &[(&str, &str)]) -> Process {
    let words: Vec<&OsStr> = command.split(' ').map(OsStr::new).collect();
    Process::start_with(dir, name, Path::new(words[0]), &words[1..], variables)
}

/// Each scraped series without the node's labels, with its value if that is constant.
async fn series(api: &PrometheusApi, node: &str) -> BTreeSet<String> {
    let all = api.query(&format!("{{job=~'postgres|redis',node='{node}',__name__!~'ALERTS.*'}}")).await;
    let text = |(labels, value)| {
        let mut labels: BTreeMap<String, String> = serde_json::from_value(labels).unwrap();
        labels.retain(|name, _| node.is_empty() || !["node", "cluster", "zone"].contains(&name.as_str()));
        let name = labels["__name__"].as_str();
        let is_constant =
            CONSTANT.contains(&name) || CONSTANT_PREFIXES.iter().any(|start| name.starts_with(start));
        format!("{labels:?} {:?}", is_constant.then_some(value))
    };
    all.into_iter().map(text).collect()
}

/// The configuration that all three scrapers read.
fn jobs([pg_exporter, redis_exporter, closed]: [std::net::SocketAddr; 3]) -> String {
    format!(
        r"global: {{scrape_interval: 2s, evaluation_interval: 1m}}
scrape_configs:
- job_name: postgres
  # Without its server, the exporter retries for several seconds before it reports `pg_up 0`.
  scrape_interval: 10s
  scrape_timeout: 10s
  static_configs: [{{targets: ['{pg_exporter}'], labels: {{datname: clash, release: 1.10}}}}]
  metric_relabel_configs:
  - {{source_labels: [__name__], regex: 'go_memstats_\w+', action: drop}}
  - {{source_labels: [__name__], target_label: shard, modulus: 4, action: hashmod}}
- job_name: redis
  metrics_path: /metrics
  static_configs: [{{targets: ['{redis_exporter}']}}]
  relabel_configs: [{{source_labels: [__address__], regex: '(.+):\d+', target_label: host}}]
- job_name: closed
  static_configs: [{{targets: ['{closed}']}}]
"
    )
}

#[tokio::test]
#[ignore = "needs PostgreSQL, Redis and Prometheus"]
async fn exporters_give_the_same_series_as_in_prometheus_and_their_outages_page() {
    let scratch = tempfile::tempdir().unwrap();
    let (dir, [pg_exporter, redis_exporter, closed]) = (scratch.path(), [(); 3].map(|()| free_address()));
    let (mut postgres, redis_server) = (TestServer::start(), Server::redis(dir, "").await);
    // The exporter's driver refuses the low SCRAM iteration count of the test user.
    postgres.sql(&format!("ALTER USER quorate SUPERUSER PASSWORD '{PASSWORD}'"));
    let (source, redis) = (format!("{}?sslmode=disable", postgres.url()), redis_server.address);
    let command = format!("prometheus-postgres-exporter --web.listen-address={pg_exporter}");
    let _pg_exporter = start(dir, "pg-exporter", &command, &[("DATA_SOURCE_NAME", &source)]);
    let command =
        format!("prometheus-redis-exporter -web.listen-address={redis_exporter} -redis.addr=redis://{redis}");
    let _redis_exporter = start(dir, "redis-exporter", &command, &[]);
    let prometheus = Server::prometheus(dir, &jobs([pg_exporter, redis_exporter, closed]), "").await;
    let (file, web) = (dir.join("prometheus.yml"), prometheus.address);
    let rules = with_short_for(dir, &["PostgreSQLDown", "RedisDown", "TargetDown"]);
    let (sink, section) =
        (Sink::web(None, always(Turn::status(200))).await, format!("[scrape]\nconfig_file = {file:?}\n"));
    let config = format!("{section}[rules]\ninterval = '1s'\nfiles = [{rules:?}]\n{}", sink.receiver());
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let _agent = start_agent(&cluster, &programs!().agent, "n1", &section);
    let (ours, theirs) =
        (PrometheusApi::of(&cluster).await, PrometheusApi { address: web.to_string(), token: "-".into() });
    theirs.until("pg_up + on () redis_up", &[2.0]).await;
    for node in ["n1", ""] {
        // Exporters add series during their first scrapes, so the two sides agree only once that has settled.
        eventually("the same series", async || {
            let (ours, theirs) = (series(&ours, node).await, series(&theirs, "").await);
            let different: Vec<_> = ours.symmetric_difference(&theirs).take(20).collect();
            (different.is_empty() && theirs.len() > 500)
                .then_some(())
                .ok_or_else(|| format!("{different:#?}"))
        })
        .await;
    }
    for (dashboard, instance) in [("postgresql", pg_exporter), ("redis", redis_exporter)] {
        let wanted = panels(&[dashboard], &[("$instance", instance.to_string()), ("$datname", ".*".into())]);
        assert_data(&ours.address, &ours.token, wanted).await;
    }

    prometheus.process.kill();
    postgres.stop();
    redis_server.process.kill();
    eventually("pages", async || {
        let bodies: Vec<_> = sink.received().iter().map(|page| page.json()).collect();
        let alerts =
            bodies.iter().flat_map(|body| body["alerts"].as_array().unwrap()).map(|alert| &alert["labels"]);
        let name = |labels: &serde_json::Value| {
            format!("{} {}", labels["alertname"], labels["node"]).replace('"', "")
        };
        let paged: BTreeSet<String> = alerts.map(name).filter(|name| name.contains("Down")).collect();
        let expect = ["PostgreSQLDown", "RedisDown", "TargetDown"]
            .map(|name| [format!("{name} n1"), format!("{name} null")]);
        paged.iter().eq(expect.as_flattened()).then_some(()).ok_or_else(|| format!("{paged:?}"))
    })
    .await;
}
