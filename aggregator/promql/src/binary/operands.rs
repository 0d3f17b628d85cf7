//! Evaluates the operands of binary operators, and leaves out what the other operand makes irrelevant.

use crate::error::Error;
use crate::evaluate::Evaluator;
use crate::grid::Grid;
use crate::matrix::{Matrix, Series, Value};
use crate::parse::{bare, span_ms};
use promql_parser::parser::token::{T_LAND, T_LOR};
use promql_parser::parser::{BinaryExpr, Expr};

/// The most right operands that a chain holds while it evaluates its left ones.
const HELD_OPERANDS_MAX: usize = 2;

/// An operator that waits for its left operand.
struct Pending<'q> {
    binary: &'q BinaryExpr,
    /// Set if it was evaluated first.
    right: Option<Matrix>,
    /// The number of requirements that hold outside this operator.
    outer_requirements: usize,
}

impl Evaluator<'_, '_> {
    /// Evaluates a binary expression.
    pub(crate) fn binary(&mut self, binary: &BinaryExpr, grid: Grid) -> Result<Value, Error> {
        let outer_requirements = self.requirements.len();
        let value = self.chain(binary, grid);
        // An evaluation that fails may be repeated in slices.
        self.requirements.truncate(outer_requirements);
        value
    }

    /// Left-associative chains (`a or b or c …`) use loops, to save stack.
    fn chain(&mut self, mut binary: &BinaryExpr, grid: Grid) -> Result<Value, Error> {
        let mut pending = Vec::new();
        let mut held = 0;
        let mut left = loop {
            let outer_requirements = self.requirements.len();
            let mut right = None;
            if held < HELD_OPERANDS_MAX && self.source.allows_skipping() && is_right_first(binary) {
                let matrix = self.eval_vector(&binary.rhs, grid)?;
                if is_empty(&matrix) {
                    break Value::Vector(Vec::new());
                }
                self.narrow(binary, &matrix, &binary.lhs)?;
                right = Some(matrix);
                held += 1;
            }

            pending.push(Pending { binary, right, outer_requirements });
            match &*binary.lhs {
                Expr::Binary(inner) => binary = inner,
                first => break self.eval(first, grid)?,
            }
        };

        while let Some(Pending { binary, right, outer_requirements }) = pending.pop() {
            let right = match right {
                Some(matrix) => Value::Vector(matrix),
                None => self.right_operand(binary, &left, grid)?,
            };
            self.requirements.truncate(outer_requirements);
            left = self.operate(binary, left, right, grid)?;
        }
        Ok(left)
    }

    fn right_operand(&mut self, binary: &BinaryExpr, left: &Value, grid: Grid) -> Result<Value, Error> {
        if let Value::Vector(left) = left
            && self.source.allows_skipping()
            && binary.op.id() != T_LOR
        {
            // The result is empty whatever the right side is, so an empty vector can stand for a scalar too.
            if is_empty(left) {
                return Ok(Value::Vector(Vec::new()));
            }
            // A join checks its whole right side for duplicates.
            if binary.op.is_set_operator() {
                self.narrow(binary, left, &binary.rhs)?;
            }
        }
        self.eval(&binary.rhs, grid)
    }
}

/// Whether this is `and` with a filter on the right that reads a shorter range than the first condition on the left.
fn is_right_first(binary: &BinaryExpr) -> bool {
    if binary.op.id() != T_LAND || !is_filter(&binary.rhs) {
        return false;
    }

    let mut first = bare(&binary.lhs);
    while let Expr::Binary(inner) = first
        && inner.op.id() == T_LAND
    {
        first = bare(&inner.lhs);
    }
    span_ms(&binary.rhs) < span_ms(first)
}

fn is_filter(expr: &Expr) -> bool {
    matches!(bare(expr), Expr::Binary(binary) if binary.op.is_comparison_operator() && !binary.return_bool())
}

fn is_empty(matrix: &[Series]) -> bool {
    !matrix.iter().any(Series::has_values)
}
