//! Starts the agent's scrapes and its textfile collector.

use super::sources::Sources;
use quorate_common::shutdown::Shutdown;
use quorate_scrape::{Destination, Scraper, textfile};
use std::sync::Arc;

pub(super) fn start(sources: &Sources, shutdown: &Shutdown) {
    let inbox = sources.samples.clone();
    let packed = Arc::new(sources.samples.clone());

    let destination = Destination {
        samples: Arc::new(inbox.clone()),
        quota: Arc::new(move || inbox.limit()),
        reported: sources.reported.clone(),
        clock: sources.clock.clone(),
        shutdown: shutdown.clone(),
    };
    let files = textfile::run(destination.clone(), sources.config.clone(), |config| config.textfile.clone());
    shutdown.spawn("textfile", files);

    shutdown.spawn(
        "scrape",
        Scraper::new(destination, 1)
            .with_packing(packed)
            .with_refusals(sources.refusals.clone())
            .run(sources.config.clone(), |config| config.scrape.jobs()),
    );
}
