//! The pushed series: their limits, the totals of deltas, and when each becomes stale.
//!
//! Only the series in a request get a sample. The others keep their last one until they are marked stale.

use quorate_common::appender::{AppendError, STALE_BITS};
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::BootTime;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

const STALE: f64 = f64::from_bits(STALE_BITS);
/// The allowance for names and labels per series of the limit, so that huge labels cannot exhaust memory.
const TEXT_BYTES_PER_SERIES: usize = 512;

/// The newest value of each of some series.
pub type Samples = HashMap<SeriesSpec, f64>;

/// Takes pushed samples. Unlike an appender, it leaves series that are missing from a call untouched.
pub trait SampleSink: Send + Sync {
    /// Changes the receiver's share of the node's quota from `held` to `series`.
    ///
    /// # Errors
    /// They do not fit.
    fn reserve(&self, held: usize, series: usize) -> Result<(), AppendError>;

    /// Stores samples at the current time. A stale marker ends its series.
    fn push(&self, samples: Samples);

    /// Reports the receiver's total CPU time, which does not count against the budget for host metrics.
    fn set_cpu(&self, cpu: Duration);
}

/// How a point's values relate to earlier ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Mode {
    /// They replace them.
    #[default]
    Absolute,
    /// They are added to them.
    Delta,
    /// The series have ended.
    Stale,
}

/// The period that a point covers, by the sender's clock. Zero if unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Span {
    pub start_ns: u64,
    pub end_ns: u64,
}

/// Why a point was rejected.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum StoreError {
    #[error("the limit of {0} series is reached: raise `receiver.series_max`, or send fewer attributes")]
    Series(usize),
    #[error(
        "names and labels use up their limit of {0} bytes: raise `receiver.series_max`, or send shorter ones"
    )]
    Bytes(usize),
    #[error(transparent)]
    Quota(#[from] AppendError),
    #[error("it is older than the previous point: give each process its own `service.instance.id`")]
    OutOfOrder,
    #[error("a delta must be finite")]
    NotFinite,
}

/// The series that were pushed recently.
pub(crate) struct SeriesStore {
    sink: Arc<dyn SampleSink>,
    series: HashMap<SeriesSpec, Entry>,
    unsent: Samples,
    series_max: usize,
    bytes: usize,
    /// The share of the node's quota.
    held: usize,
    /// No series was last pushed before this time.
    oldest: BootTime,
}

#[derive(Default)]
struct Entry {
    value: f64,
    span: Span,
    pushed: BootTime,
}

impl SeriesStore {
    pub(crate) fn new(sink: Arc<dyn SampleSink>, series_max: usize) -> SeriesStore {
        let (series, unsent) = Default::default();
        SeriesStore { sink, series, unsent, series_max, bytes: 0, held: 0, oldest: BootTime(0) }
    }

    /// Changes the limit. It applies to new series.
    pub(crate) fn set_limit(&mut self, series_max: usize) {
        self.series_max = series_max;
    }

    /// Adds all samples of one point, or none, so that a histogram is never incomplete.
    pub(crate) fn add(
        &mut self,
        samples: Vec<(SeriesSpec, f64)>,
        (mode, span): (Mode, Span),
        now: BootTime,
    ) -> Result<(), StoreError> {
        if mode == Mode::Stale {
            samples.iter().for_each(|(spec, _)| self.end(spec));
            return Ok(());
        }
        let previous = samples.first().and_then(|(spec, _)| self.series.get(spec));
        match (mode, previous.map(|entry| entry.span).filter(|_| span.end_ns != 0)) {
            (Mode::Delta, _) if samples.iter().any(|(_, it)| !it.is_finite()) => {
                return Err(StoreError::NotFinite);
            }
            // A retry of a request that was already counted.
            (Mode::Delta, Some(previous)) if previous == span => return Ok(()),
            // It would look like a counter reset.
            (Mode::Absolute, Some(previous)) if span.end_ns < previous.end_ns => {
                return Err(StoreError::OutOfOrder);
            }
            _ => {}
        }
        self.admit(&samples)?;
        for (spec, value) in samples {
            let entry = self.series.entry(spec);
            // The stored key, so that all copies of a series share its labels.
            let spec = entry.key().clone();
            let entry = entry.or_insert_with(|| {
                self.bytes += text_bytes(&spec);
                Entry::default()
            });
            let value = if mode == Mode::Delta { entry.value + value } else { value };
            // Some NaN patterns are markers in storage and queries.
            let value = if value.is_nan() { f64::NAN } else { value };
            *entry = Entry { value, span, pushed: now };
            self.unsent.insert(spec, value);
        }
        Ok(())
    }

    /// Marks the series that were not pushed within `age` as stale.
    pub(crate) fn expire(&mut self, age: Duration, now: BootTime) {
        if now.since(self.oldest) < age {
            return;
        }
        for (spec, _) in self.series.extract_if(|_, entry| now.since(entry.pushed) >= age) {
            self.bytes -= text_bytes(&spec);
            self.unsent.insert(spec, STALE);
        }
        self.series.shrink_to(self.series.len() * 2);
        self.oldest = self.series.values().map(|entry| entry.pushed).min().unwrap_or(now);
    }

    /// Passes the samples since the last call to the sink.
    pub(crate) fn flush(&mut self) {
        if self.series.len() < self.held && self.sink.reserve(self.held, self.series.len()).is_ok() {
            self.held = self.series.len();
        }
        if !self.unsent.is_empty() {
            self.sink.push(std::mem::take(&mut self.unsent));
        }
    }

    fn admit(&mut self, samples: &[(SeriesSpec, f64)]) -> Result<(), StoreError> {
        let new = samples.iter().filter(|(spec, _)| !self.series.contains_key(spec));
        let (count, bytes) =
            new.fold((0, 0), |(count, bytes), (spec, _)| (count + 1, bytes + text_bytes(spec)));
        let (series, bytes_max) =
            (self.series.len() + count, self.series_max.saturating_mul(TEXT_BYTES_PER_SERIES));
        if count == 0 {
            return Ok(());
        }
        if series > self.series_max {
            return Err(StoreError::Series(self.series_max));
        }
        if self.bytes + bytes > bytes_max {
            return Err(StoreError::Bytes(bytes_max));
        }
        if series > self.held {
            self.sink.reserve(self.held, series)?;
            self.held = series;
        }
        Ok(())
    }

    fn end(&mut self, spec: &SeriesSpec) {
        // The series keeps its place until it expires, so that ending series cannot be used to exceed the limits.
        if let Some(entry) = self.series.get_mut(spec) {
            entry.value = 0.0;
            self.unsent.insert(spec.clone(), STALE);
        }
    }
}

fn text_bytes(spec: &SeriesSpec) -> usize {
    spec.metric.name.len() + spec.labels.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>()
}

/// A sink that holds the samples until they are taken, for one-off translations and tests.
#[derive(Default)]
pub(crate) struct MemorySink(std::sync::Mutex<Samples>);

impl MemorySink {
    /// The samples since the last call, as sorted lines of `name{labels} value`.
    pub(crate) fn take(&self) -> Vec<String> {
        let samples = self.0.lock().map(|mut all| std::mem::take(&mut *all)).unwrap_or_default();
        let line = |(spec, value): (SeriesSpec, f64)| match value.to_bits() {
            STALE_BITS => format!("{}{} stale", spec.metric.name, spec.labels),
            _ => format!("{}{} {value}", spec.metric.name, spec.labels),
        };
        let mut lines: Vec<String> = samples.into_iter().map(line).collect();
        lines.sort();
        lines
    }
}

impl SampleSink for MemorySink {
    fn reserve(&self, _held: usize, _series: usize) -> Result<(), AppendError> {
        Ok(())
    }

    fn push(&self, samples: Samples) {
        if let Ok(mut all) = self.0.lock() {
            all.extend(samples);
        }
    }

    fn set_cpu(&self, _cpu: Duration) {}
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::appender::series;
    use quorate_common::model::label::Labels;

    struct Rig(SeriesStore, Arc<MemorySink>);

    impl Rig {
        fn new(series_max: usize) -> Rig {
            let sink = Arc::new(MemorySink::default());
            Rig(SeriesStore::new(sink.clone(), series_max), sink)
        }

        fn add(&mut self, names: &[&str], value: f64, mode: Mode, second: u64) -> Result<(), StoreError> {
            let samples =
                names.iter().map(|name| (series((*name).into(), Labels::default()), value)).collect();
            self.0.add(
                samples,
                (mode, Span { start_ns: 0, end_ns: second }),
                BootTime(second * 1_000_000_000),
            )
        }

        fn sent(&mut self, second: u64) -> Vec<String> {
            self.0.expire(Duration::from_secs(300), BootTime(second * 1_000_000_000));
            self.0.flush();
            self.1.take()
        }
    }

    #[test]
    fn a_series_is_neither_repeated_nor_stale_until_it_expires() {
        let mut rig = Rig::new(10);
        rig.add(&["a", "b"], 1.0, Mode::Absolute, 1).unwrap();
        assert_eq!(rig.sent(1), ["a 1", "b 1"]);
        rig.add(&["a"], 2.0, Mode::Absolute, 100).unwrap();
        assert_eq!(rig.add(&["a"], 1.5, Mode::Absolute, 99), Err(StoreError::OutOfOrder));
        assert_eq!(rig.sent(300), ["a 2"]);
        assert_eq!(rig.sent(301), ["b stale"]);
        assert_eq!(rig.sent(400), ["a stale"]);
        assert_eq!((rig.0.bytes, rig.0.held), (0, 0));
    }

    #[test]
    fn deltas_add_up_and_a_retry_counts_once() {
        let mut rig = Rig::new(10);
        for second in [1, 3, 3, 2] {
            rig.add(&["a"], 5.0, Mode::Delta, second).unwrap();
        }
        assert_eq!(rig.add(&["a"], f64::NAN, Mode::Delta, 4), Err(StoreError::NotFinite));
        assert_eq!(rig.sent(4), ["a 15"]);
    }

    #[test]
    fn limits_refuse_whole_new_points_and_keep_known_series() {
        let mut rig = Rig::new(2);
        rig.add(&["a"], 1.0, Mode::Absolute, 1).unwrap();
        assert_eq!(rig.add(&["b", "c"], 1.0, Mode::Absolute, 1), Err(StoreError::Series(2)));
        assert_eq!(rig.add(&[&"x".repeat(1024)], 1.0, Mode::Absolute, 1), Err(StoreError::Bytes(1024)));
        rig.0.set_limit(0);
        rig.add(&["a"], f64::from_bits(STALE_BITS), Mode::Absolute, 2).unwrap();
        assert_eq!(rig.sent(2), ["a NaN"]);
    }
}
