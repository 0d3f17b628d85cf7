//! Aggregation operators. Series are grouped by labels once, and each group yields one value per step.

pub(crate) mod accumulator;
mod count;
mod fold;
mod info_join;
mod native;
mod topk;

use crate::cell::{ABSENT, is_absent, is_float, is_histogram};
use crate::error::Error;
use crate::evaluate::{Evaluator, on_step};
use crate::grid::Grid;
use crate::labels::{LabelSet, NAME};
use crate::matrix::{Matrix, Series};
use crate::parse::bare;
use crate::statistic;
use fold::{Count, Deviation, Fold, Group as Any, Max, Mean, Min, Total, Variance};
use promql_parser::parser::token::{
    T_AVG, T_BOTTOMK, T_COUNT, T_COUNT_VALUES, T_GROUP, T_LIMIT_RATIO, T_LIMITK, T_MAX, T_MIN, T_QUANTILE,
    T_STDDEV, T_STDVAR, T_SUM, T_TOPK,
};
use promql_parser::parser::{AggregateExpr, Expr, LabelModifier};
use std::collections::HashMap;

/// Series that are aggregated into one.
struct Group {
    labels: LabelSet,
    drops_name: bool,
    /// Indexes into the matrix.
    members: Vec<usize>,
}

/// How an aggregation treats native histograms.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mix {
    Counted,
    Ignored,
    Refused,
}

impl Evaluator<'_, '_> {
    /// Evaluates an aggregation.
    pub(super) fn aggregate(
        &mut self,
        expr: &Expr,
        aggregate: &AggregateExpr,
        grid: Grid,
    ) -> Result<Matrix, Error> {
        if let Some(matrix) = self.folded(&aggregate.expr, Some(aggregate), grid)? {
            return Ok(matrix);
        }

        let matrix = self.input_of(aggregate, grid)?;
        let groups = group(&matrix, aggregate.modifier.as_ref());
        self.budget.make(groups.len(), grid.count)?;

        let op = aggregate.op.id();
        let parameter = |own: &mut Self| match aggregate.param.as_deref() {
            Some(param) => own.eval_scalar(param, grid),
            None => Error::data("missing aggregation parameter"),
        };
        match op {
            T_COUNT_VALUES => self.count_values(aggregate, &matrix, &groups),
            T_TOPK | T_BOTTOMK | T_LIMITK | T_LIMIT_RATIO => {
                let parameter = parameter(self)?;
                self.choose(expr, op, &parameter, matrix, &groups)
            }
            T_QUANTILE => {
                let parameter = parameter(self)?;
                if !matrix.is_empty() {
                    self.doubt_quantiles(expr, &parameter);
                }
                self.each_group(expr, &matrix, groups, Mix::Ignored, "quantile", |members| {
                    quantiles(members, &parameter, grid)
                })
            }
            _ => self.fold(expr, op, &matrix, groups, grid),
        }
    }

    fn fold(
        &mut self,
        expr: &Expr,
        op: u16,
        matrix: &Matrix,
        groups: Vec<Group>,
        grid: Grid,
    ) -> Result<Matrix, Error> {
        let steps = grid.count;
        match op {
            T_SUM => self.each_group(expr, matrix, groups, Mix::Refused, "sum", |m| fold::<Total>(m, steps)),
            T_AVG => self.each_group(expr, matrix, groups, Mix::Refused, "avg", |m| fold::<Mean>(m, steps)),
            T_MIN => self.each_group(expr, matrix, groups, Mix::Ignored, "min", |m| fold::<Min>(m, steps)),
            T_MAX => self.each_group(expr, matrix, groups, Mix::Ignored, "max", |m| fold::<Max>(m, steps)),
            T_COUNT => {
                self.each_group(expr, matrix, groups, Mix::Counted, "count", |m| fold::<Count>(m, steps))
            }
            T_GROUP => {
                self.each_group(expr, matrix, groups, Mix::Counted, "group", |m| fold::<Any>(m, steps))
            }
            T_STDDEV => {
                self.each_group(expr, matrix, groups, Mix::Ignored, "stddev", |m| fold::<Deviation>(m, steps))
            }
            T_STDVAR => {
                self.each_group(expr, matrix, groups, Mix::Ignored, "stdvar", |m| fold::<Variance>(m, steps))
            }
            _ => Err(Error::Unsupported("this aggregation".to_owned())),
        }
    }

    /// Computes one series per group from its members.
    fn each_group(
        &mut self,
        expr: &Expr,
        matrix: &Matrix,
        mut groups: Vec<Group>,
        mix: Mix,
        name: &str,
        function: impl Fn(&[&Series]) -> Vec<f64>,
    ) -> Result<Matrix, Error> {
        // The order breaks ties in `topk`, so it must be that of folded groups, and the same for any range of steps.
        if !matches!(expr, Expr::Aggregate(it) if is_sorted(&it.expr)) {
            groups.sort_by(|left, right| left.labels.cmp(&right.labels));
        }

        let mut result = Vec::with_capacity(groups.len());
        for group in groups {
            self.budget.check()?;
            let members: Vec<&Series> = group.members.iter().filter_map(|at| matrix.get(*at)).collect();
            let mut values = function(&members);
            if mix != Mix::Counted && members.iter().any(|series| has_histograms(series)) {
                self.doubt_mix(expr, &members, mix, name, &mut values);
            }
            for value in values.iter_mut().filter(|value| is_float(**value)) {
                *value = crate::cell::number(*value);
            }
            result.push(Series { labels: group.labels, drops_name: group.drops_name, values });
            self.pay()?;
        }
        Ok(result)
    }

    fn doubt_mix(&mut self, expr: &Expr, members: &[&Series], mix: Mix, name: &str, values: &mut [f64]) {
        let arguments = usize::from(name == "quantile");
        let place = self.query.spans().argument(expr, arguments).to_owned();
        for (step, value) in values.iter_mut().enumerate() {
            if !members.iter().any(|series| is_histogram(series.at(step))) {
                continue;
            }
            if mix == Mix::Ignored {
                self.ignored(name, &place);
            } else if is_absent(*value) {
                *value = self.add_up(members, step, name == "avg", &place);
            } else {
                self.notes.warn("encountered a mix of histograms and floats for aggregation", &place);
                *value = ABSENT;
            }
        }
    }

    /// Adds an annotation that an aggregation ignored native histograms.
    fn ignored(&mut self, name: &str, place: &str) {
        self.notes.inform(format!("ignored histogram in {name} aggregation"), place);
    }
}

/// Whether an expression asks for an order of its series.
fn is_sorted(expr: &Expr) -> bool {
    match bare(expr) {
        Expr::Call(call) => call.func.name.starts_with("sort"),
        Expr::Aggregate(aggregate) => matches!(aggregate.op.id(), T_TOPK | T_BOTTOMK),
        _ => false,
    }
}

fn has_histograms(series: &Series) -> bool {
    series.values.iter().any(|value| is_histogram(*value))
}

fn fold<F: Fold>(members: &[&Series], steps: usize) -> Vec<f64> {
    let mut states: Vec<Option<F>> = vec![None; steps];
    for series in members {
        for (state, value) in states.iter_mut().zip(&series.values) {
            if is_float(*value) || F::COUNTS_HISTOGRAMS && is_histogram(*value) {
                match state {
                    Some(state) => state.push(*value),
                    None => *state = Some(F::first(*value)),
                }
            }
        }
    }
    states.into_iter().map(|state| state.map_or(ABSENT, |state| state.value())).collect()
}

fn quantiles(members: &[&Series], parameter: &[f64], grid: Grid) -> Vec<f64> {
    let mut floats = Vec::with_capacity(members.len());
    let mut values = vec![ABSENT; grid.count];
    each_step(members, grid.count, |step, present| {
        floats.clear();
        floats.extend(present.iter().map(|(_, value)| *value).filter(|value| is_float(*value)));
        if !floats.is_empty() {
            values[step] = statistic::quantile(on_step(parameter, step), &mut floats);
        }
    });
    values
}

/// Visits each step with the position and value of the members that have one. Reads a cache line of each at a time.
fn each_step(members: &[&Series], steps: usize, mut visit: impl FnMut(usize, &mut Vec<(usize, f64)>)) {
    let mut columns: [Vec<(usize, f64)>; 8] = Default::default();
    for first in (0..steps).step_by(columns.len()) {
        columns.iter_mut().for_each(Vec::clear);
        for (at, series) in members.iter().enumerate() {
            for (column, value) in columns.iter_mut().zip(series.values.get(first..).unwrap_or_default()) {
                if !is_absent(*value) {
                    column.push((at, *value));
                }
            }
        }
        for (step, column) in (first..steps).zip(&mut columns) {
            visit(step, column);
        }
    }
}

/// Whether a label is part of the grouping key.
pub(crate) fn is_kept(name: &str, modifier: Option<&LabelModifier>) -> bool {
    match modifier {
        Some(LabelModifier::Include(names)) => names.labels.iter().any(|own| *own == *name),
        Some(LabelModifier::Exclude(names)) => name != NAME && !names.labels.iter().any(|own| *own == *name),
        None => false,
    }
}

/// Groups series. Allocates labels once per group, not per series.
fn group(matrix: &Matrix, modifier: Option<&LabelModifier>) -> Vec<Group> {
    let mut places: HashMap<Vec<(&str, &str)>, usize> = HashMap::new();
    let mut groups: Vec<Group> = Vec::new();
    let mut own = Vec::new();
    let mut before = Vec::new();
    let mut place = 0;
    for (at, series) in matrix.iter().enumerate() {
        std::mem::swap(&mut own, &mut before);
        own.clear();
        own.extend(series.labels.iter().filter(|(name, _)| is_kept(name, modifier)));

        // Series are sorted by labels, so most belong to the same group as their predecessor.
        if at == 0 || own != before {
            place = places.get(&own).copied().unwrap_or(groups.len());
        }

        if place == groups.len() {
            places.insert(own.clone(), place);
            groups.push(Group {
                labels: LabelSet::of_sorted(own.iter().copied()),
                drops_name: false,
                members: Vec::new(),
            });
        }

        if let Some(group) = groups.get_mut(place) {
            group.members.push(at);
            group.drops_name |= series.drops_name && own.iter().any(|(name, _)| *name == NAME);
        }
    }
    groups
}
