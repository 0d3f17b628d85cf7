//! Postings: an inverted index from label pairs to series, for writers with very many series. For a node, scanning all
//! series of a metric name is fast enough.
//!
//! ```text
//!   label and value ─ 32-bit hash ─► series positions, ascending        one sorted list for all labels
//! ```
//!
//! Hashes can collide, so callers must check the results. The index is built on first use, and extended with new series
//! on later lookups.

use crate::Exact;
use hashlink::DefaultHashBuilder;
use quorate_common::model::series::SeriesSpec;
use std::collections::BTreeSet;
use std::hash::BuildHasher;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Smaller tables are scanned instead.
pub(crate) const SERIES_MIN: usize = 4_096;
/// Up to this many new series are scanned before the index is extended, which copies it.
const UNKNOWN_MAX: usize = 512;
/// Entries that fill a page of memory.
const STRIDE: usize = 512;

/// The latest postings of an append-only list of series.
#[derive(Debug, Default)]
pub(crate) struct LazyPostings {
    known: Mutex<Arc<Lookup>>,
    /// One reader extends the index while other readers wait. Writers do not wait.
    learning: Mutex<()>,
}

impl LazyPostings {
    /// Returns postings that cover nearly all of `specs`, extending them if necessary.
    pub(crate) fn of<'a>(&self, specs: impl ExactSizeIterator<Item = &'a SeriesSpec>) -> Arc<Lookup> {
        let _alone = self.learning.lock().unwrap_or_else(PoisonError::into_inner);
        self.ready(specs.len()).unwrap_or_else(|| {
            let known = self.known().clone();
            let grown = Arc::new(known.grown(specs));
            *self.known() = grown.clone();
            grown
        })
    }

    /// The postings, if they cover nearly all of `count` series. Never waits for an update.
    pub(crate) fn ready(&self, count: usize) -> Option<Arc<Lookup>> {
        Some(self.known().clone()).filter(|known| count <= known.count + UNKNOWN_MAX)
    }

    /// A copy in which each position is replaced by its entry in `moved`, or dropped. Their order must not change.
    pub(crate) fn moved(&self, moved: &[Option<u32>]) -> LazyPostings {
        let known = self.known().clone();
        let entry = |entry: &u64| Some(entry >> 32 << 32 | u64::from((*moved.get(*entry as u32 as usize)?)?));
        let entries: Vec<u64> = known.entries.iter().filter_map(entry).collect();
        let signs = entries.iter().step_by(STRIDE).copied().collect();
        let keys = known.keys.clone();
        let count = moved.iter().take(known.count).flatten().count();
        let known = Mutex::new(Arc::new(Lookup { entries, signs, keys, count }));
        LazyPostings { known, learning: Mutex::default() }
    }

    fn known(&self) -> MutexGuard<'_, Arc<Lookup>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Clone for LazyPostings {
    fn clone(&self) -> LazyPostings {
        LazyPostings { known: Mutex::new(self.known().clone()), learning: Mutex::default() }
    }
}

/// An immutable inverted index over label pairs.
#[derive(Debug, Default)]
pub(crate) struct Lookup {
    /// Hash and series position for every label of every series.
    entries: Vec<u64>,
    /// Every [`STRIDE`]th entry. Unlike the millions of entries, these fit in the CPU cache.
    signs: Vec<u64>,
    keys: DefaultHashBuilder,
    /// Number of series indexed.
    pub count: usize,
}

impl Lookup {
    /// A copy extended to all of `specs`, of which `self` covers a prefix.
    fn grown<'a>(&self, specs: impl ExactSizeIterator<Item = &'a SeriesSpec>) -> Lookup {
        let keys = self.keys.clone();
        let count = specs.len();
        let mut new = Vec::new();
        for (spec, place) in specs.zip(0_u32..).skip(self.count) {
            new.extend(spec.labels.iter().map(|pair| first(&keys, pair) | u64::from(place)));
        }
        new.sort_unstable();
        let mut entries = [&*self.entries, &*new].concat();
        // This sort merges two runs in one pass.
        entries.sort();
        let signs = entries.iter().step_by(STRIDE).copied().collect();
        Lookup { entries, signs, keys, count }
    }

    /// Positions of the series that may match all labels, found by intersecting from the rarest label. Ascending within
    /// each of that label's values.
    pub(crate) fn find(&self, exact: &[Exact<'_>]) -> impl Iterator<Item = u32> {
        let of = |(name, values): &Exact<'_>| -> Vec<&[u64]> {
            let values: BTreeSet<&str> = values.iter().copied().collect();
            values.into_iter().map(|value| self.places((name, value))).collect()
        };
        let mut labels: Vec<Vec<&[u64]>> = exact.iter().map(of).collect();
        labels.sort_by_key(|lists| lists.iter().map(|list| list.len()).sum::<usize>());

        let mut labels = labels.into_iter();
        let mut rarest = labels.next().unwrap_or_default();
        let others: Vec<Vec<&[u64]>> = labels.collect();
        std::iter::from_fn(move || {
            loop {
                if let Some(place) = take_common(rarest.last_mut()?, &others) {
                    return Some(place);
                }
                rarest.pop();
            }
        })
    }

    fn places(&self, pair: (&str, &str)) -> &[u64] {
        let from = first(&self.keys, pair);
        // No series has position `u32::MAX`.
        self.entries.get(self.below(from)..self.below(from | u64::from(u32::MAX))).unwrap_or_default()
    }

    /// How many entries are less than this one.
    fn below(&self, entry: u64) -> usize {
        let page = self.signs.partition_point(|sign| *sign < entry).saturating_sub(1);
        let near = self.entries.chunks(STRIDE).nth(page).unwrap_or_default();
        page * STRIDE + near.partition_point(|other| *other < entry)
    }
}

/// Advances `list` to the first position that matches every other label. Skips ahead by binary search: one host's
/// series are adjacent, so a single step passes all unwanted ones.
fn take_common(list: &mut &[u64], others: &[Vec<&[u64]>]) -> Option<u32> {
    let next = |lists: &Vec<&[u64]>, place| lists.iter().filter_map(|list| head(since(list, place))).min();
    loop {
        let place = head(list)?;
        let least = others.iter().try_fold(place, |place, lists| next(lists, place))?;
        if least == place {
            return list.split_off_first().map(|_| place);
        }
        *list = since(list, least);
    }
}

/// The suffix of a postings list from position `place`.
fn since(list: &[u64], place: u32) -> &[u64] {
    list.get(list.partition_point(|entry| (*entry as u32) < place)..).unwrap_or_default()
}

fn head(list: &[u64]) -> Option<u32> {
    list.first().map(|entry| *entry as u32)
}

/// The smallest possible entry for a label pair.
fn first(keys: &DefaultHashBuilder, pair: (&str, &str)) -> u64 {
    // The multiplication mixes all bits into the upper half.
    keys.hash_one(pair).wrapping_mul(0x9e37_79b9_7f4a_7c15) & !u64::from(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::label::Labels;
    use quorate_common::model::series::{CellForm, Metric, MetricKind};

    #[test]
    fn finds_all_series_with_the_given_labels() {
        let metric = Metric { name: "x".into(), kind: MetricKind::Gauge, form: CellForm::Float };
        let labels = |at: usize| [("slot", (at % 50).to_string()), ("node", (at / 50).to_string())];
        let specs: Vec<SeriesSpec> = (0..5_000)
            .map(|at| SeriesSpec { metric: metric.clone(), labels: Labels::new(labels(at)).unwrap() })
            .collect();
        let newest = LazyPostings::default();
        assert_eq!([4_200, 4_300].map(|count| newest.of(specs[..count].iter()).count), [4_200; 2]);
        let lookup = newest.clone().of(specs.iter());
        let check = |exact: &[Exact<'_>], count: usize| {
            let mut found: Vec<u32> = lookup.find(exact).collect();
            found.sort_unstable();
            let fits = |spec: &SeriesSpec| {
                exact.iter().all(|(name, values)| values.contains(&spec.labels.get(name).unwrap_or_default()))
            };
            let wanted = specs.iter().zip(0..).filter(|(spec, _)| fits(spec)).map(|(_, place)| place);
            assert!(wanted.clone().all(|place| found.binary_search(&place).is_ok()), "{exact:?}");
            assert!(found.len() < count + 10, "{exact:?}: {}", found.len());
        };
        check(&[("slot", vec!["7"])], 100);
        check(&[("slot", vec!["7", "9", "7"])], 200);
        check(&[("slot", vec!["7"]), ("node", vec!["3"])], 1);
        check(&[("node", vec!["3", "5"]), ("slot", vec!["7", "8"])], 4);
        check(&[("slot", vec!["none"])], 0);
        // Lists start and end at varied offsets within a stride.
        for (slot, node) in (0..100).map(|at| ((at % 50).to_string(), at.to_string())) {
            check(&[("slot", vec![&slot])], 100);
            check(&[("node", vec![&node])], 50);
            check(&[("slot", vec![&slot, "0"]), ("node", vec![&node, "99"])], 4);
        }
        assert_eq!(lookup.find(&[]).count(), 0);
    }
}
