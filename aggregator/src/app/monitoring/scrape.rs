//! Starts the aggregator's own scrapes.

use crate::app::listeners::Services;
use quorate_common::appender::SeriesQuota;
use quorate_common::shutdown::Shutdown;
use quorate_ingest::samples::LocalAppendable;
use quorate_scrape::{Config, Destination, Scraper};
use std::sync::Arc;
use tokio::sync::watch;

const QUOTA_SETTING: &str = "scrape.series_max";
const THREADS_MAX: usize = 8;

/// Returns the sender that takes the section after a reload.
pub(crate) fn start(services: &Services, config: &Config, shutdown: &Shutdown) -> watch::Sender<Config> {
    let (clock, quota) = (services.queries.clock.clone(), Arc::new(SeriesQuota::new(0, QUOTA_SETTING)));
    let current = quota.clone();
    let destination = Destination {
        samples: Arc::new(LocalAppendable::new(
            quorate_tsdb::owner::Writer::SCRAPE,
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
    shutdown.spawn("scrape", Scraper::new(destination, threads).run(configs, apply));
    sender
}
