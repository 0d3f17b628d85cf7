//! The state moves between SQLite and PostgreSQL: `migrate-database`, backup and restore.

use crate::ha::postgres::{RUN, client, command, fails, stop, succeeds};
use quorate_db::testing::TestServer;
use quorate_proto::v1::MemberRole;
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::wait::eventually;

/// What users see of the state, once it has exactly `nodes`. That list follows the next health evaluation.
async fn listed(cluster: &Cluster, nodes: &[&str]) -> Vec<String> {
    let has_nodes = async || {
        let names: Vec<String> = cluster.list().await.into_iter().map(|node| node.name).collect();
        (names == nodes).then_some(()).ok_or_else(|| format!("{names:?}"))
    };
    eventually("the nodes", has_nodes).await;
    let mut lists = Vec::new();
    for words in ["users", "token list", "silence list"] {
        lists.push(client(cluster, &format!("{words} -o json")).await);
    }
    lists
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_state_moves_to_postgresql_and_back_through_a_backup() {
    let mut cluster = Cluster::start(programs!()).await;
    let server = TestServer::start();
    let (url, state) = (server.url(), cluster.dir().join("aggregator"));
    cluster.enrol("n1", MemberRole::Observer, "").await;
    client(&cluster, "silence add node=n1 --for 1h --comment first").await;
    let before = listed(&cluster, &["n1"]).await;

    fails(&state, &url, "migrate-database", "is in use by process").await;
    stop(&mut cluster).await;
    let file = std::fs::read(state.join("registry.db")).unwrap();
    let report = succeeds(&state, &url, "migrate-database").await;
    assert!(report.lines().any(|line| line.split_whitespace().eq(["silences", "1"])), "{report}");
    assert!(std::fs::read(state.join("registry.db")).unwrap() == file, "the file is unchanged");
    // As after a crash between the commit and the marker.
    std::fs::remove_file(state.join("postgresql")).unwrap();
    fails(&state, &url, RUN, "hold a state").await;
    assert_eq!(succeeds(&state, &url, "migrate-database").await, report);
    fails(&state, "", RUN, "the state is in PostgreSQL").await;

    let url_file = cluster.dir().join("url");
    std::fs::write(&url_file, format!("{url}\n")).unwrap();
    cluster.configure(&format!("[database]\nurl_file = {url_file:?}\n"));
    let mut cluster = cluster.revive_aggregator().await;
    cluster.channel = quorate_tests::pair::until_leading(&cluster.admin(), &cluster.ports.grpc).await;
    assert_eq!(listed(&cluster, &["n1"]).await, before);
    cluster.enrol("n2", MemberRole::Observer, "").await;
    client(&cluster, "silence add node=n2 --for 1h --comment second").await;
    let backed_up = listed(&cluster, &["n1", "n2"]).await;
    let archive = cluster.dir().join("backup.tar").display().to_string();
    client(&cluster, &format!("backup {archive}")).await;
    cluster.enrol("n3", MemberRole::Observer, "").await;

    let (restore, elsewhere) = (format!("restore {archive}"), cluster.dir().join("elsewhere"));
    let nodes = || server.sql("SELECT string_agg(name, ' ' ORDER BY id) FROM quorate.nodes");
    fails(&elsewhere, &url, &restore, "is not empty: --keep-database").await;
    fails(&elsewhere, &url, &format!("{restore} --force"), "is using the database").await;
    succeeds(&elsewhere, &url, &format!("{restore} --keep-database")).await;
    fails(&elsewhere, &url, "reset-clock", "is using the database").await;
    stop(&mut cluster).await;
    assert!(succeeds(&state, &url, "migrate-database").await.contains("already in PostgreSQL"));
    assert_eq!(nodes(), "n1 n2 n3");

    succeeds(&state, &url, &format!("{restore} --force")).await;
    assert_eq!(nodes(), "n1 n2");
    assert_eq!(server.sql("SELECT last FROM quorate.sequences"), "3", "the ID of n3 is not given out again");
    assert!(state.join("before-restore-database-1/registry.db").is_file());
    assert!(!state.join("registry.db").try_exists().unwrap());
    let mut cluster = cluster.revive_aggregator().await;
    assert_eq!(listed(&cluster, &["n1", "n2"]).await, backed_up);
    stop(&mut cluster).await;

    // As if the clock had been a day ahead.
    let last_ms = || server.sql("SELECT at_ms FROM quorate_shard_default.ran").parse::<i64>().unwrap();
    let ahead_ms = last_ms() + 86_400_000;
    server.sql(&format!("UPDATE quorate_shard_default.ran SET at_ms = {ahead_ms}"));
    let reset = command(&state, &url, "reset-clock --force").await;
    assert!(
        reset.stderr.contains("the clock is reset") && last_ms() < ahead_ms - 80_000_000,
        "{}",
        reset.stderr
    );

    server.sql("DROP SCHEMA quorate, quorate_shard_default, quorate_ha CASCADE");
    fails(&state, &url, RUN, "is empty, but the state was in").await;
    succeeds(&cluster.dir().join("new"), &url, &restore).await;
    assert_eq!(nodes(), "n1 n2");

    succeeds(&state, "", &format!("{restore} --force")).await;
    cluster.configure("");
    assert_eq!(listed(&cluster.revive_aggregator().await, &["n1", "n2"]).await, backed_up);
}
