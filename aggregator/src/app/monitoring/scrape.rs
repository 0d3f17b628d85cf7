//! Starts the aggregator's own scrapes.

use crate::app::listeners::Services;
use quorate_common::appender::{AppendError, SeriesQuota};
use quorate_common::clock::Clock;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_common::shutdown::Shutdown;
use quorate_ingest::samples::{Incoming, Intake, LocalAppendable, WriteSettings, Writer};
use quorate_scrape::{Config, Destination, Scraper, TimestampedSink};
use quorate_tsdb::Sample;
use std::sync::Arc;
use tokio::sync::watch;

const QUOTA_SETTING: &str = "scrape.series_max";
const THREADS_MAX: usize = 8;

/// Returns the sender that takes the section after a reload.
pub(crate) fn start(services: &Services, config: &Config, shutdown: &Shutdown) -> watch::Sender<Config> {
    let clock = services.queries.clock.clone();
    let quota = Arc::new(SeriesQuota::new(0, QUOTA_SETTING));
    let current = quota.clone();
    let sink =
        Arc::new(Store { intake: services.intake.clone(), quota: quota.clone(), clock: clock.clone() });

    let destination = Destination {
        samples: Arc::new(LocalAppendable::new(
            Writer::SCRAPE,
            services.intake.clone(),
            quota.clone(),
            clock.clone(),
        )),
        quota: Arc::new(move || (current.limit(), QUOTA_SETTING)),
        reported: services.scrape_reports.clone(),
        clock,
        shutdown: shutdown.clone(),
    };

    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(THREADS_MAX);
    let (sender, configs) = watch::channel(config.clone());
    let apply = move |config: &Config| {
        quota.set_limit(config.series_max);
        config.jobs()
    };
    let refusals = services.checks.checks().refusals();
    let scraper = Scraper::new(destination, threads).with_timestamps(sink).with_refusals(refusals);
    shutdown.spawn("scrape", scraper.run(configs, apply));
    sender
}

/// Stores scraped samples at their own timestamps.
struct Store {
    intake: Arc<Intake>,
    quota: Arc<SeriesQuota>,
    clock: Arc<dyn Clock>,
}

impl TimestampedSink for Store {
    fn reserve(&self, held: usize, series: usize) -> Result<(), AppendError> {
        self.quota.resize(held, series)
    }

    fn store(&self, samples: Vec<(SeriesSpec, WallTime, f64)>) {
        let incoming = samples
            .into_iter()
            .map(|(spec, at, value)| Incoming { spec, samples: vec![Sample { at, value }] });
        let writer = Writer::local(Writer::SCRAPE);
        let now = self.clock.now().wall;
        // `quota` has already limited the series.
        let settings = WriteSettings { series_max: usize::MAX, now };
        self.intake.log_refused(
            &writer,
            &self.intake.take(&writer, &incoming.collect::<Vec<_>>(), settings),
            now,
        );
    }
}
