//! Function dispatch, and the simple functions.

mod absent;
mod relabel;
mod sort;

use crate::cell::{self, ABSENT, is_absent, is_float};
use crate::error::Error;
use crate::evaluate::{Evaluator, NO_SCALAR, on_step};
use crate::grid::Grid;
use crate::labels::LabelSet;
use crate::matrix::{Matrix, Series, Value};
use crate::number;
use crate::parse::bare;
use crate::select::time_of;
use promql_parser::parser::{Call, Expr};

impl Evaluator<'_, '_> {
    /// Evaluates a function call.
    pub(super) fn call(&mut self, expr: &Expr, call: &Call, grid: Grid) -> Result<Value, Error> {
        let args: Vec<&Expr> = call.args.args.iter().map(|arg| &**arg).collect();
        if let Some(function) = with_scalars(call.func.name) {
            return self.map_with_scalars(function, &args, grid).map(Value::Vector);
        }

        let vector = match (call.func.name, args.as_slice()) {
            ("scalar", [arg]) => return self.scalar(arg, grid).map(Value::Scalar),
            ("max_of" | "min_of", _) => return self.extreme_of(call.func.name, &args, grid),
            (name, []) if number::date(name).is_none() => {
                return self.constant(name, grid).map(Value::Scalar);
            }
            ("vector", [arg]) => vec![series_of(self.eval_scalar(arg, grid)?)],
            ("timestamp", [arg]) => self.timestamp(arg, grid)?,
            ("absent", [arg]) => self.absent(arg, grid)?,
            ("absent_over_time", [arg]) => self.absent_over_time(arg, grid)?,
            ("label_replace" | "label_join", _) => self.relabel(call.func.name, &args, grid)?,
            (name, _) if name.starts_with("sort") => self.sort(expr, name, &args, grid)?,
            (name, _) if name.starts_with("histogram_") => self.histogram(expr, name, &args, grid)?,
            (name, []) => {
                let times = grid.times().map(|at_ms| at_ms as f64 / 1000.0).collect();
                self.map_numbers(name, vec![series_of(times)])?
            }
            (name, [arg]) if number::function(name).is_some() => {
                let matrix = self.eval_vector(arg, grid)?;
                self.map_numbers(name, matrix)?
            }
            (name, _) => self.range_function(expr, name, &args, grid)?,
        };

        Ok(Value::Vector(vector))
    }

    fn map_numbers(&mut self, name: &str, matrix: Matrix) -> Result<Matrix, Error> {
        let Some(function) = number::function(name) else {
            return Err(Error::Unsupported(format!("function {name}")));
        };
        Ok(number::map(matrix, |_, value| function(value)))
    }

    fn constant(&self, name: &str, grid: Grid) -> Result<Vec<f64>, Error> {
        let whole = self.whole();
        let step_ms = if self.is_instant() { 0 } else { whole.step_ms };
        let value = match name {
            "time" => return Ok(grid.times().map(|at_ms| at_ms as f64 / 1000.0).collect()),
            "pi" => std::f64::consts::PI,
            "start" => whole.start_ms as f64 / 1000.0,
            "end" => whole.end_ms() as f64 / 1000.0,
            "range" => (whole.end_ms() - whole.start_ms) as f64 / 1000.0,
            "step" => step_ms as f64 / 1000.0,
            _ => return Err(Error::Unsupported(format!("function {name}"))),
        };
        Ok(vec![value; grid.count])
    }

    fn extreme_of(&mut self, name: &str, args: &[&Expr], grid: Grid) -> Result<Value, Error> {
        let [first, rest @ ..] = args else { return Error::data("missing argument") };
        let mut result = self.eval_scalar(first, grid)?;
        for arg in rest {
            let values = self.eval_scalar(arg, grid)?;
            for (own, value) in result.iter_mut().zip(values) {
                *own = if name == "max_of" { larger(*own, value) } else { smaller(*own, value) };
            }
        }
        Ok(Value::Scalar(result))
    }

    /// `scalar`: the value of the only float series at each step, or else NaN.
    fn scalar(&mut self, arg: &Expr, grid: Grid) -> Result<Vec<f64>, Error> {
        let matrix = self.eval_vector(arg, grid)?;
        let mut values = vec![ABSENT; grid.count];
        for series in &matrix {
            for (own, value) in values.iter_mut().zip(&series.values).filter(|(_, value)| is_float(**value)) {
                *own = if is_absent(*own) { *value } else { NO_SCALAR };
            }
        }
        for value in values.iter_mut().filter(|value| is_absent(**value)) {
            *value = NO_SCALAR;
        }
        Ok(values)
    }

    /// `timestamp`: sample times for a selector, step times for any other expression.
    fn timestamp(&mut self, arg: &Expr, grid: Grid) -> Result<Matrix, Error> {
        if let Expr::VectorSelector(selector) = bare(arg) {
            let matrix = self.vector(selector, grid, time_of)?;
            return Ok(number::map(matrix, |_, value| value));
        }

        let mut matrix = self.eval_vector(arg, grid)?;
        for series in &mut matrix {
            series.drops_name = true;
            for (value, at_ms) in
                series.values.iter_mut().zip(grid.times()).filter(|(value, _)| !is_absent(**value))
            {
                *value = at_ms as f64 / 1000.0;
            }
        }
        Ok(matrix)
    }

    fn map_with_scalars(
        &mut self,
        function: WithScalars,
        args: &[&Expr],
        grid: Grid,
    ) -> Result<Matrix, Error> {
        let [arg, scalars @ ..] = args else { return Error::data("missing argument") };
        let mut matrix = self.eval_vector(arg, grid)?;
        let scalars: Vec<Vec<f64>> =
            scalars.iter().map(|it| self.eval_scalar(it, grid)).collect::<Result<_, _>>()?;
        for series in &mut matrix {
            series.drops_name = true;
            for (step, value) in series.values.iter_mut().enumerate() {
                *value = if is_float(*value) { function(*value, scalars_at(&scalars, step)) } else { ABSENT };
            }
        }
        Ok(matrix)
    }
}

/// A function of a float and up to two scalars. Its result may be absent.
pub(crate) type WithScalars = fn(f64, [f64; 2]) -> f64;

/// Such a function by its name in PromQL.
pub(crate) fn with_scalars(name: &str) -> Option<WithScalars> {
    let function: WithScalars = match name {
        "clamp_min" => |value, [min, _]| larger(min, value),
        "clamp_max" => |value, [max, _]| smaller(max, value),
        "clamp" => |value, [min, max]| if min > max { ABSENT } else { larger(min, smaller(max, value)) },
        "round" => |value, [nearest, _]| cell::number(number::round(value, nearest)),
        _ => return None,
    };
    Some(function)
}

/// The scalar arguments at a step. Only that of `round` is optional, and its default is 1.
pub(crate) fn scalars_at(scalars: &[Vec<f64>], step: usize) -> [f64; 2] {
    std::array::from_fn(|at| scalars.get(at).map_or(1.0, |values| on_step(values, step)))
}

/// The larger of two numbers. NaN if either is NaN, unless the other is +Inf.
fn larger(left: f64, right: f64) -> f64 {
    let known = left.max(right);
    if known != f64::INFINITY && (left.is_nan() || right.is_nan()) { f64::NAN } else { known }
}

/// The smaller of two numbers. NaN if either is NaN, unless the other is -Inf.
fn smaller(left: f64, right: f64) -> f64 {
    let known = left.min(right);
    if known != f64::NEG_INFINITY && (left.is_nan() || right.is_nan()) { f64::NAN } else { known }
}

/// A series without labels.
fn series_of(values: Vec<f64>) -> Series {
    let values = values.into_iter().map(cell::number).collect();
    Series { labels: LabelSet::default(), drops_name: false, values }
}
