//! Evaluates PromQL through the result cache. Only results from local raw samples are cached: rollups depend on the
//! whole range, and changes in a remote store cannot be seen.

use super::{Key, Lookup, ResultCache};
use crate::cache::{CachingSource, Held};
use crate::fallback::Fallback;
use crate::remote::Extent;
use crate::resolution::{RequestedResolution, ResolutionSource};
use quorate_common::model::node::Member;
use quorate_promql::{Answer, Budget, Error, Grid, Limits, Notes, Options, Query, evaluate};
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
        self.compute(self.options.grid, source, budget).map(|(answer, notes, _)| (answer, notes))
    }

    /// Also returns whether the result may be cached.
    fn compute(
        &self,
        grid: Grid,
        samples: &CachingSource<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<(Answer, Notes, bool), Error> {
        let source = ResolutionSource::new(
            samples,
            self.resolution,
            (self.limits.samples_max, self.query.selectors()),
        );
        let unread = samples.stored.store.unread();
        let answer = evaluate(self.query, &source, Options { grid, ..self.options }, budget)?;
        let is_retained = !source.fallbacks.borrow().contains(&Fallback::LoadingRetention);
        let notes = Notes { warnings: source.warnings().into_iter().collect(), infos: source.annotations() };
        let is_cacheable =
            is_retained && notes == Notes::default() && samples.stored.store.unread() == unread;
        Ok((answer, notes, is_cacheable))
    }

    fn key(&self) -> String {
        let PromqlRequest { text, options, resolution, limits, .. } = self;
        format!(
            "PromQL {} {} {resolution:?} {limits:?} {text}",
            options.lookback_ms, options.subquery_step_ms
        )
    }

    /// The least and the greatest age of the samples that a step reads. `None` if the result is not to be cached.
    fn ages_ms(&self) -> Option<(i64, i64)> {
        if self.options.grid.count < 2 || matches!(self.resolution, RequestedResolution::Buckets(_)) {
            return None;
        }
        self.query.sample_ages_ms(self.options.lookback_ms)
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
        let store = source.stored.store;
        let grid = request.options.grid;
        let Some((least_ms, most_ms)) = request.ages_ms() else { return request.evaluate(source, budget) };
        let span_ms = (grid.start_ms.saturating_sub(most_ms), grid.end_ms().saturating_sub(least_ms));
        let is_local = source.stored.remote_part(None, span_ms, (Extent::Configured, None)).is_none();
        let Some(version) = store.version() else {
            return request.evaluate(source, budget);
        };
        if !is_local {
            return request.evaluate(source, budget);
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
        let lookup = Lookup::new(request.key(), grid, Version { store: version, members }, &stale_since);

        let disabled = Held::disabled();
        let mut last_notes = Notes::default();
        let answer = self.evaluate(lookup, budget, |part, budget| {
            // The sample cache would read whole hours for a few steps.
            let held = if part == grid && !precedes_deletion { source.held } else { &disabled };
            let samples = CachingSource { held, live: &self.promql.live, ..*source };
            let (answer, notes, is_cacheable) = request.compute(part, &samples, budget)?;
            last_notes = notes;
            Ok((answer, is_cacheable))
        })?;
        Ok((answer, last_notes))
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
