//! A node's live series, decoded and indexed for lookups by ID, by name and by label.

use super::order::{Order, Point};
use crate::series::postings::{LazyPostings, Lookup, SERIES_MIN};
use crate::{Exact, SeriesId};
use quorate_common::model::series::SeriesSpec;
use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// A metric with so few series is scanned. Otherwise, each rule on a metric that a writer lacks
/// would extend its postings.
const SCANNED_MAX: usize = 16;

/// A series and its ID.
pub(crate) type Numbered = (SeriesId, Arc<SeriesSpec>);

/// Distinct series with distinct IDs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Table {
    /// In the order of insertion.
    series: Vec<Numbered>,
    by_id: Order,
    /// Sorted by name and labels.
    by_name: Order,
    /// Postings, built on first use. May lack the most recently added series.
    lookup: LazyPostings,
}

impl Table {
    /// A table that can only be compared until it is [`Table::sorted`].
    pub(crate) fn unsorted(series: Vec<Numbered>) -> Table {
        Table { series, ..Table::default() }
    }

    /// Builds the orders.
    pub(crate) fn sorted(self) -> Table {
        let order = |compare: fn(&Numbered, &Numbered) -> Ordering| {
            let mut all: Vec<(&Numbered, u32)> = self.series.iter().zip(0..).collect();
            all.sort_by(|(left, _), (right, _)| compare(left, right));
            Order::new(&all.into_iter().map(|(_, place)| place).collect::<Vec<_>>())
        };
        let by_id = order(|a, b| a.0.cmp(&b.0));
        let by_name = order(|a, b| compare(&a.1, &b.1));
        Table { by_id, by_name, ..self }
    }

    /// All series, by position.
    pub(crate) fn series(&self) -> &[Numbered] {
        &self.series
    }

    /// A series' ID, or else the point at which to insert it.
    pub(crate) fn search(&self, spec: &SeriesSpec) -> Result<SeriesId, Point> {
        let is_before = |place: &u32| self.at(*place).is_some_and(|(_, other)| compare(other, spec).is_lt());
        let point = self.by_name.partition_point(is_before);
        let next = self.by_name.since(point).next().and_then(|place| self.at(place));
        next.filter(|(_, other)| **other == *spec).map(|(id, _)| *id).ok_or(point)
    }

    /// Appends a series. `point` is from [`Table::search`].
    pub(crate) fn insert(&mut self, point: Point, series: Numbered) {
        let place = self.series.len() as u32;
        self.by_name.insert(point, place);
        self.by_id.insert(self.point_of(series.0), place);
        self.series.push(series);
    }

    /// A series' position.
    pub(crate) fn place(&self, id: SeriesId) -> Option<usize> {
        let is_at = |place: &u32| self.at(*place).is_some_and(|(other, _)| *other == id);
        // Until a series ends, its ID is its position.
        let place =
            Some(id.0).filter(is_at).or_else(|| self.by_id.since(self.point_of(id)).next().filter(is_at));
        place.map(|place| place as usize)
    }

    /// A copy with the series whose entry in `keeps` is true.
    pub(crate) fn only(&self, keeps: &[bool]) -> Table {
        let mut series = Vec::new();
        let mut moved = Vec::with_capacity(keeps.len());
        for (one, keeps) in self.series.iter().zip(keeps) {
            moved.push(keeps.then_some(series.len() as u32));
            if *keeps {
                series.push(one.clone());
            }
        }
        let by_id = self.by_id.moved(&moved);
        let by_name = self.by_name.moved(&moved);
        Table { series, by_id, by_name, lookup: self.lookup.moved(&moved) }
    }

    /// Visits the series with this metric name that may have the `exact` labels, until `visit` returns false. Returns
    /// whether it got to the end.
    pub(crate) fn each(
        &self,
        name: Option<&str>,
        exact: &[Exact<'_>],
        visit: &mut dyn FnMut(SeriesId, &SeriesSpec) -> bool,
    ) -> bool {
        let visit = |(id, spec): &Numbered| visit(*id, spec);
        let Some(name) = name else { return self.series.iter().all(visit) };
        let Some(lookup) = self.lookup(name, exact) else { return self.called(name).all(visit) };
        let mut places: Vec<u32> = lookup.find(exact).collect();
        // The lists of several values are concatenated.
        places.sort_unstable();
        places.dedup();
        self.known(&lookup, places.into_iter()).filter(|(_, spec)| *spec.metric.name == *name).all(visit)
    }

    /// Whether any series with this metric name matches. Stops at the first.
    pub(crate) fn any(&self, name: &str, exact: &[Exact<'_>], matches: &dyn Fn(&SeriesSpec) -> bool) -> bool {
        match self.lookup(name, exact) {
            Some(lookup) => {
                let mut found = self.known(&lookup, lookup.find(exact));
                found.any(|(_, spec)| *spec.metric.name == *name && matches(spec))
            }
            None => self.called(name).any(|(_, spec)| matches(spec)),
        }
    }

    /// Whether a label lookup can proceed without updating the postings.
    pub(crate) fn is_indexed(&self) -> bool {
        self.series.len() < SERIES_MIN || self.lookup.ready(self.series.len()).is_some()
    }

    /// All series with this metric name, in label order.
    fn called(&self, name: &str) -> impl Iterator<Item = &Numbered> {
        let is_before = |place: &u32| self.at(*place).is_some_and(|(_, spec)| *spec.metric.name < *name);
        let behind = self.by_name.since(self.by_name.partition_point(is_before));
        behind.filter_map(|place| self.at(place)).take_while(move |(_, spec)| *spec.metric.name == *name)
    }

    /// The postings, if they are worth using for these labels.
    fn lookup(&self, name: &str, exact: &[Exact<'_>]) -> Option<Arc<Lookup>> {
        let is_useful = !exact.is_empty()
            && self.series.len() >= SERIES_MIN
            && self.called(name).nth(SCANNED_MAX).is_some();
        is_useful.then(|| self.lookup.of(self.series.iter().map(|(_, spec)| &**spec)))
    }

    /// The series at `places`, followed by those added since the postings were built.
    fn known(&self, lookup: &Lookup, places: impl Iterator<Item = u32>) -> impl Iterator<Item = &Numbered> {
        let newer = (lookup.count..self.series.len()).map(|place| place as u32);
        places.chain(newer).filter_map(|place| self.at(place))
    }

    fn at(&self, place: u32) -> Option<&Numbered> {
        self.series.get(place as usize)
    }

    fn point_of(&self, id: SeriesId) -> Point {
        self.by_id.partition_point(|place| self.at(*place).is_some_and(|(other, _)| *other < id))
    }
}

/// Tables are equal if they map the same IDs to the same interned series.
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
        // IDs are nearly always consecutive, so they are not hashed.
        for (_, spec) in &self.series {
            state.write_usize(Arc::as_ptr(spec).addr());
        }
    }
}

/// By name, then by labels.
fn compare(left: &SeriesSpec, right: &SeriesSpec) -> Ordering {
    if std::ptr::eq(left, right) {
        return Ordering::Equal;
    }
    let one = &left.metric;
    let other = &right.metric;
    let names = one.name.cmp(&other.name).then_with(|| left.labels.cmp(&right.labels));
    names.then_with(|| (one.kind, one.form).cmp(&(other.kind, other.form)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_common::model::label::Labels;

    #[test]
    fn only_a_metric_with_many_series_builds_the_postings() {
        let numbered = |id: u32| {
            let name = if id == 7 { "rare" } else { "common" };
            let spec = crate::owner::series(name.into(), Labels::new([("pod", id.to_string())]).unwrap());
            (SeriesId(id), Arc::new(spec))
        };
        let table = Table::unsorted((0..5_000).map(numbered).collect()).sorted();
        for (name, expected) in
            [("absent", (false, false)), ("rare", (true, false)), ("common", (true, true))]
        {
            let is_found = table.any(name, &[("pod", vec!["7", "8"])], &|_| true);
            assert_eq!((is_found, table.is_indexed()), expected, "{name}");
        }
    }
}
