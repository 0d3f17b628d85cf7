//! Rollup buckets: the aggregates of a series over one minute or one hour.
//!
//! ```text
//!   samples ──→ minutes ──→ hours         each a pure function of the previous level
//! ```
//!
//! A sample is a bucket with a count of one, so one merge rule serves all levels. NaN values are ignored.

use crate::Sample;
use quorate_common::model::series::CellForm;
use quorate_common::model::time::WallTime;

const SECOND: i64 = 1_000_000_000;
/// Integers below this are exact in an `f64`.
const EXACT_MAX: i64 = 1 << 53;

/// The length of a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Resolution {
    /// One minute.
    Minute,
    /// One hour.
    Hour,
}

impl Resolution {
    /// Bucket length in nanoseconds.
    pub const fn length_ns(self) -> i64 {
        match self {
            Resolution::Minute => 60 * SECOND,
            Resolution::Hour => 3_600 * SECOND,
        }
    }

    /// The start of the bucket containing `at`, aligned to the Unix epoch.
    pub const fn floor(self, at: WallTime) -> WallTime {
        WallTime(at.0.div_euclid(self.length_ns()).saturating_mul(self.length_ns()))
    }

    /// The last moment of the bucket that begins at `start`.
    pub const fn last(self, start: WallTime) -> WallTime {
        WallTime(start.0.saturating_add(self.length_ns() - 1))
    }
}

/// Aggregates of a series over one interval starting at `at`. Never empty.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Bucket {
    /// Start of the interval.
    pub at: WallTime,
    /// Minimum value.
    pub min: f64,
    /// Maximum value.
    pub max: f64,
    /// Sum of the values.
    pub sum: f64,
    /// Number of values, at least 1.
    pub count: u64,
    /// Its first value.
    pub first: f64,
    /// Its last value.
    pub last: f64,
    /// Counter increase from `first` to `last`; a decrease counts as a reset. The increase since the previous bucket is
    /// [`growth`] of that bucket's `last` and this one's `first`.
    pub increase: f64,
}

impl Bucket {
    /// A bucket containing one sample.
    pub const fn of(sample: Sample) -> Bucket {
        let Sample { at, value } = sample;
        Bucket { at, min: value, max: value, sum: value, count: 1, first: value, last: value, increase: 0.0 }
    }

    /// Removes the rounding errors of adding decimal fractions as floats, which would take most of a rollup's space.
    /// No value moves by more than the bound on its error.
    fn round_decimals(&mut self) {
        let ends = [self.first, self.last, self.min, self.max];
        let largest = self.min.abs().max(self.max.abs());
        let error = self.count as f64 * f64::EPSILON;
        let is_exact = |form: &CellForm| ends.iter().all(|value| form.value(form.cell(*value)) == *value);
        let round = |value: f64| {
            let rounded = decimal_forms().filter(is_exact).map(|form| form.value(form.cell(value)));
            let mut near =
                rounded.filter(|rounded| (rounded - value).abs() <= error * largest.max(value.abs()));
            near.next().filter(|rounded| *rounded != value && value.is_finite()).unwrap_or(value)
        };
        self.sum = round(self.sum);
        self.increase = round(self.increase);
    }

    /// Merges the next bucket in time into this one.
    fn join(&mut self, next: &Bucket, form: CellForm) {
        let between = if next.first < self.last { next.first } else { add(form, [next.first, -self.last]) };
        self.increase = add(form, [self.increase, between, next.increase]);
        self.sum = add(form, [self.sum, next.sum]);
        self.min = self.min.min(next.min);
        self.max = self.max.max(next.max);
        self.count = self.count.saturating_add(next.count);
        self.last = next.last;
    }
}

/// The counter increase between two consecutive values, allowing for a reset.
pub fn growth(before: f64, value: f64) -> f64 {
    if value < before { value } else { value - before }
}

/// Rolls up time-ordered samples or finer buckets. `form` is the series' value encoding.
pub fn roll(resolution: Resolution, form: CellForm, parts: impl Iterator<Item = Bucket>) -> Vec<Bucket> {
    let mut buckets: Vec<Bucket> = Vec::new();
    for part in parts.filter(|part| !part.first.is_nan()) {
        let at = resolution.floor(part.at);
        match buckets.last_mut().filter(|last| last.at == at) {
            Some(last) => last.join(&part, form),
            None => buckets.push(Bucket { at, ..part }),
        }
    }
    if form == CellForm::Float {
        buckets.iter_mut().for_each(Bucket::round_decimals);
    }
    buckets
}

/// The encodings of decimal fractions that a series of floats may turn out to have, coarsest first.
pub(crate) fn decimal_forms() -> impl Iterator<Item = CellForm> {
    (0..=6).map(|scale| CellForm::Integer { scale, unit: 1 })
}

/// Sorts buckets by time, keeping the last of any with the same time.
pub fn superseded(mut buckets: Vec<Bucket>) -> Vec<Bucket> {
    if buckets.is_sorted_by(|one, next| one.at < next.at) {
        return buckets;
    }
    buckets.sort_by_key(|bucket| bucket.at);
    buckets.dedup_by(|next, kept| {
        let is_same = next.at == kept.at;
        if is_same {
            *kept = *next;
        }
        is_same
    });
    buckets
}

/// Sums values in their fixed-point encoding while that is exact, to avoid rounding errors in decimals.
fn add<const N: usize>(form: CellForm, values: [f64; N]) -> f64 {
    // Integers need no conversion.
    if matches!(form, CellForm::Float | CellForm::Integer { scale: 0, .. }) {
        return values.iter().sum();
    }
    let cells = values.map(|value| form.cell(value));
    let exact = |cell: &i64| -EXACT_MAX < *cell && *cell < EXACT_MAX;
    let total: i64 = if cells.iter().all(exact) { cells.iter().sum() } else { i64::MAX };
    if exact(&total) { form.value(total) } else { values.iter().sum() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples(values: &[(i64, f64)]) -> impl Iterator<Item = Bucket> {
        values
            .iter()
            .map(|(second, value)| Bucket::of(Sample { at: WallTime(second * SECOND), value: *value }))
    }

    fn bucket(minute: i64, [min, max, sum, first, last, increase]: [f64; 6], count: u64) -> Bucket {
        Bucket { at: WallTime(minute * 60 * SECOND), min, max, sum, count, first, last, increase }
    }

    #[test]
    fn decrease_counts_as_counter_reset() {
        let values = [(59, 5.0), (60, 7.0), (61, 9.0), (70, 2.0), (119, 3.0), (120, 1.0)];
        let minutes = roll(Resolution::Minute, CellForm::COUNT, samples(&values));
        let second = bucket(1, [2.0, 9.0, 21.0, 7.0, 3.0, 5.0], 4);
        let [before, after] =
            [(0, 5.0), (2, 1.0)].map(|(at, one)| bucket(at, [one, one, one, one, one, 0.0], 1));
        assert_eq!(minutes, [before, second, after]);
        let hour = roll(Resolution::Hour, CellForm::COUNT, minutes.into_iter());
        assert_eq!(hour, [bucket(0, [1.0, 9.0, 27.0, 5.0, 1.0, 8.0], 6)]);
        assert_eq!((growth(5.0, 7.0), growth(3.0, 1.0)), (2.0, 1.0));
    }

    #[test]
    fn ignores_nan() {
        let values = [(1, f64::NAN), (2, f64::INFINITY), (3, f64::NAN), (60, f64::NAN)];
        let minutes = roll(Resolution::Minute, CellForm::Float, samples(&values));
        let [one] = minutes.as_slice() else { panic!("{minutes:?}") };
        assert_eq!((one.count, one.first, one.max), (1, f64::INFINITY, f64::INFINITY));
    }

    #[test]
    fn sums_decimals_exactly_and_handles_negative_times() {
        let tenth = CellForm::Integer { scale: 1, unit: 1 };
        let values = [(-3, 0.1), (-2, 0.2), (-1, 0.6)];
        let minutes = roll(Resolution::Minute, tenth, samples(&values));
        assert_eq!(minutes, [bucket(-1, [0.1, 0.6, 0.9, 0.1, 0.6, 0.5], 3)]);
        let huge = [(1, 9e18), (2, 9e18)];
        assert_eq!(roll(Resolution::Minute, CellForm::COUNT, samples(&huge))[0].sum, 18e18);
        let start = Resolution::Hour.floor(WallTime(-1));
        assert_eq!((start, Resolution::Hour.last(start)), (WallTime(-3_600 * SECOND), WallTime(-1)));
    }
}
