//! Missing samples are reported as gaps, with their cause.

use crate::e2e::delivery::grown;
use quorate_proto::v1;
use quorate_proto::v1::{Liveness, MemberRole};
use quorate_tests::chaos::{Admission, Chaos, Weather};
use quorate_tests::cluster::Cluster;
use quorate_tests::figure::figure;
use quorate_tests::programs;
use quorate_tests::wait::{WAIT_MAX, eventually, until_some};

/// The gaps of n1 that are not collector failures, oldest first.
pub async fn gaps(cluster: &Cluster) -> Vec<v1::Gap> {
    let request = v1::ListGapsRequest { node: "n1".into(), ..Default::default() };
    let mut gaps = cluster.query_service().list_gaps(request).await.unwrap().into_inner().gaps;
    gaps.retain(|gap| gap.collector.is_empty());
    gaps.reverse();
    gaps
}

/// Waits for a gap with this cause that satisfies `holds`.
pub async fn until_gap(cluster: &Cluster, cause: &str, holds: impl Fn(&v1::Gap) -> bool) -> v1::Gap {
    eventually(cause, async || {
        let gaps = gaps(cluster).await;
        gaps.iter().find(|gap| gap.cause == cause && holds(gap)).cloned().ok_or_else(|| format!("{gaps:?}"))
    })
    .await
}

/// In seconds since the epoch.
pub fn seconds(at: Option<&prost_types::Timestamp>) -> f64 {
    let at = at.expect("it has a time");
    at.seconds as f64 + f64::from(at.nanos) / 1e9
}

/// How long it lasted, in seconds.
pub fn lasted(gap: &v1::Gap) -> f64 {
    seconds(gap.to.as_ref()) - seconds(gap.from.as_ref())
}

#[tokio::test]
async fn gaps_distinguish_kill_stop_and_aggregator_restart() {
    let (cluster, mut agents) = Cluster::with_voters(programs!(), &["n1"]).await;
    let last = until_some("it was sampled for some seconds", async || {
        crate::e2e::delivery::times(&cluster).await.get(3).copied()
    });
    let last = last.await;
    assert!(gaps(&cluster).await.iter().all(|gap| gap.cause != "agent_stopped"));
    let mut killed = agents.remove(0);
    killed.kill();
    killed.ended().await;
    // The cause is not known yet.
    let silent = until_gap(&cluster, "unknown", |gap| gap.to.is_none()).await;
    assert!(seconds(silent.from.as_ref()) >= last, "{silent:?} {last}");
    let again = cluster.start_agent("n1");
    let stopped = until_gap(&cluster, "agent_stopped", |gap| gap.to.is_some()).await;
    assert!(lasted(&stopped) >= 4.0 && stopped.filled.is_none(), "{stopped:?}");
    figure("gap.agent_stopped_s", lasted(&stopped));
    let now = gaps(&cluster).await;
    assert!(now.iter().all(|gap| gap.cause != "unknown" || gap.from != silent.from), "{now:?}");
    // An aggregator outage while the agent keeps running.
    let spool = cluster.agent_dir("n1").join("spool");
    cluster.aggregator.kill();
    // Samples less than ten seconds old at reconnect are sent in the session and leave no gap.
    grown(&spool, 20).await;
    let cluster = cluster.revive_aggregator().await;
    cluster.until_all("is up", &["n1"], Liveness::Up, WAIT_MAX).await;
    // Backfill arrives in segments, and the first may fill only a second.
    until_gap(&cluster, "aggregator_down", |gap| gap.filled.is_some() && lasted(gap) >= 3.0).await;
    let kept = until_gap(&cluster, "agent_stopped", |gap| gap.from == stopped.from).await;
    assert_eq!(kept, stopped, "the earlier gaps are still listed");
    drop(again);
    let ended = cluster.run_client(&["gaps", "n1"]).await;
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    let line = |words: &str| ended.stdout.lines().any(|line| line.starts_with("n1 ") && line.contains(words));
    assert!(line("agent stopped") && line("aggregator down, back-filled"), "{}", ended.stdout);
    let node = cluster.node("n1").await;
    assert!(node.gaps_of_day >= Some(2), "{node:?}");
}

#[tokio::test]
async fn broken_link_is_a_gap_until_backfilled() {
    let cluster = Cluster::start(programs!()).await;
    let chaos = Chaos::start(cluster.ports.grpc.clone(), 3).await.unwrap();
    cluster.enrol("n1", MemberRole::Voter, "").await;
    cluster.redirect("n1", &chaos.address);
    let _agent = cluster.start_agent("n1");
    cluster.until_all("is up", &["n1"], Liveness::Up, WAIT_MAX).await;
    // A node is up from its first heartbeat on, but a gap starts at its last stored sample.
    until_some("it was sampled for some seconds", async || {
        crate::e2e::delivery::times(&cluster).await.get(2).copied()
    })
    .await;
    chaos.set(Weather { admission: Admission::Reset, ..Weather::default() });
    chaos.reset();
    let silent = until_gap(&cluster, "unknown", |gap| gap.to.is_none()).await;
    // Samples less than ten seconds old at reconnect are sent in the session and leave no gap.
    grown(&cluster.agent_dir("n1").join("spool"), 15).await;
    chaos.set(Weather::default());
    let is_it = |gap: &v1::Gap| gap.from == silent.from;
    until_gap(&cluster, "link_down", |gap| is_it(gap) && gap.filled.is_some()).await;
    // Backfill arrives in segments; eventually nothing is missing.
    let whole = until_some("all of it is filled", async || {
        let mut gaps = gaps(&cluster).await;
        gaps.retain(|gap| seconds(gap.from.as_ref()) >= seconds(silent.from.as_ref()));
        let is_whole = gaps.iter().all(|gap| gap.filled.is_some());
        gaps.into_iter().find(|gap| is_whole && is_it(gap))
    });
    let whole = whole.await;
    figure("gap.link_down_s", lasted(&whole));
    assert!(lasted(&whole) >= 4.0 && whole.cause == "link_down", "{whole:?}");
}
