//! Partial results of range functions, which can be merged, and the sliding window that merges them.

use super::aggregation::Operation;
use super::counter::Counter;
use super::windows::Slice;
use quorate_promql::CompensatedSum;
use std::ops::Range;

/// An entry's time and order.
pub(crate) type Position = (i64, u64);

/// The summary of one or more values.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Partial {
    Sum(CompensatedSum),
    Min(f64),
    Max(f64),
    First(Position, f64),
    Last(Position, f64),
    Mean {
        count: f64,
        sum: CompensatedSum,
    },
    /// `squares` is the sum of squared differences from the mean.
    Variance {
        count: f64,
        mean: f64,
        squares: f64,
    },
    Counter(Counter),
}

impl Partial {
    /// The summary of entries with the same value, of which there is at least one.
    #[inline(always)]
    pub(crate) fn of_all(operation: Operation, positions: &[Position], value: f64) -> Option<Partial> {
        if matches!(operation, Operation::Count | Operation::Rate) && value == 1.0 {
            return Some(Partial::Sum(CompensatedSum::of(positions.len() as f64)));
        }
        positions.iter().map(|position| Partial::of(operation, *position, value)).reduce(Partial::merge)
    }

    #[inline(always)]
    pub(crate) fn of(operation: Operation, position: Position, value: f64) -> Partial {
        match operation {
            Operation::Min => Partial::Min(value),
            Operation::Max => Partial::Max(value),
            Operation::First => Partial::First(position, value),
            Operation::Last => Partial::Last(position, value),
            Operation::Avg => Partial::Mean { count: 1.0, sum: CompensatedSum::of(value) },
            Operation::Stdvar | Operation::Stddev => Partial::Variance {
                count: 1.0,
                mean: value,
                squares: if value.is_finite() { 0.0 } else { f64::NAN },
            },
            Operation::RateCounter => Partial::Counter(Counter::of(position.0, value)),
            _ => Partial::Sum(CompensatedSum::of(value)),
        }
    }

    #[inline(always)]
    pub(crate) fn merge(self, later: Partial) -> Partial {
        use Partial::{Counter, First, Last, Max, Mean, Min, Sum, Variance};
        match (self, later) {
            (Sum(one), Sum(other)) => Sum(one.merge(other)),
            (Min(one), Min(other)) => Min(one.min(other)),
            (Max(one), Max(other)) => Max(one.max(other)),
            (First(one, _), First(other, _)) if other < one => later,
            (Last(one, _), Last(other, _)) if other > one => later,
            (Mean { count, sum }, Mean { count: more, sum: added }) => {
                Mean { count: count + more, sum: sum.merge(added) }
            }
            (Variance { count, mean, squares }, Variance { count: more, mean: other, squares: added }) => {
                let total = count + more;
                let distance = other - mean;
                let squares = squares + added + distance * distance * count * more / total;
                Variance { count: total, mean: mean + distance * more / total, squares }
            }
            (Counter(earlier), Counter(later)) => Counter(earlier.merge(later)),
            _ => self,
        }
    }

    pub(crate) fn value(self, window_ns: Range<i128>) -> f64 {
        match self {
            Partial::Sum(sum) => sum.total(),
            Partial::Min(value) | Partial::Max(value) => value,
            Partial::First(_, value) | Partial::Last(_, value) => value,
            Partial::Mean { count, sum } => sum.total() / count,
            Partial::Variance { count, squares, .. } => squares / count,
            Partial::Counter(counter) => counter.increase_in(window_ns),
        }
    }
}

/// The summary of each window, from slices in time order.
///
/// The window is a queue of two stacks, so each slice is merged a constant number of times and nothing is subtracted.
pub(crate) fn slide(slices: &[(Slice, Partial)], windows: usize) -> impl Iterator<Item = Option<Partial>> {
    let merge = |earlier: Option<Partial>, later: Option<Partial>| match (earlier, later) {
        (Some(earlier), Some(later)) => Some(earlier.merge(later)),
        _ => earlier.or(later),
    };

    // The older slices, oldest on top, each merged with those below it; and the newer slices, merged.
    let mut older: Vec<Partial> = Vec::new();
    let mut newer: Option<Partial> = None;
    let mut start = 0;
    let mut end = 0;
    let summary_of = move |window: usize| {
        while let Some((_, partial)) = slices.get(end).filter(|(slice, _)| slice.first <= window) {
            newer = merge(newer, Some(*partial));
            end += 1;
        }

        while start < end && slices[start].0.last < window {
            if older.is_empty() {
                for (_, partial) in slices[start..end].iter().rev() {
                    older.push(older.last().map_or(*partial, |later| partial.merge(*later)));
                }
                newer = None;
            }
            older.pop();
            start += 1;
        }

        merge(older.last().copied(), newer)
    };

    (0..windows).map(summary_of)
}
