//! Searches a node's series one at a time, and skips ended series that cannot affect a query without decoding them.

use crate::block::meta::Contents;
use crate::db::Db;
use crate::{Exact, Resolution, Select, SeriesId};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use std::cell::OnceCell;
use std::collections::HashSet;
use std::sync::PoisonError;

/// Decoding this many ended series costs about as much as finding out which of them have samples.
pub(crate) const UNFILTERED_MAX: usize = 2_048;

/// The label that stands for the metric in a distinct search.
pub(crate) const METRIC_LABEL: &str = "__name__";

type Range = (WallTime, WallTime);

/// What [`Select::search`] looks for.
#[derive(Clone, Copy, Debug, Default)]
pub struct Search<'a> {
    /// The metric name; `None` for any.
    pub name: Option<&'a str>,
    /// Labels that every wanted series has.
    pub exact: &'a [Exact<'a>],
    /// The samples that the caller reads; `None` for all.
    pub scope: Option<Scope>,
    /// Set if the caller only lists labels. It replaces `scope`.
    pub distinct: Option<Distinct<'a>>,
}

/// Lets a search visit only one of the series that have the same metric, the same label names, and the same values for
/// some labels. [`Select::search_present`] compares the metric only on request.
#[derive(Clone, Copy, Debug)]
pub struct Distinct<'a> {
    /// The labels whose values matter.
    pub labels: &'a [&'a str],
    /// The series that may stand for others; `None` for all.
    pub among: Option<&'a HashSet<SeriesId>>,
}

/// The samples that a query reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scope {
    /// The first and last time.
    pub range: (WallTime, WallTime),
    /// A series that a staleness marker ended at or before this time is not needed, unless it has a second ID.
    pub live_at: WallTime,
}

impl Scope {
    /// All samples of a range, including markers.
    pub fn all(from: WallTime, to: WallTime) -> Scope {
        Scope { range: (from, to), live_at: WallTime(i64::MIN) }
    }
}

/// A bitmap of series.
struct IdSet(Vec<u64>);

impl IdSet {
    /// An empty set for the IDs below `next`.
    fn below(next: SeriesId) -> IdSet {
        IdSet(vec![0; (next.0 as usize).div_ceil(64)])
    }

    fn insert(&mut self, id: SeriesId) {
        if let Some(word) = self.0.get_mut(id.0 as usize / 64) {
            *word |= 1 << (id.0 % 64);
        }
    }

    fn insert_run(&mut self, mut ids: std::ops::Range<u32>) {
        while !ids.is_empty() {
            let Some(word) = self.0.get_mut(ids.start as usize / 64) else { return };
            let shift = ids.start % 64;
            let count = (ids.end - ids.start).min(64 - shift);
            let ones = u64::MAX >> (64 - count);
            *word |= ones << shift;
            ids.start += count;
        }
    }

    /// Whether it shares an ID with some words of another bitmap.
    fn intersects(&self, words: &[(u32, u64)]) -> bool {
        words.iter().any(|(at, bits)| self.0.get(*at as usize).is_none_or(|word| word & bits != 0))
    }

    fn contains(&self, id: SeriesId) -> bool {
        self.0.get(id.0 as usize / 64).is_none_or(|word| word >> (id.0 % 64) & 1 == 1)
    }
}

/// The series that may matter in a scope.
struct Needed {
    live: IdSet,
    /// Those that a marker ended by `live_at`. It also ends another ID of the same series.
    marked: IdSet,
}

impl Db {
    /// See [`Select::search_present`].
    pub(crate) fn search_series(
        &self,
        node: NodeId,
        search: Search<'_>,
        range: Option<Range>,
        visit: &mut dyn FnMut(SeriesId, &SeriesSpec) -> bool,
    ) {
        let Some(head) = self.get(node) else { return };
        let (view, next) = {
            let head = head.lock().unwrap_or_else(PoisonError::into_inner);
            (head.dictionary.view(), head.dictionary.next())
        };
        let present = range.map(|range| {
            let mut present = IdSet::below(next);
            self.each_present(node, range, |id| present.insert(id));
            present
        });
        let is_present = |id| present.as_ref().is_none_or(|present| present.contains(id));

        let known = OnceCell::<Option<Needed>>::new();
        let mut count = 0;
        let needed = || known.get_or_init(|| self.needed(node, search.scope?)).as_ref();
        let has_wanted = |ids: &[(u32, u64)]| {
            present.as_ref().is_none_or(|present| present.intersects(ids))
                && (search.distinct.is_some() || needed().is_none_or(|needed| needed.live.intersects(ids)))
        };

        let mut is_needed = |id| {
            if let Some(distinct) = search.distinct {
                return distinct.among.is_none_or(|among| among.contains(&id));
            }
            count += 1;
            count <= UNFILTERED_MAX || needed().is_none_or(|needed| needed.live.contains(id))
        };

        let skips_marked = search.scope.is_some_and(|scope| scope.live_at.0 > i64::MIN);
        let mut visited = Vec::<(SeriesId, SeriesSpec)>::new();
        let mut goes_on = true;
        view.each_narrowed(search, has_wanted, &mut |id| is_present(id) && is_needed(id), &mut |id, spec| {
            if skips_marked {
                visited.push((id, spec.clone()));
            }
            goes_on = !is_present(id) || visit(id, spec);
            goes_on
        });

        let Some(Some(Needed { live, marked })) = known.get() else { return };
        if !goes_on {
            return;
        }

        let mut specs = Vec::new();
        let mut ended = HashSet::new();
        for (id, spec) in visited {
            if live.contains(id) {
                specs.push(spec);
            } else {
                ended.insert(id);
            }
        }

        if !specs.is_empty() && marked.0.iter().any(|word| *word != 0) {
            let was_skipped =
                |id| marked.contains(id) && !live.contains(id) && !ended.contains(&id) && is_present(id);
            view.each_duplicate((search, specs.as_slice()), |ids| marked.intersects(ids), was_skipped, visit);
        }
    }

    /// Visits the series of [`Select::present`], some of them several times.
    pub(crate) fn each_present(&self, node: NodeId, (from, to): Range, mut visit: impl FnMut(SeriesId)) {
        if let Some(head) = self.get(node) {
            let head = head.lock().unwrap_or_else(PoisonError::into_inner);
            let touching = head.piles.buffers().filter(|((first, last), _)| *first <= to && *last >= from);
            for (_, buffer) in touching {
                buffer.series().for_each(&mut visit);
            }
            let segments = head.segments(from, to);
            drop(head);
            let columns = segments.iter().flat_map(|segment| segment.columns());
            columns.filter_map(|column| column.id).for_each(&mut visit);
        }

        // Read blocks after the head, so that a concurrent seal hides nothing.
        let Some(engine) = &self.engine else { return };
        engine.blocks.each_present(node, (from, to), Contents::is_raw, &mut visit);

        // Older data may exist only as buckets, which are indexed by their start time.
        let from = Resolution::Hour.floor(from);
        let until = self.deleted_until();
        if from < until {
            engine.blocks.each_present(node, (from, until.min(to)), |contents| !contents.is_raw(), visit);
        }
    }

    /// `None` if any series may matter.
    fn needed(&self, node: NodeId, Scope { range: (from, to), live_at }: Scope) -> Option<Needed> {
        // Older data may exist only as rollups.
        if from < self.deleted_until() {
            return None;
        }

        let head = self.get(node)?;
        let head = head.lock().unwrap_or_else(PoisonError::into_inner);
        let mut needed = IdSet::below(head.dictionary.next());
        let mut marked = IdSet::below(head.dictionary.next());
        head.piles.each_in_range(from, to, live_at, |id, is_marked| {
            if is_marked { marked.insert(id) } else { needed.insert(id) }
        });

        let segments = head.segments(from, to);
        drop(head);

        let columns = segments.iter().flat_map(|segment| segment.columns());
        for id in columns.filter_map(|column| column.id) {
            needed.insert(id);
        }

        // Read blocks after the head, so that a concurrent seal hides nothing.
        let Some(engine) = &self.engine else { return Some(Needed { live: needed, marked }) };
        for block in engine.blocks.of(from, to, Contents::is_raw) {
            let entries = engine.blocks.table(&block).ok()?;
            for chunk in entries.touching(node, (from, to)) {
                needed.insert_run(chunk.run);
                for id in chunk.list {
                    needed.insert(*id);
                }
            }
        }

        Some(Needed { live: needed, marked })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_sets_the_bits_of_its_ids() {
        let ends = [0, 1, 63, 64, 65, 127, 128, 191, 192, 300];
        for ids in ends.into_iter().flat_map(|start| ends.map(|end| start..end)) {
            let mut run = IdSet::below(SeriesId(150));
            run.insert_run(ids.clone());

            let mut single = IdSet::below(SeriesId(150));
            for id in ids.clone() {
                single.insert(SeriesId(id));
            }
            assert_eq!(run.0, single.0, "{ids:?}");
        }
    }
}
