//! Searches a node's series one at a time, and skips ended series that cannot affect a query without decoding them.

use crate::block::meta::Contents;
use crate::db::Db;
use crate::{Exact, Select, SeriesId};
use quorate_common::model::node::NodeId;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use std::cell::LazyCell;
use std::collections::HashSet;
use std::sync::PoisonError;

/// Decoding this many ended series costs about as much as finding out which of them have samples.
pub(crate) const UNFILTERED_MAX: usize = 2_048;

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
/// some labels.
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
    /// A series that a staleness marker ended at or before this time is not needed.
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
    fn insert(&mut self, id: SeriesId) {
        self.0.get_mut(id.0 as usize / 64).into_iter().for_each(|word| *word |= 1 << (id.0 % 64));
    }

    fn contains(&self, id: SeriesId) -> bool {
        self.0.get(id.0 as usize / 64).is_none_or(|word| word >> (id.0 % 64) & 1 == 1)
    }
}

impl Db {
    /// See [`Select::search`].
    pub(crate) fn search_series(
        &self,
        node: NodeId,
        search: Search<'_>,
        visit: &mut dyn FnMut(SeriesId, &SeriesSpec) -> bool,
    ) {
        let Some(view) = self.view(node) else { return };
        let (needed, mut count) = (LazyCell::new(|| self.needed(node, search.scope?)), 0);
        let mut is_wanted = |id| {
            if let Some(distinct) = search.distinct {
                return distinct.among.is_none_or(|among| among.contains(&id));
            }
            count += 1;
            count <= UNFILTERED_MAX || needed.as_ref().is_none_or(|needed| needed.contains(id))
        };
        view.each(search, &mut is_wanted, visit);
    }

    /// The series that may matter in a scope; `None` if that is unknown.
    fn needed(&self, node: NodeId, Scope { range: (from, to), live_at }: Scope) -> Option<IdSet> {
        // Older data may exist only as rollups.
        if self.engine.is_some() && from <= self.thinned(None) {
            return None;
        }
        let head = self.get(node)?;
        let head = head.lock().unwrap_or_else(PoisonError::into_inner);
        let mut needed = IdSet(vec![0; (head.dictionary.next().0 as usize).div_ceil(64)]);
        head.piles.each_live(from, to, live_at, |id| needed.insert(id));
        let segments = head.segments(from, to);
        drop(head);
        let columns = segments.iter().flat_map(|segment| segment.columns());
        columns.filter_map(|column| column.id).for_each(|id| needed.insert(id));
        // Read blocks after the head, so that a concurrent seal hides nothing.
        let Some(engine) = &self.engine else { return Some(needed) };
        for block in engine.blocks.of(from, to, Contents::is_raw) {
            let entries = engine.blocks.entries(&block).ok()?;
            let touching = entries.of(node).iter().filter(|entry| entry.touches(from, to));
            touching.flat_map(|entry| &entry.series).for_each(|id| needed.insert(*id));
        }
        Some(needed)
    }
}
