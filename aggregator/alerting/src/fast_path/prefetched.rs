//! The series of each leaf at one evaluation, gathered node by node before the group's rules run.

use super::leaf_cache::{Shape, key};
use super::sample_window::{SampleWindow, View};
use crate::eval::{EvalResult, Input};
use crate::worker::LIMITS;
use quorate_common::memory;
use quorate_promql::cell::{ABSENT, is_absent};
use quorate_promql::{Budget, Error, LabelSet, Sample, Selection, SourceSeries};
use quorate_rules::Rule;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Maximum memory of one evaluation's series. Beyond that, the largest leaves read the store.
const BYTES_MAX: usize = 256 << 20;
/// The reference counts and the allocator's overhead.
const LABELS_OVERHEAD: usize = 32;

/// The approximate memory of a label set.
pub(crate) fn label_bytes(labels: &LabelSet) -> usize {
    labels.bytes() + LABELS_OVERHEAD
}

/// A series of a leaf.
#[derive(Debug)]
struct Found {
    labels: LabelSet,
    /// Its value and age, if the leaf has a reduction.
    value: f64,
    age: Option<f64>,
    /// Its samples otherwise.
    samples: Box<[Sample]>,
}

/// The series of one leaf.
#[derive(Debug)]
struct LeafSeries {
    shape: Shape,
    /// `None` if the leaf must read the store.
    found: Option<Vec<Found>>,
    /// Indexes into `found`, sorted by labels.
    order: Arc<[usize]>,
    bytes: usize,
    /// Samples that do not fit in memory, and so are read from the store at every evaluation.
    uncached: usize,
}

/// Gathers the series of all leaves.
pub(crate) struct Prefetcher<'a> {
    leaves: Vec<LeafSeries>,
    at_ms: i64,
    bytes: usize,
    is_late: &'a dyn Fn() -> bool,
}

/// The series of a group's leaves at one evaluation. By default there are none, and rules read the store.
#[derive(Debug, Default)]
pub(crate) struct Prefetched {
    /// The leaf of each selector, by its [`key`].
    places: Arc<HashMap<usize, usize>>,
    leaves: Vec<LeafSeries>,
    at_ms: i64,
}

impl<'a> Prefetcher<'a> {
    /// Starts an evaluation of leaves, each with whether its series are gathered.
    pub(crate) fn new(
        leaves: impl Iterator<Item = (Shape, bool)>,
        at_ms: i64,
        is_late: &'a dyn Fn() -> bool,
    ) -> Self {
        let leaf = |(shape, is_gathered): (Shape, bool)| {
            let (order, bytes, uncached) = Default::default();
            LeafSeries { shape, found: is_gathered.then(Vec::new), order, bytes, uncached }
        };
        Prefetcher { leaves: leaves.map(leaf).collect(), at_ms, bytes: 0, is_late }
    }

    /// Whether the deadline has passed.
    pub(crate) fn is_late(&self) -> bool {
        (self.is_late)()
    }

    /// The rows of a window that a leaf needs.
    pub(crate) fn view<'w>(&self, leaf: usize, window: &'w SampleWindow) -> View<'w> {
        window.view(self.leaves.get(leaf).map_or((0, 0), |leaf| leaf.shape.range(self.at_ms)))
    }

    /// Adds a column to a leaf. `is_kept` says whether its window stays in memory.
    pub(crate) fn add(
        &mut self,
        leaf: usize,
        labels: &LabelSet,
        view: &View<'_>,
        column: usize,
        is_kept: bool,
    ) {
        let Some(leaf) = self.leaves.get_mut(leaf) else { return };
        if !view.has_samples(column) {
            return;
        }
        leaf.uncached += if is_kept { 0 } else { view.rows() };
        let Some(found) = &mut leaf.found else { return };
        let (value, age, samples) = match leaf.shape.reduction {
            Some(reduction) => (view.reduce(column, reduction), view.age(column), Box::default()),
            None => (ABSENT, None, view.to_vec(column).into_boxed_slice()),
        };
        let bytes =
            size_of::<Found>() + size_of_val(&*samples) + if is_kept { 0 } else { label_bytes(labels) };
        found.push(Found { labels: labels.clone(), value, age, samples });
        leaf.bytes += bytes;
        self.bytes += bytes;

        if self.bytes > memory::share(16, BYTES_MAX)
            && let Some(largest) = self.leaves.iter_mut().max_by_key(|leaf| leaf.bytes)
        {
            largest.found = None;
            self.bytes -= std::mem::take(&mut largest.bytes);
        }
    }

    /// Whether any series did not fit in memory.
    pub(crate) fn has_uncached(&self) -> bool {
        self.leaves.iter().any(|leaf| leaf.uncached > 0)
    }

    /// The leaves that have re-read more samples than a rule may. They are left to the evaluator, which enforces that.
    pub(crate) fn oversized(&self) -> impl Iterator<Item = usize> {
        let all = self.leaves.iter().enumerate();
        all.filter(|(_, leaf)| leaf.uncached > LIMITS.samples_max).map(|(place, _)| place)
    }

    /// Sorts each leaf's series. `orders` has the result of the previous evaluation, which is usually still right.
    pub(crate) fn finish(
        mut self,
        places: Arc<HashMap<usize, usize>>,
        orders: &mut [Arc<[usize]>],
    ) -> Prefetched {
        for (leaf, order) in self.leaves.iter_mut().zip(orders) {
            let found = leaf.found.as_deref().unwrap_or_default();
            let labels = |place: &usize| found.get(*place).map(|one| &one.labels);
            let is_ascending = |order: &[usize]| order.is_sorted_by(|one, next| labels(one) < labels(next));
            if order.len() != found.len() || !is_ascending(order) {
                let mut sorted: Vec<usize> = (0..found.len()).collect();
                sorted.sort_by_key(labels);
                // Series with equal labels must be merged, which reading the store does.
                if !is_ascending(&sorted) {
                    leaf.found = None;
                }
                *order = sorted.into();
            }

            leaf.order = order.clone();
        }
        Prefetched { places, leaves: self.leaves, at_ms: self.at_ms }
    }
}

impl Prefetched {
    /// A selector's shape, and its series sorted by labels.
    fn series(&self, selection: &Selection) -> Option<(Shape, impl Iterator<Item = &Found> + use<'_>)> {
        let leaf = self.leaves.get(*self.places.get(&key(selection))?)?;
        let found = leaf.found.as_ref()?;
        Some((leaf.shape, leaf.order.iter().filter_map(|place| found.get(*place))))
    }

    /// The values of a selector's series, if it has a reduction.
    pub(crate) fn values(&self, selection: &Selection) -> Option<Vec<(LabelSet, f64)>> {
        let (_, series) = self.series(selection).filter(|(shape, _)| shape.reduction.is_some())?;
        Some(series.filter(|one| !is_absent(one.value)).map(|one| (one.labels.clone(), one.value)).collect())
    }

    /// The samples of a selector's series in an inclusive range, if it has no reduction.
    ///
    /// # Errors
    /// They exceed the budget.
    pub(crate) fn samples(
        &self,
        selection: &Selection,
        from_ms: i64,
        to_ms: i64,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<SourceSeries>>, Error> {
        let Some((shape, series)) = self.series(selection) else { return Ok(None) };
        let (start_ms, end_ms) = shape.range(self.at_ms);
        if shape.reduction.is_some() || from_ms <= start_ms || to_ms > end_ms {
            return Ok(None);
        }

        let mut read = Vec::new();
        for Found { labels, samples, .. } in series {
            let from = samples.partition_point(|sample| sample.at_ms < from_ms);
            let to = samples.partition_point(|sample| sample.at_ms <= to_ms);
            let samples = samples.get(from..to).filter(|samples| !samples.is_empty());
            read.extend(samples.map(|samples| (labels.clone(), samples.to_vec())));
        }

        let count: usize = read.iter().map(|(_, samples)| samples.len()).sum();
        budget.read(count)?;
        budget.take(count * size_of::<Sample>())?;
        Ok(Some(read))
    }

    /// Adds the reduced series that may be inputs of a rule's results, or of its alerts with the `known` labels.
    pub(crate) fn add_inputs(&self, rule: &Rule, known: &[LabelSet], result: &mut EvalResult) {
        let alerts = result.rows.iter().map(|(labels, _)| labels).chain(known);
        let nodes: HashSet<&str> = alerts.map(|labels| labels.get("node")).collect();
        if nodes.is_empty() {
            return;
        }

        // An alert without a node depends on the series of all nodes.
        let is_any = nodes.contains("");
        let queries = [&rule.expr].into_iter().chain(rule.recovery());
        for (selection, _) in queries.flat_map(|query| query.selections()) {
            for Found { labels, age, .. } in self.series(&selection).into_iter().flat_map(|(_, all)| all) {
                let node = labels.get("node");
                if let Some(age) = *age
                    && (is_any || nodes.contains(node))
                {
                    result.inputs.insert(node, Input { labels: labels.clone(), age, is_past: false });
                }
            }
        }
    }
}
