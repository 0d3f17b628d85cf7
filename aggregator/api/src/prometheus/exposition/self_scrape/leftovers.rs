//! Series from the aggregator's previous run. The writer marks a series stale only if it wrote it in this run,
//! so a node that is edited around a restart would have two `up` series for the lookback period, and a failed
//! reload would outlast its process.

use quorate_common::model::cluster::Snapshot;
use quorate_common::model::label::Labels;
use quorate_common::model::node::Health;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_ingest::samples::Value;
use quorate_promql::Options;
use quorate_promql::cell::{STALE, is_stale};
use quorate_tsdb::Select;
use quorate_tsdb::owner::Writer;
use std::collections::HashSet;

/// The series that this run has neither continued nor marked stale.
#[derive(Debug)]
pub(super) struct Leftovers(Vec<SeriesSpec>);

impl Leftovers {
    /// Finds the series of these metrics that queries still return.
    pub(super) fn find(store: &dyn Select, is_scraped: &dyn Fn(&str) -> bool, now: WallTime) -> Leftovers {
        let own = Writer::own().id();
        let found = store.find(own, &|spec| is_scraped(&spec.metric.name));
        let ids: Vec<_> = found.iter().map(|(id, _)| *id).collect();
        let since = WallTime(now.0 - Options::instant(0).lookback_ms * 1_000_000);
        let series = found.into_iter().zip(store.samples(own, &ids, since, now));
        let current = series.filter(|(_, samples)| samples.last().is_some_and(|last| !is_stale(last.value)));
        Leftovers(current.map(|((_, spec), _)| spec).collect())
    }

    /// Adds a staleness marker for each series that a scrape does not continue. Waits for nodes of unknown health,
    /// whose series the scrape omits.
    pub(super) fn end(&mut self, scrape: &mut Vec<Value>, snapshot: &Snapshot) {
        if self.0.is_empty() || snapshot.revision == 0 {
            return;
        }
        let scraped: HashSet<(&str, &Labels)> = scrape.iter().map(|it| (&*it.metric, &it.labels)).collect();
        self.0.retain(|spec| !scraped.contains(&(&*spec.metric.name, &spec.labels)));
        let has_ended = |spec: &mut SeriesSpec| {
            let node = spec.labels.get("node").and_then(|name| snapshot.node(name));
            node.is_none_or(|node| node.health != Health::Unknown)
        };
        let marker = |spec: SeriesSpec| Value { metric: spec.metric.name, labels: spec.labels, value: STALE };
        scrape.extend(self.0.extract_if(.., has_ended).map(marker));
    }
}
