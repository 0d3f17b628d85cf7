//! Evaluates a selector or a range function while its series are read, with a result as the only thing kept.
//!
//! ```text
//!   selector ─► series ─► plan ─ too large? ─► refused, before any sample is read
//!                           └─► batches of series × slices of steps ─► on several threads: decode, reduce ─► values
//! ```

use crate::parallel;
use crate::selector::{Owner, Selector, seen};
use crate::tsdb_source::{Found, TsdbSource, begin_of, end_of, merged, scope_of};
use quorate_common::model::node::NodeId;
use quorate_common::model::time::WallTime;
use quorate_promql::cell::ABSENT;
use quorate_promql::{Budget, Error, Grid, LabelSet, Need, ReducedSeries, Reduction, Selection};
use quorate_tsdb::{ReadBuffers, ReadPlan, SeriesId};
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

/// A selector's series, and the plan for reading them.
pub(crate) struct Stream<'a> {
    source: &'a TsdbSource<'a>,
    found: Vec<(Owner<'a>, Found)>,
    plan: ReadPlan<'a>,
}

/// What a thread returns for one batch and slice: the number and values of each series, and the samples read.
type Part = (Vec<(usize, Vec<f64>)>, usize);

impl TsdbSource<'_> {
    /// Plans to read the windows of all matching series; `None` if the store cannot. The planning stops above
    /// `samples_max`.
    pub(crate) fn stream(
        &self,
        selection: &Selection,
        need: &Need<'_>,
        samples_max: usize,
        budget: &Budget<'_>,
    ) -> Result<Option<Stream<'_>>, Error> {
        budget.fetch()?;
        let selector = &Selector::from(selection.clone()).within(scope_of((need.from_ms(), need.to_ms())));
        let (mut found, mut wanted) = (Vec::new(), Vec::<(NodeId, Vec<SeriesId>)>::new());
        let mut add = |owner, series: &[Found]| {
            found.extend(series.iter().map(|one| (owner, one.clone())));
            wanted.push((Owner::id(owner), series.iter().map(|(id, _)| *id).collect()));
        };
        selector.each(self.store, self.members_for(selector), |member, own| add(Owner::Node(member), own));
        self.of_writers(selector, budget)?.iter().for_each(|(writer, own)| add(*writer, own));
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
        let (plan, steps, slices) = (&self.plan, need.ends.count, slices(need));
        budget.clone().make(plan.series(), steps)?;
        // The buffers of two threads, with a time and a value per sample.
        budget.take(self.samples() / plan.series().max(1) / slices.len().max(1) * 32)?;
        let (mut values, mut series, mut samples) = (vec![Vec::new(); self.found.len()], 0, 0);
        let task = |task: usize| (task % plan.batches(), slices[task / plan.batches()].clone());
        let work = |at: usize, buffers: &mut ReadBuffers, budget: &Budget<'_>| {
            let (batch, steps) = task(at);
            read(plan, Task { batch, steps, need, reduction }, buffers, budget)
        };
        let collect = |at: usize, (reduced, count): Part, budget: &mut Budget<'_>| {
            samples += count;
            budget.read(count.div_ceil(STREAMED_PER_SAMPLE))?;
            for (number, part) in reduced {
                let own = &mut values[number];
                if own.is_empty() {
                    budget.grow(series, steps, 0)?;
                    series += 1;
                }
                if part.len() == steps {
                    *own = part;
                } else {
                    own.resize(steps, ABSENT);
                    own[task(at).1].copy_from_slice(&part);
                }
            }
            Ok(())
        };
        let is_shared = plan.samples() >= SHARED_SAMPLES_MIN || plan.batches() >= SHARED_BATCHES_MIN;
        parallel::run(plan.batches() * slices.len(), is_shared, budget, work, collect)?;
        Ok((self.labelled(values, need, reduction, budget)?, samples))
    }

    fn labelled(
        &self,
        values: Vec<Vec<f64>>,
        need: &Need<'_>,
        reduction: &Reduction<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<ReducedSeries>, Error> {
        let read = self.found.iter().zip(values).filter(|(_, values)| !values.is_empty());
        let mut all: Vec<_> = read
            .map(|(own @ (owner, (_, spec)), values)| (LabelSet::new(seen(*owner, spec)), values, own))
            .collect();
        all.sort_by(|left, right| left.0.cmp(&right.0));
        let mut series = Vec::with_capacity(all.len());
        for alike in all.chunk_by_mut(|one, next| one.0 == next.0) {
            if let [(labels, values, _)] = alike {
                series.push((labels.clone(), std::mem::take(values)));
                continue;
            }
            // The store has a series for each encoding and writer, and a window may have samples of several.
            let mut parts = Vec::new();
            for (_, _, (owner, found)) in &*alike {
                let range = (need.from_ms(), need.to_ms());
                self.source.add((*owner, std::slice::from_ref(found)), range, &mut parts, budget)?;
            }
            for (labels, samples) in merged(parts) {
                let (times, values): (Vec<i64>, Vec<f64>) =
                    samples.iter().map(|it| (it.at_ms, it.value)).unzip();
                series.push((labels, reduction.reducer(0..need.ends.count).reduce(&times, &values, budget)?));
            }
        }
        Ok(series)
    }
}

/// One batch of a query at some steps.
struct Task<'a> {
    batch: usize,
    steps: Range<usize>,
    need: &'a Need<'a>,
    reduction: &'a Reduction<'a>,
}

/// Reads and reduces a batch.
fn read(
    plan: &ReadPlan<'_>,
    Task { batch, steps, need, reduction }: Task<'_>,
    buffers: &mut ReadBuffers,
    budget: &Budget<'_>,
) -> Result<Part, Error> {
    let start_ms = need.ends.start_ms + steps.start as i64 * need.ends.step_ms;
    let need = Need { ends: Grid { start_ms, count: steps.len(), ..need.ends }, ..*need };
    let (mut reducer, mut part, mut failure) = (reduction.reducer(steps), Part::default(), None);
    plan.read(batch, range_of((need.from_ms(), need.to_ms())), buffers, &mut |number, times, values| {
        match budget.check().map_err(Error::from).and_then(|()| reducer.reduce(times, values, budget)) {
            Ok(reduced) => part.0.push((number, reduced)),
            Err(error) => failure = Some(error),
        }
        part.1 += times.len();
        if failure.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    failure.map_or(Ok(part), Err)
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
