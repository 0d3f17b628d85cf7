//! Stores the samples of the checks and scrapes that the aggregator runs itself.

use super::admission::{Incoming, Intake, WriteSettings};
use quorate_common::appender::{AppendError, Appendable, Appender, SeriesList, SeriesQuota};
use quorate_common::clock::Clock;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_promql::Options;
use quorate_promql::cell::STALE;
use quorate_tsdb::Sample;
use quorate_tsdb::owner::Writer;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

/// A destination for one writer's application samples.
#[derive(Clone)]
pub struct LocalAppendable(Arc<Destination>);

struct Destination {
    writer: Writer,
    intake: Arc<Intake>,
    quota: Arc<SeriesQuota>,
    clock: Arc<dyn Clock>,
}

impl LocalAppendable {
    /// A destination for the writer of this name. `clock` is the aggregator's own clock.
    pub fn new(
        name: &str,
        intake: Arc<Intake>,
        quota: Arc<SeriesQuota>,
        clock: Arc<dyn Clock>,
    ) -> LocalAppendable {
        LocalAppendable(Arc::new(Destination { writer: Writer::local(name), intake, quota, clock }))
    }
}

impl Intake {
    /// Marks stale the series of a local writer that queries still return, except `continued`. Call it before this run
    /// writes any: an appender ends only its own series, and a crash ends none.
    pub fn end_previous_run(&self, writer: &Writer, continued: &[SeriesSpec], now: WallTime) {
        const MS: i64 = 1_000_000;
        // The first value for a timestamp wins, and this run may write one at `now`.
        let at = WallTime(now.0 - MS);
        let from = WallTime(now.0 - Options::instant(0).lookback_ms * MS);
        let continued: HashSet<&SeriesSpec> = continued.iter().collect();
        let ended =
            self.store.unended(writer.id(), from, at).into_iter().filter(|it| !continued.contains(it));
        let markers: Vec<_> =
            ended.map(|spec| Incoming { spec, samples: vec![Sample { at, value: STALE }] }).collect();
        if !markers.is_empty() {
            self.take(writer, &markers, WriteSettings { series_max: usize::MAX, now });
        }
    }
}

impl Appendable for LocalAppendable {
    fn appender(&self, _interval: Duration) -> Box<dyn Appender> {
        Box::new(LocalAppender { destination: self.0.clone(), series: SeriesList::default() })
    }
}

struct LocalAppender {
    destination: Arc<Destination>,
    series: SeriesList,
}

impl Appender for LocalAppender {
    fn append(&mut self, series: &SeriesList, values: &[f64]) -> Result<(), AppendError> {
        let Destination { writer, intake, quota, clock } = &*self.destination;
        quota.resize(self.series.len(), series.len())?;

        let now = clock.now().wall;
        let one = |spec: &SeriesSpec, value| Incoming {
            spec: spec.clone(),
            samples: vec![Sample { at: now, value }],
        };
        let mut incoming: Vec<Incoming> =
            series.iter().zip(values).map(|(spec, value)| one(spec, *value)).collect();
        if !Arc::ptr_eq(series, &self.series) {
            let current: HashSet<&SeriesSpec> = series.iter().collect();
            incoming.extend(
                self.series.iter().filter(|spec| !current.contains(spec)).map(|spec| one(spec, STALE)),
            );
            self.series = series.clone();
        }

        // `quota` has already limited the series.
        let series_max = usize::MAX;
        intake.log_refused(writer, &intake.take(writer, &incoming, WriteSettings { series_max, now }), now);
        Ok(())
    }
}

impl Drop for LocalAppender {
    fn drop(&mut self) {
        if !self.series.is_empty() {
            self.append(&SeriesList::default(), &[]).ok();
        }
    }
}
