//! A cached result, and how it is moved to another range and updated.
//!
//! An annotation does not say which step caused it. It is therefore stored with the steps that were computed together,
//! and holds while all of them are reused. Otherwise it needs other steps to confirm it, or its own are computed again.

use quorate_promql::cell::ABSENT;
use quorate_promql::{Answer, Budget, Data, Error, Grid, Histograms, Notes, Series};
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

/// Each evaluation searches the series again, so further runs of stale steps are joined.
const RUNS_MAX: usize = 4;
/// The steps of an unconfirmed annotation are computed in this many parts, which narrows down its cause.
const NARROWING_PARTS: usize = 4;
/// The memory of a series or an annotation, besides its text and values.
const SERIES_BYTES: usize = 96;
const ANNOTATION_BYTES: usize = 384;

type Compute<'a> = dyn FnMut(Grid, &mut Budget<'_>) -> Result<(Answer, bool), Error> + 'a;

#[derive(Clone)]
pub(super) struct Steps {
    grid: Grid,
    /// Sorted by labels.
    series: Vec<Series>,
    annotations: Vec<Annotations>,
}

/// The annotations of one evaluation.
#[derive(Clone)]
struct Annotations {
    grid: Grid,
    notes: Arc<Notes>,
    /// All of its steps are still a part of the result.
    is_intact: bool,
}

impl Steps {
    pub(super) fn new(grid: Grid, series: Vec<Series>, notes: Notes) -> Steps {
        let mut steps = Steps { grid, series, annotations: Vec::new() };
        steps.annotate(grid, notes);
        steps
    }

    pub(super) fn into_answer(self) -> Answer {
        Answer { notes: self.notes(), data: Data::Vector(self.series), histograms: Histograms::default() }
    }

    pub(super) fn bytes(&self) -> usize {
        let series = self.series.iter().map(|it| SERIES_BYTES + it.labels.bytes() + size_of_val(&*it.values));
        let texts = self.annotations.iter().flat_map(|it| it.notes.warnings.iter().chain(&it.notes.infos));
        series.chain(texts.map(|text| ANNOTATION_BYTES + text.len())).sum()
    }

    /// The result for a grid of the same step and phase, and the number of steps computed. `None` if the grid is to be
    /// computed as a whole.
    pub(super) fn refresh(
        &self,
        grid: Grid,
        stale_ms: &[RangeInclusive<i64>],
        budget: &mut Budget<'_>,
        compute: &mut Compute<'_>,
    ) -> Result<Option<(Steps, usize)>, Error> {
        let mut is_stale = vec![true; grid.count];
        is_stale[overlap(grid, self.grid)].fill(false);

        for times in stale_ms {
            is_stale[positions(grid, times)].fill(true);
        }

        if !is_stale.contains(&false) {
            return Ok(None);
        }

        budget.make(self.series.len(), grid.count)?;
        let mut steps = self.moved(grid, &is_stale);
        let mut computed = 0;
        let mut parts = runs(&is_stale);
        loop {
            for part in parts {
                let start_ms = grid.start_ms + part.start as i64 * grid.step_ms;
                let own = Grid { start_ms, count: part.len(), ..grid };
                match compute(own, budget)? {
                    (Answer { data: Data::Vector(series), notes, histograms }, true)
                        if histograms.is_empty() && steps.agrees_on_names(&series) =>
                    {
                        steps.replace(part, series, budget)?;
                        steps.annotate(own, notes);
                    }
                    _ => return Ok(None),
                }
                computed += own.count;
            }

            parts = steps.take_unconfirmed();
            if parts.is_empty() {
                steps.series.retain(Series::has_values);
                return Ok(Some((steps, computed)));
            }
        }
    }

    /// A copy on another grid.
    fn moved(&self, grid: Grid, is_stale: &[bool]) -> Steps {
        let from = overlap(self.grid, grid);
        let to = overlap(grid, self.grid);
        let series = self.series.iter().map(|old| {
            let mut new = Series::empty(old.labels.clone(), old.drops_name, grid.count);
            new.values[to.clone()].copy_from_slice(&old.values[from.clone()]);
            new
        });

        let annotations = self.annotations.iter().filter_map(|old| {
            let own = &is_stale[overlap(grid, old.grid)];
            let is_intact = old.is_intact && own.len() == old.grid.count && !own.contains(&true);
            own.contains(&false).then(|| Annotations { is_intact, ..old.clone() })
        });
        Steps { grid, series: series.collect(), annotations: annotations.collect() }
    }

    /// Whether no series drops its name in some steps and keeps it in others, as one of a subquery can.
    fn agrees_on_names(&self, computed: &[Series]) -> bool {
        if self.series.iter().chain(computed).all(|series| !series.drops_name) {
            return true;
        }
        computed.iter().all(|new| match self.series.binary_search_by(|old| old.labels.cmp(&new.labels)) {
            Ok(at) => self.series[at].drops_name == new.drops_name,
            Err(_) => true,
        })
    }

    /// Replaces some steps of all series. `computed` is sorted by labels.
    fn replace(
        &mut self,
        part: Range<usize>,
        computed: Vec<Series>,
        budget: &mut Budget<'_>,
    ) -> Result<(), Error> {
        for series in &mut self.series {
            series.values[part.clone()].fill(ABSENT);
        }

        let mut cached = std::mem::take(&mut self.series).into_iter().peekable();
        for Series { labels, drops_name, values } in computed {
            let is_before = |other: &Series| other.labels != labels && other.labels < labels;
            self.series.extend(std::iter::from_fn(|| cached.next_if(is_before)));

            let mut series = match cached.next_if(|other| other.labels == labels) {
                Some(series) => series,
                None => {
                    budget.grow(self.series.len() + cached.len(), self.grid.count, 0)?;
                    Series::empty(labels, drops_name, self.grid.count)
                }
            };
            for (own, value) in series.values[part.clone()].iter_mut().zip(values) {
                *own = value;
            }

            self.series.push(series);
        }

        self.series.extend(cached);
        Ok(())
    }

    fn annotate(&mut self, grid: Grid, notes: Notes) {
        self.annotations.retain(|old| old.grid != grid);
        if notes != Notes::default() {
            self.annotations.push(Annotations { grid, notes: Arc::new(notes), is_intact: true });
        }
    }

    /// The annotations that are known to hold.
    fn notes(&self) -> Notes {
        let mut all = Notes::default();
        for Annotations { notes, .. } in self.annotations.iter().filter(|it| it.is_intact) {
            all.warnings.extend(notes.warnings.iter().cloned());
            all.infos.extend(notes.infos.iter().cloned());
        }
        all
    }

    /// Removes the annotations that may no longer hold, and returns the steps that decide it.
    fn take_unconfirmed(&mut self) -> Vec<Range<usize>> {
        let known = self.notes();
        let mut is_needed = vec![false; self.grid.count];
        let is_unconfirmed = |it: &mut Annotations| {
            !it.notes.warnings.is_subset(&known.warnings) || !it.notes.infos.is_subset(&known.infos)
        };
        for unconfirmed in self.annotations.extract_if(.., is_unconfirmed) {
            is_needed[overlap(self.grid, unconfirmed.grid)].fill(true);
        }

        let split = |Range { start, end }: Range<usize>| {
            let length = (end - start).div_ceil(NARROWING_PARTS).max(2);
            (start..end).step_by(length).map(move |first| first..end.min(first + length))
        };
        runs(&is_needed).into_iter().flat_map(split).collect()
    }
}

/// The positions of a grid's steps that another grid has too.
fn overlap(grid: Grid, other: Grid) -> Range<usize> {
    positions(grid, &(other.start_ms..=other.end_ms()))
}

/// The positions of a grid's steps within a time range.
fn positions(grid: Grid, times_ms: &RangeInclusive<i64>) -> Range<usize> {
    let until = |at_ms: i128| {
        let steps = (at_ms - i128::from(grid.start_ms)).div_euclid(grid.step_ms.max(1).into()) + 1;
        steps.clamp(0, grid.count as i128) as usize
    };
    let first = until(i128::from(*times_ms.start()) - 1);
    first..until(i128::from(*times_ms.end())).max(first)
}

/// A few ranges that cover the marked steps.
fn runs(is_marked: &[bool]) -> Vec<Range<usize>> {
    let mut runs: Vec<Range<usize>> = Vec::new();
    for step in (0..is_marked.len()).filter(|step| is_marked[*step]) {
        let is_full = runs.len() == RUNS_MAX;
        match runs.last_mut().filter(|last| is_full || last.end == step) {
            Some(last) => last.end = step + 1,
            None => runs.push(step..step + 1),
        }
    }

    // A selector is streamed only for two steps or more.
    for run in &mut runs {
        run.start = run.start.min(run.end.saturating_sub(2));
    }
    runs
}
