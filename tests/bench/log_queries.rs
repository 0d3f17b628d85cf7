//! Compares first log queries, ingest CPU time and disk use with VictoriaLogs, on the same pushed lines and all cores.
//!
//! ```text
//!   two hours of lines ─┬─► aggregator ─── restart before each query ─► times, memory; pages under query load
//!                       └─► VictoriaLogs ─ restart before each query ─► times
//!   twenty hours ─────────► aggregator ─── restart before each query ─► growth of times and memory
//! ```
//!
//! Every result must match the one computed from the generator. Lines that do not fill a block stay in the
//! aggregator's WAL, as on a live server: they count as disk use, and queries read them from memory.

mod expected;
mod first;
mod host;
mod load;
mod paging;
mod queries;
mod workload;

use crate::median;
use crate::report::{Figure, with_command};
use crate::store::Cores;
use anyhow::ensure;
use first::Timing;
use host::{Install, Product};
use load::Cost;
use queries::QUERIES;
use quorate_tests::measure::server::Place;
use quorate_tests::{Programs, victoria};
use std::fmt::Write;
use std::path::{Path, PathBuf};
use workload::Workload;

const MINUTES: i64 = 120;
const PEER_SETUP: &str = "defaults, the same pushes with JSON split into fields, same run";

/// Settings of `--part log-queries`.
#[derive(Debug, clap::Args)]
#[group(id = "log-queries")]
pub struct Flags {
    /// Lines that `--part log-queries` pushes, with times that span two hours.
    #[arg(long, default_value_t = 2_000_000, value_parser = clap::value_parser!(u64).range(200_000..))]
    log_lines: u64,
    /// Skip the run with ten times the lines.
    #[arg(long)]
    log_skip_tenfold: bool,
    /// Skip the pages under query load.
    #[arg(long)]
    log_skip_pages: bool,
    /// Keep the servers' directories and request paths in a new directory `log-queries` below this one, for profiling.
    #[arg(long)]
    log_keep: Option<PathBuf>,
    /// The VictoriaLogs program. Without it, the peer is skipped.
    #[arg(long, env = "VLOGS")]
    vlogs: Option<PathBuf>,
}

/// What one server did with a workload.
struct Outcome {
    cost: Cost,
    /// In the order of [`QUERIES`].
    timings: Vec<Timing>,
}

/// Runs the benchmark on every core, which the programs inherit.
pub async fn measure(programs: &Programs, flags: &Flags, restarts: u32) -> anyhow::Result<Vec<Figure>> {
    let _cores = Cores::all()?;
    let place = Place::below(flags.log_keep.as_deref(), "log-queries")?;
    let root = place.path();
    ensure!(root.read_dir()?.next().is_none(), "`{}` holds an earlier run: remove it", root.display());
    let install = |product, program, name| Install { product, program, directory: root.join(name) };
    let mut installs = vec![install(Product::Quorate, &programs.aggregator, "quorate")];
    match &flags.vlogs {
        Some(program) => installs.push(install(Product::VictoriaLogs, program, "victorialogs")),
        None => println!("skipping VictoriaLogs: set `VLOGS` to the path of its program"),
    }
    let workload = Workload::until_now(MINUTES, flags.log_lines);
    let outcomes = run(&installs, &workload, restarts).await?;
    let about = |program| format!("VictoriaLogs {}, {PEER_SETUP}", victoria::version_of(Some(program)));
    let about: &'static str = flags.vlogs.as_deref().map(about).unwrap_or_default().leak();
    let mut figures = compare(&outcomes[0], outcomes.get(1), about);
    if !flags.log_skip_pages {
        figures.extend(paging::measure(programs, &installs[0].data(), &workload).await?);
    }
    if !flags.log_skip_tenfold {
        let installs = [install(Product::Quorate, &programs.aggregator, "quorate-10x")];
        let tenfold =
            run(&installs, &Workload::until_now(10 * MINUTES, 10 * flags.log_lines), restarts).await?;
        figures.extend(growth(&outcomes[0], &tenfold[0]));
    }
    Ok(with_command(
        &format!("--part log-queries --log-lines {} --repeats {restarts}", flags.log_lines),
        figures,
    ))
}

/// Loads the servers and times every query on each.
async fn run(installs: &[Install<'_>], workload: &Workload, restarts: u32) -> anyhow::Result<Vec<Outcome>> {
    let (costs, expected) = load::load(installs, workload).await?;
    for install in installs {
        write_paths(install.product, workload, &install.directory.join("queries.txt"))?;
    }
    let mut outcomes: Vec<_> = costs.into_iter().map(|cost| Outcome { cost, timings: Vec::new() }).collect();
    for (query, expected) in QUERIES.iter().zip(&expected) {
        ensure!(expected.size() > 0, "no line matches the query {}: raise --log-lines", query.name);
        let mut row = format!("  {:<14} {:>5} results", query.name, expected.size());
        for (install, outcome) in installs.iter().zip(&mut outcomes) {
            let timing = first::time(install, workload, query, expected, restarts).await?;
            write!(row, ", {:?} {timing}", install.product)?;
            outcome.timings.push(timing);
        }
        println!("{row}");
    }
    Ok(outcomes)
}

/// Writes the name and request path of each query.
fn write_paths(product: Product, workload: &Workload, file: &Path) -> anyhow::Result<()> {
    let mut text = String::new();
    for query in &QUERIES {
        writeln!(text, "{} {}", query.name, query.path(product, workload))?;
    }
    Ok(std::fs::write(file, text)?)
}

fn compare(own: &Outcome, peer: Option<&Outcome>, about: &'static str) -> Vec<Figure> {
    let time = |(index, query): (usize, &queries::Query)| {
        Figure::new(query.figure, own.timings[index].ms, "ms")
            .peer(about, peer.map(|peer| peer.timings[index].ms))
    };
    let mut figures: Vec<_> = QUERIES.iter().enumerate().map(time).collect();
    let peak_mib = |outcome: &Outcome| max(outcome.timings.iter().map(|timing| timing.peak_mib));
    figures.extend([
        Figure::new("logs.query_peak_mib", peak_mib(own), "MiB").peer(about, peer.map(peak_mib)),
        Figure::new("logs.push_cpu_s", own.cost.cpu_s, "s").peer(about, peer.map(|peer| peer.cost.cpu_s)),
        Figure::new("logs.push_disk_mib", own.cost.disk_mib, "MiB")
            .peer(about, peer.map(|peer| peer.cost.disk_mib)),
    ]);
    if let Some(peer) = peer {
        let times = || ratios(own, peer, |timing| timing.ms);
        figures.extend([
            ratio("logs.query_ratio_victorialogs_max", max(times()), 1.0),
            ratio("logs.query_ratio_victorialogs_median", median(times().collect()), 0.5),
            ratio("logs.ingest_cpu_ratio_victorialogs", own.cost.cpu_s / peer.cost.cpu_s, 0.6),
            ratio("logs.disk_ratio_victorialogs", own.cost.disk_mib / peer.cost.disk_mib, 1.0),
        ]);
    }
    figures
}

/// The worst growth of any query. Memory is the peak of the whole process.
fn growth(base: &Outcome, tenfold: &Outcome) -> [Figure; 2] {
    [
        ratio("logs.query_time_growth_10x_max", max(ratios(tenfold, base, |timing| timing.ms)), 10.0),
        ratio("logs.query_memory_growth_10x_max", max(ratios(tenfold, base, |timing| timing.peak_mib)), 1.25),
    ]
}

fn ratios(one: &Outcome, other: &Outcome, field: fn(&Timing) -> f64) -> impl Iterator<Item = f64> {
    one.timings.iter().zip(&other.timings).map(move |(one, other)| field(one) / field(other))
}

fn ratio(name: &'static str, value: f64, goal: f64) -> Figure {
    Figure::new(name, value, "ratio").goal(goal)
}

fn max(values: impl Iterator<Item = f64>) -> f64 {
    values.fold(0.0, f64::max)
}
