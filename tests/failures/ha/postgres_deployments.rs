//! A pair of aggregators on replicated PostgreSQL, and behind PgBouncer.

use super::postgres::{client, fails, succeeds};
use quorate_db::testing::{TestPooler, TestServer};
use quorate_proto::v1::{Liveness, MemberRole};
use quorate_tests::cluster::Cluster;
use quorate_tests::deployment::nodes_down;
use quorate_tests::pair::Peer;
use quorate_tests::programs;
use quorate_tests::sink::{Sink, Turn, always};
use quorate_tests::wait::{WAIT_MAX, eventually, require};

const STALLED: &str = "commits wait for a synchronous standby";

/// Repeats a change until the database accepts it.
async fn change(cluster: &Cluster, words: &str) {
    eventually(words, async || {
        let ended = cluster.run_client(&words.split(' ').collect::<Vec<_>>()).await;
        (ended.code == Some(0)).then_some(()).ok_or(ended.stderr)
    })
    .await;
}

async fn until_sql(server: &TestServer, sql: &str) {
    eventually(sql, async || require(server.sql(sql), |answer| answer == "t")).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_pair_follows_a_promotion_with_its_alerts_and_silences() {
    let (mut primary, sink) = (TestServer::start(), Sink::web(None, always(Turn::status(200))).await);
    let replica = primary.synchronous_replica();
    let url = TestServer::url_of_hosts(&[primary.port(), replica.port()]);
    let variables = [("DATABASE_URL", &*url)];
    let mut cluster = Cluster::configured(programs!(), &variables, Some(&sink.receiver())).await;
    let peer = Peer::provision(&cluster, "second").await;
    let standby = peer.start(&variables, &sink.receiver()).await;
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let agent = cluster.start_agent("n1");
    cluster.until_all("up", &["n1"], Liveness::Up, WAIT_MAX).await;
    agent.kill();
    client(&cluster, "silence add node=n8 --for 1h --comment before").await;
    sink.until(|received| received.iter().any(|page| nodes_down(page) == ["n1"])).await;
    until_sql(
        &replica,
        "SELECT count(*) = 1 FROM quorate_shard_default.alerts WHERE rule = 'cluster/NodeDown'",
    )
    .await;

    primary.stop();
    replica.promote();
    change(&cluster, "silence add node=n9 --for 1h --comment after").await;
    let promoted = replica.sql("SELECT now()");
    until_sql(&replica, &format!("SELECT max(seen) > '{promoted}' FROM quorate_ha.standbys")).await;
    until_sql(&replica, &format!("SELECT expires > '{promoted}' FROM quorate_ha.leases")).await;
    assert_eq!(replica.sql("SELECT term FROM quorate_ha.leases"), "1", "the leader keeps its lease");

    // The successor knows only what the promoted server has.
    cluster.aggregator.kill();
    let _former = cluster.follow(standby).await;
    let silences = client(&cluster, "silence list").await;
    assert!(silences.contains("before") && silences.contains("after"), "{silences}");
    assert!(client(&cluster, "alerts").await.contains("NodeDown"));
    client(&cluster, "nodes maintenance n1 on").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn a_stalled_standby_is_named_and_piles_up_no_connections_behind_pgbouncer() {
    let primary = TestServer::start();
    let (mut replica, pooler) = (primary.synchronous_replica(), TestPooler::start(&primary, ""));
    let url = pooler.url();
    let cluster = Cluster::start_with(programs!(), &[("DATABASE_URL", &url)]).await;
    let state = cluster.dir().join("aggregator");
    succeeds(&state, &url, "doctor").await;

    replica.stop();
    cluster.aggregator.until_logged(STALLED).await;
    fails(&state, &url, "doctor", STALLED).await;
    // Each of these renewals is abandoned in its commit. One that stayed would block the next.
    let renewals: u64 = primary.sql("SELECT renewals FROM quorate_ha.leases").parse().unwrap();
    until_sql(&primary, &format!("SELECT renewals >= {renewals} + 3 FROM quorate_ha.leases")).await;
    until_sql(&primary, "SELECT count(*) <= 12 FROM pg_stat_activity WHERE usename = 'quorate'").await;

    replica.resume();
    cluster.aggregator.until_logged("renewed the lease again").await;
    change(&cluster, "silence add node=n9 --for 1h --comment after").await;
}
