//! How old that is which an expression read, in intervals of each series.

use super::Input;
use crate::query::promql::cell::{is_absent, is_stale};
use crate::query::promql::{LabelSet, Sample};
use std::collections::{HashMap, HashSet};

/// What is taken for the interval of a series of which one sample is there.
const INTERVAL_MS: i64 = 60_000;
/// How many of its intervals old a series may be.
pub const AGE_MAX: f64 = 2.5;

/// Those of one round.
#[derive(Debug, Default)]
pub struct Ages {
    now: Vec<Input>,
    /// What was read up to an earlier moment, by `offset` or the last step of a subquery, and how old it was then.
    past: Vec<Input>,
}

impl Ages {
    /// A series was read up to `to_ms`.
    pub fn add(&mut self, (labels, samples): (&LabelSet, &[Sample]), to_ms: i64, now_ms: i64) {
        let list = if to_ms < now_ms { &mut self.past } else { &mut self.now };
        list.extend(age(samples, to_ms.min(now_ms)).map(|age| Input { labels: labels.clone(), age }));
    }

    /// All of them. That a series was fresh once does not count if it is known how it is now.
    pub fn by_node(mut self) -> HashMap<String, Vec<Input>> {
        if !self.past.is_empty() {
            let now: HashSet<&LabelSet> = self.now.iter().map(|input| &input.labels).collect();
            self.past.retain(|input| !now.contains(&input.labels));
        }
        let mut by_node: HashMap<String, Vec<Input>> = HashMap::new();
        for input in self.now.into_iter().chain(self.past) {
            by_node.entry(input.labels.get("node").to_owned()).or_default().push(input);
        }
        by_node
    }
}

/// How many of its intervals ago a series had its newest sample; `None` if it has ended.
pub fn age(samples: &[Sample], now_ms: i64) -> Option<f64> {
    let mut newest = samples.iter().rev();
    let last = newest.next().filter(|last| !is_stale(last.value) && !is_absent(last.value))?;
    let interval_ms = newest.next().map_or(INTERVAL_MS, |before| last.at_ms - before.at_ms);
    Some((now_ms - last.at_ms) as f64 / interval_ms.max(1) as f64)
}
