//! Decides whether an instant query uses the cache when a writer has many archived series. The cache reads whole
//! hours with their ended series, which pays only for a narrow selection of data that no longer changes.

use super::{CachingSource, Editions, Read, whole_hours};
use crate::selector::{Owner, Selector};
use crate::tsdb_source::scope_of;
use quorate_promql::{Budget, Error, Overrun, SharedSeries, Source};

/// A cached selection has fewer series, including ended ones.
const SERIES_MAX: usize = 4_096;

impl CachingSource<'_> {
    /// See [`Source::last`].
    pub(super) fn last_among_archived(
        &self,
        selector: &Selector,
        (from_ms, to_ms): (i64, i64),
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        budget.fetch()?;
        if self.is_worth_caching(selector, (from_ms, to_ms), budget)? {
            let before = budget.clone();
            match self.share(selector.selection(), from_ms, to_ms, budget) {
                // Ended series must not fail the query.
                Err(Error::Overrun(overrun)) if !matches!(overrun, Overrun::Stop(_)) => *budget = before,
                found => return found,
            }
        }
        self.stored.last(selector.selection(), from_ms, to_ms, budget)
    }

    /// Counts the series once a request repeats on unchanged data. The count has its own entry, without samples.
    fn is_worth_caching(
        &self,
        selector: &Selector,
        span_ms: (i64, i64),
        budget: &Budget<'_>,
    ) -> Result<bool, Overrun> {
        let store = self.stored.store;
        let (from_ms, to_ms) = whole_hours(span_ms.0, span_ms.1);
        let mut large = store.writers();
        large.retain(|id| store.has_many_ended(*id));
        large.sort_unstable();

        let editions: Option<Editions> = large.iter().map(|id| Some((*id, store.edition(*id)?))).collect();
        let key = format!("instant {from_ms} {to_ms} {:?}", selector.selection());
        let before =
            self.held.get(&key).filter(|read| self.solid_ms(read, editions.as_deref()) >= Some(span_ms.1));
        if let Some(counted) = before.as_ref().filter(|read| read.width > 0) {
            return Ok(counted.width <= SERIES_MAX);
        }

        // Zero stands for not counted.
        let mut width = usize::from(before.is_some());
        let mut done = Ok::<(), Overrun>(());
        let scoped = selector.clone().within(scope_of((from_ms, to_ms)));
        let counted = if before.is_some() { large } else { Default::default() };
        for writer in counted.into_iter().map(Owner::Writer) {
            scoped.visit(store, (writer, None), None, &mut |_, spec| {
                width += usize::from(scoped.matches_series(writer, spec));
                done = budget.check();
                done.is_ok() && width <= SERIES_MAX
            });
            done.clone()?;
        }

        let members = self.members.clone();
        self.held.put(key, Read { editions, width, ..Read::new(members, (from_ms, to_ms)) });
        Ok((1..=SERIES_MAX).contains(&width))
    }
}
