//! What happens to Quorate itself in a step, and the pages that this justifies.

use super::world::{AGGREGATOR, VOTERS, World};
use quorate_tests::sink::notified_alerts;
use quorate_tests::wait::until;
use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

const WRONG_CLOCK_FOR: Duration = Duration::from_secs(5);
/// Several evaluations, and the delivery of what they change.
const WATCH_FOR: Duration = Duration::from_secs(8);
const PAUSE_FOR: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Event {
    Quiet,
    /// It starts this many seconds ahead, and the time is corrected.
    AggregatorAhead(i64),
    BootIn1970,
    AgentClockSteps,
    /// All clocks reach the step while the programs run.
    LiveStep,
    AgentReverted,
    AgentCloned,
    Pause,
    Restore,
    Kill,
    CaRoll,
}

impl Event {
    pub async fn apply(self, world: &mut World) {
        match self {
            Event::Quiet => {}
            Event::AggregatorAhead(error_s) => {
                start_with_wrong_clock(world, error_s).await;
                let ready = world.path("ready.json");
                until("the restart after the clock reset", async || Path::new(&ready).is_file()).await;
            }
            Event::BootIn1970 => {
                let error_s = 3600 - world.now().as_millis() / 1000;
                start_with_wrong_clock(world, error_s).await;
            }
            Event::AgentClockSteps => step_agent_clock(world).await,
            Event::LiveStep => step_all_clocks(world).await,
            Event::AgentReverted => revert_agent(world).await,
            Event::AgentCloned => clone_agent(world).await,
            Event::Pause => {
                world.processes[AGGREGATOR].freeze();
                tokio::time::sleep(PAUSE_FOR).await;
                world.processes[AGGREGATOR].thaw();
            }
            Event::Restore => restore(world).await,
            Event::Kill => {
                world.kill(AGGREGATOR).await;
                world.start_aggregator().await;
            }
            Event::CaRoll => {
                world.administer("ca roll").await;
                world.processes[AGGREGATOR].signal(Signal::HUP);
            }
        }
    }

    pub fn explains(self, labels: &Value) -> bool {
        match (self, labels["alertname"].as_str().unwrap()) {
            // Samples with a wrong date are set aside, and those after the backup are gone.
            (Event::AggregatorAhead(_) | Event::Restore, "SamplesDropped") => {
                labels["cause"] == "lost_on_node"
            }
            (Event::LiveStep, "ServiceDown" | "ProbeFailing") => labels["service"] == "lasting",
            // The two agents exit in turn.
            (Event::AgentCloned, "NodeCloned" | "NodeDown" | "SamplesDropped") => labels["node"] == "n3",
            (Event::AgentCloned, "QuorumAtRisk") => true,
            _ => false,
        }
    }
}

async fn start_with_wrong_clock(world: &mut World, error_s: i64) {
    world.stop(AGGREGATOR).await;
    world.set_clock(AGGREGATOR, error_s);
    world.start_aggregator().await;
    tokio::time::sleep(WRONG_CLOCK_FOR).await;
    fs::remove_file(world.path("ready.json")).unwrap();
    world.set_clock(AGGREGATOR, 0);
}

async fn log(world: &mut World, node: &str, line: &str) {
    world.append(node, line);
    world.until_stored_once(node, line).await;
}

async fn step_agent_clock(world: &mut World) {
    log(world, "n1", "before the clock steps").await;
    for error_s in [2 * 86_400, -3600, 0] {
        let message = if error_s == 0 { "log times need no shift" } else { "shifting log times" };
        let count = || world.processes["n1"].log().matches(message).count();
        let before = count();
        world.set_clock("n1", error_s);
        until(message, async || count() > before).await;
        log(world, "n1", &format!("the clock is off by {error_s} s")).await;
    }
}

/// A failure lasts across the step, and must not resolve.
async fn step_all_clocks(world: &mut World) {
    let count = |world: &World, status: &str| {
        let alerts = notified_alerts(&world.pages.received());
        alerts
            .iter()
            .filter(|alert| alert["status"] == status && alert["labels"]["service"] == "lasting")
            .count()
    };
    world.is_service_down.store(true, Relaxed);
    world.cli(&format!("services add lasting http://{}/flaky --interval 1s", world.exporter.address)).await;
    until("both alerts of the lasting failure", async || count(world, "firing") >= 2).await;
    until_stepped(world).await;
    tokio::time::sleep(WATCH_FOR).await;
    if count(world, "resolved") > 0 {
        world.report("the clock's step resolved a lasting failure");
    }
    world.is_service_down.store(false, Relaxed);
    world.until_up(&VOTERS).await;
    world.cli("services remove lasting").await;
}

async fn until_stepped(world: &World) {
    let intermediate = || fs::read(world.path("aggregator/ca/intermediate.crt")).unwrap();
    let steps = || world.processes[AGGREGATOR].log().matches("clock stepped forward").count();
    let (first, before) = (intermediate(), steps());
    world.set_all_clocks();
    until("the internal clock's step", async || steps() > before).await;
    until("the intermediate's renewal", async || intermediate() != first).await;
}

async fn stop_and_copy(world: &mut World, node: &str, copy: &str) {
    world.stop(node).await;
    world.succeed(Path::new("cp"), &format!("-a {} {}", world.path(node), world.path(copy))).await;
}

/// Within one step, because a snapshot from before a key renewal freezes the node.
async fn revert_agent(world: &mut World) {
    stop_and_copy(world, "n2", "snapshot").await;
    world.start_agent("n2");
    log(world, "n2", "first after the snapshot").await;
    log(world, "n2", "second after the snapshot").await;
    world.stop("n2").await;
    fs::remove_dir_all(world.path("n2")).unwrap();
    fs::rename(world.path("snapshot"), world.path("n2")).unwrap();
    world.append("n2", "reverted");
    world.start_agent("n2");
    world.until_stored_once("n2", "reverted").await;
}

async fn clone_agent(world: &mut World) {
    stop_and_copy(world, "n3", "clone").await;
    let [mut original, mut clone] = ["n3", "clone"].map(|name| world.spawn_agent(name));
    until("NodeCloned", async || {
        for agent in [&mut original, &mut clone] {
            if tokio::time::timeout(Duration::from_millis(10), agent.ended()).await.is_ok() {
                *agent = world.spawn_agent(&agent.name);
            }
        }
        let alerts = notified_alerts(&world.pages.received());
        alerts.iter().any(|alert| alert["labels"]["alertname"] == "NodeCloned")
    })
    .await;
    for mut agent in [clone, original] {
        agent.kill();
        agent.ended().await;
    }
    world.start_agent("n3");
}

async fn restore(world: &mut World) {
    let backup = world.path("backup.tar");
    world.cli(&format!("backup {backup}")).await;
    world.stop(AGGREGATOR).await;
    fs::remove_dir_all(world.path(AGGREGATOR)).unwrap();
    world.administer(&format!("restore {backup}")).await;
    world.administer("init --recover --no-start --no-token").await;
    world.start_aggregator().await;
}
