//! Evaluates a selector or a range function while its series are read, with a result as the only thing kept.
//!
//! ```text
//!   selector ─► series ─► plan ─ too large? ─► refused, before any sample is read
//!                           └─► batches of series × slices of steps ─► on several threads: decode, reduce ─► values
//! ```

mod fold;

use crate::parallel;
use crate::selector::{Owner, Selector, seen, value_of};
use crate::tsdb_source::{Found, TsdbSource, begin_of, end_of, merged, scope_of};
use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use quorate_promql::cell::ABSENT;
use quorate_promql::{Budget, Error, Grid, LabelSet, Narrowing, Need, ReducedSeries, Reduction, Selection};
use quorate_tsdb::{ReadBuffers, ReadPlan, Scope, SeriesId};
use std::ops::{ControlFlow, Range};

/// Streamed samples are not kept, so this many count as one towards the sample limit.
pub(crate) const STREAMED_PER_SAMPLE: usize = 128;
/// The time span that a thread decodes at once, unless the range needs more.
const SLICE_MS: i64 = 25 * 3_600_000;
/// Windows this far apart are read one by one. It is the span of a compacted block.
const APART_MS: i64 = 3_600_000;
/// Smaller reads do not repay starting a thread.
const SHARED_SAMPLES_MIN: u64 = 200_000;
const SHARED_BATCHES_MIN: usize = 16;
const SHARED_SERIES_MIN: usize = 512;
/// The cache of samples saves decoding the nodes' frames. More series of other writers are faster to stream again.
const CACHED_WRITTEN_MAX: usize = 1_024;
/// An instant query has no cached result, and would decode an hour of each series for a few samples.
const CACHED_INSTANT_MAX: usize = 16_384;

/// A selector's series, and the plan for reading them.
pub(crate) struct Stream<'a> {
    source: &'a TsdbSource<'a>,
    found: Vec<(Owner<'a>, Found)>,
    plan: ReadPlan<'a>,
}

impl TsdbSource<'_> {
    /// Whether some writer other than a node may have a matching series in the windows.
    pub(crate) fn has_written(&self, selection: &Selection, need: &Need<'_>) -> bool {
        let selector = Selector::from(selection.clone());
        let writers = self.store.writers();
        writers.into_iter().any(|id| selector.has_any_within(self.store, Owner::Writer(id), scope(need)))
    }

    /// Whether some node may have a matching series in the windows.
    pub(crate) fn has_of_nodes(&self, selection: &Selection, need: &Need<'_>) -> bool {
        let selector = Selector::from(selection.clone());
        let scope = scope_of((need.from_ms(), need.to_ms()));
        let mut nodes = self.members_for(&selector).iter().map(Owner::Node);
        nodes.any(|node| selector.may_match(node) && selector.has_any_within(self.store, node, scope))
    }

    /// Plans to read the windows of all matching series; `None` if the store cannot. The planning stops above
    /// `samples_max`.
    pub(crate) fn stream(
        &self,
        selection: &Selection,
        narrowing: &Narrowing,
        need: &Need<'_>,
        samples_max: usize,
        budget: &Budget<'_>,
    ) -> Result<Option<Stream<'_>>, Error> {
        budget.fetch()?;
        let span_ms = (need.from_ms(), need.to_ms());
        let mut has_nodes = false;
        let selector = &Selector::from(selection.clone()).within(scope_of(span_ms));
        let mut found = Vec::new();

        let mut wanted = Vec::<(NodeId, Vec<SeriesId>)>::new();
        let mut add = |owner, mut series: Vec<Found>| {
            series.retain(|(_, spec)| narrowing.needs(|name| value_of(owner, spec, name)));
            wanted.push((Owner::id(owner), series.iter().map(|(id, _)| *id).collect()));
            found.extend(series.into_iter().map(|one| (owner, one)));
        };
        selector.each(self.store, self.members_for(selector), |member, own| {
            has_nodes |= !own.is_empty();
            add(Owner::Node(member), own.to_vec())
        });

        let selector = if is_latest(need) { &self.at_end(selector, span_ms, has_nodes) } else { selector };
        for (writer, own) in self.of_writers(selector, budget)? {
            add(writer, own);
        }

        wanted.retain(|(_, ids)| !ids.is_empty());
        let ranges: Vec<_> = need.stretches(APART_MS).map(range_of).collect();
        let plan = self.store.plan(&wanted, &ranges, samples_max as u64);
        Ok(plan.map(|plan| Stream { source: self, found, plan }))
    }
}

impl Stream<'_> {
    /// An estimate of the samples to be read.
    pub(crate) fn samples(&self) -> usize {
        usize::try_from(self.plan.samples()).unwrap_or(usize::MAX)
    }

    /// An estimate of the series that have samples.
    pub(crate) fn width(&self) -> usize {
        (0..self.plan.batches()).map(|batch| self.plan.numbers(batch).count()).sum()
    }

    /// Whether a repeated query may be faster from the cache of samples.
    pub(crate) fn suits_cache(&self, need: &Need<'_>) -> bool {
        let max = if need.ends.count == 1 { CACHED_INSTANT_MAX } else { CACHED_WRITTEN_MAX };
        self.found.iter().filter(|(owner, _)| matches!(owner, Owner::Writer(_))).count() <= max
    }

    /// Whether some series is not a node's.
    pub(crate) fn has_written(&self) -> bool {
        self.found.iter().any(|(owner, _)| matches!(owner, Owner::Writer(_)))
    }

    /// See [`ReadPlan::is_retained`].
    pub(crate) fn is_retained(&self) -> Option<bool> {
        self.plan.is_retained()
    }

    /// Returns the series that have samples, sorted by labels, and the number of samples read.
    pub(crate) fn reduce(
        &self,
        need: &Need<'_>,
        reduction: &Reduction<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<(Vec<ReducedSeries>, usize), Error> {
        let steps = need.ends.count;
        let slices = slices(need);
        budget.clone().make(self.plan.series(), steps)?;
        let mut values = vec![Vec::new(); self.found.len()];
        let mut series = 0;
        let mut samples = 0;

        let work = |task: Task<'_>, buffers: &mut ReadBuffers, budget: &Budget<'_>| {
            let mut reducer = reduction.reducer(task.steps.clone());
            let mut reduced = Vec::new();
            let count = task.read(need, buffers, budget, |number, times, values| {
                reduced.push((number, reducer.reduce(times, values, budget)?));
                Ok(())
            })?;
            Ok((task.steps, reduced, count))
        };

        let bytes_of = |(slice, reduced, _): &(Range<usize>, Vec<_>, usize)| {
            slice.len() * reduced.len() * size_of::<f64>()
        };
        self.run(&slices, budget, work, bytes_of, |(slice, reduced, count), budget| {
            samples += count;
            budget.read(count.div_ceil(STREAMED_PER_SAMPLE))?;

            for (number, part) in reduced {
                let own: &mut Vec<f64> = &mut values[number];
                if own.is_empty() {
                    budget.grow(series, steps, 0)?;
                    series += 1;
                }
                if part.len() == steps {
                    *own = part;
                } else {
                    own.resize(steps, ABSENT);
                    own[slice.clone()].copy_from_slice(&part);
                }
            }
            Ok(())
        })?;

        Ok((self.labelled(values, need, reduction, budget)?, samples))
    }

    /// Runs `work` for each batch and slice of steps on any thread, and collects the results in a fixed order.
    fn run<T: Send>(
        &self,
        slices: &[Range<usize>],
        budget: &mut Budget<'_>,
        work: impl Fn(Task<'_>, &mut ReadBuffers, &Budget<'_>) -> Result<T, Error> + Sync,
        bytes_of: impl Fn(&T) -> usize,
        mut collect: impl FnMut(T, &mut Budget<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let plan = &self.plan;
        let batches = self.plan.batches();
        // The buffers of two threads, with a time and a value per sample.
        budget.take(self.samples() / plan.series().max(1) / slices.len().max(1) * 32)?;
        let work = |at: usize, buffers: &mut ReadBuffers, budget: &Budget<'_>| {
            work(Task { plan, batch: at % batches, steps: slices[at / batches].clone() }, buffers, budget)
        };
        let is_shared = plan.samples() >= SHARED_SAMPLES_MIN
            || batches >= SHARED_BATCHES_MIN
            || self.found.len() >= SHARED_SERIES_MIN;
        let tasks = parallel::Tasks { count: batches * slices.len(), is_shared };
        parallel::run(tasks, budget, work, bytes_of, |_, part, budget| collect(part, budget))
    }

    /// The merged samples of series with equal labels. The store has a series for each encoding and writer, and a
    /// window may have samples of several.
    fn read_merged(
        &self,
        numbers: impl Iterator<Item = usize>,
        need: &Need<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<(Vec<i64>, Vec<f64>), Error> {
        let mut parts = Vec::new();
        let mut temporary = budget.clone();
        for (owner, found) in numbers.map(|number| &self.found[number]) {
            let range = (need.from_ms(), need.to_ms());
            self.source.add((*owner, std::slice::from_ref(found)), range, &mut parts, &mut temporary)?;
        }
        let samples = merged(parts).pop().unwrap_or_default().1;
        budget.read(samples.len().div_ceil(STREAMED_PER_SAMPLE))?;
        Ok(samples.iter().map(|it| (it.at_ms, it.value)).unzip())
    }

    fn labels(&self, number: usize) -> LabelSet {
        let (owner, (_, spec)) = &self.found[number];
        LabelSet::new(seen(*owner, spec))
    }

    fn labelled(
        &self,
        values: Vec<Vec<f64>>,
        need: &Need<'_>,
        reduction: &Reduction<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<ReducedSeries>, Error> {
        let read = values.into_iter().enumerate().filter(|(_, values)| !values.is_empty());
        let mut all: Vec<_> = read.map(|(number, values)| (self.labels(number), values, number)).collect();
        all.sort_by(|left, right| left.0.cmp(&right.0));

        let mut series = Vec::with_capacity(all.len());
        for alike in all.chunk_by_mut(|one, next| one.0 == next.0) {
            if let [(labels, values, _)] = alike {
                series.push((labels.clone(), std::mem::take(values)));
                continue;
            }
            let (times, values) = self.read_merged(alike.iter().map(|it| it.2), need, budget)?;
            let values = reduction.reducer(0..need.ends.count).reduce(&times, &values, budget)?;
            series.push((alike[0].0.clone(), values));
        }
        Ok(series)
    }
}

/// One batch of a query at some steps.
struct Task<'a> {
    plan: &'a ReadPlan<'a>,
    batch: usize,
    steps: Range<usize>,
}

impl Task<'_> {
    /// Calls `each` with the number, times and values of every series. Returns the number of samples.
    fn read(
        &self,
        need: &Need<'_>,
        buffers: &mut ReadBuffers,
        budget: &Budget<'_>,
        mut each: impl FnMut(usize, &[i64], &[f64]) -> Result<(), Error>,
    ) -> Result<usize, Error> {
        let start_ms = need.ends.start_ms + self.steps.start as i64 * need.ends.step_ms;
        let need = Need { ends: Grid { start_ms, count: self.steps.len(), ..need.ends }, ..*need };
        let mut samples = 0;
        let mut done = Ok(());
        self.plan.read(
            self.batch,
            range_of((need.from_ms(), need.to_ms())),
            buffers,
            &mut |number, times, values| {
                done = budget.check().map_err(Error::from).and_then(|()| each(number, times, values));
                samples += times.len();
                if done.is_err() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            },
        );
        done.map(|()| samples)
    }
}

/// Whether only the latest sample at one time is needed.
pub(crate) fn is_latest(need: &Need<'_>) -> bool {
    need.function.is_none() && need.ends.count == 1
}

fn scope(need: &Need<'_>) -> Scope {
    let all = scope_of((need.from_ms(), need.to_ms()));
    if is_latest(need) { Scope { live_at: all.range.1, ..all } } else { all }
}

/// Divides the steps so that a slice's samples are few, and mostly not shared with its neighbour.
fn slices(need: &Need<'_>) -> Vec<Range<usize>> {
    let span_ms = if need.is_sparse(APART_MS) { 0 } else { SLICE_MS.max(need.back_ms.saturating_mul(4)) };
    let length = usize::try_from(span_ms / need.ends.step_ms).unwrap_or(usize::MAX).max(1);
    let count = need.ends.count;
    (0..count).step_by(length).map(|first| first..first.saturating_add(length).min(count)).collect()
}

fn range_of((from_ms, to_ms): (i64, i64)) -> (WallTime, WallTime) {
    (begin_of(from_ms), end_of(to_ms))
}

#[cfg(test)]
mod tests;
