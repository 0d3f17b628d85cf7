//! Compares the embedded store with Prometheus and VictoriaMetrics, which get the same samples by remote write in the
//! same run: cost per sample and per new series, disk and memory use, query latency, and recovery time after a kill.
//!
//! ```text
//!   words ─┬─→ our store, in this process or in a child that is killed
//!          ├─→ remote write ─→ Prometheus
//!          └─→ remote write ─→ VictoriaMetrics
//! ```
//!
//! A peer that is not installed has no figure. All data goes under the temporary directory, which must be on a real
//! disk.

mod child;
mod ingest;
pub mod query;
pub mod remote;
mod restart;
pub mod rival;
pub mod words;
pub mod writer;

pub use child::run as run_child;

use crate::report::{Figure, with_command};
use anyhow::ensure;
use ingest::{OVER, Outcome};
use query::Days;
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::WallTime;
use quorate_tests::swarm::mix::Mix;
use restart::Restarted;
use rival::{Fed, Make, Rival};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use std::path::{Path, PathBuf};
use words::{Fleet, Recorded, SECOND, Word};
use writer::StoreWriter;

/// Flags of the store benchmark.
#[derive(Clone, Debug, clap::Args)]
pub struct Flags {
    /// Nodes (500 series each) for the ingest and seal test, in both mixes.
    #[arg(long, default_value_t = 200)]
    pub store_nodes: usize,
    /// Ticks per node.
    #[arg(long, default_value_t = 600)]
    pub store_ticks: u64,
    /// Nodes (500 series each) for comparing disk use with the peers, with the same tick count.
    #[arg(long, default_value_t = 20)]
    pub store_peer_nodes: usize,
    /// Nodes (500 series each) for the memory and restart test.
    #[arg(long, default_value_t = 500)]
    pub store_live_nodes: usize,
    /// Ticks per node; 240 gives 60 million samples, all in one open window.
    #[arg(long, default_value_t = 240)]
    pub store_live_ticks: u64,
    /// Ticks for the peers' restart test; 240 takes them 15 minutes.
    #[arg(long, default_value_t = 40)]
    pub store_killed_ticks: u64,
    /// Nodes of 500 series with an hour of ticks, for queries.
    #[arg(long, default_value_t = 100)]
    pub store_hour_nodes: usize,
    /// Skip Prometheus and VictoriaMetrics.
    #[arg(long)]
    pub store_alone: bool,
    /// Run only this measurement.
    #[arg(long, value_enum)]
    pub store_only: Option<Only>,
}

/// One measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Only {
    /// Samples and series per second.
    Ingest,
    /// Bytes of the hard mix.
    Bytes,
    /// Bytes of the recording.
    Recording,
    /// Memory, and recovery time after a kill.
    Restart,
    /// Queries.
    Query,
}

const SERIES: usize = 500;

/// Runs the selected measurements.
pub async fn measure(flags: &Flags, recording: &Path) -> anyhow::Result<Vec<Figure>> {
    let _cores = Cores::all()?;
    let run = Run { flags: flags.clone(), recording: recording.to_owned(), from: begin() };
    let is_asked = |only| flags.store_only.unwrap_or(only) == only;
    let mut figures = Vec::new();
    if is_asked(Only::Ingest) {
        figures.extend(run.ingest().await?);
    }
    if is_asked(Only::Bytes) {
        figures.extend(run.bytes_of_hard_mix().await?);
    }
    if is_asked(Only::Recording) {
        figures.extend(run.bytes_of_recording().await?);
    }
    if is_asked(Only::Restart) {
        figures.extend(run.restart().await?);
    }
    if is_asked(Only::Query) {
        figures.extend(run.queries().await?);
    }
    Ok(figures)
}

/// Allows all cores until dropped, because the store and its peers are multi-threaded.
pub struct Cores(CpuSet);

impl Cores {
    pub fn all() -> anyhow::Result<Cores> {
        let before = sched_getaffinity(None)?;
        let mut all = CpuSet::new();
        (0..CpuSet::MAX_CPU).for_each(|core| all.set(core));
        // The kernel ignores cores that do not exist.
        sched_setaffinity(None, &all)?;
        Ok(Cores(before))
    }
}

impl Drop for Cores {
    fn drop(&mut self) {
        sched_setaffinity(None, &self.0).ok();
    }
}

/// The start of a window of every class, a few hours ago: peers accept such samples and have nothing to wait for.
pub fn begin() -> WallTime {
    let two_hours = 7_200 * SECOND;
    WallTime((SystemClock.now().wall.0 / two_hours - 2) * two_hours)
}

/// Feeds the peers 20 ticks of 200 nodes with 500 series.
async fn fed(mix: Mix) -> anyhow::Result<Vec<(&'static str, Fed)>> {
    let fleet = Fleet { mix, nodes: 200, series: SERIES, ticks: 20, from: begin() };
    let mut all = Vec::new();
    for make in Make::ALL {
        let Some(rival) = Rival::start(make).await? else { continue };
        let one = rival.feed(fleet.nodes, fleet.words())?;
        println!("{make:?}, {mix:?}: {one:?}");
        all.push((make.about(), one));
    }
    Ok(all)
}

/// The peer with the lowest value, and that value.
fn least(peers: &[(&'static str, Fed)], value: fn(&Fed) -> f64) -> Option<(&'static str, f64)> {
    let all = peers.iter().map(|(about, fed)| (*about, value(fed)));
    all.min_by(|one, other| one.1.total_cmp(&other.1))
}

/// The faster peer, and its samples per CPU second for existing series.
pub async fn fastest(mix: Mix) -> anyhow::Result<Option<(&'static str, f64)>> {
    let _cores = Cores::all()?;
    let peers = fed(mix).await?;
    let best = least(&peers, |fed| fed.rest.as_secs_f64() / (fed.samples - fed.new) as f64);
    Ok(best.map(|(about, seconds)| (about, 1.0 / seconds)))
}

struct Run {
    flags: Flags,
    recording: PathBuf,
    from: WallTime,
}

impl Run {
    fn fleet(&self, mix: Mix, nodes: usize, ticks: u64) -> Fleet {
        Fleet { mix, nodes, series: SERIES, ticks, from: self.from }
    }

    /// The peers that are fed.
    fn makes(&self) -> Vec<Make> {
        if self.flags.store_alone { Vec::new() } else { Make::ALL.into() }
    }

    fn figures(&self, only: Only, figures: Vec<Figure>) -> Vec<Figure> {
        let Flags { store_nodes, store_ticks, store_peer_nodes, store_live_nodes, store_live_ticks, .. } =
            self.flags;
        let store_killed_ticks = self.flags.store_killed_ticks;
        let hour = self.flags.store_hour_nodes;
        let only = clap::ValueEnum::to_possible_value(&only).map(|only| only.get_name().to_owned());
        let arguments = format!(
            "--part store --store-only {} --store-nodes {store_nodes} --store-ticks {store_ticks} \
             --store-peer-nodes {store_peer_nodes} --store-live-nodes {store_live_nodes} \
             --store-live-ticks {store_live_ticks} --store-killed-ticks {store_killed_ticks} \
             --store-hour-nodes {hour}",
            only.unwrap_or_default()
        );
        with_command(&arguments, figures)
    }

    /// The cost of the store alone, without transport; `--part ingest` measures the whole program.
    async fn ingest(&self) -> anyhow::Result<Vec<Figure>> {
        let mut figures = Vec::new();
        let names = [
            (Mix::Quiet, "store.kept_samples_per_s_core_quiet", "store.sealed_samples_per_s_core_quiet"),
            (Mix::Hard, "store.kept_samples_per_s_core", "store.sealed_samples_per_s_core"),
        ];
        for (mix, kept, sealed) in names {
            let dir = tempfile::tempdir()?;
            let fleet = self.fleet(mix, self.flags.store_nodes, self.flags.store_ticks);
            let outcome = ingest::measure(fleet, dir.path()).await?;
            println!("store, {mix:?}: {}", describe(&outcome));
            figures.push(Figure::new(kept, outcome.samples_per_s_core(), "samples/s/core"));
            figures.push(Figure::new(sealed, outcome.sealed_samples_per_s_core(), "samples/s/core"));
            if mix == Mix::Hard {
                let peers = if self.flags.store_alone { Vec::new() } else { fed(mix).await? };
                let series = least(&peers, |fed| fed.first.as_secs_f64() / fed.new as f64);
                let series = series.map(|(about, seconds)| (about, 1.0 / seconds));
                let value = outcome.new_series_per_s_core();
                let figure = Figure::new("ingest.new_series_per_s_core", value, "series/s/core");
                figures.push(figure.goal(200e3).best_peer(series));
            }
        }
        Ok(self.figures(Only::Ingest, figures))
    }

    async fn bytes_of_hard_mix(&self) -> anyhow::Result<Vec<Figure>> {
        let fleet = self.fleet(Mix::Hard, self.flags.store_peer_nodes, self.flags.store_ticks);
        let names = [
            "store.bytes_per_sample_hard",
            "store.constant_series_hard_percent",
            "store.ratio_victoriametrics_hard",
            "store.ratio_prometheus_hard",
        ];
        let end = fleet.at(fleet.ticks);
        let figures = self.bytes(names, end, fleet.nodes, || Ok(fleet.words())).await?;
        Ok(self.figures(Only::Bytes, figures))
    }

    async fn bytes_of_recording(&self) -> anyhow::Result<Vec<Figure>> {
        let names = [
            "store.bytes_per_sample",
            "store.constant_series_percent",
            "store.ratio_victoriametrics",
            "store.ratio_prometheus",
        ];
        let words = || Recorded::open(&self.recording, self.from);
        let end = WallTime(self.from.0 + 7_200 * SECOND);
        let figures = self.bytes(names, end, 1, words).await?;
        Ok(self.figures(Only::Recording, figures))
    }

    /// Bytes per sample for Quorate and the peers, from the same messages.
    async fn bytes<I: Iterator<Item = anyhow::Result<Word>>>(
        &self,
        [name, share, victoria, prometheus]: [&'static str; 4],
        end: WallTime,
        nodes: usize,
        words: impl Fn() -> anyhow::Result<I>,
    ) -> anyhow::Result<Vec<Figure>> {
        let dir = tempfile::tempdir()?;
        let mut writer = StoreWriter::begin(dir.path(), self.from)?;
        for word in words()? {
            writer.take(&word?).await?;
        }
        writer.durable().await?;
        writer.seal(WallTime(end.0 + OVER)).await?;
        let samples = writer.samples();
        let ours = writer.bytes()? as f64 / samples as f64;
        let (constant, series) = writer.constant();
        println!("{name}: {ours:.4} B of {samples} samples, {constant} of {series} series are constant");
        writer.stop();
        let percent = constant as f64 * 100.0 / series as f64;
        let mut figures = vec![Figure::new(name, ours, "B")];
        figures.push(Figure::new(share, percent, "%"));
        for (make, (ratio, goal)) in self.makes().into_iter().zip([(prometheus, 0.25), (victoria, 0.9)]) {
            let Some(rival) = Rival::start(make).await? else { continue };
            let fed = rival.feed(nodes, words()?)?;
            ensure!(fed.samples == samples, "{make:?} was sent {} samples, not {samples}", fed.samples);
            let theirs = rival.settled_bytes().await? as f64 / samples as f64;
            println!("{name}: {make:?} {theirs:.4} B");
            let figure = Figure::new(ratio, ours / theirs, "ours / theirs");
            figures.push(figure.goal(goal).peer(make.about(), 1.0));
        }
        Ok(figures)
    }

    async fn restart(&self) -> anyhow::Result<Vec<Figure>> {
        let Flags { store_live_nodes: nodes, store_live_ticks, store_killed_ticks, .. } = self.flags;
        // The memory test uses the peers' load; the restart test uses a larger one.
        let (fleet, full) = (
            self.fleet(Mix::Hard, nodes, store_killed_ticks),
            self.fleet(Mix::Hard, nodes, store_live_ticks),
        );
        let (ours, ours_full) = (restart::ours(fleet)?, restart::ours(full)?);
        let mut theirs = Vec::new();
        for make in self.makes() {
            theirs.extend(restart::theirs(make, fleet).await?.map(|one| (make, one)));
        }
        let least_of = |value: fn(&Restarted) -> f64| {
            let all = theirs.iter().map(|(make, one)| (make.about(), value(one)));
            all.min_by(|a, b| a.1.total_cmp(&b.1))
        };
        let memory = |one: &Restarted| one.bytes_per_series;
        let seconds = |one: &Restarted| one.took.as_secs_f64();
        let mut figures = vec![
            Figure::new("store.memory_bytes_per_series", memory(&ours), "B")
                .goal(380.0)
                .best_peer(least_of(memory)),
            Figure::new("store.memory_bytes_per_series_full", memory(&ours_full), "B").goal(380.0),
            Figure::new("store.restart_s", seconds(&ours_full), "s").goal(0.5).best_peer(least_of(seconds)),
        ];
        if let Some((make, one)) = theirs.iter().find(|(make, _)| *make == Make::Prometheus) {
            let ratio = seconds(&ours) / seconds(one);
            let ratio = Figure::new("store.restart_ratio_prometheus", ratio, "ours / theirs");
            figures.push(ratio.goal(0.1).peer(make.about(), 1.0));
        }
        Ok(self.figures(Only::Restart, figures))
    }

    async fn queries(&self) -> anyhow::Result<Vec<Figure>> {
        let dir = tempfile::tempdir()?;
        let newest = query::newest(self.fleet(Mix::Hard, 1_000, 3), dir.path()).await?;
        println!("latest of 1000 nodes: {newest}");
        let dir = tempfile::tempdir()?;
        let hour =
            query::hour(self.fleet(Mix::Quiet, self.flags.store_hour_nodes, 3_600), dir.path()).await?;
        println!("an hour of one series: {hour}");
        // Twelve 30-day periods, the first partial; then the same with data that is not yet rolled up to hours.
        let year = query::year(100, Days { hourly: 350, minutely: 0 })?;
        println!("a year of hourly rollups of 100 series: {year}");
        let open = query::year(100, Days { hourly: 350, minutely: 15 })?;
        println!("the same with half a month that is not rolled up to hours: {open}");
        let figures = vec![
            Figure::new("query.latest_1000_nodes_p99_ms", newest.p99, "ms").goal(5.0),
            Figure::new("query.hour_of_one_series_p99_ms", hour.p99, "ms").goal(1.0),
            Figure::new("query.year_of_100_series_p99_ms", year.p99, "ms").goal(50.0),
            Figure::new("query.year_until_now_of_100_series_p99_ms", open.p99, "ms"),
        ];
        Ok(self.figures(Only::Query, figures))
    }
}

fn describe(outcome: &Outcome) -> String {
    let Outcome { series, samples, begin, keep, seal, logged_bytes, sealed_bytes } = outcome;
    format!(
        "{series} new series in {begin:.2?}, {samples} more samples durable in {keep:.2?} ({:.1} ns each) and sealed \
         in {seal:.2?} ({:.1} ns each) of cpu; {} MiB before and {} MiB after, {:.3} B per sample; verified",
        keep.as_secs_f64() * 1e9 / *samples as f64,
        seal.as_secs_f64() * 1e9 / *samples as f64,
        logged_bytes >> 20,
        sealed_bytes >> 20,
        outcome.bytes_per_sample(),
    )
}
