//! A log flood affects neither liveness nor metrics.

use crate::logs::collection::{start_agent, until_lines};
use quorate_proto::v1::{Liveness, MemberRole};
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::programs;
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::wait::{WAIT_MAX, eventually};
use std::fs::{self, File};
use std::io::Write;
use std::time::Duration;

const AGENT: &str = "[[logs.file]]\nname = 'flood'\npaths = ['DIR/flood.log']\n\
                     [[logs.file]]\nname = 'quiet'\npaths = ['DIR/quiet.log']\n";
/// Longer than it takes to declare a silent node down.
const FLOOD: Duration = Duration::from_secs(5);
/// The writer stays this far ahead of the agent, whatever the machine's speed.
const BACKLOG_BYTES: f64 = 32e6;

#[tokio::test]
#[ignore = "needs an idle machine"]
async fn exclusive_a_flood_delays_no_heartbeat_and_loses_no_sample() {
    let cluster = Cluster::start(programs!()).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let (dir, metrics) = (cluster.dir(), PrometheusApi::of(&cluster).await);
    let _agent = start_agent(&cluster, dir, AGENT);
    cluster.until_all("n1 is up", &["n1"], Liveness::Up, WAIT_MAX).await;

    let line =
        |number| format!("level=info msg=\"request served\" id={number} path=/api/items/{}\n", number * 7919);
    let block: String = (0..20_000).map(line).collect();
    let (began, mut file, mut written) = (now(), File::create(dir.join("flood.log")).unwrap(), 0.0);
    let mut ticks = tokio::time::interval(Duration::from_millis(100));
    while now().since(began) < FLOOD {
        ticks.tick().await;
        let read = metrics.query("quorate_agent_log_read_bytes_total{source='flood'}").await;
        while written < read.first().map_or(0.0, |(_, bytes)| *bytes) + BACKLOG_BYTES {
            file.write_all(block.as_bytes()).unwrap();
            written += block.len() as f64;
        }
    }
    fs::write(dir.join("quiet.log"), "not starved\n").unwrap();
    until_lines(&cluster, r#"{job="quiet"}"#, &["not starved"]).await;
    metrics.until("quorate_agent_log_lines_total{source='flood'} > bool 20000", &[1.0]).await;

    let collected = cluster.node("n1").await.delivery.unwrap().collected;
    eventually("the samples of the flood", async || {
        let delivery = cluster.node("n1").await.delivery.unwrap();
        assert_eq!(delivery.dropped_by_cause, Default::default());
        (delivery.stored >= collected).then_some(()).ok_or_else(|| format!("{delivery:?}"))
    })
    .await;
    for liveness in [Liveness::Suspect, Liveness::Down] {
        cluster.recorder.record().assert_never(liveness, &["n1"], began);
    }
}
