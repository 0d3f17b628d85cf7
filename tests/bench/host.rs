//! Converts the agent and wire measurements into reported figures.

use crate::report::{Figure, with_command};
use quorate_tests::measure::agent::{self, Plan};
use quorate_tests::measure::wire;
use std::path::Path;
use std::time::Duration;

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

/// Quorate's figures, with the peer's if it ran. The limits then follow the peer.
pub fn agent_figures(outcome: &agent::Outcome) -> Vec<Figure> {
    let cpu_max = outcome.peer_cpu_ms_per_s.map_or(5.0, |peer| 0.4 * peer);
    let cpu = Figure::new("agent.cpu_ms_per_s", outcome.cpu_ms_per_s, "ms/s").goal(cpu_max);
    let figures = [
        cpu.peer(PEER_EXPORTER, outcome.peer_cpu_ms_per_s),
        Figure::new("agent.pss_mib", outcome.pss_mib, "MiB")
            .goal(outcome.peer_pss_mib.unwrap_or(15.0))
            .peer(PEER_EXPORTER, outcome.peer_pss_mib),
        Figure::new("agent.burner_found", f64::from(outcome.found), "of 20").goal(20.0),
        Figure::new("agent.samples_per_s", outcome.samples_per_s, "samples/s"),
    ];
    with_command("--part agent", figures)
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
    with_command("--part wire", named(outcome, LIVE))
}

/// Figures for the committed recording.
pub fn replay_figures(outcome: &wire::Outcome) -> Vec<Figure> {
    with_command("--part replay", named(outcome, RECORDED))
}

/// The goals are the design targets of the wire formats.
fn named(outcome: &wire::Outcome, names: Names) -> [Figure; 6] {
    let [changed, overhead, steady, sample, samples, unchanged] = names;
    [
        Figure::new(changed, outcome.bytes_per_changed_cell(), "B").goal(3.0),
        Figure::new(overhead, outcome.overhead_bytes_per_tick(), "B/tick").goal(90.0),
        Figure::new(steady, outcome.steady_overhead_bytes_per_tick(), "B/tick"),
        Figure::new(sample, outcome.bytes_per_sample(), "B")
            .peer(PEER_NETDATA, PEER_NETDATA_BYTES_PER_SAMPLE),
        Figure::new(samples, outcome.samples as f64 / outcome.ticks as f64, "samples"),
        Figure::new(unchanged, outcome.unchanged_percent(), "%"),
    ]
}
