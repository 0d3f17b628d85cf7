//! Failed nodes are detected in time, and healthy nodes are never marked down.

use quorate_proto::v1::alert_service_client::AlertServiceClient;
use quorate_proto::v1::{self, Health, Liveness, MemberRole, QuorumStatus};
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::figure::{at_most, figure};
use quorate_tests::programs;
use quorate_tests::sink::{Received, Sink, Turn, always};
use quorate_tests::wait::{WAIT_MAX, eventually, require};
use std::time::Duration;

const NODES: [&str; 3] = ["n1", "n2", "n3"];

#[tokio::test]
#[ignore = "needs an idle machine"]
async fn exclusive_killed_agent_is_suspect_then_down_and_affects_quorum() {
    let (cluster, agents) = Cluster::with_voters(programs!(), &NODES).await;
    let (mut suspect, mut down) = (Vec::new(), Vec::new());
    cluster.until("quorum is available", WAIT_MAX, |r| r.quorum() == QuorumStatus::Available).await;
    for (agent, quorum) in agents.iter().zip([QuorumStatus::AtRisk, QuorumStatus::Lost, QuorumStatus::Lost]) {
        let begin = now();
        agent.kill();
        suspect.push(cluster.until_became(&agent.name, Liveness::Suspect, begin, WAIT_MAX).await);
        down.push(cluster.until_became(&agent.name, Liveness::Down, begin, WAIT_MAX).await);
        cluster.until(&format!("quorum {quorum:?}"), WAIT_MAX, |r| r.quorum() == quorum).await;
        let expect = if quorum == QuorumStatus::Lost { Health::Unhealthy } else { Health::Degraded };
        cluster.until(&format!("cluster {expect:?}"), WAIT_MAX, |r| r.health() == expect).await;
    }
    at_most("detect.kill_suspect_ms_max", &suspect, Duration::from_millis(600));
    at_most("detect.kill_ms_max", &down, Duration::from_millis(2500));
}

#[tokio::test]
#[ignore = "needs an idle machine"]
async fn exclusive_frozen_agent_is_down_within_4_s_and_recovers() {
    let (cluster, agents) = Cluster::with_voters(programs!(), &NODES).await;
    let begin = now();
    agents[1].freeze();
    let suspect = cluster.until_became("n2", Liveness::Suspect, begin, WAIT_MAX).await;
    let down = cluster.until_became("n2", Liveness::Down, begin, WAIT_MAX).await;
    let again = now();
    agents[1].thaw();
    cluster.until_became("n2", Liveness::Up, again, WAIT_MAX).await;
    assert!(suspect < down, "{}", cluster.recorder.record().story());
    at_most("detect.freeze_ms", &[down], Duration::from_secs(4));
    cluster.until("the cluster is healthy", WAIT_MAX, |record| record.health() == Health::Healthy).await;
}

#[tokio::test]
#[ignore = "needs an idle machine"]
async fn exclusive_clean_shutdown_and_restart_are_not_failures() {
    let (cluster, mut agents) = Cluster::with_voters(programs!(), &NODES).await;
    let begin = now();
    let (leaving, restarting) = (agents.remove(0), agents.remove(0));
    leaving.stop().await;
    restarting.stop().await;
    let stopped = now().since(begin);
    let _again = cluster.start_agent("n2");
    let left = cluster.until_became("n1", Liveness::Left, begin, WAIT_MAX).await;
    let record = cluster.recorder.observe(Duration::from_secs(5)).await;
    record.assert_never(Liveness::Down, &NODES, begin);
    record.assert_never(Liveness::Left, &["n2", "n3"], begin);
    assert!(record.all(&["n2", "n3"], Liveness::Up), "{}", record.story());
    assert_eq!(record.liveness("n1"), Some(Liveness::Left));
    figure("stop.two_agents_ms", stopped.as_millis());
    figure("detect.left_ms", left.as_millis());
}

#[tokio::test]
async fn aggregator_frozen_for_5_s_marks_no_node_down() {
    frozen(Duration::from_secs(5)).await;
}

#[tokio::test]
#[ignore = "needs minutes"]
async fn long_aggregator_frozen_for_60_s_marks_no_node_down() {
    frozen(Duration::from_secs(60)).await;
}

async fn frozen(span: Duration) {
    let sink = Sink::web(None, always(Turn::status(200))).await;
    let cluster = Cluster::configured(programs!(), &[], Some(&sink.receiver())).await;
    let nodes = ["n1", "n2", "n3", "n4"];
    let mut agents = Vec::new();
    for name in nodes {
        let role = if name == "n4" { MemberRole::Observer } else { MemberRole::Voter };
        cluster.enrol(name, role, "").await;
        agents.push(cluster.start_agent(name));
    }
    cluster.until_all("are up", &nodes, Liveness::Up, WAIT_MAX).await;
    let begin = now();
    cluster.aggregator.freeze();
    tokio::time::sleep(span).await;
    cluster.aggregator.thaw();
    // The earlier published state shows all nodes up, so only a newer frame is proof.
    let wall = i64::try_from(wall_seconds()).unwrap();
    let received = |node: &quorate_proto::v1::Node| node.last_heard.is_some_and(|at| at.seconds > wall);
    eventually("new heartbeats", async || {
        let listed = cluster.list().await;
        assert!(listed.iter().all(|node| node.liveness() != Liveness::Down), "{listed:?}");
        require(listed, |listed| {
            listed.len() == 4 && listed.iter().all(|node| node.liveness() == Liveness::Up && received(node))
        })
    })
    .await;
    // Let any timer that could still mark a node down expire.
    let record = cluster.recorder.observe(Duration::from_secs(5)).await;
    record.assert_never(Liveness::Down, &nodes, begin);
    record.assert_never(Liveness::Left, &nodes, begin);
    assert!(record.all(&nodes, Liveness::Up), "{}", record.story());
    let lost =
        record.transitions.iter().find(|transition| transition.kind == "quorum" && transition.to == "lost");
    assert!(lost.is_none(), "{}", record.story());
    assert!(record.logged("quorum changed").iter().all(|line| line["to"] != "lost"), "{}", record.story());
    for node in nodes {
        let delivery = cluster.node(node).await.delivery.unwrap();
        assert_eq!(delivery.dropped_by_cause.values().sum::<u64>(), 0, "{node}: {delivery:?}");
    }
    // A marker alert has the same group wait as any other, so earlier alerts are notified no later than it.
    let mark = v1::CreateAlertRequest { name: "Mark".into(), severity: "high".into(), ..Default::default() };
    AlertServiceClient::new(cluster.channel.clone()).create_alert(mark).await.unwrap();
    let is_mark = |page: &Received| page.body.contains("\"Mark\"");
    let received = sink.until(|received| received.iter().any(is_mark)).await;
    let woken: Vec<&Received> =
        received.iter().filter(|page| page.at.boot >= begin && !is_mark(page)).collect();
    assert!(woken.is_empty(), "{woken:#?}");
}

fn wall_seconds() -> u64 {
    use quorate_common::clock::{Clock, SystemClock};
    SystemClock.now().wall.as_secs_f64() as u64
}

/// The stream may skip a snapshot, and with it a transition.
#[tokio::test]
#[should_panic(expected = "node changed")]
async fn a_transition_that_the_stream_lacks_is_found_in_the_log() {
    let cluster = Cluster::start(programs!()).await;
    cluster.enrol("n1", MemberRole::Voter, "").await;
    let record = cluster.recorder.record();
    let _agent = cluster.start_agent("n1");
    cluster.aggregator.until_logged(r#""to":"up""#).await;
    record.assert_never(Liveness::Up, &["n1"], now());
}
