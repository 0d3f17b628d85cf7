//! Exports the number of configuration errors and failing sources of each job. A job or target that is skipped has no
//! `up` to alert on.

use crate::report::TargetReport;
use crate::scraper::Destination;
use quorate_common::appender::{SeriesList, series};
use quorate_common::catalog::MetricDef;
use quorate_common::model::label::Labels;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

const EVERY: Duration = Duration::from_secs(15);

/// The metric that counts an error, and the name of its job.
type Error = (&'static str, String);
/// The errors of invalid jobs (`None`) and of each pool.
pub(crate) type Errors = BTreeMap<Option<u64>, Vec<Error>>;

/// Records the jobs that have errors, for one pool or for the invalid jobs.
pub(crate) fn jobs_of<'a>(metric: &MetricDef, reports: impl Iterator<Item = &'a TargetReport>) -> Vec<Error> {
    reports.map(|report| (metric.name, report.pool.clone())).collect()
}

/// Writes the series at the first error, and then at a fixed interval: after two close samples, alerts would be stale.
pub(crate) async fn export(
    destination: Destination,
    mut errors: tokio::sync::watch::Receiver<Errors>,
) -> Infallible {
    let mut appender = destination.appender(EVERY);
    let mut was_empty = true;
    loop {
        let mut counts: BTreeMap<Error, f64> = BTreeMap::new();
        for (metric, job) in errors.borrow_and_update().values().flatten() {
            *counts.entry((metric, job.chars().take(256).collect())).or_default() += 1.0;
        }

        if !(was_empty && counts.is_empty()) {
            let labels = |job: &String| Labels::new([("scrape_job", job.as_str())]).unwrap_or_default();
            let list: SeriesList =
                counts.keys().map(|(metric, job)| series((*metric).into(), labels(job))).collect();
            appender.append(&list, &counts.values().copied().collect::<Vec<_>>()).ok();
        }

        was_empty = counts.is_empty();
        tokio::select! {
            Ok(()) = errors.changed(), if was_empty => {}
            () = tokio::time::sleep(EVERY) => {}
        }
    }
}
