//! Vector matching for binary operators.
//!
//! Match groups are computed once for all steps. Which series of a group is present may change between steps. Two at
//! the same step are an error, with Prometheus' message.

use super::operator::{Natives, Operator, Outcome};
use super::{is_present, kind_of};
use crate::budget::Budget;
use crate::cell::is_absent;
use crate::error::Error;
use crate::evaluate::Evaluator;
use crate::grid::Grid;
use crate::labels::{LabelSet, NAME};
use crate::matrix::{Matrix, Series};
use promql_parser::parser::{BinModifier, BinaryExpr, LabelModifier, VectorMatchCardinality};
use std::collections::HashMap;
use std::ops::Range;

/// The labels by which a series is matched.
pub(crate) fn signature(labels: &LabelSet, binary: &BinaryExpr) -> LabelSet {
    match binary.modifier.as_ref().and_then(|modifier| modifier.matching.as_ref()) {
        Some(LabelModifier::Include(names)) => labels.keep(&names.labels),
        Some(LabelModifier::Exclude(names)) => labels.ignore(&names.labels),
        None => labels.ignore(&[]),
    }
}

/// The state of a join.
struct Join<'a, 'p> {
    binary: &'a BinaryExpr,
    natives: Natives<'a, 'p>,
    operator: Operator,
    /// The "one" side is on the left (`group_right`).
    is_swapped: bool,
    /// Labels copied from the "one" side; `None` for one-to-one matching.
    include: Option<&'a [String]>,
    /// The index of each result series, by labels.
    places: HashMap<(LabelSet, bool), usize>,
    result: Matrix,
    /// Sample types that the operator does not support.
    misfit: Option<(&'static str, &'static str)>,
}

/// The series on the "one" side that share a signature.
#[derive(Default)]
struct Counterparts<'a> {
    /// Each with its lifetime.
    series: Vec<(&'a Series, Range<usize>)>,
    /// The steps that are already matched. Only tracked for one-to-one matching.
    used: Vec<bool>,
}

impl Evaluator<'_, '_> {
    /// Evaluates an operator between two vectors.
    pub(super) fn join(
        &mut self,
        binary: &BinaryExpr,
        operator: Operator,
        left: Matrix,
        right: Matrix,
        grid: Grid,
    ) -> Result<Matrix, Error> {
        let card = binary.modifier.as_ref().map(|modifier: &BinModifier| &modifier.card);
        let (is_swapped, include) = match card {
            Some(VectorMatchCardinality::ManyToOne(labels)) => (false, Some(labels.labels.as_slice())),
            Some(VectorMatchCardinality::OneToMany(labels)) => (true, Some(labels.labels.as_slice())),
            _ => (false, None),
        };

        if binary.modifier.as_ref().is_some_and(|modifier| modifier.fill_values != Default::default()) {
            return Err(Error::Unsupported("fill".to_owned()));
        }

        let (many, one) = if is_swapped { (right, left) } else { (left, right) };
        let mut groups: HashMap<LabelSet, Counterparts<'_>> = HashMap::with_capacity(one.len());
        for series in &one {
            groups
                .entry(signature(&series.labels, binary))
                .or_default()
                .series
                .push((series, lifetime(series)));
        }

        check_unique(&groups, &many, grid, is_swapped)?;
        let places = HashMap::with_capacity(many.len());
        let result = Vec::with_capacity(many.len());
        let natives = Natives::new(&mut self.pool);
        let mut join = Join { binary, natives, operator, is_swapped, include, places, result, misfit: None };

        // Each input is freed at once, so that the next result reuses its memory.
        for series in many {
            self.budget.check()?;
            if let Some(counterparts) = groups.get_mut(&signature(&series.labels, binary)) {
                join.add(&series, counterparts, self.budget)?;
                self.budget.take(join.natives.pool.take_bytes())?;
            }
        }

        let Join { mut result, misfit, natives: Natives { joined, is_incompatible, .. }, .. } = join;
        if let Some((left, right)) = misfit {
            self.misfit(binary, left, right);
        }

        self.annotate_joined(binary, joined, is_incompatible);
        result.retain(Series::has_values);
        Ok(result)
    }
}

/// The steps from a series' first value to its last.
fn lifetime(series: &Series) -> Range<usize> {
    let end = series.values.iter().rposition(|value| !is_absent(*value)).map_or(0, |last| last + 1);
    series.values[..end].iter().position(|value| !is_absent(*value)).unwrap_or(end)..end
}

/// Fails if a match group has two series at a step where the "many" side has any sample.
fn check_unique(
    groups: &HashMap<LabelSet, Counterparts<'_>>,
    many: &Matrix,
    grid: Grid,
    is_swapped: bool,
) -> Result<(), Error> {
    for (signature, group) in groups.iter().filter(|(_, group)| group.series.len() > 1) {
        for step in 0..grid.count {
            let mut present = group.series.iter().map(|it| it.0).filter(|series| is_present(series.at(step)));
            if let (Some(first), Some(second)) = (present.next(), present.next())
                && many.iter().any(|series| is_present(series.at(step)))
            {
                let side = if is_swapped { "left" } else { "right" };
                return Error::data(format!(
                    "found duplicate series for the match group {signature} on the {side} hand-side of the \
                     operation: [{}, {}];many-to-many matching not allowed: matching labels must be unique on \
                     one side",
                    first.labels, second.labels
                ));
            }
        }
    }
    Ok(())
}

impl Join<'_, '_> {
    fn add(
        &mut self,
        series: &Series,
        counterparts: &mut Counterparts<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<(), Error> {
        let steps = series.values.len();
        let Counterparts { series: others, used } = counterparts;
        if self.include.is_none() && used.is_empty() {
            used.resize(steps, false);
        }

        for (other, lifetime) in others.iter() {
            budget.check()?;
            let mut place = None;
            for step in lifetime.clone() {
                let own = series.at(step);
                let one = other.at(step);
                let (left, right) = if self.is_swapped { (one, own) } else { (own, one) };
                let outcome = self.operator.apply(left, right, &mut self.natives);
                if outcome == Outcome::Misfit {
                    self.misfit = Some((kind_of(left), kind_of(right)));
                }

                let is_once = self.include.is_none() && is_present(own) && is_present(one);
                if is_once
                    && let Some(used) = used.get_mut(step)
                    && std::mem::replace(used, true)
                {
                    return Error::data(
                        "multiple matches for labels: many-to-one matching must be explicit (group_left/group_right)",
                    );
                }

                if !matches!(outcome, Outcome::Nothing | Outcome::Misfit) {
                    let place = match place {
                        Some(place) => place,
                        None => *place.insert(self.place(series, other, budget)?),
                    };
                    self.put(place, step, outcome.value(left))?;
                }
            }
        }
        Ok(())
    }

    fn put(&mut self, place: usize, step: usize, value: f64) -> Result<(), Error> {
        let Some(own) = self.result.get_mut(place).and_then(|series| series.values.get_mut(step)) else {
            return Ok(());
        };
        if is_present(*own) && self.include.is_some() {
            return Error::data("multiple matches for labels: grouping labels must ensure unique matches");
        }
        *own = value;
        Ok(())
    }

    /// The index of the result series for a pair. Matches that alternate over time can produce more series than either
    /// side has, so each is charged before allocation.
    fn place(&mut self, series: &Series, other: &Series, budget: &mut Budget<'_>) -> Result<usize, Error> {
        let labels = self.labels(&series.labels, &other.labels);
        // A `bool` comparison drops the name at the end of the query. Arithmetic has already removed it.
        let drops_name = matches!(self.operator, Operator::Test(_)) || series.drops_name;
        let next = self.result.len();
        let place = *self.places.entry((labels.clone(), drops_name)).or_insert(next);
        if place == next {
            budget.grow(next, series.values.len(), labels.bytes())?;
            self.result.push(Series::empty(labels, drops_name, series.values.len()));
        }
        Ok(place)
    }

    fn labels(&self, many: &LabelSet, one: &LabelSet) -> LabelSet {
        let is_arithmetic = matches!(self.operator, Operator::Arithmetic(..));
        let mut labels = if is_arithmetic { many.without(NAME) } else { many.clone() };
        let Some(include) = self.include else {
            return match self.binary.modifier.as_ref().and_then(|modifier| modifier.matching.as_ref()) {
                Some(LabelModifier::Include(names)) => labels.keep(&names.labels),
                Some(LabelModifier::Exclude(names)) => {
                    for name in &names.labels {
                        labels.set(name, "");
                    }
                    labels
                }
                None => labels,
            };
        };

        for name in include {
            labels.set(name, one.get(name));
        }
        labels
    }
}
