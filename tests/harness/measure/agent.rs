//! Measures the real agent's overhead and whether it detects short CPU bursts. All collectors are on, every process
//! is read each second, and the agent is connected to a real aggregator.
//!
//! ```text
//!   start, enrol, settle ──→ window: cpu, memory (a peer beside it) ──→ burners, one after another
//! ```
//!
//! The burners run after the window because requesting the process table also costs the agent CPU time.

use super::crowd::{Burnt, Crowd};
use super::meter::Meter;
use super::peer::Exporter;
use super::server::Server;
use crate::usage;
use anyhow::ensure;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::rng::{Rng, SystemRng};
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

/// The node's name.
pub const NODE: &str = "bench";
/// Maximum relative error of a burner's reported CPU time.
const ERROR_MAX: f64 = 0.2;
const LOOK_EVERY: Duration = Duration::from_millis(100);
const SCRAPE_EVERY: Duration = Duration::from_secs(1);

/// Settings for the agent benchmark.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The agent.
    pub agent: PathBuf,
    /// The aggregator.
    pub aggregator: PathBuf,
    /// The program that burns CPU time when run with [`super::crowd::BURN`].
    pub burner: PathBuf,
    /// Idle processes to add to the host.
    pub idle: usize,
    /// Time from the first frame to the window. Process groups become series after 30 s.
    pub settle: Duration,
    /// Length of the measured window.
    pub window: Duration,
    /// Number of one-second CPU bursts.
    pub burners: u32,
    /// A burner counts as found if it appears in the process table within this time after its burst.
    pub found_max: Duration,
    /// Whether node_exporter, if it is installed, runs beside the agent.
    pub with_peer: bool,
}

/// The results of a run.
#[derive(Clone, Copy, Debug)]
pub struct Outcome {
    /// CPU time, in ms per second.
    pub cpu_ms_per_s: f64,
    /// Proportional set size at the end.
    pub pss_mib: f64,
    /// Processes in its table.
    pub processes: usize,
    /// Samples per second.
    pub samples_per_s: f64,
    /// Wire bytes per second, in both directions.
    pub wire_bytes_per_s: f64,
    /// node_exporter's CPU time in the same window, if it ran.
    pub peer_cpu_ms_per_s: Option<f64>,
    /// node_exporter's proportional set size.
    pub peer_pss_mib: Option<f64>,
    /// Burners detected in time, with the right CPU time.
    pub found: u32,
    /// The longest detection time.
    pub found_after_max: Duration,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Outcome { cpu_ms_per_s, pss_mib, processes, samples_per_s, wire_bytes_per_s, .. } = self;
        write!(f, "{cpu_ms_per_s:.2} ms/s of cpu, {pss_mib:.1} MiB PSS, {processes} processes, ")?;
        write!(f, "{samples_per_s:.0} samples/s in {wire_bytes_per_s:.0} B/s; ")?;
        if let (Some(cpu), Some(pss)) = (self.peer_cpu_ms_per_s, self.peer_pss_mib) {
            write!(f, "node_exporter: {cpu:.2} ms/s, {pss:.1} MiB; ")?;
        }
        write!(
            f,
            "{} CPU bursts detected, the slowest after {} ms",
            self.found,
            self.found_after_max.as_millis()
        )
    }
}

/// Runs the plan.
pub async fn measure(plan: &Plan) -> anyhow::Result<Outcome> {
    let server = Server::start(&plan.aggregator, None).await?;
    server.enrol(NODE).await?;
    let meter = Meter::start(server.grpc.clone()).await?;
    let mut crowd = Crowd::start(plan.idle)?;
    let mut exporter = if plan.with_peer { Exporter::start().await? } else { None };
    let agent = server.start_agent(NODE, &plan.agent, &meter.address)?;
    server.until_stored(NODE).await?;
    tokio::time::sleep(plan.settle).await;

    let (begin, cpu, bytes) = (SystemClock.now().boot, usage::cpu(agent.pid)?, meter.bytes());
    let peer_cpu = exporter.as_ref().map(|peer| usage::cpu(peer.pid)).transpose()?;
    let collected = server.delivery(NODE).await?.collected;
    scrape(exporter.as_mut(), plan.window).await?;
    let seconds = SystemClock.now().boot.since(begin).as_secs_f64();
    let rate = |cpu: Duration| cpu.as_secs_f64() * 1e3 / seconds;
    let cpu_ms_per_s = rate(usage::cpu(agent.pid)?.saturating_sub(cpu));
    let wire_bytes_per_s = meter.bytes().since(bytes).all() as f64 / seconds;
    let (mut peer_cpu_ms_per_s, mut peer_pss_mib) = (None, None);
    if let (Some(peer), Some(before)) = (&exporter, peer_cpu) {
        peer_cpu_ms_per_s = Some(rate(usage::cpu(peer.pid)?.saturating_sub(before)));
        peer_pss_mib = Some(usage::pss_mib(peer.pid)?);
    }
    drop(exporter);
    let delivery = server.delivery(NODE).await?;
    ensure!(delivery.dropped_by_cause.is_empty(), "samples were lost: {delivery:?}");
    let samples_per_s = (delivery.collected - collected) as f64 / seconds;

    let (found, found_after_max) = burners(&server, plan).await?;
    let processes = server.processes(NODE).await?.len();
    ensure!(processes > plan.idle, "only {processes} processes are visible");
    crowd.check()?;
    // Read it after the burners, because answering requests needs memory too.
    let pss_mib = usage::pss_mib(agent.pid)?;
    agent.release().await;
    server.stop().await?;
    Ok(Outcome {
        cpu_ms_per_s,
        pss_mib,
        processes,
        samples_per_s,
        wire_bytes_per_s,
        peer_cpu_ms_per_s,
        peer_pss_mib,
        found,
        found_after_max,
    })
}

/// Waits for the window to end, scraping the peer if there is one.
async fn scrape(mut exporter: Option<&mut Exporter>, window: Duration) -> anyhow::Result<()> {
    let over = tokio::time::sleep(window);
    tokio::pin!(over);
    let mut due = tokio::time::interval(SCRAPE_EVERY);
    loop {
        tokio::select! {
            () = &mut over => return Ok(()),
            _ = due.tick() => {
                if let Some(exporter) = &mut exporter {
                    exporter.scrape().await?;
                }
            }
        }
    }
}

/// Returns how many burners were detected, and the longest detection time.
async fn burners(server: &Server, plan: &Plan) -> anyhow::Result<(u32, Duration)> {
    let (mut found, mut longest) = (0, Duration::ZERO);
    for _ in 0..plan.burners {
        // Start at a random point between two ticks.
        tokio::time::sleep(SystemRng.jitter(Duration::ZERO, Duration::from_secs(1))).await;
        let burnt = Burnt::watch(&plan.burner).await?;
        let begin = SystemClock.now().boot;
        let after = loop {
            let is_right = is_right(server, &burnt).await?;
            let after = SystemClock.now().boot.since(begin);
            if is_right || after > plan.found_max {
                break after;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        };
        if after <= plan.found_max {
            found += 1;
            longest = longest.max(after);
        }
        burnt.end().await?;
    }
    Ok((found, longest))
}

/// Whether the node's process table shows the burner with the right CPU time.
async fn is_right(server: &Server, burnt: &Burnt) -> anyhow::Result<bool> {
    let rows = server.processes(NODE).await?;
    let used = burnt.cpu.as_secs_f64();
    let right = |reported: f64| (reported - used).abs() <= used * ERROR_MAX;
    Ok(rows.iter().any(|row| row.pid == burnt.pid && right(row.cpu_seconds)))
}
