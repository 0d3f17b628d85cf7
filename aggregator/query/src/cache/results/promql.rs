//! Evaluates PromQL through the result cache. Only results from local raw samples are cached: rollups depend on the
//! whole range, and changes in a remote store cannot be seen.

use super::{Key, Lookup, ResultCache, length_class};
use crate::cache::{CachingSource, Held};
use crate::remote::Extent;
use crate::resolution::{RequestedResolution, ResolutionSource};
use quorate_common::model::node::Member;
use quorate_promql::{Answer, Budget, Error, Grid, InnerQuery, Limits, Notes, Options, Query, evaluate};
use quorate_tsdb::StoreVersion;
use quorate_tsdb::latest::Live;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, PoisonError};

/// A query, and all parameters that affect its result.
#[derive(Clone, Copy)]
pub struct PromqlRequest<'a> {
    text: &'a str,
    query: &'a Query,
    options: Options,
    resolution: RequestedResolution,
    limits: Limits,
}

/// The result cache, for the subqueries of one request.
#[derive(Clone, Copy)]
pub(crate) struct SubqueryCache<'a> {
    cache: &'a ResultCache,
    request: &'a PromqlRequest<'a>,
}

/// A query or a subquery whose steps can be cached.
struct Expression {
    key: Key,
    grid: Grid,
    /// The least and the greatest age of the samples that a step reads.
    ages_ms: (i64, i64),
}

#[derive(Default)]
pub(super) struct State {
    /// The nodes of the last query, and a number that changes with them.
    members: Mutex<(Arc<[Member]>, u64)>,
    /// Stays empty, because the store's version does not cover the latest values.
    live: Live,
}

struct Version {
    store: StoreVersion,
    members: u64,
}

impl<'a> PromqlRequest<'a> {
    /// `query` is the parsed `text`. `limits` are the configured ones, which a budget may reduce.
    pub fn new(
        text: &'a str,
        query: &'a Query,
        options: Options,
        resolution: RequestedResolution,
        limits: Limits,
    ) -> PromqlRequest<'a> {
        PromqlRequest { text, query, options, resolution, limits }
    }

    /// Evaluates every step. Also returns the annotations on rollups and missing history.
    ///
    /// # Errors
    /// The evaluation fails or exceeds the budget.
    pub fn evaluate(
        &self,
        source: &CachingSource<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<(Answer, Notes), Error> {
        self.compute(self.options.grid, source, None, budget).map(|(answer, notes, _)| (answer, notes))
    }

    /// Also returns whether the result may be cached.
    fn compute(
        &self,
        grid: Grid,
        samples: &CachingSource<'_>,
        cache: Option<&ResultCache>,
        budget: &mut Budget<'_>,
    ) -> Result<(Answer, Notes, bool), Error> {
        let limits = (self.limits.samples_max, self.query.selectors());
        let subqueries = cache.map(|cache| SubqueryCache { cache, request: self });
        let source = ResolutionSource::new(samples, self.resolution, limits).with_subqueries(subqueries);
        let answer = evaluate(self.query, &source, Options { grid, ..self.options }, budget)?;

        let is_cacheable = source.is_cacheable();
        let notes = Notes { warnings: source.warnings().into_iter().collect(), infos: source.annotations() };
        Ok((answer, notes, is_cacheable))
    }

    fn key(&self) -> String {
        let PromqlRequest { text, options, resolution, limits, .. } = self;
        format!(
            "PromQL {} {} {resolution:?} {limits:?} {text}",
            options.lookback_ms, options.subquery_step_ms
        )
    }
}

impl ResultCache {
    /// Whether the request has an entry, which may be outdated.
    pub fn contains(&self, request: &PromqlRequest<'_>) -> bool {
        let key = Key::new(request.key(), request.options.grid);
        self.lock().results.contains_key(&key)
    }

    /// Like [`PromqlRequest::evaluate`], but reuses the steps of an earlier result.
    ///
    /// # Errors
    /// The evaluation fails or exceeds the budget.
    pub fn evaluate_promql(
        &self,
        request: &PromqlRequest<'_>,
        source: &CachingSource<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<(Answer, Notes), Error> {
        if matches!(request.resolution, RequestedResolution::Buckets(_)) {
            return request.evaluate(source, budget);
        }

        let Options { grid, lookback_ms, .. } = request.options;
        let mut last_notes = Notes::default();
        let mut compute = |grid: Grid, samples: &CachingSource<'_>, budget: &mut Budget<'_>| {
            let (answer, notes, is_cacheable) = request.compute(grid, samples, Some(self), budget)?;
            last_notes = notes;
            Ok((answer, is_cacheable))
        };

        let ages_ms = if grid.count > 1 { request.query.sample_ages_ms(lookback_ms) } else { None };
        let reused = match ages_ms {
            Some(ages_ms) => {
                let expression = Expression { key: Key::new(request.key(), grid), grid, ages_ms };
                self.reuse(expression, source, budget, &mut compute)?
            }
            None => None,
        };

        let answer = match reused {
            Some(answer) => answer,
            None => compute(grid, source, budget)?.0,
        };
        Ok((answer, last_notes))
    }

    /// Computes the steps that are not cached. `None` if changes to the expression's samples cannot be seen.
    fn reuse(
        &self,
        Expression { key, grid, ages_ms: (least_ms, most_ms) }: Expression,
        source: &CachingSource<'_>,
        budget: &mut Budget<'_>,
        mut compute: impl FnMut(Grid, &CachingSource<'_>, &mut Budget<'_>) -> Result<(Answer, bool), Error>,
    ) -> Result<Option<Answer>, Error> {
        let store = source.stored.store;
        let span_ms = (grid.start_ms.saturating_sub(most_ms), grid.end_ms().saturating_sub(least_ms));
        let is_local = source.stored.remote_part(None, span_ms, (Extent::Configured, None)).is_none();
        let Some(version) = store.version() else { return Ok(None) };
        if !is_local {
            return Ok(None);
        }

        // Only a streamed read can tell whether retention has affected the selected series.
        let precedes_deletion = span_ms.0 < store.deleted_until().as_millis();
        if precedes_deletion {
            budget.fetch()?;
        }

        let members = self.promql.members_version(source.members);
        let stale_since = |then: &Version| {
            if then.members != members {
                return vec![i64::MIN..=i64::MAX];
            }
            let steps = |it: RangeInclusive<i64>| {
                it.start().saturating_add(least_ms)..=it.end().saturating_add(most_ms)
            };
            store.changed_ms(then.store).into_iter().map(steps).collect()
        };
        let lookup =
            Lookup { key, grid, version: Version { store: version, members }, stale_since: &stale_since };

        let disabled = Held::disabled();
        let answer = self.evaluate(lookup, budget, |part, budget| {
            // The sample cache would read whole hours for a few steps.
            let held = if part == grid && !precedes_deletion { source.held } else { &disabled };
            let samples = CachingSource { held, live: &self.promql.live, ..*source };

            let unread = store.unread();
            let (answer, is_cacheable) = compute(part, &samples, budget)?;
            Ok((answer, is_cacheable && store.unread() == unread))
        })?;
        Ok(Some(answer))
    }
}

impl SubqueryCache<'_> {
    /// Answers a subquery of the request. `None` if its steps cannot be cached.
    pub(crate) fn evaluate(
        &self,
        inner: &InnerQuery<'_>,
        source: &CachingSource<'_>,
        budget: &mut Budget<'_>,
        compute: impl FnMut(Grid, &CachingSource<'_>, &mut Budget<'_>) -> Result<(Answer, bool), Error>,
    ) -> Result<Option<Answer>, Error> {
        let grid = inner.grid();
        if grid.count < 2 {
            return Ok(None);
        }
        let Some(position) = inner.position() else { return Ok(None) };
        let Some(ages_ms) = inner.sample_ages_ms() else { return Ok(None) };

        // A refresh needs far fewer steps than the first query, so the request's length decides on the entry.
        let Options { grid: outer, is_instant, .. } = self.request.options;
        let query = format!("subquery {position} {is_instant} {} {}", outer.step_ms, self.request.key());
        let key = Key { length_class: length_class(outer), ..Key::new(query, grid) };
        self.cache.reuse(Expression { key, grid, ages_ms }, source, budget, compute)
    }
}

impl State {
    fn members_version(&self, members: &Arc<[Member]>) -> u64 {
        let (last, version) = &mut *self.members.lock().unwrap_or_else(PoisonError::into_inner);
        if !Arc::ptr_eq(last, members) {
            *version += u64::from(**last != **members);
            *last = members.clone();
        }
        *version
    }
}
