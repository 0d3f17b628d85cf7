//! Measures HTTP query latency. The same hour of fleet data at 15 s is remote-written to the aggregator, Prometheus
//! and VictoriaMetrics in one run. They are queried in turn, so background load affects all alike, and timings count
//! only once their results are equal.
//!
//! ```text
//!   hour ─ remote write ─┬─→ aggregator        ├
//!                        ├─→ Prometheus        ├── the same queries, at advancing times
//!                        └─→ VictoriaMetrics   ┘
//! ```

pub mod asked;
mod bomb;
mod feed;
pub mod host;
mod hour;

use crate::report::{Figure, with_command};
use crate::store::{Cores, begin};
use anyhow::Context;
use asked::Asked;
use host::Host;
use hour::{Hour, QUESTIONS, Question};
use quorate_common::clock::{Clock, SystemClock};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Unmeasured calls of each query, to warm the caches.
const WARM: usize = 3;
/// Fast queries are repeated for this long, so that a brief load spike does not decide their figure.
const ASKED_MIN: Duration = Duration::from_secs(20);

/// Flags of the query benchmark.
#[derive(Clone, Debug, clap::Args)]
pub struct QueryFlags {
    /// Nodes (500 series each) with an hour of samples at 15 s; 1,000 give 120 million samples.
    #[arg(long, default_value_t = 1_000)]
    pub query_nodes: usize,
    /// Minimum calls per query.
    #[arg(long, default_value_t = 200)]
    pub query_calls: usize,
    /// Skip Prometheus and VictoriaMetrics.
    #[arg(long)]
    pub query_alone: bool,
    /// Run only queries whose figure name contains this.
    #[arg(long, default_value = "")]
    pub query_only: String,
    /// Directory that keeps each server's data for reuse by the next run.
    #[arg(long)]
    pub query_keep: Option<PathBuf>,
}

/// Loads the data into every server and runs the queries.
pub async fn measure(flags: &QueryFlags, program: &Path) -> anyhow::Result<Vec<Figure>> {
    let _cores = Cores::all()?;
    let kept = flags.query_keep.as_deref();
    let hour = Hour::new(flags.query_nodes, begin(), kept)?;
    let mut hosts = Host::all(program, kept, flags.query_alone).await?;
    feed::feed(&hour, &hosts).await?;
    for host in &mut hosts {
        host.settle().await?;
    }
    let mut figures = Vec::new();
    for question in QUESTIONS.iter().filter(|question| question.p50.contains(&flags.query_only)) {
        // VictoriaMetrics ends a connection after two minutes.
        let mut all = hosts.iter().map(Asked::connect).collect::<anyhow::Result<Vec<_>>>()?;
        compare(&hour, question, &mut all, flags.query_calls)?;
        figures.extend(figures_of(question, &all));
    }
    // A peer's garbage collection would affect the figure more than the heavy queries do.
    for peer in hosts.split_off(1) {
        peer.stop().await?;
    }
    let own = hosts.pop().context("no server")?;
    figures.push(bomb::measure(&hour, &own)?);
    own.stop().await?;
    Ok(with_command(&format!("--part query --query-nodes {}", flags.query_nodes), figures))
}

/// Sends the same queries to every server. The first results must be equal, later ones equal in size.
fn compare(hour: &Hour, question: &Question, all: &mut [Asked], calls: usize) -> anyhow::Result<()> {
    for turn in 0..WARM {
        let path = hour.path(question, turn)?;
        let answers = all.iter_mut().map(|asked| asked.ask(&path)).collect::<anyhow::Result<Vec<_>>>()?;
        asked::compare_results(&path, all, &answers, question.is_rate())?;
    }
    all.iter_mut().for_each(Asked::forget);
    // At most one call per node, so that none is queried twice.
    let until = SystemClock.now().boot + ASKED_MIN;
    let goes_on = |turn: &usize| *turn < WARM + calls || *turn < hour.nodes && SystemClock.now().boot < until;
    for turn in (WARM..).take_while(goes_on) {
        let path = hour.path(question, turn)?;
        let answers = all.iter_mut().map(|asked| asked.ask(&path)).collect::<anyhow::Result<Vec<_>>>()?;
        asked::count(&path, &answers)?;
    }
    for asked in &*all {
        println!("{}: {}", question.p50, asked.summary());
    }
    Ok(())
}

/// Two figures, compared with the faster peer. If it needs two milliseconds or more, the goal is to be much faster.
fn figures_of(question: &Question, all: &[Asked]) -> Vec<Figure> {
    let figure = |(name, percent, times): (&'static str, usize, f64)| {
        let (ours, peers) = all.split_first()?;
        let fastest = peers.iter().min_by(|one, other| one.share(50).total_cmp(&other.share(50)));
        let peer_value = fastest.map(|peer| peer.share(percent));
        let is_slow = fastest.is_some_and(|peer| peer.share(50) >= 2.0);
        let goal = peer_value.map(|value| if is_slow { value / times } else { value });
        let figure = Figure::new(name, ours.share(percent), "ms").goal(goal);
        Some(Figure { peer: fastest.map(|peer| peer.about), peer_value, ..figure })
    };
    [(question.p50, 50, 2.0), (question.p99, 99, 3.0)].into_iter().filter_map(figure).collect()
}
