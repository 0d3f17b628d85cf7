//! The series of one node and their numbers.
//!
//! ```text
//!   node ──→ table ──→ series, by number            one table for all nodes that are alike, one series for all tables
//!    └─ seen    └────→ order: by name and labels
//! ```
//!
//! Every live series of a cluster stands here, so what an entry takes counts: of nodes that are alike, four bytes.

use super::SeriesId;
use super::lookup::{Lookup, Newest, SERIES_MIN};
use super::pool::Pool;
use crate::store::Exact;
use quorate_common::model::series::SeriesSpec;
use quorate_common::model::time::WallTime;
use std::cmp::Ordering;
use std::collections::HashSet;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

const SECOND: i64 = 1_000_000_000;

/// A series and its number.
type Numbered = (SeriesId, Arc<SeriesSpec>);

/// Series to number and back.
#[derive(Debug, Default)]
pub struct Dictionary {
    table: Arc<Table>,
    /// A sample of each may be as new as this, in whole seconds; in the order of the table.
    seen: Vec<u32>,
    /// The table is one that other nodes may have, too.
    is_shared: bool,
    next: u32,
    /// Whatever has a lower number belongs to an earlier node of this number.
    floor: u32,
}

/// Series in two orders.
#[derive(Clone, Debug, Default)]
pub struct Table {
    /// By number.
    series: Vec<Numbered>,
    /// Their places by name and labels; where a series has two numbers, the newer one comes last.
    order: Vec<u32>,
    /// A series has two numbers.
    has_twins: bool,
    /// Where the series of a label are, once somebody has asked; of a table that grew since, of most of them.
    lookup: Newest,
}

/// A series that has a number.
#[derive(Clone, Debug, PartialEq)]
pub struct Known {
    /// The series, as the pool has it.
    pub spec: Arc<SeriesSpec>,
    /// A sample of it may be as new as this.
    pub seen: WallTime,
}

impl Dictionary {
    /// What was known before: numbers in any order, and more than once. Whatever is below `floor` is forgotten.
    pub fn restore(floor: SeriesId, mut names: Vec<(SeriesId, Known)>, pool: &Pool) -> Dictionary {
        names.sort_by_key(|(id, _)| *id);
        let next = names.last().map_or(0, |(id, _)| id.0.saturating_add(1)).max(floor.0);
        names.dedup_by(|(id, known), (before, kept)| {
            let is_same = id == before;
            if is_same {
                kept.seen = kept.seen.max(known.seen);
            }
            is_same
        });
        names.retain(|(id, _)| *id >= floor);
        let seen = names.iter().map(|(_, known)| seconds(known.seen)).collect();
        let series = names.into_iter().map(|(id, known)| (id, known.spec)).collect();
        let mut table = Table { series, ..Table::default() };
        // It is known by its series: only the first of its kind is put in order.
        let table = pool.tables.get(&table).unwrap_or_else(|| {
            table.sort();
            pool.tables.share(Arc::new(table))
        });
        Dictionary { table, seen, is_shared: true, next, floor: floor.0 }
    }

    /// The number of a series, and whether it was given anew.
    pub fn intern(&mut self, spec: &SeriesSpec, now: WallTime, pool: &Pool) -> (SeriesId, bool) {
        let end = self.table.end_of(spec);
        if let Some(id) = self.table.before(end, spec) {
            return (id, false);
        }
        let id = SeriesId(self.next);
        self.next = self.next.saturating_add(1);
        let table = Arc::make_mut(&mut self.table);
        table.order.insert(end, table.series.len() as u32);
        table.series.push((id, pool.share(spec)));
        self.seen.push(seconds(now));
        self.is_shared = false;
        (id, true)
    }

    /// Shares its table with nodes that are alike, if there are any.
    pub fn settle(&mut self, pool: &Pool) {
        if !self.is_shared {
            self.table = pool.tables.share(self.table.clone());
            self.seen.shrink_to_fit();
            self.is_shared = true;
        }
    }

    /// Forgets all series below `floor`, and gives no such number any more: samples with them may still lie about.
    pub fn forget(&mut self, floor: SeriesId) {
        self.floor = self.floor.max(floor.0);
        self.next = self.next.max(floor.0);
        let floor = self.floor;
        self.retain(|id, _| id.0 >= floor);
    }

    /// The number that a new series would get.
    pub fn next(&self) -> SeriesId {
        SeriesId(self.next)
    }

    /// Whatever has a lower number is forgotten.
    pub fn floor(&self) -> SeriesId {
        SeriesId(self.floor)
    }

    /// The series, apart from when they were seen.
    pub fn table(&self) -> &Arc<Table> {
        &self.table
    }

    /// A series by its number.
    pub fn get(&self, id: SeriesId) -> Option<&SeriesSpec> {
        let (_, spec) = self.table.series.get(self.table.place(id)?)?;
        Some(spec)
    }

    /// All series, by number, and until when each was seen.
    pub fn all(&self) -> impl Iterator<Item = (SeriesId, &SeriesSpec, WallTime)> {
        let all = self.table.series.iter().zip(&self.seen);
        all.map(|((id, spec), seen)| (*id, &**spec, WallTime(i64::from(*seen) * SECOND)))
    }

    /// Series have samples as new as this.
    pub fn seen(&mut self, ids: impl Iterator<Item = SeriesId>, at: WallTime) {
        let at = seconds(at);
        for id in ids {
            if let Some(seen) = self.table.place(id).and_then(|place| self.seen.get_mut(place)) {
                *seen = at.max(*seen);
            }
        }
    }

    /// Forgets what has no samples since `before` and is not among `kept`; says how many.
    pub fn expire(&mut self, before: WallTime, kept: &HashSet<SeriesId>) -> usize {
        self.retain(|id, seen| WallTime(i64::from(seen) * SECOND) >= before || kept.contains(&id))
    }

    fn retain(&mut self, keep: impl Fn(SeriesId, u32) -> bool) -> usize {
        let before = self.seen.len();
        let keeps: Vec<bool> =
            self.table.series.iter().zip(&self.seen).map(|((id, _), seen)| keep(*id, *seen)).collect();
        let gone = keeps.iter().filter(|keeps| !**keeps).count();
        if gone > 0 {
            let mut all = keeps.iter();
            self.seen.retain(|_| all.next() == Some(&true));
            let kept = self.table.series.iter().zip(&keeps).filter(|(_, keeps)| **keeps);
            let mut table = Table { series: kept.map(|(one, _)| one.clone()).collect(), ..Table::default() };
            table.sort();
            (self.table, self.is_shared) = (Arc::new(table), false);
        }
        before - self.seen.len()
    }
}

impl Table {
    /// All series that match, by number.
    pub fn find(&self, matches: &dyn Fn(&SeriesSpec) -> bool) -> Vec<(SeriesId, SeriesSpec)> {
        // Of two numbers of one series, the newer one counts.
        let is_newest = |id, spec| !self.has_twins || self.before(self.end_of(spec), spec) == Some(id);
        let matching = self.series.iter().filter(|(id, spec)| matches(spec) && is_newest(*id, spec));
        matching.map(|(id, spec)| (*id, (**spec).clone())).collect()
    }

    /// All series of a name that match, by number.
    pub fn named(&self, name: &str, matches: &dyn Fn(&SeriesSpec) -> bool) -> Vec<(SeriesId, SeriesSpec)> {
        let matching = self.called(name).filter(|(_, spec)| matches(spec));
        let mut found: Vec<_> = matching.map(|(id, spec)| (*id, (**spec).clone())).collect();
        found.sort_unstable_by_key(|(id, _)| *id);
        found
    }

    /// The same, found by what some of their labels say.
    pub fn exact(
        &self,
        name: &str,
        exact: &[Exact<'_>],
        matches: &dyn Fn(&SeriesSpec) -> bool,
    ) -> Vec<(SeriesId, SeriesSpec)> {
        let Some(lookup) = self.lookup(exact) else { return self.named(name, matches) };
        let mut places: Vec<u32> = lookup.find(exact).collect();
        // Those of several values stand one behind another.
        places.sort_unstable();
        places.dedup();
        let found = self.known(&lookup, places.into_iter());
        let found = found.filter(|(_, spec)| *spec.metric.name == *name && matches(spec));
        found.map(|(id, spec)| (*id, (**spec).clone())).collect()
    }

    /// Whether there is any of the same: looks no further than the first.
    pub fn any(&self, name: &str, exact: &[Exact<'_>], matches: &dyn Fn(&SeriesSpec) -> bool) -> bool {
        match self.lookup(exact) {
            Some(lookup) => {
                let mut found = self.known(&lookup, lookup.find(exact));
                found.any(|(_, spec)| *spec.metric.name == *name && matches(spec))
            }
            None => self.called(name).any(|(_, spec)| matches(spec)),
        }
    }

    /// All series of a name by their labels, of two numbers of one the newer.
    fn called(&self, name: &str) -> impl Iterator<Item = &Numbered> {
        let is_before = |place: &u32| self.at(*place).is_some_and(|(_, spec)| *spec.metric.name < *name);
        let first = self.order.partition_point(is_before);
        let behind = self.order.get(first..).unwrap_or_default().iter().filter_map(|place| self.at(*place));
        let mut called = behind.take_while(move |(_, spec)| *spec.metric.name == *name).peekable();
        std::iter::from_fn(move || {
            loop {
                let one = called.next()?;
                if called.peek().is_none_or(|(_, next)| *next != one.1) {
                    return Some(one);
                }
            }
        })
    }

    /// Whether nothing has to be learned before series are found by their labels.
    pub fn is_indexed(&self) -> bool {
        !self.has_lookup() || self.lookup.ready(self.series.len()).is_some()
    }

    fn has_lookup(&self) -> bool {
        !self.has_twins && self.series.len() >= SERIES_MIN
    }

    /// What finds series by these labels, if that is worth it.
    fn lookup(&self, exact: &[Exact<'_>]) -> Option<Arc<Lookup>> {
        if exact.is_empty() || !self.has_lookup() {
            return None;
        }
        Some(self.lookup.of(self.series.iter().map(|(_, spec)| &**spec)))
    }

    /// The series at some places, and those that came after a lookup was made.
    fn known(&self, lookup: &Lookup, places: impl Iterator<Item = u32>) -> impl Iterator<Item = &Numbered> {
        let newer = (lookup.count..self.series.len()).map(|place| place as u32);
        places.chain(newer).filter_map(|place| self.at(place))
    }

    fn at(&self, place: u32) -> Option<&Numbered> {
        self.series.get(place as usize)
    }

    fn place(&self, id: SeriesId) -> Option<usize> {
        self.series.binary_search_by_key(&id, |(id, _)| *id).ok()
    }

    /// Where a series ends, or would stand, in the order.
    fn end_of(&self, spec: &SeriesSpec) -> usize {
        self.order
            .partition_point(|place| self.at(*place).is_some_and(|(_, other)| compare(other, spec).is_le()))
    }

    /// The number that stands before a place of the order, if it is that of this series.
    fn before(&self, end: usize, spec: &SeriesSpec) -> Option<SeriesId> {
        let (id, last) = self.at(*self.order.get(end.checked_sub(1)?)?)?;
        (**last == *spec).then_some(*id)
    }

    fn sort(&mut self) {
        let mut order: Vec<(&SeriesSpec, u32)> =
            self.series.iter().zip(0..).map(|((_, spec), place)| (&**spec, place)).collect();
        order.sort_by(|(left, _), (right, _)| compare(left, right));
        self.has_twins = order.iter().zip(order.iter().skip(1)).any(|((one, _), (next, _))| one == next);
        self.order = order.into_iter().map(|(_, place)| place).collect();
    }
}

/// Two tables are one if they have the same numbers for the same series, which lie in one place.
impl PartialEq for Table {
    fn eq(&self, other: &Table) -> bool {
        let is_same =
            |(left, right): (&Numbered, &Numbered)| left.0 == right.0 && Arc::ptr_eq(&left.1, &right.1);
        self.series.len() == other.series.len() && self.series.iter().zip(&other.series).all(is_same)
    }
}

impl Eq for Table {}

impl Hash for Table {
    fn hash<H: Hasher>(&self, state: &mut H) {
        // Numbers follow from one another nearly always.
        self.series.iter().for_each(|(_, spec)| state.write_usize(Arc::as_ptr(spec).addr()));
    }
}

/// By name, then by labels.
fn compare(left: &SeriesSpec, right: &SeriesSpec) -> Ordering {
    if std::ptr::eq(left, right) {
        return Ordering::Equal;
    }
    let (one, other) = (&left.metric, &right.metric);
    let names = one.name.cmp(&other.name).then_with(|| left.labels.cmp(&right.labels));
    names.then_with(|| (one.kind, one.form).cmp(&(other.kind, other.form)))
}

/// Rounded up: what is said to be seen until then is not forgotten before.
fn seconds(at: WallTime) -> u32 {
    u32::try_from(at.0.max(0).cast_unsigned().div_ceil(SECOND.cast_unsigned())).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::label::Labels;
    use quorate_common::model::series::{CellForm, Metric, MetricKind};

    fn spec(name: &str) -> SeriesSpec {
        let metric = Metric { name: name.into(), kind: MetricKind::Gauge, form: CellForm::COUNT };
        SeriesSpec { metric, labels: Labels::default() }
    }

    fn at(second: i64) -> WallTime {
        WallTime(second * SECOND)
    }

    fn restored(pool: &Pool, floor: u32, names: &[(u32, &str)]) -> Dictionary {
        let known = |name: &str| Known { spec: pool.share(&spec(name)), seen: at(1) };
        let names = names.iter().map(|(id, name)| (SeriesId(*id), known(name))).collect();
        Dictionary::restore(SeriesId(floor), names, pool)
    }

    fn ids(found: Vec<(SeriesId, SeriesSpec)>) -> Vec<u32> {
        found.into_iter().map(|(id, _)| id.0).collect()
    }

    #[test]
    fn numbers_are_not_used_again() {
        let pool = Pool::default();
        let mut dictionary = Dictionary::default();
        for (name, id, is_new) in [("b", 0, true), ("a", 1, true), ("b", 0, false)] {
            assert_eq!(dictionary.intern(&spec(name), at(1), &pool), (SeriesId(id), is_new));
        }
        assert_eq!(dictionary.get(SeriesId(1)), Some(&spec("a")));
        dictionary.forget(dictionary.next());
        assert_eq!(dictionary.table().find(&|_| true), []);
        assert_eq!(dictionary.intern(&spec("a"), at(9), &pool), (SeriesId(2), true));
        let mut dictionary = restored(&pool, 2, &[(1, "b")]);
        assert_eq!(dictionary.get(SeriesId(1)), None, "another file still names it");
        assert_eq!(dictionary.intern(&spec("b"), at(9), &pool), (SeriesId(2), true));
    }

    #[test]
    fn what_has_no_samples_goes() {
        let pool = Pool::default();
        let mut dictionary = Dictionary::default();
        for name in ["d", "c", "b", "a"] {
            dictionary.intern(&spec(name), WallTime(1), &pool);
        }
        dictionary.seen([SeriesId(1), SeriesId(9)].into_iter(), at(5));
        assert_eq!(dictionary.expire(at(5), &HashSet::from([SeriesId(2)])), 2);
        assert_eq!(ids(dictionary.table().find(&|_| true)), [1, 2]);
        let all: Vec<_> = dictionary.all().map(|(id, spec, seen)| (id.0, spec.clone(), seen)).collect();
        assert_eq!(all, [(1, spec("c"), at(5)), (2, spec("b"), at(1))], "rounded up");
        assert_eq!(dictionary.intern(&spec("b"), at(6), &pool), (SeriesId(2), false));
    }

    #[test]
    fn a_name_finds_what_a_search_finds_whatever_came_and_went() {
        let pool = Pool::default();
        let mut dictionary = Dictionary::default();
        let check = |dictionary: &Dictionary, expect: &[u32]| {
            let found = dictionary.table().named("a", &|_| true);
            assert_eq!(found, dictionary.table().find(&|spec| &*spec.metric.name == "a"));
            assert_eq!(ids(found), expect);
            assert_eq!(dictionary.table().named("a", &|_| false), []);
        };
        let of = |n: &str| SeriesSpec { labels: Labels::new([("n", n)]).unwrap(), ..spec("a") };
        dictionary.intern(&spec("b"), at(1), &pool);
        check(&dictionary, &[]);
        for one in [of("2"), spec("0"), of("1")] {
            dictionary.intern(&one, at(1), &pool);
        }
        check(&dictionary, &[1, 3]);
        dictionary.expire(at(9), &HashSet::from([SeriesId(0), SeriesId(3)]));
        check(&dictionary, &[3]);
        dictionary.intern(&of("2"), at(1), &pool);
        check(&dictionary, &[3, 4]);
    }

    #[test]
    fn of_two_numbers_the_newer_one_counts() {
        let pool = Pool::default();
        let mut dictionary = restored(&pool, 0, &[(3, "a"), (1, "a"), (8, "a"), (3, "a")]);
        assert_eq!(ids(dictionary.table().find(&|_| true)), [8]);
        assert_eq!(dictionary.table().named("a", &|_| true), [(SeriesId(8), spec("a"))]);
        assert_eq!(dictionary.get(SeriesId(1)), Some(&spec("a")), "samples of it still lie about");
        assert_eq!(dictionary.all().count(), 3);
        assert_eq!(dictionary.intern(&spec("a"), at(1), &pool), (SeriesId(8), false));
        assert_eq!(dictionary.intern(&spec("b"), at(1), &pool), (SeriesId(9), true));
    }

    #[test]
    fn nodes_that_are_alike_have_one_table_until_one_changes() {
        let pool = Pool::default();
        let mut all = [0, 1].map(|_| Dictionary::default());
        for dictionary in &mut all {
            for name in ["b", "a"] {
                dictionary.intern(&spec(name), at(1), &pool);
            }
            dictionary.settle(&pool);
        }
        let [mut one, mut other] = all;
        assert!(Arc::ptr_eq(one.table(), other.table()));
        assert!(Arc::ptr_eq(one.table(), restored(&pool, 0, &[(1, "a"), (0, "b")]).table()));
        assert!(!Arc::ptr_eq(one.table(), restored(&pool, 0, &[(1, "b"), (0, "a")]).table()));
        one.intern(&spec("c"), at(1), &pool);
        one.settle(&pool);
        assert_eq!((one.all().count(), other.all().count()), (3, 2));
        other.intern(&spec("c"), at(1), &pool);
        other.settle(&pool);
        assert!(Arc::ptr_eq(one.table(), other.table()), "they are alike again");
    }
}
