//! A reload adds a rule that fires 1,000 alerts at once, on 100 nodes with ten minutes of 500 series each.

use super::node::{HISTORY_TICKS, Node};
use anyhow::{Context, bail, ensure};
use quorate_common::model::time::BootTime;
use quorate_tests::cluster::now;
use quorate_tests::sink::Received;
use quorate_tests::swarm::Profile;
use quorate_tests::swarm::mix::Mix;
use quorate_tests::{Programs, usage};
use rustix::process::Signal;
use std::collections::HashSet;
use std::time::Duration;

/// The CPU time that rankings may take in the observed time: 2 s at once, and then a fifth of one core.
pub const BUDGET_S: f64 = 2.0 + OBSERVED.as_secs() as f64 / 5.0;
const OBSERVED: Duration = Duration::from_secs(30);
const NODES: usize = 100;
const SERIES: usize = 500;
const ALERTS_PER_NODE: usize = 10;
const METRIC: &str = "swarm_ratio";
/// For the work that the history leaves behind.
const SETTLE: Duration = Duration::from_secs(3);

/// What the observed time cost the aggregator, including the nodes' samples.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    pub cpu_s: f64,
    /// The peak of resident memory above its level at the reload.
    pub growth_mib: f64,
    /// From the reload to the page with the last alert.
    pub paged_ms: f64,
}

/// Starts the fleet, and observes the storm.
pub async fn measure(programs: &Programs) -> anyhow::Result<Cost> {
    let (profile, rules) = (Profile::new(1, Mix::Hard, SERIES), tempfile::tempdir()?);
    let (cluster, sink) = super::start(programs, rules.path()).await;
    let mut nodes = Vec::new();
    for identity in cluster.enrol_observers((0..NODES).map(|at| format!("node-{at}"))).await {
        nodes.push(Node::start(&cluster.ports.grpc, &identity, &profile).await?);
    }
    for node in &mut nodes {
        node.until_received(HISTORY_TICKS).await?;
    }
    tokio::time::sleep(SETTLE).await;

    std::fs::write(rules.path().join("storm.yml"), rule(&profile)?)?;
    let pid = cluster.aggregator.pid;
    let (begin, cpu_before, before_mib) = (now(), usage::cpu(pid)?, usage::resident_mib(pid)?);
    cluster.aggregator.signal(Signal::HUP);
    let mut peak_mib = before_mib;
    while now().since(begin) < OBSERVED {
        tokio::time::sleep(Duration::from_millis(50)).await;
        peak_mib = peak_mib.max(usage::resident_mib(pid)?);
    }
    let cpu_s = (usage::cpu(pid)? - cpu_before).as_secs_f64();
    for node in &mut nodes {
        node.until_received(HISTORY_TICKS + OBSERVED.as_secs()).await?;
    }
    let paged_ms = all_paged(&sink.received())?.since(begin).as_secs_f64() * 1e3;
    Ok(Cost { cpu_s, growth_mib: peak_mib - before_mib, paged_ms })
}

fn rule(profile: &Profile) -> anyhow::Result<String> {
    let specs = profile.layout.specs()?;
    let slots =
        specs.iter().filter(|spec| &*spec.metric.name == METRIC).filter_map(|it| it.labels.get("slot"));
    let slots: Vec<&str> = slots.take(ALERTS_PER_NODE).collect();
    ensure!(slots.len() == ALERTS_PER_NODE, "a node has too few series of {METRIC}");
    let expr = format!("{METRIC}{{slot=~\"{}\"}} >= 0", slots.join("|"));
    Ok(format!(
        "groups:\n- name: storm\n  rules:\n  - alert: Storm\n    expr: {expr}\n    labels: {{severity: critical}}\n"
    ))
}

/// When the receiver had every alert.
fn all_paged(received: &[Received]) -> anyhow::Result<BootTime> {
    let mut paged = HashSet::new();
    for page in received {
        let body = page.json();
        let alerts = body["alerts"].as_array().context("a page has no alerts")?.iter();
        let own = alerts.filter(|alert| alert["labels"]["alertname"] == "Storm");
        paged.extend(own.map(|alert| alert["fingerprint"].to_string()));
        if paged.len() == NODES * ALERTS_PER_NODE {
            return Ok(page.at.boot);
        }
    }
    bail!("only {} alerts were paged within {OBSERVED:?}", paged.len())
}
