//! Outputs the figures as a table and as `target/bench/results.json`.

use anyhow::{Context, ensure};
use quorate_common::clock::{Clock, SystemClock};
use serde::Serialize;
use serde_json::{Map, Value};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// One figure.
#[derive(Clone, Debug, Serialize)]
pub struct Figure {
    /// Its name, `stage.what_unit`, and its key in the file.
    #[serde(skip)]
    pub name: &'static str,
    /// The measured value.
    pub value: f64,
    /// Its unit.
    pub unit: &'static str,
    /// The target value.
    pub goal: Option<f64>,
    /// The peer it is compared with, and how that was measured.
    pub peer: Option<&'static str>,
    /// The peer's value, in the same unit.
    pub peer_value: Option<f64>,
    /// The command that reproduces it.
    pub command: String,
}

impl Figure {
    /// A figure without a goal or a peer. [`with_command`] completes it.
    pub fn new(name: &'static str, value: f64, unit: &'static str) -> Figure {
        Figure { name, value, unit, goal: None, peer: None, peer_value: None, command: String::new() }
    }

    /// A duration, in milliseconds.
    pub fn ms(name: &'static str, span: Duration) -> Figure {
        Figure::new(name, span.as_secs_f64() * 1e3, "ms")
    }

    /// Sets the goal.
    pub fn goal(self, goal: impl Into<Option<f64>>) -> Figure {
        Figure { goal: goal.into(), ..self }
    }

    /// Names the best of several peers, with its value, if any ran.
    pub fn best_peer(self, best: Option<(&'static str, f64)>) -> Figure {
        let (peer, peer_value) = best.unzip();
        Figure { peer, peer_value, ..self }
    }

    /// Names the peer, if it was measured.
    pub fn peer(self, about: &'static str, value: impl Into<Option<f64>>) -> Figure {
        self.best_peer(value.into().map(|value| (about, value)))
    }
}

/// Records the benchmark's arguments that reproduce these figures.
pub fn with_command(arguments: &str, figures: impl IntoIterator<Item = Figure>) -> Vec<Figure> {
    let command = format!("make bench BENCH='{arguments}'");
    figures.into_iter().map(|figure| Figure { command: command.clone(), ..figure }).collect()
}

/// Fails if a reaction time, an ingest rate, `--part memory` or `--part flash` misses its goal. The other goals are only printed.
pub fn check(figures: &[Figure]) -> anyhow::Result<()> {
    let missed: Vec<String> = figures
        .iter()
        .filter_map(|Figure { name, value, goal, command, .. }| {
            let goal = (*goal)?;
            let is_missed = match *name {
                "detect.kill_ms_max" | "detect.silent_ms_max" | "swarm.back_after_kill_ms" => *value > goal,
                "ingest.durable_samples_per_s_core"
                | "ingest.durable_samples_per_s_core_quiet"
                | "swarm.paced_samples_per_s_core" => *value < goal,
                _ if name.starts_with("memory.") || name.starts_with("flash.") => *value > goal,
                _ => command.contains(crate::latency::ARGUMENTS) && *value > goal,
            };
            is_missed.then(|| format!("{name} is {value:.2}, and its goal is {goal}"))
        })
        .collect();
    anyhow::ensure!(missed.is_empty(), "goals missed: {}", missed.join("; "));
    Ok(())
}

/// The median; the upper value for an even count.
pub fn median(values: Vec<f64>) -> f64 {
    percentile(values, 50)
}

/// The value that `percent` of the values lie below.
pub fn percentile(mut values: Vec<f64>, percent: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() * percent / 100).copied().unwrap_or(f64::NAN)
}

/// Prints the figures.
pub fn print(figures: &[Figure]) {
    println!("\n{:<44} {:>14} {:>14} {:>14}  unit", "figure", "value", "goal", "peer");
    for figure in figures {
        let number = |value: Option<f64>| value.map_or_else(|| "-".to_owned(), number);
        let (value, goal, peer) =
            (number(Some(figure.value)), number(figure.goal), number(figure.peer_value));
        println!("{:<44} {value:>14} {goal:>14} {peer:>14}  {}", figure.name, figure.unit);
    }
    for figure in figures.iter().filter(|figure| figure.peer.is_some()) {
        println!("peer of {}: {}", figure.name, figure.peer.unwrap_or_default());
    }
}

/// Writes the figures, and keeps the file's other entries. Each entry names its commit and date.
pub fn write(path: &Path, figures: &[Figure]) -> anyhow::Result<()> {
    let earlier = std::fs::read(path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let mut results: Map<String, Value> = earlier.unwrap_or_default();
    let (commit, date) = (Value::from(commit()?), Value::from(SystemClock.now().wall.to_string()));
    results.insert("commit".to_owned(), commit.clone());
    results.insert("date".to_owned(), date.clone());
    for figure in figures {
        let mut entry = serde_json::to_value(figure)?;
        (entry["commit"], entry["date"]) = (commit.clone(), date.clone());
        results.insert(figure.name.to_owned(), entry);
    }
    let text = serde_json::to_string_pretty(&Value::Object(results))? + "\n";
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory)?;
    }
    std::fs::write(path, text).with_context(|| format!("failed to write `{}`", path.display()))
}

fn commit() -> anyhow::Result<String> {
    let output = Command::new("git").args(["rev-parse", "HEAD"]).output().context("failed to run git")?;
    ensure!(output.status.success(), "git rev-parse failed, run this inside the repository");
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

fn number(value: f64) -> String {
    match value {
        f64::INFINITY => "failed".to_owned(),
        1e6.. => format!("{:.2} M", value / 1e6),
        1e3.. => format!("{:.1} k", value / 1e3),
        _ => format!("{value:.2}"),
    }
}
