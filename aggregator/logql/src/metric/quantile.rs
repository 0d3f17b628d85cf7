//! Exact quantiles of a sliding window. Each value enters and leaves a Fenwick tree of ranks once, unless the windows
//! hardly overlap.

use super::windows::Slice;
use std::collections::BTreeMap;

/// Selecting from each window separately is faster if a value is in at most this many.
const OVERLAP_MAX: usize = 6;

/// The quantile of each window.
pub(crate) fn slide(quantile: f64, slices: BTreeMap<Slice, Vec<f64>>, windows: usize) -> Vec<Option<f64>> {
    if slices.keys().all(|slice| slice.last - slice.first < OVERLAP_MAX) {
        return by_selection(quantile, &slices, windows);
    }
    let sorted =
        slices.into_iter().flat_map(|(slice, values)| values.into_iter().map(move |value| (slice, value)));
    by_ranks(quantile, &sorted.collect::<Vec<_>>(), windows)
}

fn by_selection(quantile: f64, slices: &BTreeMap<Slice, Vec<f64>>, windows: usize) -> Vec<Option<f64>> {
    let mut values = Vec::new();
    let value_of = |window: usize| {
        let earliest = Slice { first: window.saturating_sub(OVERLAP_MAX), last: 0 };
        let near = slices.range(earliest..Slice { first: window + 1, last: 0 });
        values.clear();
        for (_, own) in near.filter(|(slice, _)| slice.last >= window) {
            values.extend_from_slice(own);
        }
        interpolate(quantile, values.len(), |n| *values.select_nth_unstable_by(n, f64::total_cmp).1)
    };
    (0..windows).map(value_of).collect()
}

/// `values` are sorted by slice.
fn by_ranks(quantile: f64, values: &[(Slice, f64)], windows: usize) -> Vec<Option<f64>> {
    let mut by_rank: Vec<usize> = (0..values.len()).collect();
    by_rank.sort_unstable_by(|left, right| values[*left].1.total_cmp(&values[*right].1));

    let mut ranks = vec![0; values.len()];
    for (rank, at) in by_rank.iter().enumerate() {
        ranks[*at] = rank;
    }

    let mut present = RankSet(vec![0; values.len() + 1]);
    let mut start = 0;
    let mut end = 0;
    let value_of = |window: usize| {
        while values.get(end).is_some_and(|(slice, _)| slice.first <= window) {
            present.change(ranks[end], 1);
            end += 1;
        }
        while start < end && values[start].0.last < window {
            present.change(ranks[start], -1);
            start += 1;
        }
        interpolate(quantile, end - start, |n| values[by_rank[present.nth(n)]].1)
    };
    (0..windows).map(value_of).collect()
}

/// The quantile of `count` values, given the one that has `n` smaller ones.
fn interpolate(quantile: f64, count: usize, mut nth: impl FnMut(usize) -> f64) -> Option<f64> {
    let position = quantile * count.checked_sub(1)? as f64;
    Some(match position.fract() {
        _ if quantile < 0.0 => f64::NEG_INFINITY,
        _ if quantile > 1.0 => f64::INFINITY,
        0.0 => nth(position as usize),
        weight => nth(position.floor() as usize) * (1.0 - weight) + nth(position.ceil() as usize) * weight,
    })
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
