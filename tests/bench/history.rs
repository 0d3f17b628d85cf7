//! Measures what a day of one-second history costs to load, to store and to query for the first time, compared with
//! VictoriaMetrics in the same run.
//!
//! ```text
//!   generator ─┬─ remote write ─→ aggregator, VictoriaMetrics ─┐
//!              ├─ agent frames ─→ state directory              ├─ settle ─→ restart, one query, stop; repeated
//!              │  remote write ─→ VictoriaMetrics ─────────────┘                        │
//!              └─ expected results ─────────────────────────────────────────────────→ compare
//! ```
//!
//! The data ends when the load starts, so the newest window is unsealed unless it ends during the run. Before the
//! queries, the aggregator's store gets [`classes`] that begin later. A query that is refused, warns, is not streamed or
//! is wrong has an infinite latency, which the results file holds as `null`.

mod classes;
mod data;
mod first;
mod fleet;
mod frames;
mod hosts;
mod load;
mod panels;
mod remote;
mod settle;
mod workload;

use crate::part::Part;
use crate::query::host::Host;
use crate::report::{Figure, with_command};
use crate::store::Cores;
use crate::store::rival::Make;
use anyhow::Context;
use data::{Dataset, Source};
use first::{Row, Timing};
use load::{Cost, load};
use panels::{PANELS, Panel};
use quorate_common::clock::{Clock, SystemClock};
use quorate_tests::measure::server::Place;
use remote::Shape;
use settle::{Rollups, settle};
use std::path::{Path, PathBuf};

const PEER: Make = Make::VictoriaMetrics;

/// Flags of the history benchmark.
#[derive(Clone, Debug, clap::Args)]
pub struct HistoryFlags {
    /// Nodes (83 series each, at 1 s) in `--part history`.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    history_nodes: u32,
    /// Hours of history. Remote write accepts samples up to a day old.
    #[arg(long, default_value_t = 23, value_parser = clap::value_parser!(u32).range(1..=23))]
    history_hours: u32,
    /// Repeat the run with this many times the nodes, without the peer; 1 skips that.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    history_scale: u32,
    /// Sources of the history; the flag without a value selects none.
    #[arg(long, value_enum, value_delimiter = ',', num_args = 0.., default_value = "remote,agents")]
    history_sources: Vec<Source>,
    /// Minutes of remote write with one sample per series and request; 0 skips that.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(..=600))]
    history_live_minutes: u32,
    /// Run only the queries whose name contains this.
    #[arg(long, default_value = "")]
    history_only: String,
    /// Skip VictoriaMetrics.
    #[arg(long)]
    history_alone: bool,
    /// Do not wait five minutes for rollups. The CPU and disk figures then omit them.
    #[arg(long)]
    history_skip_rollups: bool,
    /// Directory that keeps the loaded data. A later run of the same size only repeats the queries.
    #[arg(long)]
    history_keep: Option<PathBuf>,
    /// Aggregator program to measure, instead of this build's. Agent frames are still stored by this build.
    #[arg(long)]
    history_aggregator: Option<PathBuf>,
    #[command(flatten)]
    workloads: workload::WorkloadFlags,
}

/// Starts the servers on the directories of one dataset.
struct Servers<'a> {
    program: &'a Path,
    directory: PathBuf,
    has_peer: bool,
    /// Restarts per query.
    restarts: u32,
}

impl Servers<'_> {
    async fn own(&self) -> anyhow::Result<Host> {
        Host::own(self.program, Some(&self.directory)).await
    }

    async fn peer(&self) -> anyhow::Result<Host> {
        let peer = Host::peer(PEER, Some(&self.directory)).await?;
        peer.context("victoria-metrics is not installed: install it, set `VM`, or pass --history-alone")
    }

    /// Removes the data of an earlier run.
    fn clear(&self) -> std::io::Result<()> {
        std::fs::create_dir_all(&self.directory)?;
        std::fs::remove_dir_all(&self.directory)
    }
}

/// The measurements of one source at one size.
struct Outcome {
    /// Empty if the data was reused.
    costs: Vec<Cost>,
    rows: Vec<Row>,
    refusal: Option<Timing>,
}

/// One run of the benchmark.
struct Run<'a> {
    flags: &'a HistoryFlags,
    program: &'a Path,
    root: Place,
    restarts: u32,
    figures: Vec<Figure>,
}

/// Runs the parts `fleet`, `hosts` and `history`. Each latency is the median of `restarts` restarts.
pub async fn measure_parts(
    flags: &HistoryFlags,
    program: &Path,
    restarts: u32,
    is_asked: &impl Fn(Part) -> bool,
) -> anyhow::Result<Vec<Figure>> {
    let mut figures = Vec::new();
    let workloads = [
        (Part::Fleet, fleet::workload(), &flags.workloads.fleet_pods),
        (Part::Hosts, hosts::workload(), &flags.workloads.fleet_hosts),
    ];
    for (part, workload, sizes) in workloads {
        if is_asked(part) {
            let measured = workload.measure(sizes, &flags.workloads, program, restarts).await;
            figures.extend(measured.with_context(|| format!("{} benchmark failed", workload.part))?);
        }
    }
    if is_asked(Part::History) {
        figures.extend(measure(flags, program, restarts).await.context("history benchmark failed")?);
    }
    Ok(figures)
}

async fn measure(flags: &HistoryFlags, program: &Path, restarts: u32) -> anyhow::Result<Vec<Figure>> {
    let _cores = Cores::all()?;
    let program = flags.history_aggregator.as_deref().unwrap_or(program);
    let root = Place::below(flags.history_keep.as_deref(), "")?;
    let mut run = Run { flags, program, root, restarts, figures: Vec::new() };
    let (mut ratios, mut growths, mut refusals) = (Vec::new(), Vec::new(), Vec::new());
    for &source in &flags.history_sources {
        let base = run.history(source, 1).await?;
        run.report(source, &base);
        ratios.extend(base.rows.iter().filter_map(|row| Some(row.own.ms() / row.peer.as_ref()?.ms())));
        refusals.extend(base.refusal.as_ref().map(Timing::ms));
        if flags.history_scale > 1 {
            let large = run.history(source, flags.history_scale).await?;
            let growth = |(base, large): (&Row, &Row)| match base.own.ms() {
                f64::INFINITY => f64::INFINITY,
                base_ms => large.own.ms() / base_ms,
            };
            growths.extend(base.rows.iter().zip(&large.rows).map(growth));
            refusals.extend(large.refusal.as_ref().map(Timing::ms));
            if let (Source::Remote, [base, ..], [large, ..]) = (source, &*base.costs, &*large.costs) {
                let growth = large.cpu.div_duration_f64(base.cpu);
                let figure = Figure::new("write.bulk_cpu_growth", growth, "large / small");
                run.figures.push(figure.goal(f64::from(flags.history_scale)));
            }
        }
    }
    if flags.history_live_minutes > 0 {
        run.live().await?;
    }
    for (name, values, unit, goal) in [
        ("query.first_ratio_victoriametrics_max", ratios, "Quorate / VictoriaMetrics", 0.5),
        ("query.first_growth_max", growths, "large / small", flags.history_scale.into()),
        ("query.refusal_ms", refusals, "ms", 100.0),
    ] {
        if let Some(worst) = values.into_iter().reduce(f64::max) {
            run.figures.push(Figure::new(name, worst, unit).goal(goal));
        }
    }
    let HistoryFlags { history_nodes: nodes, history_hours: hours, history_scale: scale, .. } = flags;
    let skip = if flags.history_skip_rollups { " --history-skip-rollups" } else { "" };
    let size = format!("--history-nodes {nodes} --history-hours {hours} --history-scale {scale}");
    Ok(with_command(&format!("--part history {size}{skip}"), run.figures))
}

impl<'a> Run<'a> {
    fn servers(&self, name: &str, has_peer: bool) -> Servers<'a> {
        let (directory, has_peer) = (self.root.path().join(name), has_peer && !self.flags.history_alone);
        Servers { program: self.program, directory, has_peer, restarts: self.restarts }
    }

    /// Loads or reuses the history of one source, and queries it.
    async fn history(&self, source: Source, scale: u32) -> anyhow::Result<Outcome> {
        let flags = self.flags;
        let (nodes, hours) = ((flags.history_nodes * scale) as usize, flags.history_hours);
        let servers = self.servers(&format!("{}-{nodes}x{hours}h", source.name()), scale == 1);
        let marker = servers.directory.join("end");
        let is_complete = !servers.has_peer || servers.directory.join(format!("{PEER:?}")).try_exists()?;
        let kept =
            std::fs::read_to_string(&marker).ok().and_then(|end| end.parse().ok()).filter(|_| is_complete);
        let dataset =
            Dataset { source, nodes, seconds: i64::from(hours) * 3_600, end_s: kept.unwrap_or(now_s()) };
        let (samples, minute) = (dataset.samples(), dataset.end_s % 3_600 / 60);
        println!(
            "history, {}: {nodes} nodes, {hours} h, {samples} samples, to minute {minute}",
            source.name()
        );
        let rollups = if flags.history_skip_rollups { Rollups::Skip } else { Rollups::Await };
        let mut costs = Vec::new();
        if kept.is_some() {
            let own = servers.own().await?;
            settle(&own, &dataset, rollups).await?;
            println!("  reusing data that ended {} s ago: {:?}", now_s() - dataset.end_s, settle::disk(&own));
            own.stop().await?;
        } else {
            servers.clear()?;
            costs = load(&servers, &dataset, Shape::Bulk, rollups).await?;
            classes::add(&dataset, &servers.directory.join("quorate/state/history"))?;
            std::fs::write(&marker, dataset.end_s.to_string())?;
        }
        if flags.history_keep.is_some() {
            describe(&servers, &dataset)?;
        }
        let is_selected = |name: &str| name.contains(&flags.history_only);
        let panels: Vec<&Panel> = PANELS.iter().filter(|panel| is_selected(panel.name)).collect();
        let rows =
            if panels.is_empty() { Vec::new() } else { first::panels(&servers, &dataset, &panels).await? };
        let refusal = if is_selected("refusal") { first::refusal(&servers, &dataset).await? } else { None };
        Ok(Outcome { costs, rows, refusal })
    }

    /// Measures requests as Prometheus sends them, at full speed. The data ends on the hour, so sealing is included.
    async fn live(&mut self) -> anyhow::Result<()> {
        let (nodes, minutes) = (self.flags.history_nodes as usize, self.flags.history_live_minutes);
        let (seconds, end_s) = (i64::from(minutes) * 60, now_s() / 3_600 * 3_600);
        let dataset = Dataset { source: Source::Remote, nodes, seconds, end_s };
        println!("history, live remote write: {nodes} nodes, {minutes} min, {} samples", dataset.samples());
        let servers = self.servers("live", true);
        servers.clear()?;
        let costs = load(&servers, &dataset, Shape::Live, Rollups::Skip).await?;
        self.compare("write.live_cpu", "s", 0.6, costs.iter().map(|cost| cost.cpu.as_secs_f64()));
        Ok(())
    }

    fn report(&mut self, source: Source, Outcome { costs, rows, .. }: &Outcome) {
        for Row { name, own, peer } in rows {
            let (name, peer) =
                (format!("query.first_{}_{name}_ms", source.name()), peer.as_ref().map(Timing::ms));
            let figure = Figure::new(name.leak(), own.ms(), "ms");
            self.figures.push(figure.goal(peer.map(|ms| ms / 2.0)).peer(PEER.about(), peer));
        }
        let megabytes = costs.iter().map(|cost| cost.disk.total as f64 / 1e6);
        self.compare(&format!("write.{}_disk", source.name()), "MB", 0.8, megabytes);
        if source == Source::Remote {
            self.compare("write.bulk_cpu", "s", 1.0, costs.iter().map(|cost| cost.cpu.as_secs_f64()));
        }
    }

    /// Adds the aggregator's value, and its ratio to the peer's value if one follows.
    fn compare(&mut self, name: &str, unit: &'static str, goal: f64, mut values: impl Iterator<Item = f64>) {
        let (Some(own), peer) = (values.next(), values.next()) else { return };
        let figure = Figure::new(format!("{name}_{}", unit.to_lowercase()).leak(), own, unit);
        self.figures.push(figure.goal(peer.map(|peer| peer * goal)).peer(PEER.about(), peer));
        if let Some(peer) = peer {
            let name = format!("{name}_ratio_victoriametrics").leak();
            self.figures.push(Figure::new(name, own / peer, "Quorate / VictoriaMetrics").goal(goal));
        }
    }
}

/// Saves the request paths, and prints how to start the aggregator on the kept data, for profiling.
fn describe(servers: &Servers<'_>, dataset: &Dataset) -> std::io::Result<()> {
    let paths = PANELS.map(|panel| format!("{} {}\n", panel.name, panel.path(dataset)));
    std::fs::write(servers.directory.join("queries"), paths.concat())?;
    let (program, directory) = (servers.program.display(), servers.directory.display());
    println!(
        "  to profile: {program} run --dir {directory}/quorate/state --listen-grpc 127.0.0.1:0 \
         --listen-enrol 127.0.0.1:0 --listen-http 127.0.0.1:7444\n  \
         the token is in {directory}/quorate/token, and the request paths are in {directory}/queries"
    );
    Ok(())
}

fn now_s() -> i64 {
    SystemClock.now().wall.as_millis() / 1_000
}
