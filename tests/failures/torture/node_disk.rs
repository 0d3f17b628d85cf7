//! With a full, read-only or unusable disk, an agent still starts, reports and keeps its certificate. Samples held
//! only in memory are stored later or declared lost.

use crate::torture::full_disk::fill_bytes;
use crate::torture::verdict::verdict;
use crate::torture::volume::Volume;
use quorate_proto::v1::{Liveness, MemberRole};
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::process::Process;
use quorate_tests::programs;
use quorate_tests::wait::{WAIT_MAX, eventually, require};
use std::time::Duration;

const NODE: &str = "n1";
/// Certificate lifetime for the renewal on a full disk.
const LEAF_S: &str = "20";
/// Longer than the agent waits for a session, so the oldest samples of the outage are lost.
const OUTAGE: Duration = Duration::from_secs(15);

#[tokio::test]
#[ignore = "needs root"]
async fn a_node_with_a_full_disk_starts_and_renews_its_certificate() {
    let volume = Volume::tmpfs("size=8m,mode=700").unwrap();
    let cluster = Cluster::start_with(programs!(), &[("QUORATE_IDENTITY__NODE_LEAF_S", LEAF_S)]).await;
    let agent = start(&cluster, &volume).await;
    let _agent = restart(&cluster, agent, || fill_bytes(volume.place())).await;
    let generation = async || cluster.node(NODE).await.identity.unwrap().generation;
    let before = generation().await;
    eventually("two renewals", async || require(generation().await, |found| *found >= before + 2)).await;
    verdict("P13", &[("full", &1)]);
}

#[tokio::test]
#[ignore = "needs root"]
async fn node_with_read_only_disk_still_reports() {
    let volume = Volume::tmpfs("size=8m,mode=700").unwrap();
    let cluster = Cluster::start(programs!()).await;
    let agent = start(&cluster, &volume).await;
    let _agent = restart(&cluster, agent, || volume.protect()).await;
    outage_is_declared(cluster).await;
}

#[tokio::test]
async fn node_without_journal_declares_dropped_samples() {
    let cluster = Cluster::start(programs!()).await;
    cluster.enrol(NODE, MemberRole::Voter, "").await;
    let little = [("QUORATE_SPOOL__SIZE_MAX", "0B"), ("QUORATE_SPOOL__TICKS_MAX", "5")];
    let _agent = cluster.start_agent_with(NODE, &little);
    cluster.until_all("is up", &[NODE], Liveness::Up, WAIT_MAX).await;
    assert!(!cluster.agent_dir(NODE).join("spool").try_exists().unwrap());
    outage_is_declared(cluster).await;
}

/// A node whose agent has its state on a file system of its own.
async fn start(cluster: &Cluster, volume: &Volume) -> Process {
    let dir = cluster.agent_dir(NODE);
    std::fs::create_dir_all(dir.parent().unwrap()).unwrap();
    std::os::unix::fs::symlink(volume.state(), &dir).unwrap();
    cluster.enrol(NODE, MemberRole::Voter, "").await;
    let agent = cluster.start_agent(NODE);
    cluster.until_all("is up", &[NODE], Liveness::Up, WAIT_MAX).await;
    agent
}

/// Kills the agent, does something to its disk, and starts it again.
async fn restart(cluster: &Cluster, mut agent: Process, meanwhile: impl FnOnce()) -> Process {
    let begin = now();
    agent.kill();
    agent.ended().await;
    cluster.until_became(NODE, Liveness::Down, begin, WAIT_MAX).await;
    meanwhile();
    let agent = cluster.start_agent(NODE);
    cluster.until_all("is up", &[NODE], Liveness::Up, WAIT_MAX).await;
    agent
}

/// The aggregator is away for a while: afterwards each sample is stored or declared, and some are declared.
async fn outage_is_declared(cluster: Cluster) {
    cluster.aggregator.kill();
    tokio::time::sleep(OUTAGE).await;
    let cluster = cluster.revive_aggregator().await;
    eventually("the loss to be declared", async || {
        let delivery = cluster.node(NODE).await.delivery.ok_or("no counts")?;
        let dropped: u64 = delivery.dropped_by_cause.values().sum();
        require(delivery, |delivery| dropped > 0 && delivery.collected == delivery.stored + dropped)
    })
    .await;
}
