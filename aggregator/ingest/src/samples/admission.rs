//! Admission for writers: checks each series and sample, and passes the accepted ones to the store.
//!
//! ```text
//!   sample ─ not in the future or too old ─→ series known? quota? ─→ store ─ first value at its time ─→ stored
//!                    └───────────────────────────┴────────────────────────────────┴──→ rejected, and counted
//! ```
//!
//! The time is an argument, and nothing here waits for the disk.

mod churn;
mod histogram;
mod lag;
mod outcome;

pub use outcome::Outcome;

use super::active_series::{ActiveSeries, NEVER};
use super::batch::{Batch, SeriesKey};
use churn::WriterChurn;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_common::words;
use quorate_promql::cell::is_stale;
use quorate_query::selector::text_of;
use quorate_tsdb::owner::Writer;
use quorate_tsdb::{Append, CommitId, Sample, UnframedSample};
use std::cell::LazyCell;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

const SECOND: i64 = 1_000_000_000;
const HOUR: i64 = 3_600 * SECOND;
/// How much older than the newest of its series a sample may be.
const LATE_NS_MAX: i64 = HOUR;
/// Maximum age of an in-order sample. A sender that was disconnected may have hours of backlog.
const AGE_NS_MAX: i64 = 24 * HOUR;
/// How far a sender's clock may be ahead.
const AHEAD_NS_MAX: i64 = 600 * SECOND;
/// Rejections are logged at most this often for each writer.
const LOG_EVERY_NS: i64 = 60 * SECOND;
/// Messages shorten a series to this many characters.
const SERIES_CHARS_MAX: usize = 500;

words! {
    /// Why a sample was rejected.
    Refusal {
        /// It is too old, or too much older than the newest of its series.
        Old = "too_old",
        /// It is in the future.
        Ahead = "in_the_future",
        /// The series already has a different value at that time, which is retained.
        Conflict = "conflict",
        /// The writer has reached its series limit.
        Series = "series_limit",
        /// Its metric name or labels are invalid.
        Labels = "labels",
        /// It is an invalid native histogram.
        Histogram = "histogram",
        /// A buffer is full, because the disk is failing or a queue is not draining.
        Room = "no_room",
    }
}

/// Samples of one series.
#[derive(Clone, Debug, PartialEq)]
pub struct Incoming {
    /// The series.
    pub spec: SeriesSpec,
    /// Its samples, in any order.
    pub samples: Vec<Sample>,
}

/// The settings for one write.
#[derive(Clone, Copy, Debug)]
pub struct WriteSettings {
    /// The writer's series limit.
    pub series_max: usize,
    /// The current time.
    pub now: WallTime,
}

/// A writer's statistics since startup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriterStats {
    /// The writer's name.
    pub name: Arc<str>,
    /// Its active series.
    pub series: usize,
    /// Its stored and rejected samples.
    pub total: Outcome,
}

/// Checks and stores the samples of all writers.
pub struct Intake {
    pub(super) store: Arc<dyn Append>,
    writers: Mutex<HashMap<Writer, Arc<Mutex<WriterState>>>>,
}

/// The state of one writer.
#[derive(Default)]
struct WriterState {
    series: ActiveSeries,
    /// The series that its native histograms were converted to.
    histograms: ActiveSeries,
    churn: WriterChurn,
    lag: lag::WriterLag,
    /// When rejections were last logged.
    logged: Option<WallTime>,
    total: Outcome,
}

/// Where the series of one write are counted.
struct Account<'a> {
    writer: &'a Writer,
    is_histogram: bool,
}

/// What admitting the series of one request changes.
struct Admission<'a> {
    writer: &'a Writer,
    active: &'a mut ActiveSeries,
    /// `None` for a native histogram, which is charged as a whole.
    churn: Option<&'a mut WriterChurn>,
    admitted: &'a mut Vec<UnframedSample>,
    outcome: &'a mut Outcome,
}

impl Intake {
    /// Creates the admission stage for a store.
    pub fn new(store: Arc<dyn Append>) -> Intake {
        Intake { store, writers: Mutex::default() }
    }

    /// Checks and stores a writer's samples. They are durable once the batch from [`Intake::commit_now`] is.
    pub fn take(&self, writer: &Writer, incoming: &[Incoming], settings: WriteSettings) -> Outcome {
        let series = incoming.iter().map(|one| (SeriesKey::of(&one.spec), one.samples.as_slice()));
        self.take_all(Account { writer, is_histogram: false }, series, settings, &|at| {
            incoming.get(at).map(|one| one.spec.clone()).ok_or_else(String::new)
        })
    }

    /// Like [`Intake::take`], for series whose labels are not decoded yet. `decode` returns the series at a position,
    /// or why it is invalid. The two methods key series differently, so a writer should use only one.
    pub fn take_batch(
        &self,
        writer: &Writer,
        batch: &Batch,
        settings: WriteSettings,
        decode: &dyn Fn(usize) -> Result<SeriesSpec, String>,
    ) -> Outcome {
        self.take_all(Account { writer, is_histogram: false }, batch.series(), settings, decode)
    }

    fn take_all<'a>(
        &self,
        Account { writer, is_histogram }: Account<'_>,
        series: impl ExactSizeIterator<Item = (SeriesKey, &'a [Sample])>,
        settings: WriteSettings,
        decode: &dyn Fn(usize) -> Result<SeriesSpec, String>,
    ) -> Outcome {
        let state = self.state_of(writer);
        let mut state = lock(&state);
        state.evict_idle(settings.now);

        let WriterState { series: plain, histograms, churn, lag, .. } = &mut *state;
        let active = if is_histogram { histograms } else { plain };
        let mut outcome = Outcome::default();
        let mut runs = Vec::with_capacity(series.len());
        let mut admitted = Vec::with_capacity(series.len());

        let now = settings.now;
        for (at, (key, samples)) in series.enumerate() {
            let first = admitted.len();

            // Prometheus sends nearly every sample like this.
            if let [sample] = *samples
                && !is_stale(sample.value)
                && let Some(id) = active.renew(key, now, |newest| check_time(sample.at, newest, now).is_ok())
            {
                admitted.push(UnframedSample { id, sample });
            } else {
                let churn = (!is_histogram).then_some(&mut *churn);
                let admission =
                    Admission { writer, active, churn, admitted: &mut admitted, outcome: &mut outcome };
                self.admit(admission, key, samples, || decode(at), settings);
            }

            runs.push((key, first..admitted.len()));
        }

        let results = self.store.put(writer.id(), writer.class(), &admitted);
        let mut unwatched = Vec::new();
        for (at, (key, run)) in runs.into_iter().enumerate() {
            let Some((samples, results)) = admitted.get(run.clone()).zip(results.get(run)) else { continue };
            let newest = outcome.note(samples, results, || shortened(&decode(at)));
            active.advance(key, newest);
            if lag.note(key, newest, now) {
                unwatched.push((at, key, newest));
            }
        }

        lag.watch_some(&unwatched, decode, now);
        state.count(&outcome);
        outcome
    }

    /// Appends the acceptable samples of one series to `admitted`. Only a value takes a place in the quota, and a final
    /// staleness marker frees it.
    fn admit(
        &self,
        Admission { writer, active, churn, admitted, outcome }: Admission<'_>,
        key: SeriesKey,
        samples: &[Sample],
        decode: impl FnOnce() -> Result<SeriesSpec, String>,
        WriteSettings { series_max, now }: WriteSettings,
    ) {
        let spec = LazyCell::new(decode);
        let known = active.newest(key);
        if known.is_none()
            && let Err(why) = &*spec
        {
            return outcome.refuse(Refusal::Labels, samples.len() as u64, || why.clone());
        }

        let newest = known.unwrap_or(NEVER);
        let mut count = 0;
        let mut last = Sample { at: NEVER, value: 0.0 };
        let mut has_value = false;
        for sample in samples {
            match check_time(sample.at, newest, now) {
                Ok(()) => {
                    count += 1;
                    has_value = has_value || !is_stale(sample.value);
                    last = if sample.at >= last.at { *sample } else { last };
                }
                Err(reason) => {
                    outcome.refuse(reason, 1, || rejection_message(&shortened(&spec), sample.at, reason))
                }
            }
        }

        if count == 0 {
            return;
        }

        if let Some(churn) = churn
            && has_value
            && known.is_none()
            && active.count() < series_max
            && let Ok(new) = &*spec
            && self.is_charged(writer, new)
            && let Err(why) = churn.charge(new, 1, samples, WriteSettings { series_max, now })
        {
            return outcome.refuse(Refusal::Series, count as u64, || format!("{}: {why}", shortened(&spec)));
        }

        let id = if has_value {
            let intern = || Some(self.store.intern(writer.id(), spec.as_ref().ok()?));
            active.admit(key, series_max, now, intern)
        } else {
            // The series may be stored without being active, as after a restart.
            spec.as_ref().ok().and_then(|spec| self.store.series_id(writer.id(), spec))
        };

        match id {
            Some(id) if count == samples.len() => {
                admitted.extend(samples.iter().map(|sample| UnframedSample { id, sample: *sample }));
            }
            Some(id) => {
                let timely = samples.iter().filter(|sample| check_time(sample.at, newest, now).is_ok());
                admitted.extend(timely.map(|sample| UnframedSample { id, sample: *sample }));
            }
            None if has_value => {
                let why = || format!("{}: the limit of {series_max} series is reached", shortened(&spec));
                outcome.refuse(Refusal::Series, count as u64, why);
            }
            // There is no series to end.
            None => outcome.kept += count as u64,
        }

        if is_stale(last.value) && last.at >= newest {
            active.remove(key);
        }
    }

    /// Whether the churn limit applies: to a remote writer's series, unless the store knows it.
    fn is_charged(&self, writer: &Writer, spec: &SeriesSpec) -> bool {
        writer.name().starts_with("rw:") && self.store.series_id(writer.id(), spec).is_none()
    }

    /// Counts samples that were rejected before admission.
    pub fn refuse(&self, writer: &Writer, outcome: &Outcome) {
        lock(&self.state_of(writer)).count(outcome);
    }

    /// Logs rejected samples, at most once a minute for each writer. Returns whether it logged.
    pub fn log_refused(&self, writer: &Writer, outcome: &Outcome, now: WallTime) -> bool {
        let Some(first) = &outcome.first else { return false };
        let state = self.state_of(writer);
        let mut state = lock(&state);
        if state.logged.is_some_and(|logged| (0..LOG_EVERY_NS).contains(&now.0.saturating_sub(logged.0))) {
            return false;
        }

        state.logged = Some(now);
        let samples: u64 = outcome.refused.values().sum();
        let total: u64 = state.total.refused.values().sum();
        drop(state);

        tracing::warn!(
            class = "failure",
            writer = &**writer.name(),
            samples,
            total,
            first,
            "samples refused"
        );
        true
    }

    /// Requests an immediate commit of everything accepted so far, and returns its id. Unlike an agent, a remote write
    /// sender waits for the response before it sends more.
    pub fn commit(&self) -> CommitId {
        let ticket = self.store.ticket();
        self.store.hurry();
        ticket
    }

    /// Like [`Intake::commit`], but may commit on the calling thread, and so block on the disk.
    pub fn commit_now(&self) -> CommitId {
        let ticket = self.store.ticket();
        self.store.commit_now();
        ticket
    }

    /// Prepares for a retried request, so that its oldest samples are not rejected as late relative to its own newest.
    pub fn expect_again(&self, writer: &Writer) {
        let state = self.state_of(writer);
        let mut state = lock(&state);
        state.series.forget_times();
        state.histograms.forget_times();
    }

    /// Statistics for every writer since startup, sorted by name.
    pub fn writer_stats(&self) -> Vec<WriterStats> {
        let writers: Vec<_> = lock(&self.writers)
            .iter()
            .map(|(writer, state)| (writer.name().clone(), state.clone()))
            .collect();
        let report = |(name, state): (Arc<str>, Arc<Mutex<WriterState>>)| {
            let state = lock(&state);
            WriterStats { name, series: state.active_count(), total: state.total.clone() }
        };
        let mut stats: Vec<WriterStats> = writers.into_iter().map(report).collect();
        stats.sort_by(|a, b| a.name.cmp(&b.name));
        stats
    }

    #[doc(hidden)]
    pub fn told(&self) -> Vec<WriterStats> {
        self.writer_stats()
    }

    fn state_of(&self, writer: &Writer) -> Arc<Mutex<WriterState>> {
        lock(&self.writers).entry(writer.clone()).or_default().clone()
    }
}

impl WriterState {
    fn active_count(&self) -> usize {
        self.series.count() + self.histograms.count()
    }

    fn evict_idle(&mut self, now: WallTime) {
        self.series.evict_idle(now);
        self.histograms.evict_idle(now);
    }

    /// Adds to the totals, which do not keep the first rejection's description.
    fn count(&mut self, outcome: &Outcome) {
        self.total.join(Outcome { first: None, ..outcome.clone() });
    }
}

/// `newest` is the series' state before this request, so that sample order within a request does not matter.
fn check_time(at: WallTime, newest: WallTime, now: WallTime) -> Result<(), Refusal> {
    let oldest = newest.0.saturating_sub(LATE_NS_MAX).max(now.0.saturating_sub(AGE_NS_MAX));
    if at.0 > now.0.saturating_add(AHEAD_NS_MAX) {
        Err(Refusal::Ahead)
    } else if at.0 < oldest {
        Err(Refusal::Old)
    } else {
        Ok(())
    }
}

fn shortened(spec: &Result<SeriesSpec, String>) -> String {
    let mut text = spec.as_ref().map_or_else(String::clone, text_of);
    if let Some((end, _)) = text.char_indices().nth(SERIES_CHARS_MAX) {
        text.replace_range(end.., "…");
    }
    text
}

fn rejection_message(series: &str, at: WallTime, reason: Refusal) -> String {
    let why = match reason {
        Refusal::Old => "is too old: over 1h behind the newest, or over 24h old",
        Refusal::Ahead => "is in the future",
        Refusal::Conflict => "conflicts with a stored value",
        _ => "was dropped: the write buffer is full",
    };
    format!("{series}: the sample at {} ms {why}", at.as_millis())
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
