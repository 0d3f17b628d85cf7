//! What an expression read, and how old that is.

use crate::query::promql::cell::{is_absent, is_stale};
use crate::query::promql::labels::NAME;
use crate::query::promql::{LabelSet, Sample};
use std::collections::HashMap;

/// What is taken for the interval of a series of which one sample is there.
const INTERVAL_MS: i64 = 60_000;
/// How many of its intervals old a series may be.
pub const AGE_MAX: f64 = 2.5;

/// A series that an expression read.
#[derive(Clone, Debug, PartialEq)]
pub struct Input {
    /// Its labels, its name among them.
    pub labels: LabelSet,
    /// How old its newest sample is, in intervals of its own.
    pub age: f64,
    /// It was read up to an earlier moment, by `offset` or the last step of a subquery, and its age is that of then.
    pub is_past: bool,
}

/// All that an expression read.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Inputs {
    /// By the value of `node`; empty for series without one.
    pub by_node: HashMap<String, Vec<Input>>,
    /// A node that is not up has more of it.
    pub is_hidden: bool,
}

impl Inputs {
    /// A series was read up to `to_ms`.
    pub fn add(&mut self, (labels, samples): (&LabelSet, &[Sample]), to_ms: i64, now_ms: i64) {
        let Some(age) = age(samples, to_ms.min(now_ms)) else { return };
        let input = Input { labels: labels.clone(), age, is_past: to_ms < now_ms };
        self.by_node.entry(labels.get("node").to_owned()).or_default().push(input);
    }

    /// What could be behind an alert: nothing in its labels says otherwise.
    pub fn behind<'a>(&'a self, alert: &'a LabelSet) -> impl Iterator<Item = &'a Input> {
        let node = alert.get("node");
        let of_node = self.by_node.get(node).into_iter().filter(move |_| !node.is_empty());
        let of_all = self.by_node.values().filter(move |_| node.is_empty());
        let agrees =
            |input: &&Input| alert.iter().all(|(name, value)| ["", value].contains(&input.labels.get(name)));
        of_node.chain(of_all).flatten().filter(agrees)
    }
}

/// How many of its intervals ago a series had its newest sample; `None` if it has ended.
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
