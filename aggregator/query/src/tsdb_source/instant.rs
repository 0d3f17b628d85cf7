//! Keeps ended series out of an instant query. A staleness marker still ends another owner's series with the same
//! labels, as it does in a range query.

use super::{Found, TsdbSource, end_of, merged, scope_of};
use crate::selector::{Owner, Selector};
use quorate_promql::cell::is_stale;
use quorate_promql::{Budget, Error, SourceSeries};
use quorate_tsdb::Scope;
use std::cmp::Reverse;
use std::collections::HashMap;

/// Series that are read before the stale ones among them are dropped.
const LIVE_BATCH: usize = 8_192;

impl TsdbSource<'_> {
    /// Limits a search of writers for an instant query at the end of the span. It skips ended series unless several
    /// owners match. `has_nodes` says whether a node does.
    pub(crate) fn at_end(&self, selector: &Selector, span_ms: (i64, i64), has_nodes: bool) -> Selector {
        let all = scope_of(span_ms);
        let writers = self.store.writers().into_iter().map(Owner::Writer);
        let (large, small): (Vec<_>, Vec<_>) = writers.partition(|it| self.store.has_many_ended(it.id()));
        let matches = |writer: &Owner<'_>| selector.has_any_within(self.store, *writer, all);
        let reads_ended = has_nodes
            || large.is_empty()
            || small.iter().any(matches)
            || large.len() > 1 && large.into_iter().filter(matches).nth(1).is_some();
        selector.clone().within(if reads_ended { all } else { Scope { live_at: end_of(span_ms.1), ..all } })
    }

    /// Adds the nodes' `unread` series and those of other writers to `all`, and merges them. If an owner has many ended
    /// series, they are left out, so that they do not count towards the series limit.
    pub(crate) fn complete_instant(
        &self,
        selector: &Selector,
        mut all: Vec<SourceSeries>,
        unread: Vec<(Owner<'_>, Vec<Found>)>,
        span_ms: (i64, i64),
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        self.may_search(selector, budget)?;
        let has_nodes = !all.is_empty() || !unread.is_empty();
        let written = self.of_writers(&self.at_end(selector, span_ms, has_nodes), budget)?;

        // The time and position of each dropped marker. At equal times the first series wins, as in `merged`.
        let mut markers = HashMap::new();
        for (owner, found) in unread.into_iter().chain(written).filter(|(_, found)| !found.is_empty()) {
            let drops_stale = found.len() > LIVE_BATCH || self.store.has_many_ended(owner.id());
            for some in found.chunks(LIVE_BATCH) {
                budget.fetch()?;
                let before = all.len();
                self.add((owner, some), span_ms, &mut all, budget)?;
                for (labels, samples) in all.split_off(before) {
                    if let Some(last) = samples.last().filter(|last| drops_stale && is_stale(last.value)) {
                        let marker = (last.at_ms, Reverse(all.len()));
                        let latest = markers.entry(labels).or_insert(marker);
                        *latest = marker.max(*latest);
                    } else {
                        all.push((labels, samples));
                    }
                }
            }
        }

        let live = all.into_iter().enumerate().filter(|(at, (labels, samples))| {
            markers.get(labels).copied() < samples.last().map(|last| (last.at_ms, Reverse(*at)))
        });
        Ok(merged(live.map(|(_, series)| series).collect()))
    }
}
