//! Synthesizes samples from rollup buckets, so that the evaluator needs no knowledge of rollups.
//!
//! ```text
//!   buckets      │ 10:00 ────────── │ 11:00 ────────── │
//!   [5m]          ·  ·  ·  ·  ·  ·  ·  ·  ·  ·  ·  ·  ·      enough pieces for one in every window
//!   rate[5m]      ················································      or two, interpolated along the counter
//! ```
//!
//! Like a bucket, a piece takes effect at its end.

use quorate_promql::{Need, Sample};
use quorate_tsdb::{Bucket, Resolution};

/// Maximum pieces per bucket: 30 seconds each for an hour.
const PIECES_MAX: i64 = 120;

/// The statistic taken from buckets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RollupStatistic {
    /// An actual value: the last at the end of the bucket, and the first before that.
    Value,
    /// The average.
    Mean,
    /// The minimum.
    Least,
    /// The maximum.
    Greatest,
    /// The sum, split equally between pieces.
    Sum,
    /// The change, interpolated linearly. Counter resets are corrected.
    Growth {
        /// Whether the series is a counter.
        is_counter: bool,
    },
}

impl RollupStatistic {
    /// The statistic that serves a function; `None` if rollups cannot, as for `changes`.
    pub fn of(function: Option<&str>) -> Option<RollupStatistic> {
        Some(match function {
            None | Some("last_over_time" | "present_over_time" | "absent_over_time") => {
                RollupStatistic::Value
            }
            Some("avg_over_time") => RollupStatistic::Mean,
            Some("min_over_time") => RollupStatistic::Least,
            Some("max_over_time") => RollupStatistic::Greatest,
            Some("sum_over_time") => RollupStatistic::Sum,
            Some("rate" | "irate" | "increase") => RollupStatistic::Growth { is_counter: true },
            Some("delta" | "deriv" | "predict_linear") => RollupStatistic::Growth { is_counter: false },
            Some(_) => return None,
        })
    }
}

/// How buckets are split into pieces for a query's windows.
#[derive(Clone, Copy, Debug)]
pub struct Cut<'a> {
    need: Need<'a>,
    taken: RollupStatistic,
    length_ms: i64,
    pieces: i64,
}

impl<'a> Cut<'a> {
    /// Chooses the number of pieces for these windows and this resolution.
    pub fn new(need: Need<'a>, taken: RollupStatistic, resolution: Resolution) -> Cut<'a> {
        let length_ms = resolution.length_ns() / 1_000_000;
        // A rate needs two samples per window.
        let apart_ms =
            if matches!(taken, RollupStatistic::Growth { .. }) { need.back_ms / 2 } else { need.back_ms };
        let pieces = (length_ms - 1) / apart_ms.max(1) + 1;
        Cut { need, taken, length_ms, pieces: pieces.min(PIECES_MAX) }
    }
}

/// The state of a series between buckets.
#[derive(Clone, Copy, Debug, Default)]
pub struct SynthesisState {
    before: Option<Bucket>,
    /// The accumulated counter reset correction.
    lost: f64,
    /// The value at the end of the previous bucket.
    end: f64,
}

impl SynthesisState {
    /// Processes the next bucket, and appends the pieces that some window needs.
    pub fn add(&mut self, bucket: &Bucket, cut: &Cut<'_>, samples: &mut Vec<Sample>) {
        let begin_ms = bucket.at.as_millis();
        let length_ms = self.length_ms(bucket, cut);
        let (from, to) = self.line(bucket, cut);
        for piece in 1..=cut.pieces {
            let at_ms = begin_ms + length_ms * piece / cut.pieces - 1;
            if cut.need.has(at_ms, None) {
                let is_last = piece == cut.pieces;
                let value = match cut.taken {
                    RollupStatistic::Value if is_last => bucket.last,
                    RollupStatistic::Value => bucket.first,
                    RollupStatistic::Mean => bucket.sum / bucket.count as f64,
                    RollupStatistic::Least => bucket.min,
                    RollupStatistic::Greatest => bucket.max,
                    RollupStatistic::Sum => bucket.sum / cut.pieces as f64,
                    // Use the exact value, so that rounding cannot look like a counter reset.
                    RollupStatistic::Growth { .. } if is_last => to,
                    RollupStatistic::Growth { .. } => from + (to - from) * (piece as f64 / cut.pieces as f64),
                };
                samples.push(Sample { at_ms, value });
            }
        }

        self.before = Some(*bucket);
    }

    /// A bucket's length. The latest may be incomplete, so its length is estimated from its sample count.
    fn length_ms(&self, bucket: &Bucket, cut: &Cut<'_>) -> i64 {
        let is_over = bucket.at.as_millis().saturating_add(cut.length_ms) <= cut.need.to_ms();
        match self.before.filter(|before| !is_over && bucket.count < before.count) {
            Some(before) => {
                let share = bucket.count as f64 / before.count as f64;
                ((cut.length_ms as f64 * share) as i64).max(cut.pieces)
            }
            None => cut.length_ms,
        }
    }

    /// The interpolated values at a bucket's start and end. Continues from the previous bucket if that is adjacent.
    fn line(&mut self, bucket: &Bucket, cut: &Cut<'_>) -> (f64, f64) {
        let RollupStatistic::Growth { is_counter } = cut.taken else { return (0.0, 0.0) };
        if let Some(before) = self.before.filter(|before| is_counter && bucket.first < before.last) {
            self.lost += before.last;
        }
        let begin = bucket.first + self.lost;
        if is_counter && (bucket.min < bucket.first || bucket.last < bucket.max) {
            self.lost += bucket.increase - (bucket.last - bucket.first);
        }
        let is_next = |before: Bucket| bucket.at.as_millis() - before.at.as_millis() == cut.length_ms;
        let from = if self.before.is_some_and(is_next) { self.end } else { begin };
        self.end = bucket.last + self.lost;
        (from, self.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::series::CellForm;
    use quorate_common::model::time::WallTime;
    use quorate_promql::Grid;
    use quorate_tsdb::bucket::roll;

    const MINUTE: Resolution = Resolution::Minute;

    /// Rolls up samples by minute and returns the pieces. Times are in seconds.
    fn pieces(samples: &[(i64, f64)], back_s: i64, end_s: i64, function: Option<&str>) -> Vec<(i64, f64)> {
        let sample = |(at, value): &(i64, f64)| quorate_tsdb::Sample {
            at: WallTime(at * 1_000_000_000),
            value: *value,
        };
        let buckets = roll(MINUTE, CellForm::COUNT, samples.iter().map(sample).map(Bucket::of));
        let need =
            Need { ends: Grid::range(0, end_s * 1000, 1000).unwrap(), back_ms: back_s * 1000, function };
        let cut = Cut::new(need, RollupStatistic::of(function).unwrap(), MINUTE);
        let (mut course, mut found) = (SynthesisState::default(), Vec::new());
        buckets.iter().for_each(|bucket| course.add(bucket, &cut, &mut found));
        found.into_iter().map(|sample| ((sample.at_ms + 1) / 1000, sample.value)).collect()
    }

    #[test]
    fn uses_matching_statistic_per_function() {
        let samples = [(0, 4.0), (20, 8.0), (40, 6.0), (60, 5.0), (80, 5.0), (100, 2.0)];
        for (function, expect) in [
            (None, [6.0, 2.0]),
            (Some("last_over_time"), [6.0, 2.0]),
            (Some("avg_over_time"), [6.0, 4.0]),
            (Some("min_over_time"), [4.0, 2.0]),
            (Some("max_over_time"), [8.0, 5.0]),
            (Some("sum_over_time"), [18.0, 12.0]),
            (Some("delta"), [6.0, 2.0]),
            // From 4 to 8, then from zero to 6, to 5 and to 2.
            (Some("increase"), [14.0, 21.0]),
        ] {
            let back_s = if matches!(function, Some("delta" | "increase")) { 120 } else { 60 };
            assert_eq!(
                pieces(&samples, back_s, 120, function),
                [(60, expect[0]), (120, expect[1])],
                "{function:?}"
            );
        }
        for function in ["", "changes", "resets", "count_over_time", "quantile_over_time"] {
            assert_eq!(RollupStatistic::of(Some(function)), None, "{function}");
        }
    }

    #[test]
    fn splits_buckets_for_short_windows_without_future_values() {
        let samples: Vec<(i64, f64)> = (0..90).map(|at| (at, at as f64)).collect();
        let value = pieces(&samples, 20, 90, None);
        assert_eq!(value, [(20, 0.0), (40, 0.0), (60, 59.0), (70, 60.0), (80, 60.0), (90, 89.0)]);
        let line = pieces(&samples, 40, 90, Some("rate"));
        let slope = |pair: &[(i64, f64)]| (pair[1].1 - pair[0].1) / (pair[1].0 - pair[0].0) as f64;
        assert_eq!(line.iter().map(|(at, _)| *at).collect::<Vec<_>>(), [20, 40, 60, 70, 80, 90]);
        assert!(line.windows(2).all(|pair| (slope(pair) - 1.0).abs() < 0.02), "{line:?}");
    }

    #[test]
    fn interpolation_restarts_after_gap() {
        let samples = [(0, 0.0), (59, 60.0), (60, 61.0), (119, 120.0), (240, 600.0), (299, 660.0)];
        let line = pieces(&samples, 60, 300, Some("rate"));
        let expect = [(30, 30.0), (60, 60.0), (90, 90.0), (120, 120.0), (270, 630.0), (300, 660.0)];
        assert_eq!(line, expect);
    }
}
