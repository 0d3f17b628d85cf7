//! Keeps the samples and labels that the leaves of a group's rules need, from nodes and from other writers. Equal
//! leaves are computed once, and a series is held once however many leaves select it.
//!
//! What does not fit in the memory pool is read from the store at each evaluation, once for the whole group, and
//! dropped before the next node is read.

use super::memory::{MemoryPool, Reservation};
use super::node_state::{NodeState, Update, retain_members};
use super::plan::{Keep, Retention, Term};
use super::prefetched::{Prefetched, Prefetcher, label_bytes};
use super::writer_state::WriterState;
use crate::eval::EvalContext;
use quorate_common::model::node::{Member, NodeId};
use quorate_promql::{LabelSet, Selection, SeriesReduction};
use quorate_query::selector::{Selector, seen};
use quorate_rules::Rule;
use quorate_tsdb::Select;
use std::collections::HashMap;
use std::sync::Arc;

/// Leaves that look back further read the store, which keeps their samples compressed.
const BACK_MS_MAX: i64 = 6 * 3_600_000;
/// With up to this many leaves, searching a node for their series at each evaluation costs less than observing its
/// frames to learn that it still has none.
const SEARCHED_LEAVES_MAX: usize = 8;

/// What a leaf needs of each series.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Shape {
    retention: Retention,
    offset_ms: i64,
    /// `None` if the evaluator gets the samples.
    pub reduction: Option<SeriesReduction>,
}

impl Shape {
    /// The exclusive start and the inclusive end of its samples.
    pub(crate) fn range(self, at_ms: i64) -> (i64, i64) {
        (at_ms.saturating_sub(self.retention.back_ms), at_ms.saturating_sub(self.offset_ms))
    }
}

/// Identifies a selector in a parsed query, as long as that query exists.
pub(crate) fn key(selection: &Selection) -> usize {
    Arc::as_ptr(&selection.matchers).addr()
}

/// The leaves of a group's rules.
#[derive(Debug, Default)]
pub(crate) struct LeafCache {
    leaves: Vec<Leaf>,
    /// One for each leaf.
    terms: Vec<Term>,
    /// For each leaf, the order of its series at the last evaluation.
    orders: Vec<Arc<[usize]>>,
    /// The leaf of each selector, by its [`key`].
    places: Arc<HashMap<usize, usize>>,
    nodes: HashMap<NodeId, Node>,
    writers: HashMap<NodeId, WriterState>,
    pool: MemoryPool,
    /// Whether the last evaluation found the pool full.
    is_full: bool,
}

#[derive(Debug)]
struct Leaf {
    shape: Shape,
    /// Its occurrences, with the index of their rule. Holding them keeps their keys unique.
    uses: Vec<(usize, Selection)>,
    is_oversized: bool,
}

#[derive(Debug)]
struct Node {
    state: NodeState,
    /// By part and column; `None` for a series that had no samples when it was read.
    labels: Vec<Vec<Option<LabelSet>>>,
    label_bytes: usize,
    memory: Reservation,
}

impl LeafCache {
    /// Finds the leaves of `rules`. `is_stored` says whether all samples of a metric come from the store.
    pub(crate) fn new(rules: &[Arc<Rule>], is_stored: &dyn Fn(&str) -> bool, pool: &MemoryPool) -> LeafCache {
        let mut cache = LeafCache { pool: pool.clone(), ..LeafCache::default() };
        let mut places = HashMap::new();
        let mut by_name = HashMap::<_, Vec<usize>>::new();
        for (index, rule) in rules.iter().enumerate().filter(|(_, rule)| rule.logql.is_none()) {
            let all = [&rule.expr].into_iter().chain(rule.recovery()).flat_map(|query| query.leaves());
            for leaf in all.filter(|leaf| leaf.back_ms <= BACK_MS_MAX && leaf.offset_ms >= 0) {
                let selection = leaf.selection;
                let reduction =
                    if selection.name.as_deref().is_some_and(is_stored) { leaf.reduction } else { None };
                let keep = if leaf.is_latest { Keep::Newest } else { Keep::All };
                let retention = reduction.map_or(Retention { back_ms: leaf.back_ms, keep }, Retention::of);
                let shape = Shape { retention, offset_ms: leaf.offset_ms, reduction };
                let values: Vec<String> =
                    selection.matchers.matchers.iter().map(|it| it.value.clone()).collect();
                let named = by_name.entry((selection.name.clone(), values)).or_default();

                let is_equal = |other: &Leaf| {
                    other.shape == shape
                        && other.uses.first().is_some_and(|(_, it)| it.matchers == selection.matchers)
                };
                let equal =
                    named.iter().copied().find(|place| cache.leaves.get(*place).is_some_and(is_equal));
                let place = equal.unwrap_or(cache.leaves.len());
                if equal.is_none() {
                    named.push(place);
                    cache.leaves.push(Leaf { shape, uses: Vec::new(), is_oversized: false });
                    cache.terms.push(Term {
                        selector: Selector::from(selection.clone()),
                        retention,
                        is_active: false,
                    });
                }

                places.insert(key(&selection), place);
                if let Some(leaf) = cache.leaves.get_mut(place) {
                    leaf.uses.push((index, selection));
                }
            }
        }

        LeafCache { places: Arc::new(places), orders: vec![Arc::default(); cache.leaves.len()], ..cache }
    }

    /// Collects the leaves of the rules that need them from now on. A threshold rule usually never does.
    pub(crate) fn activate(&mut self, is_needed: impl Fn(usize) -> bool) {
        let mut is_changed = false;
        for (term, leaf) in self.terms.iter_mut().zip(&self.leaves) {
            let has_needing_rule = || leaf.uses.iter().any(|(rule, _)| is_needed(*rule));
            let is_active = !leaf.is_oversized && (term.is_active || has_needing_rule());
            is_changed |= term.is_active != is_active;
            term.is_active = is_active;
        }
        if is_changed {
            self.nodes.clear();
            self.writers.clear();
        }
    }

    /// Gathers the series of the active leaves; `None` after the deadline, or if the store does not support observers.
    pub(crate) fn read(
        &mut self,
        context: EvalContext<'_>,
        is_late: &dyn Fn() -> bool,
    ) -> Option<Prefetched> {
        let EvalContext { world, store, at_ms, .. } = context;
        self.terms.iter().find(|term| term.is_active)?;

        // A window must not return samples that retention has deleted from the store.
        let retained_ms = store.thinned(None).as_millis();
        let leaves = self.leaves.iter().zip(&self.terms);
        let leaves = leaves
            .map(|(leaf, term)| (leaf.shape, term.is_active && leaf.shape.range(at_ms).0 >= retained_ms));
        let mut prefetcher = Prefetcher::new(leaves, at_ms, is_late);
        retain_members(&mut self.nodes, &world.members);

        for member in &world.members {
            if !self.read_node(member, context, &mut prefetcher)? {
                self.exclude_oversized(&prefetcher)?;
            }
        }

        let writers = store.writers();
        self.writers.retain(|id, _| writers.contains(id));

        for id in writers {
            let mut writer = self.writers.remove(&id).unwrap_or_else(|| WriterState::new(id, &self.pool));
            writer.update(&self.terms, store, at_ms)?;
            if writer.prefetch(store, at_ms, &mut prefetcher) {
                self.writers.insert(id, writer);
            }
        }

        self.exclude_oversized(&prefetcher)?;
        let is_full = prefetcher.has_uncached();
        if is_full && !self.is_full {
            tracing::warn!(
                class = "failure",
                "the rule cache is full; some series are read again at each evaluation"
            );
        }

        self.is_full = is_full;
        (!is_late()).then(|| prefetcher.finish(self.places.clone(), &mut self.orders))
    }

    /// Returns `None` if a leaf is too large to read at every evaluation. The next evaluation leaves it out.
    fn exclude_oversized(&mut self, prefetcher: &Prefetcher<'_>) -> Option<()> {
        let oversized: Vec<usize> = prefetcher.oversized().collect();
        for leaf in &oversized {
            self.leaves.get_mut(*leaf)?.is_oversized = true;
        }
        oversized.is_empty().then_some(())
    }

    /// Passes a node's series to `prefetcher`. Returns whether they fit in memory.
    fn read_node(
        &mut self,
        member: &Member,
        context: EvalContext<'_>,
        prefetcher: &mut Prefetcher<'_>,
    ) -> Option<bool> {
        if prefetcher.is_late() {
            return None;
        }

        let has_series = |term: &Term| term.is_active && term.selector.has_any(context.store, member);
        if !self.nodes.contains_key(&member.id)
            && self.terms.len() <= SEARCHED_LEAVES_MAX
            && !context.store.has_many_ended(member.id)
            && !self.terms.iter().any(has_series)
        {
            return Some(true);
        }

        let node = self.nodes.entry(member.id).or_insert_with(|| {
            let state = NodeState::new(member.clone());
            Node { state, labels: Vec::new(), label_bytes: 0, memory: self.pool.reservation() }
        });
        if node.state.update(&self.terms, member, context.store, context.at_ms)? == Update::Reloaded {
            node.build_labels(&self.terms, member, context.store, context.at_ms);
        }

        let is_kept = node.memory.resize(node.state.bytes() + node.label_bytes);
        for ((part, window), labels) in node.state.parts().zip(&node.labels) {
            for picks in part.picks.chunk_by(|one, next| one.term == next.term) {
                let view = prefetcher.view(picks.first()?.term, window);
                for pick in picks {
                    if let Some(Some(labels)) = labels.get(pick.column) {
                        prefetcher.add(pick.term, labels, &view, pick.column, is_kept);
                    }
                }
            }
        }

        if !is_kept {
            self.nodes.remove(&member.id);
        }
        Some(is_kept)
    }
}

impl Node {
    /// Builds the labels of the series that have samples or may get some. Many of a node's series may have ended.
    fn build_labels(&mut self, terms: &[Term], member: &Member, store: &dyn Select, at_ms: i64) {
        let active = terms.iter().filter(|term| term.is_active);
        let specs: HashMap<_, _> = active.flat_map(|term| term.select(store, member, at_ms)).collect();
        self.labels.clear();

        for (part, window) in self.state.parts() {
            let all = window.view((i64::MIN, i64::MAX));
            let labels = part.columns.iter().enumerate().map(|(place, column)| {
                let spec = specs.get(&column.id)?;
                let has_values = column.cell.is_some() || all.has_samples(place);
                has_values.then(|| LabelSet::new(seen(member, spec)))
            });
            self.labels.push(labels.collect());
        }

        let bytes = |labels: &Option<LabelSet>| size_of_val(labels) + labels.as_ref().map_or(0, label_bytes);
        self.label_bytes = self.labels.iter().flatten().map(bytes).sum();
    }
}
