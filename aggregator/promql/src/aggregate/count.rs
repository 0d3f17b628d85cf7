//! `count_values`: how many series have each value.

use super::Group;
use crate::budget::Budget;
use crate::cell::is_absent;
use crate::error::Error;
use crate::evaluate::Evaluator;
use crate::labels::LabelSet;
use crate::matrix::{Matrix, Series};
use crate::number::text_of;
use crate::parse::bare;
use promql_parser::parser::{AggregateExpr, Expr};
use std::collections::HashMap;

/// The output series and the index of each.
#[derive(Default)]
struct Counts {
    places: HashMap<LabelSet, usize>,
    series: Matrix,
}

impl Evaluator<'_, '_> {
    /// Returns one series per distinct value and group, with the value in a label.
    pub(super) fn count_values(
        &mut self,
        aggregate: &AggregateExpr,
        matrix: &Matrix,
        groups: &[Group],
    ) -> Result<Matrix, Error> {
        let label = match aggregate.param.as_deref().map(bare) {
            Some(Expr::StringLiteral(literal)) => literal.val.as_str(),
            _ => return Error::data("count_values expects a label name"),
        };
        if label.is_empty() {
            return Error::data(format!("invalid label name {label:?}"));
        }

        let mut counts = Counts::default();
        for group in groups {
            for series in group.members.iter().filter_map(|at| matrix.get(*at)) {
                self.count(series, group, label, &mut counts)?;
            }
        }
        Ok(counts.series)
    }

    fn count(
        &mut self,
        series: &Series,
        group: &Group,
        label: &str,
        counts: &mut Counts,
    ) -> Result<(), Error> {
        let mut last: Option<(u64, usize)> = None;
        for (step, value) in series.values.iter().enumerate().filter(|(_, value)| !is_absent(**value)) {
            let place = match last.filter(|(bits, _)| *bits == value.to_bits()) {
                Some((_, place)) => place,
                None => {
                    let mut labels = group.labels.clone();
                    labels.set(
                        label,
                        &self.pool.get(*value).map_or_else(|| text_of(*value), |own| own.to_string()),
                    );
                    counts.place(labels, group.drops_name, series.values.len(), self.budget)?
                }
            };
            last = Some((value.to_bits(), place));

            if let Some(own) = counts.series.get_mut(place).and_then(|series| series.values.get_mut(step)) {
                *own = if is_absent(*own) { 1.0 } else { *own + 1.0 };
            }
        }
        Ok(())
    }
}

impl Counts {
    /// The index of an output series. Any sample can create a full-length series, so each is charged before allocation.
    fn place(
        &mut self,
        labels: LabelSet,
        drops_name: bool,
        steps: usize,
        budget: &mut Budget<'_>,
    ) -> Result<usize, Error> {
        budget.check()?;
        if let Some(place) = self.places.get(&labels) {
            return Ok(*place);
        }
        let place = self.series.len();
        budget.grow(place, steps, labels.bytes())?;
        self.places.insert(labels.clone(), place);
        self.series.push(Series::empty(labels, drops_name, steps));
        Ok(place)
    }
}
