//! Measures the time from losing the leader and a node together to that node's notification, in a large fleet.
//!
//! The leader is killed in one run, and frozen in another: like a dead host, it then closes no connection.

use crate::full::{CONNECT_MAX, connect};
use crate::report::{Figure, with_command};
use anyhow::ensure;
use quorate_proto::v1::Liveness;
use quorate_tests::Programs;
use quorate_tests::cluster::now;
use quorate_tests::deployment::{Deployment, nodes_down};
use quorate_tests::measure::fleet::declarations;
use quorate_tests::swarm::mix::Mix;
use quorate_tests::swarm::{Callers, Plan, Profile, enrol};
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::time::Duration;

const NODES: usize = 1_000;
const SERIES: usize = 100;
const VICTIM: &str = "victim";
const GOAL_S: f64 = 12.0;
/// Longer than the start grace before the failure, and than detection and `group_wait` after it.
const QUIET: Duration = Duration::from_secs(30);

/// Reports both runs, and the nodes that were wrongly reported as down in either.
pub async fn measure(programs: &Programs) -> anyhow::Result<Vec<Figure>> {
    quorate_common::program::raise_descriptors();
    let (killed, frozen) = (run(programs, Signal::KILL).await?, run(programs, Signal::STOP).await?);
    let figures = [
        Figure::new("ha.failover_page_s", killed.0.as_secs_f64(), "s").goal(GOAL_S),
        Figure::new("ha.failover_page_silent_s", frozen.0.as_secs_f64(), "s").goal(GOAL_S),
        Figure::new("ha.false_node_down", (killed.1 + frozen.1) as f64, "nodes").goal(0.0),
    ];
    Ok(with_command("--part ha", figures))
}

async fn run(programs: &Programs, signal: Signal) -> anyhow::Result<(Duration, usize)> {
    let mut deployment = Deployment::start(programs.clone(), "").await;
    let victim = deployment.start_agent(VICTIM, &[]).await;
    let identities = enrol(&deployment.cluster.channel, declarations(NODES)).await?;
    let (address, profile) = (deployment.addresses.join(","), Profile::new(4, Mix::Quiet, SERIES));
    let plan = Plan { address, profile, callers: Callers::Apart, ramp: Duration::from_secs(5) };
    let swarm = connect(&plan, identities).await?;
    deployment.cluster.until_all("up", &[VICTIM], Liveness::Up, CONNECT_MAX).await;
    tokio::time::sleep(QUIET).await;

    let begin = now();
    deployment.cluster.aggregator.signal(signal);
    victim.kill();
    deployment.follow_standby().await;
    let promoted = now().since(begin);
    let is_page = |request: &&_| nodes_down(request).iter().any(|node| node == VICTIM);
    let received = deployment.sink.until(|received| received.iter().any(|request| is_page(&request))).await;
    let paged = received.iter().find(is_page).map_or(Duration::MAX, |page| page.at.boot.since(begin));
    tokio::time::sleep(QUIET).await;
    ensure!(swarm.live() == NODES, "only {} agents reached the new leader", swarm.live());

    // A mass loss is one notification, so count alerts as well.
    let mut down: BTreeSet<String> = deployment.sink.received().iter().flat_map(nodes_down).collect();
    let sql = "SELECT label->>1 FROM quorate_shard_default.alerts, json_array_elements(body::json->'labels') label \
               WHERE rule = 'cluster/NodeDown' AND label->>0 = 'node'";
    let stored = deployment.database.sql(sql);
    ensure!(stored.lines().any(|node| node == VICTIM), "the victim's alert is not in the database");
    down.extend(stored.lines().map(str::to_owned));
    println!("ha: {signal:?}: promoted after {promoted:.1?}, paged after {paged:.1?}; {}", swarm.counts());
    swarm.stop().await;
    Ok((paged, down.len() - 1))
}
