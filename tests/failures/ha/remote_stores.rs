//! The export of samples that a real store does not take.

use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1;
use quorate_tests::cluster::Cluster;
use quorate_tests::connection::Connection;
use quorate_tests::programs;
use quorate_tests::remote_write::{compress, encode_labels, put_series};
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::servers::Server;
use quorate_tests::victoria::Victoria;
use quorate_tests::wait::{eventually, require};
use rustix::process::Signal;

async fn exporting_to(url: &str) -> (Cluster, PrometheusApi) {
    let config = format!("[export.samples]\nurl = '{url}'\nbatch_send_deadline = '200ms'\n");
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    let token = cluster.http_token("writer", v1::Role::Operator).await.token;
    let api = PrometheusApi { address: cluster.ports.http.clone(), token };
    (cluster, api)
}

/// Remote-writes one sample of each series, given by its name, its number of further labels and its age in seconds.
fn write(api: &PrometheusApi, series: &[(&str, usize, i64)]) {
    let (mut request, now_ms) = (Vec::new(), SystemClock.now().wall.as_millis());
    for (name, labels, age_s) in series {
        let names: Vec<String> = (0..*labels).map(|number| format!("l{number}")).collect();
        let labels = names.iter().map(|name| (&**name, "1")).chain([("__name__", *name)]);
        put_series(&mut request, &encode_labels(labels), [(now_ms - age_s * 1_000, 7.0)].into_iter());
    }
    let mut connection = Connection::open(api.address.parse().unwrap(), &api.token).unwrap();
    assert_eq!(connection.remote_write(&compress(&request)).unwrap(), 204);
}

#[tokio::test]
#[ignore = "needs Prometheus"]
async fn a_sample_too_old_for_prometheus_costs_no_other() {
    let (dir, window) = (tempfile::tempdir().unwrap(), "storage: {tsdb: {out_of_order_time_window: 1h}}");
    let prometheus = Server::prometheus(dir.path(), window, "--web.enable-remote-write-receiver").await;
    let store = PrometheusApi { address: prometheus.address.to_string(), token: String::new() };
    let (cluster, api) = exporting_to(&format!("http://{}/api/v1/write", prometheus.address)).await;
    write(&api, &[("first", 0, 0)]);
    store.until("first", &[7.0]).await;

    write(&api, &[("before", 0, 0), ("too_old", 0, 3 * 3_600), ("late", 0, 600)]);
    store.until("last_over_time(before[1h]) + last_over_time(late[1h])", &[14.0]).await;
    write(&api, &[("after", 0, 0)]);
    store.until("after", &[7.0]).await;
    api.until("sum(quorate_export_dropped_total{reason='rejected'})", &[1.0]).await;
    assert!(cluster.aggregator.log().contains("too old sample"));
}

#[tokio::test]
#[ignore = "needs VictoriaMetrics"]
async fn series_beyond_the_limits_of_victoria_metrics_are_counted_and_named() {
    let mut victoria = Victoria::start().await;
    let (cluster, api) = exporting_to(&victoria.url("/api/v1/write")).await;
    let until_stored = async |victoria: &Victoria, expect: &[usize]| {
        let sizes = async || {
            let stored = victoria.export("wide").await;
            require(stored.keys().map(|labels| labels.len()).collect::<Vec<_>>(), |sizes| sizes == expect)
        };
        eventually("the series within the limits", sizes).await;
    };
    // The limit of 30 includes the name.
    write(&api, &[("wide", 29, 0), ("wide", 30, 0), ("wide", 47, 0)]);
    api.until("sum(quorate_export_dropped_total{reason='label_limit'})", &[2.0]).await;
    until_stored(&victoria, &[30]).await;
    let log = cluster.aggregator.log();
    assert!(log.contains("{__name__=wide} needs -maxLabelsPerTimeseries="), "{log}");

    victoria.stop(Signal::INT).await;
    victoria.resume_with(&["-maxLabelsPerTimeseries=48"]).await;
    write(&api, &[("wide", 47, 0)]);
    let has_all_labels =
        async || require(victoria.export("wide").await, |all| all.keys().any(|it| it.len() == 48));
    eventually("the series within the new limit", has_all_labels).await;
}
