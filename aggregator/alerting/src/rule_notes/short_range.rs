//! Finds ranges that hold fewer than two samples of a node, so that a function such as `rate` has no result for it.

use super::Checker;
use promql_parser::parser::{Expr, MatrixSelector};
use quorate_common::model::node::Member;
use quorate_common::model::time::WallTime;
use quorate_common::quantity::Period;
use quorate_promql::Query;
use quorate_query::selector::Selector;
use quorate_tsdb::SeriesId;
use std::time::Duration;

/// The functions that compare samples.
const NEED_TWO: [&str; 9] =
    ["rate", "irate", "increase", "delta", "idelta", "deriv", "predict_linear", "changes", "resets"];
/// Twice the longest sampling interval. A range of this length holds two samples of every node.
const ENOUGH: Duration = Duration::from_secs(120);
/// How far back samples are read to measure an interval.
const MEASURED_NS: i64 = 300 * 1_000_000_000;

/// A node and the interval of its samples, in seconds.
pub(super) type Sampling = (String, u64);

impl Checker<'_> {
    /// A warning for each range of a query that is too short for a node.
    pub(super) fn short_ranges(&mut self, query: &Query) -> Vec<String> {
        let warning = |matrix: &MatrixSelector| {
            let (node, seconds) = self.slowest(query, matrix)?;
            let every = Period::from_secs(seconds);
            let needed = Period::from_secs(2 * seconds);
            (matrix.range < needed.duration()).then(|| {
                format!(
                    "`{matrix}` holds fewer than two samples on {node}, which is sampled every {every}: \
                     use a range of at least {needed}"
                )
            })
        };
        compared_ranges(query.expr()).into_iter().filter(|it| it.range < ENOUGH).filter_map(warning).collect()
    }

    /// The selected node with the longest interval.
    fn slowest(&mut self, query: &Query, matrix: &MatrixSelector) -> Option<Sampling> {
        let text = matrix.vs.to_string();
        if !self.slowest.contains_key(&text) {
            let mut firsts = Vec::new();
            Selector::from(query.selection(&matrix.vs)).each(self.store, self.members, |member, found| {
                firsts.extend(found.first().map(|(id, _)| (member, *id)));
            });
            let measured = firsts.into_iter().rev().filter_map(|(member, id)| self.sampling(member, id));
            let slowest = measured.max_by_key(|(_, seconds)| *seconds);
            self.slowest.insert(text.clone(), slowest);
        }
        self.slowest.get(&text)?.clone()
    }

    /// Takes the median, which an outage or a temporary sampling rate does not change.
    fn sampling(&self, member: &Member, id: SeriesId) -> Option<Sampling> {
        let from = WallTime(self.now.0.saturating_sub(MEASURED_NS));
        let samples = self.store.samples(member.id, &[id], from, self.now).pop()?;
        let times = samples.iter().map(|sample| sample.at.as_millis());
        let mut gaps: Vec<u64> =
            times.clone().zip(times.skip(1)).map(|(at, next)| next.abs_diff(at)).collect();
        gaps.sort_unstable();
        let median_ms = gaps.get(gaps.len().checked_sub(1)? / 2)?;
        Some((member.name.to_string(), (median_ms + 500) / 1000))
    }
}

/// The range selectors that are arguments of [`NEED_TWO`].
fn compared_ranges(expr: &Expr) -> Vec<&MatrixSelector> {
    let mut found = Vec::new();
    let mut open = vec![(expr, false)];
    while let Some((expr, is_compared)) = open.pop() {
        match expr {
            Expr::MatrixSelector(matrix) if is_compared => found.push(matrix),
            Expr::Subquery(subquery) => open.push((&subquery.expr, false)),
            _ => {
                let is_compared = matches!(expr, Expr::Call(call) if NEED_TWO.contains(&call.func.name));
                open.extend(crate::history_gap::operands(expr).into_iter().map(|it| (it, is_compared)));
            }
        }
    }
    found
}
