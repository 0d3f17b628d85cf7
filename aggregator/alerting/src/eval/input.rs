//! The series that an expression read, and their age.

use crate::history_gap::PartialData;
use quorate_promql::cell::{is_absent, is_stale};
use quorate_promql::labels::NAME;
use quorate_promql::{LabelSet, Sample};
use std::collections::HashMap;

/// The assumed interval of a series with only one sample.
const INTERVAL_MS: i64 = 60_000;
/// The age, in sample intervals, beyond which a series is stale.
pub const AGE_MAX: f64 = 2.5;

/// A series that an expression read.
#[derive(Clone, Debug, PartialEq)]
pub struct Input {
    /// Its labels, including the metric name.
    pub labels: LabelSet,
    /// The age of its newest sample, in sample intervals.
    pub age: f64,
    /// It was read up to an earlier time, by `offset` or a subquery's last step, and its age is relative to that time.
    pub is_past: bool,
}

/// All series that an expression read.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Inputs {
    /// By the value of `node`; empty for series without one.
    pub by_node: HashMap<String, Vec<Input>>,
    /// A node that is not up has further matching series.
    pub is_hidden: bool,
    /// Set if the store lacked a part of the range.
    pub partial: Option<PartialData>,
}

impl Inputs {
    /// Records a series that was read up to `to_ms`.
    pub fn add(&mut self, (labels, samples): (&LabelSet, &[Sample]), to_ms: i64, now_ms: i64) {
        let Some(age) = age(samples, to_ms.min(now_ms)) else { return };
        self.insert(labels.get("node"), Input { labels: labels.clone(), age, is_past: to_ms < now_ms });
    }

    /// Records an input with this value of `node`.
    pub(crate) fn insert(&mut self, node: &str, input: Input) {
        match self.by_node.get_mut(node) {
            Some(inputs) => inputs.push(input),
            None => drop(self.by_node.insert(node.to_owned(), vec![input])),
        }
    }

    /// The inputs whose labels do not conflict with the alert's.
    pub fn behind<'a>(&'a self, alert: &'a LabelSet) -> impl Iterator<Item = &'a Input> {
        let node = alert.get("node");
        let of_node = if node.is_empty() { None } else { self.by_node.get(node) };
        let of_all = if node.is_empty() { self.by_node.values() } else { Default::default() };
        let agrees =
            |input: &&Input| alert.iter().all(|(name, value)| ["", value].contains(&input.labels.get(name)));
        of_node.into_iter().chain(of_all).flatten().filter(agrees)
    }
}

/// The age of a series' newest sample, in sample intervals; `None` if the series has ended.
pub fn age(samples: &[Sample], now_ms: i64) -> Option<f64> {
    let mut newest = samples.iter().rev();
    let last = newest.next().filter(|last| !is_stale(last.value) && !is_absent(last.value))?;
    let interval_ms = newest.next().map_or(INTERVAL_MS, |before| last.at_ms - before.at_ms);
    Some((now_ms - last.at_ms) as f64 / interval_ms.max(1) as f64)
}

/// The name of an input's metric.
pub fn metric(input: &Input) -> &str {
    input.labels.get(NAME)
}
