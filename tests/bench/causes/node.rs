//! A virtual agent that begins with ten minutes of history, and continues in real time. It does not answer requests.

use anyhow::{Context, ensure};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::session::{AgentMessage, AggregatorMessage, Register};
use quorate_common::model::time::{BootTime, Now, WallTime};
use quorate_proto::connect::Options;
use quorate_tests::cluster::now;
use quorate_tests::swarm::link::Link;
use quorate_tests::swarm::script::Script;
use quorate_tests::swarm::{Identity, Profile};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The tick of the moment at which a node connects.
pub const HISTORY_TICKS: u64 = 640;
/// Just under the second between two evaluations of a threshold, so that successive trials cover all of its phases.
const TICK: Duration = Duration::from_millis(950);
/// Keeps a registration within the limit on messages.
const GROUPS_PER_MESSAGE: usize = 20;

/// A running node, which ends when it is dropped.
pub struct Node {
    connected: Now,
    received: watch::Receiver<u64>,
    task: JoinSet<anyhow::Result<()>>,
}

impl Node {
    /// Connects and registers. The history follows in the background.
    pub async fn start(address: &str, identity: &Identity, profile: &Profile) -> anyhow::Result<Node> {
        let mut link = Link::open(address, identity.tls.clone(), Options::AGENT).await?;
        let (mut script, connected) = (Script::new(profile, identity.node, 1), SystemClock.now());
        link.send(AgentMessage::Hello(script.hello(None, host_clocks(connected, HISTORY_TICKS)))).await?;
        for groups in script.register()?.groups.chunks(GROUPS_PER_MESSAGE) {
            link.send(AgentMessage::Register(Register { groups: groups.to_vec(), retire: Vec::new() }))
                .await?;
        }
        let ((sender, received), mut task) = (watch::channel(0), JoinSet::new());
        task.spawn(send_frames(link, script, connected, sender));
        Ok(Node { connected, received, task })
    }

    /// When a tick is sampled. Those of the history are due at once.
    pub fn due(&self, tick: u64) -> BootTime {
        due(self.connected, tick)
    }

    /// Waits until the aggregator has received a tick.
    pub async fn until_received(&mut self, tick: u64) -> anyhow::Result<()> {
        let is_received = self.received.wait_for(|received| *received >= tick).await.is_ok();
        if !is_received {
            self.task.join_next().await.context("the node has no task")???;
        }
        ensure!(is_received, "the node's session ended");
        Ok(())
    }
}

fn due(connected: Now, tick: u64) -> BootTime {
    connected.boot + TICK * tick.saturating_sub(HISTORY_TICKS) as u32
}

/// The host booted at tick 0.
fn host_clocks(connected: Now, tick: u64) -> Now {
    let uptime_ns = |tick: u64| tick * TICK.as_nanos() as u64;
    let booted_ns = connected.wall.0 - uptime_ns(HISTORY_TICKS).cast_signed();
    Now { boot: BootTime(uptime_ns(tick)), wall: WallTime(booted_ns + uptime_ns(tick).cast_signed()) }
}

async fn send_frames(
    mut link: Link,
    mut script: Script,
    connected: Now,
    received: watch::Sender<u64>,
) -> anyhow::Result<()> {
    let (mut tick, mut echo) = (1, 0);
    loop {
        tokio::select! {
            () = tokio::time::sleep(due(connected, tick).since(now())) => {
                let mut frame = script.frame(tick, host_clocks(connected, tick))?;
                frame.echo = echo;
                link.send(AgentMessage::Frame(frame)).await?;
                tick += 1;
            }
            reply = link.next() => {
                if let AggregatorMessage::Ack(ack) = reply? {
                    echo = ack.echo;
                    received.send_replace(ack.received);
                }
            }
        }
    }
}
