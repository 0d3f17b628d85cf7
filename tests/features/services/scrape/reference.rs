//! Timestamps, unusual text and native histograms give the same results as in Debian's Prometheus.

use super::until_target;
use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1::{MemberRole, Role};
use quorate_tests::cluster::Cluster;
use quorate_tests::exporter::{Exporter, Reply};
use quorate_tests::programs;
use quorate_tests::scraping::{PrometheusApi, start_agent};
use quorate_tests::servers::Server;
use rustix::process::Signal;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

const PROTOBUF: &str =
    "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited";

/// In phase 2, two series have left.
fn text(now_ms: i64, phase: u64) -> String {
    let [old, first, second, third] = [600, 30, 20, 10].map(|seconds| now_ms - seconds * 1_000);
    let leaving = if phase == 1 { format!("plain 1\nlingers 6 {third}\n") } else { String::new() };
    format!(
        "phase {phase}\n#TYPE odd Gauge\nodd{{a=\"1\" b=\"x\ny\"}} 7\nids{{__id=\"1\"}} 1\nids{{__id=\"2\"}} 2\n\
         federated{{job=\"other\",instance=\"\"}} 8 {third}\nold 4 {old}\n\
         history 1 {first}\nhistory 2 {second}\nhistory 3 {third}\nhistory 9 {first}\n{leaving}\0\0"
    )
}

/// `wait_seconds` at schema 3, with 10 observations in (1, 1.09] and 90 in (2, 2.18].
fn native_histogram() -> Vec<u8> {
    let field = |number: u8, content: &[u8]| [&[number << 3 | 2, content.len() as u8], content].concat();
    let histogram = [
        [&[0x08, 100, 0x11][..], &200_f64.to_le_bytes(), &[0x28, 6]].concat(),
        field(12, &[0x08, 2, 0x10, 1]),
        field(12, &[0x08, 14, 0x10, 1]),
        field(13, &[20, 0xa0, 1]),
    ];
    let family =
        [field(1, b"wait_seconds"), vec![0x18, 4], field(4, &field(7, &histogram.concat()))].concat();
    [vec![family.len() as u8], family].concat()
}

fn jobs(exporter: &Exporter, native: &str) -> String {
    let targets = format!("static_configs: [{{targets: ['{}']}}]", exporter.address);
    format!(
        "global: {{scrape_interval: 1s}}\nscrape_configs:\n\
         - {{job_name: text, honor_labels: true, {targets}}}\n\
         - {{job_name: ignored, honor_timestamps: false, {targets}}}\n\
         - {{job_name: native, metrics_path: /native, {targets}, {native}}}\n"
    )
}

async fn target(now_ms: i64, phase: Arc<AtomicU64>) -> Exporter {
    Exporter::start(move |path, head| match path {
        "/native" if head.contains("vnd.google.protobuf") => Reply::Typed(PROTOBUF, native_histogram()),
        "/native" => Reply::Body("wait_seconds_bucket{le=\"+Inf\"} 100\nwait_seconds_count 100\n".into()),
        _ => Reply::Body(text(now_ms, phase.load(SeqCst))),
    })
    .await
}

#[tokio::test]
#[ignore = "needs Prometheus"]
async fn timestamps_unusual_text_and_native_histograms_match_prometheus() {
    let (now_ms, phase) = (SystemClock.now().wall.as_millis(), Arc::new(AtomicU64::new(1)));
    let exporter = target(now_ms, phase.clone()).await;
    let cluster = Cluster::configured(programs!(), &[], Some("")).await;
    let (dir, token) = (cluster.dir(), cluster.http_token("prometheus", Role::Operator).await.token);
    let remote_write = format!(
        "remote_write: [{{url: 'http://{}/api/v1/write', bearer_token: '{token}', send_native_histograms: true, \
         queue_config: {{batch_send_deadline: 200ms}}, write_relabel_configs: [{{source_labels: [__name__], \
         regex: wait_seconds, action: keep}}, {{target_label: job, replacement: written}}]}}]",
        cluster.ports.http
    );
    let config = jobs(&exporter, "") + &remote_write;
    let prometheus = Server::prometheus(dir, &config, "--enable-feature=native-histograms").await;
    let (own, mock) = (prometheus.address, exporter.address);
    let more = format!(
        "- {{job_name: classic, metrics_path: /native, static_configs: [{{targets: ['{mock}']}}]}}\n\
         - {{job_name: go, scrape_interval: 1m, scrape_protocols: [PrometheusProto], static_configs: [{{targets: ['{own}']}}]}}\n\
         - {{job_name: unused, bearer_token_file: lost-token, file_sd_configs: [{{files: [lost.json]}}]}}\n"
    );
    std::fs::write(dir.join("jobs.yml"), jobs(&exporter, "scrape_native_histograms: true") + &more).unwrap();
    let section = format!("[scrape]\nconfig_file = {:?}\n", dir.join("jobs.yml"));
    cluster.configure(&section);
    cluster.aggregator.signal(Signal::HUP);
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let agent = start_agent(&cluster, &programs!().agent, "n1", &section);
    let (ours, theirs) =
        (PrometheusApi::of(&cluster).await, PrometheusApi { address: own.to_string(), token: "-".into() });
    let scrapers = [(&theirs, "node=''"), (&ours, "node=''"), (&ours, "node='n1'")];
    let check = async |count: usize, query: &str, value: f64| {
        for (api, node) in &scrapers[..count] {
            api.until(&query.replace('@', &format!("job='text',{node}")), &[value]).await;
        }
    };
    check(3, "plain{@} + lingers{@}", 7.0).await;
    phase.store(2, SeqCst);
    check(3, "phase{@} + on () absent(plain{@})", 3.0).await;
    check(3, "lingers{@} + on () absent(old{@})", 7.0).await;
    check(3, "history{@} * count_over_time(lingers{@}[5m])", 3.0).await;
    check(3, "odd{@,a='1',b='x\\ny'} + on () sum(ids{@})", 10.0).await;
    // Only an agent cannot keep the times.
    check(2, "sum_over_time(history{@}[5m]) + sum_over_time(old{@}[15m])", 10.0).await;
    check(2, "timestamp(history{@})", (now_ms - 10_000) as f64 / 1e3).await;
    theirs.until("old{job='ignored'} + on () federated{job='other',instance=''}", &[12.0]).await;
    ours.until("sum(old{job='ignored'}) + sum(federated{job='other',instance=''})", &[16.0]).await;
    ours.until(&format!("federated{{job='other',instance='{mock}',node='n1'}}"), &[8.0]).await;
    until_target(&ours, "text", "up", "dropped a sample of old{").await;

    theirs.until("round(histogram_quantile(0.5, wait_seconds), 0.5)", &[2.0]).await;
    for selector in ["job='written'", "job='native',node=''", "job='native',node='n1'"] {
        ours.until(&format!("wait_seconds_sum{{{selector}}} / wait_seconds_count"), &[2.0]).await;
        let median = format!("round(histogram_quantile(0.5, wait_seconds_bucket{{{selector}}}) * 100)");
        ours.until(&median, &[237.0]).await;
    }
    until_target(&ours, "classic", "up", "set `scrape_native_histograms: true`").await;
    let kinds = "prometheus_ready|go_gc_duration_seconds|prometheus_tsdb_compaction_duration_seconds_bucket";
    ours.until(&format!("count(count by (__name__) ({{__name__=~'{kinds}',job='go'}}))"), &[3.0]).await;

    let file = dir.join("n1.toml");
    let checked =
        cluster.run_agent("check", &["check-config".as_ref(), "--config".as_ref(), file.as_ref()]).await;
    for name in ["/lost-token", "/lost.json"] {
        assert!(checked.stderr.contains(name), "{checked:?}");
        agent.until_logged(name).await;
        cluster.aggregator.until_logged(name).await;
    }
}
