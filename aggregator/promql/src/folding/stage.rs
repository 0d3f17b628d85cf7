//! Recognises the expressions that treat each series of one selector on its own, and turns them into stages.

use crate::binary::Operator;
use crate::cell::{is_absent, number};
use crate::error::Error;
use crate::evaluate::Evaluator;
use crate::functions::{scalars_at, with_scalars};
use crate::grid::Grid;
use crate::narrowing::Narrowing;
use crate::parse::{bare, children};
use crate::range;
use crate::reduction::{Kind, Reduction};
use crate::select::{View, ms_of, time_of, value_of};
use crate::source::Sample;
use promql_parser::parser::value::ValueType;
use promql_parser::parser::{Expr, VectorSelector};

/// Each thread holds a subquery's values for one series, outside the budget.
const SUBQUERY_STEPS_MAX: usize = 100_000;
/// With a longer step, a source does better to read the windows of a subquery one by one.
const SUBQUERY_STEP_MS_MAX: i64 = 3_600_000;

/// A selector and what is done to each of its series.
pub(super) struct Pipeline<'q> {
    pub selector: &'q VectorSelector,
    /// The selector's stage, then one for each subquery around it.
    pub stages: Vec<Stage<'q>>,
    pub drops_name: bool,
}

/// A reduction, followed by elementwise operations.
pub(super) struct Stage<'q> {
    pub operation: Operation<'q>,
    pub view: View,
    pub grid: Grid,
    pub back_ms: i64,
    pub maps: Vec<Map>,
    pub narrowing: Narrowing,
}

pub(super) enum Operation<'q> {
    Latest(fn(Sample) -> f64),
    /// A call, its function's name, and its parameters at each step.
    Function(&'q Expr, &'q str, Vec<Vec<f64>>),
}

/// Changes the values that start at a step.
type Map = Box<dyn Fn(usize, &mut [f64]) + Sync>;

impl Stage<'_> {
    pub(super) fn reduction(&self) -> Reduction<'_> {
        let kind = match &self.operation {
            Operation::Latest(take) => Kind::Latest(*take),
            Operation::Function(_, name, parameters) => Kind::Function(name, parameters),
        };
        Reduction {
            kind,
            view: self.view,
            grid: self.grid,
            back_ms: self.back_ms,
            narrowing: &self.narrowing,
        }
    }
}

impl Evaluator<'_, '_> {
    /// The pipeline of an expression, if it has one. Reads no series.
    pub(super) fn pipeline<'q>(&mut self, expr: &'q Expr, grid: Grid) -> Result<Option<Pipeline<'q>>, Error> {
        let expr = bare(expr);
        let name = match expr {
            Expr::VectorSelector(one) => {
                return Ok(self.leaf(one, Operation::Latest(value_of), self.lookback_ms(), grid));
            }
            Expr::Call(call) => call.func.name,
            Expr::Unary(_) | Expr::Binary(_) => "",
            _ => return Ok(None),
        };

        let (constants, inputs): (Vec<&Expr>, Vec<&Expr>) =
            children(expr).into_iter().partition(|it| is_constant(it));
        let [input] = inputs[..] else { return Ok(None) };
        let scalars = constants.iter().map(|it| self.eval_scalar(it, grid)).collect::<Result<Vec<_>, _>>()?;
        let (pipeline, drops_name) = if let Some(drops_name) = range::drops_name(name) {
            (self.windowed(input, Operation::Function(expr, name, scalars), grid)?, drops_name)
        } else if let ("timestamp", Expr::VectorSelector(one)) = (name, bare(input)) {
            (self.leaf(one, Operation::Latest(time_of), self.lookback_ms(), grid), true)
        } else {
            let Some((map, drops_name)) = self.elementwise(expr, scalars) else { return Ok(None) };
            let mut pipeline = self.pipeline(input, grid)?;
            if let Some(stage) = pipeline.as_mut().and_then(|it| it.stages.last_mut()) {
                stage.maps.push(map);
            }
            (pipeline, drops_name)
        };

        Ok(pipeline.map(|inner| Pipeline { drops_name: inner.drops_name || drops_name, ..inner }))
    }

    fn leaf<'q>(
        &self,
        selector: &'q VectorSelector,
        operation: Operation<'q>,
        back_ms: i64,
        grid: Grid,
    ) -> Option<Pipeline<'q>> {
        let view = View::new(selector.at.as_ref(), selector.offset.as_ref(), self.whole());
        let narrowing = self.narrowing(selector);
        let stages = vec![Stage { operation, view, grid, back_ms, maps: Vec::new(), narrowing }];
        (grid.count > 0 && view.ends(grid).count == grid.count).then_some(Pipeline {
            selector,
            stages,
            drops_name: false,
        })
    }

    /// The pipeline of a range function.
    fn windowed<'q>(
        &mut self,
        range: &'q Expr,
        operation: Operation<'q>,
        grid: Grid,
    ) -> Result<Option<Pipeline<'q>>, Error> {
        let subquery = match bare(range) {
            Expr::MatrixSelector(one) => return Ok(self.leaf(&one.vs, operation, ms_of(one.range), grid)),
            Expr::Subquery(subquery) if subquery.at.is_none() => subquery,
            _ => return Ok(None),
        };
        let (view, inner) = self.subquery_steps(subquery, grid)?;
        if !(2..=SUBQUERY_STEPS_MAX).contains(&inner.count) || inner.step_ms > SUBQUERY_STEP_MS_MAX {
            return Ok(None);
        }

        let Some(mut pipeline) = self.pipeline(&subquery.expr, inner)? else { return Ok(None) };
        pipeline.stages.push(Stage {
            operation,
            view,
            grid,
            back_ms: ms_of(subquery.range),
            maps: Vec::new(),
            narrowing: Narrowing::default(),
        });
        Ok(Some(pipeline))
    }

    /// What an operator or function does to each value, given its scalar arguments, and whether it drops the name.
    fn elementwise(&self, expr: &Expr, scalars: Vec<Vec<f64>>) -> Option<(Map, bool)> {
        let name = match expr {
            Expr::Unary(_) => return Some((map(|_, value| number(-value)), true)),
            Expr::Binary(binary) if !self.query.has_logql_division => {
                let operator = Operator::of(binary.op.id(), binary.return_bool())?;
                let is_swapped = is_constant(&binary.lhs);
                let apply =
                    map(move |step, value| operator.beside(value, scalars_at(&scalars, step)[0], is_swapped));
                return Some((apply, operator.drops_name()));
            }
            Expr::Call(call) => call.func.name,
            _ => return None,
        };

        if let Some(function) = with_scalars(name) {
            return Some((map(move |step, value| function(value, scalars_at(&scalars, step))), true));
        }

        let function = crate::number::function(name)?;
        Some((map(move |_, value| number(function(value))), true))
    }
}

/// Applies a function of the step and the value wherever there is a value.
fn map(function: impl Fn(usize, f64) -> f64 + Sync + 'static) -> Map {
    Box::new(move |first, values| {
        for (step, value) in (first..).zip(values).filter(|(_, value)| !is_absent(**value)) {
            *value = function(step, *value);
        }
    })
}

/// Whether it is a scalar that depends on no series.
fn is_constant(expr: &Expr) -> bool {
    expr.value_type() == ValueType::Scalar && children(expr).into_iter().all(is_constant)
}
