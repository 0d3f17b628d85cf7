//! The steady-state cost of 1,000 agents with 1,000 series each, sending one frame a second.
//!
//! ```text
//!   all connect ──→ a window starts ── 60 s ──→ │ measured: 5 minutes, with the seal of that window │ ──→ verify
//! ```
//!
//! The window in which the agents connect is incomplete, so its seal is not measured. The memory figure is the peak
//! since the aggregator started, so it includes enrolment and the first connections.

use crate::report::{Figure, with_command};
use anyhow::ensure;
use quorate_common::clock::{Clock, SystemClock};
use quorate_tests::measure::fleet::{self, Plan};
use quorate_tests::measure::server::Server;
use quorate_tests::swarm::enrol;
use quorate_tests::usage;
use std::path::Path;
use std::time::Duration;

const NODES: usize = 1_000;
const SERIES: usize = 1_000;
/// From the first connection to the last. The `swarm` and `join` parts measure a fleet that connects at once.
const RAMP: Duration = Duration::from_secs(40);
/// The length of a window of one-second samples.
const WINDOW_S: u64 = 300;
/// By this time after its end, a window is sealed.
const SEALED_AFTER_S: u64 = 60;
const PROGRESS_EVERY_S: u64 = 30;

/// Settings of `--part steady`.
#[derive(Clone, Debug, clap::Args)]
#[group(id = "steady")]
pub struct Flags {
    /// Five-minute windows that `--part steady` measures, after up to six minutes of warm-up.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=2_016))]
    steady_windows: u64,
}

/// Runs the fleet and returns the aggregator's mean CPU use and peak memory.
pub async fn measure(flags: &Flags, program: &Path, core: Option<usize>) -> anyhow::Result<Vec<Figure>> {
    let plan = Plan { series: SERIES, ramp: RAMP, ..crate::full::plan(program, core, NODES) };
    let server = Server::start(program, core).await?;
    let identities = enrol(server.admin(), fleet::declarations(NODES)).await?;
    let swarm = fleet::start(&plan, &server, SERIES, &identities).await?;
    let first_window = wall_s().next_multiple_of(WINDOW_S);
    run_until(&server, first_window + SEALED_AFTER_S).await?;

    let (begin, cpu, counts) = (SystemClock.now().boot, server.cpu()?, swarm.counts());
    let last_window = first_window + (flags.steady_windows - 1) * WINDOW_S;
    run_until(&server, last_window + WINDOW_S + SEALED_AFTER_S).await?;
    let seconds = SystemClock.now().boot.since(begin).as_secs_f64();
    let cpu_percent = (server.cpu()? - cpu).as_secs_f64() * 100.0 / seconds;
    let peak_mib = usage::peak_mib(server.process_id())?;
    let rate = (swarm.counts().samples - counts.samples) as f64 / seconds;
    println!(
        "steady: {rate:.0} samples/s, {cpu_percent:.1} % of a core, {peak_mib:.0} MiB; {}",
        swarm.counts()
    );
    ensure!(rate > 0.99 * (NODES * SERIES) as f64, "the agents sent only {rate:.0} samples a second");
    ensure!(is_sealed(&server, last_window)?, "the last window was not sealed within the measurement");

    let (members, _) = swarm.stop().await;
    fleet::prove(&plan, &server, &members).await?;
    server.stop().await?;
    let cpu = Figure::new("steady.cpu_percent_of_core", cpu_percent, "%").goal(10.0);
    let memory = Figure::new("steady.peak_rss_mib", peak_mib, "MiB").goal(300.0);
    Ok(with_command(&format!("--part steady --steady-windows {}", flags.steady_windows), [cpu, memory]))
}

/// Waits until a Unix time, and prints the aggregator's usage on the way.
async fn run_until(server: &Server, end_s: u64) -> anyhow::Result<()> {
    while let left @ 1.. = end_s.saturating_sub(wall_s()) {
        let (cpu, seconds) = (server.cpu()?, left.min(PROGRESS_EVERY_S));
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        let percent = (server.cpu()? - cpu).as_secs_f64() * 100.0 / seconds as f64;
        let (now, peak) = (server.resident_bytes()? >> 20, usage::peak_mib(server.process_id())?);
        println!(
            "steady: {:>3} s into a window: {percent:.1} %, {now} MiB, peak {peak:.0} MiB",
            wall_s() % WINDOW_S
        );
    }
    Ok(())
}

/// Whether the WAL of the window that starts at `start_s` is gone.
fn is_sealed(server: &Server, start_s: u64) -> anyhow::Result<bool> {
    let files: Vec<_> = std::fs::read_dir(server.history_directory())?.collect::<Result<_, _>>()?;
    let has_wal = |start_s: u64| {
        files
            .iter()
            .any(|file| file.file_name().to_string_lossy().starts_with(&format!("log-short-{start_s}-")))
    };
    Ok(!has_wal(start_s) && has_wal(start_s + WINDOW_S))
}

fn wall_s() -> u64 {
    SystemClock.now().wall.as_millis().unsigned_abs() / 1_000
}
