//! The pushed series: their limits, the totals of deltas, and when each becomes stale.
//!
//! Only the series in a request get a sample. The others keep their last one until they are marked stale. A delta that
//! starts a total or ends a pause is preceded by a baseline, the total before it, because `increase` needs two samples.

use quorate_common::appender::{AppendError, STALE_BITS};
use quorate_common::model::series::{MetricKind, SeriesSpec};
use quorate_common::model::time::BootTime;
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const STALE: f64 = f64::from_bits(STALE_BITS);
/// The allowance for names and labels per series of the limit, so that huge labels cannot exhaust memory.
const TEXT_BYTES_PER_SERIES: usize = 512;
/// A series has paused if nothing was pushed for the first duration and the next delta starts after the previous one
/// ended, or for the second, which is longer than the default interval of exporters.
const PAUSES: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(90)];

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

    /// Stores samples that the next [`SampleSink::push`] of their series must follow instead of replace.
    fn push_baselines(&self, _samples: Samples) {}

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
    #[error("another metric already has the series `{0:.200}`: rename one of them")]
    Taken(Arc<str>),
}

/// The series that were pushed recently.
pub(crate) struct SeriesStore {
    sink: Arc<dyn SampleSink>,
    series: HashMap<SeriesSpec, Entry>,
    unsent: Samples,
    baselines: Samples,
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
    /// The OTLP stream that writes it, or zero.
    owner: u64,
    /// Whether its latest sample is a value.
    is_current: bool,
    /// The value that the sink has, while a newer one is unsent.
    sent: Option<f64>,
}

impl Entry {
    fn needs_baseline(&self, next: Span, now: BootTime) -> bool {
        let has_gap = self.span.end_ns != 0 && next.start_ns > self.span.end_ns;
        !self.is_current || now.since(self.pushed) >= PAUSES[usize::from(!has_gap)]
    }
}

impl SeriesStore {
    pub(crate) fn new(sink: Arc<dyn SampleSink>, series_max: usize) -> SeriesStore {
        let (series, unsent, baselines) = Default::default();
        SeriesStore { sink, series, unsent, baselines, series_max, bytes: 0, held: 0, oldest: BootTime(0) }
    }

    /// Changes the limit. It applies to new series.
    pub(crate) fn set_limit(&mut self, series_max: usize) {
        self.series_max = series_max;
    }

    /// The latest value of a series that has not expired.
    pub(crate) fn value(&self, spec: &SeriesSpec) -> Option<f64> {
        self.series.get(spec).map(|entry| entry.value)
    }

    /// Whether this many new series would leave a quarter of the limit free.
    pub(crate) fn has_spare_room(&self, count: usize) -> bool {
        self.series.len() + count <= self.series_max - self.series_max / 4
    }

    /// Adds samples that belong to no OTLP stream.
    pub(crate) fn add(
        &mut self,
        samples: Vec<(SeriesSpec, f64)>,
        semantics: (Mode, Span),
        now: BootTime,
    ) -> Result<(), StoreError> {
        self.add_owned(0, samples, semantics, now)
    }

    /// Adds all samples of one point, or none, so that a histogram is never incomplete.
    pub(crate) fn add_owned(
        &mut self,
        owner: u64,
        samples: Vec<(SeriesSpec, f64)>,
        (mode, span): (Mode, Span),
        now: BootTime,
    ) -> Result<(), StoreError> {
        let previous = samples.first().and_then(|(spec, _)| self.series.get(spec));
        let previous_span = if span.end_ns == 0 { None } else { previous.map(|entry| entry.span) };
        match (mode, previous_span) {
            (Mode::Delta, _) if samples.iter().any(|(_, it)| !it.is_finite()) => {
                return Err(StoreError::NotFinite);
            }
            // It would look like a counter reset.
            (Mode::Absolute, Some(previous)) if span.end_ns < previous.end_ns => {
                return Err(StoreError::OutOfOrder);
            }
            _ => {}
        }

        self.admit(owner, &samples)?;
        for (spec, value) in samples {
            let entry = self.series.entry(spec);

            // The stored key, so that all copies of a series share its labels.
            let spec = entry.key().clone();
            let entry = entry.or_insert_with(|| {
                self.bytes += text_bytes(&spec);
                Entry::default()
            });
            if mode == Mode::Delta
                && spec.metric.kind == MetricKind::Counter
                && entry.needs_baseline(span, now)
            {
                self.baselines.entry(spec.clone()).or_insert(entry.value);
            }

            let value = if mode == Mode::Delta { entry.value + value } else { value };

            // Some NaN patterns are markers in storage and queries.
            let value = if value.is_nan() { f64::NAN } else { value };
            let is_first = self.unsent.insert(spec, value).is_none();
            let sent = if is_first { entry.is_current.then_some(entry.value) } else { entry.sent };
            *entry = Entry { value, span, pushed: now, owner, is_current: true, sent };
        }
        Ok(())
    }

    /// Continues each series of `from` as the one in `to`, with its current value.
    pub(crate) fn rename(&mut self, from: &[SeriesSpec], to: &[SeriesSpec]) -> Result<(), StoreError> {
        if let Some(taken) = to.iter().find(|spec| self.series.contains_key(spec)) {
            return Err(StoreError::Taken(taken.metric.name.clone()));
        }

        let [before, after] = [from, to].map(|list| list.iter().map(text_bytes).sum::<usize>());
        if self.bytes + after > self.bytes_max() + before {
            return Err(StoreError::Bytes(self.bytes_max()));
        }

        for (from, to) in from.iter().zip(to) {
            let Some(entry) = self.series.remove(from) else { continue };
            self.bytes = self.bytes + text_bytes(to) - text_bytes(from);
            // A counter continues from its last sample, or what this request adds would show in neither series.
            let sent = if self.unsent.contains_key(from) { entry.sent } else { Some(entry.value) };
            let sent = if entry.is_current && to.metric.kind == MetricKind::Counter { sent } else { None };
            if let Some(baseline) = self.baselines.remove(from).or(sent) {
                self.baselines.insert(to.clone(), baseline);
            }
            self.unsent.insert(from.clone(), STALE);
            self.unsent.insert(to.clone(), if entry.is_current { entry.value } else { STALE });
            self.series.insert(to.clone(), Entry { sent, ..entry });
        }
        Ok(())
    }

    /// Marks the series that were not pushed within `age` as stale. Returns false if none can be that old yet.
    pub(crate) fn expire(&mut self, age: Duration, now: BootTime) -> bool {
        if now.since(self.oldest) < age {
            return false;
        }
        for (spec, _) in self.series.extract_if(|_, entry| now.since(entry.pushed) >= age) {
            self.bytes -= text_bytes(&spec);
            self.unsent.insert(spec, STALE);
        }
        self.series.shrink_to(self.series.len() * 2);
        self.oldest = self.series.values().map(|entry| entry.pushed).min().unwrap_or(now);
        true
    }

    /// Passes the samples since the last call to the sink.
    pub(crate) fn flush(&mut self) {
        if self.series.len() < self.held && self.sink.reserve(self.held, self.series.len()).is_ok() {
            self.held = self.series.len();
        }
        if !self.baselines.is_empty() {
            self.sink.push_baselines(std::mem::take(&mut self.baselines));
        }
        if !self.unsent.is_empty() {
            self.sink.push(std::mem::take(&mut self.unsent));
        }
    }

    fn bytes_max(&self) -> usize {
        self.series_max.saturating_mul(TEXT_BYTES_PER_SERIES)
    }

    fn admit(&mut self, owner: u64, samples: &[(SeriesSpec, f64)]) -> Result<(), StoreError> {
        let mut count = 0;
        let mut bytes = 0;
        for (spec, _) in samples {
            match self.series.get(spec) {
                Some(entry) if entry.owner != owner => {
                    return Err(StoreError::Taken(spec.metric.name.clone()));
                }
                Some(_) => {}
                None => {
                    count += 1;
                    bytes += text_bytes(spec);
                }
            }
        }

        let series = self.series.len() + count;
        let bytes_max = self.bytes_max();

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

    /// Marks a series as stale.
    pub(crate) fn end(&mut self, spec: &SeriesSpec) {
        // The series keeps its place until it expires, so that ending series cannot be used to exceed the limits.
        if let Some(entry) = self.series.get_mut(spec) {
            entry.value = 0.0;
            entry.is_current = false;
            self.unsent.insert(spec.clone(), STALE);
        }
    }
}

fn text_bytes(spec: &SeriesSpec) -> usize {
    spec.metric.name.len() + spec.labels.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>()
}

/// A sink that holds the samples until they are taken, for one-off translations and tests.
#[derive(Default)]
pub(crate) struct MemorySink {
    samples: Mutex<Samples>,
    #[cfg(test)]
    baselines: Mutex<Samples>,
}

impl MemorySink {
    /// The samples since the last call, as sorted lines of `name{labels} value`.
    pub(crate) fn take(&self) -> Vec<String> {
        MemorySink::lines(&self.samples)
    }

    #[cfg(test)]
    pub(crate) fn take_baselines(&self) -> Vec<String> {
        MemorySink::lines(&self.baselines)
    }

    fn lines(samples: &Mutex<Samples>) -> Vec<String> {
        let samples = samples.lock().map(|mut all| std::mem::take(&mut *all)).unwrap_or_default();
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
        if let Ok(mut all) = self.samples.lock() {
            all.extend(samples);
        }
    }

    #[cfg(test)]
    fn push_baselines(&self, samples: Samples) {
        self.baselines.lock().unwrap().extend(samples);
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
    fn a_delta_that_starts_a_total_or_ends_a_pause_has_a_baseline() {
        let mut rig = Rig::new(10);
        let mut check = |second, baselines: &[&str], total: &str| {
            rig.sent(second);
            rig.add(&["a_total"], 5.0, Mode::Delta, second).unwrap();
            assert_eq!(rig.sent(second), [total]);
            assert_eq!(rig.1.take_baselines(), baselines);
        };
        check(1, &["a_total 0"], "a_total 5");
        check(61, &[], "a_total 10");
        check(300, &["a_total 10"], "a_total 15");
        check(900, &["a_total 0"], "a_total 5");
        assert_eq!(rig.add(&["a_total"], f64::NAN, Mode::Delta, 901), Err(StoreError::NotFinite));
        let entry = rig.0.series.values().next().unwrap();
        let after =
            |start_ns| entry.needs_baseline(Span { start_ns, end_ns: 910 }, BootTime(910_000_000_000));
        assert_eq!([after(900), after(905)], [false, true]);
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
