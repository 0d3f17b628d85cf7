//! Agents across a failover: they find the new leader, and resend what only the former one had.

use quorate_agent::send::{Route, dial};
use quorate_db::testing::TestServer;
use quorate_proto::connect::Options;
use quorate_proto::v1::{Delivery, Liveness, MemberRole};
use quorate_tests::chaos::{Admission, Chaos, Weather};
use quorate_tests::cluster::Cluster;
use quorate_tests::pair::Peer;
use quorate_tests::process::Process;
use quorate_tests::programs;
use quorate_tests::scraping::{PrometheusApi, start_agent};
use quorate_tests::swarm::mix::Mix;
use quorate_tests::swarm::{Callers, Plan, Profile, Swarm};
use quorate_tests::victoria::Victoria;
use quorate_tests::wait::{WAIT_MAX, eventually, until};
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::time::Duration;

/// Few series, often enough to fill a spool segment in seconds.
const SAMPLE: &str = "[sample]\ninterval_ms = 100\ndisabled = ['process', 'filesystem', 'diskstats', 'netstat', \
                      'vmstat', 'hwmon', 'netclass', 'cpufreq', 'pressure']\n";

fn segments(cluster: &Cluster, node: &str) -> BTreeSet<String> {
    let files = std::fs::read_dir(cluster.agent_dir(node).join("spool")).into_iter().flatten();
    let names = files.map(|file| file.unwrap().file_name().to_string_lossy().into_owned());
    names.filter(|name| name.ends_with(".qj1")).collect()
}

async fn until_delivery(cluster: &Cluster, node: &str, holds: impl Fn(&Delivery) -> bool) -> Delivery {
    eventually("the delivery counts", async || {
        let delivery = cluster.node(node).await.delivery.unwrap_or_default();
        if holds(&delivery) { Ok(delivery) } else { Err(format!("{node}: {delivery:?}")) }
    })
    .await
}

async fn until_logs(cluster: &Cluster, query: &str, text: &str) {
    eventually(text, async || {
        let shown = cluster.run_client(&["logs", query]).await;
        shown.stdout.contains(text).then_some(()).ok_or_else(|| format!("{shown:?}"))
    })
    .await;
}

fn sessions(agent: &Process) -> usize {
    agent.log().matches("session is live").count()
}

#[tokio::test]
#[ignore = "needs PostgreSQL and VictoriaMetrics"]
async fn samples_are_resent_or_declared_lost_when_the_leaders_disk_is_gone() {
    let (server, mut victoria) = (TestServer::start(), Victoria::start().await);
    let url = server.url();
    let variables = [("DATABASE_URL", &*url)];
    let write = victoria.url("/api/v1/write");
    let config =
        format!("[export.samples]\nurl = '{write}'\nflush_delay = '0s'\nbatch_send_deadline = '200ms'\n");
    let mut cluster = Cluster::configured(programs!(), &variables, Some(&config)).await;
    let peer = Peer::provision(&cluster, "b").await;
    let common = format!("aggregators = ['{}', '{}']\n{SAMPLE}", cluster.ports.grpc, peer.grpc);
    let log = cluster.dir().join("app.log");
    let with_spool = format!("{common}[[logs.file]]\nname = 'app'\npaths = ['{}']\n", log.display());
    std::fs::write(&log, "before the failover\n").unwrap();
    for name in ["spool", "memory"] {
        cluster.enrol(name, MemberRole::Observer, "").await;
    }
    let agent = start_agent(&cluster, &programs!().agent, "spool", &with_spool);
    let _other =
        start_agent(&cluster, &programs!().agent, "memory", &format!("{common}[spool]\nsize_max = '0B'"));
    until_logs(&cluster, "{job=\"app\"}", "before the failover").await;
    let first = segments(&cluster, "spool").pop_first().unwrap();
    until("a replicated segment is deleted", async || !segments(&cluster, "spool").contains(&first)).await;

    // From here on only the leader's disk and the spool have new samples, of two epochs.
    victoria.stop(Signal::TERM).await;
    let before = segments(&cluster, "spool");
    until("segments are held back", async || segments(&cluster, "spool").difference(&before).count() >= 2)
        .await;
    agent.stop().await;
    let stored = cluster.node("spool").await.delivery.unwrap().stored;
    let _agent = start_agent(&cluster, &programs!().agent, "spool", &with_spool);
    until_delivery(&cluster, "spool", |delivery| delivery.stored > stored).await;
    let local =
        PrometheusApi::of(&cluster).await.get("query?query=node_load1%7Bnode=%22spool%22%7D%5B1h%5D").await;
    let local: Vec<(f64, String)> = serde_json::from_value(local["result"][0]["values"].clone()).unwrap();
    assert!(local.len() > 128, "{local:?}");

    cluster.aggregator.kill();
    cluster.aggregator.ended().await;
    cluster.take_history();
    victoria.resume().await;
    let standby = peer.start(&variables, &config).await;
    cluster.follow(standby).await;
    eventually("every sample of the former leader in the remote store", async || {
        let remote =
            victoria.export("node_load1{node=\"spool\"}").await.into_values().next().unwrap_or_default();
        let is_there = |at_ms: i64| remote.range(at_ms - 25..at_ms + 25).next().is_some();
        let missing: Vec<_> = local.iter().filter(|(at, _)| !is_there((at * 1e3) as i64)).collect();
        missing.is_empty().then_some(()).ok_or_else(|| format!("{missing:?}"))
    })
    .await;
    let is_whole = |delivery: &Delivery| delivery.stored > stored && delivery.stored == delivery.collected;
    assert!(until_delivery(&cluster, "spool", is_whole).await.dropped_by_cause.is_empty());
    let lost = until_delivery(&cluster, "memory", |delivery| !delivery.dropped_by_cause.is_empty()).await;
    assert_eq!(Vec::from_iter(lost.dropped_by_cause.keys()), ["earlier"]);
    until("the earlier epoch is released", async || {
        !segments(&cluster, "spool").iter().any(|name| name[..33] == first[..33])
    })
    .await;

    until_logs(&cluster, "{job=\"quorate-log-gaps\", node=\"spool\"}", "took over from another leader").await;
    std::fs::write(&log, "before the failover\nafter the failover\n").unwrap();
    until_logs(&cluster, "{job=\"app\"}", "after the failover").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn agents_stay_with_a_leader_without_its_lease_until_another_leads() {
    let server = TestServer::start();
    let database = Chaos::start(format!("127.0.0.1:{}", server.port()), 1).await.unwrap();
    let url = TestServer::url_at(database.address.parse::<std::net::SocketAddr>().unwrap().port());
    let mut cluster = Cluster::start_with(programs!(), &[("DATABASE_URL", &url)]).await;
    let peer = Peer::provision(&cluster, "b").await;
    let alias = Chaos::start(cluster.ports.grpc.clone(), 1).await.unwrap();
    let addresses = [&*cluster.ports.grpc, &alias.address, &peer.grpc];
    cluster.enrol("n1", MemberRole::Observer, "").await;
    let agent = start_agent(&cluster, &programs!().agent, "n1", &format!("aggregators = {addresses:?}"));
    let identities = cluster.enrol_observers(["v1".to_owned()]).await;
    let tls = identities[0].tls.clone();
    let plan = Plan {
        address: addresses.join(","),
        profile: Profile::new(1, Mix::Quiet, 20),
        callers: Callers::Together,
        ramp: Duration::ZERO,
    };
    let _swarm = Swarm::start(&plan, identities);
    cluster.until_all("up", &["n1", "v1"], Liveness::Up, WAIT_MAX).await;
    until("a checkpoint", async || server.sql("SELECT count(*) FROM quorate_ha.checkpoints") == "2").await;

    let probes = alias.accepted();
    database.set(Weather { admission: Admission::Reset, ..Weather::default() });
    database.reset();
    until("both try the leader's other address", async || {
        alias.accepted() >= probes + 2 && alias.open() == 0
    })
    .await;
    let standby = peer.start(&[("DATABASE_URL", &server.url())], "").await;
    let (former, _) = cluster.follow(standby).await;
    cluster.until_all("up", &["n1", "v1"], Liveness::Up, WAIT_MAX).await;
    until("the second session", async || sessions(&agent) == 2).await;
    assert!(!agent.log().contains("session ended"), "{}", agent.log());
    assert!(!former.log().contains("superseded by"), "{}", former.log());
    assert!(cluster.aggregator.log().contains("earlier samples remain on the former leader's disk"));

    // After a database restore, the only leader has a lower term than the agents have seen.
    let mut route = Route::default();
    route.configure(std::slice::from_ref(&peer.grpc));
    route.welcomed(&peer.grpc, 99, false);
    let search = dial(route.search("elsewhere").unwrap(), tls.clone(), Options::AGENT, 1).await;
    assert!(search.call.is_err() && search.outdated == [peer.grpc.clone()], "{search:?}");
    assert!(dial(route.reconnect(), tls, Options::AGENT, 1).await.call.is_ok());
}
