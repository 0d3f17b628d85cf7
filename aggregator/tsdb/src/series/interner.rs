//! Interner: stores values that are equal across nodes only once. Identical machines have identical series layouts.
//!
//! ```text
//!   node 1 ──┐
//!   node 2 ──┼──→ one list          node 3 gets another disk ──→ its own list, until it matches again
//!   node 3 ──┘
//! ```
//!
//! Shared values are copied on write. Unreferenced values are swept periodically.

use std::collections::HashSet;
use std::hash::Hash;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Minimum growth between sweeps of unreferenced values.
const SWEEP_EVERY: usize = 1_024;

/// A set of shared, deduplicated values.
#[derive(Debug)]
pub(crate) struct Alike<T>(Mutex<InternedSet<T>>);

#[derive(Debug)]
struct InternedSet<T> {
    all: HashSet<Arc<T>>,
    sweep_at: usize,
}

impl<T> Default for Alike<T> {
    fn default() -> Self {
        Alike(Mutex::new(InternedSet { all: HashSet::new(), sweep_at: SWEEP_EVERY }))
    }
}

impl<T: Eq + Hash> Alike<T> {
    /// The shared value equal to `like`, if any.
    pub(crate) fn get(&self, like: &T) -> Option<Arc<T>> {
        self.held().all.get(like).cloned()
    }

    /// Returns the shared value equal to `one`, inserting `one` if there is none.
    pub(crate) fn share(&self, one: Arc<T>) -> Arc<T> {
        let mut held = self.held();
        if let Some(known) = held.all.get(&one) {
            return known.clone();
        }
        if held.all.len() >= held.sweep_at {
            held.sweep();
        }
        held.all.insert(one.clone());
        one
    }

    /// Drops unreferenced values.
    pub(crate) fn sweep(&self) {
        self.held().sweep();
    }

    fn held(&self) -> MutexGuard<'_, InternedSet<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> InternedSet<T> {
    fn sweep(&mut self) {
        self.all.retain(|one| Arc::strong_count(one) > 1);
        self.sweep_at = self.all.len() * 2 + SWEEP_EVERY;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_equal_values_and_sweeps_unused_ones() {
        let alike = Alike::default();
        let held: Vec<Arc<usize>> = (0..10).map(|n| alike.share(Arc::new(n))).collect();
        let is_one = |one: &Arc<usize>| Arc::ptr_eq(one, &alike.share(Arc::new(**one)));
        assert!(held.iter().all(is_one));
        assert_eq!((alike.get(&9), alike.get(&10)), (Some(Arc::new(9)), None));
        (10..20_000).for_each(|n| drop(alike.share(Arc::new(n))));
        let left = alike.held().all.len();
        assert!((10..=2 * SWEEP_EVERY).contains(&left), "{left}");
        assert!(held.iter().all(is_one), "what is held stays");
    }
}
