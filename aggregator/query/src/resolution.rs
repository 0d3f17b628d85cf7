//! Chooses the resolution of a query. Raw samples are used while they are retained and not too many. Otherwise minute
//! or hour rollups are used, and an annotation says so. The caller can override the choice.
//!
//! ```text
//!   selector ─ none deleted, and few enough to stream? ─ yes ─► samples, see `stream`
//!                 └ no ─ estimated samples in its windows ─┬─ few ──► samples, and older rollups where those are gone
//!                                                          └─ many ─► rollups
//! ```
//!
//! A range function gets each series at one resolution, never a mix. Rules bypass this module and read only raw
//! samples. [`synthesize`] describes how functions use rollups.

mod bucket;
mod cost;
mod remote;
mod subquery;
pub mod synthesize;

use crate::cache::results::SubqueryCache;
use crate::cache::{CachingSource, StreamSize};
use crate::fallback::Fallback;
use crate::scan::APART_MS;
use crate::stream::{STREAMED_PER_SAMPLE, Stream, is_latest};
use crate::tsdb_source::TsdbSource;
use quorate_promql::{
    Answer, Budget, Error, Folding, Groups, InnerQuery, Narrowing, Need, Overrun, ReducedSeries, Reduction,
    Selection, SharedSeries, Source, SourceSeries,
};
use quorate_tsdb::Resolution;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use synthesize::RollupStatistic;

/// The largest read that goes through the cache, see [`crate::cache`]. Larger reads keep only the needed samples.
const HELD_SAMPLES_MAX: usize = 4 << 20;

/// The requested resolution.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RequestedResolution {
    /// Choose automatically.
    #[default]
    Auto,
    /// Raw samples only.
    Samples,
    /// Rollups, for every function that supports them.
    Buckets(Resolution),
}

impl RequestedResolution {
    /// The parameter values in the API.
    pub const WORDS: [(&'static str, RequestedResolution); 4] = [
        ("auto", RequestedResolution::Auto),
        ("raw", RequestedResolution::Samples),
        ("1m", RequestedResolution::Buckets(Resolution::Minute)),
        ("1h", RequestedResolution::Buckets(Resolution::Hour)),
    ];
}

/// A query source that chooses the resolution per selector.
pub struct ResolutionSource<'a> {
    samples: &'a CachingSource<'a>,
    subqueries: Option<SubqueryCache<'a>>,
    asked: RequestedResolution,
    /// The query's sample limit.
    samples_max: usize,
    /// The limit per selector, so that the first cannot use up the whole budget.
    each_max: usize,
    /// The evaluator offered to stream the selector that it reads next.
    is_offered: Cell<bool>,
    pub(crate) state: RefCell<QueryState>,
}

/// What the selectors of a query have caused so far.
#[derive(Clone, Default)]
pub(crate) struct QueryState {
    annotations: BTreeSet<String>,
    warnings: BTreeSet<String>,
    /// The fallbacks that are counted for this query.
    pub fallbacks: BTreeSet<Fallback>,
    /// The most series that a streamed selector has had to hold.
    width: usize,
    /// The query is evaluated in slices of steps.
    is_sliced: bool,
    /// A selector has too many samples to read, even in slices.
    is_oversized: bool,
}

impl<'a> ResolutionSource<'a> {
    /// Creates a source for a query with this sample limit and number of selectors.
    pub fn new(
        samples: &'a CachingSource<'a>,
        asked: RequestedResolution,
        (samples_max, selectors): (usize, usize),
    ) -> ResolutionSource<'a> {
        crate::parallel::note_query_start();
        let each_max = samples_max / selectors.max(1);
        ResolutionSource {
            samples,
            subqueries: None,
            asked,
            samples_max,
            each_max,
            is_offered: Cell::new(false),
            state: RefCell::default(),
        }
    }

    /// Annotations on what was read from rollups, and why.
    pub fn annotations(self) -> BTreeSet<String> {
        self.state.into_inner().annotations
    }

    #[doc(hidden)]
    pub fn said(self) -> BTreeSet<String> {
        self.annotations()
    }

    fn annotate(&self, selection: &Selection, resolution: Resolution, why: &str) {
        let name = selection.name.as_deref().unwrap_or("a selector without a name");
        let word = if resolution == Resolution::Minute { "1m" } else { "1h" };
        self.state.borrow_mut().annotations.insert(format!("{name} is read from {word} rollups: {why}"));
    }

    /// Adds an annotation if a function that cannot use rollups may be missing the start of its range.
    fn annotate_if_cut(&self, need: &Need<'_>, found: &[SharedSeries]) {
        let early_ms = need.from_ms().saturating_add(APART_MS);
        let is_early = |(_, run): &SharedSeries| run.first().is_some_and(|first| first.at_ms <= early_ms);
        if self.precedes_deletion(need) && !found.iter().any(is_early) {
            self.annotate_cut(need);
        }
    }

    fn annotate_cut(&self, need: &Need<'_>) {
        if self.asked != RequestedResolution::Samples
            && let Some(function) = need.function
        {
            let function = if function.is_empty() { "a range vector" } else { function };
            let text =
                format!("{function} reads only raw samples: the start of this range may be past retention");
            self.state.borrow_mut().annotations.insert(text);
        }
    }

    /// Whether retention has deleted raw samples of any series after the start of a range.
    fn precedes_deletion(&self, need: &Need<'_>) -> bool {
        need.from_ms() < self.stored().store.deleted_until().as_millis()
    }

    fn note_width(&self, width: usize) {
        let mut state = self.state.borrow_mut();
        state.width = state.width.max(width);
    }

    /// Counts a fallback, once per query.
    fn fall_back(&self, fallback: Fallback) {
        if self.state.borrow_mut().fallbacks.insert(fallback) {
            fallback.count();
        }
    }

    /// Evaluates a selector as it is read; `None` if its samples are to be loaded.
    fn stream<T>(
        &self,
        selection: &Selection,
        narrowing: &Narrowing,
        need: &Need<'_>,
        budget: &mut Budget<'_>,
        evaluate: impl FnOnce(&Stream<'_>, &mut Budget<'_>) -> Result<(T, usize), Error>,
    ) -> Result<Option<T>, Error> {
        let is_raw = self.asked == RequestedResolution::Samples;
        let has_rollups = !is_raw && RollupStatistic::of(need.function).is_some();
        let wants_rollups = has_rollups && self.asked != RequestedResolution::Auto;
        let decline = |fallback| {
            self.fall_back(fallback);
            Ok(None)
        };

        // A selector that could not be folded cannot be reduced either.
        if budget.is_in_memory() || wants_rollups || self.is_offered.get() {
            return Ok(None);
        }
        if self.remote_part(selection, need).is_some() {
            return decline(Fallback::LoadingRemote);
        }

        // Cached samples count in full, in every slice.
        let is_sliced = self.state.borrow().is_sliced;
        if !is_sliced && narrowing.is_empty() && self.samples.is_preferred(selection, need) {
            return Ok(None);
        }

        let max =
            if has_rollups { self.each_max } else { self.samples_max }.saturating_mul(STREAMED_PER_SAMPLE);
        let Some(stream) = self.stored().stream(selection, narrowing, need, max, budget)? else {
            return Ok(None);
        };
        if stream.samples() > max {
            self.state.borrow_mut().is_oversized = true;
            let refusal = Err(Overrun::Samples(self.samples_max).into());
            return if has_rollups { decline(Fallback::LoadingSampleLimit) } else { refusal };
        }

        if has_rollups && stream.is_retained() == Some(false) {
            return decline(Fallback::LoadingRetention);
        }

        let mut trial = budget.clone();
        let (result, samples) = match evaluate(&stream, &mut trial) {
            // The estimate was too low.
            Err(Error::Overrun(Overrun::Samples(_))) if has_rollups && trial.is_read_out() => {
                return decline(Fallback::LoadingSampleLimit);
            }
            result => result.inspect_err(|_| self.state.borrow_mut().is_oversized = trial.is_read_out())?,
        };

        if has_rollups && stream.is_retained() == Some(false) {
            return decline(Fallback::LoadingRetention);
        }
        if !has_rollups && !is_raw && stream.is_retained() != Some(true) {
            self.annotate_cut(need);
        }

        *budget = trial;
        if narrowing.is_empty() && stream.suits_cache(need) {
            let size = StreamSize { width: stream.width(), samples, has_written: stream.has_written() };
            self.samples.note_streamed(selection, need, size);
        }
        Ok(Some(result))
    }

    fn stored(&self) -> &TsdbSource<'a> {
        &self.samples.stored
    }

    /// Fails if the indexes already show more samples than a query may hold.
    fn refuse_oversized(
        &self,
        selection: &Selection,
        need: &Need<'_>,
        budget: &Budget<'_>,
    ) -> Result<(), Error> {
        if budget.is_in_memory() || need.is_sparse(APART_MS) || self.samples.is_preferred(selection, need) {
            return Ok(());
        }
        let stream =
            self.stored().stream(selection, &Narrowing::default(), need, self.samples_max, budget)?;
        let read = budget.clone().read(stream.map_or(0, |stream| stream.samples()));
        Ok(read.inspect_err(|_| self.state.borrow_mut().is_oversized = true)?)
    }

    /// Reads raw samples, through the cache if there are few enough.
    fn read(
        &self,
        selection: &Selection,
        need: &Need<'_>,
        count: usize,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        if count <= HELD_SAMPLES_MAX && !need.is_sparse(APART_MS) {
            return self.samples.seen(selection, need, budget);
        }
        Ok(shared(self.stored().sweep(&selection.clone().into(), need, budget)?))
    }
}

impl Source for ResolutionSource<'_> {
    fn select(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SourceSeries>, Error> {
        self.samples.select(selection, from_ms, to_ms, budget)
    }

    fn reduced(
        &self,
        selection: &Selection,
        need: &Need<'_>,
        reduction: &Reduction<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<ReducedSeries>>, Error> {
        // The latest values of nodes are in memory.
        if is_latest(need) && (budget.is_in_memory() || self.stored().has_of_nodes(selection, need)) {
            return Ok(None);
        }

        let streamed = self.stream(selection, reduction.narrowing(), need, budget, |stream, budget| {
            self.note_width(stream.width());
            stream.reduce(need, reduction, budget)
        });

        // Unlike a stream, `last` does not count ended series towards the limits.
        let is_too_wide = matches!(streamed, Err(Error::Overrun(Overrun::Series(..) | Overrun::Samples(_))));
        if is_too_wide && is_latest(need) {
            return Ok(None);
        }

        let streamed = streamed?;
        self.is_offered.set(streamed.is_none());
        Ok(streamed)
    }

    fn folded(
        &self,
        selection: &Selection,
        need: &Need<'_>,
        folding: &Folding<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Groups>, Error> {
        // The latest values of nodes are in memory. Those of other writers may be too many to load.
        if budget.is_in_memory() || is_latest(need) && !self.stored().has_written(selection, need) {
            return Ok(None);
        }
        let streamed = self.stream(selection, folding.narrowing(), need, budget, |stream, budget| {
            stream.fold(need, folding, budget)
        })?;
        self.is_offered.set(streamed.is_none());
        Ok(streamed)
    }

    fn subquery(&self, inner: &InnerQuery<'_>, budget: &mut Budget<'_>) -> Result<Option<Answer>, Error> {
        self.cached_subquery(inner, budget)
    }

    fn allows_skipping(&self) -> bool {
        true
    }

    fn begin_slices(&self) -> Option<usize> {
        self.is_offered.set(false);
        let mut state = self.state.borrow_mut();
        state.is_sliced = true;

        // Otherwise each slice could choose another resolution.
        let is_raw = state.fallbacks.iter().all(|fallback| *fallback == Fallback::LoadingExpression);
        (is_raw && !state.is_oversized).then(|| self.samples_max / state.width.max(1))
    }

    fn seen(
        &self,
        selection: &Selection,
        need: &Need<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        let is_requested = matches!(self.asked, RequestedResolution::Buckets(_));
        if !self.is_offered.take() && !is_requested && !budget.is_in_memory() {
            self.fall_back(Fallback::LoadingExpression);
        }
        if let Some(found) = self.with_remote(selection, need, budget)? {
            return Ok(found);
        }

        let taken = if self.asked != RequestedResolution::Samples {
            RollupStatistic::of(need.function)
        } else {
            None
        };
        if let (Some(taken), RequestedResolution::Buckets(resolution)) = (taken, self.asked) {
            self.annotate(selection, resolution, "requested resolution");
            return self.buckets(selection, need, (taken, resolution), budget);
        }

        if taken.is_none() {
            self.refuse_oversized(selection, need, budget)?;
        }

        let count = self.weigh(selection, need, budget)?;
        let Some(taken) = taken else {
            return self
                .read(selection, need, count, budget)
                .inspect(|found| self.annotate_if_cut(need, found));
        };

        if count <= self.each_max {
            let mut trial = budget.clone();
            match self.read(selection, need, count, &mut trial) {
                // Fall back only at the full sample limit. A reduced limit returns its error, so it never changes the
                // result.
                Err(Error::Overrun(Overrun::Samples(max))) if max >= self.samples_max => {}
                found => {
                    *budget = trial;
                    return self.with_older(
                        found?,
                        bucket::Searched { selection, found_in: None },
                        need,
                        taken,
                        budget,
                    );
                }
            }
        }

        let resolution = self.fitting(selection, need, budget)?;
        self.annotate(selection, resolution, "too many raw samples");
        self.fall_back(Fallback::RollupsSampleLimit);

        let found = self.buckets(selection, need, (taken, resolution), budget)?;
        self.with_older(
            found,
            bucket::Searched { selection, found_in: Some(resolution) },
            need,
            taken,
            budget,
        )
    }

    fn last(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<SharedSeries>, Error> {
        self.is_offered.set(false);
        let need = Need::newest(from_ms, to_ms);
        if let RequestedResolution::Buckets(_) = self.asked {
            return self.seen(selection, &need, budget);
        }
        if let Some(found) = self.with_remote(selection, &need, budget)? {
            return Ok(found);
        }

        let found = self.samples.last(selection, from_ms, to_ms, budget)?;
        self.with_older(
            found,
            bucket::Searched { selection, found_in: None },
            &need,
            RollupStatistic::Value,
            budget,
        )
    }
}

/// Converts series to shared form.
fn shared(series: Vec<SourceSeries>) -> Vec<SharedSeries> {
    series.into_iter().map(|(labels, samples)| (labels, samples.into())).collect()
}

#[cfg(test)]
mod tests;
