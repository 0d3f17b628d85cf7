//! Measures how soon a small cluster reacts to a pause, a restart, a signal and changes of membership.

use crate::report::{Figure, with_command};
use anyhow::ensure;
use quorate_common::clock::{Clock, SystemClock};
use quorate_proto::v1::{self, Liveness};
use quorate_tests::Programs;
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::shutdown::{crowded, signal_twice};
use quorate_tests::wait::{WAIT_MAX, until};
use rustix::process::Signal;
use std::time::Duration;

const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// Longer than the agents wait for a silent aggregator, so that they have to reconnect.
const PAUSE: Duration = Duration::from_secs(60);
pub const ARGUMENTS: &str = "--part latency";

/// Measures each latency once.
pub async fn measure(programs: &Programs) -> anyhow::Result<Vec<Figure>> {
    let (cluster, agents) = Cluster::with_voters(programs.clone(), &NODES).await;
    let begin = now();
    agents[0].freeze();
    cluster.until_became("n1", Liveness::Down, begin, WAIT_MAX).await;
    let begin = now();
    agents[0].thaw();
    let thawed = cluster.until_became("n1", Liveness::Up, begin, WAIT_MAX).await;
    let resumed = pause(&cluster).await;

    let begin = now();
    let request = v1::RevokeNodeRequest { name: "n2".into(), reason: "benchmark".into() };
    cluster.admin_service().revoke_node(request).await?;
    agents[1].until_logged("revoked").await;
    let revoked = now().since(begin);

    let begin = now();
    cluster.admin_service().forget_node(v1::ForgetNodeRequest { name: "n3".into() }).await?;
    cluster.until("n3 is forgotten", WAIT_MAX, |record| !record.nodes.contains_key("n3")).await;
    let forgotten = now().since(begin);

    let begin = now();
    cluster.aggregator.kill();
    let cluster = cluster.revive_aggregator().await;
    let restarted = now().since(begin);
    drop((agents, cluster));

    let figures = [
        Figure::ms("detect.thaw_ms", thawed).goal(10_000.0),
        Figure::ms("freeze.up_again_after_60_s_ms", resumed).goal(10_000.0),
        Figure::ms("revoke.session_ended_ms", revoked).goal(5_000.0),
        Figure::ms("forget.published_ms", forgotten).goal(2_000.0),
        Figure::ms("restart.serves_again_after_kill_ms", restarted).goal(5_000.0),
        Figure::ms("stop.with_200_streams_ms", stop(programs).await?).goal(10_000.0),
        Figure::ms("stop.twice_ms", signal_twice(programs.clone()).await.1).goal(400.0),
    ];
    Ok(with_command(ARGUMENTS, figures))
}

/// Pauses the aggregator, and returns the time from its return until every node has a new heartbeat and is up.
async fn pause(cluster: &Cluster) -> Duration {
    cluster.aggregator.freeze();
    tokio::time::sleep(PAUSE).await;
    cluster.aggregator.thaw();
    let begin = SystemClock.now();
    let is_new = |at: prost_types::Timestamp| at.seconds > begin.wall.as_millis() / 1000;
    let is_back = |node: &v1::Node| node.liveness() == Liveness::Up && node.last_heard.is_some_and(is_new);
    until("new heartbeats", async || cluster.list().await.iter().all(is_back)).await;
    now().since(begin.boot)
}

async fn stop(programs: &Programs) -> anyhow::Result<Duration> {
    let (mut cluster, _swarm) = crowded(programs.clone(), &[]).await;
    let begin = now();
    cluster.aggregator.signal(Signal::TERM);
    let status = cluster.aggregator.ended().await;
    ensure!(status.success(), "the aggregator ended with {status}");
    Ok(now().since(begin))
}
