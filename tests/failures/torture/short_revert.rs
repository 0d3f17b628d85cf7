//! An agent notices that the aggregator has one of its frames with another sampling time, as after a short revert.

use quorate_common::clock::{Clock, SystemClock};
use quorate_common::damaged;
use quorate_common::model::node::HostFacts;
use quorate_common::model::session::{AgentMessage, Epoch, Frame, Hello, PROTOCOL};
use quorate_proto::convert::SessionWriter;
use quorate_proto::current::ingest_service_client::IngestServiceClient;
use quorate_proto::current::session_response::Message as Down;
use quorate_tests::cluster::Cluster;
use quorate_tests::programs;
use quorate_tests::wait::{WAIT_MAX, until, until_some};
use std::path::Path;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

/// The epoch in the names of the segments.
fn spooled_epoch(state: &Path) -> Option<Epoch> {
    std::fs::read_dir(state.join("spool")).ok()?.flatten().find_map(|entry| {
        let name = entry.file_name().into_string().ok()?;
        let mut numbers = name.split('-').map(|number| u64::from_str_radix(number, 16).ok());
        Some(Epoch { order: numbers.next()??, nonce: numbers.next()?? })
    })
}

/// Stands in for the host before its revert.
async fn repeat_last_frame(cluster: &Cluster, epoch: Epoch, later_us: u64) {
    let channel = cluster.node_files("n1").open(&cluster.ports.grpc).await.unwrap();
    let (messages, outbox) = mpsc::channel(2);
    let (now, mut writer) = (SystemClock.now(), SessionWriter::default());
    let hello = Hello {
        protocol: PROTOCOL,
        epoch,
        boot_id: quorate_agent::epoch::boot_id().unwrap(),
        interval_ms: 1000,
        held: Vec::new(),
        facts: HostFacts::default(),
        boot_ns: now.boot.0,
        wall_ns: now.wall.0,
    };
    messages.send(writer.write(AgentMessage::Hello(hello))).await.unwrap();
    let session = IngestServiceClient::new(channel).session(ReceiverStream::new(outbox)).await;
    let mut replies = session.unwrap().into_inner();
    loop {
        let reply = tokio::time::timeout(WAIT_MAX, replies.message()).await.unwrap();
        match reply.unwrap().unwrap().message {
            Some(Down::Welcome(welcome)) => {
                let last = &welcome.last_frames[0];
                let frame = Frame {
                    seq: last.seq,
                    boot_ns: (last.boot_us + later_us) * 1000,
                    wall_ns: now.wall.0,
                    next_due_ms: 1000,
                    ..Frame::default()
                };
                messages.send(writer.write(AgentMessage::Frame(frame))).await.unwrap();
            }
            Some(Down::Ack(_)) => return,
            _ => {}
        }
    }
}

#[tokio::test]
async fn only_another_sampling_time_raises_the_alert() {
    check_alert(false).await;
}

#[tokio::test]
async fn the_sampling_times_outlast_the_aggregator() {
    check_alert(true).await;
}

async fn check_alert(restarts: bool) {
    let (mut cluster, agents) = Cluster::with_voters(programs!(), &["n1"]).await;
    let (agent, state) = (&agents[0], cluster.agent_dir("n1"));
    let epoch = until_some("a segment", async || spooled_epoch(&state)).await;
    let sessions = || agent.log().matches("session is live").count();
    agent.until_logged("session is live").await;
    for later_us in [0, 1] {
        assert!(!agent.log().contains("restored from a snapshot"), "{}", agent.log());
        agent.freeze();
        let before = sessions();
        repeat_last_frame(&cluster, epoch, later_us).await;
        if restarts {
            cluster = cluster.restart_aggregator().await;
        }
        agent.thaw();
        until("a new session", async || sessions() > before).await;
    }
    until("the alert", async || damaged::list(&state) == ["spool"]).await;
}
