//! The series that rules need from a node, and their positions in its frames.

use quorate_common::cell::{GroupId, Index};
use quorate_common::model::node::Member;
use quorate_common::model::series::{CellForm, SeriesSpec};
use quorate_common::model::time::WallTime;
use quorate_promql::SeriesReduction;
use quorate_query::selector::{Owner, Selector};
use quorate_query::tsdb_source::begin_of;
use quorate_tsdb::{Scope, Select, SeriesId, SessionLayout};
use std::collections::{BTreeMap, HashMap};

/// Which samples of a series are retained. Each variant also serves those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Keep {
    /// The newest samples.
    #[default]
    Newest,
    /// All samples.
    All,
    /// All samples, with a count of the counter resets.
    Counter,
}

/// The samples that are retained of a series.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Retention {
    /// The range.
    pub back_ms: i64,
    /// Which samples of the range.
    pub keep: Keep,
}

impl Retention {
    /// What a reduction needs.
    pub(crate) fn of(reduction: SeriesReduction) -> Retention {
        let keep = match reduction {
            SeriesReduction::Newest => Keep::Newest,
            SeriesReduction::Growth { is_counter: true, .. } => Keep::Counter,
            SeriesReduction::Growth { .. } | SeriesReduction::Whole { .. } => Keep::All,
        };
        Retention { back_ms: reduction.back_ms(), keep }
    }

    /// The retention that serves both.
    pub(crate) fn union(self, other: Retention) -> Retention {
        Retention { back_ms: self.back_ms.max(other.back_ms), keep: self.keep.max(other.keep) }
    }
}

/// A selector and the samples that are needed of its series.
#[derive(Debug)]
pub(crate) struct Term {
    /// The selector.
    pub selector: Selector,
    /// The samples.
    pub retention: Retention,
    /// Whether its series are collected.
    pub is_active: bool,
}

impl Term {
    /// An owner's matching series, without most of those that ended before the range at `at_ms`.
    pub(crate) fn select<'a>(
        &self,
        store: &dyn Select,
        owner: impl Into<Owner<'a>>,
        at_ms: i64,
    ) -> Vec<(SeriesId, SeriesSpec)> {
        self.selector.select_within(store, owner, self.scope(at_ms))
    }

    /// The samples that evaluations from `at_ms` on read.
    pub(crate) fn scope(&self, at_ms: i64) -> Scope {
        Scope::all(begin_of(at_ms.saturating_sub(self.retention.back_ms)), WallTime(i64::MAX))
    }
}

/// A series in a sample window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Column {
    /// The series.
    pub id: SeriesId,
    /// Its index and encoding in frames; `None` if the node no longer sends it.
    pub cell: Option<(Index, CellForm)>,
}

/// A column that a term selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pick {
    /// The term's index.
    pub term: usize,
    /// The column's index.
    pub column: usize,
}

/// The series that share a sampling group and a retention, and so a sample window.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Part {
    /// Their sampling group; `None` if the node no longer sends them.
    pub group: Option<GroupId>,
    /// Their retention.
    pub retention: Retention,
    /// The series, each once.
    pub columns: Vec<Column>,
    /// In the order of their terms.
    pub picks: Vec<Pick>,
}

/// All series needed from a node.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    /// By retention.
    pub parts: Vec<Part>,
}

impl Plan {
    /// Plans for a node with the given frame layout.
    pub(crate) fn new(
        terms: &[Term],
        member: &Member,
        store: &dyn Select,
        layout: &SessionLayout,
        at_ms: i64,
    ) -> Plan {
        let mut selected = Vec::new();
        let mut retentions: HashMap<SeriesId, Retention> = HashMap::new();
        let is_needed = |(_, term): &(usize, &Term)| term.is_active && term.selector.may_match(member);
        for (place, term) in terms.iter().enumerate().filter(is_needed) {
            for (id, _) in term.select(store, member, at_ms) {
                let retention = retentions.entry(id).or_default();
                *retention = retention.union(term.retention);
                selected.push((place, id));
            }
        }

        let mut cells: HashMap<SeriesId, (GroupId, (Index, CellForm))> = HashMap::new();
        for (index, column) in (0..).zip(&layout.columns) {
            let id = column.id.filter(|id| retentions.contains_key(id));
            cells.extend(id.map(|id| (id, (column.group, (index, column.form)))));
        }

        let mut parts = BTreeMap::new();
        let mut places = HashMap::new();
        for (term, id) in selected {
            let (group, cell) = cells.get(&id).copied().unzip();
            let retention = retentions.get(&id).copied().unwrap_or_default();
            let part = parts.entry((retention, group)).or_insert_with(|| Part {
                group,
                retention,
                ..Part::default()
            });
            let column = *places.entry(id).or_insert_with(|| {
                part.columns.push(Column { id, cell });
                part.columns.len() - 1
            });
            part.picks.push(Pick { term, column });
        }

        let mut parts: Vec<Part> = parts.into_values().collect();
        parts.shrink_to_fit();

        for part in &mut parts {
            part.columns.shrink_to_fit();
            part.picks.shrink_to_fit();
        }
        Plan { parts }
    }

    /// Its size in memory.
    pub(crate) fn bytes(&self) -> usize {
        let bytes = |part: &Part| size_of::<Part>() + size_of_val(&*part.columns) + size_of_val(&*part.picks);
        self.parts.iter().map(bytes).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::label::Labels;
    use quorate_common::model::node::NodeId;
    use quorate_common::model::series::SeriesClass;
    use quorate_promql::cell::STALE;
    use quorate_tsdb::db::Db;
    use quorate_tsdb::owner::series;
    use quorate_tsdb::{Append, Sample, UnframedSample};

    #[test]
    fn a_term_skips_series_that_ended_before_its_range() {
        let (store, writer) = (Db::default(), NodeId(-1));
        let ended = |n: u32| {
            let id = store.intern(writer, &series("m".into(), Labels::new([("n", n.to_string())]).unwrap()));
            UnframedSample { id, sample: Sample { at: begin_of(100_000), value: STALE } }
        };
        store.put(writer, SeriesClass::Other, &(0..5_000).map(ended).collect::<Vec<_>>());
        let retention = Retention { back_ms: 60_000, keep: Keep::All };
        let term = Term { selector: Selector::parse("m").unwrap(), retention, is_active: true };
        let count = |at_ms: i64| term.select(&store, Owner::Writer(writer), at_ms).len();
        assert_eq!(count(150_000), 5_000);
        assert!(count(170_000) < 2_100);
    }
}
