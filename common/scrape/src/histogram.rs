//! Converts exponential (native) histograms to classic buckets, for scraping, remote write and OTLP.
//!
//! The bounds depend only on the unit in the metric's name, never on the data: `rate` needs the same buckets at all
//! times, and `sum by (le)` the same from all senders. They are powers of √2 where values of that unit are usual, and
//! powers of 2 beyond. Those are also bounds of every histogram with a scale of 1 or more, so its counts are exact.

use std::f64::consts::SQRT_2;

/// For each unit, the binary exponents of the lowest bound, of both ends of the finer range, and of the highest bound.
const RANGES: [(&str, [i32; 4]); 5] = [
    ("_seconds", [-20, -12, 8, 16]),
    ("_milliseconds", [-10, -2, 18, 26]),
    ("_microseconds", [0, 8, 28, 36]),
    ("_nanoseconds", [4, 18, 38, 46]),
    ("_bytes", [0, 4, 24, 40]),
];
const DEFAULT_RANGE: [i32; 4] = [-20, -10, 16, 40];
const SCALES: std::ops::RangeInclusive<i32> = -10..=52;

/// Buckets as index and count, in ascending order. Bucket `i` ends at 2^(i / 2^scale), as in Prometheus.
pub type Buckets = Vec<(i64, f64)>;

/// Why a histogram is invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum HistogramError {
    #[error("its scale or schema {0} is not supported")]
    Scale(i32),
    #[error("its bucket counts are negative, or add up to more than its count")]
    Counts,
    #[error("its spans do not match its buckets")]
    Spans,
}

/// A run of consecutive buckets in Prometheus' protobuf formats.
#[derive(Clone, Copy, PartialEq, prost::Message)]
#[non_exhaustive]
pub struct BucketSpan {
    /// The index of the first span, or the gap to the previous one.
    #[prost(sint32, tag = "1")]
    pub offset: i32,
    /// The number of buckets.
    #[prost(uint32, tag = "2")]
    pub length: u32,
}

/// A valid exponential histogram.
#[derive(Debug)]
pub struct ExponentialHistogram {
    scale: i32,
    count: f64,
    zero_count: f64,
    negative: Buckets,
    positive: Buckets,
}

impl ExponentialHistogram {
    /// Validates the parts of a histogram.
    ///
    /// # Errors
    /// [`HistogramError`].
    pub fn new(
        scale: i32,
        count: f64,
        zero_count: f64,
        negative: Buckets,
        positive: Buckets,
    ) -> Result<ExponentialHistogram, HistogramError> {
        if !SCALES.contains(&scale) {
            return Err(HistogramError::Scale(scale));
        }
        check_counts(negative.iter().chain(&positive).map(|(_, count)| *count).chain([zero_count]), count)?;
        Ok(ExponentialHistogram { scale, count, zero_count, negative, positive })
    }

    /// Whether its buckets are wider than the classic ones, whose counts are then interpolated.
    pub fn is_coarse(&self) -> bool {
        self.scale < 1
    }

    /// The finite bounds of the metric `name`, each with its cumulative count. Negative bounds are present only if
    /// there are negative observations; their absence adds nothing to a sum.
    pub fn classic_buckets(&self, name: &str) -> Vec<(f64, f64)> {
        let negative: f64 = self.negative.iter().map(|(_, count)| count).sum();
        let mut buckets = Vec::new();
        if negative > 0.0 {
            let smaller = self.cumulative(&self.negative, steps(name).filter(|step| step % 2 == 0));
            buckets.extend(smaller.map(|(bound, count)| (-bound, (negative - count).max(0.0))));
            buckets.reverse();
        }
        let base = negative + self.zero_count;
        buckets.push((0.0, base));
        let positive = self.cumulative(&self.positive, steps(name));
        buckets.extend(positive.map(|(bound, count)| (bound, (base + count).min(self.count))));
        buckets
    }

    /// For each step, its bound and the observations of at most that magnitude.
    fn cumulative(
        &self,
        mut rest: &[(i64, f64)],
        steps: impl Iterator<Item = i32>,
    ) -> impl Iterator<Item = (f64, f64)> {
        let indexes_per_step = 2_f64.powi(self.scale - 1);
        let mut total = 0.0;
        steps.map(move |step| {
            let position = f64::from(step) * indexes_per_step;
            while let [(index, count), after @ ..] = rest
                && *index as f64 <= position
            {
                total += count;
                rest = after;
            }
            let part = |(index, count): &(i64, f64)| count * (position + 1.0 - *index as f64).max(0.0);
            (bound(step), total + rest.first().map_or(0.0, part))
        })
    }
}

/// Every finite bound that the metric `name` can have.
pub fn all_bounds(name: &str) -> impl Iterator<Item = f64> {
    let negative = steps(name).filter(|step| step % 2 == 0).map(|step| -bound(step));
    negative.chain([0.0]).chain(steps(name).map(bound))
}

/// Decodes Prometheus' buckets: `deltas` between integer counts, or else `counts`.
///
/// # Errors
/// The spans overlap, or have another number of buckets.
pub fn expand_spans(spans: &[BucketSpan], deltas: &[i64], counts: &[f64]) -> Result<Buckets, HistogramError> {
    let length: u64 = spans.iter().map(|span| u64::from(span.length)).sum();
    if length != (deltas.len() + counts.len()) as u64 || spans.iter().skip(1).any(|span| span.offset < 0) {
        return Err(HistogramError::Spans);
    }

    let indexes = spans.iter().scan(0, |end, span| {
        let start = *end + i64::from(span.offset);
        *end = start + i64::from(span.length);
        Some(start..*end)
    });

    let integers = deltas.iter().scan(0_i64, |count, delta| {
        *count = count.saturating_add(*delta);
        Some(*count as f64)
    });
    Ok(indexes.flatten().zip(integers.chain(counts.iter().copied())).collect())
}

/// Checks the buckets of a histogram against its count, which also includes observations of NaN.
///
/// # Errors
/// [`HistogramError::Counts`].
pub fn check_counts(mut buckets: impl Iterator<Item = f64>, count: f64) -> Result<(), HistogramError> {
    let total = buckets.try_fold(0.0, |total, count| (count >= 0.0).then_some(total + count));
    // Float histograms have rounding errors.
    let fits = count.is_finite() && total.is_some_and(|total| total <= count * (1.0 + 1e-9));
    if fits { Ok(()) } else { Err(HistogramError::Counts) }
}

/// The value of `le` or `quantile` as Prometheus 3 writes it. A classic bucket that is sent as well is then the same
/// series; under another spelling, `histogram_quantile` would count it twice.
pub fn bound_text(bound: f64) -> String {
    if bound.is_infinite() {
        return if bound > 0.0 { "+Inf" } else { "-Inf" }.to_owned();
    }
    if bound == 0.0 || (1e-4..1e6).contains(&bound.abs()) {
        return format!("{:?}", bound + 0.0);
    }
    let text = format!("{bound:e}");
    let parts = text.split_once('e').and_then(|(digits, power)| Some((digits, power.parse::<i32>().ok()?)));
    parts.map_or_else(|| text.clone(), |(digits, power)| format!("{digits}e{power:+03}"))
}

/// The positive bounds of a metric, as powers of √2.
fn steps(name: &str) -> impl Iterator<Item = i32> + use<> {
    let range =
        RANGES.iter().find(|(unit, _)| name.ends_with(unit)).map_or(DEFAULT_RANGE, |(_, range)| *range);
    let [lowest, from, to, highest] = range.map(|exponent| 2 * exponent);
    (lowest..=highest).filter(move |step| step % 2 == 0 || (from..to).contains(step))
}

/// Built from bits, so that all platforms agree on the label.
fn bound(step: i32) -> f64 {
    let power = f64::from_bits(u64::from((1023 + step.div_euclid(2)).cast_unsigned()) << 52);
    if step % 2 == 0 { power } else { power * SQRT_2 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn observe(scale: i32, values: &[f64]) -> Vec<(f64, f64)> {
        let side = |sign: f64| {
            let mut buckets = BTreeMap::new();
            for value in values.iter().filter(|value| *value * sign > 0.0) {
                *buckets.entry((value.abs().log2() * 2_f64.powi(scale)).ceil() as i64).or_default() += 1.0;
            }
            buckets.into_iter().collect()
        };
        let zeros = values.iter().filter(|value| **value == 0.0).count() as f64;
        let histogram = ExponentialHistogram::new(scale, values.len() as f64, zeros, side(-1.0), side(1.0));
        histogram.unwrap().classic_buckets("wait_seconds")
    }

    #[test]
    fn counts_are_exact_and_bounds_do_not_depend_on_scale_or_data() {
        let values = [-300.0, -0.3, 0.0, 1e-9, 0.003, 0.25, 0.26, 1.0, 1.5, 700.0, 1e9];
        for scale in [1, 3, 8, 20] {
            let buckets = observe(scale, &values);
            assert_eq!(buckets.len(), all_bounds("wait_seconds").count());
            assert!(buckets.is_sorted_by(|a, b| a.0 < b.0));
            for (bound, count) in buckets {
                assert_eq!(count, values.iter().filter(|value| **value <= bound).count() as f64, "{bound}");
            }
        }
        let bounds = |scale, values| observe(scale, values).into_iter().map(|it| it.0).collect::<Vec<_>>();
        assert_eq!(bounds(-2, &[5.0]), bounds(8, &[]));
        assert_eq!(bounds(0, &[]).len(), 58);
    }

    #[test]
    fn a_wide_bucket_is_spread_over_the_bounds_inside_it() {
        let buckets = observe(-1, &[3.0; 8]);
        let counts = buckets.iter().filter(|(bound, _)| (1.0..=4.0).contains(bound)).map(|it| it.1);
        assert_eq!(counts.collect::<Vec<_>>(), [0.0, 2.0, 4.0, 6.0, 8.0]);
    }

    #[test]
    fn decodes_spans_and_refuses_inconsistent_histograms() {
        let spans = [BucketSpan { offset: -1, length: 2 }, BucketSpan { offset: 3, length: 1 }];
        assert_eq!(expand_spans(&spans, &[2, -1, 4], &[]).unwrap(), [(-1, 2.0), (0, 1.0), (4, 5.0)]);
        assert_eq!(expand_spans(&spans, &[], &[0.5, 1.0]), Err(HistogramError::Spans));
        let error = |scale, count| ExponentialHistogram::new(scale, 1.0, 0.0, vec![], vec![(0, count)]).err();
        assert_eq!(error(99, 1.0), Some(HistogramError::Scale(99)));
        for count in [2.0, -1.0, f64::NAN] {
            assert_eq!(error(0, count), Some(HistogramError::Counts));
        }
    }

    #[test]
    fn bounds_are_spelled_as_in_prometheus() {
        let texts = [0.0, 1.0, -0.25, 0.0001, 0.00005, 524_288.0, 1_048_576.0, f64::INFINITY].map(bound_text);
        assert_eq!(texts, ["0.0", "1.0", "-0.25", "0.0001", "5e-05", "524288.0", "1.048576e+06", "+Inf"]);
    }
}
