//! Stores the series whose samples have their own timestamps.
//!
//! ```text
//!   sample ─► timeline: newer than the previous one? ─┬─ aggregator: stored at its time
//!                                                     └─ agent: a frame has one time, so the latest values are stored
//!                                                        when any is new, and each ends five minutes after its time
//! ```
//!
//! Such a series has no stale marker when it leaves the response, as in Prometheus.

mod timeline;

pub(crate) use timeline::LineSample;

use crate::scraper::{Destination, SourceAppender};
use quorate_common::appender::{AppendError, SeriesList};
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use std::sync::Arc;
use std::time::Duration;
use timeline::{LOOKBACK_MS, Settings, Timeline};

/// The age from which Prometheus drops a scraped sample, roughly.
const AGE_MS_MAX: i64 = 3_600_000;

/// A destination that can store a sample at any time.
pub trait TimestampedSink: Send + Sync {
    /// Changes a target's share of the series quota from `held` to `series`.
    ///
    /// # Errors
    /// They do not fit.
    fn reserve(&self, held: usize, series: usize) -> Result<(), AppendError>;

    /// Stores samples.
    fn store(&self, samples: Vec<(SeriesSpec, WallTime, f64)>);
}

/// The timestamped series of one target.
pub(crate) struct TimestampedSeries {
    timeline: Timeline,
    output: Output,
    /// The target's other series.
    others: SeriesList,
    shutdown: Shutdown,
    lost: timeline::Lost,
}

enum Output {
    Exact { sink: Arc<dyn TimestampedSink>, held: usize },
    Latest { appender: SourceAppender, series: SeriesList },
}

impl TimestampedSeries {
    pub(crate) fn new(
        destination: &Destination,
        sink: Option<Arc<dyn TimestampedSink>>,
        interval: Duration,
    ) -> TimestampedSeries {
        let output = match sink {
            Some(sink) => Output::Exact { sink, held: 0 },
            None => {
                Output::Latest { appender: destination.appender(interval), series: SeriesList::default() }
            }
        };
        let (timeline, others, lost) = Default::default();
        TimestampedSeries { timeline, output, others, shutdown: destination.shutdown.clone(), lost }
    }

    /// Whether the target has no such series, so that a scrape without timestamps can skip all of this.
    pub(crate) fn is_empty(&self) -> bool {
        self.timeline.is_empty()
    }

    /// The samples that were lost to their timestamps since the last call.
    pub(crate) fn take_lost(&mut self) -> timeline::Lost {
        std::mem::take(&mut self.lost)
    }

    /// Whether samples travel in an agent's frames.
    pub(crate) fn is_on_agent(&self) -> bool {
        matches!(self.output, Output::Latest { .. })
    }

    /// Stores what is new in one scrape. Returns a warning if samples were dropped.
    pub(crate) fn store(
        &mut self,
        series: &SeriesList,
        samples: &[LineSample],
        tracks_staleness: bool,
        now: WallTime,
    ) -> Result<Option<String>, AppendError> {
        // A restart must not resolve alerts.
        if self.shutdown.is_asked() {
            return Ok(None);
        }

        let age_ms_max = if self.is_on_agent() { LOOKBACK_MS } else { AGE_MS_MAX };
        let settings = Settings { now_ms: now.as_millis(), age_ms_max, tracks_staleness };
        let update = self.timeline.update(series, samples, settings);
        self.lost.new += update.lost.new;
        self.lost.already_old += update.lost.already_old;

        let stored = self.output.store(&self.timeline, update.samples, settings.now_ms);
        if stored.is_err() {
            // The quota must also bound memory.
            self.timeline = Timeline::default();
        }

        stored.map(|()| update.warning)
    }

    /// The series of the last stored scrape that have no timestamps, and their part of `values`.
    pub(crate) fn others(&mut self, series: &SeriesList, values: &[f64]) -> (SeriesList, Vec<f64>) {
        let slots = || (0..series.len()).filter(|slot| !self.timeline.has(*slot));
        if !slots().map(|slot| &series[slot]).eq(self.others.iter()) {
            self.others = slots().map(|slot| series[slot].clone()).collect();
        }
        (self.others.clone(), slots().map(|slot| values[slot]).collect())
    }
}

impl Output {
    fn store(
        &mut self,
        timeline: &Timeline,
        samples: Vec<(SeriesSpec, WallTime, f64)>,
        now_ms: i64,
    ) -> Result<(), AppendError> {
        match self {
            Output::Exact { sink, held } => {
                let series = timeline.len();
                sink.reserve(*held, series)?;
                *held = series;
                sink.store(samples);
            }
            Output::Latest { appender, series } => {
                let specs = || timeline.current(now_ms).map(|(spec, _)| spec);
                let is_same = specs().eq(series.iter());
                if !is_same || !samples.is_empty() {
                    let list = if is_same { series.clone() } else { specs().cloned().collect() };
                    let values: Vec<f64> = timeline.current(now_ms).map(|(_, value)| value).collect();
                    appender.append(&list, &values)?;
                    *series = list;
                }
            }
        }
        Ok(())
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        if let Output::Exact { sink, held } = self {
            sink.reserve(*held, 0).ok();
        }
    }
}
