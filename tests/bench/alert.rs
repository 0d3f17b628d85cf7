//! Measures the cost of one evaluation of all rules, for plain thresholds and for ordinary rules. Every value changes
//! between evaluations. Results are checked against the general evaluator. Prometheus gets the same samples and rules in
//! the same run.
//!
//! An evaluation covers all rule work for 15 s of samples: collecting them, evaluating, updating active alerts and
//! storing recorded series.

mod engine;
mod fleet;
mod peer;
mod workload;

use crate::report::{Figure, with_command};
use crate::store::Cores;
use crate::store::rival::Make;
use anyhow::Context;
use quorate_alerting::fast_path::MemoryPool;
use quorate_tests::Programs;
use quorate_tests::crossing::crossings;
use workload::{Mix, Source, Workload};

/// Threshold crossings. With fewer than a hundred, the maximum is reported.
const TRIALS: usize = 30;
/// The goal for ordinary rules, as a share of Prometheus' CPU time.
const RATIO_GOAL: f64 = 0.5;

/// Flags of the rule benchmark.
#[derive(Clone, Debug, clap::Args)]
pub struct AlertFlags {
    /// Nodes that every rule covers. A tenth of them take part at one sample per second.
    #[arg(long, default_value_t = 1_000)]
    pub alert_nodes: usize,
    /// Number of rules. Each node has one series per threshold rule, and one and a half per ordinary rule.
    #[arg(long, default_value_t = 1_000)]
    pub alert_rules: usize,
    /// Skip Prometheus.
    #[arg(long)]
    pub alert_alone: bool,
}

/// Measures the time from a threshold crossing to the page, with real processes.
pub async fn time_to_page(programs: Programs) -> anyhow::Result<Vec<Figure>> {
    let _cores = Cores::all()?;
    let mut spans = crossings(programs, TRIALS).await;
    spans.sort();
    println!("from sample to page: {spans:?}");
    let longest = Figure::ms("alert.sample_to_page_p99_ms", *spans.last().context("no trials")?);
    Ok(with_command("--part alert", [longest.goal(2_000.0)]))
}

/// Measures one evaluation on both sides, for each workload.
pub async fn measure(flags: &AlertFlags) -> anyhow::Result<Vec<Figure>> {
    let _cores = Cores::all()?;
    let (nodes, rules) = (flags.alert_nodes, flags.alert_rules);
    let thresholds = Workload { mix: Mix::Thresholds, source: Source::Host, nodes, rules, every_s: 15 };
    let scraped = Workload { mix: Mix::Ordinary, source: Source::Scraped, ..thresholds };
    let remote = Workload { source: Source::Remote, ..scraped };
    let host = Workload { source: Source::Host, nodes: nodes.div_ceil(10), every_s: 1, ..scraped };
    let (cached, uncached) = (MemoryPool::default(), MemoryPool::new(0));
    // The cases of one run give Prometheus the same samples.
    let runs: [&[(&'static str, Workload, &MemoryPool)]; 3] = [
        &[("alert.eval_1000x1000_cpu_s", thresholds, &cached)],
        &[
            ("alert.ordinary_scraped_cpu_s", scraped, &cached),
            ("alert.ordinary_remote_cpu_s", remote, &cached),
        ],
        &[("alert.ordinary_1s_cpu_s", host, &cached), ("alert.ordinary_1s_uncached_cpu_s", host, &uncached)],
    ];
    let (mut figures, mut ratios) = (Vec::new(), Vec::new());
    for cases in runs {
        let first = cases.first().filter(|_| !flags.alert_alone);
        let peer_value = if let Some((_, load, _)) = first { peer::measure(*load).await? } else { None };
        for (name, load, pool) in cases {
            let value = engine::measure(*load, pool)?;
            let goal = (load.mix == Mix::Thresholds).then_some(0.1);
            figures.push(Figure::new(name, value, "s").goal(goal).peer(Make::Prometheus.about(), peer_value));
            let has_goal = load.mix == Mix::Ordinary && std::ptr::eq(*pool, &cached);
            ratios.extend(peer_value.filter(|_| has_goal).map(|peer_value| value / peer_value));
        }
    }
    let worst = ratios.into_iter().reduce(f64::max);
    let ratio = |worst| Figure::new("alert.ordinary_ratio_prometheus_max", worst, "ratio").goal(RATIO_GOAL);
    figures.extend(worst.map(ratio));
    Ok(with_command("--part alert", figures))
}
