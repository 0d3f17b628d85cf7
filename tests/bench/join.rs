//! Measures a fleet that joins at once from one address with one token, until every node is connected.
//!
//! Each node runs the agent's enrolment code on its own connection. Notifications are counted at a webhook receiver.

use crate::full::connect;
use crate::report::{Figure, with_command};
use anyhow::{Context, ensure};
use futures_util::future::try_join_all;
use quorate_agent::enrol::{Args, ensure, paths};
use quorate_common::clock::SystemClock;
use quorate_common::tls::{self, Credential};
use quorate_proto::v1::JoinDeclaration;
use quorate_proto::v1::create_token_request::Subject;
use quorate_tests::Programs;
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::sink::{Sink, Turn, always};
use quorate_tests::swarm::mix::Mix;
use quorate_tests::swarm::{Callers, Identity, Plan, Profile};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const GOAL_S: f64 = 30.0;
const SERIES: usize = 500;
/// How long notifications are awaited afterwards; longer than failure detection and the default `group_wait`.
const QUIET: Duration = Duration::from_secs(30);

/// Starts an aggregator that notifies `sink`.
pub async fn start_on(core: Option<usize>, programs: Programs, sink: &Sink) -> anyhow::Result<Cluster> {
    // The aggregator inherits this thread's affinity, and must not share the load generator's core.
    let own = sched_getaffinity(None)?;
    if let Some(core) = core {
        let mut server = CpuSet::new();
        server.set(core);
        sched_setaffinity(None, &server)?;
    }
    let cluster = Cluster::configured(programs, &[], Some(&sink.receiver())).await;
    sched_setaffinity(None, &own)?;
    Ok(cluster)
}

/// Reports the seconds until all nodes are connected, and the number of notifications.
pub async fn measure(programs: Programs, nodes: u64, core: Option<usize>) -> anyhow::Result<Vec<Figure>> {
    quorate_common::program::raise_descriptors();
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let cluster = start_on(core, programs, &sink).await?;
    let token = cluster.token(Subject::Join(JoinDeclaration::default())).await.token;
    // Real nodes each have their own disk, so their fsyncs must not queue up with the aggregator's.
    let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir())?;

    let begin = now();
    let identities = try_join_all((0..nodes).map(|node| join(&token, dir.path(), node))).await?;
    let joined = now().since(begin);
    let (address, profile) = (cluster.ports.grpc.clone(), Profile::new(4, Mix::Quiet, SERIES));
    let plan = Plan { address, profile, callers: Callers::Together, ramp: Duration::ZERO };
    let swarm = connect(&plan, identities).await?;
    let connected = now().since(begin);

    tokio::time::sleep(QUIET).await;
    let notifications = sink.received();
    notifications.iter().for_each(|notification| println!("notification: {}", notification.body));
    let test = cluster.run_client(&["notify", "test", "team"]).await;
    ensure!(sink.received().len() > notifications.len(), "the receiver does not work: {}", test.stderr);
    println!("join: {nodes} nodes enrolled after {joined:.1?} and connected after {connected:.1?}");
    swarm.stop().await;
    let figures = [
        Figure::new("join.connected_s", connected.as_secs_f64(), "s").goal(GOAL_S),
        Figure::new("join.notifications", notifications.len() as f64, "notifications").goal(0.0),
    ];
    Ok(with_command(&format!("--part join --join-nodes {nodes}"), figures))
}

async fn join(token: &str, dir: &Path, node: u64) -> anyhow::Result<Identity> {
    let name = format!("ip-10-0-{}-{}.ec2.internal", node / 256, node % 256);
    let (mut args, state) = (Args::default(), dir.join(&name));
    (args.token, args.name) = (Some(token.to_owned()), Some(name.clone()));
    ensure(&args.resolve()?, &state, &SystemClock).await.with_context(|| format!("{name} failed to join"))?;
    let paths = paths(&state);
    let own = Credential::load(&paths.chain, &paths.key)?;
    let tls = Arc::new(tls::client_config(&tls::load_certificates(&paths.roots)?, Some(own))?);
    Ok(Identity { name, node, tls })
}
