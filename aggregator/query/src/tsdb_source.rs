//! The store as a PromQL source: the series of all declared nodes, with their node labels, and those of other writers.
//!
//! ```text
//!   selection ─ node labels ─► nodes ─ find ─► series ─ in batches, some hours at a time ─► samples
//! ```
//!
//! The budget is charged slice by slice, so an oversized query fails as soon as it reaches its limit. Long ranges are
//! read hour by hour across all nodes, see [`crate::scan`]. May block; reads no clock.

mod instant;

use crate::host_job;
use crate::scan::{LONG_MS, batches};
use crate::selector::{Owner, Selector, owners, seen, stored_labels};
use quorate_common::model::node::Member;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use quorate_promql::cell::is_stale;
use quorate_promql::{
    Budget, Error, LabelSet, Need, Overrun, Sample, Selection, SharedSeries, Source, SourceSeries,
};
use quorate_tsdb::{Distinct, Scope, Search, Select, SeriesId};
use std::cell::{Cell, OnceCell};

/// The time span read at once: a million samples for 64 series at one sample per second.
const SLICE_MS: i64 = 4 * 3_600_000;
/// Maximum series per node that an in-memory query may decompress.
const CACHED_MAX: usize = 8;
const MS: i64 = 1_000_000;
/// Series examined between cancellation checks.
const UNCHECKED_MAX: usize = 256;

/// A query source over the given nodes and all non-node writers.
#[derive(Clone, Copy)]
pub struct TsdbSource<'a> {
    /// The declared nodes.
    pub members: &'a [Member],
    /// The store.
    pub store: &'a dyn Select,
}

/// A matching series.
pub type Found = (SeriesId, SeriesSpec);

impl<'a> TsdbSource<'a> {
    /// Calls `show` with every series that matches any selector, or with all series if there is no selector. With
    /// `span_ms`, skips series that cannot have samples in that range.
    pub fn each(
        &self,
        selectors: &[Selector],
        span_ms: Option<(i64, i64)>,
        budget: &mut Budget<'_>,
        show: impl FnMut(Owner<'_>, &SeriesSpec, &mut Budget<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.visit(selectors, None, span_ms, budget, show)
    }

    /// Like `each`, but may skip series that add no label name and no value of `label`.
    pub fn each_distinct(
        &self,
        (selectors, label): (&[Selector], Option<&str>),
        span_ms: Option<(i64, i64)>,
        budget: &mut Budget<'_>,
        show: impl FnMut(Owner<'_>, &SeriesSpec, &mut Budget<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let seen = selectors.iter().flat_map(Selector::labels).chain(label).chain(["job"]);
        let labels: Vec<&str> = seen.flat_map(stored_labels).collect();
        self.visit(selectors, Some(&labels), span_ms, budget, show)
    }

    fn visit(
        &self,
        selectors: &[Selector],
        labels: Option<&[&str]>,
        span_ms: Option<(i64, i64)>,
        budget: &mut Budget<'_>,
        mut show: impl FnMut(Owner<'_>, &SeriesSpec, &mut Budget<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        for owner in owners(self.members, self.store) {
            let of_node: Vec<&Selector> =
                selectors.iter().filter(|selector| selector.may_match(owner)).collect();
            if of_node.is_empty() && !selectors.is_empty() {
                continue;
            }

            budget.check()?;
            let is_wanted = |spec: &SeriesSpec| {
                selectors.is_empty() || of_node.iter().any(|one| one.matches_series(owner, spec))
            };
            let mut done = Ok(());
            let mut count = 0_usize;
            let mut visit = |_, spec: &SeriesSpec| {
                count += 1;
                if is_wanted(spec) {
                    done = show(owner, spec, budget);
                }
                if done.is_ok() && count.is_multiple_of(UNCHECKED_MAX) {
                    done = budget.check().map_err(Error::from);
                }
                done.is_ok()
            };

            let scope = span_ms.map(scope_of);

            // The search itself tests the metric of a single selector.
            let needs_metric = of_node.len() > 1 || host_job::is_relabelled(owner.id());
            let labels =
                labels.map(|labels| [labels, needs_metric.then_some("__name__").as_slice()].concat());
            let distinct = labels.as_deref().map(|labels| Distinct { labels, among: None });
            let range = scope.map(|scope| scope.range);
            match (of_node.as_slice(), scope) {
                ([only], Some(scope)) => {
                    (*only).clone().within(scope).visit(self.store, (owner, distinct), range, &mut visit)
                }
                ([only], None) => only.visit(self.store, (owner, distinct), range, &mut visit),
                _ => {
                    let search = Search { name: None, exact: &[], scope, distinct };
                    self.store.search_present(owner.id(), search, range, &mut visit)
                }
            }
            done?;
        }
        Ok(())
    }

    /// Reads the samples of some series.
    fn read(
        &self,
        owner: Owner<'_>,
        found: &[Found],
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        let ids: Vec<SeriesId> = found.iter().map(|(id, _)| *id).collect();
        let mut lists: Vec<Vec<Sample>> = vec![Vec::new(); found.len()];

        // Avoid `i64::MAX`, at which the loop could not advance.
        let mut next_ms = from_ms;
        let to_ms = to_ms.min(i64::MAX - 1);
        while next_ms <= to_ms {
            let end_ms = next_ms.saturating_add(SLICE_MS - 1).min(to_ms);
            let from = begin_of(next_ms);
            let to = end_of(end_ms);
            let slice = match budget.is_in_memory() {
                true => self.store.cached(owner.id(), &ids, from, to).ok_or(Overrun::Absent)?,
                false => self.store.samples(owner.id(), &ids, from, to),
            };
            let count = slice.iter().map(Vec::len).sum::<usize>();
            budget.read(count)?;
            budget.take(count.saturating_mul(size_of::<Sample>()))?;

            for (list, read) in lists.iter_mut().zip(slice) {
                append(list, &read);
            }

            next_ms = end_ms.saturating_add(1);
        }

        let read = found.iter().zip(lists).filter(|(_, list)| !list.is_empty());
        Ok(read.map(|((_, spec), list)| (LabelSet::new(seen(owner, spec)), list)).collect())
    }
}

impl TsdbSource<'_> {
    /// The candidate nodes for a selector: a span that holds all with the name, if it names one. Expired nodes may
    /// share a name.
    pub fn members_for(&self, selector: &Selector) -> &[Member] {
        let Some(name) = selector.only_node() else { return self.members };
        let is_named = |member: &Member| member.name.as_str() == name;
        let span = self.members.iter().position(is_named).zip(self.members.iter().rposition(is_named));
        span.and_then(|(first, last)| self.members.get(first..=last)).unwrap_or_default()
    }

    /// Checks that a query may search the series of non-node writers. Building a label index can take a second and
    /// cannot be interrupted, so in-memory queries must not trigger it.
    pub fn may_search(&self, selector: &Selector, budget: &Budget<'_>) -> Result<(), Overrun> {
        let is_slow = || !selector.is_indexed(self.store) || self.has_many_ended();
        if budget.is_in_memory() && is_slow() { Err(Overrun::Absent) } else { Ok(()) }
    }

    /// Whether some non-node writer has so many ended series that queries should avoid them.
    pub(crate) fn has_many_ended(&self) -> bool {
        self.store.writers().into_iter().any(|writer| self.store.has_many_ended(writer))
    }

    /// Limits a search of nodes to a span. Skipping their ended series may read the disk.
    pub(crate) fn scoped(
        &self,
        selector: &Selector,
        span_ms: (i64, i64),
        budget: &Budget<'_>,
    ) -> Result<Selector, Error> {
        if budget.is_in_memory()
            && self.members_for(selector).iter().any(|it| self.store.has_many_ended(it.id))
        {
            budget.fetch()?;
        }
        Ok(selector.clone().within(scope_of(span_ms)))
    }

    /// Reads the matching series of all nodes.
    fn of_nodes(
        &self,
        selector: &Selector,
        span_ms: (i64, i64),
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        if selector.node().is_none() {
            budget.fetch()?;
        }

        let mut all = Vec::new();
        let mut done = Ok(());
        self.scoped(selector, span_ms, budget)?.each(
            self.store,
            self.members_for(selector),
            |member, found| {
                if done.is_ok() {
                    done = self.add((Owner::Node(member), found), span_ms, &mut all, budget);
                }
            },
        );
        done.map(|()| all)
    }

    /// The matching series of each non-node writer. A writer may have millions, so the search can be cancelled.
    pub fn of_writers(
        &self,
        selector: &Selector,
        budget: &Budget<'_>,
    ) -> Result<Vec<(Owner<'_>, Vec<Found>)>, Overrun> {
        self.may_search(selector, budget)?;
        let seen = Cell::new(0_usize);
        let overrun = OnceCell::new();
        let may_go_on = || {
            seen.set(seen.get() + 1);
            if seen.get().is_multiple_of(UNCHECKED_MAX)
                && let Err(error) = budget.check()
            {
                overrun.get_or_init(|| error);
            }
            overrun.get().is_none()
        };

        let writers = self.store.writers().into_iter().map(Owner::Writer);
        let found =
            writers.map(|writer| (writer, selector.select_while(self.store, writer, &may_go_on))).collect();
        overrun.into_inner().map_or(Ok(found), Err)
    }

    /// Reads any number of one owner's series and appends them to `all`.
    pub fn add(
        &self,
        (owner, found): (Owner<'_>, &[Found]),
        (from_ms, to_ms): (i64, i64),
        all: &mut Vec<SourceSeries>,
        budget: &mut Budget<'_>,
    ) -> Result<(), Error> {
        if found.is_empty() {
            return Ok(());
        }
        if found.len() > CACHED_MAX {
            budget.fetch()?;
        }

        // A query may cover all of time, so skip the empty slices before the oldest sample.
        let from_ms = from_ms.max(self.store.oldest(owner.id()).as_millis());
        for some in batches(found) {
            budget.make(all.len() + some.len(), 0)?;
            all.extend(self.read(owner, some, from_ms, to_ms, budget)?);
        }
        Ok(())
    }
}

impl Source for TsdbSource<'_> {
    fn select(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        if to_ms.saturating_sub(from_ms) > LONG_MS {
            return self.sweep(&selection.clone().into(), &Need::all(from_ms, to_ms), budget);
        }
        let selector = Selector::from(selection.clone()).within(scope_of((from_ms, to_ms)));
        let mut all = self.of_nodes(&selector, (from_ms, to_ms), budget)?;
        for (writer, found) in self.of_writers(&selector, budget)? {
            self.add((writer, &found), (from_ms, to_ms), &mut all, budget)?;
        }
        Ok(merged(all))
    }

    fn last(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        if !self.has_many_ended() || to_ms.saturating_sub(from_ms) > LONG_MS {
            return self.share(selection, from_ms, to_ms, budget);
        }
        let selector = Selector::from(selection.clone());
        let all = self.of_nodes(&selector, (from_ms, to_ms), budget)?;
        let all = self.complete_instant(&selector, all, Vec::new(), (from_ms, to_ms), budget)?;
        Ok(all.into_iter().map(|(labels, samples)| (labels, samples.into())).collect())
    }
}

/// A warning if read errors occurred since [`Select::unread`] returned `before`.
pub fn unread_since(store: &dyn Select, before: u64) -> Option<String> {
    let text =
        "some stored data could not be read, so this result may be incomplete; see the aggregator's log";
    (store.unread() != before).then(|| text.to_owned())
}

/// Merges series with equal labels. The store keeps a separate series for each encoding of a metric.
pub fn merged(mut series: Vec<SourceSeries>) -> Vec<SourceSeries> {
    series.sort_by(|left, right| left.0.cmp(&right.0));
    series.dedup_by(|later, kept| {
        let is_same = later.0 == kept.0;
        if is_same {
            kept.1.append(&mut later.1);
            kept.1.sort_by_key(|sample| sample.at_ms);
            kept.1.dedup_by_key(|sample| sample.at_ms);
        }
        is_same
    });
    series
}

/// Canonicalizes NaN, except the staleness marker, so that it cannot be mistaken for a histogram handle.
pub fn plain(value: f64) -> f64 {
    if value.is_nan() && !is_stale(value) { f64::NAN } else { value }
}

/// Appends samples. The last sample within a millisecond wins.
fn append(list: &mut Vec<Sample>, read: &[quorate_tsdb::Sample]) {
    list.reserve(read.len());
    for sample in read {
        let value = plain(sample.value);
        let at_ms = sample.at.as_millis();
        match list.last_mut().filter(|last| last.at_ms == at_ms) {
            Some(last) => last.value = value,
            None => list.push(Sample { at_ms, value }),
        }
    }
}

/// All samples of an inclusive range of milliseconds.
pub fn scope_of((from_ms, to_ms): (i64, i64)) -> Scope {
    Scope::all(begin_of(from_ms), end_of(to_ms))
}

/// The first nanosecond of a millisecond.
pub fn begin_of(ms: i64) -> WallTime {
    WallTime(ms.saturating_mul(MS))
}

/// The last nanosecond of a millisecond.
pub fn end_of(ms: i64) -> WallTime {
    WallTime(ms.saturating_mul(MS).saturating_add(MS - 1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::catalog;
    use quorate_common::model::label::Labels;
    use quorate_common::model::node::NodeId;
    use quorate_promql::{Limits, Query, Stop};
    use quorate_tsdb::Append;
    use quorate_tsdb::db::Db;

    /// A store with one writer that has enough series to get a label index.
    fn store() -> Db {
        let store = Db::default();
        for at in 0..5_000 {
            let labels = Labels::new([("node", format!("n{at}"))]).unwrap();
            store.intern(NodeId(-1), &SeriesSpec { metric: catalog::NODE_UP.metric(), labels });
        }
        store
    }

    fn overrun(store: &Db, matchers: &str, mut budget: Budget<'_>) -> Option<Overrun> {
        let query = Query::parse(&format!("{}{{{matchers}}}", catalog::NODE_UP.name)).unwrap();
        match (TsdbSource { members: &[], store })
            .select(&query.selections()[0].0, 0, 1, &mut budget)
            .err()?
        {
            Error::Overrun(overrun) => Some(overrun),
            other => panic!("{other}"),
        }
    }

    /// The stop callback may signal only once.
    #[test]
    fn cancelled_search_returns_error() {
        let asked = Cell::new(0);
        let once = || (asked.replace(asked.get() + 1) == 3).then_some(Stop::Cancelled);
        let budget = Budget::new(Limits::default(), &once);
        assert_eq!(overrun(&store(), "node=~'.*999'", budget), Some(Stop::Cancelled.into()));
    }

    #[test]
    fn in_memory_query_does_not_build_label_index() {
        let (store, budget) = (store(), || Budget::new(Limits::default(), &|| None));
        assert_eq!(overrun(&store, "node='n7'", budget().in_memory()), Some(Overrun::Absent));
        assert_eq!(overrun(&store, "node='n7'", budget()), None);
        assert_eq!(overrun(&store, "node='n8'", budget().in_memory()), None);
    }
}
