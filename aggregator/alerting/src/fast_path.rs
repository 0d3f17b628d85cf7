//! The fast path: rules read samples that are collected as they are stored, instead of querying the store.
//!
//! ```text
//!   store ─ frames ──► collector ─► sample windows ─┬─► thresholds ─► results            every second
//!     │ ─── samples ─► collector ─►       ↑         └─► leaf cache ─► PromQL evaluator   at the group's interval
//!     └─ at first, and after late data ───┘
//! ```
//!
//! Per-node thresholds such as `load > 5` are decided without labels. For all other rules, the leaf cache computes the
//! selectors and the range functions of them. The results equal those of [`crate::eval::look`].

mod frame_collector;
mod leaf_cache;
mod memory;
mod node_state;
mod plan;
mod prefetched;
mod sample_collector;
mod sample_window;
mod thresholds;
mod writer_state;

pub use memory::MemoryPool;
pub(crate) use prefetched::Prefetched;

use crate::eval::{EvalContext, EvalResult};
use crate::health_series;
use leaf_cache::LeafCache;
use quorate_promql::LabelSet;
use quorate_rules::{Kind, Rule};
use quorate_tsdb::Select;
use std::collections::HashSet;
use std::sync::Arc;
use thresholds::Thresholds;

/// The fast-path state of a rule group.
#[derive(Debug, Default)]
pub struct FastPath {
    thresholds: Thresholds,
    leaves: LeafCache,
}

impl FastPath {
    /// Creates the state for a group's rules, in order.
    pub fn new(rules: &[Arc<Rule>]) -> FastPath {
        FastPath::with_memory(rules, &MemoryPool::default())
    }

    /// Like [`FastPath::new`], with a leaf cache that shares its memory limit with other groups.
    pub fn with_memory(rules: &[Arc<Rule>], memory: &MemoryPool) -> FastPath {
        let recorded: HashSet<&str> =
            rules.iter().filter(|rule| matches!(rule.kind, Kind::Record)).map(|rule| &*rule.name).collect();
        // Evaluation adds the current values of recorded and health-derived series to their stored samples.
        let is_stored = |name: &str| {
            !recorded.contains(name) && !health_series::is_present(name) && name != health_series::UP
        };
        FastPath {
            thresholds: Thresholds::new(rules, &is_stored),
            leaves: LeafCache::new(rules, &is_stored, memory),
        }
    }

    /// Whether any rule is a plain threshold.
    pub fn has_plain(&self) -> bool {
        self.thresholds.has_any()
    }

    /// For each rule, whether it is a threshold on series that only nodes have now.
    pub fn is_prompt(&self, store: &dyn Select) -> Vec<bool> {
        self.thresholds.is_prompt(store, None)
    }

    /// Evaluates the threshold rules; `None` for the others. `known` has the labels of each rule's alerts.
    pub fn evaluate(&mut self, context: EvalContext<'_>, known: &[Vec<LabelSet>]) -> Vec<Option<EvalResult>> {
        self.thresholds.evaluate(context, known)
    }

    #[doc(hidden)]
    pub fn look(&mut self, context: EvalContext<'_>, known: &[Vec<LabelSet>]) -> Vec<Option<EvalResult>> {
        self.evaluate(context, known)
    }

    /// Reads the series of the rules that have no result yet. Gives up once `is_late` returns true.
    pub(crate) fn prefetch(
        &mut self,
        context: EvalContext<'_>,
        results: &[Option<EvalResult>],
        is_late: &dyn Fn() -> bool,
    ) -> Prefetched {
        self.leaves.activate(|rule| results.get(rule).is_none_or(Option::is_none));
        self.leaves.read(context, is_late).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;
