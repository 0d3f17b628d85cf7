//! Converts a native histogram of a remote-write request to the samples of a classic one.

use prost::Message;
use quorate_common::appender::STALE_BITS;
use quorate_common::model::label::Labels;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_ingest::samples::{Batch, SeriesKey};
use quorate_promql::native::OWN_BOUNDS;
use quorate_scrape::histogram::{
    BucketSpan, Buckets, ExponentialHistogram, HistogramError, all_bounds, bound_text, check_counts,
    expand_spans,
};
use quorate_tsdb::{Sample, owner};

const CUSTOM_BOUNDS_MAX: usize = 1_000;

/// Why a histogram is rejected.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConvertError {
    #[error("it is malformed")]
    Malformed,
    #[error("it needs up to {CUSTOM_BOUNDS_MAX} ascending, finite bounds that cover its buckets")]
    Bounds,
    #[error(transparent)]
    Invalid(#[from] HistogramError),
}

/// The message, which is the same in both versions. The members of a `oneof` are plain fields here.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Histogram {
    #[prost(uint64, tag = "1")]
    pub count: u64,
    #[prost(double, tag = "2")]
    pub float_count: f64,
    #[prost(double, tag = "3")]
    pub sum: f64,
    #[prost(sint32, tag = "4")]
    pub schema: i32,
    #[prost(uint64, tag = "6")]
    pub zero_count: u64,
    #[prost(double, tag = "7")]
    pub float_zero_count: f64,
    #[prost(message, repeated, tag = "8")]
    pub negative_spans: Vec<BucketSpan>,
    #[prost(sint64, repeated, tag = "9")]
    pub negative_deltas: Vec<i64>,
    #[prost(double, repeated, tag = "10")]
    pub negative_counts: Vec<f64>,
    #[prost(message, repeated, tag = "11")]
    pub positive_spans: Vec<BucketSpan>,
    #[prost(sint64, repeated, tag = "12")]
    pub positive_deltas: Vec<i64>,
    #[prost(double, repeated, tag = "13")]
    pub positive_counts: Vec<f64>,
    #[prost(int64, tag = "15")]
    pub timestamp: i64,
    #[prost(double, repeated, tag = "16")]
    pub custom_bounds: Vec<f64>,
}

/// One histogram as classic series.
pub(super) struct ClassicHistogram<'a> {
    native: &'a SeriesSpec,
    at: WallTime,
    /// The name's suffix, `le` and the value of each.
    samples: Vec<(&'static str, String, f64)>,
}

/// Converts a `Histogram` message without a running aggregator, for fuzzing. Returns the count of each bucket.
///
/// # Errors
/// The histogram is invalid.
pub fn convert_alone(message: &[u8]) -> Result<Vec<f64>, String> {
    let native = owner::series("h".into(), Labels::default());
    let classic = ClassicHistogram::decode(&native, message).map_err(|error| error.to_string())?;
    Ok(classic.samples.iter().filter(|(_, le, _)| !le.is_empty()).map(|(.., count)| *count).collect())
}

impl ClassicHistogram<'_> {
    pub(super) fn decode<'a>(
        native: &'a SeriesSpec,
        message: &[u8],
    ) -> Result<ClassicHistogram<'a>, ConvertError> {
        let histogram = Histogram::decode(message).map_err(|_| ConvertError::Malformed)?;
        let name = &native.metric.name;
        let sum = histogram.sum;
        let is_stale = sum.to_bits() == STALE_BITS;
        let count = if is_stale { sum } else { histogram.float_count.max(histogram.count as f64) };
        let buckets = match is_stale {
            true => all_bounds(name).map(|bound| (bound, sum)).collect(),
            false => histogram.buckets(name, count)?,
        };
        let buckets = buckets.into_iter().chain([(f64::INFINITY, count)]);
        let buckets = buckets.map(|(bound, count)| ("_bucket", bound_text(bound), count));
        let totals = [("_count", String::new(), count), ("_sum", String::new(), sum)];
        let at = WallTime(histogram.timestamp.saturating_mul(1_000_000));
        Ok(ClassicHistogram { native, at, samples: totals.into_iter().chain(buckets).collect() })
    }

    /// The samples, with the keys that the same series have when they are sent as floats.
    pub(super) fn batch(&self) -> Batch {
        let mut batch = Batch::default();
        let mut shared = SeriesKey::default();
        for (name, value) in self.native.labels.iter() {
            shared.add(name.as_bytes(), value.as_bytes());
        }

        for (suffix, le, value) in &self.samples {
            let mut key = shared;
            key.add(b"__name__", [&*self.native.metric.name, suffix].concat().as_bytes());
            if !le.is_empty() {
                key.add(b"le", le.as_bytes());
            }
            batch.push(Sample { at: self.at, value: *value });
            batch.finish_series(key);
        }
        batch
    }

    /// The series at a position of the batch.
    pub(super) fn spec(&self, at: usize) -> Result<SeriesSpec, String> {
        let (suffix, le, _) = self.samples.get(at).ok_or_else(String::new)?;
        let name = format!("{}{suffix}", self.native.metric.name);
        let labels = Labels::new(self.native.labels.iter().chain([("le", le.as_str())]));
        let labels = labels.map_err(|error| format!("{:.100}: {error}", name.escape_debug().to_string()))?;
        Ok(owner::series(name.into(), labels))
    }
}

impl Histogram {
    fn buckets(&self, name: &str, count: f64) -> Result<Vec<(f64, f64)>, ConvertError> {
        let positive = expand_spans(&self.positive_spans, &self.positive_deltas, &self.positive_counts)?;
        if self.schema == OWN_BOUNDS {
            return custom_buckets(&self.custom_bounds, positive, count);
        }
        let negative = expand_spans(&self.negative_spans, &self.negative_deltas, &self.negative_counts)?;
        let zero_count = self.float_zero_count.max(self.zero_count as f64);
        Ok(ExponentialHistogram::new(self.schema, count, zero_count, negative, positive)?
            .classic_buckets(name))
    }
}

/// A histogram with custom bounds was a classic one, and gets its buckets back.
fn custom_buckets(bounds: &[f64], buckets: Buckets, count: f64) -> Result<Vec<(f64, f64)>, ConvertError> {
    check_counts(buckets.iter().map(|(_, count)| *count), count)?;
    let is_valid = bounds.len() <= CUSTOM_BOUNDS_MAX
        && bounds.is_sorted_by(|a, b| a < b)
        && bounds.iter().all(|bound| bound.is_finite())
        && buckets.iter().all(|(index, _)| (0..=bounds.len() as i64).contains(index));
    if !is_valid {
        return Err(ConvertError::Bounds);
    }

    let mut buckets = buckets.into_iter().peekable();
    let mut total = 0.0;
    let cumulative = bounds.iter().zip(0..).map(|(bound, at)| {
        total += buckets.next_if(|(index, _)| *index == at).map_or(0.0, |(_, count)| count);
        (*bound, total)
    });
    Ok(cumulative.collect())
}
