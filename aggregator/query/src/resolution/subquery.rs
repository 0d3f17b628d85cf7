//! Evaluates a subquery through the result cache. Its steps may be read from other samples than the rest of the query,
//! but count towards the same annotations and fallbacks.

use super::ResolutionSource;
use crate::cache::CachingSource;
use crate::cache::results::SubqueryCache;
use crate::fallback::Fallback;
use quorate_promql::{Answer, Budget, Data, Error, InnerQuery};

impl<'a> ResolutionSource<'a> {
    /// Also reuses the steps of subqueries.
    pub(crate) fn with_subqueries(self, subqueries: Option<SubqueryCache<'a>>) -> ResolutionSource<'a> {
        ResolutionSource { subqueries, ..self }
    }

    /// Whether all that was read so far were raw samples, with none missing.
    pub(crate) fn is_cacheable(&self) -> bool {
        let state = self.state.borrow();
        !state.fallbacks.contains(&Fallback::LoadingRetention)
            && state.annotations.is_empty()
            && state.warnings.is_empty()
    }

    /// See [`quorate_promql::Source::subquery`].
    pub(super) fn cached_subquery(
        &self,
        inner: &InnerQuery<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Answer>, Error> {
        let Some(cache) = self.subqueries else { return Ok(None) };
        // Slices would replace each other's steps.
        if self.state.borrow().is_sliced {
            return Ok(None);
        }

        let answer = cache.evaluate(inner, self.samples, budget, |grid, samples, budget| {
            let source = self.reading(samples);
            let answer = inner.evaluate(&source, grid, budget);
            let is_cacheable = source.is_cacheable() && answer.as_ref().is_ok_and(has_distinct_labels);

            // After a part that cannot be cached, the whole grid is computed. Only its annotations count.
            if is_cacheable || grid == inner.grid() {
                self.state.replace(source.state.into_inner());
            }
            Ok((answer?, is_cacheable))
        })?;

        // An offer to stream concerned a selector inside the subquery.
        if answer.is_some() {
            self.is_offered.set(false);
        }
        Ok(answer)
    }

    /// A source in the same state that reads other samples. Nested subqueries are not cached.
    fn reading<'b>(&self, samples: &'b CachingSource<'b>) -> ResolutionSource<'b> {
        ResolutionSource {
            samples,
            subqueries: None,
            asked: self.asked,
            samples_max: self.samples_max,
            each_max: self.each_max,
            is_offered: false.into(),
            state: self.state.clone(),
        }
    }
}

/// Two series of a subquery may differ only in that one drops its name. The cache tells series apart by labels.
fn has_distinct_labels(answer: &Answer) -> bool {
    matches!(&answer.data, Data::Vector(series) if series.windows(2).all(|pair| pair[0].labels != pair[1].labels))
}
