//! Full-size fleet and failure detection benchmarks. `tests/failures/load.rs` and `tests/failures/faults` have the short versions.

use crate::report::{Figure, with_command};
use anyhow::ensure;
use quorate_tests::measure::fleet::{Outcome, Plan};
use quorate_tests::swarm::mix::Mix;
use quorate_tests::swarm::{self, Identity, Swarm};
use quorate_tests::{Programs, detect};
use std::path::Path;
use std::time::Duration;

/// Gives 30 trials for each kind of failure.
const ROUNDS: usize = 5;
pub const CONNECT_MAX: Duration = Duration::from_secs(120);

/// A plan for `nodes` nodes with 100 series each.
pub fn plan(aggregator: &Path, core: Option<usize>, nodes: usize) -> Plan {
    Plan {
        aggregator: aggregator.to_owned(),
        core,
        nodes,
        series: 100,
        mix: Mix::Hard,
        ramp: Duration::from_secs(10),
        window: Duration::from_secs(20),
    }
}

/// Starts virtual agents, and waits until all are connected.
pub async fn connect(plan: &swarm::Plan, identities: Vec<Identity>) -> anyhow::Result<Swarm> {
    let swarm = Swarm::start(plan, identities);
    ensure!(swarm.until_all_live(CONNECT_MAX).await, "{} agents are live: {}", swarm.live(), swarm.counts());
    Ok(swarm)
}

/// The figures, with their design goals.
pub fn figures(outcome: &Outcome) -> Vec<Figure> {
    let figures = [
        Figure::new("ingest.rss_kib_per_stream", outcome.kib_per_stream, "KiB").goal(70.0),
        Figure::new("swarm.rss_kib_per_stream_100_series", outcome.kib_per_full_stream, "KiB"),
        Figure::new("swarm.paced_samples_per_s_core", outcome.samples_per_s_core, "samples/s/core")
            .goal(25_000.0),
        Figure::new("swarm.paced_cpu_ms_per_s", outcome.cpu_ms_per_s, "ms/s"),
        Figure::ms("swarm.back_after_kill_ms", outcome.back_in).goal(10_000.0),
        Figure::new("swarm.enrol_s", outcome.enrolled_in.as_secs_f64(), "s"),
    ];
    with_command("--part swarm", figures)
}

/// Runs the trials. Without network namespaces, skips silent failures and prints a notice.
pub async fn trials(programs: Programs) -> Vec<Figure> {
    let killed = detect::kills(programs.clone(), ROUNDS).await;
    let mut figures = vec![longest("detect.kill_ms_max", &killed, 2_500.0)];
    match detect::cuts(programs, ROUNDS) {
        Ok(spans) => figures.push(longest("detect.silent_ms_max", &spans, 4_000.0)),
        Err(error) => println!("skipping silent failures, no network namespaces: {error}"),
    }
    with_command("--part detect", figures)
}

fn longest(name: &'static str, spans: &[Duration], goal: f64) -> Figure {
    println!("{name}: {spans:?}");
    Figure::ms(name, spans.iter().copied().max().unwrap_or_default()).goal(goal)
}
