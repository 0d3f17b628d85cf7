//! The export of samples to a real VictoriaMetrics, across crashes of both sides.

use quorate_proto::v1::{self};
use quorate_tests::cluster::Cluster;
use quorate_tests::connection::Connection;
use quorate_tests::programs;
use quorate_tests::remote_write::{compress, encode_labels, put_series};
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::victoria::{Labels, Victoria};
use quorate_tests::wait::eventually;
use rustix::process::Signal;
use serde_json::Value;

/// Remote-writes one sample of `late_write` to the aggregator.
async fn write_late(cluster: &Cluster, at_ms: u64) {
    let (mut request, labels) = (Vec::new(), encode_labels([("__name__", "late_write")].into_iter()));
    put_series(&mut request, &labels, [(at_ms.cast_signed(), 7.0)].into_iter());
    let token = cluster.http_token("writer", v1::Role::Operator).await.token;
    let mut connection = Connection::open(cluster.ports.http.parse().unwrap(), &token).unwrap();
    assert_eq!(connection.remote_write(&compress(&request)).unwrap(), 204);
}

/// Every sample of a local range query, with the labels that it must have in the remote store.
async fn local_samples(api: &PrometheusApi) -> Vec<(Labels, Vec<(i64, f64)>)> {
    let mut data = api.get("query?query=%7B__name__=~%22.%2B%22%7D%5B30m%5D").await;
    let result: Vec<Value> = serde_json::from_value(data["result"].take()).unwrap();
    let series = |mut series: Value| {
        let mut labels: Labels = serde_json::from_value(series["metric"].take()).unwrap();
        labels.insert("site".into(), "east".into());
        let values: Vec<(f64, String)> = serde_json::from_value(series["values"].take()).unwrap();
        let samples =
            values.iter().map(|(at, value)| ((at * 1e3).round() as i64, value.parse::<f64>().unwrap()));
        // VictoriaMetrics does not store NaN.
        (labels, samples.filter(|(_, value)| value.is_finite()).collect())
    };
    result.into_iter().map(series).collect()
}

async fn until_exported(victoria: &Victoria, local: &[(Labels, Vec<(i64, f64)>)]) {
    eventually("every local sample in the remote store", async || {
        let remote = victoria.export(r#"{site="east"}"#).await;
        for (labels, samples) in local {
            for (at, value) in samples {
                let found = remote.get(labels).and_then(|samples| samples.get(at));
                // VictoriaMetrics rounds to about twelve digits.
                if !found.is_some_and(|found| (found - value).abs() <= value.abs() * 1e-9) {
                    return Err(format!("{labels:?} at {at}: {value} locally, {found:?} remotely"));
                }
            }
        }
        Ok(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs VictoriaMetrics"]
async fn every_local_sample_arrives_across_crashes_of_both_sides() {
    let mut victoria = Victoria::start().await;
    // The long delay keeps the test independent of how soon VictoriaMetrics flushes.
    let config = format!(
        "host_job = 'node'\n[export.samples]\nurl = '{}'\nexternal_labels = {{ site = 'east' }}\nflush_delay = '10m'",
        victoria.url("/api/v1/write")
    );
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    cluster.enrol("n1", v1::MemberRole::Voter, "rack1").await;
    let agent = cluster.start_agent("n1");
    let mut api = PrometheusApi::of(&cluster).await;
    api.until("count_over_time(node_load1[5m]) > bool 3", &[1.0]).await;

    // It loses the last seconds of what it accepted.
    victoria.stop(Signal::KILL).await;
    let now_s = api.query("vector(time())").await[0].1 as u64;
    write_late(&cluster, (now_s - 1_200) * 1_000).await;
    cluster.aggregator.kill();
    // A restarted agent back-fills what it sampled without an aggregator.
    let attempts =
        async || (agent.log().matches("session ended").count() >= 5).then_some(()).ok_or_else(|| agent.log());
    eventually("failed attempts of the agent", attempts).await;
    agent.stop().await;
    let cluster = cluster.revive_aggregator().await;
    api.address.clone_from(&cluster.ports.http);
    let agent = cluster.start_agent("n1");
    eventually("back-fill", async || {
        agent.log().contains("backfill complete").then_some(()).ok_or_else(|| agent.log())
    })
    .await;

    victoria.resume().await;
    api.until("count(up{job='node'})", &[1.0]).await;
    let local = local_samples(&api).await;
    for name in ["node_load1", "late_write", "up", "quorate_node_up", "quorate_export_lag_seconds"] {
        assert!(
            local.iter().any(|(labels, samples)| labels["__name__"] == name && !samples.is_empty()),
            "{name}"
        );
    }
    until_exported(&victoria, &local).await;

    // A restart of the remote store alone.
    victoria.stop(Signal::KILL).await;
    victoria.resume().await;
    until_exported(&victoria, &local_samples(&api).await).await;
    api.until("sum(quorate_export_dropped_total)", &[0.0]).await;
}

#[tokio::test]
#[ignore = "needs VictoriaMetrics"]
async fn a_wrong_ca_or_password_loses_nothing_and_is_fixed_without_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| {
        std::fs::write(dir.path().join(name), text).unwrap();
        dir.path().join(name).display().to_string()
    };
    let [own, other] =
        [(); 2].map(|()| rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap());
    let certificate = format!("-tlsCertFile={}", write("server.crt", &own.cert.pem()));
    let key = format!("-tlsKeyFile={}", write("server.key", &own.signing_key.serialize_pem()));
    let mut victoria = Victoria::start().await;
    victoria.stop(Signal::KILL).await;
    victoria
        .resume_with(&["-tls", &certificate, &key, "-httpAuth.username=ann", "-httpAuth.password=hunter2"])
        .await;
    let config = format!(
        "[export.samples]\nurl = 'https://{}/api/v1/write'\nexternal_labels = {{ site = 'east' }}\n\
         tls_config = {{ ca_file = '{}' }}\nbasic_auth = {{ username = 'ann', password_file = '{}' }}",
        victoria.address,
        write("ca.crt", &other.cert.pem()),
        write("password", "hunter1\n"),
    );
    let cluster = Cluster::configured(programs!(), &[], Some(&config)).await;
    let api = PrometheusApi::of(&cluster).await;
    let until_logged = async |text: &str| {
        let log = || cluster.aggregator.log();
        eventually(text, async || log().contains(text).then_some(()).ok_or_else(log)).await;
    };
    let now_s = api.query("vector(time())").await[0].1 as u64;
    write_late(&cluster, now_s * 1_000).await;
    until_logged("update `ca_file`").await;
    write("ca.crt", &own.cert.pem());
    until_logged("401 Unauthorized").await;
    write("password", "hunter2\n");
    api.until("sum(quorate_export_sent_total) > bool 0", &[1.0]).await;
    api.until("max(quorate_export_lag_seconds) < bool 5", &[1.0]).await;
    api.until("sum(quorate_export_dropped_total)", &[0.0]).await;
    assert!(!cluster.aggregator.log().contains("hunter"));

    victoria.stop(Signal::INT).await;
    victoria.resume().await;
    let stored = victoria.export("late_write").await;
    assert_eq!(stored.into_values().flatten().collect::<Vec<_>>(), [(now_s as i64 * 1_000, 7.0)]);
}

#[tokio::test]
async fn invalid_settings_are_reported_without_secrets() {
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("aggregator.toml");
    std::fs::write(&config, "[export.samples]\nurl = 'ann:hunter2@store/write'\nflush_delay = '1d'\n")
        .unwrap();
    let mut check = tokio::process::Command::new(programs!().aggregator);
    let output = check.args(["check-config", "--config"]).arg(&config).output().await.unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(78), "{stderr}");
    for expected in [":2:7: `export.samples.url`: expected", ":3:15: `export.samples.flush_delay`: expected"]
    {
        assert!(stderr.contains(expected) && !stderr.contains("hunter2"), "{stderr}");
    }
}
