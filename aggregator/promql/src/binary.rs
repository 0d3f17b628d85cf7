//! Binary operators: dispatch and scalar operands. Vector-vector operations are in `join` and `set`.

mod join;
mod operands;
mod operator;
mod set;

use crate::cell::{is_float, is_histogram, map, number};
use crate::error::Error;
use crate::evaluate::{Evaluator, on_step};
use crate::grid::Grid;
use crate::matrix::{Matrix, Value};
use crate::native::Joined;
pub(crate) use operator::Operator;
use operator::{Natives, Outcome};
use promql_parser::parser::token::T_SUB;
use promql_parser::parser::{BinaryExpr, Expr};

impl Evaluator<'_, '_> {
    /// Applies the operator to its evaluated operands.
    pub(super) fn operate(
        &mut self,
        binary: &BinaryExpr,
        left: Value,
        right: Value,
        grid: Grid,
    ) -> Result<Value, Error> {
        if binary.op.is_set_operator() {
            return match (left, right) {
                (Value::Vector(left), Value::Vector(right)) => {
                    self.combine(binary, left, right, grid).map(Value::Vector)
                }
                _ => Error::data("set operators require instant vectors"),
            };
        }

        let Some(operator) = Operator::of(binary.op.id(), binary.return_bool()) else {
            return Err(Error::Unsupported(format!("operator {}", binary.op)));
        };

        let operator = if self.query.has_logql_division { operator.in_logql() } else { operator };
        match (left, right) {
            (Value::Scalar(left), Value::Scalar(right)) => {
                let pairs = left.iter().zip(&right);
                Ok(Value::Scalar(pairs.map(|(left, right)| operator.scalar(*left, *right)).collect()))
            }
            (Value::Vector(left), Value::Vector(right)) => {
                self.join(binary, operator, left, right, grid).map(Value::Vector)
            }
            (Value::Vector(vector), Value::Scalar(scalar)) => {
                self.with_scalar(binary, operator, vector, &scalar, false).map(Value::Vector)
            }
            (Value::Scalar(scalar), Value::Vector(vector)) => {
                self.with_scalar(binary, operator, vector, &scalar, true).map(Value::Vector)
            }
            _ => Error::data("operands must be scalars or instant vectors"),
        }
    }

    /// Evaluates unary minus.
    pub(super) fn negate(&mut self, value: Value) -> Result<Value, Error> {
        let mut matrix = match value {
            Value::Vector(matrix) => matrix,
            Value::Scalar(values) => {
                return Ok(Value::Scalar(
                    values.into_iter().map(|value| map(value, |value| -value)).collect(),
                ));
            }
            Value::Text(_) => return Error::data("cannot negate a string"),
        };

        for series in &mut matrix {
            series.drops_name = true;
            for value in &mut series.values {
                match () {
                    () if is_float(*value) => *value = number(-*value),
                    () if is_histogram(*value) => *value = self.pool.map(*value, |own| own.scale(-1.0)),
                    () => {}
                }
            }
            self.pay()?;
        }

        Ok(Value::Vector(matrix))
    }

    fn with_scalar(
        &mut self,
        binary: &BinaryExpr,
        operator: Operator,
        mut vector: Matrix,
        scalar: &[f64],
        is_swapped: bool,
    ) -> Result<Matrix, Error> {
        let mut has_misfit = None;
        let mut natives = Natives::new(&mut self.pool);
        for series in &mut vector {
            series.drops_name |= operator.drops_name();
            for (step, value) in series.values.iter_mut().enumerate() {
                let own = *value;
                let other = on_step(scalar, step);
                let outcome = match is_swapped {
                    true => operator.apply(other, own, &mut natives),
                    false => operator.apply(own, other, &mut natives),
                };
                if outcome == Outcome::Misfit {
                    has_misfit = Some((kind_of(own), is_swapped));
                }
                *value = outcome.value(own);
            }

            self.budget.take(natives.pool.take_bytes())?;
        }

        if let Some((own, is_swapped)) = has_misfit {
            let (left, right) = if is_swapped { ("float", own) } else { (own, "float") };
            self.misfit(binary, left, right);
        }
        Ok(vector)
    }

    /// Adds an annotation that an operator does not support these sample types.
    fn misfit(&mut self, binary: &BinaryExpr, left: &str, right: &str) {
        let text = format!(
            "incompatible sample types encountered for binary operator {:?}: {left} {} {right}",
            binary.op.to_string(),
            binary.op
        );
        let place = start_of(self, &binary.lhs);
        self.notes.inform(text, &place);
    }
}

impl Evaluator<'_, '_> {
    /// Adds annotations for an operation on native histograms.
    fn annotate_joined(&mut self, binary: &BinaryExpr, joined: Joined, is_incompatible: bool) {
        let place = start_of(self, &binary.lhs);
        let operation = if binary.op.id() == T_SUB { "subtraction" } else { "addition" };
        self.notes.joined(joined, operation, &place);
        if is_incompatible {
            let text = format!("incompatible bucket layout encountered for binary operator {}", binary.op);
            self.notes.inform(text, &place);
        }
    }
}

fn kind_of(value: f64) -> &'static str {
    if is_histogram(value) { "histogram" } else { "float" }
}

/// The position of an operand, if known. Only calls have one.
fn start_of(evaluator: &Evaluator<'_, '_>, operand: &Expr) -> String {
    evaluator.query.spans().argument(operand, 0).to_owned()
}

/// Whether a step has a sample.
fn is_present(value: f64) -> bool {
    is_float(value) || is_histogram(value)
}
