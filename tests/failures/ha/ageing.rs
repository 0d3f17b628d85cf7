//! A pair heals its clock and renews its intermediate CA without a command.

use quorate_common::clock::{Clock, SystemClock};
use quorate_db::testing::TestServer;
use quorate_proto::v1::{Liveness, MemberRole, Role};
use quorate_tests::cluster::{Cluster, Ports};
use quorate_tests::connection::Connection;
use quorate_tests::pair::{Peer, until_leading};
use quorate_tests::process::Process;
use quorate_tests::remote_write::{compress, encode_labels, put_series};
use quorate_tests::scraping::PrometheusApi;
use quorate_tests::sink::{Received, Sink, Turn, always};
use quorate_tests::wait::{WAIT_MAX, eventually, until, until_some};
use quorate_tests::{clock, programs};
use std::ffi::OsStr;
use std::path::Path;

const DAY_S: i64 = 86_400;
const RULE: &str =
    "[[rule]]\nname = 'QueueLong'\nexpr = 'queued_jobs > 5'\ninterval = '1s'\nseverity = 'critical'\n";

fn has(received: &[Received], kind: &str, name: &str) -> bool {
    received.iter().any(|one| one.json()["kind"] == kind && one.body.contains(name))
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn healed_leader_keeps_the_lease_from_a_standby_with_a_wrong_clock() {
    let (server, sink) = (TestServer::start(), Sink::web(None, always(Turn::status(200))).await);
    let (url, dir) = (server.url(), tempfile::tempdir().unwrap());
    let [own, other, rules] = ["own", "other", "rules.toml"].map(|name| dir.path().join(name));
    std::fs::write(&rules, RULE).unwrap();
    let config = format!("[rules]\nfiles = [{rules:?}]\n{}", sink.receiver());
    let variables =
        [&own, &other].map(|file| [("DATABASE_URL", &*url), ("TEST_CLOCK_FILE", file.to_str().unwrap())]);
    let cluster = Cluster::configured(programs!(), &variables[0], Some(&config)).await;
    let token = cluster.http_token("pusher", Role::Operator).await.token;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let _agent = cluster.start_agent("n1");
    cluster.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;
    let peer = Peer::provision(&cluster, "b").await;
    clock::set(&own, 7_200);
    clock::set(&other, 7_200);
    let cluster = cluster.restart_aggregator().await;
    cluster.cli("services add nightly push: --interval 5s --set grace=2s").await;
    let (standby, _) = peer.start(&variables[1], &config).await;
    sink.until(|received| has(received, "firing", "nightly")).await;

    // As if the clock had been ahead for three hours, which is longer than its offset.
    let jumps = "quorate_shard_default.clock_jumps";
    until("the jump", async || server.sql(&format!("SELECT count(*) FROM {jumps}")) != "0").await;
    server.sql(&format!("UPDATE {jumps} SET from_ms = from_ms - 10800000, to_ms = to_ms - 10800000"));
    // A wrong time that the true time has already passed.
    let (table, passed_ns) =
        ("quorate_shard_default.service_state", SystemClock.now().wall.0 - 1_800_000_000_000);
    server.sql(&format!("INSERT INTO {table} VALUES ('passed', '{passed_ns}')"));
    let ready = cluster.dir().join("ready.json");
    std::fs::remove_file(&ready).unwrap();
    clock::set(&own, 0);
    cluster.aggregator.until_logged("the clock is reset").await;
    let written = until_some("the restart", async || std::fs::read(&ready).ok()).await;
    let healed: Ports = serde_json::from_slice(&written).unwrap();
    assert!(!standby.log().contains("took the lease"), "{}", standby.log());
    let moved_ns: i64 =
        server.sql(&format!("SELECT value FROM {table} WHERE name = 'passed'")).parse().unwrap();
    let moved_s = (passed_ns - moved_ns) / 1_000_000_000;
    assert!(moved_s.abs_diff(7_200) < 60, "{moved_s}");

    let (mut request, labels) = (Vec::new(), encode_labels([("__name__", "queued_jobs")].into_iter()));
    put_series(&mut request, &labels, [(SystemClock.now().wall.as_millis(), 7.0)].into_iter());
    Connection::open(healed.http.parse().unwrap(), &token)
        .unwrap()
        .remote_write(&compress(&request))
        .unwrap();
    let received = sink.until(|received| received.iter().any(|one| one.body.contains("QueueLong"))).await;
    assert!(!has(&received, "resolved", "nightly"), "{received:?}");

    // A wrong clock is better than no leader.
    cluster.aggregator.kill();
    until_leading(&cluster.admin(), &peer.grpc).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn standby_without_the_root_key_takes_over_after_the_first_intermediate_has_expired() {
    let (server, dir) = (TestServer::start(), tempfile::tempdir().unwrap());
    let (url, offset) = (server.url(), dir.path().join("clock"));
    let variables = [(clock::VARIABLE, offset.to_str().unwrap()), ("DATABASE_URL", &*url)];
    let cluster = Cluster::configured(programs!(), &variables, Some("")).await;
    let (peer, stopped) = (Peer::provision(&cluster, "b").await, Peer::provision(&cluster, "c").await);
    let (standby, _) = peer.start(&variables, "").await;
    let intermediate = |state: &Path| std::fs::read(state.join("ca/intermediate.crt")).unwrap();
    let (first, mut offset_s) = (intermediate(&peer.state()), 500 * DAY_S);
    until("the renewal on the standby", async || {
        // Aggregators exchange certificates once a minute.
        offset_s += 61;
        clock::set(&offset, offset_s);
        intermediate(&peer.state()) != first
    })
    .await;

    clock::set(&offset, 800 * DAY_S);
    cluster.aggregator.kill();
    standby.until_logged("took the lease").await;
    let admin = peer.state().join("admin/client.toml");
    let args = [OsStr::new("silence"), OsStr::new("--config"), admin.as_os_str()];
    eventually("a call on day 800", async || {
        let mut client =
            Process::start_with(dir.path(), "client", &programs!().client, &args, &variables[..1]);
        client.ended().await.success().then_some(()).ok_or_else(|| client.log())
    })
    .await;

    let _late = stopped.start(&variables, "").await;
    assert_ne!(intermediate(&stopped.state()), first);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn leader_alerts_on_a_standby_whose_intermediate_was_not_renewed() {
    let (server, dir) = (TestServer::start(), tempfile::tempdir().unwrap());
    let (url, offset) = (server.url(), dir.path().join("clock"));
    let variables = [
        ("DATABASE_URL", &*url),
        ("QUORATE_HA__LEASE", "30s"),
        ("TEST_CLOCK_FILE", offset.to_str().unwrap()),
    ];
    let cluster = Cluster::configured(programs!(), &variables[..2], Some("rules.interval = '1s'\n")).await;
    let peer = Peer::provision(&cluster, "b").await;
    let _standby = peer.start(&variables, "").await;
    // Only the standby ages, so it gets no renewal.
    clock::set(&offset, 710 * DAY_S);
    let alert = "ALERTS{alertname='StateDamaged',file='ca/intermediate.crt',standby=~'b at .*',expires!=''}";
    PrometheusApi::of(&cluster).await.until(alert, &[1.0]).await;
}
