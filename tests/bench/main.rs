//! `make bench`: runs the benchmarks and writes the results. Release builds only; nothing here is shipped.
//!
//! The server is the shipped program with its default configuration, pinned to one core; the load generator uses
//! another. Rates are samples per CPU second of the server, so other load on the machine has little effect.

#![allow(unreachable_pub, reason = "an executable has no public interface")]
#![allow(clippy::print_stdout, reason = "it prints its results")]

mod alert;
mod causes;
mod check;
mod churn;
mod codec;
mod collectors;
mod dashboard;
mod discovery;
mod export;
mod failover;
mod flash;
mod full;
mod history;
mod host;
mod join;
mod latency;
mod log_queries;
mod logs;
mod memory;
mod outage;
mod page;
mod part;
mod promql;
mod query;
mod quorum;
mod replay_flags;
mod report;
mod scrape;
mod settings;
mod sockets;
mod status_page;
mod steady;
mod stops;
mod store;

use anyhow::Context;
use clap::Parser;
use codec::Cost;
use part::Part;
use quorate_tests::Programs;
use quorate_tests::measure::ingest::Outcome;
use quorate_tests::measure::load::Load;
use quorate_tests::measure::record::Wanted;
use quorate_tests::measure::{agent, burner, crowd, fleet, ingest, record, replay, wire};
use quorate_tests::swarm::mix::Mix;
use replay_flags::ReplayFlags;
use report::{Figure, median, percentile, with_command};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use std::path::{Path, PathBuf};
use std::time::Duration;

const SERVER_CORE: usize = 0;
/// A realistic cluster: every node sends once a second.
const PACED: Load =
    Load { nodes: 1_000, series: 500, ticks: 20, mix: Mix::Hard, pace: Some(Duration::from_secs(1)) };

/// Runs the benchmarks and prints the results.
#[derive(Debug, Parser)]
#[group(id = "bench")]
struct Flags {
    /// Number of virtual agents.
    #[arg(long, default_value_t = 200)]
    nodes: usize,
    /// Series per agent.
    #[arg(long, default_value_t = 500)]
    series: usize,
    /// Measured ticks per agent, timestamped one second apart. At most 800 can be verified with the default
    /// configuration: the aggregator keeps 15 minutes and accepts a burst of 1000 messages.
    #[arg(long, default_value_t = 600, value_parser = clap::value_parser!(u32).range(1..=800))]
    ticks: u32,
    /// Number of virtual agents in the real-time swarm.
    #[arg(long, default_value_t = 5_000)]
    swarm_nodes: usize,
    #[command(flatten)]
    steady: steady::Flags,
    #[command(flatten)]
    memory: memory::Flags,
    /// Number of nodes in `--part join`.
    #[arg(long, default_value_t = 1_000)]
    join_nodes: u64,
    /// Runs per figure; the median is reported.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    repeats: u32,
    /// Milliseconds between an agent's ticks, instead of full speed.
    #[arg(long)]
    pace_ms: Option<u64>,
    /// Run only this mix and skip the codec; writes no results file.
    #[arg(long, value_enum)]
    only: Option<Mix>,
    /// Run only this part, and update only its entries in the results file.
    #[arg(long, value_enum)]
    part: Option<Part>,
    /// Ticks that `--part record` records (seconds, at the default interval).
    #[arg(long, default_value_t = 3660)]
    seconds: u32,
    /// Output file of `--part record`.
    #[arg(long, default_value = "target/bench/host.qrec")]
    into: PathBuf,
    /// Label value that `--part record` replaces, as `from=to`.
    #[arg(long, value_parser = renamed)]
    rename: Vec<(String, String)>,
    #[command(flatten)]
    replay: ReplayFlags,
    /// Length of the outage in `--part outage`.
    #[arg(long, default_value_t = 24, value_parser = clap::value_parser!(u32).range(2..))]
    hours: u32,
    #[command(flatten)]
    store: store::Flags,
    #[command(flatten)]
    query: query::QueryFlags,
    #[command(flatten)]
    history: history::HistoryFlags,
    #[command(flatten)]
    alert: alert::AlertFlags,
    #[command(flatten)]
    logs: logs::Flags,
    #[command(flatten)]
    scrape: scrape::Flags,
    #[command(flatten)]
    log_queries: log_queries::Flags,
    /// Directory of the programs to measure, such as another release's. By default, that of this program.
    #[arg(long)]
    programs: Option<PathBuf>,
    /// Results file.
    #[arg(long, default_value = "target/bench/results.json")]
    results: PathBuf,
}

fn main() -> anyhow::Result<()> {
    if std::env::args().nth(1).is_some_and(|word| word == crowd::BURN) {
        return burner::burn();
    }
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let Some(done) = store::run_child(&arguments) {
        return done;
    }
    if let [word, address] = arguments.as_slice()
        && word == sockets::HOLD
    {
        return sockets::hold(address);
    }
    let flags = Flags::parse();
    let cores = std::thread::available_parallelism()?.get();
    // With one core only, loader and server have to share it.
    let core = (cores > 1).then_some(SERVER_CORE);
    // Do not pin while recording: the host should be unmodified.
    if core.is_some() && flags.part != Some(Part::Record) {
        let mut others = sched_getaffinity(None)?;
        others.unset(SERVER_CORE);
        sched_setaffinity(None, &others as &CpuSet)?;
    }
    let program = match &flags.programs {
        Some(directory) => std::path::absolute(directory)?.join("quorate-aggregator"),
        None => std::env::current_exe()?.with_file_name("quorate-aggregator"),
    };
    println!("load average: {}", machine_load()?);
    println!("aggregator: default configuration and limits, pinned to core {core:?} of {cores}");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let figures = runtime.block_on(all(&flags, &program, core))?;
    report::print(&figures);
    // Results of a non-default load must not be saved under the default's name.
    if flags.only.is_some() || flags.pace_ms.is_some() || figures.is_empty() {
        return Ok(());
    }
    report::write(&flags.results, &figures)?;
    println!("written to {}", flags.results.display());
    report::check(&figures)
}

/// The mixes, with the name and goal of their figure. Every frame is logged and synced by its commit; only the last of
/// hundreds of commits may finish after the window.
const RATES: [(Mix, &str, f64); 2] = [
    (Mix::Hard, "ingest.durable_samples_per_s_core", 4e6),
    (Mix::Quiet, "ingest.durable_samples_per_s_core_quiet", 10e6),
];

async fn all(flags: &Flags, program: &Path, core: Option<usize>) -> anyhow::Result<Vec<Figure>> {
    let mut figures = Vec::new();
    if flags.part == Some(Part::Record) {
        return record(flags, program).await.map(|()| figures);
    }
    let is_asked = |part| flags.part.unwrap_or(part) == part;
    if is_asked(Part::Ingest) {
        figures.extend(ingest(flags, program, core).await?);
    }
    // A custom ingest load was requested, which does not apply to the remaining parts.
    if flags.only.is_some() || flags.pace_ms.is_some() {
        return Ok(figures);
    }
    let plan = host::plan(program)?;
    if is_asked(Part::Agent) {
        let outcome = agent::measure(&plan).await.context("agent benchmark failed")?;
        println!("agent: {outcome}; load average: {}", machine_load()?);
        figures.extend(host::agent_figures(&outcome));
    }
    if is_asked(Part::Wire) {
        let outcome = wire::measure(&plan).await.context("wire benchmark failed")?;
        println!("wire: {outcome}; load average: {}", machine_load()?);
        figures.extend(host::wire_figures(&outcome));
    }
    if is_asked(Part::Replay) {
        let outcome =
            replay::measure(&flags.replay.plan(program)).await.context("replay benchmark failed")?;
        println!("replay: {outcome}; load average: {}", machine_load()?);
        figures.extend(host::replay_figures(&outcome));
    }
    if is_asked(Part::Swarm) {
        figures.extend(swarm(flags, program, core).await?);
    }
    if is_asked(Part::Outage) {
        figures.extend(outage(flags, program).await?);
    }
    let programs = Programs {
        agent: plan.agent.clone(),
        aggregator: plan.aggregator.clone(),
        client: program.with_file_name("quorate"),
    };
    if is_asked(Part::Join) {
        let joined = join::measure(programs.clone(), flags.join_nodes, core).await;
        figures.extend(joined.context("join benchmark failed")?);
    }
    if is_asked(Part::Detect) {
        figures.extend(full::trials(programs.clone()).await);
    }
    if is_asked(Part::Page) {
        figures.extend(page::measure(programs.clone()).await.context("page benchmark failed")?);
    }
    figures.extend(features(flags, &programs, core, &is_asked).await?);
    if is_asked(Part::Promql) {
        figures.extend(promql::measure().context("PromQL benchmark failed")?);
    }
    if is_asked(Part::Query) {
        figures.extend(query::measure(&flags.query, program).await.context("HTTP query benchmark failed")?);
    }
    if is_asked(Part::Alert) {
        figures.extend(alert::measure(&flags.alert).await.context("rule benchmark failed")?);
        figures.extend(alert::time_to_page(programs).await.context("page benchmark failed")?);
    }
    if is_asked(Part::Store) {
        figures.extend(
            store::measure(&flags.store, &flags.replay.recording).await.context("store benchmark failed")?,
        );
    }
    Ok(figures)
}

/// The benchmarks of latencies, a steady fleet, checks, scrapes, logs, dashboards, causes and history.
async fn features(
    flags: &Flags,
    programs: &Programs,
    core: Option<usize>,
    is_asked: &impl Fn(Part) -> bool,
) -> anyhow::Result<Vec<Figure>> {
    let mut figures = Vec::new();
    if is_asked(Part::Latency) {
        figures.extend(latency::measure(programs).await.context("latency benchmark failed")?);
    }
    if is_asked(Part::Steady) {
        let measured = steady::measure(&flags.steady, &programs.aggregator, core).await;
        figures.extend(measured.context("steady-state benchmark failed")?);
    }
    if is_asked(Part::Check) {
        figures.extend(check::measure(programs.clone()).await.context("check benchmark failed")?);
    }
    if is_asked(Part::Settings) {
        figures.extend(settings::measure(programs).await.context("settings benchmark failed")?);
    }
    if is_asked(Part::Quorum) {
        figures.extend(quorum::measure(programs, core).await.context("quorum benchmark failed")?);
    }
    if is_asked(Part::Stops) {
        figures.extend(stops::measure(programs, core).await.context("stop benchmark failed")?);
    }
    if is_asked(Part::Scrape) {
        figures.extend(scrape::measure(programs, &flags.scrape).await.context("scrape benchmark failed")?);
    }
    if is_asked(Part::Collectors) {
        figures.extend(collectors::measure(programs).await.context("collector benchmark failed")?);
    }
    if is_asked(Part::Discovery) {
        figures.extend(discovery::measure(programs).await.context("discovery benchmark failed")?);
    }
    if is_asked(Part::Ha) {
        let _cores = store::Cores::all()?;
        figures.extend(failover::measure(programs).await.context("failover benchmark failed")?);
        figures.extend(export::measure(programs).await.context("export benchmark failed")?);
    }
    if is_asked(Part::Churn) {
        figures.extend(churn::measure(&programs.aggregator).await.context("churn benchmark failed")?);
    }
    if is_asked(Part::Memory) {
        let _cores = store::Cores::all()?;
        figures.extend(memory::measure(&flags.memory, programs).await.context("memory benchmark failed")?);
    }
    if is_asked(Part::Logs) {
        figures.extend(logs::measure(programs, &flags.logs).await.context("log benchmark failed")?);
    }
    if is_asked(Part::Flash) {
        figures.extend(flash::measure(programs).await.context("flash benchmark failed")?);
    }
    if is_asked(Part::LogQueries) {
        let measured = log_queries::measure(programs, &flags.log_queries, flags.repeats).await;
        figures.extend(measured.context("log query benchmark failed")?);
    }
    if is_asked(Part::Complaints) {
        let measured = log_queries::complaints::measure(&programs.aggregator, &flags.log_queries).await;
        figures.extend(measured.context("complaints benchmark failed")?);
    }
    if is_asked(Part::Web) {
        figures.extend(dashboard::web(&programs.aggregator, core).await.context("web benchmark failed")?);
    }
    if is_asked(Part::StatusPage) {
        figures.extend(status_page::measure(programs.clone()).await.context("status page benchmark failed")?);
    }
    figures.extend(causes::measure_parts(programs, is_asked).await?);
    if is_asked(Part::Top) {
        figures.extend(dashboard::top(&programs.aggregator, core).await.context("top benchmark failed")?);
    }
    figures
        .extend(history::measure_parts(&flags.history, &programs.aggregator, flags.repeats, is_asked).await?);
    Ok(figures)
}

async fn record(flags: &Flags, program: &Path) -> anyhow::Result<()> {
    let (ticks, into, renamed) = (flags.seconds, flags.into.clone(), flags.rename.clone());
    let series = record::record(&host::plan(program)?, Wanted { ticks, into, renamed }).await?;
    let bytes = std::fs::metadata(&flags.into)?.len();
    println!("{ticks} ticks of {series} series in {bytes} bytes at {}", flags.into.display());
    Ok(())
}

fn renamed(text: &str) -> Result<(String, String), String> {
    let (from, to) = text.split_once('=').ok_or("expected from=to")?;
    Ok((from.to_owned(), to.to_owned()))
}

async fn swarm(flags: &Flags, program: &Path, core: Option<usize>) -> anyhow::Result<Vec<Figure>> {
    let plan = full::plan(program, core, flags.swarm_nodes);
    let outcome = fleet::measure(&plan).await.context("swarm benchmark failed")?;
    println!("swarm: {outcome}; load average: {}", machine_load()?);
    Ok(full::figures(&outcome))
}

async fn outage(flags: &Flags, program: &Path) -> anyhow::Result<Vec<Figure>> {
    let (aggregator, recording) = (program.to_owned(), flags.replay.recording.clone());
    let plan = outage::Plan { aggregator, recording, hours: flags.hours };
    let outcome = outage::measure(&plan).await.context("outage benchmark failed")?;
    println!("outage: {outcome}; load average: {}", machine_load()?);
    Ok(outcome.figures())
}

fn machine_load() -> anyhow::Result<String> {
    Ok(std::fs::read_to_string("/proc/loadavg")?.trim().to_owned())
}

async fn ingest(flags: &Flags, program: &Path, core: Option<usize>) -> anyhow::Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for (mix, name, goal) in RATES {
        if flags.only.is_some_and(|only| only != mix) {
            continue;
        }
        let value = rate(flags, program, core, mix).await?;
        let peer = store::fastest(mix).await?;
        figures.push(Figure::new(name, value, "samples/s/core").goal(goal).best_peer(peer));
    }
    if flags.only.is_none() {
        let costs: Vec<Cost> = (0..flags.repeats).map(|_| codec::measure()).collect::<anyhow::Result<_>>()?;
        let median_of = |field: fn(&Cost) -> f64| median(costs.iter().map(field).collect());
        figures.extend([
            Figure::new("ingest.paced_1000_nodes_cpu_ms_per_s", paced(program, core).await?, "ms/s"),
            Figure::new("codec.encode_ns_per_sample", median_of(|cost| cost.encode_ns), "ns/sample"),
            Figure::new("codec.decode_ns_per_sample", median_of(|cost| cost.decode_ns), "ns/sample"),
        ]);
    }
    let Flags { nodes, series, ticks, repeats, .. } = flags;
    let arguments = format!("--nodes {nodes} --series {series} --ticks {ticks} --repeats {repeats}");
    Ok(with_command(&arguments, figures))
}

/// The median rate of several runs of one mix, at full speed.
async fn rate(flags: &Flags, program: &Path, core: Option<usize>, mix: Mix) -> anyhow::Result<f64> {
    let Flags { nodes, series, .. } = *flags;
    let mut rates = Vec::new();
    for _ in 0..flags.repeats {
        let pace = flags.pace_ms.map(Duration::from_millis);
        let load = Load { nodes, series, ticks: flags.ticks as usize, mix, pace };
        rates.push(run(program, core, load).await?.samples_per_s_core());
    }
    Ok(median(rates))
}

/// The aggregator's total CPU use for a real-time cluster, including idle wake-ups, health evaluation and keepalives,
/// in milliseconds per second.
async fn paced(program: &Path, core: Option<usize>) -> anyhow::Result<f64> {
    let outcome = run(program, core, PACED).await?;
    Ok(outcome.cpu.as_secs_f64() * 1e3 / outcome.wall.as_secs_f64())
}

async fn run(program: &Path, core: Option<usize>, load: Load) -> anyhow::Result<Outcome> {
    let outcome = ingest::measure(program, core, load).await.context("a run failed")?;
    println!("{:?} {} × {}: {outcome}", load.mix, load.nodes, load.series);
    Ok(outcome)
}
