//! Evaluates PromQL through the result cache. Only results from local raw samples are cached: rollups depend on the
//! whole range, and changes in a remote store cannot be seen.

use super::{Key, Lookup, ResultCache};
use crate::cache::{CachingSource, Held};
use crate::fallback::Fallback;
use crate::remote::Extent;
use crate::resolution::{RequestedResolution, ResolutionSource};
use promql_parser::parser::token::T_QUANTILE;
use promql_parser::parser::value::ValueType;
use promql_parser::parser::{Expr, Offset, VectorSelector};
use quorate_common::model::node::Member;
use quorate_promql::{Answer, Budget, Error, Grid, Limits, Notes, Options, Query, evaluate};
use quorate_tsdb::StoreVersion;
use quorate_tsdb::latest::Live;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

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
        let (mut found, mut open) = (Vec::new(), vec![(self.query.expr(), (0, 0))]);
        while let Some((expr, ages)) = open.pop() {
            let read = |selector: &VectorSelector, range_ms| {
                selector.at.is_none().then(|| older(ages, selector.offset.as_ref(), range_ms))
            };
            match expr {
                _ if checks_varying_parameter(expr) => return None,
                Expr::VectorSelector(selector) => found.push(read(selector, self.options.lookback_ms)?),
                Expr::MatrixSelector(matrix) => found.push(read(&matrix.vs, ms_of(matrix.range))?),
                Expr::Subquery(inner) if inner.at.is_none() => {
                    open.push((&*inner.expr, older(ages, inner.offset.as_ref(), ms_of(inner.range))));
                }
                Expr::Call(call) if !matches!(call.func.name, "start" | "end" | "range") => {
                    open.extend(call.args.args.iter().map(|arg| (&**arg, ages)));
                }
                Expr::Aggregate(inner) => {
                    open.extend(inner.param.iter().chain([&inner.expr]).map(|arg| (&**arg, ages)));
                }
                Expr::Binary(binary) => open.extend([(&*binary.lhs, ages), (&*binary.rhs, ages)]),
                Expr::Unary(inner) => open.push((&*inner.expr, ages)),
                Expr::Paren(inner) => open.push((&*inner.expr, ages)),
                Expr::NumberLiteral(_) | Expr::StringLiteral(_) => {}
                Expr::Subquery(_) | Expr::Call(_) | Expr::Extension(_) => return None,
            }
        }
        found.into_iter().reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))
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
        let (store, grid) = (source.stored.store, request.options.grid);
        let Some((least_ms, most_ms)) = request.ages_ms() else { return request.evaluate(source, budget) };
        let span_ms = (grid.start_ms.saturating_sub(most_ms), grid.end_ms().saturating_sub(least_ms));
        let is_local = source.stored.remote_part(None, span_ms, (Extent::Configured, None)).is_none();
        let Some(version) = store.version().filter(|_| is_local) else {
            return request.evaluate(source, budget);
        };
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
        let (disabled, mut last_notes) = (Held::disabled(), Notes::default());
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

/// Such a parameter is checked at all steps if any step has a series, so the outcome depends on the whole range.
fn checks_varying_parameter(expr: &Expr) -> bool {
    match expr {
        Expr::Aggregate(inner) => {
            inner.op.id() == T_QUANTILE && !inner.param.as_deref().is_some_and(is_constant)
        }
        Expr::Call(call)
            if call.func.name.contains("quantile") || call.func.name == "double_exponential_smoothing" =>
        {
            call.args.args.iter().any(|arg| arg.value_type() == ValueType::Scalar && !is_constant(arg))
        }
        _ => false,
    }
}

fn is_constant(expr: &Expr) -> bool {
    match expr {
        Expr::Paren(inner) => is_constant(&inner.expr),
        Expr::Binary(binary) => is_constant(&binary.lhs) && is_constant(&binary.rhs),
        _ => matches!(expr, Expr::NumberLiteral(_)),
    }
}

/// Extends a range of ages by an offset and a window.
fn older(ages_ms: (i64, i64), offset: Option<&Offset>, range_ms: i64) -> (i64, i64) {
    let offset_ms = match offset {
        Some(Offset::Pos(duration)) => ms_of(*duration),
        Some(Offset::Neg(duration)) => -ms_of(*duration),
        None => 0,
    };
    (ages_ms.0.saturating_add(offset_ms), ages_ms.1.saturating_add(offset_ms).saturating_add(range_ms))
}

fn ms_of(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
