//! Exact quantiles of a sliding window. Each value enters and leaves a Fenwick tree of ranks once.

use super::windows::Slice;

/// The quantile of each window, from values in time order.
pub(crate) fn slide(quantile: f64, values: &[(Slice, f64)], windows: usize) -> Vec<Option<f64>> {
    let mut by_rank: Vec<usize> = (0..values.len()).collect();
    by_rank.sort_unstable_by(|left, right| values[*left].1.total_cmp(&values[*right].1));
    let mut ranks = vec![0; values.len()];
    by_rank.iter().enumerate().for_each(|(rank, at)| ranks[*at] = rank);
    let mut present = RankSet(vec![0; values.len() + 1]);
    let (mut start, mut end) = (0, 0);
    let value_of = |window: usize| {
        while values.get(end).is_some_and(|(slice, _)| slice.first <= window) {
            present.change(ranks[end], 1);
            end += 1;
        }
        while start < end && values[start].0.last < window {
            present.change(ranks[start], -1);
            start += 1;
        }
        let nth = |n: f64| values[by_rank[present.nth(n as usize)]].1;
        let position = quantile * (end - start).checked_sub(1)? as f64;
        Some(match position.fract() {
            _ if quantile < 0.0 => f64::NEG_INFINITY,
            _ if quantile > 1.0 => f64::INFINITY,
            0.0 => nth(position),
            weight => nth(position.floor()) * (1.0 - weight) + nth(position.ceil()) * weight,
        })
    };
    (0..windows).map(value_of).collect()
}

struct RankSet(Vec<usize>);

impl RankSet {
    fn change(&mut self, rank: usize, by: isize) {
        let mut at = rank + 1;
        while let Some(count) = self.0.get_mut(at) {
            *count = count.wrapping_add_signed(by);
            at += 1 << at.trailing_zeros();
        }
    }

    /// The rank that has `n` smaller ones in the set.
    fn nth(&self, mut n: usize) -> usize {
        let mut at = 0;
        for bit in (0..=self.0.len().ilog2()).rev() {
            if let Some(count) = self.0.get(at + (1 << bit)).filter(|count| **count <= n) {
                n -= count;
                at += 1 << bit;
            }
        }
        at
    }
}
