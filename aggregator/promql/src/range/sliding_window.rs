//! Sliding-window state for range functions. Consecutive windows share most of their samples.
//!
//! The extreme, the sort order and the resets are updated as samples enter and leave the window. The results equal
//! those computed from the whole window. For sums, see [`super::summary`].

use super::summary::Summary;
use super::{over_time, rate};
use crate::cell::ABSENT;
use crate::statistic;
use crate::window::Window;
use std::collections::VecDeque;

/// State that is maintained as the window advances.
pub(crate) enum Slide {
    /// A monotonic queue of minimum or maximum candidates, with the current one at the front.
    Extreme { is_better: fn(f64, f64) -> bool, has_time: bool, line: VecDeque<(i64, f64)>, seen: usize },
    /// The sorted values of the samples between two indexes.
    Sorted { is_deviation: bool, values: Vec<f64>, from: usize, to: usize },
    /// The index and previous value of each counter reset, among the samples before `seen`.
    Resets { per_second: bool, lost: VecDeque<(usize, f64)>, seen: usize },
    /// The number of changes, or of resets, among the samples between two indexes.
    Pairs { is_resets: bool, count: f64, from: usize, to: usize },
    /// Partial sums.
    Summary(Summary),
}

impl Slide {
    /// The state for a function, if it has a sliding implementation.
    pub(crate) fn of(name: &str) -> Option<Slide> {
        let extreme = |is_better: fn(f64, f64) -> bool, has_time| Slide::Extreme {
            is_better,
            has_time,
            line: VecDeque::new(),
            seen: 0,
        };
        Some(match name {
            "min_over_time" => extreme(|own, other| own <= other, false),
            "max_over_time" => extreme(|own, other| own >= other, false),
            "ts_of_min_over_time" => extreme(|own, other| own <= other, true),
            "ts_of_max_over_time" => extreme(|own, other| own >= other, true),
            "quantile_over_time" | "mad_over_time" => {
                Slide::Sorted { is_deviation: name == "mad_over_time", values: Vec::new(), from: 0, to: 0 }
            }
            "rate" => Slide::Resets { per_second: true, lost: VecDeque::new(), seen: 0 },
            "increase" => Slide::Resets { per_second: false, lost: VecDeque::new(), seen: 0 },
            "resets" | "changes" => Slide::Pairs { is_resets: name == "resets", count: 0.0, from: 0, to: 0 },
            _ => Slide::Summary(Summary::of(name)?),
        })
    }

    /// Resets the state for the next series.
    pub(crate) fn clear(&mut self) {
        match self {
            Slide::Extreme { line, seen, .. } => {
                line.clear();
                *seen = 0;
            }
            Slide::Sorted { values, from, to, .. } => {
                values.clear();
                *from = 0;
                *to = 0;
            }
            Slide::Resets { lost, seen, .. } => {
                lost.clear();
                *seen = 0;
            }
            Slide::Pairs { from, to, .. } => {
                *from = 0;
                *to = 0;
            }
            Slide::Summary(summary) => summary.clear(),
        }
    }

    /// The value of a window, which must not start or end before the one of the last call.
    pub(crate) fn value(&mut self, window: &Window<'_>, parameters: &[f64]) -> f64 {
        match self {
            Slide::Extreme { is_better, has_time, line, seen } => {
                extreme(window, line, seen, *is_better);
                match line.front() {
                    Some((at_ms, _)) if *has_time => over_time::seconds(Some(at_ms)),
                    Some((_, value)) => *value,
                    None => ABSENT,
                }
            }
            Slide::Summary(summary) => summary.value(window, parameters),
            Slide::Sorted { is_deviation, values, from, to } => {
                sort(window, values, from, to);
                if *is_deviation {
                    return median_deviation(values)
                        .unwrap_or_else(|| over_time::absolute_deviation(window, &[]));
                }
                parameters.first().map_or(ABSENT, |quantile| statistic::of_sorted(*quantile, values))
            }
            Slide::Resets { per_second, lost, seen } => {
                let seconds = (window.end_ms - window.start_ms) as f64 / 1000.0;
                let scale = if *per_second { 1.0 / seconds } else { 1.0 };
                find_resets(window, lost, seen);
                rate::extrapolate(window, true, scale, lost.iter().fold(0.0, |sum, (_, lost)| sum + lost))
            }
            Slide::Pairs { is_resets, count, from, to } => {
                *count = match is_resets {
                    true => count_pairs(window, *count, *from, *to, rate::is_reset),
                    false => count_pairs(window, *count, *from, *to, rate::is_change),
                };
                *from = window.from;
                *to = window.from + window.values.len();
                *count
            }
        }
    }
}

/// The samples of a window from a series index onwards.
fn since<'a>(window: &Window<'a>, place: usize) -> impl Iterator<Item = (i64, f64)> + use<'a> {
    let skip = place.saturating_sub(window.from);
    let times = window.times.get(skip..).unwrap_or_default();
    times.iter().copied().zip(window.values.get(skip..).unwrap_or_default().iter().copied())
}

/// Updates the queue so that the window's extreme is at the front. Any number beats NaN.
fn extreme(
    window: &Window<'_>,
    line: &mut VecDeque<(i64, f64)>,
    seen: &mut usize,
    is_better: fn(f64, f64) -> bool,
) {
    while line.front().is_some_and(|(at_ms, _)| *at_ms <= window.start_ms) {
        line.pop_front();
    }
    for (at_ms, value) in since(window, *seen) {
        while line.back().is_some_and(|(_, last)| is_better(value, *last) || last.is_nan()) {
            line.pop_back();
        }
        line.push_back((at_ms, value));
    }
    *seen = window.from + window.values.len();
}

/// Keeps a window's values sorted, incrementally if few have changed.
fn sort(window: &Window<'_>, values: &mut Vec<f64>, from: &mut usize, to: &mut usize) {
    let end = window.from + window.values.len();
    let gone = window.from.saturating_sub(*from);
    let come = end.saturating_sub(*to);
    if (gone + come) * 4 > window.values.len() {
        values.clear();
        values.extend_from_slice(window.values);
        values.sort_unstable_by(statistic::compare);
    } else {
        for value in window.before.iter().rev().take(gone) {
            if let Ok(at) = values.binary_search_by(|own| statistic::compare(own, value)) {
                values.remove(at);
            }
        }
        for (_, value) in since(window, *to) {
            let at = values.partition_point(|own| statistic::compare(own, &value).is_lt());
            values.insert(at, value);
        }
    }

    *from = window.from;
    *to = end;
}

/// The median absolute deviation of sorted values; `None` unless all their differences are finite.
fn median_deviation(sorted: &[f64]) -> Option<f64> {
    (sorted.last()? - sorted.first()?).is_finite().then_some(())?;
    let median = statistic::of_sorted(0.5, sorted);

    // The `rank + 1` values nearest to the median are adjacent, so a binary search finds the first of them.
    let deviation = |rank: usize| {
        let mut low = 0;
        let mut high = sorted.len() - rank - 1;
        while low < high {
            let middle = (low + high) / 2;
            match median - sorted[middle] > sorted[middle + rank + 1] - median {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        (sorted[low] - median).abs().max((sorted[low + rank] - median).abs())
    };

    Some(statistic::of_sorted(0.5, &[deviation((sorted.len() - 1) / 2), deviation(sorted.len() / 2)]))
}

/// Counts the pairs of a window, given their count among the samples of the previous one.
fn count_pairs(
    window: &Window<'_>,
    count: f64,
    from: usize,
    to: usize,
    is_counted: impl Fn(f64, f64) -> bool + Copy,
) -> f64 {
    // Each sample is counted as it enters and again as it leaves, which pays only if windows mostly overlap.
    if to <= window.from + window.values.len() / 2 {
        return rate::count_pairs(window.values, is_counted);
    }

    let come = window.values.get(to - window.from - 1..).unwrap_or_default();

    // No pair can leave a window that has none, as is usual for resets.
    if count == 0.0 {
        return rate::count_pairs(come, is_counted);
    }

    let gone = window.before.get(from..).unwrap_or_default();
    let across =
        gone.last().zip(window.values.first()).is_some_and(|(last, first)| is_counted(*last, *first));
    count - rate::count_pairs(gone, is_counted) - f64::from(across) + rate::count_pairs(come, is_counted)
}

/// Updates the counter resets within a window.
fn find_resets(window: &Window<'_>, lost: &mut VecDeque<(usize, f64)>, seen: &mut usize) {
    // A reset at the first sample lies before the window.
    while lost.front().is_some_and(|(at, _)| *at <= window.from) {
        lost.pop_front();
    }

    let start = (*seen).max(window.from + 1) - window.from;
    let pairs = window.values.get(start - 1..).unwrap_or_default().windows(2);
    for (at, pair) in (window.from + start..).zip(pairs) {
        if let [before, after] = pair
            && after < before
        {
            lost.push_back((at, *before));
        }
    }

    *seen = window.from + window.values.len();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Error;
    use crate::grid::Grid;
    use crate::select::View;
    use crate::window::{Ranges, Samples};

    /// Pseudo-random values, including duplicates and NaN.
    fn drawn(count: usize) -> Samples {
        let mut samples = Samples::default();
        let mut state = 7_u64;
        for at in 0..count as i64 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let value = (state >> 40) % 23;
            samples
                .push(at * 10 + (state >> 50) as i64 % 5, if value == 0 { f64::NAN } else { value as f64 });
        }
        samples
    }

    #[test]
    fn matches_whole_window_evaluation() {
        type Whole = fn(&Window<'_>, &[f64]) -> f64;
        let functions: [(&str, Whole); 10] = [
            ("mad_over_time", over_time::absolute_deviation),
            ("resets", rate::resets),
            ("changes", rate::changes),
            ("min_over_time", over_time::min),
            ("max_over_time", over_time::max),
            ("ts_of_min_over_time", over_time::time_of_min),
            ("ts_of_max_over_time", over_time::time_of_max),
            ("quantile_over_time", over_time::quantile),
            ("rate", rate::rate),
            ("increase", rate::increase),
        ];
        let samples = drawn(300);
        for (name, whole) in functions {
            for (range_ms, step_ms) in
                [(1, 10), (35, 10), (100, 7), (400, 10), (400, 150), (50, 400), (3000, 1)]
            {
                let view = View { at_ms: None, offset_ms: 0 };
                let ranges = Ranges { series: Vec::new(), view, range_ms };
                let grid = Grid::range(0, 3_000, step_ms).unwrap();
                let (mut slide, mut compared) = (Slide::of(name).unwrap(), 0);
                let swept = ranges.sweep(&samples, grid, |window| -> Result<(), Error> {
                    let (own, all) = (slide.value(&window, &[0.3]), whole(&window, &[0.3]));
                    let is_same = own == all || own.is_nan() && all.is_nan();
                    assert!(is_same, "{name} [{range_ms}:{step_ms}] on {}: {own}, not {all}", window.step);
                    compared += 1;
                    Ok(())
                });
                assert!(swept.is_ok() && compared > 5);
            }
        }
    }
}
