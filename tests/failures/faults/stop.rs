//! Shuts down an aggregator with 200 open streams. `make bench` measures how long that takes.

use quorate_tests::programs;
use quorate_tests::shutdown::{STREAMS, crowded, signal_twice};
use quorate_tests::wait::WAIT_MAX;
use rustix::process::Signal;

#[tokio::test]
async fn shutdown_notifies_200_open_streams() {
    let (mut cluster, swarm) = crowded(programs!(), &[]).await;
    cluster.aggregator.signal(Signal::TERM);
    let status = cluster.aggregator.ended().await;
    assert!(status.success(), "{status}");
    assert!(swarm.until_live(WAIT_MAX, |live| live == 0).await, "{} still think that it runs", swarm.live());
    let counts = swarm.counts();
    assert_eq!((counts.lost, counts.refusals), (STREAMS as u64, 0), "{counts}");
}

/// An aggregator that completes its shutdown exits with 0.
#[tokio::test]
async fn second_signal_exits_without_completing_the_shutdown() {
    let (status, _) = signal_twice(programs!()).await;
    assert_eq!(status.code(), Some(1), "{status}");
}
