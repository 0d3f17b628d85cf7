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

impl Plan {
    /// The plan for `make bench`, using the programs next to the aggregator.
    pub fn for_real(aggregator: &Path) -> anyhow::Result<Plan> {
        Ok(Plan {
            agent: aggregator.with_file_name("quorate-agent"),
            aggregator: aggregator.to_owned(),
            burner: std::env::current_exe()?,
            idle: 300,
            settle: Duration::from_secs(40),
            window: Duration::from_secs(60),
            burners: 20,
            with_peer: true,
        })
    }
}

impl agent::Outcome {
    /// Quorate's figures, with the peer's if it ran.
    pub fn figures(&self) -> Vec<Figure> {
        let peer = |value: Option<f64>| (value.map(|_| PEER_EXPORTER), value);
        [
            ("agent.cpu_ms_per_s", "ms/s", self.cpu_ms_per_s, Some(5.0), peer(self.peer_cpu_ms_per_s)),
            ("agent.pss_mib", "MiB", self.pss_mib, Some(15.0), peer(self.peer_pss_mib)),
            ("agent.burner_found", "of 20", f64::from(self.found), Some(20.0), (None, None)),
            ("agent.samples_per_s", "samples/s", self.samples_per_s, None, (None, None)),
        ]
        .map(|row| figure(row, COMMAND_AGENT))
        .into()
    }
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

impl wire::Outcome {
    /// Figures for the agent on this host.
    pub fn figures(&self) -> Vec<Figure> {
        self.named(LIVE, COMMAND_WIRE)
    }

    /// Figures for the committed recording.
    pub fn figures_of_recording(&self) -> Vec<Figure> {
        self.named(RECORDED, COMMAND_REPLAY)
    }

    /// The goals are the design targets of the wire formats.
    fn named(&self, names: Names, command: &str) -> Vec<Figure> {
        let [changed, overhead, steady, sample, samples, unchanged] = names;
        let netdata = (Some(PEER_NETDATA), Some(PEER_NETDATA_BYTES_PER_SAMPLE));
        let none = (None, None);
        [
            (changed, "B", self.bytes_per_changed_cell(), Some(3.0), none),
            (overhead, "B/tick", self.overhead_bytes_per_tick(), Some(90.0), none),
            (steady, "B/tick", self.steady_overhead_bytes_per_tick(), None, none),
            (sample, "B", self.bytes_per_sample(), None, netdata),
            (samples, "samples", self.samples as f64 / self.ticks as f64, None, none),
            (unchanged, "%", self.unchanged_percent(), None, none),
        ]
        .map(|row| figure(row, command))
        .into()
    }
}

/// Name, unit, value, goal, and the peer with its value.
type Row = (&'static str, &'static str, f64, Option<f64>, (Option<&'static str>, Option<f64>));

fn figure((name, unit, value, goal, (peer, peer_value)): Row, command: &str) -> Figure {
    Figure { name, value, unit, goal, peer, peer_value, command: command.to_owned() }
}
