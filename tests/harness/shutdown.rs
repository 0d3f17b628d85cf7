//! Stops an aggregator with many open streams, for tests and the benchmark.

use crate::Programs;
use crate::cluster::{Cluster, now};
use crate::swarm::mix::Mix;
use crate::swarm::{Callers, Plan, Profile, Swarm};
use crate::wait::WAIT_MAX;
use rustix::process::Signal;
use std::os::unix::net::UnixDatagram;
use std::process::ExitStatus;
use std::time::Duration;

/// The number of open streams.
pub const STREAMS: usize = 200;

/// Starts an aggregator with these environment variables, and opens the streams.
pub async fn crowded(programs: Programs, variables: &[(&str, &str)]) -> (Cluster, Swarm) {
    let cluster = Cluster::start_with(programs, variables).await;
    let identities = cluster.enrol_observers((0..STREAMS).map(|at| format!("node-{at}"))).await;
    let profile = Profile::new(3, Mix::Quiet, 10);
    let ramp = Duration::from_secs(1);
    let plan = Plan { address: cluster.ports.grpc.clone(), profile, callers: Callers::Apart, ramp };
    let swarm = Swarm::start(&plan, identities);
    assert!(swarm.until_all_live(WAIT_MAX).await, "{}", swarm.counts());
    (cluster, swarm)
}

/// Sends two signals to an aggregator that is slow to stop. Returns its exit status and how long it took to exit.
pub async fn signal_twice(programs: Programs) -> (ExitStatus, Duration) {
    // A service manager that reads nothing makes stopping slow.
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("notify");
    let (_manager, filler) = (UnixDatagram::bind(&path).unwrap(), UnixDatagram::unbound().unwrap());
    filler.set_nonblocking(true).unwrap();
    while filler.send_to(b"full", &path).is_ok() {}
    let (mut cluster, _swarm) = crowded(programs, &[("NOTIFY_SOCKET", path.to_str().unwrap())]).await;
    // Both are pending when it resumes, so it cannot finish between them. Two equal signals would be merged.
    cluster.aggregator.freeze();
    cluster.aggregator.signal(Signal::TERM);
    cluster.aggregator.signal(Signal::INT);
    let begin = now();
    cluster.aggregator.thaw();
    (cluster.aggregator.ended().await, now().since(begin))
}
