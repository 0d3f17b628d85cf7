//! Computes a query's result from the generated lines, and checks both servers' responses against it.

use super::queries::{Kind, LIMIT};
use super::workload::{Line, Workload};
use anyhow::{Context, ensure};
use quorate_common::model::time::parse_rfc3339;
use serde_json::Value;
use std::collections::BTreeMap;

/// The last digits of a sum depend on the order of addition.
const TOLERANCE: f64 = 1e-9;
/// VictoriaLogs picks a quantile from a sample of the values, and does not interpolate.
const ESTIMATE_TOLERANCE: f64 = 0.25;

/// Values by grouping label and by the end of their minute, in seconds.
type Points = BTreeMap<(String, i64), f64>;

/// The result of a query.
pub struct Expected {
    kind: Kind,
    /// The text of lines by time.
    lines: BTreeMap<i64, String>,
    points: Points,
}

impl Expected {
    pub fn new(kind: Kind) -> Expected {
        Expected { kind, lines: BTreeMap::new(), points: Points::new() }
    }

    /// Adds all lines of the minute that ends at `end_s`.
    pub fn add_minute(&mut self, end_s: i64, lines: &[Line]) {
        let (sampler, reduce): (_, fn(Vec<f64>) -> f64) = match self.kind {
            Kind::Sum(sampler) => (sampler, |values| values.iter().sum()),
            Kind::P99(sampler) => (sampler, p99),
            Kind::Search(matches) => {
                let found = lines.iter().filter(|line| matches(line));
                self.lines.extend(found.map(|line| (line.at_ns, line.text.clone())));
                while self.lines.len() > LIMIT {
                    self.lines.pop_first();
                }
                return;
            }
        };
        let mut groups = BTreeMap::<_, Vec<f64>>::new();
        for (label, value) in lines.iter().filter_map(sampler) {
            groups.entry(label).or_default().push(value);
        }
        self.points
            .extend(groups.into_iter().map(|(label, values)| ((label.to_owned(), end_s), reduce(values))));
    }

    /// The result with only the points of a part of the time range.
    pub fn within(&self, view: &Workload) -> Expected {
        let mut points = self.points.clone();
        points.retain(|(_, end_s), _| (view.start_ns + 1..=view.end_ns()).contains(&(end_s * 1_000_000_000)));
        Expected { kind: self.kind, lines: self.lines.clone(), points }
    }

    /// The number of lines or points.
    pub fn size(&self) -> usize {
        self.lines.len() + self.points.len()
    }

    /// Checks a response of Loki's API.
    pub fn check_loki(&self, body: &[u8]) -> anyhow::Result<()> {
        let response = serde_json::from_slice(body)?;
        if !matches!(self.kind, Kind::Search(_)) {
            return self.check_points(&points(&response, 0).context("invalid matrix")?, TOLERANCE);
        }
        let mut found = entries(&response).context("invalid streams")?;
        found.sort_unstable();
        let is_equal = found.iter().copied().eq(self.lines.iter().map(|(at_ns, text)| (*at_ns, &**text)));
        ensure!(is_equal, "its {} lines are not the expected {}", found.len(), self.lines.len());
        Ok(())
    }

    /// Checks a response of VictoriaLogs. It does not keep the text of a JSON line, so lines are compared by time.
    pub fn check_victoria(&self, body: &[u8]) -> anyhow::Result<()> {
        let tolerance = match self.kind {
            Kind::Sum(_) => TOLERANCE,
            Kind::P99(_) => ESTIMATE_TOLERANCE,
            Kind::Search(_) => {
                let time = |row: Value| parse_rfc3339(row["_time"].as_str()?)?.try_into().ok();
                let rows = serde_json::Deserializer::from_slice(body).into_iter();
                let times: Option<Vec<i64>> = rows.map(|row| time(row.ok()?)).collect();
                let mut times = times.context("invalid rows")?;
                times.sort_unstable();
                let is_equal = times.iter().eq(self.lines.keys());
                ensure!(is_equal, "its {} lines are not the expected {}", times.len(), self.lines.len());
                return Ok(());
            }
        };
        // A bucket has the time of its start.
        self.check_points(&points(&serde_json::from_slice(body)?, 60).context("invalid matrix")?, tolerance)
    }

    fn check_points(&self, found: &Points, tolerance: f64) -> anyhow::Result<()> {
        for (key, expected) in &self.points {
            let value = found.get(key).with_context(|| format!("{key:?} is missing"))?;
            ensure!((value - expected).abs() <= tolerance * expected, "{key:?} is {value}, not {expected}");
        }
        ensure!(found.len() == self.points.len(), "{} points, not {}", found.len(), self.points.len());
        Ok(())
    }
}

/// Interpolates between the two nearest ranks, as LogQL does.
fn p99(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    let rank = 0.99 * (values.len() - 1) as f64;
    let (lower, upper) = (values[rank.floor() as usize], values[rank.ceil() as usize]);
    lower + (upper - lower) * rank.fract()
}

fn entries(response: &Value) -> Option<Vec<(i64, &str)>> {
    let mut entries = Vec::new();
    for stream in response["data"]["result"].as_array()? {
        for entry in stream["values"].as_array()? {
            entries.push((entry[0].as_str()?.parse().ok()?, entry[1].as_str()?));
        }
    }
    Some(entries)
}

fn points(response: &Value, shift_s: i64) -> Option<Points> {
    let mut points = Points::new();
    for series in response["data"]["result"].as_array()? {
        let labels = series["metric"].as_object()?.iter().filter(|(name, _)| *name != "__name__");
        let label = labels.filter_map(|(_, value)| value.as_str()).collect::<Vec<_>>().join(",");
        for point in series["values"].as_array()? {
            let key = (label.clone(), point[0].as_f64()? as i64 + shift_s);
            if points.insert(key, point[1].as_str()?.parse().ok()?).is_some() {
                return None;
            }
        }
    }
    Some(points)
}
