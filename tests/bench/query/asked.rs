//! Sends queries and samples, and compares the results.

use super::host::Host;
use anyhow::{Context, ensure};
use quorate_common::clock::{Clock, SystemClock};
use quorate_tests::connection::Connection;
use serde_json::Value;
use std::collections::BTreeMap;

/// Tolerance: the last digits of a sum depend on the order of addition.
const APART_MAX: f64 = 1e-9;

/// A connection to one server, with the latency of each response.
pub struct Asked {
    pub about: &'static str,
    connection: Connection,
    took_ms: Vec<f64>,
}

impl Asked {
    /// Opens the one connection used for all queries.
    pub fn connect(host: &Host) -> anyhow::Result<Asked> {
        let connection = Connection::open(host.address, &host.token)?;
        Ok(Asked { about: host.about, connection, took_ms: Vec::new() })
    }

    /// Sends a query and returns the status and body of the response.
    pub fn get(&mut self, path: &str) -> anyhow::Result<(u16, Vec<u8>)> {
        let begin = SystemClock.now().boot;
        let response = self.connection.get(path).context(self.about)?;
        self.took_ms.push(SystemClock.now().boot.since(begin).as_secs_f64() * 1e3);
        Ok(response)
    }

    /// Sends a query that must succeed, and returns the response body.
    pub fn ask(&mut self, path: &str) -> anyhow::Result<Vec<u8>> {
        let (status, body) = self.get(path)?;
        let text = || String::from_utf8_lossy(&body).chars().take(500).collect::<String>();
        ensure!(status / 100 == 2, "{}: {path} status {status}: {}", self.about, text());
        Ok(body)
    }

    /// Sends a compressed remote write request.
    pub fn write(&mut self, packed: &[u8]) -> anyhow::Result<()> {
        self.connection.remote_write(packed).map(drop).context(self.about)
    }

    /// Discards the timings so far.
    pub fn forget(&mut self) {
        self.took_ms.clear();
    }

    /// A latency percentile.
    pub fn share(&self, percent: usize) -> f64 {
        crate::percentile(self.took_ms.clone(), percent)
    }

    /// A readable summary.
    pub fn summary(&self) -> String {
        let about = self.about.split(',').next().unwrap_or_default();
        format!("p50 {:.3} ms, p99 {:.3} ms, {about}", self.share(50), self.share(99))
    }
}

/// Series by their labels, with times and values.
type Answer = BTreeMap<String, Vec<(String, f64)>>;

fn series(answer: &[u8]) -> anyhow::Result<Answer> {
    series_without(answer, "")
}

fn series_without(answer: &[u8], label: &str) -> anyhow::Result<Answer> {
    let answer: Value = serde_json::from_slice(answer)?;
    let list = answer.pointer("/data/result").and_then(Value::as_array);
    let list = list.with_context(|| format!("no result: {answer}"))?;
    let point = |point: &Value| {
        let value = point.get(1)?.as_str()?.parse().ok()?;
        Some((time_of(point), value))
    };
    let one = |one: &Value| {
        let mut labels: BTreeMap<String, Value> = serde_json::from_value(one.get("metric")?.clone()).ok()?;
        labels.remove(label);
        let points = one.get("values").and_then(Value::as_array).cloned();
        let points = points.or_else(|| one.get("value").map(|value| vec![value.clone()]))?;
        Some((format!("{labels:?}"), points.iter().filter_map(point).collect()))
    };
    list.iter().map(|own| one(own).context("invalid series")).collect()
}

/// A point's timestamp, which each server formats differently.
fn time_of(point: &Value) -> String {
    point.get(0).and_then(Value::as_f64).map_or_else(String::new, |at| format!("{at:.3}"))
}

/// Checks that the other servers' results match the first.
pub fn compare_results(path: &str, all: &[Asked], answers: &[Vec<u8>], is_rate: bool) -> anyhow::Result<()> {
    let Some((ours, others)) = answers.split_first() else { return Ok(()) };
    let ours = series(ours)?;
    ensure!(!ours.is_empty(), "{path} returned nothing");
    for (asked, other) in all.iter().skip(1).zip(others) {
        // VictoriaMetrics computes rates differently: it includes the sample before the range and does not extrapolate.
        // Only the size of such a result can be compared, which is done for every call.
        if !(is_rate && asked.about.starts_with("VictoriaMetrics")) {
            same(&ours, &series(other)?).with_context(|| format!("{path}, {}", asked.about))?;
        }
    }
    Ok(())
}

fn same(ours: &Answer, theirs: &Answer) -> anyhow::Result<()> {
    ensure!(ours.keys().eq(theirs.keys()), "{} series, the peer has {}", ours.len(), theirs.len());
    for ((labels, own), other) in ours.iter().zip(theirs.values()) {
        let is_equal = own.len() == other.len()
            && own.iter().zip(other).all(|((at, one), (same, two))| {
                at == same && (one - two).abs() <= APART_MAX * one.abs().max(two.abs())
            });
        ensure!(is_equal, "{labels} is {own:?}, the peer has {other:?}");
    }
    Ok(())
}

/// The sum of the differences between two results, as a share of the sum of the first. A missing point counts as 0.
pub fn difference(ours: &[u8], theirs: &[u8]) -> anyhow::Result<f64> {
    // VictoriaMetrics keeps the metric name in more functions.
    let results = [series_without(ours, "__name__")?, series_without(theirs, "__name__")?];
    let mut points = BTreeMap::<_, [f64; 2]>::new();
    for (side, result) in results.iter().enumerate() {
        for (labels, own) in result {
            own.iter().for_each(|(at, value)| points.entry((labels, at)).or_default()[side] = *value);
        }
    }
    let total: f64 = points.values().map(|[own, _]| own.abs()).sum();
    let apart: f64 = points.values().map(|[own, other]| (own - other).abs()).sum();
    Ok(if apart == 0.0 { 0.0 } else { apart / total })
}

/// Checks that all results have the same number of series.
pub fn count(path: &str, answers: &[Vec<u8>]) -> anyhow::Result<()> {
    let count = |body: &Vec<u8>| body.windows(9).filter(|part| part == b"\"metric\":").count();
    let counts: Vec<usize> = answers.iter().map(count).collect();
    ensure!(counts.iter().all(|count| Some(count) == counts.first() && *count > 0), "{path}: {counts:?}");
    Ok(())
}
