//! Many renewals and a root rotation, while some nodes are killed.

use super::{borrowed, cluster, enrol, identity, names, start, until_generation};
use quorate_common::rng::{Rng, SeededRng};
use quorate_common::tls::load_certificates;
use quorate_proto::v1::{Liveness, Role};
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::figure::figure;
use quorate_tests::process::Process;
use quorate_tests::programs;
use quorate_tests::wait::{WAIT_MAX, eventually, require};
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::time::Duration;

/// Five renewals after the key that was enrolled.
const GENERATIONS: u64 = 6;
/// What is not `up`.
const GAPS: [Liveness; 6] = [
    Liveness::Suspect,
    Liveness::Down,
    Liveness::Left,
    Liveness::Isolated,
    Liveness::AgentDead,
    Liveness::Unknown,
];

/// Certificates last 10 s here, so that five renewals take little time.
#[tokio::test]
#[ignore = "needs an idle machine"]
async fn exclusive_agents_renew_across_root_rotation() {
    let cluster = Cluster::start_with(programs!(), &[("QUORATE_IDENTITY__NODE_LEAF_S", "10")]).await;
    renew_across_root_rotation(cluster, names("s", 4), names("k", 4)).await;
}

#[tokio::test]
#[ignore = "needs minutes"]
async fn long_fifty_agents_renew_across_root_rotation() {
    renew_across_root_rotation(cluster().await, names("s", 42), names("k", 8)).await;
}

async fn renew_across_root_rotation(cluster: Cluster, steady: Vec<String>, killed: Vec<String>) {
    enrol(&cluster, &[&steady[..], &killed[..]].concat()).await;
    let agents: Vec<Process> = steady.iter().map(|name| start(&cluster, name)).collect();
    cluster.until_all("up", &borrowed(&steady), Liveness::Up, WAIT_MAX).await;
    let since = now();

    let rolled = async {
        until_generation(&cluster, &steady, 3).await;
        roll(&cluster).await;
        until_generation(&cluster, &steady, GENERATIONS).await;
    };
    let mut others: Vec<Process> = killed.iter().map(|name| start(&cluster, name)).collect();
    tokio::select! {
        () = rolled => {}
        () = kill_again_and_again(&cluster, &mut others) => {}
    }
    // One of them may have been killed and not started again.
    for agent in &mut others {
        restart(&cluster, agent).await;
    }
    until_generation(&cluster, &killed, 3).await;

    let record = cluster.recorder.record();
    GAPS.iter().for_each(|gap| record.assert_never(*gap, &borrowed(&steady), since));
    for (name, agent) in steady.iter().zip(&agents) {
        // One session per key, though the newest may be logged a moment later. A lost session creates no key.
        let lives = agent.log().matches("session is live").count() as u64;
        let keys = agent.log().matches("certificate renewed").count() as u64 + 1;
        assert!(lives <= keys, "{name}: {lives} sessions for {keys} keys\n{}", agent.log());
        let roots = load_certificates(&cluster.node_files(name).ca).unwrap();
        assert_eq!(roots.len(), 2, "{name} received both roots");
    }
    let all = [&steady[..], &killed[..]].concat();
    until_stored(&cluster, &all).await;
    for name in &all {
        let identity = identity(&cluster, name).await;
        assert_eq!(identity.frozen, None, "{name}: {identity:?}");
    }
    retire(&cluster, &steady).await;
}

/// Kills one agent after the other, at any moment, and starts it again at once.
async fn kill_again_and_again(cluster: &Cluster, agents: &mut [Process]) {
    let (mut kills, mut rng) = (0_u32, SeededRng::new(1));
    loop {
        for agent in &mut *agents {
            let wait = rng.jitter(Duration::from_millis(50), Duration::from_millis(700));
            tokio::time::sleep(wait).await;
            restart(cluster, agent).await;
            kills += 1;
            figure("rotation.kills", kills);
        }
    }
}

async fn restart(cluster: &Cluster, agent: &mut Process) {
    agent.kill();
    agent.ended().await;
    *agent = start(cluster, &agent.name.clone());
}

/// Waits until every collected sample is stored. Any loss, even a declared one, fails this.
async fn until_stored(cluster: &Cluster, names: &[String]) {
    for name in names {
        eventually(name, async || {
            let found =
                (cluster.node(name).await.delivery.ok_or("no counts")?, starts_in_journal(cluster, name));
            require(found, |(delivery, starts)| delivery.collected == delivery.stored && *starts <= 1)
        })
        .await;
    }
}

/// The number of epochs with frames in an agent's journal. Earlier ones are deleted once the aggregator has them.
fn starts_in_journal(cluster: &Cluster, name: &str) -> usize {
    let files = std::fs::read_dir(cluster.agent_dir(name).join("spool")).unwrap();
    let names = files.map(|file| file.unwrap().file_name().to_string_lossy().into_owned());
    // The epoch's order and nonce, 16 digits each.
    let starts: BTreeSet<String> = names.filter_map(|name| name.get(..33).map(str::to_owned)).collect();
    starts.len()
}

async fn roll(cluster: &Cluster) {
    let ended = cluster.run_aggregator(&["ca", "roll"]).await;
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    cluster.aggregator.signal(Signal::HUP);
}

/// The old root is retired once unused, without affecting agents.
async fn retire(cluster: &Cluster, steady: &[String]) {
    let since = now();
    let refused = cluster.run_aggregator(&["ca", "retire"]).await;
    assert_eq!(refused.code, Some(1));
    assert!(
        refused.stderr.contains("certificates under the old root are held by admin admin ("),
        "{}",
        refused.stderr
    );
    // Their certificates now chain to the new root, and the admin has a new one.
    let later = cluster.person("later", Role::Admin).await;
    let before = identity(cluster, &steady[0]).await.generation;
    let ended = cluster.run_aggregator(&["ca", "retire", "--force"]).await;
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    cluster.aggregator.signal(Signal::HUP);
    until_generation(cluster, steady, before + 2).await;
    cluster.recorder.record().assert_never(Liveness::Suspect, &borrowed(steady), since);
    assert!(later.open(&cluster.ports.grpc).await.is_ok());
    let roots = load_certificates(&cluster.node_files(&steady[0]).ca).unwrap();
    assert_eq!(roots.len(), 1, "the old root is forgotten");
}
