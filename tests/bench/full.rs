//! Full-size fleet and failure detection benchmarks. `tests/load.rs` and `tests/faults` have the short versions.

use crate::report::Figure;
use quorate_tests::measure::fleet::{Outcome, Plan};
use quorate_tests::swarm::mix::Mix;
use quorate_tests::{Programs, detect};
use std::path::Path;
use std::time::Duration;

/// Gives 30 trials for each kind of failure.
const ROUNDS: usize = 5;
const COMMAND_SWARM: &str = "make bench BENCH='--part swarm'";
const COMMAND_DETECT: &str = "make bench BENCH='--part detect'";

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

/// The figures, with their design goals.
pub fn figures(outcome: &Outcome) -> Vec<Figure> {
    [
        ("ingest.rss_kib_per_stream", "KiB", outcome.kib_per_stream, Some(70.0)),
        ("swarm.rss_kib_per_stream_100_series", "KiB", outcome.kib_per_full_stream, None),
        ("swarm.paced_samples_per_s_core", "samples/s/core", outcome.samples_per_s_core, Some(25_000.0)),
        ("swarm.paced_cpu_ms_per_s", "ms/s", outcome.cpu_ms_per_s, None),
        ("swarm.back_after_kill_ms", "ms", millis(outcome.back_in), Some(10_000.0)),
        ("swarm.enrol_s", "s", outcome.enrolled_in.as_secs_f64(), None),
    ]
    .map(|(name, unit, value, goal)| figure(name, unit, value, goal, COMMAND_SWARM))
    .into()
}

/// Runs the trials. Without network namespaces, skips silent failures and prints a notice.
pub async fn trials(programs: Programs) -> Vec<Figure> {
    let killed = detect::kills(programs.clone(), ROUNDS).await;
    let mut figures = vec![longest("detect.kill_ms_max", &killed, 2_500.0)];
    match detect::cuts(programs, ROUNDS) {
        Ok(spans) => figures.push(longest("detect.silent_ms_max", &spans, 4_000.0)),
        Err(error) => println!("skipping silent failures, no network namespaces: {error}"),
    }
    figures
}

fn longest(name: &'static str, spans: &[Duration], goal: f64) -> Figure {
    println!("{name}: {spans:?}");
    let value = spans.iter().copied().map(millis).fold(0.0, f64::max);
    figure(name, "ms", value, Some(goal), COMMAND_DETECT)
}

fn figure(name: &'static str, unit: &'static str, value: f64, goal: Option<f64>, command: &str) -> Figure {
    Figure { name, value, unit, goal, peer: None, peer_value: None, command: command.to_owned() }
}

fn millis(span: Duration) -> f64 {
    span.as_secs_f64() * 1e3
}
