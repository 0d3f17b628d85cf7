//! Converts the agent and wire measurements into reported figures.

use crate::report::Figure;
use quorate_tests::measure::agent::{self, Plan};
use quorate_tests::measure::wire;
use std::path::Path;
use std::time::Duration;

const COMMAND_AGENT: &str = "make bench BENCH='--part agent'";
const COMMAND_WIRE: &str = "make bench BENCH='--part wire'";
const COMMAND_REPLAY: &str = "make bench BENCH='--part replay'";
/// Debian's node_exporter has no process metrics. For comparison, netdata with process groups was measured earlier at
/// 20.3 ms/s, 50.8 MiB and 10.1 B per value.
const PEER_EXPORTER: &str =
    "prometheus-node-exporter (Debian), no processes, scraped each second with gzip, same run";
const PEER_NETDATA: &str =
    "netdata 1.37 child, LZ4 stream, bytes per value: earlier measurement (2026-11-20), not same run";
const PEER_NETDATA_BYTES_PER_SAMPLE: f64 = 10.1;

/// The plan for `make bench`, using the programs next to the aggregator.
pub fn plan(aggregator: &Path) -> anyhow::Result<Plan> {
    Ok(Plan {
        agent: aggregator.with_file_name("quorate-agent"),
        aggregator: aggregator.to_owned(),
        burner: std::env::current_exe()?,
        idle: 300,
        settle: Duration::from_secs(40),
        window: Duration::from_secs(60),
        burners: 20,
        found_max: Duration::from_secs(2),
        with_peer: true,
    })
}

/// Quorate's figures, with the peer's if it ran.
pub fn agent_figures(outcome: &agent::Outcome) -> Vec<Figure> {
    let peer = |value: Option<f64>| (value.map(|_| PEER_EXPORTER), value);
    [
        ("agent.cpu_ms_per_s", "ms/s", outcome.cpu_ms_per_s, Some(5.0), peer(outcome.peer_cpu_ms_per_s)),
        ("agent.pss_mib", "MiB", outcome.pss_mib, Some(15.0), peer(outcome.peer_pss_mib)),
        ("agent.burner_found", "of 20", f64::from(outcome.found), Some(20.0), (None, None)),
        ("agent.samples_per_s", "samples/s", outcome.samples_per_s, None, (None, None)),
    ]
    .map(|row| figure(row, COMMAND_AGENT))
    .into()
}

/// The names of the wire figures, for a live or a recorded host.
type Names = [&'static str; 6];

const LIVE: Names = [
    "wire.bytes_per_changed_cell",
    "wire.overhead_bytes_per_tick",
    "wire.steady_overhead_bytes_per_tick",
    "wire.bytes_per_sample",
    "wire.samples_per_tick",
    "wire.unchanged_percent",
];
const RECORDED: Names = [
    "wire.recorded_bytes_per_changed_cell",
    "wire.recorded_overhead_bytes_per_tick",
    "wire.recorded_steady_overhead_bytes_per_tick",
    "wire.recorded_bytes_per_sample",
    "wire.recorded_samples_per_tick",
    "wire.recorded_unchanged_percent",
];

/// Figures for the agent on this host.
pub fn wire_figures(outcome: &wire::Outcome) -> Vec<Figure> {
    named(outcome, LIVE, COMMAND_WIRE)
}

/// Figures for the committed recording.
pub fn replay_figures(outcome: &wire::Outcome) -> Vec<Figure> {
    named(outcome, RECORDED, COMMAND_REPLAY)
}

/// The goals are the design targets of the wire formats.
fn named(outcome: &wire::Outcome, names: Names, command: &str) -> Vec<Figure> {
    let [changed, overhead, steady, sample, samples, unchanged] = names;
    let netdata = (Some(PEER_NETDATA), Some(PEER_NETDATA_BYTES_PER_SAMPLE));
    let none = (None, None);
    [
        (changed, "B", outcome.bytes_per_changed_cell(), Some(3.0), none),
        (overhead, "B/tick", outcome.overhead_bytes_per_tick(), Some(90.0), none),
        (steady, "B/tick", outcome.steady_overhead_bytes_per_tick(), None, none),
        (sample, "B", outcome.bytes_per_sample(), None, netdata),
        (samples, "samples", outcome.samples as f64 / outcome.ticks as f64, None, none),
        (unchanged, "%", outcome.unchanged_percent(), None, none),
    ]
    .map(|row| figure(row, command))
    .into()
}

/// Name, unit, value, goal, and the peer with its value.
type Row = (&'static str, &'static str, f64, Option<f64>, (Option<&'static str>, Option<f64>));

fn figure((name, unit, value, goal, (peer, peer_value)): Row, command: &str) -> Figure {
    Figure { name, value, unit, goal, peer, peer_value, command: command.to_owned() }
}
